/* SPDX-License-Identifier: MIT */
#include "ctl/history/difference.h"

#include <errno.h>
#include <inttypes.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/json.h"
#include "access/txn_client.h"
#include "base/escape.h"
#include "base/text.h"
#include "ctl/deploy/deploy_plan.h"
#include "ctl/paths.h"

enum { LABEL_BYTES = ESCAPE_BYTES * CTL_PATH_BYTES + 64 };

/* ---- Attributes ---- */

static void print_xattr(const char *path, const char *name, const char *what)
{
    printf("%s: attribute ", paths_shown(path));
    printf("%s was %s\n", paths_shown(name), what);
}

/* NULL: none. */
static const char *xattr_change(const struct deploy_xattr *old, const struct deploy_entry *now)
{
    const struct deploy_xattr *x = deploy_find_xattr(now->xattrs, now->xattr_count, old->name);
    if (!deploy_takes_xattr(old->name) ||
        (x && old->bytes == x->bytes && memcmp(old->value, x->value, x->bytes) == 0))
        return nullptr;
    return x ? "changed" : "removed";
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
        const char *change = xattr_change(&old->xattrs[i], now);
        if (change)
            print_xattr(path, old->xattrs[i].name, change);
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

enum { RANGE_BYTES = 32 };

static void add_lines(struct array *hunk, char sign, const struct deploy_entry *v,
                      char range[RANGE_BYTES])
{
    size_t lines = 0;
    for (const char *line = v->data, *end = line + v->bytes; line < end; lines++) {
        const char *newline = memchr(line, '\n', (size_t)(end - line));
        const char *next = newline ? newline + 1 : end;
        array_append(hunk, &sign, 1);
        array_append(hunk, line, (size_t)(next - line));
        if (!newline)
            text_append(hunk, "\n\\ No newline at end of file\n");
        line = next;
    }
    if (lines == 1)
        snprintf(range, RANGE_BYTES, "1");
    else
        snprintf(range, RANGE_BYTES, "%d,%zu", lines > 0, lines);
}

static bool is_one_line(const struct deploy_entry *v)
{
    return !memchr(v->data, '\n', v->bytes - 1);
}

/* Of two versions without a common line. A process for each key would take 2 ms. */
static void print_whole(char labels[2][LABEL_BYTES], const struct deploy_entry *old,
                        const struct deploy_entry *now)
{
    struct array hunk = {};
    char ranges[2][RANGE_BYTES];
    add_lines(&hunk, '-', old, ranges[0]);
    add_lines(&hunk, '+', now, ranges[1]);
    printf("--- %s\n+++ %s\n@@ -%s +%s @@\n", labels[0], labels[1], ranges[0], ranges[1]);
    ctl_print_value(hunk.data, hunk.bytes);
    array_free(&hunk);
}

static int print_lines(const char *origin, const char *path, const struct deploy_entry *old,
                       const struct deploy_entry *now)
{
    static char labels[2][LABEL_BYTES];
    snprintf(labels[0], LABEL_BYTES, "%s\t(%s)", old->mode ? paths_shown(path) : "/dev/null",
             origin);
    snprintf(labels[1], LABEL_BYTES, "%s\t(now)", now->mode ? paths_shown(path) : "/dev/null");
    if (!old->bytes || !now->bytes || (is_one_line(old) && is_one_line(now))) {
        print_whole(labels, old, now);
        return CTL_DONE;
    }
    int fds[2] = {to_descriptor(old), -1};
    if (fds[0] >= 0)
        fds[1] = to_descriptor(now);
    int error = fds[1] < 0 ? errno : print_diff(labels, fds);
    for (int i = 0; i < 2; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    return error ? ctl_fail(CTL_FAILED, "diff: cannot run diff(1): %s", strerror(error)) : CTL_DONE;
}

static bool has_same_content(const struct deploy_entry *old, const struct deploy_entry *now)
{
    return old->source || (old->data && now->data && old->bytes == now->bytes &&
                           memcmp(old->data, now->data, old->bytes) == 0);
}

static int print_difference(const char *origin, const char *path, const struct deploy_entry *old,
                            const struct deploy_entry *now)
{
    if (old->mode && now->mode)
        print_attributes(path, old, now);
    else if (old->bytes + now->bytes == 0 && old->mode != now->mode)
        printf("%s: was %s\n", paths_shown(path), now->mode ? "created" : "deleted");
    if (has_same_content(old, now))
        return CTL_DONE;
    const bool has_both = old->data && now->data;
    if (has_both && !memchr(old->data, 0, old->bytes) && !memchr(now->data, 0, now->bytes))
        return print_lines(origin, path, old, now);
    printf("%s: %s: %" PRIu64 " -> %" PRIu64 " bytes\n", paths_shown(path),
           has_both            ? "binary values differ"
           : old->source_inode ? "large values differ"
                               : "too large to compare",
           old->bytes, now->bytes);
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

int difference_print(const struct ctl *ctl, const char *origin, const char *path,
                     const struct deploy_entry *old, const struct deploy_entry *now)
{
    if (!ctl->json)
        return print_difference(origin, path, old, now);
    add_versions(path, old, now);
    return CTL_DONE;
}

bool difference_exists(const struct deploy_entry *old, const struct deploy_entry *now)
{
    bool differs = old->mode != now->mode || old->uid != now->uid || old->gid != now->gid ||
                   !has_same_content(old, now);
    for (size_t i = 0; i < old->xattr_count; i++)
        differs |= xattr_change(&old->xattrs[i], now) != nullptr;
    for (size_t i = 0; i < now->xattr_count; i++)
        differs |= !deploy_find_xattr(old->xattrs, old->xattr_count, now->xattrs[i].name);
    return differs;
}
