/* SPDX-License-Identifier: MIT */
/*
 * fleet_text.h - the lines of .raft/volumes (fleet_file.h).
 *
 *     read     PATH bytes=N quota=N files=N max_files=N
 *     write    create|set INODE [quota=N] [max_files=N]
 *              remove INODE
 *
 * A request names the directory by its inode number, so the kernel has resolved the path. A reason
 * that concerns one file starts with "inode N ", which raftfsctl replaces by a path.
 *
 * Any thread.
 */
#ifndef RAFTFS_FUSE_SPECIAL_FLEET_TEXT_H
#define RAFTFS_FUSE_SPECIAL_FLEET_TEXT_H

#include "store/fleet.h"

enum { FLEET_LINE_BYTES = 256, FLEET_WHY_BYTES = 256 };

struct fleet_request {
    struct command command;
    char line[FLEET_LINE_BYTES]; /* which the command points into */
};

/* A query of the store; the text is a new buffer. */
int fleet_text_list_volumes(struct store *store, struct buf **text);

bool fleet_text_parse_volume(struct fleet_request *request, const char *data, size_t bytes,
                             char why[FLEET_WHY_BYTES]);

/* Why the command has failed; `result` may be NULL. Returns the status for write(2). */
int fleet_text_explain(const struct command *command, int status, const struct store_result *result,
                       char why[FLEET_WHY_BYTES]);

#endif
