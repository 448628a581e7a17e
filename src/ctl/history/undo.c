/* SPDX-License-Identifier: MIT */
/*
 * undo.c - makes a path as it was: the history says how that was, and deploy.h makes it so.
 *
 * The history lists only the paths that have changed; all others stay. A change made after it was
 * read is never overwritten: until the plan is made the log shows it, and from then on the
 * conditions of the plan's transactions do.
 *
 * A plan writes copies. Where only one rename is to be reversed, of a directory or of something
 * that cannot be copied from the history within the quota, it renames that back instead.
 */
#include "ctl/history/undo.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/json.h"
#include "access/txn_client.h"
#include "ctl/deploy/deploy_plan.h"
#include "ctl/deploy/exclude.h"
#include "ctl/deploy/exclude_check.h"
#include "ctl/deploy/results.h"
#include "ctl/deploy/rollback.h"
#include "ctl/history/history.h"
#include "ctl/history/latest.h"
#include "ctl/history/losses.h"
#include "ctl/history/moves.h"
#include "ctl/history/related.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"
#include "ctl/signals.h"
#include "ctl/streams.h"
#include "formats/consul_files.h"

enum { NAMED_MISSING = 20, RECENT_LINES = 16 };

struct undo {
    const struct ctl *ctl;
    struct history_path history;
    struct past past;
    struct latest latest; /* with --last */
    struct past above;    /* of `root`, if that is not the path */
    const char *root;     /* the path, or the highest directory above it that is gone */
    struct deploy deploy;
    struct array entries;
    const char *dir; /* the last directory among them; so are all above it */
    size_t missing;
    bool others_may_know; /* something that is missing here */
    size_t left;          /* paths that were created later, and stay */
    size_t done;          /* changes */
    bool removes_all;
    const char *overtaken;
    int stat_status; /* a failure, once a path could not be examined */
};

static int fail(const struct undo *u, int status, const char *why)
{
    return ctl_fail(status, "undo %s: %s", paths_shown(u->history.path), why);
}

/* Its mode is 0 if it does not exist, and after a failure. */
static struct stat stat_of(struct undo *u, const char *path)
{
    struct stat st;
    if (fstatat(u->deploy.mount_fd, path[0] ? path + 1 : ".", &st, AT_SYMLINK_NOFOLLOW) == 0)
        return st;
    int error = errno;
    if (error != ENOENT && error != ENOTDIR && error != ELOOP && u->stat_status == CTL_DONE)
        u->stat_status =
            ctl_fail(keys_exit_status(-error, false), "undo %s: %s; nothing was changed",
                     paths_shown(path), strerror(error));
    return (struct stat){0};
}

/* ---- What is wanted ---- */

static void add_entry(struct undo *u, const char *path, struct deploy_entry entry)
{
    const char *below = path + strlen(u->root);
    entry.path = below + (*below == '/');
    array_append(&u->entries, &entry, sizeof(entry));
    if (entry.kind == DEPLOY_PRESENT && S_ISDIR(entry.mode))
        u->dir = path;
}

static const char *copy_prefix(struct undo *u, const char *path, size_t bytes)
{
    return memcpy(past_own(&u->past, memory_zalloc(bytes + 1)), path, bytes);
}

/* Adds the unchanged parent directories as they are. False: one of them is not a directory. */
static bool add_parents(struct undo *u, const char *path)
{
    for (const char *slash = path + strlen(u->root); (slash = strchr(slash, '/')); slash++) {
        size_t bytes = (size_t)(slash - path);
        if (u->dir && strncmp(u->dir, path, bytes) == 0 && strchr("/", u->dir[bytes]))
            continue;
        const char *dir = copy_prefix(u, path, bytes);
        uint32_t mode = stat_of(u, dir).st_mode;
        if (!S_ISDIR(mode))
            return false;
        add_entry(u, dir, (struct deploy_entry){.mode = mode});
    }
    return true;
}

static void want_directory_above(struct undo *u, const char *dir)
{
    for (size_t i = 0; i < u->above.count; i++) {
        const struct past_entry *entry = &u->above.entries[i];
        if (entry->kind == PAST_PRESENT && S_ISDIR(entry->version.mode) &&
            strcmp(entry->path, dir) == 0) {
            add_entry(u, dir, entry->version);
            return;
        }
    }
    ctl_fail(CTL_DONE, "undo %s: its mode and owner of that time are not known; it gets mode 700",
             paths_shown(dir));
    add_entry(u, dir, (struct deploy_entry){.mode = S_IFDIR | 0700});
}

/* Those that are gone come back as they were: their permissions may be all that guards the path. */
static int want_directories_above(struct undo *u)
{
    const char *path = u->history.path;
    for (const char *slash = path; *slash && (slash = strchr(slash + 1, '/'));) {
        const char *dir = copy_prefix(u, path, (size_t)(slash - path));
        if (u->root == path) {
            uint32_t mode = stat_of(u, dir).st_mode;
            if (S_ISDIR(mode))
                continue;
            if (mode)
                break; /* the plan says what is in the way */
            struct history_path h = u->history;
            h.path[slash - path] = '\0';
            int status = past_read_at(&h, u->past.index, &u->above);
            if (status != CTL_DONE)
                return status;
            u->root = dir;
        }
        want_directory_above(u, dir);
    }
    return CTL_DONE;
}

static void note_missing(struct undo *u, const struct past_entry *entry, const char *why)
{
    if (u->missing++ < NAMED_MISSING)
        ctl_fail(CTL_DONE, "undo %s: %s", paths_shown(entry->path), why);
}

static void warn_of_xattrs(const struct past_entry *entry)
{
    const struct deploy_xattr *xattrs = entry->version.xattrs;
    for (size_t i = 0; i < entry->version.xattr_count; i++)
        if (!deploy_takes_xattr(xattrs[i].name) && !deploy_is_held(&xattrs[i], 1)) {
            ctl_fail(CTL_DONE, "undo %s: attributes outside user.* and ACLs are not restored",
                     paths_shown(entry->path));
            return;
        }
}

/* It says that its node lives, and would come back under this node's lease. */
static bool is_ephemeral(const struct past_entry *entry)
{
    return !S_ISDIR(entry->version.mode) &&
           deploy_find_xattr(entry->version.xattrs, entry->version.xattr_count,
                             "user.raftfs.lease");
}

/* What undo passes over in silence. A staging file was a step of a sync. */
static bool is_ignored(const struct history_path *h, const struct past_entry *entry)
{
    const char *below = entry->path + strlen(h->path);
    below += *below == '/';
    return consul_is_session_path(entry->path) ||
           exclude_covers(h->ctl->excludes, below, S_ISDIR(entry->version.mode)) ||
           (*below && S_ISREG(entry->version.mode) && deploy_is_staging(entry->path));
}

static bool is_skipped(const struct undo *u, const struct past_entry *entry)
{
    bool is_named = entry == u->past.entries;
    if (is_ignored(&u->history, entry))
        return true;
    if (!is_ephemeral(entry))
        return false;
    ctl_fail(CTL_DONE, "undo %s: %s", paths_shown(entry->path),
             is_named ? "it is ephemeral; if undo recreates it, it lasts as long as this node does"
                      : "skipped: it is ephemeral, so its own node has to create it");
    return !is_named;
}

/* Without --delete or --last, only the path itself is removed, and only if that can be undone. */
static bool may_remove(const struct undo *u, const struct past_entry *entry, const struct stat *now)
{
    return u->ctl->delete_extra || u->ctl->last ||
           (entry == u->past.entries && !S_ISDIR(now->st_mode) &&
            now->st_size <= HISTORY_KEPT_BYTES);
}

static int want(struct undo *u, struct past_entry *entry)
{
    uint32_t mode = entry->version.mode;
    if (is_skipped(u, entry))
        return CTL_DONE;
    int status = past_read_content(&u->history, &u->past, entry);
    if (status != CTL_DONE)
        return status;
    if (entry->kind == PAST_MISSING) {
        note_missing(u, entry, entry->missing);
        u->others_may_know |= entry->version.bytes <= HISTORY_KEPT_BYTES;
    } else if (entry->kind == PAST_ABSENT) {
        struct stat now = stat_of(u, entry->path);
        if (!may_remove(u, entry, &now))
            u->left += now.st_mode != 0;
        else if (add_parents(u, entry->path))
            add_entry(u, entry->path, (struct deploy_entry){.kind = DEPLOY_ABSENT});
    } else if (!S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode)) {
        if (stat_of(u, entry->path).st_mode != mode)
            note_missing(u, entry, "a FIFO, socket or device cannot be restored");
    } else if (!add_parents(u, entry->path)) {
        note_missing(u, entry, "its directory cannot be restored");
    } else {
        if (entry == u->past.entries)
            status = want_directories_above(u);
        warn_of_xattrs(entry);
        add_entry(u, entry->path, entry->version);
    }
    return status;
}

static int want_all(struct undo *u)
{
    const struct past *past = &u->past;
    bool is_dir =
        S_ISDIR(past->entries->version.mode) || S_ISDIR(stat_of(u, u->history.path).st_mode);
    if (consul_is_session_path(u->history.path))
        return fail(u, CTL_FAILED, "Consul's sessions are never restored");
    if (is_dir && !u->ctl->to && !u->ctl->last)
        return fail(
            u, CTL_USAGE,
            "a directory needs --to WHEN: a duration such as 10m, a time, or an index "
            "from raftfsctl log that precedes the mistake. Or --last, for the latest change in it");
    if (past->gap_first && !(is_dir && u->ctl->skip_missing))
        return past_report_gap(&u->history, past, CTL_FAILED,
                               is_dir
                                   ? "; nothing was changed. Try another member, or "
                                     "--skip-missing to restore what is known"
                                   : "; nothing was changed. Try another member, or another --to");
    if (past->gap_first)
        past_report_gap(&u->history, past, CTL_DONE, "; restoring only what is known");
    for (size_t i = 0; i < past->count && u->stat_status == CTL_DONE; i++) {
        int status = want(u, &past->entries[i]);
        if (status != CTL_DONE)
            return status;
    }
    if (u->stat_status != CTL_DONE)
        return u->stat_status;
    if (u->missing > NAMED_MISSING)
        ctl_fail(CTL_DONE, "undo: and %zu more", u->missing - NAMED_MISSING);
    if (u->missing && !u->ctl->skip_missing)
        return ctl_fail(CTL_FAILED, "undo: nothing was changed%s%s",
                        u->others_may_know ? ". Try another member" : "",
                        is_dir ? "; --skip-missing restores the rest, which mixes two versions"
                               : "");
    return CTL_DONE;
}

/* ---- Changes by others ---- */

static bool examine_line(void *ctx, struct history_line *line)
{
    struct undo *u = ctx;
    if (line->index <= u->past.through)
        return false;
    const char *path = history_decode_path(line->path);
    for (size_t i = 0; i < u->deploy.change_count && !u->overtaken; i++)
        if (!path[0] || mounts_is_beneath(u->deploy.changes[i].key, path + 1))
            u->overtaken = u->deploy.changes[i].key;
    return !u->overtaken;
}

static bool is_created(const struct deploy *d, const char *key)
{
    for (size_t i = 0; i < d->change_count; i++)
        if (d->changes[i].action == DEPLOY_CREATE && strcmp(d->changes[i].key, key) == 0)
            return true;
    return false;
}

static int check_log(struct undo *u)
{
    if (u->root != u->history.path && !is_created(&u->deploy, u->root + 1))
        u->overtaken = u->root + 1; /* the path's log does not show that */
    int status = history_read_log(&u->history, RECENT_LINES, examine_line, u);
    if (status == CTL_DONE && u->overtaken)
        return ctl_fail(CTL_CONDITION, "undo: /%s was changed meanwhile; nothing was changed",
                        u->overtaken[0] ? paths_shown(u->overtaken) : "");
    return status;
}

/* ---- Taking a run back ---- */

static bool is_whole(const struct history_path *h, const struct past *past)
{
    for (const struct past_entry *e = past->entries; e < past->entries + past->count; e++)
        if (e->kind == PAST_MISSING && !is_ignored(h, e) && !is_ephemeral(e))
            return false;
    return !past->gap_first;
}

static enum rollback_record find_record(const struct ctl *ctl, const struct deploy *d)
{
    struct history_path h = {.ctl = ctl, .command = ctl->command, .fd = -1};
    struct past past = {0};
    enum rollback_record record = ROLLBACK_UNKNOWN;
    char *key = deploy_normalize(d->root);
    if (snprintf(h.path, sizeof(h.path), "%s%s", *key ? "/" : "", key) < CTL_PATH_BYTES &&
        unkept_has_history(ctl))
        h.fd = ctl_open(ctl, ".raft/history", O_RDONLY | O_DIRECTORY);
    if (h.fd >= 0 && past_read_at(&h, d->first_index - 1, &past) == CTL_DONE)
        record = is_whole(&h, &past) ? ROLLBACK_WHOLE : ROLLBACK_PARTIAL;
    past_free(&past);
    history_close(&h);
    memory_free(key);
    return record;
}

void undo_print_rollback(const struct ctl *ctl, const struct deploy *d)
{
    if (d->first_index)
        rollback_print(ctl, d, find_record(ctl, d));
}

/* ---- Output ---- */

static void print_changes(const struct deploy *d, size_t first, size_t end)
{
    struct undo *u = d->ctx;
    u->done = u->ctl->dry_run ? 0 : end;
    for (size_t i = first; i < end && !u->ctl->json; i++) {
        const struct deploy_change *change = &d->changes[i];
        printf("%s /%s%s\n", deploy_action_name(change->action),
               change->key[0] ? paths_shown(change->key) : "",
               change->key[0] && S_ISDIR(change->mode) ? "/" : "");
    }
    fflush(stdout);
}

static void print_json(const struct undo *u)
{
    const struct deploy *d = &u->deploy;
    json_begin_object(NULL);
    json_add_number("to", u->past.index);
    json_add_number_if("index", d->index != 0, d->index);
    json_add_bool("dry_run", u->ctl->dry_run);
    json_add_bool("atomic", d->atomic);
    json_add_number("missing", u->missing);
    json_add_number("left", u->left);
    results_add_changes(d, u->ctl->dry_run ? d->change_count : u->done);
    json_end_object();
}

/* The user's own --to or --last may mean another index by now. */
static void print_rest(const struct undo *u)
{
    const struct ctl *ctl = u->ctl;
    bool deletes = ctl->delete_extra || ctl->last;
    if (ctl->skip_missing)
        ctl_fail(CTL_DONE, "undo: to make the rest, run it again with --to %" PRIu64 "%s",
                 u->past.index, ctl->last ? " --delete in place of --last" : "");
    else
        rollback_print_undo(ctl, &u->deploy, "make the rest", u->history.path, u->past.index,
                            deletes ? " --delete" : "");
}

static int report_error(const struct undo *u, int error)
{
    const struct deploy *d = &u->deploy;
    int status = keys_exit_status(error, d->read_only);
    bool may_have_changed = d->transactions || status == CTL_NO_QUORUM;
    bool is_said = may_have_changed || strstr(d->why, "nothing was changed");
    ctl_fail(status, "undo: %s%s", d->why, is_said ? "" : "; nothing was changed");
    if (d->transactions == 0)
        return d->remedy ? ctl_fail(status, "undo: %s", d->remedy) : status;
    ctl_fail(status, "undo: %zu of %zu changes were made", u->done, d->change_count);
    print_rest(u);
    undo_print_rollback(u->ctl, d);
    return status;
}

static int report_outcome(const struct undo *u)
{
    bool is_absent = u->past.entries[0].kind == PAST_ABSENT;
    if (u->left && is_absent)
        return fail(u, CTL_FAILED, "it did not exist then; --delete removes it");
    if (u->deploy.change_count == 0 && is_absent && history_is_indirect(&u->history))
        return history_report_unrecorded(&u->history, CTL_FAILED);
    if (u->deploy.change_count == 0)
        history_note_link(&u->history);
    if (u->left)
        ctl_fail(CTL_DONE, "undo: left %zu newer path%s in place; --delete removes them", u->left,
                 u->left == 1 ? "" : "s");
    else if (u->deploy.change_count == 0 && !u->missing && is_absent)
        ctl_fail(CTL_DONE,
                 "undo %s: nothing was restored: it did not exist at index %" PRIu64 " either%s",
                 paths_shown(u->history.path), u->past.index,
                 history_is_unrecorded(&u->history) ? ". Check the name" : "");
    else if (u->deploy.change_count == 0 && !u->missing)
        ctl_fail(CTL_DONE, "undo %s: nothing to do: it is as it was at index %" PRIu64 "%s",
                 paths_shown(u->history.path), u->past.index,
                 u->ctl->last ? ". To go further back, use --to, or undo FILE without --last" : "");
    return CTL_DONE;
}

static void suggest_index(const struct undo *u, const char *purpose, uint64_t index, size_t lacks)
{
    if (lacks)
        ctl_fail(CTL_DONE,
                 "undo: this node's history lacks the earlier state of %zu of the files; "
                 "--skip-missing names them, and leaves them as they are",
                 lacks);
    rollback_print_undo(u->ctl, &u->deploy, purpose, u->history.path, index,
                        lacks ? " --delete --skip-missing" : " --delete");
}

/* A single deletion is everyday work, as of a lock file, unless nothing else was there. */
static void suggest_clearing(const struct undo *u)
{
    const struct latest *latest = &u->latest;
    const struct latest_clearing *clearing = &latest->clearing;
    const bool is_in_series = (latest->before_burst && latest->before_burst <= clearing->before) ||
                              (latest->batches && latest->before_batches <= clearing->before);
    if (clearing->deleted < (u->removes_all ? 1u : 2u) ||
        (is_in_series && clearing->has_same_author))
        return;
    ctl_fail(CTL_DONE, "undo: --last does not cover the earlier deletion of %zu path%s",
             clearing->deleted, clearing->deleted == 1 ? "" : "s");
    suggest_index(u, "go back to before that deletion", clearing->before, clearing->lacks);
}

/* Names another command if this one has probably not done what was meant. */
static void suggest_command(struct undo *u, int status)
{
    const struct ctl *ctl = u->ctl;
    const struct latest *latest = &u->latest;
    char purpose[128] = "take back the last changes that made a difference";
    bool is_too_early = u->past.entries->kind == PAST_ABSENT || u->past.gap_first == 1;
    suggest_clearing(u);
    if (ctl->last && status == CTL_DONE && u->deploy.change_count == 0 && !u->missing) {
        if (related_skip_repeats(&u->history, &u->latest) != CTL_DONE)
            return;
    } else if (latest->before_burst) {
        snprintf(purpose, sizeof(purpose),
                 "take back the changes of the %" PRIu64
                 " s before it too, which may be one command's",
                 latest->burst_ms / 1000 + 1);
        ctl_fail(CTL_DONE, "undo: --last covers only the last of several changes in a row");
    }
    if (latest->before_burst) {
        suggest_index(u, purpose, latest->before_burst, latest->burst_lacks);
    } else if (ctl->to && !ctl->delete_extra && is_too_early && u->deploy.change_count == 0 &&
               !history_is_unrecorded(&u->history)) {
        rollback_print_undo(ctl, &u->deploy, "take back its latest change", u->history.path,
                            ROLLBACK_LAST, "");
    }
}

/* ---- Renaming back ---- */

/* The latest change is only a rename, which has replaced nothing. */
static bool can_rename(const struct undo *u)
{
    const char *const *excludes = u->ctl->excludes;
    if (!u->latest.target[0] || u->past.gap_first || (excludes && *excludes))
        return false;
    for (size_t i = 0; i < u->past.count; i++)
        if (strcmp(u->past.entries[i].path, u->latest.target) == 0)
            return u->past.entries[i].kind == PAST_ABSENT;
    return false;
}

/* For --to with --delete: notes it as --last does, if one rename is all that has happened. */
static int find_only_rename(struct undo *u)
{
    size_t lines = 0;
    const int status = moves_mark(&u->history, &u->past, &lines);
    for (size_t i = 0; lines == 2 && i < u->past.count; i++) {
        const struct past_entry *entry = &u->past.entries[i];
        if (entry->moved_to) {
            snprintf(u->latest.source, sizeof(u->latest.source), "%s", entry->path);
            snprintf(u->latest.target, sizeof(u->latest.target), "%s", entry->moved_to);
        }
    }
    return status;
}

static bool is_costly_to_copy(const struct undo *u)
{
    for (size_t i = 0; i < u->past.count; i++) {
        const struct past_entry *entry = &u->past.entries[i];
        uint32_t mode = entry->version.mode;
        if (mode && mounts_is_beneath(entry->path, u->latest.source) &&
            (entry->kind == PAST_MISSING || !(S_ISREG(mode) || S_ISLNK(mode))))
            return true;
    }
    return false;
}

/* Runs and empties the script. 0 or a negative errno, which deploy.why explains. */
static int run_script(struct undo *u, struct txn_script *script, struct txn_reply *reply)
{
    int error = txn_run(u->deploy.mount_fd, script, reply);
    txn_rewind(script, &(struct txn_script){0});
    u->deploy.read_only = reply->read_only;
    return error ? deploy_fail(&u->deploy, error, NULL, reply->why) : 0;
}

static int check_parent(struct undo *u, const char *key)
{
    const char *name;
    int dir = deploy_open_parent(&u->deploy, key, &name);
    if (dir < 0)
        return dir;
    int error = faccessat(dir, ".", W_OK | X_OK, AT_EACCESS) < 0 && errno != EROFS ? errno : 0;
    close(dir);
    return error ? deploy_fail(&u->deploy, -error, key, strerror(error)) : 0;
}

static int rename_back(struct undo *u)
{
    struct deploy *d = &u->deploy;
    struct txn_script script = {0};
    struct txn_reply reply = {0};
    struct txn_result now = {0};
    const char *from = u->latest.target + 1, *to = u->latest.source + 1;
    txn_line(&script, "stat", from);
    int error = run_script(u, &script, &reply);
    if (error == 0)
        txn_next(&reply, &now); /* if it is gone, the log says so */
    d->changes = past_own(&u->past, memory_alloc(2 * sizeof(*d->changes)));
    d->changes[0] = (struct deploy_change){.action = DEPLOY_CREATE, .key = to, .mode = now.mode};
    d->changes[1] = (struct deploy_change){.action = DEPLOY_DELETE, .key = from, .mode = now.mode};
    d->change_count = 2;
    d->atomic = true;
    d->ctx = u;
    for (size_t i = 0; error == 0 && i < d->change_count; i++)
        error = check_parent(u, d->changes[i].key);
    int status = error ? CTL_DONE : check_log(u);
    if (status == CTL_DONE && error == 0 && !u->ctl->dry_run) {
        txn_if(&script, from, "tag %" PRIu64, now.tag);
        txn_if(&script, to, "absent");
        txn_line(&script, "rename", from);
        txn_name(&script, to);
        error = run_script(u, &script, &reply);
        error = reply.applied ? 0 : error;
        d->index = reply.index;
    }
    txn_script_free(&script);
    txn_reply_free(&reply);
    if (error || status != CTL_DONE)
        return error ? report_error(u, error) : status;
    print_changes(d, 0, d->change_count);
    if (u->ctl->json)
        print_json(u);
    return CTL_DONE;
}

/* ---- The command ---- */

static int restore(struct undo *u)
{
    struct deploy *d = &u->deploy;
    d->root = u->root;
    d->entries = (const void *)u->entries.data;
    d->entry_count = u->entries.bytes / sizeof(*d->entries);
    d->replaces_directories = u->ctl->delete_extra || u->ctl->last;
    d->keeps_modes = true; /* of directories that have not changed, with their ACLs */
    d->applied = print_changes;
    d->stops = rollback_stops;
    d->ctx = u;
    int error = d->entry_count ? deploy_plan(d) : 0;
    bool has_batches = error == 0 && d->change_count && !d->atomic;
    if ((error == -EDQUOT || has_batches) && can_rename(u))
        return rename_back(u);
    u->removes_all = !error && u->latest.clearing.deleted && losses_remove_all(&u->history, d);
    int status = error ? report_error(u, error) : check_log(u);
    if (status == CTL_DONE)
        status = exclude_check(u->ctl, d, nullptr);
    if (status == CTL_DONE && d->change_count)
        status = latest_confirm(&u->history, &u->latest);
    if (status == CTL_DONE)
        status = losses_confirm(&u->history, d, u->past.index);
    if (status != CTL_DONE)
        return status;
    for (const char *const *note = d->notes; *note; note++)
        ctl_fail(CTL_DONE, "undo: %s", *note);
    if (has_batches && !u->ctl->dry_run)
        signals_defer();
    if (d->change_count > 1 && !d->atomic)
        ctl_fail(CTL_DONE, "undo: %zu changes do not fit one transaction; they are made in batches",
                 d->change_count);
    if (u->ctl->dry_run)
        print_changes(d, 0, d->change_count);
    else if (d->change_count)
        error = deploy_apply(d);
    if (error == -EDQUOT && d->transactions == 0 && can_rename(u))
        return rename_back(u); /* only root on a member can tell that from the plan */
    if (u->ctl->json)
        print_json(u);
    if (error)
        return report_error(u, error);
    rollback_confirm_completion(u->ctl, d);
    return report_outcome(u);
}

int ctl_undo(const struct ctl *ctl)
{
    static struct undo undo;
    struct undo *u = &undo;
    *u = (struct undo){.ctl = ctl, .root = u->history.path, .deploy.mount_fd = -1};
    u->deploy.excludes = ctl->excludes;
    if (!ctl->dry_run)
        streams_survive_failure(); /* `| head` must not leave half a rollback */
    int status = history_open(&u->history, ctl, ctl->args[0]);
    u->history.wants_contents = true;
    if (status == CTL_DONE)
        status = keys_open_mount(ctl, &u->deploy.mount_fd);
    if (status == CTL_DONE)
        status = ctl->last ? latest_read(&u->history, &u->latest, &u->past)
                           : past_read(&u->history, &u->past);
    if (status == CTL_DONE && ctl->to && ctl->delete_extra)
        status = find_only_rename(u);
    if (status == CTL_DONE) {
        bool renames = can_rename(u) && is_costly_to_copy(u);
        status = renames ? rename_back(u) : want_all(u);
        if (status == CTL_DONE && !renames)
            status = restore(u);
        suggest_command(u, status);
    }
    if (u->deploy.mount_fd >= 0)
        close(u->deploy.mount_fd);
    deploy_free(&u->deploy);
    array_free(&u->entries);
    past_free(&u->past);
    past_free(&u->above);
    history_close(&u->history);
    return status;
}
