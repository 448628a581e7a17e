/* SPDX-License-Identifier: MIT */
/*
 * special_internal.h - what the files that implement special.h share.
 *
 *     special.c          open files: their text, and a restart in place
 *     special_writes.c   where a write goes; writes and removals that are orders for the backend
 *     special_poll.c     poll(2)
 *     special_names.c    names, node IDs and attributes
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_SPECIAL_INTERNAL_H
#define RAFTFS_FUSE_SPECIAL_INTERNAL_H

#include "fuse/nodeid.h"
#include "fuse/request/user_allowance.h"
#include "fuse/special/special.h"

enum { SPECIAL_MEMBER_TEXT_BYTES = 256 };

/* The kernel keeps these across a restart in place, so they never change. */
#define SPECIAL_STATUS      (NODEID_SPECIAL | 1)
#define SPECIAL_LEADER      (NODEID_SPECIAL | 2)
#define SPECIAL_RAFT_DIR    (NODEID_SPECIAL | 3)
#define SPECIAL_MEMBERS_DIR (NODEID_SPECIAL | 4)
#define SPECIAL_SNAPSHOT    (NODEID_SPECIAL | 5)
#define SPECIAL_SCRUB       (NODEID_SPECIAL | 6)
#define SPECIAL_METRICS     (NODEID_SPECIAL | 7)
#define SPECIAL_AUDIT       (NODEID_SPECIAL | 32)

/* An open file. Its handle owns it. */
struct special_file {
    struct list_link link; /* in mount->special->files */
    struct mount *mount;
    uint64_t nodeid;
    char new_member[NAME_MAX + 1];   /* that is to be made, or empty */
    char refusal[BACKEND_WHY_BYTES]; /* why the last write was refused, or empty */
    bool has_answer; /* `text` answers the last write, and a read does not renew it */
    uint64_t seen;   /* the state counter at the last read of offset 0; 0: unread or outdated */
    struct fuse_pollhandle *poll;
    struct list_link of_polled;   /* while it has that */
    struct command_caller opener; /* only its uid, unless the file is txn or has events */
    struct allowance allowance;
    size_t text_bytes;
    char *text;
};

/* Of .raft/txn or an event file: no request on it has more rights (caller/credentials.h). */
static inline const struct command_caller *special_opener(const struct handle *handle)
{
    return &handle->special.file->opener;
}

/* ---- special_names.c ---- */

uint64_t special_member_nodeid(const char *name);
bool special_is_member(uint64_t nodeid);

/* False: no member has this node ID now. */
bool special_find_member(struct mount *m, uint64_t nodeid, char name[NAME_MAX + 1],
                         char text[SPECIAL_MEMBER_TEXT_BYTES]);

bool special_is_writable(uint64_t nodeid);

/* As special_getattr(), but also for a member that does not exist. */
void special_fill_stat(struct mount *m, uint64_t nodeid, struct stat *stat);

/* No later lookup of .raft/txn gets this node ID. Accepts that of any special file. */
void special_retire_txn_nodeid(struct mount *m, uint64_t nodeid);

#endif
