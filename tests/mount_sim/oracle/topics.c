/* SPDX-License-Identifier: MIT */
/* topics.c - the table of the oracle's topics. */
#include "oracle/topics.h"

/* The first failure ends a run, so those with the most specific messages come first. */
static const struct topic *const topics[] = {
    &restart_gaps_topic, &restart_errors_topic,
    &buffered_topic,     &locks_topic,
    &fence_topic,        &lock_truncations_topic,
    &lock_listing_topic, &ephemeral_files_topic,
    &errors_topic,       &listings_topic,
    &files_topic,        &waits_topic,
    &leftovers_topic,    NULL,
};

void topics_probe(void)
{
    for (const struct topic *const *t = topics; *t; t++)
        if ((*t)->probe)
            (*t)->probe();
}

void topics_prepare(void)
{
    for (const struct topic *const *t = topics; *t; t++)
        if ((*t)->prepare)
            (*t)->prepare();
}

bool topics_explain(const struct call *call)
{
    for (const struct topic *const *t = topics; *t; t++)
        if ((*t)->explains && (*t)->explains(call))
            return true;
    return false;
}

bool topics_own(const char *path)
{
    for (const struct topic *const *t = topics; *t; t++)
        if ((*t)->owns && (*t)->owns(path))
            return true;
    return false;
}

enum fate topics_fate(const struct call *call)
{
    enum fate fate = FATE_AS_RETURNED;
    for (const struct topic *const *t = topics; *t; t++) {
        const enum fate answer = (*t)->fate ? (*t)->fate(call) : FATE_AS_RETURNED;
        fate = answer > fate ? answer : fate;
    }
    return fate;
}

bool topics_order(const struct action *first, const struct action *second)
{
    for (const struct topic *const *t = topics; *t; t++)
        if ((*t)->orders && (*t)->orders(first, second))
            return true;
    return false;
}

void topics_judge(void)
{
    for (const struct topic *const *t = topics; *t; t++)
        if ((*t)->judge)
            (*t)->judge();
}
