/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/deploy_pairs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/number.h"

enum {
    PIECE_BYTES = 1024 * 1024,
    COMPARED_BYTES = 4 * 1024 * 1024, /* in one transaction; escaped, up to four times that */
};

/* ---- What is wanted ---- */

/* Compares the directory of `path` with the first bytes of `dir`. */
static int compare_dir(const char *path, const char *dir, size_t dir_bytes)
{
    size_t bytes = (size_t)(basename(path) - path);
    bytes -= bytes > 0;
    int order = memcmp(path, dir, bytes < dir_bytes ? bytes : dir_bytes);
    return order ? order : (bytes > dir_bytes) - (bytes < dir_bytes);
}

static int compare_entries(const void *left, const void *right)
{
    const char *a = (*(const struct deploy_entry *const *)left)->path;
    const char *b = (*(const struct deploy_entry *const *)right)->path;
    size_t dir_bytes = (size_t)(basename(b) - b);
    int order = compare_dir(a, b, dir_bytes - (dir_bytes > 0));
    return order ? order : strcmp(basename(a), basename(b));
}

void pairing_init(struct pairing *p, struct deploy *d)
{
    *p = (struct pairing){.d = d,
                          .sorted = memory_alloc((d->entry_count + 1) * sizeof(void *)),
                          .ours = memory_alloc(PIECE_BYTES),
                          .theirs = memory_alloc(PIECE_BYTES)};
    for (size_t i = 0; i < d->entry_count; i++)
        p->sorted[i] = &d->entries[i];
    qsort(p->sorted, d->entry_count, sizeof(void *), compare_entries);
}

void pairing_free(struct pairing *p)
{
    memory_free(p->sorted);
    memory_free(p->ours);
    memory_free(p->theirs);
}

/* The position of the first entry in that directory. The root's own entry is at 0. */
static size_t first_wanted(const struct pairing *p, const char *dir)
{
    size_t low = 1, high = p->d->entry_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_dir(p->sorted[middle]->path, dir, strlen(dir)) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static const struct deploy_entry *wanted_at(const struct pairing *p, const char *dir, size_t at)
{
    bool has = dir && at < p->d->entry_count && !compare_dir(p->sorted[at]->path, dir, strlen(dir));
    return has ? p->sorted[at] : NULL;
}

/* ---- What is there ---- */

int deploy_look(struct deploy *d, const char *keyword, const char *key, struct found **found,
                size_t *count)
{
    struct txn_reply *reply = &d->plan->reply;
    struct txn_script script = {0};
    struct array entries = {0}, xattrs = {0};
    struct found *last = NULL;
    struct txn_result r;
    txn_line(&script, keyword, key);
    txn_words(&script, "xattrs");
    int error = deploy_run(d, &script);
    txn_script_free(&script);
    if (error)
        return error;
    reply->text.data = deploy_keep(d, memory_realloc(reply->text.data, reply->text.bytes + 1));
    while (txn_next(reply, &r)) {
        if (r.kind == TXN_ENTRY) {
            last = array_extend(&entries, sizeof(*last));
            *last = (struct found){.entry = r};
        } else if (last && r.kind == TXN_XATTR) {
            const struct deploy_xattr xattr = {r.name, r.data, r.bytes};
            array_append(&xattrs, &xattr, sizeof(xattr));
            last->xattr_count++;
        } else if (last) {
            last->target = r.kind == TXN_TARGET ? r.data : last->target;
            last->denied = r.kind == TXN_DENIED;
        }
    }
    reply->text = (struct array){0};
    *found = deploy_keep(d, entries.data);
    *count = entries.bytes / sizeof(**found);
    const struct deploy_xattr *next = deploy_keep(d, xattrs.data);
    for (size_t i = 0; next && i < *count; next += (*found)[i++].xattr_count)
        (*found)[i].xattrs = next;
    size_t skipped = strcmp(keyword, "list") == 0; /* the directory, which is known already */
    return d->is_exact && *count > skipped ? deploy_inspect(d, *found + skipped, *count - skipped)
                                           : 0;
}

struct pair *pairing_match(const struct pairing *p, const char *dir, const struct found *found,
                           size_t found_count, size_t *count)
{
    struct array pairs = {0};
    size_t at = dir ? first_wanted(p, dir) : 0, k = 0;
    for (const struct deploy_entry *w; (w = wanted_at(p, dir, at)) || k < found_count;) {
        const char *name = k < found_count ? basename(found[k].entry.path) : NULL;
        int order = !name ? -1 : !w ? 1 : strcmp(basename(w->path), name);
        const struct pair pair = {.name = order <= 0 ? basename(w->path) : name,
                                  .wanted = order <= 0 ? w : NULL,
                                  .found = order >= 0 ? &found[k] : NULL};
        array_append(&pairs, &pair, sizeof(pair));
        at += order <= 0;
        k += order >= 0;
    }
    *count = pairs.bytes / sizeof(struct pair);
    return (void *)pairs.data;
}

/* ---- Comparing content ---- */

/* A file that may not be read counts as different. */
static bool may_be_same(const struct pair *pair)
{
    return pair->wanted && pair->found && pair->wanted->kind == DEPLOY_PRESENT &&
           S_ISREG(pair->wanted->mode) && pair->found->entry.revision &&
           pair->found->entry.size == pair->wanted->bytes &&
           (!pair->wanted->next_link || pair->is_first_link);
}

/* Moves on past what is a hole in both files. A sparse one may have a terabyte of those. */
static int skip_holes(struct deploy *d, struct content *content, int fd)
{
    uint64_t range[2];
    int error = deploy_seek(d, content, range);
    if (error || range[0] == content->done)
        return error;
    off_t theirs = lseek(fd, (off_t)content->done, SEEK_DATA);
    if (theirs >= 0 || errno == ENXIO)
        content->done = theirs < 0 ? range[0] : min_of(range[0], (uint64_t)theirs);
    return 0;
}

static int compare_large(struct pairing *p, struct pair *pair)
{
    struct content content = {.entry = pair->wanted, .fd = -1};
    const char *key = pair->found->entry.path, *name;
    int dir = deploy_open_parent(p->d, key, &name);
    if (dir < 0)
        return dir;
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    int error = fd < 0 ? deploy_fail(p->d, -errno, key, strerror(errno)) : 0;
    pair->same_content = true;
    while (error == 0 && pair->same_content && content.done < pair->wanted->bytes) {
        error = skip_holes(p->d, &content, fd);
        uint64_t left = pair->wanted->bytes - content.done;
        if (error || left == 0)
            break;
        ssize_t got = pread(fd, p->theirs, min_of(left, PIECE_BYTES), (off_t)content.done);
        error = got < 0 ? deploy_fail(p->d, -errno, key, strerror(errno))
                        : deploy_read(p->d, &content, p->ours, (size_t)got);
        pair->same_content = got > 0 && memcmp(p->ours, p->theirs, (size_t)got) == 0;
    }
    deploy_close(&content);
    if (fd >= 0)
        close(fd);
    close(dir);
    return error;
}

static bool is_compared_in_bulk(const struct pair *pair)
{
    return may_be_same(pair) && pair->wanted->bytes <= PIECE_BYTES;
}

/* The script asks for the values of such pairs, from the first on. Each gives an entry or none. */
static int compare_values(struct pairing *p, const struct txn_script *script, struct pair *next,
                          const struct pair *end)
{
    struct pair *pair = NULL;
    struct txn_result r;
    int error = script->lines ? deploy_run(p->d, script) : 0;
    while (error == 0 && script->lines && txn_next(&p->d->plan->reply, &r)) {
        if (r.kind == TXN_ENTRY || r.kind == TXN_ABSENT) {
            while (next < end && !is_compared_in_bulk(next))
                next++;
            pair = next < end ? next++ : NULL;
        } else if (pair && r.kind == TXN_VALUE && r.revision == pair->found->entry.revision &&
                   r.bytes == pair->wanted->bytes) {
            struct content content = {.entry = pair->wanted, .fd = -1};
            error = deploy_read(p->d, &content, p->ours, r.bytes);
            deploy_close(&content);
            pair->same_content = memcmp(p->ours, r.data, r.bytes) == 0;
        }
    }
    return error;
}

int pairing_compare(struct pairing *p, struct pair *pairs, size_t count)
{
    struct txn_script script = {0};
    size_t first = 0, asked = 0;
    int error = 0;
    for (size_t i = 0; error == 0 && i < count; i++) {
        if (is_compared_in_bulk(&pairs[i])) {
            txn_line(&script, "stat", pairs[i].found->entry.path);
            txn_words(&script, "values");
            asked += pairs[i].wanted->bytes;
        } else if (may_be_same(&pairs[i])) {
            error = compare_large(p, &pairs[i]);
        }
        bool full = asked > COMPARED_BYTES || script.lines + 1 == TXN_LINES ||
                    script.bytes > TXN_TEXT_BYTES / 2;
        if (error || !(full || i + 1 == count))
            continue;
        error = compare_values(p, &script, pairs + first, pairs + i + 1);
        txn_rewind(&script, &(struct txn_script){0});
        first = i + 1;
        asked = 0;
    }
    txn_script_free(&script);
    return error;
}
