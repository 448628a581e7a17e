/* SPDX-License-Identifier: MIT */
#include "cluster/store_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "cluster/host.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"
#include "store/store.h"

enum { MOST_COPIED_BYTES = 1 << 30 };

static bool is_open[NODES];

WRAP(int, store_open, const struct store_options *options, struct store **out, char *why)
{
    is_open[fiber_node()] = true;
    return __real_store_open(options, out, why);
}

WRAP(void, store_close, struct store *store)
{
    __real_store_close(store);
    is_open[fiber_node()] = false;
}

static void replace_by_copy(int node, const char *name)
{
    char path[2 * HOST_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", hosts[node].dir, name);
    const int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from < 0 && errno == ENOENT)
        return;
    const int to = unlink(path) < 0 ? -1 : open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ssize_t copied;
    do
        copied = sendfile(to, from, NULL, MOST_COPIED_BYTES);
    while (copied > 0);
    if (copied < 0)
        fail("simulator: %s cannot be copied: %s", name, strerror(errno));
    close(from);
    close(to);
}

void store_files_release(int node)
{
    if (!is_open[node])
        return;
    replace_by_copy(node, "store.db");
    replace_by_copy(node, "store.db-wal");
    is_open[node] = false;
}
