/* SPDX-License-Identifier: MIT */
/*
 * text.h - the parser of .raft/txn: text in, steps (store/transaction/steps.h) out.
 *
 *     if PATH exists | absent | revision N | equals VALUE | tag N
 *     put PATH VALUE      delete PATH      mkdir PATH      rename FROM TO      symlink PATH TARGET
 *     mkdirs PATH         rmtree PATH [prefix [NAME]]      chmod PATH MODE     chown PATH UID:GID
 *     setxattr PATH NAME VALUE             removexattr PATH NAME               mtime PATH SECONDS
 *     get PATH            stat | list | tree PATH [values] [xattrs] [prefix [NAME]]
 *     label LABEL         stale            commit
 *
 * Words are separated by spaces or tabs. A value starts after exactly one separator, so that it may
 * itself begin with a space. The text arrives in pieces, and where they are cut makes no
 * difference, except that `commit` at the end of a piece is complete. Only whitespace and comments
 * may follow it. The first error is final.
 *
 * Pure; one thread at a time.
 */
#ifndef RAFTFS_FUSE_TXN_TEXT_H
#define RAFTFS_FUSE_TXN_TEXT_H

#include "store/transaction/steps.h"

enum { TXN_TEXT_STALE = 1 << 0 }; /* in `kinds`: the line `stale`, which is no step */

/* All zero: nothing has arrived. */
struct txn_text {
    struct array steps;
    unsigned kinds; /* bit k: there is a step of kind k */
    bool committed;
    int error;       /* a negative errno, or 0 */
    const char *why; /* of the error; static */

    uint32_t lines;    /* that are complete; the current one is the error's, or `commit` */
    size_t bytes;      /* up to `commit`; an escape counts as one */
    struct array line; /* the current one, without leading blanks */
    bool in_comment;   /* after `commit` */
    uint64_t parse_us; /* not yet charged (load/bulk.h); kept by the caller */
};

/*
 * Returns text->error: -EINVAL, -E2BIG, or that of a bad path, target or attribute name. Text after
 * `commit` gives -EINVAL in the same piece, and -EALREADY in a later one.
 */
int txn_text_parse(struct txn_text *text, const char *data, size_t bytes);

void txn_text_free(struct txn_text *text);

static inline bool txn_text_has(const struct txn_text *text, enum step_kind kind)
{
    return text->kinds & 1u << kind;
}

static inline bool txn_text_changes(const struct txn_text *text)
{
    return text->kinds & STEPS_CHANGING;
}

#endif
