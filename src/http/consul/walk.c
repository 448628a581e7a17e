/* SPDX-License-Identifier: MIT */
#include "http/consul/walk.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "http/client_limits.h"
#include "http/consul/swap.h"
#include "http/tree.h"

struct walk {
    int root;
    struct array *paths;
    struct array pending; /* the directories that remain to be read: each a NUL and a path */
    int error;
};

/* What vanishes during the walk is no error. */
static void note_error(struct walk *walk, int error)
{
    if (!walk->error && error != -ENOENT)
        walk->error = error;
}

/* False: it is no key. */
static bool add_file(struct walk *walk, const char *path)
{
    int is_swap = swap_has_name(path) ? swap_read_magic(walk->root, path) : 0;
    if (is_swap != 0 && is_swap != -EACCES) {
        note_error(walk, is_swap < 0 ? is_swap : 0);
        return false;
    }
    array_append(walk->paths, path, strlen(path) + 1);
    if (walk->paths->bytes > LIMIT_LEVEL_BYTES)
        note_error(walk, -E2BIG);
    return true;
}

static void push(struct array *stack, const char *path)
{
    array_append(stack, "", 1);
    array_append(stack, path, strlen(path));
}

static bool pop(struct array *stack, char path[KEY_BYTES])
{
    if (stack->bytes == 0)
        return false;
    size_t start = (size_t)((char *)memrchr(stack->data, '\0', stack->bytes) - stack->data);
    *(char *)mempcpy(path, stack->data + start + 1, stack->bytes - start - 1) = '\0';
    stack->bytes = start;
    return true;
}

/*
 * Adds the files whose names begin with `start`, and pushes such directories. With `one` it stops
 * at the first key, and returns whether there was one.
 */
static bool scan(struct walk *walk, const char *directory, const char *start, bool one)
{
    int fd = tree_open_local(walk->root, directory, S_IFDIR);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir) {
        note_error(walk, fd < 0 ? fd : -errno);
        if (fd >= 0)
            close(fd);
        return false;
    }
    bool found = false;
    while (!found && !walk->error) {
        char path[KEY_BYTES];
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry) {
            note_error(walk, -errno);
            break;
        }
        const char *name = entry->d_name;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || scope_is_hidden(name) ||
            strncmp(name, start, strlen(start)) != 0)
            continue;
        if (snprintf(path, sizeof(path), "%s%s%s", directory, *directory ? "/" : "", name) >=
            KEY_BYTES)
            note_error(walk, -ENAMETOOLONG);
        else if (entry->d_type == DT_DIR)
            push(&walk->pending, path);
        else if (entry->d_type == DT_REG)
            found = add_file(walk, path) && one && strcmp(name, VALUE_FILE) != 0;
    }
    closedir(dir);
    return found;
}

static void add_value_file(struct walk *walk, const char *directory)
{
    char path[PATH_BYTES];
    if (snprintf(path, sizeof(path), "%s/" VALUE_FILE, directory) >= KEY_BYTES)
        return;
    int fd = tree_open_local(walk->root, path, S_IFREG);
    if (fd >= 0 || fd == -EACCES) /* its name is no secret, and scan() reports a denied directory */
        add_file(walk, path);
    else
        note_error(walk, fd);
    if (fd >= 0)
        close(fd);
}

struct reply walk_level(int root, const struct scope *scope, struct array *paths)
{
    char path[KEY_BYTES];
    struct walk walk = {.root = root, .paths = paths};
    scan(&walk, scope->path, scope->kind == SCOPE_PREFIX ? scope_name_prefix(scope) : "", false);
    struct array level = walk.pending;
    walk.pending = (struct array){0};
    while (!walk.error && pop(&level, path)) {
        add_value_file(&walk, path);
        while (!scan(&walk, path, "", true) && !walk.error && pop(&walk.pending, path))
            continue;
        walk.pending.bytes = 0;
    }
    array_free(&level);
    array_free(&walk.pending);
    if (walk.error == -E2BIG)
        return reply_line(413, "these keys exceed 256 MiB: read a longer prefix");
    return walk.error ? tree_failure(-walk.error) : (struct reply){0};
}
