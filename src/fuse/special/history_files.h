/* SPDX-License-Identifier: MIT */
/*
 * history_files.h - .raft/history: this node's history (node/history/recorder.h) as files.
 *
 *     .raft/history/PATH/@log[.LINES[.INDEX]]
 *     .raft/history/PATH/@WHEN                  WHEN: INDEX, nsNANOSECONDS or previous
 *     .raft/history/PATH/@changes.WHEN
 *     .raft/history/PATH/@contents.WHEN
 *     .raft/history/PATH/@forget[.values]
 *     .raft/history/@value.RUN.INODE.REVISION
 *
 * PATH need not exist: each of its names is an empty directory here, and one that starts with @ is
 * written with two. Only the directory's mode keeps other users out. Nothing is listed.
 *
 * A nodeid is a hash of its path. The paths of recent lookups are remembered; any other nodeid is
 * stale, so the kernel looks it up again. A file's text is made once, when it is opened, and then
 * belongs to the handle like that of any special file. Before that, and before forgetting, the
 * buffered changes that concern PATH are recalled (buffer/buffer.h).
 *
 * Thread: the loop's. Queries run on threads that may wait.
 */
#ifndef RAFTFS_FUSE_SPECIAL_HISTORY_FILES_H
#define RAFTFS_FUSE_SPECIAL_HISTORY_FILES_H

#include <fuse_lowlevel.h>

#include "fuse/mount_state.h"
#include "fuse/nodeid.h"

#define HISTORY_FILES_MARK     ((uint64_t)1 << 55)
#define HISTORY_FILES_FILE     ((uint64_t)1 << 47) /* with it; below both of these, the hash */
#define HISTORY_FILES_WRITABLE ((uint64_t)1 << 46)
#define HISTORY_FILES_ROOT     (NODEID_SPECIAL | HISTORY_FILES_MARK)

static inline bool history_files_has(uint64_t nodeid)
{
    return nodeid_is_special(nodeid) && (nodeid & HISTORY_FILES_MARK);
}

struct history_name {
    uint64_t nodeid;
    size_t text_bytes; /* of a file that has been opened, plus one */
    const char *file;  /* its name after the @, stored after `path`; "" for a directory */
    char path[];
};

/* NULL: another name has displaced it. */
struct history_name *history_name_find(const struct mount *m, uint64_t nodeid);
bool history_name_parse(const char *file, struct history_query *query);

/* 0 or a negative errno. */
int history_files_lookup(struct mount *m, uint64_t parent, const char *name, uint64_t *nodeid);

/* Corrects the type, mode and size. */
void history_files_stat(struct mount *m, uint64_t nodeid, struct stat *stat);

/* Each replies. */
void history_files_open(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi);
void history_files_write(fuse_req_t req, uint64_t nodeid, size_t bytes,
                         const struct fuse_file_info *fi);

void history_files_free(struct mount *m);

#endif
