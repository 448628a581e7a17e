/* SPDX-License-Identifier: MIT */
#include "http/consul/prune.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/random.h"
#include "formats/consul_files.h"
#include "http/consul/privacy.h"
#include "http/mount.h"
#include "http/tree.h"

enum { MOST_DIRECTORIES = 64 }; /* that a value file replaces */

static const char closed_suffix[] = ":o"; /* of a mark; 0.9.0 ignores it */

void prune_mark(struct txn_script *script, const char *path, bool is_closed)
{
    txn_line(script, "setxattr", path);
    txn_words(script, XATTR_IMPLICIT " %u:%u:%03o%s", geteuid(), getegid(), privacy_umask(),
              is_closed ? closed_suffix : "");
}

void prune_temporary_path(const char *path, char temporary[PATH_BYTES])
{
    size_t bytes = scope_parent_bytes(path);
    snprintf(temporary, PATH_BYTES, "%.*s" MOVING_PREFIX "%016" PRIx64,
             (int)(bytes ? bytes + 1 : 0), path, random_u64());
}

/* ---- Whether a directory is as it was made ---- */

enum attribute { MARK, ACCESS_ACL, DEFAULT_ACL, TTL, LEASE, OTHER, ATTRIBUTES };

struct settings {
    struct txn_result entry;
    struct txn_result attributes[ATTRIBUTES]; /* `data` is NULL if it has none */
};

static enum attribute attribute_named(const char *name)
{
    static const char *const names[] = {XATTR_IMPLICIT, "system.posix_acl_access",
                                        XATTR_DEFAULT_ACL, XATTR_TTL, XATTR_LEASE};
    enum attribute attribute = MARK;
    while (attribute < OTHER && strcmp(name, names[attribute]) != 0)
        attribute++;
    return attribute;
}

static bool same(const struct txn_result *a, const struct txn_result *b)
{
    if (!a->data || !b->data)
        return !a->data && !b->data;
    return a->bytes == b->bytes && memcmp(a->data, b->data, a->bytes) == 0;
}

/* A default ACL of three entries gives only a mode. The last entry is that of others. */
static bool has_inherited_access(const struct settings *own, const struct settings *parent,
                                 unsigned long mask, bool is_closed)
{
    enum { HEADER = 4, ENTRY = 8 };
    const struct txn_result *acl = &parent->attributes[DEFAULT_ACL];
    const struct txn_result *access = &own->attributes[ACCESS_ACL];
    unsigned long mode = acl->data ? privacy_inherited_mode(acl->data, acl->bytes) : 0777 & ~mask;
    if ((own->entry.mode & 0777) != (is_closed ? mode & 0770 : mode))
        return false;
    if (!acl->data || acl->bytes <= HEADER + 3 * ENTRY)
        return !access->data;
    return access->data && access->bytes == acl->bytes &&
           memcmp(access->data, acl->data, acl->bytes - ENTRY) == 0;
}

static bool has_inherited_default(const struct settings *own, const struct settings *parent)
{
    struct txn_result closed = parent->attributes[DEFAULT_ACL];
    if (same(&own->attributes[DEFAULT_ACL], &closed))
        return true;
    if (!closed.data || !(parent->entry.mode & S_ISGID))
        return false;
    char *acl = memcpy(memory_alloc(closed.bytes), closed.data, closed.bytes);
    privacy_close_acl(acl, closed.bytes);
    closed.data = acl;
    bool is_same = same(&own->attributes[DEFAULT_ACL], &closed);
    memory_free(acl);
    return is_same;
}

static bool is_as_made(const struct settings *own, const struct settings *parent)
{
    if (!own->attributes[MARK].data || own->attributes[OTHER].data)
        return false;
    char *end;
    unsigned long uid = strtoul(own->attributes[MARK].data, &end, 10);
    unsigned long gid = strtoul(end + (*end == ':'), &end, 10);
    unsigned long mask = strtoul(end + (*end == ':'), &end, 8);
    bool is_closed = strcmp(end, closed_suffix) == 0;
    uint32_t setgid = parent->entry.mode & S_ISGID;
    for (enum attribute inherited = TTL; inherited <= LEASE; inherited++)
        if (!same(&own->attributes[inherited], &parent->attributes[inherited]))
            return false;
    /* A chmod by a user outside the group clears the set-group-ID bit. */
    bool has_lost_setgid =
        is_closed && own->entry.gid == parent->entry.gid && (own->entry.mode & 07000) == 0;
    bool has_group =
        own->entry.gid == (setgid ? parent->entry.gid : gid) && (own->entry.mode & 07000) == setgid;
    return own->entry.uid == uid && (has_group || has_lost_setgid) &&
           has_inherited_default(own, parent) && has_inherited_access(own, parent, mask, is_closed);
}

/* Adds the condition that it stays so. */
static bool require_as_made(int root, const char *path, struct txn_script *commit)
{
    char parent[KEY_BYTES];
    struct txn_script script = {0};
    struct txn_reply reply = {0};
    struct settings both[2] = {0};
    *(char *)mempcpy(parent, path, scope_parent_bytes(path)) = '\0';
    txn_line(&script, "stat", path);
    txn_words(&script, "xattrs");
    txn_line(&script, "stat", parent);
    txn_words(&script, "xattrs");
    bool known = txn_run(root, &script, &reply) == 0;
    for (struct txn_result result; known && txn_next(&reply, &result);) {
        struct settings *settings = &both[strcmp(result.path, path) != 0];
        if (result.kind == TXN_ENTRY)
            settings->entry = result;
        else if (result.kind == TXN_XATTR)
            settings->attributes[attribute_named(result.name)] = result;
        else
            known = false;
    }
    bool as_made = known && is_as_made(&both[0], &both[1]);
    txn_if(commit, path, "tag %" PRIu64, both[0].entry.tag);
    txn_reply_free(&reply);
    txn_script_free(&script);
    return as_made;
}

/* ---- What it holds ---- */

struct contents {
    bool has_value;
    size_t count;
    char *directories[MOST_DIRECTORIES]; /* itself first; each before those in it */
};

/* False at the first name that must stay. A transaction could only list all names. */
static bool read_names(int root, struct contents *contents, size_t which, size_t most)
{
    struct tree_file file;
    char path[PATH_BYTES + NAME_MAX];
    if (tree_find(root, contents->directories[which], &file) < 0)
        return false;
    DIR *dir = S_ISDIR(file.stat.st_mode) ? opendir(file.link) : NULL;
    close(file.fd);
    if (!dir)
        return false;
    bool removable = true;
    for (const struct dirent *entry; removable && (entry = readdir(dir));) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        snprintf(path, sizeof(path), "%s/%s", contents->directories[which], entry->d_name);
        if (which == 0 && entry->d_type == DT_REG && strcmp(entry->d_name, VALUE_FILE) == 0)
            contents->has_value = true;
        else if (entry->d_type == DT_DIR && contents->count < most && !consul_is_session_path(path))
            contents->directories[contents->count++] = memory_strdup(path);
        else
            removable = false;
    }
    closedir(dir);
    return removable;
}

/* ---- Removing it ---- */

struct pruning {
    char path[KEY_BYTES];
    char label[LABEL_BYTES + 1];
    size_t prefix_bytes;
    bool replace;
};

/* `delete` fails if a directory is no longer empty. */
static void add_removal(struct txn_script *script, const struct contents *contents)
{
    char value[PATH_BYTES], aside[PATH_BYTES];
    const char *path = contents->directories[0];
    if (contents->has_value) {
        snprintf(value, sizeof(value), "%s/" VALUE_FILE, path);
        prune_temporary_path(path, aside);
        txn_line(script, "rename", value);
        txn_name(script, aside);
    }
    for (size_t i = contents->count; i-- > 0;) {
        snprintf(value, sizeof(value), "%s/", contents->directories[i]); /* never a file */
        txn_if(script, value, "exists");
        txn_line(script, "delete", contents->directories[i]);
    }
    if (contents->has_value) {
        txn_line(script, "rename", aside);
        txn_name(script, path);
    }
}

/* Whether its name is gone. */
static bool remove_one(int root, const struct pruning *pruning)
{
    const char *path = pruning->path;
    const bool replace = pruning->replace;
    struct contents contents = {.count = 1, .directories = {memory_strdup(path)}};
    struct txn_script script = {0};
    struct txn_reply reply = {0};
    bool due = true;
    for (size_t i = 0; due && i < contents.count; i++)
        due = read_names(root, &contents, i, replace ? MOST_DIRECTORIES : 1);
    due = due && (replace ? contents.has_value : require_as_made(root, path, &script));
    if (due)
        add_removal(&script, &contents);
    txn_label(&script, pruning->label);
    bool removed = due && txn_run(root, &script, &reply) == 0;
    txn_reply_free(&reply);
    txn_script_free(&script);
    for (size_t i = 0; i < contents.count; i++)
        memory_free(contents.directories[i]);
    return removed && !contents.has_value;
}

static struct reply remove_upwards(int root, void *argument)
{
    struct pruning *pruning = argument;
    char *path = pruning->path;
    while (strlen(path) > pruning->prefix_bytes && remove_one(root, pruning))
        path[scope_parent_bytes(path)] = '\0';
    return (struct reply){0};
}

bool prune(const char *path, const char *prefix, const char *label, bool replace)
{
    struct pruning pruning = {.prefix_bytes = replace ? 0 : strlen(prefix), .replace = replace};
    if (strlen(path) <= pruning.prefix_bytes)
        return true;
    snprintf(pruning.path, sizeof(pruning.path), "%s", path);
    snprintf(pruning.label, sizeof(pruning.label), "%s", label);
    struct reply failure = mount_call(MOUNT_WRITES, remove_upwards, &pruning, sizeof(pruning));
    bool available = !failure.status;
    reply_free(&failure);
    return available;
}
