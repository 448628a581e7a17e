/* SPDX-License-Identifier: MIT */
/* backup_diff.c - diff --backup: from what a backup has to the present. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "access/json.h"
#include "base/number.h"
#include "base/text.h"
#include "ctl/history/difference.h"
#include "ctl/history/view.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"
#include "formats/snapshot_files.h"

struct comparison {
    struct view backup;
    struct view present;
    bool is_whole; /* all could be read */
};

static bool is_large(const struct past_entry *entry)
{
    return entry->version.bytes > HISTORY_KEPT_BYTES;
}

/* For two large files of one size. It stops at the first piece that differs. */
static int compare_large(struct comparison *c, struct past_entry *old)
{
    static char piece[EXPORT_READ_BYTES];
    struct array present = {};
    const int fd = openat(c->present.mount_fd, old->path + 1,
                          O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
    int error = fd < 0 ? -errno : 0, status = CTL_DONE;
    bool is_same = true;
    for (uint64_t done = 0; !error && is_same && done < old->version.bytes; done += sizeof(piece)) {
        const size_t bytes = min_of(old->version.bytes - done, sizeof(piece));
        present.bytes = 0;
        error = text_read(&present, fd, bytes);
        status = view_read(&c->backup, old, done, piece, bytes);
        is_same =
            status == CTL_DONE && present.bytes == bytes && memcmp(present.data, piece, bytes) == 0;
    }
    old->version.source = is_same ? old->path : nullptr;
    array_free(&present);
    if (fd >= 0)
        close(fd);
    return error ? ctl_fail(keys_exit_status(error, false), "diff %s: %s", paths_shown(old->path),
                            strerror(-error))
                 : status;
}

static int load(struct comparison *c, struct past_entry *old, struct past_entry *now)
{
    if (is_large(old) && old->version.bytes == now->version.bytes && now->kind == PAST_PRESENT)
        return compare_large(c, old);
    const int status = is_large(old) ? CTL_DONE : view_load(&c->backup, old);
    return status != CTL_DONE || is_large(now) ? status : view_load(&c->present, now);
}

/* Either is NULL if only the other has the path. */
static int compare(struct comparison *c, const struct past_entry *in_backup,
                   const struct past_entry *in_tree)
{
    const struct past_entry absent = {.path = (in_backup ? in_backup : in_tree)->path,
                                      .version = {.data = "", .source_inode = 1}};
    struct past_entry old = in_backup ? *in_backup : absent, now = in_tree ? *in_tree : absent;
    const size_t backup_mark = c->backup.store.owned.bytes,
                 tree_mark = c->present.store.owned.bytes;
    int status = load(c, &old, &now);
    if (status == CTL_DONE && now.kind == PAST_MISSING) {
        view_report_missing(&c->present, &now);
        c->is_whole = false;
    } else if (status == CTL_DONE && difference_exists(&old.version, &now.version)) {
        status = difference_print(c->present.ctl, "backup", old.path, &old.version, &now.version);
    }
    past_free_since(&c->backup.store, backup_mark);
    past_free_since(&c->present.store, tree_mark);
    return status;
}

/* Whether the entry stands for the names of a directory that may not be listed, above that path. */
static bool hides(const struct past_entry *entry, const char *path)
{
    const size_t bytes = strlen(entry->path) - strlen(PAST_ANY_NAME);
    return entry->kind == PAST_MISSING && !entry->version.mode &&
           strncmp(entry->path, path, bytes) == 0;
}

static int compare_all(struct comparison *c)
{
    const struct past_entry *old = c->backup.entries, *old_end = old + c->backup.count;
    const struct past_entry *now = c->present.entries, *now_end = now + c->present.count;
    int status = CTL_DONE;
    while (status == CTL_DONE && (old < old_end || now < now_end)) {
        while (old < old_end && now < now_end && hides(now, old->path))
            old++;
        const int order = old == old_end   ? 1
                          : now == now_end ? -1
                                           : paths_compare(old->path, now->path);
        status = compare(c, order <= 0 ? old : nullptr, order >= 0 ? now : nullptr);
        old += order <= 0;
        now += order >= 0;
    }
    return status == CTL_DONE && !c->is_whole ? CTL_FAILED : status;
}

int ctl_diff_backup(const struct ctl *ctl)
{
    char path[CTL_PATH_BYTES];
    struct comparison c = {.backup = VIEW_CLOSED, .present = VIEW_CLOSED, .is_whole = true};
    const struct view_query query = {
        .path = path, .depth = VIEW_TREE, .wants_values = true, .wants_xattrs = true};
    int status = *ctl->args[0]
                     ? view_resolve(ctl, ctl->args[0], path)
                     : ctl_fail(CTL_USAGE, "diff: the path is empty; the root of the tree is /");
    if (status == CTL_DONE)
        status = view_open(&c.backup, ctl, nullptr, ctl->backup, path);
    if (status == CTL_DONE)
        status = view_select(&c.backup, &query);
    if (status == CTL_DONE)
        status = view_open(&c.present, ctl, nullptr, nullptr, path);
    if (status == CTL_DONE)
        status = view_select(&c.present, &query);
    if (status == CTL_DONE && c.backup.entries->kind == PAST_ABSENT &&
        c.present.entries->kind == PAST_ABSENT)
        status = ctl_fail(CTL_FAILED, "diff %s: it is neither in the backup nor in the tree",
                          paths_shown(path));
    if (status == CTL_DONE) {
        if (ctl->json)
            json_begin_array(nullptr);
        status = compare_all(&c);
        if (ctl->json)
            json_end_array();
    }
    view_close(&c.backup);
    view_close(&c.present);
    return status;
}
