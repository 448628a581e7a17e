/* SPDX-License-Identifier: MIT */
/*
 * sync.c - `raftfsctl sync SRC DEST`: scans SRC (source_tree.h), has deploy.h make DEST equal to
 * it, and prints each change once it is made.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/json.h"
#include "ctl/deploy/deploy.h"
#include "ctl/deploy/exclude_check.h"
#include "ctl/deploy/results.h"
#include "ctl/deploy/rollback.h"
#include "ctl/deploy/source_tree.h"
#include "ctl/deploy/unkept.h"
#include "ctl/history/undo.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"
#include "ctl/question.h"
#include "ctl/signals.h"
#include "ctl/status_file.h"
#include "ctl/streams.h"

#define NOT_ATOMIC "nothing was changed. Without --atomic it goes in batches"

struct sync {
    const struct ctl *ctl;
    struct deploy deploy;
    size_t done; /* changes */
    size_t notes_printed;
};

/* ---- Output ---- */

static void show_progress(const struct deploy *d)
{
    const struct sync *sync = d->ctx;
    results_show_progress(d, sync->done);
}

static void on_applied(const struct deploy *d, size_t first, size_t end)
{
    struct sync *sync = d->ctx;
    sync->done = end;
    ctl_progress("%s", "");
    if (!sync->ctl->json)
        results_print_changes(d, first, end);
    if (end < d->change_count)
        show_progress(d);
}

static void print_json(const struct sync *sync)
{
    const struct deploy *d = &sync->deploy;
    json_begin_object(NULL);
    json_add_number_if("index", d->index != 0, d->index);
    json_add_number_if("undo_to", d->first_index != 0, d->first_index - 1);
    json_add_bool("dry_run", sync->ctl->dry_run);
    json_add_bool("atomic", d->atomic);
    json_add_number("transactions", d->transactions);
    json_add_number("remaining", d->change_count - sync->done);
    results_add_changes(d, sync->done);
    json_end_object();
}

/* ---- Arguments ---- */

/* Beside the mount point /srv/app, `app` is the whole tree. It might mean the key app. */
static int confirm_shell_meaning(const struct ctl *ctl, const struct key_path *path)
{
    char other[2 * CTL_PATH_BYTES];
    const char *dest = ctl->args[1];
    snprintf(other, sizeof(other), "%s/%s", ctl->mount, dest);
    if (!ctl->delete_extra || key_path_starts_with_dot(dest) || access(other, F_OK) != 0)
        return CTL_DONE;
    return question_confirm(ctl, "sync: --delete applies to %s, although %s exists too",
                            path->shell_path, other);
}

static int find_destination(const struct ctl *ctl, struct key_path *path)
{
    if (!*ctl->args[1])
        return ctl_fail(CTL_USAGE, "sync: DEST is empty; the root of the mount is /");
    int status = paths_resolve(ctl, ctl->args[1], PATH_CHANGE, path);
    if (status == CTL_DONE && path->reading == KEY_AS_SHELL)
        return confirm_shell_meaning(ctl, path);
    return status;
}

/*
 * A local path that is taken for a key would give every node the files that were to stay here, or
 * with --delete empty the wrong directory. With SRC in the mount, an export is likely meant.
 */
static int refuse_local_destination(const struct ctl *ctl, const struct key_path *path,
                                    bool is_from_mount)
{
    const char *dest = ctl->args[1];
    if (paths_looks_local(ctl, dest, path) ||
        (is_from_mount && path->reading == KEY_ROOTED && dest[1]))
        return ctl_fail(CTL_USAGE,
                        "sync: %s is not in the mount %s; give DEST as a path in it, or as a key "
                        "without the leading / or ./%s",
                        dest, ctl->mount,
                        is_from_mount ? ". To copy files out of the mount, use cp -a or rsync"
                                      : "");
    if (is_from_mount && path->reading == KEY_PLAIN && *dest != '/' &&
        !paths_is_working_directory(ctl->mount) && paths_lacks_top(ctl->mount, dest))
        return question_confirm(ctl,
                                "sync: %s means %s/%s, which every node gets. To copy files out of "
                                "the mount, use cp -a or rsync",
                                dest, ctl->mount, dest);
    return CTL_DONE;
}

/* They must not nest, since the source is read while the destination changes. */
static int check_arguments(const struct ctl *ctl, const struct key_path *dest)
{
    char *path = realpath(ctl->args[0], NULL);
    char *source = path ? key_path_at(ctl->mount, path) : NULL;
    char *key = deploy_normalize(dest->key);
    if (source) /* it may be in a cached volume; without a quorum the plan fails */
        (void)ctl_barrier(ctl);
    int status = refuse_local_destination(ctl, dest, source != NULL);
    if (status == CTL_DONE && source &&
        (paths_is_below(source, key) || paths_is_below(key, source)))
        status = ctl_fail(CTL_USAGE, "sync: one of SRC and DEST is inside the other");
    free(path);
    memory_free(source);
    memory_free(key);
    return status;
}

/* ---- The command ---- */

static int report_failure(const struct sync *sync, int error)
{
    const struct deploy *d = &sync->deploy;
    int status = keys_exit_status(error, d->read_only);
    if (d->transactions) /* a single change that is too large would fail again */
        return ctl_fail(status, "sync: %s; %zu of %zu changes were made%s", d->why, sync->done,
                        d->change_count, error == -E2BIG ? "" : ", run it again for the rest");
    if (error == -E2BIG && sync->ctl->atomic && d->change_count > 1)
        return ctl_fail(status, "sync: %s; " NOT_ATOMIC, d->why);
    bool is_said = status == CTL_NO_QUORUM || strstr(d->why, "nothing was changed");
    ctl_fail(status, "sync: %s%s", d->why, is_said ? "" : "; nothing was changed");
    return d->remedy ? ctl_fail(status, "sync: %s", d->remedy) : status;
}

/* A source without files is more often a failed build or a missing mount than what was meant. */
static int confirm_emptying(const struct sync *sync)
{
    const struct deploy *d = &sync->deploy;
    size_t deletions = 0;
    for (size_t i = 0; i < d->entry_count; i++)
        if (!S_ISDIR(d->entries[i].mode))
            return CTL_DONE;
    for (size_t i = 0; i < d->change_count; i++)
        deletions += d->changes[i].action == DEPLOY_DELETE;
    if (!d->delete_extra || deletions == 0)
        return CTL_DONE;
    return question_confirm(sync->ctl, "sync: %s has no files, so --delete empties %s (%zu path%s)",
                            sync->ctl->args[0], sync->ctl->args[1], deletions,
                            deletions == 1 ? "" : "s");
}

static void print_notes(struct sync *sync)
{
    const char *const *notes = sync->deploy.notes;
    while (notes[sync->notes_printed])
        ctl_fail(CTL_DONE, "sync: %s", notes[sync->notes_printed++]);
}

static void name_changed_hands(const struct deploy *d)
{
    const char *first = nullptr;
    size_t count = 0;
    char more[64] = "";
    for (size_t i = 0; i < d->change_count; i++)
        if (d->changes[i].changes_hands && count++ == 0)
            first = d->changes[i].key;
    if (count > 1)
        snprintf(more, sizeof(more), " and %zu more", count - 1);
    if (first)
        ctl_fail(CTL_DONE,
                 "sync: %s%s: without the source's owner, group or ACL, the copy has other readers "
                 "or loses a set-ID bit; --owners copies them",
                 paths_shown(first), more);
}

static int apply(struct sync *sync)
{
    const struct ctl *ctl = sync->ctl;
    struct deploy *d = &sync->deploy;
    if (!d->atomic && !ctl->dry_run)
        signals_defer();
    if (!d->atomic)
        ctl_fail(CTL_DONE, "sync: the difference does not fit one transaction, so it %s in batches",
                 ctl->dry_run ? "would go" : "goes");
    if (ctl->dry_run) {
        on_applied(d, 0, d->change_count);
        return 0;
    }
    if (!d->atomic)
        show_progress(d);
    int error = deploy_apply(d);
    ctl_progress("%s", "");
    if (error != -E2BIG || !d->atomic || ctl->atomic || d->change_count == 1)
        return error;
    error = deploy_split(d);
    print_notes(sync);
    return error ? error : apply(sync);
}

static int run(struct sync *sync)
{
    const struct ctl *ctl = sync->ctl;
    struct deploy *d = &sync->deploy;
    int error = deploy_plan(d);
    if (error)
        return report_failure(sync, error);
    if (exclude_check(ctl, d, ctl->args[0]) != CTL_DONE)
        return CTL_USAGE;
    if (!d->atomic && ctl->atomic)
        return ctl_fail(CTL_FAILED, "sync: the difference does not fit one transaction "
                                    "(1000 lines, 1 MiB); " NOT_ATOMIC);
    print_notes(sync);
    name_changed_hands(d);
    unkept_warn(ctl, d);
    int status = confirm_emptying(sync);
    if (status != CTL_DONE)
        return status;
    error = apply(sync);
    if (ctl->json)
        print_json(sync);
    if (error)
        status = report_failure(sync, error);
    else
        rollback_confirm_completion(ctl, d);
    if (!d->atomic)
        undo_print_rollback(ctl, d);
    return status;
}

static int scan_and_run(const struct ctl *ctl, const char *key, int mount_fd)
{
    struct source_tree tree;
    struct stat mount;
    if (fstat(mount_fd, &mount) < 0)
        return ctl_fail(keys_exit_status(-errno, false), "%s: %s", ctl->mount, strerror(errno));
    int status = source_tree_scan(&tree, ctl->args[0], mount.st_dev, ctl->excludes, !ctl->no_perms);
    struct sync sync = {.ctl = ctl,
                        .deploy = {.mount_fd = mount_fd,
                                   .root = key,
                                   .entries = tree.entries,
                                   .entry_count = tree.count,
                                   .delete_extra = ctl->delete_extra,
                                   .keeps_root_type = true,
                                   .keeps_modes = ctl->no_perms,
                                   .copies_owners = ctl->owners,
                                   .on_client = status_file_of_client(ctl) != NULL,
                                   .excludes = ctl->excludes,
                                   .applied = on_applied,
                                   .progressed = show_progress,
                                   .stops = rollback_stops,
                                   .ctx = &sync}};
    if (status == CTL_DONE)
        status = run(&sync);
    deploy_free(&sync.deploy);
    source_tree_free(&tree);
    return status;
}

int ctl_sync(const struct ctl *ctl)
{
    struct key_path dest = {0};
    int mount_fd = -1;
    if (ctl->owners && ctl->no_perms)
        return ctl_fail(CTL_USAGE, "sync: --owners copies modes too, so give it or --no-perms");
    streams_survive_failure(); /* `| head` must not leave half a deployment */
    int status = find_destination(ctl, &dest);
    if (status == CTL_DONE)
        status = check_arguments(ctl, &dest);
    if (status == CTL_DONE)
        status = keys_open_mount(ctl, &mount_fd);
    if (status == CTL_DONE)
        status = scan_and_run(ctl, dest.key, mount_fd);
    if (mount_fd >= 0)
        close(mount_fd);
    return status;
}
