/* SPDX-License-Identifier: MIT */
/*
 * history_diff.c - diff: from an earlier version to the present one. diff(1) compares the content.
 *
 * The present one is read by a transaction, so it is whole, and no symbolic link is followed.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/json.h"
#include "access/txn_client.h"
#include "base/escape.h"
#include "base/text.h"
#include "ctl/deploy/deploy_plan.h"
#include "ctl/history/history.h"
#include "ctl/history/latest.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"

enum { LABEL_BYTES = ESCAPE_BYTES * CTL_PATH_BYTES + 64 };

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

/* ---- Attributes ---- */

static void print_xattr(const char *path, const char *name, const char *what)
{
    printf("%s: attribute ", paths_shown(path));
    printf("%s was %s\n", paths_shown(name), what);
}

static void print_attributes(const char *path, const struct deploy_entry *old,
                             const struct deploy_entry *now)
{
    if (old->mode != now->mode)
        printf("%s: mode %06" PRIo32 " -> %06" PRIo32 "\n", paths_shown(path), old->mode,
               now->mode);
    if (old->uid != now->uid || old->gid != now->gid)
        printf("%s: owner %" PRIu32 ":%" PRIu32 " -> %" PRIu32 ":%" PRIu32 "\n", paths_shown(path),
               old->uid, old->gid, now->uid, now->gid);
    for (size_t i = 0; i < old->xattr_count; i++) {
        const struct deploy_xattr *a = &old->xattrs[i];
        const struct deploy_xattr *b = deploy_find_xattr(now->xattrs, now->xattr_count, a->name);
        if (deploy_takes_xattr(a->name) &&
            (!b || a->bytes != b->bytes || memcmp(a->value, b->value, a->bytes) != 0))
            print_xattr(path, a->name, b ? "changed" : "removed");
    }
    for (size_t i = 0; i < now->xattr_count; i++)
        if (!deploy_find_xattr(old->xattrs, old->xattr_count, now->xattrs[i].name))
            print_xattr(path, now->xattrs[i].name, "added");
}

/* ---- Content ---- */

static int to_descriptor(const struct deploy_entry *v)
{
    int fd = memfd_create("version", 0);
    if (fd < 0 || write(fd, v->data, v->bytes) == (ssize_t)v->bytes)
        return fd;
    close(fd);
    return -1;
}

/* 0 or an errno. */
static int run_diff(char labels[2][LABEL_BYTES], const int fds[2], int output)
{
    char files[2][32], program[] = "diff", unified[] = "-au", label[] = "--label";
    char *argv[] = {program, unified, label, labels[0], label, labels[1], files[0], files[1], NULL};
    pid_t pid;
    int status;
    for (int i = 0; i < 2; i++)
        snprintf(files[i], sizeof(files[i]), "/proc/self/fd/%d", fds[i]);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    int error = posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    if (!error)
        error = posix_spawnp(&pid, program, &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (error || waitpid(pid, &status, 0) < 0)
        return error ? error : errno;
    return WIFEXITED(status) && WEXITSTATUS(status) <= 1 ? 0 : EIO;
}

/* 0 or an errno. */
static int print_diff(char labels[2][LABEL_BYTES], const int fds[2])
{
    struct array text = {};
    int output = memfd_create("difference", MFD_CLOEXEC);
    if (output < 0)
        return errno;
    int error = run_diff(labels, fds, output);
    if (!error)
        error = lseek(output, 0, SEEK_SET) < 0 ? errno : -text_read(&text, output, SIZE_MAX);
    if (!error)
        ctl_print_value(text.data, text.bytes);
    array_free(&text);
    close(output);
    return error;
}

static int print_lines(const struct past *past, const char *path, const struct deploy_entry *old,
                       const struct deploy_entry *now)
{
    static char labels[2][LABEL_BYTES];
    snprintf(labels[0], LABEL_BYTES, "%s\t(index %" PRIu64 ")",
             old->mode ? paths_shown(path) : "/dev/null", past->index);
    snprintf(labels[1], LABEL_BYTES, "%s\t(now)", now->mode ? paths_shown(path) : "/dev/null");
    int fds[2] = {to_descriptor(old), -1};
    if (fds[0] >= 0)
        fds[1] = to_descriptor(now);
    int error = fds[1] < 0 ? errno : print_diff(labels, fds);
    for (int i = 0; i < 2; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    return error ? ctl_fail(CTL_FAILED, "diff: cannot run diff(1): %s", strerror(error)) : CTL_DONE;
}

static int print_difference(const struct past *past, const char *path,
                            const struct deploy_entry *old, const struct deploy_entry *now)
{
    if (old->mode && now->mode)
        print_attributes(path, old, now);
    else if (old->bytes + now->bytes == 0 && old->mode != now->mode)
        printf("%s: was %s\n", paths_shown(path), now->mode ? "created" : "deleted");
    if (old->source ||
        (now->data && old->bytes == now->bytes && memcmp(old->data, now->data, old->bytes) == 0))
        return CTL_DONE;
    if (now->data && !memchr(old->data, 0, old->bytes) && !memchr(now->data, 0, now->bytes))
        return print_lines(past, path, old, now);
    printf("%s: %s: %" PRIu64 " -> %" PRIu64 " bytes\n", paths_shown(path),
           now->data ? "binary values differ" : "too large to compare", old->bytes, now->bytes);
    return CTL_DONE;
}

/* ---- JSON: both versions ---- */

static void add_version(const char *name, const struct deploy_entry *v)
{
    if (v->mode == 0) {
        json_add_null(name);
        return;
    }
    json_begin_object(name);
    json_add_string("type", txn_type_name(v->mode));
    json_add_number("mode", v->mode & 07777);
    json_add_number("uid", v->uid);
    json_add_number("gid", v->gid);
    json_add_number("size", v->bytes);
    json_add_bytes("value", S_ISDIR(v->mode) ? NULL : v->data, v->bytes);
    json_end_object();
}

static void add_versions(const char *path, const struct deploy_entry *old,
                         const struct deploy_entry *now)
{
    if (old->mode == 0 && now->mode == 0)
        return;
    json_begin_object(NULL);
    json_add_bytes("path", path[0] ? path : "/", path[0] ? strlen(path) : 1);
    add_version("old", old);
    add_version("new", now);
    json_end_object();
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
    if (status == CTL_DONE && entry->kind != PAST_MISSING && h->ctl->json)
        add_versions(entry->path, &entry->version, &now.version);
    else if (status == CTL_DONE && entry->kind != PAST_MISSING)
        status = print_difference(past, entry->path, &entry->version, &now.version);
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
    for (size_t i = 0; i < past->count; i++) {
        struct past_entry *entry = &past->entries[i];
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
    int status = history_open(&h, ctl, ctl->args[0]);
    if (status == CTL_DONE)
        status = ctl->last ? latest_read(&h, &latest, &past) : past_read(&h, &past);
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
