/* SPDX-License-Identifier: MIT */
#include "ctl/keys/prefix.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "access/txn_client.h"
#include "ctl/keys/keys.h"
#include "ctl/keys/large_values.h"
#include "ctl/keys/results.h"
#include "ctl/paths.h"

enum { CHANGED = -1 }; /* instead of an exit status: try again */

struct attempt {
    const struct ctl *ctl;
    int mount_fd;
    struct txn_reply listing;
    struct array files; /* of struct txn_result; `data` is NULL until a large value is read */
    struct large_values large;
    struct txn_reply large_reply; /* the lines of `large` */
    struct txn_script conditions;
    bool is_complete; /* permissions have hidden nothing */
};

static struct txn_result *files_end(const struct attempt *a)
{
    return a->files.data ? (struct txn_result *)(void *)(a->files.data + a->files.bytes) : NULL;
}

static int fail(const struct txn_reply *reply, int error)
{
    return ctl_fail(keys_exit_status(error, reply->read_only), "get: %s%s", reply->why,
                    error == -E2BIG ? "; give a longer prefix" : "");
}

static int list(struct attempt *a, const char *prefix)
{
    struct txn_script script = {0};
    const char *slash = strrchr(prefix, '/'), *name = slash ? slash + 1 : prefix;
    char *dir = memory_strdup(prefix);
    dir[slash ? slash - prefix : 0] = '\0';
    txn_line(&script, "tree", dir);
    txn_words(&script, "values");
    if (*name && strcmp(name, ".") != 0) {
        txn_words(&script, "prefix");
        txn_name(&script, name);
    }
    int error = txn_run(a->mount_fd, &script, &a->listing);
    txn_script_free(&script);
    memory_free(dir);
    return error ? fail(&a->listing, error) : CTL_DONE;
}

static int take_files(struct attempt *a)
{
    struct txn_result r;
    bool has_file = false;                            /* the last entry is the last of a->files */
    if (txn_next(&a->listing, &r) && S_ISLNK(r.mode)) /* the directory itself */
        return ctl_fail(CTL_FAILED, "get: %s: symbolic links are not followed",
                        paths_shown(r.path));
    while (txn_next(&a->listing, &r)) {
        if (r.kind == TXN_ENTRY) {
            has_file = S_ISREG(r.mode);
            array_append(&a->files, &r, has_file ? sizeof(r) : 0);
        } else if (r.kind == TXN_VALUE && has_file) {
            files_end(a)[-1] = r;
        } else if (r.kind == TXN_DENIED) {
            ctl_fail(CTL_FAILED, "get: %s: %s", paths_shown(r.path), strerror(EACCES));
            a->files.bytes -= has_file ? sizeof(r) : 0;
            a->is_complete = has_file = false;
        }
    }
    return CTL_DONE;
}

static int read_large_values(struct attempt *a)
{
    struct txn_result *first = (void *)a->files.data, *end = files_end(a);
    for (const struct txn_result *file = first; file != end; file++) {
        char revision[LARGE_VALUES_REVISION_BYTES];
        if (file->data)
            continue;
        int status = large_values_read(&a->large, a->ctl, file->path, revision);
        if (status != CTL_DONE)
            return status;
        if (strtoull(revision, NULL, 10) != file->revision)
            return CHANGED;
        txn_if(&a->conditions, file->path, "revision %" PRIu64, file->revision);
    }
    if (a->conditions.lines == 0)
        return CTL_DONE;
    int error = txn_run(a->mount_fd, &a->conditions, &a->large_reply);
    if (error)
        return error == -ECANCELED ? CHANGED : fail(&a->large_reply, error);
    large_values_add_to(&a->large, &a->large_reply);
    for (struct txn_result *file = first; file != end; file++)
        if (!file->data)
            txn_next(&a->large_reply, file);
    return CTL_DONE;
}

static int try_once(const struct ctl *ctl, int mount_fd, const char *prefix)
{
    struct attempt a = {.ctl = ctl, .mount_fd = mount_fd, .is_complete = true};
    int status = list(&a, prefix);
    if (status == CTL_DONE)
        status = take_files(&a);
    if (status == CTL_DONE)
        status = read_large_values(&a);
    const struct txn_result *files = (void *)a.files.data;
    if (status == CTL_DONE && ctl->json)
        results_print_files_json(&a.listing.index, files, a.files.bytes / sizeof(*files));
    else if (status == CTL_DONE)
        results_print_files(files, a.files.bytes / sizeof(*files));
    txn_reply_free(&a.listing);
    txn_reply_free(&a.large_reply);
    txn_script_free(&a.conditions);
    array_free(&a.large.lines);
    array_free(&a.files);
    return status == CTL_DONE && !a.is_complete ? CTL_FAILED : status;
}

int prefix_get(const struct ctl *ctl, int mount_fd, const char *prefix)
{
    for (int i = 0; i < LARGE_VALUES_ATTEMPTS; i++) {
        int status = try_once(ctl, mount_fd, prefix);
        if (status != CHANGED)
            return status;
    }
    return large_values_give_up();
}
