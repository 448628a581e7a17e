/* SPDX-License-Identifier: MIT */
/*
 * related.h - finds earlier steps that may belong to the same mistake as the latest change.
 *
 * Nothing in the log marks the batches of one sync. They are steps of one author in quick
 * succession that change no file twice, rename only staged files, and are too much for one
 * transaction. That is a guess, so it only makes undo name the index before them. So does a burst:
 * any steps of one author without a pause, as by chmod -R, rsync or git.
 *
 * And so does a clearing: an earlier run of deletions, after which only new paths have changed.
 * That is how rm -rf looks once a service has written its pid file into the directory again.
 *
 * The functions fill in their fields of `latest`. They return an exit status, and have reported a
 * failure.
 */
#ifndef RAFTFS_CTL_RELATED_H
#define RAFTFS_CTL_RELATED_H

#include "ctl/history/latest.h"

struct step;

/* `last` is the latest change, and `taken_back` the state that --last restores, or its index. */
int related_find_batches(const struct history_path *h, const struct step *last, uint64_t taken_back,
                         struct latest *latest);
int related_find_clearing(const struct history_path *h, const struct step *last,
                          const struct past *taken_back, struct latest *latest);
int related_find_burst(const struct history_path *h, const struct step *last,
                       const struct past *taken_back, struct latest *latest);

/* If --last changes nothing: finds the last burst that made a difference, if it is known. */
int related_skip_repeats(const struct history_path *h, struct latest *latest);

#endif
