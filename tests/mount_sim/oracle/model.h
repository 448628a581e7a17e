/* SPDX-License-Identifier: MIT */
/*
 * model.h - a local file system for one group of names, and what each action does to it.
 *
 * It has two freedoms. A rewrite whose value another has replaced may restore it with its next
 * write. A removed file that changes has a copy on each node, so its content is not judged.
 */
#ifndef RAFTFS_MOUNT_SIM_MODEL_H
#define RAFTFS_MOUNT_SIM_MODEL_H

#include "oracle/actions.h"

enum { MODEL_FILES = 48 };

/* Promises beyond the order of calls. The search drops them in turn, to name the broken one. */
enum rule {
    RULE_WHOLE = 1 << 0,     /* no read sees a part of a whole rewrite, and two do not mix */
    RULE_NOT_EMPTY = 1 << 1, /* an inseparable change fails together with its writes */
    RULE_OVERTAKEN = 1 << 2, /* a write at an offset does not empty a value that preceded it */
    RULE_TOPIC_ORDER = 1 << 3,
    RULE_TOPIC_ABSENT = 1 << 4,
    RULES_ALL = (1 << 5) - 1,
};

/* What does not change during a search. */
struct model {
    const struct name_group *group;
    unsigned rules;
    uint8_t created[GROUP_USES]; /* the file that each use would create */
    int file_count;
    bool has_plain_changes; /* by a use that is no whole rewrite from offset 0 */
};

/* It is hashed, so it has no padding. Files are numbered from 1. */
struct model_state {
    uint8_t names[GROUP_NAMES];
    uint8_t bound[GROUP_USES];
    struct model_file {
        value_id value;
        uint8_t emptier; /* 1 + the use that has emptied it last */
        bool is_partial, is_removed, is_unknown;
    } files[MODEL_FILES];
};

/* False: the group has too many files. */
bool model_init(struct model *model, struct model_state *first, const struct name_group *group,
                unsigned rules);

/*
 * False: it cannot happen now, or not with its result. `does` is the action's, and for a write
 * perhaps also that of the deferred changes that it carries. Only a write can restore.
 */
bool model_apply(const struct model *model, struct model_state *state, const struct action *action,
                 unsigned does, bool restores);

/* Counts the freedoms that it has needed to get to this state. */
void model_count_excuses(const struct model *model, const struct model_state *state,
                         const struct action *action, bool restores);

#endif
