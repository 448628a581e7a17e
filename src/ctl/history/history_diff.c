/* SPDX-License-Identifier: MIT */
/*
 * history_diff.c - diff: from an earlier version to the present one.
 *
 * The present one is read by a transaction, so it is whole, and no symbolic link is followed.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/json.h"
#include "access/txn_client.h"
#include "ctl/history/difference.h"
#include "ctl/history/history.h"
#include "ctl/history/latest.h"
#include "ctl/history/moves.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"

/* A version; its mode is 0 if the path does not exist, and its data NULL if that is too large. */
struct present {
    struct deploy_entry version;
    struct array xattrs;
    struct txn_reply reply;
};

/* Below the path that was named, a directory may have become a symbolic link: its names are gone.
 */
static int read_present(int mount_fd, const char *path, bool is_named, struct present *now)
{
    struct txn_script script = {0};
    struct txn_result r;
    struct deploy_entry *v = &now->version;
    txn_line(&script, "stat", path);
    txn_words(&script, "values xattrs");
    int error = txn_run(mount_fd, &script, &now->reply);
    txn_script_free(&script);
    v->data = "";
    if (error == -ELOOP && !is_named)
        return CTL_DONE;
    if (error)
        return ctl_fail(keys_exit_status(error, false), "diff: %s", now->reply.why);
    while (txn_next(&now->reply, &r)) {
        if (r.kind == TXN_ENTRY) {
            *v = (struct deploy_entry){.mode = r.mode, .uid = r.uid, .gid = r.gid};
            v->bytes = S_ISDIR(r.mode) ? 0 : r.size;
            v->data = v->bytes ? NULL : "";
        } else if (r.kind == TXN_VALUE || r.kind == TXN_TARGET) {
            v->data = r.data;
        } else if (r.kind == TXN_XATTR) {
            const struct deploy_xattr xattr = {r.name, r.data, r.bytes};
            array_append(&now->xattrs, &xattr, sizeof(xattr));
        } else if (r.kind == TXN_DENIED) {
            return ctl_fail(CTL_FAILED, "diff %s: %s", paths_shown(path), strerror(EACCES));
        }
    }
    v->xattrs = (const void *)now->xattrs.data;
    v->xattr_count = now->xattrs.bytes / sizeof(*v->xattrs);
    return CTL_DONE;
}

/* ---- The command ---- */

static int compare(const struct history_path *h, struct past *past, struct past_entry *entry,
                   int mount_fd);

/* The history lists nothing below what was no directory. A path's length limits the recursion. */
static int compare_created(const struct history_path *h, struct past *past, const char *dir,
                           int mount_fd)
{
    struct dirent **names = NULL;
    int count = scandirat(mount_fd, dir + 1, &names, NULL, alphasort), status = CTL_DONE;
    if (count < 0)
        return ctl_fail(CTL_FAILED, "diff %s: %s", paths_shown(dir), strerror(errno));
    for (int i = 0; i < count; i++) {
        const char *name = names[i]->d_name;
        size_t bytes = strlen(dir) + strlen(name) + 2;
        char *path = past_own(past, memory_alloc(bytes));
        snprintf(path, bytes, "%s/%s", dir, name);
        if (status == CTL_DONE && strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
            status =
                compare(h, past, &(struct past_entry){.kind = PAST_ABSENT, .path = path}, mount_fd);
        free(names[i]);
    }
    free((void *)names);
    return status;
}

static int compare(const struct history_path *h, struct past *past, struct past_entry *entry,
                   int mount_fd)
{
    struct present now = {0};
    int status = past_read_content(h, past, entry);
    if (entry->kind == PAST_ABSENT)
        entry->version.data = "";
    if (status == CTL_DONE && entry == past->entries && entry->kind == PAST_ABSENT &&
        history_is_indirect(h))
        status = history_report_unrecorded(h, CTL_FAILED);
    if (status == CTL_DONE && entry->kind != PAST_MISSING)
        status = read_present(mount_fd, entry->path, entry == past->entries, &now);
    char origin[32];
    snprintf(origin, sizeof(origin), "index %" PRIu64, past->index);
    if (status == CTL_DONE && entry->kind != PAST_MISSING)
        status = difference_print(h->ctl, origin, entry->path, &entry->version, &now.version);
    if (status == CTL_DONE && entry == past->entries && entry->kind == PAST_ABSENT &&
        now.version.mode == 0)
        ctl_fail(CTL_DONE, "diff %s: it does not exist, and did not at index %" PRIu64 " either",
                 paths_shown(entry->path), past->index);
    array_free(&now.xattrs);
    txn_reply_free(&now.reply);
    if (status == CTL_DONE && (h->ctl->last || h->ctl->to) && S_ISDIR(now.version.mode) &&
        !S_ISDIR(entry->version.mode))
        status = compare_created(h, past, entry->path, mount_fd);
    return status;
}

static int compare_all(const struct history_path *h, struct past *past, int mount_fd)
{
    int lacking = CTL_DONE;
    const char *moved = nullptr;
    for (size_t i = 0; i < past->count; i++) {
        struct past_entry *entry = &past->entries[i];
        if (entry->moved_to) {
            printf("%s: was renamed to ", paths_shown(entry->path));
            puts(paths_shown(entry->moved_to));
        }
        if (entry->moved_to || entry->moved_from)
            moved = entry->path;
        if (moved && mounts_is_beneath(entry->path, moved))
            continue;
        int status = compare(h, past, entry, mount_fd);
        if (status != CTL_DONE)
            return status;
        if (entry->kind == PAST_MISSING && !past->gap_first)
            lacking = ctl_fail(CTL_FAILED, "diff %s: %s", paths_shown(entry->path), entry->missing);
    }
    return past->gap_first ? past_report_gap(h, past, CTL_FAILED, "; try another member") : lacking;
}

static bool is_directory(int mount_fd, const char *path)
{
    struct stat st;
    return fstatat(mount_fd, path[0] ? path + 1 : ".", &st, AT_SYMLINK_NOFOLLOW) == 0 &&
           S_ISDIR(st.st_mode);
}

int ctl_diff(const struct ctl *ctl)
{
    struct history_path h;
    struct past past = {0};
    struct latest latest;
    int mount_fd = -1;
    if (ctl->backup)
        return ctl_diff_backup(ctl);
    int status = history_open(&h, ctl, ctl->args[0]);
    h.wants_contents = true;
    if (status == CTL_DONE)
        status = ctl->last ? latest_read(&h, &latest, &past) : past_read(&h, &past);
    if (status == CTL_DONE && !ctl->json) /* which has the versions of each path */
        status = moves_mark(&h, &past, &(size_t){0});
    if (status == CTL_DONE)
        status = keys_open_mount(ctl, &mount_fd);
    if (status == CTL_DONE && !ctl->to && !ctl->last && is_directory(mount_fd, h.path))
        ctl_fail(CTL_DONE,
                 "diff %s: this is the last change of the directory itself; for its files, give "
                 "--to WHEN or --last",
                 paths_shown(h.path));
    if (status == CTL_DONE)
        history_note_link(&h);
    bool prints_json = status == CTL_DONE && ctl->json;
    if (prints_json)
        json_begin_array(NULL);
    if (status == CTL_DONE)
        status = compare_all(&h, &past, mount_fd);
    if (prints_json)
        json_end_array();
    if (mount_fd >= 0)
        close(mount_fd);
    past_free(&past);
    history_close(&h);
    return status;
}
