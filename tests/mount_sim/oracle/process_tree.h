/* SPDX-License-Identifier: MIT */
/*
 * process_tree.h - who lived, descended from whom and had which descriptor, during a span.
 *
 * A process's *ancestors* are those that getppid(2) leads to, so they end at one that has exited.
 */
#ifndef RAFTFS_MOUNT_SIM_PROCESS_TREE_H
#define RAFTFS_MOUNT_SIM_PROCESS_TREE_H

#include "oracle/span.h"

bool tree_lives(const struct process_record *p, struct span span, enum certainty how);

/* NULL: it is init. */
const struct process_record *tree_parent(const struct process_record *p, struct span span,
                                         enum certainty how);

/* A process descends from itself. */
bool tree_descends(const struct process_record *p, const struct process_record *ancestor,
                   struct span span, enum certainty how);

/* The leader may have exited. */
bool tree_is_in_session(const struct process_record *p, const struct process_record *leader,
                        struct span span, enum certainty how);

/* Whether the daemon can identify it, and see its descriptors. */
bool tree_is_visible(const struct process_record *p);

bool tree_has_file(const struct process_record *p, const struct open_record *file, struct span span,
                   enum certainty how);

/* When the last call on it has ended; NEVER if it is not closed. RELEASE follows then. */
uint64_t file_closed_us(const struct open_record *file);

#endif
