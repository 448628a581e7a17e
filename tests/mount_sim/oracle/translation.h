/* SPDX-License-Identifier: MIT */
/* translation.h - for the files that translate calls into actions (actions.h). */
#ifndef RAFTFS_MOUNT_SIM_TRANSLATION_H
#define RAFTFS_MOUNT_SIM_TRANSLATION_H

#include "oracle/actions.h"

#define uses_for_each(use, group) \
    for (struct use * (use) = (group)->uses; (use) < (group)->uses + (group)->use_count; (use)++)

/* ---- actions.c ---- */

struct use *add_use(struct name_group *group, const struct call *call);

/* NULL: the call has surely neither changed nor seen anything. */
struct action *add_action(struct name_group *group, struct use *use, const struct call *call,
                          unsigned does);

/* It has happened by the time of rest, or never does. */
void leave_open(struct action *action);

/* ---- deferred_actions.c ---- */

/* That call, if it has succeeded, shows that the use's deferred changes have happened. */
void confirm_deferred(struct use *use, const struct call *call);

/* An fsync or a close through the use. */
void translate_ending(struct use *use, const struct call *call);

/* After all calls: what else has confirmed or repeated the use's deferred changes. */
void complete_deferred(struct name_group *group, struct use *use);

/* ---- read_actions.c ---- */

void translate_read(struct name_group *group, struct use *use, const struct call *call);
void translate_stat(struct name_group *group, struct use *use, const struct call *call);
void translate_getxattr(struct name_group *group, struct use *use, const struct call *call);

/* ---- name_actions.c ---- */

/* For a call that acts on names, and not on a file. False: it is another. */
bool translate_names(struct name_group *group, const struct call *call);

void translate_listing(struct name_group *group, const struct call *call);

#endif
