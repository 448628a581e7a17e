/* SPDX-License-Identifier: MIT */
#include "node/identity/directory_check.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"
#include "node/requests/requests.h"
#include "raft/driver/member_details.h"
#include "store/snapshot/install.h"

enum { NOTICE_US = 3 * 1000 * 1000 }; /* for another member's next check, and its report */

static const struct {
    const char *name;
    bool is_rewritten; /* by rename, so its inode changes */
} watched[NODE_WATCHED_FILES] = {{"store.db", false}, {"store.db-wal", false}, {"identity", true}};

/* An error other than absence proves nothing. */
static bool is_gone(const struct node *n, size_t k, uint64_t *inode)
{
    char path[NODE_PATH_BYTES];
    struct stat st;
    node_path(n, watched[k].name, path);
    if (stat(path, &st) < 0)
        return *inode && (errno == ENOENT || errno == ENOTDIR);
    if (*inode == 0 || watched[k].is_rewritten || st.st_ino == store_swapped_inode(n->store))
        *inode = st.st_ino;
    return *inode != st.st_ino;
}

void node_check_directory(struct node *n)
{
    struct directory_check *check = &n->identity->directory;
    for (size_t i = 0; i < NODE_WATCHED_FILES && !check->missing_file; i++)
        if (is_gone(n, i, &check->inodes[i]))
            check->missing_file = watched[i].name;
    raft_driver_check_log(n->driver);
    if (check->missing_file)
        node_wake(n);
}

static void note_loss(struct node *n, enum directory_loss loss)
{
    struct directory_check *check = &n->identity->directory;
    if (check->loss == LOST_NOTHING) {
        changes_refuse(n->requests->changes);
        raft_driver_abandon_disk(n->driver);
    }
    check->loss = loss;
    check->loss_us = clock_mono_us();
    if (loss == LOST_LOG)
        report_error("a segment in %s/log was deleted, moved or replaced; this node no longer "
                     "accepts changes or votes. Read its health: before you stop it",
                     n->dir.path);
    else
        report_error("%s/%s was deleted, moved or replaced; this node no longer accepts changes or "
                     "votes. Unless another member is sound, copy the files out of the mount "
                     "before stopping it",
                     n->dir.path, check->missing_file);
    node_announce_status(n);
}

static bool another_member_is_sound(struct node *n)
{
    struct member_details details[RAFT_MAX_MEMBERS];
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    raft_driver_member_details(n->driver, raft, details);
    bool found = false;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        found = found || (m->member.id != n->dir.identity.id && m->member.voter && m->up &&
                          !(details[i].troubles & TROUBLE_LOST_FILES));
    }
    memory_free(raft);
    return found;
}

void node_handle_missing_file(struct node *n)
{
    struct directory_check *check = &n->identity->directory;
    enum directory_loss loss = check->missing_file                  ? LOST_DIRECTORY
                               : raft_driver_log_is_lost(n->driver) ? LOST_LOG
                                                                    : LOST_NOTHING;
    if (loss != check->loss)
        note_loss(n, loss);
    if (loss == LOST_DIRECTORY && clock_mono_us() >= check->loss_us + NOTICE_US &&
        another_member_is_sound(n))
        node_fail(n,
                  "%s/%s was deleted, moved or replaced while this node was running. Move it back, "
                  "or start this node with an empty -data directory and -join",
                  n->dir.path, check->missing_file);
}
