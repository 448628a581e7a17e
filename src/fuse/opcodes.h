/* SPDX-License-Identifier: MIT */
/*
 * opcodes.h - what holds for all FUSE requests of one opcode.
 *
 * A rule that also depends on a request's arguments, or on the mount's state, names its exceptions
 * where it is applied. An opcode without a row has all defaults, which are the cautious ones.
 *
 * Thread: any.
 */
#ifndef RAFTFS_FUSE_OPCODES_H
#define RAFTFS_FUSE_OPCODES_H

#include <stdint.h>

enum { OPCODE_COUNT = 64 }; /* FUSE's own numbers, with some to come */

/* What it reads from the tree for its caller. */
enum opcode_reads {
    OPCODE_READS_NOTHING,
    OPCODE_READS_METADATA, /* one name, attributes or extended attributes */
    OPCODE_READS_CONTENT,  /* a file's bytes, a directory's entries or a link's target */
};

struct opcode {
    const char *name; /* in metrics and messages; NULL: it is not counted */
    enum opcode_reads reads;
    /* Offsets from the start of the request's header; 0: it has no such field. */
    uint8_t handle_at;     /* the ID of an open file's handle */
    uint8_t other_node_at; /* a node ID besides the header's */
    bool follows_walk;     /* the kernel sends it only once the path walks of a call are over */
    bool removes_name;
    bool is_repeatable; /* serving it changes nothing that outlasts a daemon */
    bool holds_no_lock; /* the kernel locks no inode or page while it waits for the reply */
    bool has_no_reply;
};

extern const struct opcode opcode_table[OPCODE_COUNT];

static inline const struct opcode *opcode_of(uint32_t number)
{
    return &opcode_table[number < OPCODE_COUNT ? number : 0];
}

/* For messages: "other" if it has no name. */
const char *opcode_name(uint32_t number);

#endif
