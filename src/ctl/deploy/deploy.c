/* SPDX-License-Identifier: MIT */
/* What planning and applying (deploy_plan.h) both need. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/escape.h"
#include "ctl/deploy/deploy_plan.h"
#include "formats/consul_files.h"

#define XATTR_HOLDER "user.consul.session"

#define DEPLOY_UNREADABLE "the source cannot be read"
#define HAS_CHANGED       "it has changed meanwhile; run this again"

enum { SHOWN_KEY_BYTES = 1024, REREAD_BYTES = 64 * 1024 };

const char *deploy_action_name(enum deploy_action action)
{
    static const char *const names[] = {[DEPLOY_CREATE] = "create",
                                        [DEPLOY_UPDATE] = "update",
                                        [DEPLOY_ATTRIBUTES] = "attributes",
                                        [DEPLOY_DELETE] = "delete",
                                        [DEPLOY_VOLUME] = "volume"};
    return names[action];
}

char *deploy_normalize(const char *key)
{
    char *path = memory_zalloc(strlen(key) + 1), *end = path;
    for (size_t bytes; *key; key += bytes + (key[bytes] == '/')) {
        bytes = strcspn(key, "/");
        if (bytes > 1 || (bytes == 1 && *key != '.'))
            end = mempcpy(stpcpy(end, end == path ? "" : "/"), key, bytes);
    }
    return path;
}

bool deploy_is_staging(const char *path)
{
    const char *slash = strrchr(path, '/');
    return strncmp(slash ? slash + 1 : path, DEPLOY_STAGING_PREFIX,
                   strlen(DEPLOY_STAGING_PREFIX)) == 0;
}

void *deploy_keep(struct deploy *d, void *block)
{
    array_append(&d->plan->owned, &block, sizeof(block));
    return block;
}

void deploy_note(struct deploy *d, const char *note)
{
    size_t count = 0;
    while (d->notes[count] && strcmp(d->notes[count], note) != 0)
        count++;
    assert(count < DEPLOY_NOTES);
    d->notes[count] = note;
}

int deploy_fail(struct deploy *d, int error, const char *key, const char *why)
{
    char *at = d->why;
    if (key) {
        at = escape_encode(at, *key ? key : "/", *key ? strnlen(key, SHOWN_KEY_BYTES) : 1);
        at = stpcpy(at, ": ");
    }
    snprintf(at, sizeof(d->why) - (size_t)(at - d->why), "%s", why);
    return error;
}

int deploy_run(struct deploy *d, const struct txn_script *script)
{
    struct txn_reply *reply = &d->plan->reply;
    int error = txn_run(d->mount_fd, script, reply);
    d->read_only = reply->read_only;
    return error ? deploy_fail(d, error, NULL, reply->why) : 0;
}

int deploy_open_parent(struct deploy *d, const char *key, const char **name)
{
    int dir = openat(d->mount_fd, ".", O_PATH | O_CLOEXEC), error = errno;
    *name = key;
    for (const char *slash; dir >= 0 && (slash = strchr(*name, '/')); *name = slash + 1) {
        char one[NAME_MAX + 1];
        snprintf(one, sizeof(one), "%.*s", (int)(slash - *name), *name);
        int next = openat(dir, one, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        error = errno;
        close(dir);
        dir = next;
    }
    return dir < 0 ? deploy_fail(d, -error, key, strerror(error)) : dir;
}

/* ---- Content ---- */

bool deploy_is_source(const struct deploy_entry *entry, const struct stat *st)
{
    if (!entry->source_inode)
        return (st->st_mode & S_IFMT) == (entry->mode & S_IFMT);
    return st->st_dev == entry->source_device && st->st_ino == entry->source_inode &&
           st->st_mode == entry->mode;
}

static int check_source(struct deploy *d, struct content *content, bool is_first)
{
    const struct deploy_entry *entry = content->entry;
    struct stat st;
    if (content->fd < 0 || fstat(content->fd, &st) < 0)
        return deploy_fail(d, -EIO, entry->source, strerror(errno));
    if (is_first)
        content->changed = st.st_ctim;
    if (!deploy_is_source(entry, &st) || (uint64_t)st.st_size != entry->bytes ||
        st.st_ctim.tv_sec != content->changed.tv_sec ||
        st.st_ctim.tv_nsec != content->changed.tv_nsec)
        return deploy_fail(d, -EIO, entry->source, HAS_CHANGED);
    return 0;
}

static int read_source(struct deploy *d, const struct content *content, uint64_t offset, char *out,
                       size_t bytes)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t got = pread(content->fd, out + done, bytes - done, (off_t)(offset + done));
        if (got <= 0)
            return deploy_fail(d, -EIO, content->entry->source,
                               got ? strerror(errno) : HAS_CHANGED);
        done += (size_t)got;
    }
    return 0;
}

/* The ctime misses a write in the same clock tick, one that had begun, and those to a mapping. */
static int reread_source(struct deploy *d, const struct content *content)
{
    char piece[REREAD_BYTES];
    uint64_t first = XXH3_64bits_digest(content->hash);
    XXH3_64bits_reset(content->hash);
    for (uint64_t at = 0; at < content->done; at += sizeof(piece)) {
        size_t bytes = content->done - at < sizeof(piece) ? content->done - at : sizeof(piece);
        int error = read_source(d, content, at, piece, bytes);
        if (error)
            return error;
        XXH3_64bits_update(content->hash, piece, bytes);
    }
    return XXH3_64bits_digest(content->hash) == first
               ? 0
               : deploy_fail(d, -EIO, content->entry->source, HAS_CHANGED);
}

int deploy_read(struct deploy *d, struct content *content, char *out, size_t bytes)
{
    const struct deploy_entry *entry = content->entry;
    uint64_t offset = content->done;
    content->done += bytes;
    if (!entry->data && d->reader) {
        int error = d->reader->read(d->reader->ctx, entry, offset, out, bytes);
        return error ? deploy_fail(d, error, NULL, DEPLOY_UNREADABLE) : 0;
    }
    if (entry->data || !entry->source) {
        if (entry->data)
            memcpy(out, entry->data + offset, bytes);
        return 0;
    }
    int error = 0;
    if (!content->hash) {
        content->hash = XXH3_createState();
        if (!content->hash)
            return deploy_fail(d, -ENOMEM, entry->source, strerror(ENOMEM));
        XXH3_64bits_reset(content->hash);
        content->fd = open(entry->source, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        error = check_source(d, content, true);
    }
    if (error == 0)
        error = read_source(d, content, offset, out, bytes);
    if (error)
        return error;
    XXH3_64bits_update(content->hash, out, bytes);
    error = content->done == entry->bytes ? reread_source(d, content) : 0;
    return error ? error : check_source(d, content, false);
}

int deploy_seek(struct deploy *d, const struct content *content, uint64_t range[2])
{
    range[0] = content->done;
    range[1] = content->entry->bytes;
    int error =
        d->reader ? d->reader->seek(d->reader->ctx, content->entry, content->done, range) : 0;
    return error ? deploy_fail(d, error, NULL, DEPLOY_UNREADABLE) : 0;
}

void deploy_close(struct content *content)
{
    if (content->fd >= 0)
        close(content->fd);
    XXH3_freeState(content->hash);
    content->fd = -1;
    content->hash = NULL;
}

/* ---- Extended attributes ---- */

const struct deploy_xattr *deploy_find_xattr(const struct deploy_xattr *xattrs, size_t count,
                                             const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(xattrs[i].name, name) == 0)
            return &xattrs[i];
    return NULL;
}

bool deploy_is_held(const struct deploy_xattr *xattrs, size_t count)
{
    const struct deploy_xattr *holder = deploy_find_xattr(xattrs, count, XATTR_HOLDER);
    return holder && !consul_is_reservation(holder->value, holder->bytes);
}

bool deploy_takes_xattr(const char *name)
{
    if (strcmp(name, XATTR_HOLDER) == 0)
        return false;
    return strncmp(name, "user.", strlen("user.")) == 0 || strcmp(name, DEPLOY_ACL) == 0 ||
           strcmp(name, DEPLOY_DEFAULT_ACL) == 0;
}

/* SELinux shows a label for each file of the mount, which is not stored and cannot be removed. */
bool deploy_covers_xattr(const struct deploy *d, const char *name)
{
    if (deploy_takes_xattr(name))
        return true;
    return d->is_exact && strcmp(name, XATTR_HOLDER) != 0 && strcmp(name, "security.selinux") != 0;
}

/* Not those that are inherited, since the names in a directory are made before it is finished. */
bool deploy_defers_xattr(const char *name)
{
    return strcmp(name, DEPLOY_ACL) != 0 && strcmp(name, DEPLOY_DEFAULT_ACL) != 0 &&
           strcmp(name, DEPLOY_TTL) != 0 && strcmp(name, DEPLOY_LEASE) != 0;
}

bool deploy_has_xattr(const struct deploy_xattr *xattrs, size_t count,
                      const struct deploy_xattr *xattr)
{
    const struct deploy_xattr *same = deploy_find_xattr(xattrs, count, xattr->name);
    return same && same->bytes == xattr->bytes &&
           (same->bytes == 0 || memcmp(same->value, xattr->value, same->bytes) == 0);
}

void deploy_free(struct deploy *d)
{
    struct deploy_plan *plan = d->plan;
    if (!plan)
        return;
    for (size_t i = 0; i < plan->owned.bytes / sizeof(void *); i++)
        memory_free(((void **)plan->owned.data)[i]);
    array_free(&plan->owned);
    array_free(&plan->tasks);
    array_free(&plan->changes);
    array_free(&plan->extras);
    map_free_all(&plan->first_links, offsetof(struct first_link, link));
    map_free_all(&plan->kept_inodes, 0);
    map_free_all(&plan->met_links, 0);
    volume_list_free(&plan->listed);
    txn_reply_free(&plan->reply);
    memory_free(plan);
    d->plan = NULL;
    d->changes = NULL;
    d->change_count = 0;
    d->extras = NULL;
    d->extra_count = 0;
}
