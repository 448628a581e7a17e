/* SPDX-License-Identifier: MIT */
/*
 * model.h - a local file system for one group of names, and what each action does to it.
 *
 * It has two freedoms. A rewrite whose value another has replaced may restore it with its next
 * write. A removed file has a copy on each node, so once it changes only that node's is judged.
 */
#ifndef RAFTFS_MOUNT_SIM_MODEL_H
#define RAFTFS_MOUNT_SIM_MODEL_H

#include "oracle/actions.h"

enum { MODEL_FILES = 48, MODEL_SEVERAL_NODES = UINT8_MAX };

/* Promises beyond the order of calls. The search drops them in turn, to name the broken one. */
enum rule {
    RULE_WHOLE = 1 << 0,     /* no read sees a part of a whole rewrite, and two do not mix */
    RULE_NOT_EMPTY = 1 << 1, /* an inseparable change happens together with a write, or never */
    RULE_OVERTAKEN = 1 << 2, /* a write at an offset does not empty a value that preceded it */
    RULE_PERMITTED = 1 << 3, /* the mode has allowed each open */
    RULE_TOPIC_ORDER = 1 << 4,
    RULE_TOPIC_ABSENT = 1 << 5,
    RULES_ALL = (1 << 6) - 1,
};

/* What does not change during a search. */
struct model {
    const struct name_group *group;
    unsigned rules;
    uint8_t created[GROUP_USES]; /* the first file that each use would create */
    int file_count;
};

/* It is hashed, so it has no padding. Files are numbered from 1, and so are uses and nodes here. */
struct model_state {
    uint8_t names[GROUP_NAMES];
    uint8_t bound[GROUP_USES];
    struct model_file {
        value_id value, xattr;
        uint16_t mode;
        uint8_t links;
        uint8_t emptier;  /* the use that has emptied it last */
        uint8_t rewriter; /* the whole rewrite of which it has a part; or 0 */
        uint8_t changer;  /* the node that has changed it since it was removed; or 0 */
        bool is_bare;     /* emptied or created by an inseparable change, and not yet written */
        bool is_roots;
        uint32_t is_doomed; /* a truncation was dropped, so another must empty it next */

        /* When these calls began, since it was emptied; or 0. */
        uint32_t part_order;  /* the latest append or part */
        uint32_t value_order; /* the first write of a rewrite */
        uint32_t write_order; /* the latest write or put */
    } files[MODEL_FILES];
};

/* ---- model.c ---- */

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

static inline int model_use(const struct model *model, const struct use *use)
{
    return (int)(use - model->group->uses);
}

/* ---- model_names.c, for model.c ---- */

/* For DOES_BIND, DOES_LINK and those of USES_NAMES. */
bool model_apply_to_names(const struct model *model, struct model_state *state,
                          const struct action *action, unsigned does);

/* ---- model.c, for model_names.c ---- */

void model_empty(const struct model *model, struct model_file *file, const struct use *use);

#endif
