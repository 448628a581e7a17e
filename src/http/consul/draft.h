/* SPDX-License-Identifier: MIT */
/*
 * draft.h - builds the transaction that sets and deletes keys, whatever files are in the way.
 *
 * A draft knows *facts*, which are files as they were read, and the effects of its own lines on
 * them. It reads a fact that it lacks at once. Each fact that it uses becomes a condition, so the
 * facts need not be of one log index: if any is outdated, the commit fails with ECANCELED.
 *
 * A file that must become a directory moves to its value file (scope.h), and keeps its revision.
 * Directories that the draft makes are marked, and prune.h removes them after their last key.
 *
 * Items belong to the draft. A failed read sets `refusal`, and from then on files seem absent.
 *
 * Thread: one at a time, which waits for the mount.
 */
#ifndef RAFTFS_HTTP_CONSUL_DRAFT_H
#define RAFTFS_HTTP_CONSUL_DRAFT_H

#include "http/consul/readout.h"

struct draft {
    struct readout *readout; /* the caller may add lines that change no key's file type or name */
    struct reply refusal;
    bool is_minimal;   /* the caller may set it: nothing optional is added */
    bool lacks_quota;  /* the caller may set it too: an earlier commit has failed with EDQUOT */
    bool has_optional; /* something was, such as a directory's mark or a key's CreateIndex */

    const char *prefix;
    const char *label;
    struct note *facts, *effects, *to_prune; /* the latest first */
    struct array reads;                      /* of struct readout * */
    size_t marks, marked_bytes;
};

/*
 * No file outside `prefix` is moved, and no directory from there upwards is pruned. The
 * history shows `label`, which may be "".
 */
void draft_init(struct draft *draft, const char *prefix, const char *label);

/* Takes a draft that is all zero, and leaves it so. */
void draft_free(struct draft *draft);

/* Takes the section of a key as facts. It must outlive the draft. */
void draft_learn(struct draft *draft, const struct section *section);

/* What the path will be after the lines so far. If they have set it, its revision is 0. */
const struct item *draft_file(struct draft *draft, const char *path);

/* The same for the file of a key; NULL if there is none. */
const struct item *draft_key(struct draft *draft, const struct scope *scope);

/* Of the file as it was read, even if a line has overwritten it: that keeps its holder. */
void draft_require_revision(struct draft *draft, const struct item *file);

/* Returns the key's file, with the old `locks` and `session`. NULL: a file is in the way. */
struct item *draft_put(struct draft *draft, const struct scope *scope, const char *value,
                       size_t bytes);

/* Makes it and those above it, unless it exists. False: a file is in the way that must not move. */
bool draft_make_directory(struct draft *draft, const char *path);

/* Closes (privacy.h) a file that the caller's line has created. `type` is S_IFREG or S_IFDIR. */
void draft_close(struct draft *draft, const char *path, uint32_t type);

/* 0 removes the attribute. */
void draft_set_number(struct draft *draft, const char *path, const char *name, uint64_t number);

/* Sets LockIndex with leading zeros, so that a later one needs no more quota. */
void draft_set_locks(struct draft *draft, struct item *file, uint64_t locks);

/*
 * These two free a held key. The first goes before all that frees space: it fails the commit with
 * EDQUOT if the volume is nearly full. With `lacks_quota`, the second leaves a reservation
 * (formats/consul_files.h), so that the next holder needs no more quota than this one.
 *
 * `freed` is the key's revision if no put gives it a new one, else 0.
 */
void draft_probe_quota(struct draft *draft, const char *path);
void draft_remove_holder(struct draft *draft, const char *path, uint64_t freed);

void draft_delete(struct draft *draft, const struct item *file);
void draft_delete_tree(struct draft *draft, const struct scope *scope);

/* As readout_run(). After a success it prunes. */
struct reply draft_commit(struct draft *draft);

#endif
