/* SPDX-License-Identifier: MIT */
#include "ctl/flag_table.h"

#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/build.h"
#include "base/duration.h"

static int set_timeout(struct ctl *ctl, const char *value)
{
    if (!duration_parse_option(value, &ctl->timeout_s) ||
        !(ctl->timeout_s >= 0 && ctl->timeout_s < 1e6))
        return ctl_fail(CTL_USAGE, "-t %s: give seconds, or a duration such as 5min", value);
    return CTL_DONE;
}

static int set_output(struct ctl *ctl, const char *format)
{
    if (strcmp(format, "json") != 0)
        return ctl_fail(CTL_USAGE, "-o %s: the only format is json", format);
    ctl->json = true;
    return CTL_DONE;
}

static int print_version(struct ctl *ctl, const char *value)
{
    (void)ctl, (void)value;
    printf("raftfsctl %s\n", build_text);
    return FLAG_ANSWERED;
}

static int add_exclude(struct ctl *ctl, const char *pattern)
{
    static struct array patterns; /* until the exit */
    const char *added[] = {pattern, NULL};
    array_append(&patterns, added, sizeof(added));
    patterns.bytes -= sizeof(added[1]);
    ctl->excludes = (void *)patterns.data;
    return CTL_DONE;
}

static int set_filter(const char **filter, const char *name, const char *value)
{
    if (*filter)
        return ctl_fail(CTL_USAGE, "--%s is given twice; run the command once for each", name);
    *filter = value;
    return CTL_DONE;
}

static int set_user(struct ctl *ctl, const char *user)
{
    return set_filter(&ctl->user, "user", user);
}

static int set_node(struct ctl *ctl, const char *node)
{
    return set_filter(&ctl->node, "node", node);
}

#define IN(field) .member = offsetof(struct ctl, field)

/* clang-format off */
const struct flag_row flag_table[FLAG_END] = {
    [FLAG_MOUNT] = {.letter = 'm', .argument = "DIR", IN(given), .is_common = true,
        .explanation = "the mount point (default: the mount that contains the path or the working "
                       "directory, or the only one)"},
    [FLAG_TIMEOUT] = {.letter = 't', .argument = "SECONDS", .set = set_timeout, .is_common = true,
        .explanation = "time limit for a mount that does not answer (at least 5; default: none)"},
    [FLAG_OUTPUT] = {.letter = 'o', .argument = "json", .set = set_output, .is_common = true,
        .explanation = "print the result as JSON, with null for what is unknown"},
    [FLAG_YES] = {.name = "yes", IN(yes), .is_common = true,
        .explanation = "do what may be a mistake, without a question or warning"},
    [FLAG_HELP] = {.name = "help", .letter = 'h', IN(help), .is_common = true,
        .explanation = "print this help"},
    [FLAG_VERSION] = {.name = "version", .set = print_version, .is_common = true,
        .explanation = "print the version"},

    [FLAG_EXEC] = {.name = "exec", .argument = "COMMAND", IN(exec),
        .explanation = "the command to run in a shell, in place of printing"},
    [FLAG_DEEP] = {.name = "deep", IN(deep),
        .explanation = "read all stored data, which finds a corrupt disk"},
    [FLAG_REREAD] = {.name = "reread", IN(reread),
        .explanation = "also apply the options that are now in its conf file"},
    [FLAG_TTL] = {.name = "ttl", .argument = "DURATION", IN(ttl), .generation = 1,
        .explanation = "make the key expire after this time, such as 30s or 2h"},
    [FLAG_IF_ABSENT] = {.name = "if-absent", IN(if_absent)},
    [FLAG_IF_REVISION] = {.name = "if-revision", .argument = "N", IN(if_revision)},
    [FLAG_PREFIX] = {.name = "prefix", IN(prefix), .generation = 1,
        .explanation = "match the start of keys: app/ is a directory's tree, and app also matches "
                       "apple"},
    [FLAG_QUOTA] = {.name = "quota", .argument = "SIZE", IN(quota),
        .explanation = "limit its size, as in 64M (a new volume's default: 1G)"},
    [FLAG_FILES] = {.name = "files", .argument = "N", IN(files),
        .explanation = "limit its number of files (a new volume's default: 100000)"},
    [FLAG_SYMLINKS] = {.name = "symlinks", .argument = "inside|any", IN(symlinks),
        .explanation = "with any, clients may make symbolic links that are absolute or contain "
                       "\"..\" (a new volume's default: inside)"},
    [FLAG_CACHED] = {.name = "cached", .argument = "no", .implied = "yes", IN(cached),
        .explanation = "stat is faster there, but may be up to a second old; =no turns that off"},
    [FLAG_BUFFERED] = {.name = "buffered", .argument = "no", .implied = "yes", IN(buffered),
        .generation = 2,
        .explanation = "changes are faster there, but durable only after fsync; =no turns that off"},
    [FLAG_PARENTS] = {.name = "parents", .letter = 'p', IN(parents),
        .explanation = "create missing directories"},
    [FLAG_DELETE] = {.name = "delete", IN(delete_extra)},
    [FLAG_DRY_RUN] = {.name = "dry-run", IN(dry_run),
        .explanation = "print what would change, and change nothing"},
    [FLAG_ATOMIC] = {.name = "atomic", IN(atomic),
        .explanation = "refuse changes that do not fit one transaction, instead of making them in "
                       "batches"},
    [FLAG_NO_PERMS] = {.name = "no-perms", IN(no_perms),
        .explanation = "do not copy modes: existing files keep theirs"},
    [FLAG_OWNERS] = {.name = "owners", IN(owners), .generation = 3,
        .explanation = "also copy owners, groups and ACLs"},
    [FLAG_EXCLUDE] = {.name = "exclude", .argument = "PATTERN", .set = add_exclude, .generation = 1},
    [FLAG_TO] = {.name = "to", .argument = "WHEN", IN(to)},
    [FLAG_LAST] = {.name = "last", IN(last)},
    [FLAG_SINCE] = {.name = "since", .argument = "WHEN", IN(since),
        .explanation = "only changes from WHEN on: an index, a duration ago such as 10m, or a time "
                       "such as 09:30"},
    [FLAG_AT] = {.name = "at", .argument = "WHEN", IN(at), .generation = 3,
        .explanation = "as it was at WHEN: an index from log, a duration ago such as 10m, or a time "
                       "such as 09:30"},
    [FLAG_BACKUP] = {.name = "backup", .argument = "FILE", IN(backup), .generation = 3,
        .explanation = "as it is in this backup; needs no mount and no cluster"},
    [FLAG_LONG] = {.letter = 'l', IN(long_format),
        .explanation = "also print mode, owner, group, size, time and a link's target"},
    [FLAG_RECURSIVE] = {.letter = 'R', IN(recursive),
        .explanation = "also list all that is below its directories"},
    [FLAG_UNTIL] = {.name = "until", .argument = "WHEN", IN(until), .generation = 3,
        .explanation = "only changes up to WHEN"},
    [FLAG_USER] = {.name = "user", .argument = "USER", .set = set_user, .generation = 3,
        .explanation = "only changes by this user: a name, a number, or USER:LABEL"},
    [FLAG_NODE] = {.name = "node", .argument = "NAME", .set = set_node, .generation = 3,
        .explanation = "only changes that were made on this member or client"},
    [FLAG_SKIP_MISSING] = {.name = "skip-missing", IN(skip_missing),
        .explanation = "if the history lacks some files, restore the others"},
    [FLAG_LINES] = {.letter = 'n', .argument = "LINES", IN(lines),
        .explanation = "list at most this many changes"},
    [FLAG_FROM] = {.name = "from", .argument = "OTHER", IN(from), .generation = 2,
        .explanation = "take this path of SOURCE, instead of PATH"},
    [FLAG_MERGE] = {.name = "merge", IN(merge), .generation = 2,
        .explanation = "keep the names that SOURCE lacks, and list them"},
    [FLAG_FORCE] = {.name = "force", IN(force), .generation = 2,
        .explanation = "go on although files are locked, or a database's later journal would stay"},
    [FLAG_VALUES] = {.name = "values", IN(values), .generation = 4,
        .explanation = "erase only the values, and keep who changed them and when"},
};
/* clang-format on */
