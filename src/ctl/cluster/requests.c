/* SPDX-License-Identifier: MIT */
/* requests.c - lead and snapshot, which are one admin request each. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "access/json.h"
#include "ctl/ctl.h"
#include "ctl/status_file.h"

int ctl_lead(const struct ctl *ctl)
{
    char what[300];
    snprintf(what, sizeof(what), "transfer leadership to %.255s", ctl->args[0]);
    int status = ctl_admin_request(ctl, ".leader", ctl->args[0], what);
    return status == CTL_DONE ? ctl_print_json_status(ctl) : status;
}

/* A process that copies a snapshot has a shared lock on its file (snapshot_remove_unused()). */
static bool is_newest_being_copied(const struct ctl *ctl, struct facts *facts)
{
    if (status_file_load(ctl, ".raft/snapshot", facts))
        return false;
    int fd = open(facts_get(facts, "file"), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_locked = flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK;
    close(fd);
    return is_locked;
}

/*
 * 0 or an errno. On a tight disk, a new one fits only once the node may delete the last. Others may
 * have waited too, and lock it unseen for a moment, so a failure after a wait is not final at once.
 */
static int ask_for_snapshot(const struct ctl *ctl, const char *word, const char *what,
                            struct facts *facts)
{
    for (int attempts_left = 1, waits = 0;;) {
        bool was_being_copied = is_newest_being_copied(ctl, facts); /* it may end meanwhile */
        int error = ctl_admin_write(ctl, ".raft/snapshot", word, what);
        if (error != ENOSPC)
            return error;
        if (!was_being_copied && !is_newest_being_copied(ctl, facts)) {
            if (--attempts_left == 0)
                return error;
            continue;
        }
        if (waits++ == 0)
            ctl_fail(CTL_DONE, "the disk has no space for a second snapshot; waiting until a "
                               "backup, restore or member has finished copying the first");
        while (is_newest_being_copied(ctl, facts))
            sleep(1);
        attempts_left = CTL_SNAPSHOT_ATTEMPTS;
    }
}

int ctl_take_snapshot(const struct ctl *ctl, bool *wants_all, struct facts *facts)
{
    const char *what = "take a snapshot";
    for (int attempt = 0; attempt < CTL_SNAPSHOT_ATTEMPTS; attempt++) {
        int error = ask_for_snapshot(ctl, *wants_all ? "current" : "stale", what, facts);
        if (error == ETIMEDOUT && *wants_all) {
            *wants_all = !ctl_warn_if_stale(ctl, -error);
            continue;
        }
        if (error == ENOSPC)
            return ctl_fail(CTL_FAILED,
                            "%s: %s; free up space on this node's disk, delete files in the "
                            "mount, or close those that are open in .raft/snapshots",
                            what, strerror(error));
        if (error)
            return ctl_refused(".raft/snapshot", what, error);
        error = status_file_load(ctl, ".raft/snapshot", facts);
        if (error)
            return ctl_fail(CTL_FAILED, "%s/.raft/snapshot: %s", ctl->mount, strerror(error));
        if (*facts_get(facts, "file"))
            return CTL_DONE;
    }
    return ctl_fail(CTL_FAILED, "this node has no snapshot yet: see raftfsctl status");
}

int ctl_snapshot(const struct ctl *ctl)
{
    static struct facts facts;
    static struct status_file file;
    int status = status_file_read(ctl, &file);
    if (status != CTL_DONE)
        return status;
    const int barrier = facts_has_quorum(&file.facts) ? ctl_barrier(ctl) : -ETIMEDOUT;
    status = ctl_take_snapshot(ctl, &(bool){!ctl_warn_if_stale(ctl, barrier)}, &facts);
    if (status != CTL_DONE)
        return status;
    if (ctl->json)
        json_begin_object(NULL);
    for (const struct fact *f = facts.all; f < facts.all + facts.count; f++)
        if (!ctl->json)
            printf("%s: %s\n", f->key, f->value);
        else if (strcmp(f->key, "file") == 0)
            json_add_bytes(f->key, f->value, strlen(f->value));
        else
            ctl_add_json_fact(f->key, f->value);
    if (ctl->json)
        json_end_object();
    return CTL_DONE;
}
