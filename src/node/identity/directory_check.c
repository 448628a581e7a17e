/* SPDX-License-Identifier: MIT */
/*
 * directory_check.c - periodic checks of the data directory while the node runs.
 *
 * Open files outlive their names, so a node whose directory was deleted, moved or replaced could go
 * on acknowledging writes that its next start will not find. It exits instead. The only member of a
 * cluster holds the last copy of the data in those files: it refuses changes and keeps serving
 * reads, so that the data can be copied out.
 */
#include <errno.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/report.h"
#include "node/identity/keyed.h"
#include "node/node_state.h"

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
    n->key_dropped = !keyring_path(n->options->keyring) && keyed_lookup(n->dir.path, key_file);
    for (size_t i = 0; i < NODE_WATCHED_FILES && !n->missing_file; i++) {
        if (is_gone(n, watched[i], &n->watched_inodes[i])) {
            n->missing_file = watched[i];
            node_wake(n);
        }
    }
}

void node_handle_missing_file(struct node *n)
{
    const char *name = n->missing_file;
    if (!name || n->directory_lost)
        return;
    n->directory_lost = true;
    changes_refuse(n->changes);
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
