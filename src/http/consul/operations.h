/* SPDX-License-Identifier: MIT */
/*
 * operations.h - Consul's key-value verbs, applied together or not at all.
 *
 * Consul's operations each see the earlier ones, and all that fail are reported. The conditions of
 * .raft/txn are checked first, and it stops at one failure. So there are two transactions:
 *
 *  1. The *lookup* reads what the operations name. Their checks are decided from it and from the
 *     operations before them, which a draft.h records. If one fails, or if none writes, that is the
 * outcome.
 *  2. The *commit* has the changes, and as conditions what those decisions assumed. If a condition
 *     is false, nothing has changed, and it all begins again.
 *
 * A plain `set` or `delete` assumes only whether its key exists, so overwriting never conflicts.
 * Nothing is repeated after an unknown outcome.
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_OPERATIONS_H
#define RAFTFS_HTTP_CONSUL_OPERATIONS_H

#include "http/consul/batch.h"
#include "http/consul/draft.h"

enum verb {
    VERB_SET,
    VERB_CAS,
    VERB_LOCK,
    VERB_UNLOCK,
    VERB_DELETE,
    VERB_DELETE_CAS,
    VERB_DELETE_TREE,
    VERB_GET,
    VERB_GET_OR_EMPTY,
    VERB_GET_TREE,
    VERB_CHECK_INDEX,
    VERB_CHECK_SESSION,
    VERB_CHECK_NOT_EXISTS,
};

enum verdict {
    VERDICT_PASSED,
    VERDICT_FALSE,    /* the key is not as the operation requires */
    VERDICT_CONFLICT, /* a file that cannot be moved has the name of one of its directories */
    VERDICT_NO_SESSION,
};

struct operation {
    enum verb verb;
    struct scope scope;
    struct array value; /* the caller's */
    uint64_t flags;
    uint64_t index;
    char session[KEY_BYTES]; /* any text */

    /* Set by operations_run(). */
    enum verdict verdict;
    char *why;                    /* unless it passed */
    const struct section *result; /* if all passed, and it has one */

    const struct section *lookup;
};

struct operations {
    struct operation *all;
    size_t count;
    const struct grant *grant;
    bool stale;
    bool wants_results;

    /* Set by operations_run(). */
    bool passed;
    struct reading only_lookup; /* of a single operation */
    struct readout *lookup;
    struct draft commit;
    const char *required; /* the last session whose validity became a condition */
};

bool verb_writes(enum verb verb);
bool verb_takes_prefix(enum verb verb);

/* Returns a refusal, or status 0 if each operation has its verdict. */
struct reply operations_run(struct operations *operations);

/* Frees what operations_run() has set. */
void operations_clear(struct operations *operations);

#endif
