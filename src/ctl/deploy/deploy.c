/* SPDX-License-Identifier: MIT */
/* What planning and applying (deploy_plan.h) both need. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/escape.h"
#include "ctl/deploy/deploy_plan.h"

#define SESSIONS     ".#sessions"
#define XATTR_HOLDER "user.consul.session"

enum { SHOWN_KEY_BYTES = 1024 };

const char *deploy_action_name(enum deploy_action action)
{
    static const char *const names[] = {[DEPLOY_CREATE] = "create",
                                        [DEPLOY_UPDATE] = "update",
                                        [DEPLOY_ATTRIBUTES] = "attributes",
                                        [DEPLOY_DELETE] = "delete"};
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

static int check_source(struct deploy *d, const struct content *content)
{
    const struct deploy_entry *entry = content->entry;
    struct stat st;
    if (content->fd < 0 || fstat(content->fd, &st) < 0)
        return deploy_fail(d, -EIO, entry->source, strerror(errno));
    if (!deploy_is_source(entry, &st) || (uint64_t)st.st_size != entry->bytes)
        return deploy_fail(d, -EIO, entry->source, "it has changed meanwhile; run this again");
    return 0;
}

int deploy_read(struct deploy *d, struct content *content, char *out, size_t bytes)
{
    const struct deploy_entry *entry = content->entry;
    uint64_t offset = content->done;
    content->done += bytes;
    if (entry->data || !entry->source) {
        if (entry->data)
            memcpy(out, entry->data + offset, bytes);
        return 0;
    }
    if (content->fd < 0)
        content->fd = open(entry->source, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    for (size_t done = 0; content->fd >= 0 && done < bytes;) {
        ssize_t got = read(content->fd, out + done, bytes - done);
        if (got <= 0)
            return deploy_fail(d, -EIO, entry->source,
                               got ? strerror(errno) : "it has changed meanwhile; run this again");
        done += (size_t)got;
    }
    return check_source(d, content);
}

void deploy_close(struct content *content)
{
    if (content->fd >= 0)
        close(content->fd);
    content->fd = -1;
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

bool deploy_is_of_sessions(const char *path)
{
    for (size_t bytes; *path; path += bytes + (path[bytes] == '/')) {
        bytes = strcspn(path, "/");
        if (bytes == strlen(SESSIONS) && memcmp(path, SESSIONS, bytes) == 0)
            return true;
    }
    return false;
}

bool deploy_is_held(const struct deploy_xattr *xattrs, size_t count)
{
    return deploy_find_xattr(xattrs, count, XATTR_HOLDER) != NULL;
}

bool deploy_takes_xattr(const char *name)
{
    if (strcmp(name, XATTR_HOLDER) == 0)
        return false;
    return strncmp(name, "user.", strlen("user.")) == 0 || strcmp(name, DEPLOY_ACL) == 0 ||
           strcmp(name, DEPLOY_DEFAULT_ACL) == 0;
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
    for (size_t at = 0; at < plan->owned.bytes; at += sizeof(void *)) {
        void *block;
        memcpy(&block, plan->owned.data + at, sizeof(block));
        memory_free(block);
    }
    array_free(&plan->owned);
    array_free(&plan->tasks);
    array_free(&plan->changes);
    txn_reply_free(&plan->reply);
    memory_free(plan);
    d->plan = NULL;
    d->changes = NULL;
    d->change_count = 0;
}
