/* SPDX-License-Identifier: MIT */
#include "node/identity/directory_check.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/report.h"
#include "node/identity/identity_state.h"
#include "node/identity/keyed.h"
#include "node/node_state.h"
#include "node/requests/requests.h"

static const char *const watched[NODE_WATCHED_FILES] = {"log", "store.db"};

/* `inode` is 0 at the first check. An error other than absence proves nothing. */
static bool is_gone(const struct node *n, const char *name, uint64_t *inode)
{
    char path[NODE_PATH_BYTES];
    struct stat st;
    node_path(n, name, path);
    if (stat(path, &st) < 0)
        return errno == ENOENT || errno == ENOTDIR;
    if (*inode == 0)
        *inode = st.st_ino;
    return *inode != st.st_ino;
}

void node_check_directory(struct node *n)
{
    char key_file[PATH_MAX];
    struct directory_check *check = &n->identity->directory;
    check->key_dropped = !keyring_path(n->options->keyring) && keyed_lookup(n->dir.path, key_file);
    for (size_t i = 0; i < NODE_WATCHED_FILES && !check->missing_file; i++) {
        if (is_gone(n, watched[i], &check->inodes[i])) {
            check->missing_file = watched[i];
            node_wake(n);
        }
    }
}

void node_handle_missing_file(struct node *n)
{
    struct directory_check *check = &n->identity->directory;
    const char *name = check->missing_file;
    if (!name || check->lost)
        return;
    check->lost = true;
    changes_refuse(n->requests->changes);
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    if (raft->member_count > 1)
        node_fail(n,
                  "%s/%s was deleted, moved or replaced while this node was running. Move it back, "
                  "or start this node with an empty -data directory and -join",
                  n->dir.path, name);
    else
        report_error("%s/%s was deleted, moved or replaced; changes are refused. Copy the files "
                     "out of the mount before stopping this node",
                     n->dir.path, name);
    memory_free(raft);
}
