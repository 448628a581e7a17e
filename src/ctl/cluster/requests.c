/* SPDX-License-Identifier: MIT */
/* requests.c - lead and snapshot, which are one admin request each. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "access/json.h"
#include "ctl/ctl.h"
#include "ctl/status_file.h"
#include "formats/snapshot_files.h"

int ctl_lead(const struct ctl *ctl)
{
    char what[300];
    snprintf(what, sizeof(what), "transfer leadership to %.255s", ctl->args[0]);
    int status = ctl_admin_request(ctl, ".leader", ctl->args[0], what);
    return status == CTL_DONE ? ctl_print_json_status(ctl) : status;
}

int ctl_find_snapshot_dir(const struct ctl *ctl, char dir[CTL_PATH_BYTES])
{
    static struct facts facts;
    int error = status_file_load(ctl, ".raft/snapshot", &facts);
    if (error)
        return error;
    const char *file = facts_get(&facts, "file"), *slash = strrchr(file, '/');
    if (slash)
        snprintf(dir, CTL_PATH_BYTES, "%.*s", (int)(slash - file), file);
    else
        snprintf(dir, CTL_PATH_BYTES, "%s", facts_get(&facts, "directory"));
    return 0;
}

/* A process that copies a snapshot has a shared lock on its file (snapshot_remove_unused()). */
static bool is_any_being_copied(const struct ctl *ctl)
{
    char path[CTL_PATH_BYTES];
    bool is_locked = false;
    DIR *dir = ctl_find_snapshot_dir(ctl, path) == 0 ? opendir(path) : NULL;
    if (!dir)
        return false;
    for (const struct dirent *e; !is_locked && (e = readdir(dir));) {
        int fd = *e->d_name == '.'
                     ? -1
                     : openat(dirfd(dir), e->d_name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0)
            continue;
        is_locked = flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK;
        close(fd);
    }
    closedir(dir);
    return is_locked;
}

/* 0 with the snapshot's description, or an errno. */
static int write_request(const struct ctl *ctl, const char *word, const char *what,
                         struct facts *facts)
{
    ctl_progress("%s …", what);
    int fd = ctl_open(ctl, ".raft/snapshot", O_RDWR);
    int error = fd < 0 || write(fd, word, strlen(word)) < 0 || !facts_read(fd, facts) ? errno : 0;
    if (fd >= 0)
        close(fd);
    ctl_progress("%s", "");
    return error;
}

/*
 * Likewise. On a tight disk, a new one fits only once the node may delete the last. Others may
 * have waited too, and lock it unseen for a moment, so a failure after a wait is not final at once.
 */
static int ask_for_snapshot(const struct ctl *ctl, const char *word, const char *what,
                            struct facts *facts)
{
    for (int attempts_left = 1, waits = 0;;) {
        bool was_being_copied = is_any_being_copied(ctl); /* it may end meanwhile */
        int error = write_request(ctl, word, what, facts);
        if (error != ENOSPC)
            return error;
        if (!was_being_copied && !is_any_being_copied(ctl)) {
            if (--attempts_left == 0)
                return error;
            continue;
        }
        if (waits++ == 0)
            ctl_fail(CTL_DONE, "the disk has no space for a second snapshot; waiting until a "
                               "backup, restore or member has finished copying the first");
        while (is_any_being_copied(ctl))
            sleep(1);
        attempts_left = CTL_SNAPSHOT_ATTEMPTS;
    }
}

static int report_failure(const char *what, int error)
{
    if (error != ENOSPC)
        return ctl_refused(".raft/snapshot", what, error);
    return ctl_fail(CTL_FAILED,
                    "%s: %s; free up space on this node's disk, delete files in the mount, or "
                    "close those that are open in .raft/snapshots",
                    what, strerror(error));
}

int ctl_take_restore_snapshot(const struct ctl *ctl, struct facts *facts)
{
    const char *what = "take a snapshot";
    int error = ctl->dry_run ? write_request(ctl, SNAPSHOT_WORD_DRY_RUN, what, facts)
                             : ask_for_snapshot(ctl, SNAPSHOT_WORD_RESTORE, what, facts);
    if (error == ENOSPC && ctl->dry_run)
        return ctl_fail(CTL_FAILED,
                        "restore: this node's disk has no room for another snapshot, and a dry run "
                        "deletes none; free up space there, or give a backup as SOURCE");
    return error ? report_failure(what, error) : CTL_DONE;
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
        if (error)
            return report_failure(what, error);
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
