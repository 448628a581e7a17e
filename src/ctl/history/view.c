/* SPDX-License-Identifier: MIT */
#include "ctl/history/view.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "access/txn_client.h"
#include "base/text.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"
#include "formats/consul_files.h"

static const char *make_path(struct view *v, const char *key, const char *suffix)
{
    const size_t bytes = strlen(key) + strlen(suffix) + 2;
    char *path = past_own(&v->store, memory_alloc(bytes));
    key += *key == '/';
    snprintf(path, bytes, "%s%s%s", *key ? "/" : "", key, suffix);
    return path;
}

static void add(struct array *entries, struct past_entry entry)
{
    array_append(entries, &entry, sizeof(entry));
}

/* ---- The present ---- */

static void take_listing(struct view *v, struct txn_reply *reply, struct array *found)
{
    struct array xattrs = {};
    struct past_entry *last = nullptr;
    for (struct txn_result r; txn_next(reply, &r);) {
        if (r.kind == TXN_ENTRY) {
            last = array_extend(found, sizeof(*last));
            *last = (struct past_entry){
                .kind = PAST_PRESENT,
                .path = make_path(v, r.path, ""),
                .revision = r.revision,
                .version = {.mode = r.mode, .uid = r.uid, .gid = r.gid, .bytes = r.size}};
        } else if (last && (r.kind == TXN_VALUE || r.kind == TXN_TARGET)) {
            last->version.data = r.data;
        } else if (last && r.kind == TXN_XATTR) {
            const struct deploy_xattr xattr = {r.name, r.data, r.bytes};
            array_append(&xattrs, &xattr, sizeof(xattr));
            last->version.xattr_count++;
        } else if (last && r.kind == TXN_DENIED) {
            if (S_ISDIR(last->version.mode)) { /* the history may still describe it itself */
                last = array_extend(found, sizeof(*last));
                *last = (struct past_entry){.path = make_path(v, r.path, "/" PAST_ANY_NAME)};
            }
            last->kind = PAST_MISSING;
            last->missing = "Permission denied";
        }
    }
    struct past_entry *entries = (void *)found->data;
    const struct deploy_xattr *next = past_own(&v->store, xattrs.data);
    for (size_t i = 0; next && i < found->bytes / sizeof(*entries); i++) {
        entries[i].version.xattrs = next;
        next += entries[i].version.xattr_count;
    }
}

static int run_listing(struct view *v, const struct view_query *q, bool with_values,
                       struct txn_reply *reply)
{
    static const char *const keywords[] = {
        [VIEW_PATH] = "stat", [VIEW_NAMES] = "list", [VIEW_TREE] = "tree"};
    struct txn_script script = {};
    txn_line(&script, keywords[q->depth], q->path + (*q->path == '/'));
    if (with_values)
        txn_words(&script, "values");
    if (q->wants_xattrs)
        txn_words(&script, "xattrs");
    if (q->prefix && *q->prefix) {
        txn_words(&script, "prefix");
        txn_name(&script, q->prefix);
    }
    const int error = txn_run(v->mount_fd, &script, reply);
    txn_script_free(&script);
    return error;
}

/* Replaces `found`. Values that are too many for one listing are left to view_load(). */
static int list_present(struct view *v, const struct view_query *q, struct array *found,
                        uint64_t *index)
{
    struct txn_reply reply = {};
    int error = run_listing(v, q, q->wants_values, &reply);
    if (error == -E2BIG && q->wants_values)
        error = run_listing(v, q, false, &reply);
    past_own(&v->store, reply.text.data);
    found->bytes = 0;
    *index = reply.index;
    if (error == -ENOTDIR || (error == -ELOOP && v->at))
        return CTL_DONE;
    if (error)
        return ctl_fail(keys_exit_status(error, reply.read_only), "%s: %s", v->ctl->command,
                        reply.why);
    take_listing(v, &reply, found);
    return CTL_DONE;
}

/* ---- An earlier moment ---- */

static int read_changes(struct view *v, struct past *past)
{
    const int status = v->has_index ? past_read_at(&v->history, v->index, past)
                                    : past_read_when(&v->history, "--at", v->at, past);
    array_append(&v->store.owned, past->owned.data, past->owned.bytes);
    array_free(&past->owned);
    v->index = past->index;
    v->has_index = status == CTL_DONE;
    return status;
}

static int list_earlier(struct view *v, const struct view_query *q, struct array *found)
{
    struct past past = {};
    uint64_t listed = 0;
    int status = CTL_DONE;
    snprintf(v->history.path, sizeof(v->history.path), "%s", q->path);
    v->history.wants_contents = q->wants_values;
    /* The moment may turn out to be later than the first listing. */
    for (int i = 0; status == CTL_DONE && (i == 0 || (i == 1 && listed < v->index)); i++) {
        status = list_present(v, q, found, &listed);
        if (status == CTL_DONE)
            status = read_changes(v, &past);
    }
    if (status != CTL_DONE)
        return status;
    if (past.gap_first)
        return past_report_gap(&v->history, &past, CTL_FAILED, "; try another member, or --backup");
    if (past.entries->kind == PAST_ABSENT && history_is_indirect(&v->history))
        return history_report_unrecorded(&v->history, CTL_FAILED);
    for (size_t i = 0; i < past.count; i++) {
        struct past_entry entry = past.entries[i];
        if (entry.version.mode)
            entry.kind = PAST_PRESENT; /* only its content may be missing */
        entry.is_recorded = true;
        add(found, entry);
    }
    return CTL_DONE;
}

/* ---- A backup ---- */

static int refuse_link_above(const struct view *v, const char *path)
{
    char key[CTL_PATH_BYTES];
    snprintf(key, sizeof(key), "%s", path + (*path == '/'));
    for (char *slash; (slash = strrchr(key, '/'));) {
        *slash = '\0';
        const struct deploy_entry *above = backup_reader_find(&v->reader, key);
        if (above && S_ISLNK(above->mode))
            return ctl_fail(CTL_FAILED, "%s: %s: symbolic links are not followed", v->ctl->command,
                            paths_shown(key));
    }
    return CTL_DONE;
}

static int list_backup(struct view *v, const struct view_query *q, struct array *found)
{
    const char *key = q->path + (*q->path == '/');
    const struct deploy_entry *e = backup_reader_find(&v->reader, key);
    if (!e)
        return refuse_link_above(v, q->path);
    /* They are sorted, so all below the path follows it. */
    for (const struct deploy_entry *end =
             q->depth == VIEW_PATH ? e + 1 : v->reader.entries + v->reader.count;
         e < end; e++)
        if (!*key || mounts_is_beneath(e->path, key))
            add(found, (struct past_entry){
                           .kind = PAST_PRESENT, .path = make_path(v, e->path, ""), .version = *e});
    return CTL_DONE;
}

/* ---- Selecting ---- */

/* For one path, the history's entry comes first. */
static int compare_entries(const void *left, const void *right)
{
    const struct past_entry *a = left, *b = right;
    const int order = paths_compare(a->path, b->path);
    return order ? order : b->is_recorded - a->is_recorded;
}

/* The entry is below the query's path. */
static bool is_asked_for(const struct view_query *q, const struct past_entry *entry)
{
    const char *name = entry->path + strlen(q->path) + 1;
    if (q->depth == VIEW_PATH || (q->depth == VIEW_NAMES && strchr(name, '/')))
        return false;
    return !q->prefix || strncmp(name, q->prefix, strlen(q->prefix)) == 0 ||
           (entry->kind == PAST_MISSING && strcmp(name, PAST_ANY_NAME) == 0);
}

static void select_entries(struct view *v, const struct view_query *q, struct array *found)
{
    struct past_entry *entries = (void *)found->data;
    const size_t count = found->bytes / sizeof(*entries);
    const char *leaf = nullptr; /* nothing was below it */
    qsort(entries, count, sizeof(*entries), compare_entries);
    for (size_t i = 0; i < count; i++) {
        struct past_entry *e = &entries[i];
        if ((i && strcmp(e[-1].path, e->path) == 0) || (leaf && mounts_is_beneath(e->path, leaf)))
            continue;
        if (i + 1 < count && strcmp(e[1].path, e->path) == 0)
            e->revision = e[1].revision; /* for content that the history calls unchanged */
        const bool is_session = i && v->at && consul_is_session_path(e->path);
        const bool is_wanted = i == 0 || (e->kind != PAST_ABSENT && is_asked_for(q, e));
        if (is_session || !S_ISDIR(e->version.mode))
            leaf = e->path;
        if (!S_ISREG(e->version.mode) && !S_ISLNK(e->version.mode))
            e->version.bytes = 0;
        if (e->version.bytes == 0)
            e->version.data = "";
        if (is_wanted && is_session)
            ctl_fail(CTL_DONE, "%s: %s is left out: Consul's sessions have no history",
                     v->ctl->command, paths_shown(e->path));
        else if (is_wanted)
            add(&v->selected, *e);
    }
    v->entries = (void *)v->selected.data;
    v->count = v->selected.bytes / sizeof(*v->entries);
}

int view_select(struct view *v, const struct view_query *q)
{
    struct array found = {};
    const int status = v->backup ? list_backup(v, q, &found)
                       : v->at   ? list_earlier(v, q, &found)
                                 : list_present(v, q, &found, &v->index);
    v->has_index = !v->backup;
    if (found.bytes == 0)
        add(&found, (struct past_entry){.kind = PAST_ABSENT,
                                        .path = past_own(&v->store, memory_strdup(q->path))});
    if (status == CTL_DONE)
        select_entries(v, q, &found);
    array_free(&found);
    return status;
}

/* ---- Content ---- */

int view_read(struct view *v, const struct past_entry *entry, uint64_t offset, char *out,
              size_t bytes)
{
    if (v->reader.contents.read(v->reader.contents.ctx, &entry->version, offset, out, bytes) == 0)
        return CTL_DONE;
    return ctl_fail(CTL_FAILED, "%s: %s cannot be read", v->ctl->command, paths_shown(v->backup));
}

/* A revision only grows, so the one after the read vouches for all of it. */
static int load_file(struct view *v, struct past_entry *entry)
{
    struct array data = {};
    char revision[32] = "";
    const int fd = openat(v->mount_fd, entry->path + 1,
                          O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
    int error = fd < 0 ? errno : -text_read(&data, fd, entry->version.bytes + 1);
    if (!error && fgetxattr(fd, "user.raftfs.revision", revision, sizeof(revision) - 1) < 0)
        error = errno;
    if (fd >= 0)
        close(fd);
    entry->version.data = past_own(&v->store, data.data);
    if (error && error != ENOENT)
        return ctl_fail(keys_exit_status(-error, false), "%s %s: %s", v->ctl->command,
                        paths_shown(entry->path), strerror(error));
    if (error || strtoull(revision, nullptr, 10) != entry->revision ||
        data.bytes != entry->version.bytes) {
        entry->kind = PAST_MISSING;
        entry->missing = "it changed while it was being read; try again";
    }
    return CTL_DONE;
}

int view_load(struct view *v, struct past_entry *entry)
{
    if (entry->kind != PAST_PRESENT || entry->version.data)
        return CTL_DONE;
    if (entry->missing) {
        entry->kind = PAST_MISSING;
        return CTL_DONE;
    }
    if (v->backup) {
        char *data = past_own(&v->store, memory_zalloc(entry->version.bytes + 1));
        entry->version.data = data;
        return view_read(v, entry, 0, data, entry->version.bytes);
    }
    const int status =
        entry->is_recorded ? past_read_content(&v->history, &v->store, entry) : CTL_DONE;
    const bool is_in_tree = entry->kind == PAST_PRESENT && !entry->version.data;
    return status == CTL_DONE && is_in_tree ? load_file(v, entry) : status;
}

int view_report_missing(const struct view *v, const struct past_entry *entry)
{
    return ctl_fail(CTL_FAILED, "%s %s: %s", v->ctl->command, paths_shown(entry->path),
                    entry->missing);
}

/* ---- Opening ---- */

int view_resolve(const struct ctl *ctl, const char *argument, char path[CTL_PATH_BYTES])
{
    struct key_path resolved = {.key = (char *)argument};
    char *in_mount = nullptr;
    if (*ctl->mount) {
        const int status = paths_resolve(ctl, argument, PATH_READ, &resolved);
        if (status != CTL_DONE)
            return status;
    } else if (*argument == '/') {
        const struct mount_entry *mount = key_path_find_mount(argument, KEY_FROM_ROOT);
        const struct mount_entry *whole = mount ? mounts_whole(mount->device) : nullptr;
        in_mount = whole ? key_path_at(whole->dir, argument) : nullptr;
    }
    char *key = deploy_normalize(in_mount ? in_mount : resolved.key);
    const char *wrong = text_is_listed("..", key, "/") ? "a key cannot contain .." : nullptr;
    if (snprintf(path, CTL_PATH_BYTES, "%s%s", *key ? "/" : "", key) >= CTL_PATH_BYTES)
        wrong = strerror(ENAMETOOLONG);
    memory_free(key);
    memory_free(in_mount);
    return wrong ? ctl_fail(CTL_USAGE, "%s: %s: %s", ctl->command, paths_shown(argument), wrong)
                 : CTL_DONE;
}

int ctl_check_view(const struct ctl *ctl)
{
    if (ctl->at && ctl->backup)
        return ctl_fail(CTL_USAGE, "%s: give either --at or --backup", ctl->command);
    return CTL_DONE;
}

int view_open(struct view *v, const struct ctl *ctl, const char *at, const char *backup,
              const char *top)
{
    *v = (struct view){.ctl = ctl, .at = at, .backup = backup, .history.fd = -1, .mount_fd = -1};
    if (backup)
        return backup_reader_open(&v->reader, ctl->command, backup, top + (*top == '/'));
    const int status = keys_open_mount(ctl, &v->mount_fd);
    return status == CTL_DONE && at ? history_open(&v->history, ctl, nullptr) : status;
}

void view_close(struct view *v)
{
    if (v->mount_fd >= 0)
        close(v->mount_fd);
    backup_reader_close(&v->reader);
    history_close(&v->history);
    past_free(&v->store);
    array_free(&v->selected);
}
