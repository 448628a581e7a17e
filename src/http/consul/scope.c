/* SPDX-License-Identifier: MIT */
#include "http/consul/scope.h"

#include <string.h>

static const char folder_file[] = ".#folder";
static const char *sessions = SESSIONS_NAME;

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* No key may have that name. `in_part`: nor may a prefix match the file as if it were a key. */
static bool has_name(const char *path, const char *reserved, bool in_part)
{
    for (const char *name = path; *name;) {
        size_t bytes = strcspn(name, "/");
        bool is_open = in_part && name[bytes] == '\0';
        if (strncmp(name, reserved, bytes) == 0 && (is_open || bytes == strlen(reserved)))
            return true;
        name += bytes + (name[bytes] == '/');
    }
    return false;
}

void scope_set_sessions(const char *path)
{
    sessions = path;
}

const char *scope_sessions(void)
{
    return sessions;
}

static const char *parse(struct scope *scope, const char *key, size_t bytes)
{
    const char *why = key_from_path(key, bytes, scope->path);
    if (why)
        return why;
    bool is_folder = bytes > 0 && key[bytes - 1] == '/';
    if (is_folder && bytes + sizeof(folder_file) > KEY_BYTES)
        return "a key that ends in / may have at most 4,087 bytes";
    *(char *)mempcpy(scope->key, key, bytes) = '\0';
    if (has_name(scope->key, folder_file, scope->kind == SCOPE_PREFIX))
        return "the name .#folder is reserved: that file holds the key that ends in /";
    if (has_name(scope->key, VALUE_FILE, scope->kind == SCOPE_PREFIX))
        return "the name " VALUE_FILE " is reserved: that file holds a key that is also a prefix";
    if (scope->kind == SCOPE_PREFIX)
        scope->path[scope_parent_bytes(scope->key)] = '\0';
    else if (is_folder)
        memcpy(mempcpy(scope->path, key, bytes), folder_file, sizeof(folder_file));
    return consul_is_session_path(scope->key) ? "that directory is reserved: it holds the sessions"
                                              : NULL;
}

/* The prefix `app` also matches `apple`, which a token for `app` must not reach. */
static bool confine(struct scope *scope, const char *granted, bool writes)
{
    if (scope->kind == SCOPE_KEY || !*granted || !begins_with(granted, scope->key))
        return key_is_within(scope->key, granted);
    if (writes && strcmp(granted, scope->key) != 0)
        return false;
    scope->kind = SCOPE_SUBTREE;
    memcpy(scope->key, granted, strlen(granted) + 1);
    memcpy(scope->path, granted, strlen(granted) + 1);
    return true;
}

struct reply scope_init(struct scope *scope, const char *key, size_t bytes, bool is_prefix,
                        const struct grant *grant, bool writes)
{
    scope->kind = is_prefix ? SCOPE_PREFIX : SCOPE_KEY;
    const char *why = parse(scope, key, bytes);
    if (why)
        return reply_line(400, "%s", why);
    if (writes && !grant->writes)
        return reply_line(403, "Permission denied: this token is read-only");
    if (!confine(scope, grant->prefix, writes))
        return reply_line(403, "Permission denied: \"%s\" is outside this token's prefix",
                          scope->key);
    return (struct reply){0};
}

const char *scope_name_prefix(const struct scope *scope)
{
    return basename(scope->key);
}

bool scope_contains(const struct scope *scope, const char *key)
{
    if (scope->kind == SCOPE_KEY)
        return strcmp(key, scope->key) == 0;
    return scope->kind == SCOPE_PREFIX ? begins_with(key, scope->key)
                                       : key_is_within(key, scope->key);
}

size_t scope_key_bytes(const char *path)
{
    const char *name = basename(path);
    if (strcmp(name, VALUE_FILE) == 0)
        return scope_parent_bytes(path);
    return strcmp(name, folder_file) == 0 ? (size_t)(name - path) : strlen(path);
}

size_t scope_parent_bytes(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? (size_t)(slash - path) : 0;
}
