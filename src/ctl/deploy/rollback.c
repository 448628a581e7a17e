/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/rollback.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "ctl/deploy/unkept.h"
#include "ctl/paths.h"
#include "ctl/signals.h"
#include "ctl/streams.h"

bool rollback_stops(const struct deploy *d)
{
    char line[64];
    const char *name = signals_stop_request();
    if (!name)
        return false;
    ctl_progress("%s", "");
    snprintf(line, sizeof(line), "raftfsctl: received %s\n", name);
    return streams_reach_user(line) || d->transactions == 0;
}

void rollback_confirm_completion(const struct ctl *ctl, const struct deploy *d)
{
    fflush(stdout);
    if (d->transactions && (ferror(stdout) || signals_are_pending()))
        ctl_fail(CTL_DONE, "%s: finished; %zu of %zu changes were made", ctl->command,
                 d->change_count, d->change_count);
}

static void print_quoted(const char *text)
{
    fputs(paths_quoted(text), stderr);
}

/* From another directory, a relative path would name a key. realpath() could wait for a quorum. */
static void print_mount(const struct ctl *ctl)
{
    char here[CTL_PATH_BYTES];
    if (ctl->mount[0] != '/' && getcwd(here, sizeof(here))) {
        print_quoted(here);
        fputs(here[1] ? "/" : "", stderr);
    }
    print_quoted(ctl->mount);
}

/* The user and place for running undo, if the caller cannot run it on this mount. */
static const char *describe_undoer(const struct ctl *ctl, const struct deploy *d)
{
    if (d->on_client) /* it does not know where its volume is in a member's tree */
        return ", on a member and with the volume's directory for VOLUME";
    if (!unkept_has_history(ctl))
        return ", on a member that keeps a history (this one does not)";
    int fd = ctl_open(ctl, ".raft/history", O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return ", as root";
    close(fd);
    return "";
}

void rollback_print_undo(const struct ctl *ctl, const struct deploy *d, const char *purpose,
                         const char *key, uint64_t index, const char *options)
{
    char *path = deploy_normalize(key);
    fprintf(stderr, "raftfsctl: %s: to %s%s: raftfsctl undo ", ctl->command, purpose,
            describe_undoer(ctl, d));
    if (d->on_client)
        fputs("VOLUME", stderr);
    else
        print_mount(ctl);
    fputs(*path ? "/" : "", stderr);
    print_quoted(path);
    if (index == ROLLBACK_LAST)
        fputs(" --last", stderr);
    else
        fprintf(stderr, " --to %" PRIu64 "%s", index, options);
    for (const char *const *pattern = d->excludes; pattern && *pattern; pattern++) {
        fputs(" --exclude=", stderr);
        print_quoted(*pattern);
    }
    fputc('\n', stderr);
    memory_free(path);
}

void rollback_print(const struct ctl *ctl, const struct deploy *d, enum rollback_record record)
{
    struct unkept loss = unkept_find(ctl, d, d->changes_begun);
    const char *purpose = "take it back";
    if (loss.is_certain) {
        ctl_fail(CTL_DONE,
                 "%s: undo cannot take this back, since it %s. To go back, sync a copy of the "
                 "previous version",
                 ctl->command, loss.text);
        return;
    }
    if (record == ROLLBACK_PARTIAL) {
        ctl_fail(CTL_DONE,
                 "%s: undo cannot take this back here, since this node's history has not kept all "
                 "of it. To go back, sync a copy of the previous version, or try undo with "
                 "--to %" PRIu64 " --delete on another member",
                 ctl->command, d->first_index - 1);
        return;
    }
    if (record == ROLLBACK_UNKNOWN && loss.text)
        purpose = "take it back, if the history has kept all of it";
    rollback_print_undo(ctl, d, purpose, d->root, d->first_index - 1, " --delete");
}
