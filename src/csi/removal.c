/* SPDX-License-Identifier: MIT */
#include "csi/removal.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "base/text.h"

/* While the disks are full, a transaction must only remove, and have at most 64 KiB. */
enum { BATCH_LINES = 256, BATCH_BYTES = 32 * 1024 };

/* Each level takes a descriptor, and the path of an entry must fit. */
enum { MOST_DEPTH = 64, MOST_DIR_BYTES = PATH_MAX - NAME_MAX - 2 };

struct removal {
    const struct volume *volume;
    const struct txn_script *condition;
    struct reply *reply;
    struct txn_script batch;
    struct text path;
    bool moved; /* in this pass */
};

static bool flush(struct removal *r)
{
    return !r->batch.lines || volume_transact(r->volume, "delete", &r->batch, NULL, r->reply);
}

/* Begins a line about the current path. */
static void add_line(struct removal *r, const char *verb)
{
    if (!r->batch.lines) {
        r->batch = (struct txn_script){.lines = r->condition->lines, .bytes = r->condition->bytes};
        array_append(&r->batch.text, r->condition->text.data, r->condition->text.bytes);
    }
    txn_line(&r->batch, verb, r->path.out);
}

/*
 * The name is random, so that a pod cannot have taken it. On a full disk the rename fails. That
 * leaves the directory to its parent's `rmtree`, which reports any error.
 */
static bool move_to_top(struct removal *r)
{
    char to[PATH_MAX];
    uint64_t random;
    if (getrandom(&random, sizeof(random), 0) < 0)
        return reply_errno(r->reply, errno, "delete", r->volume->id, NULL);
    snprintf(to, sizeof(to), "%s/.deleted-%016" PRIx64, r->volume->id, random);
    if (!flush(r))
        return false;
    add_line(r, "rename");
    txn_name(&r->batch, to);
    r->moved |= volume_transact(r->volume, "delete", &r->batch, NULL, &(struct reply){0});
    return true;
}

static bool walk(struct removal *r, int parent, const char *name, int depth);

static bool remove_entry(struct removal *r, int parent, const struct dirent *entry, int depth)
{
    bool is_dir = entry->d_type == DT_DIR;
    if (is_dir && (depth == MOST_DEPTH || r->path.used > MOST_DIR_BYTES))
        return move_to_top(r);
    if (is_dir && !walk(r, parent, entry->d_name, depth + 1))
        return false;
    add_line(r, "rmtree"); /* unlike `delete`, it accepts a name that is gone */
    return true;
}

static bool walk(struct removal *r, int parent, const char *name, int depth)
{
    DIR *dir = volume_list_beneath(parent, name);
    if (!dir)
        return reply_errno(r->reply, errno == ENOENT ? ECANCELED : errno, "list", r->path.out,
                           NULL);
    const size_t used = r->path.used;
    bool good = true;
    for (struct dirent *entry; good && (errno = 0, entry = readdir(dir));) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        text_add(&r->path, "/%s", entry->d_name);
        good = remove_entry(r, dirfd(dir), entry, depth) &&
               ((r->batch.lines < BATCH_LINES && r->batch.text.bytes < BATCH_BYTES) || flush(r));
        r->path.used = used;
        r->path.out[used] = '\0';
    }
    if (good && errno)
        good = reply_errno(r->reply, errno, "list", r->path.out, NULL);
    closedir(dir);
    return good;
}

bool removal_empty(const struct volume *volume, const struct txn_script *condition,
                   struct reply *reply)
{
    char path[PATH_MAX];
    struct removal r = {volume, condition, reply, .path = {path, sizeof(path), 0}};
    bool good;
    text_add(&r.path, "%s", volume->id);
    do {
        r.moved = false;
        good = walk(&r, volume->dir, ".", 0) && flush(&r);
    } while (good && r.moved);
    txn_script_free(&r.batch);
    return good;
}
