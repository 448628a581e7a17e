/* SPDX-License-Identifier: MIT */
/*
 * level8.h - truncations by the rules of 0.9.0. It goes when LEVEL_OLDEST is raised.
 *
 * Below LEVEL_LATE_TRUNCATIONS the store empties a file unconditionally, so the mount has to guess
 * whether a rewrite's first write may do that (rewrite_write.c). It does if the rewrite has lost
 * its turn, and another has put a value there. It does not if the others have only written parts,
 * or if this node has. Nor does it if that value is its own, from a write that has timed out. After
 * a snapshot or a crash it is *blind*: it cannot tell a value from parts, so it fails if the file
 * has content. What other nodes write while it is in flight can still be erased.
 *
 * A handle keeps the rules under which it has emptied the file, since the store has not marked the
 * parts of that time. For all other handles, the questions below are answered with false.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_LEVEL8_H
#define RAFTFS_FUSE_REWRITE_LEVEL8_H

#include <stdint.h>

struct command;
struct handle;
struct inode;
struct store_result;

/* ---- Events ---- */

/* The handle is opened, or as rewrite_note_base(). This chooses its rules. */
void level8_note_base(struct handle *handle);

/* What a command came to that would empty the file. */
void level8_note_outcome(struct handle *handle, int status);

/* It has emptied the file without writing. */
void level8_note_emptied(struct handle *handle);

void level8_note_plain_change(struct inode *inode);
void level8_note_write(struct handle *handle, const struct command *command);

/* It may not restore its value, and then only this shows the others that the file has part of it.
 */
void level8_note_displaced_write(const struct handle *handle);

/* ---- Questions ---- */

bool level8_applies(const struct handle *handle);

/* Whether a first write at offset 0 must not empty the file. */
bool level8_spares_content(const struct handle *handle);

/* As in rewrite.h, for a file that is no orphan. The first also presumes skipped changes. */
bool level8_is_blind(const struct handle *handle, uint64_t offset);
bool level8_needs_barrier(const struct handle *handle, uint64_t offset);

/* Whether another value has landed while its claiming write was in flight. */
bool level8_has_mixed(const struct handle *handle, int status, const struct store_result *result);

#endif
