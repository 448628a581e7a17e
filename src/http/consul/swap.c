/* SPDX-License-Identifier: MIT */
#include "http/consul/swap.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#include "http/tree.h"

static const char vim[] = "b0VIM", nano[] = "b0nano";

bool swap_has_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return fnmatch(".?*.sw?", slash ? slash + 1 : path, 0) == 0;
}

static bool begins_with(const char *value, size_t bytes, const char *magic)
{
    return bytes >= strlen(magic) && memcmp(value, magic, strlen(magic)) == 0;
}

bool swap_has_magic(const char *value, size_t bytes)
{
    return begins_with(value, bytes, vim) || begins_with(value, bytes, nano);
}

int swap_read_magic(int root, const char *path)
{
    char start[sizeof(nano)];
    int fd = tree_open_local(root, path, S_IFREG);
    if (fd < 0)
        return fd;
    ssize_t bytes = read(fd, start, sizeof(start));
    int result = bytes < 0 ? -errno : swap_has_magic(start, (size_t)bytes);
    close(fd);
    return result;
}
