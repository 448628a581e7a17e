/* SPDX-License-Identifier: MIT */
#include "options/changes.h"

#include <string.h>

#include "options/message.h"

#define STOP_AND_START "stop and start the node instead (systemctl restart)"

static int refuse_if(bool refused, const char *why)
{
    return refused ? options_fail(OPTIONS_FAILED, "%s: " STOP_AND_START, why) : OPTIONS_RUN;
}

/* The old text may have been relative, or a default. */
static bool differs(const char *given, const char *old_given, const char *in_effect)
{
    if (given && in_effect && strcmp(given, in_effect) == 0)
        return false;
    return given && old_given ? strcmp(given, old_given) != 0 : given != old_given;
}

int change_freely(const struct options *o, const struct options *old)
{
    (void)o;
    (void)old;
    return OPTIONS_RUN;
}

int change_never(const struct options *o, const struct options *old)
{
    return change_freely(o, old); /* it is in neither */
}

int change_id(const struct options *o, const struct options *old)
{
    return refuse_if(differs(o->given.name, old->given.name, old->node.name),
                     "-id cannot change in place");
}

int change_data(const struct options *o, const struct options *old)
{
    return refuse_if(differs(o->given.data, old->given.data, old->node.data_dir),
                     "-data cannot change in place");
}

int change_nomount(const struct options *o, const struct options *old)
{
    return refuse_if(o->no_mount != old->no_mount, "-nomount cannot change in place");
}

/* The mount hides the directory, and the daemon has dropped the capability. */
int change_protect(const struct options *o, const struct options *old)
{
    return refuse_if(o->protect != old->protect, "-o protect cannot change in place");
}

int change_peers(const struct options *o, const struct options *old)
{
    char why[NODE_WHY_BYTES];
    if (options_judge_list(o, why) != OPTIONS_LIST_GOOD)
        return options_fail(OPTIONS_FAILED, "%s", why);
    return refuse_if(!o->node.connect != !old->node.connect,
                     "-connect cannot be added or removed in place");
}

/* In the background, the daemon has left the directory in which it was started. */
int change_key(const struct options *o, const struct options *old)
{
    if (o->given.key && *o->given.key != '/' && !old->foreground &&
        differs(o->given.key, old->given.key, NULL))
        return options_fail(OPTIONS_FAILED, "-key: give an absolute path");
    return OPTIONS_RUN;
}

/* Whether the kernel caches names and attributes of this node's mount at that consistency. */
static bool is_local(const struct options *o, enum consistency consistency)
{
    return !o->no_mount && consistency_is_local(consistency, o->is_read_only_client);
}

/* What the kernel holds cannot be dropped at one moment, from which reads would be linearizable. */
int change_consistency(const struct options *o, const struct options *old)
{
    return refuse_if(is_local(o, o->node.consistency) != is_local(o, old->node.consistency),
                     o->is_read_only_client
                         ? "-o consistency cannot change in place to or from local, the default of "
                           "a read-only client"
                         : "-o consistency cannot change in place to or from local");
}

/* The ledger would lack what the kernel has cached so far. */
int change_linger(const struct options *o, const struct options *old)
{
    return refuse_if(o->node.linger_ms && !old->node.linger_ms && is_local(o, o->node.consistency),
                     "-o linger cannot begin in place under consistency=local");
}

/* The first option of `list` that `other` lacks, or NULL. Commas separate the options. */
static const char *find_extra(const char *list, const char *other)
{
    for (const char *at = list; *at; at += strcspn(at, ","), at += *at == ',') {
        const char *same = other;
        size_t bytes = strcspn(at, ",");
        while (*same && (strcspn(same, ",") != bytes || strncmp(same, at, bytes) != 0))
            same += strcspn(same, ","), same += *same == ',';
        if (!*same)
            return at;
    }
    return NULL;
}

int change_others(const struct options *o, const struct options *old)
{
    const char *now = o->node.fuse_options, *before = old->node.fuse_options;
    const char *extra = find_extra(now, before);
    if (!extra)
        extra = find_extra(before, now);
    if (extra)
        return options_fail(OPTIONS_FAILED,
                            "the mount option -o %.*s cannot change in place: " STOP_AND_START,
                            (int)strcspn(extra, "=,"), extra);
    if (strcmp(now, before) != 0) /* as in ro,rw */
        return refuse_if(true, "the order of the mount options cannot change in place");
    if (o->foreground != old->foreground)
        return refuse_if(true, "-f cannot change in place");
    return refuse_if(differs(o->given.mountpoint, old->given.mountpoint, old->node.mountpoint),
                     "the mount point cannot change in place");
}
