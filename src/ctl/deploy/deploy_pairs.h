/* SPDX-License-Identifier: MIT */
/*
 * deploy_pairs.h - compares the wanted entries with the mount, for deploy_plan.c. It changes
 * nothing.
 *
 * It takes a directory at a time, so that the cost does not depend on what else the tree holds.
 * Files of equal size are compared by content: small ones in bulk, by transactions, and large ones
 * through a descriptor.
 *
 * Functions that return an int return 0 or a negative errno.
 */
#ifndef RAFTFS_CTL_DEPLOY_PAIRS_H
#define RAFTFS_CTL_DEPLOY_PAIRS_H

#include "ctl/deploy/deploy_plan.h"

/* A name that is wanted, or found, or both. */
struct pair {
    const char *name;
    const struct deploy_entry *wanted;
    const struct found *found;
    struct place *place; /* its directory */
    bool same_content;
    bool is_first_link; /* deploy_links.c; the content of other hard links is never compared */
    bool needs_inode;   /* the one that is there has wrong hard links */
};

struct pairing {
    struct deploy *d;
    const struct deploy_entry **sorted; /* by directory, then by name */
    char *ours;                         /* both PIECE_BYTES */
    char *theirs;
};

void pairing_init(struct pairing *p, struct deploy *d);
void pairing_free(struct pairing *p);

/* Runs `stat` or `list`. The first of the entries is the path itself; there are none if absent. */
int deploy_look(struct deploy *d, const char *keyword, const char *key, struct found **found,
                size_t *count);

/* `dir` is the directory's path among the entries, or NULL. The caller frees the pairs. */
struct pair *pairing_match(const struct pairing *p, const char *dir, const struct found *found,
                           size_t found_count, size_t *count);

/* Sets pair.same_content. */
int pairing_compare(struct pairing *p, struct pair *pairs, size_t count);

#endif
