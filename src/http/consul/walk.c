/* SPDX-License-Identifier: MIT */
#include "http/consul/walk.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "http/client_limits.h"
#include "http/consul/swap.h"
#include "http/mount.h"
#include "http/tree.h"

enum { SLICE_US = 500 * 1000 };

struct walk {
    struct scope scope;
    int root; /* of the current call */
    enum { WALK_NEW, WALK_LEVEL, WALK_SUBDIRECTORIES, WALK_DONE } phase;
    DIR *level;                  /* or NULL */
    struct array subdirectories; /* that remain to be searched: each a NUL and a path */
    struct array paths;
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
    array_append(&walk->paths, path, strlen(path) + 1);
    if (walk->paths.bytes > LIMIT_LEVEL_BYTES)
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

static DIR *open_directory(struct walk *walk, const char *path)
{
    int fd = tree_open_local(walk->root, path, S_IFDIR);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir)
        note_error(walk, fd < 0 ? fd : -errno);
    if (!dir && fd >= 0)
        close(fd);
    return dir;
}

/* The local replica gives ESTALE for a removed directory, but also after a restore. */
static int read_error(DIR *dir, int error)
{
    struct stat st;
    return error == ESTALE && fstat(dirfd(dir), &st) == 0 && st.st_nlink == 0 ? -ENOENT : -error;
}

enum entry { ENTRY_END, ENTRY_KEY, ENTRY_OTHER };

/* Takes the next name, if it begins with `start`: a file is added, and a directory is pushed. */
static enum entry take_entry(struct walk *walk, DIR *dir, const char *parent, const char *start,
                             struct array *stack)
{
    char path[KEY_BYTES];
    errno = 0;
    const struct dirent *entry = dir ? readdir(dir) : NULL;
    if (dir && !entry)
        note_error(walk, read_error(dir, errno));
    if (!entry || walk->error)
        return ENTRY_END;
    const char *name = entry->d_name;
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || consul_is_session_path(name) ||
        strncmp(name, start, strlen(start)) != 0)
        return ENTRY_OTHER;
    if (snprintf(path, sizeof(path), "%s%s%s", parent, *parent ? "/" : "", name) >= KEY_BYTES)
        note_error(walk, -ENAMETOOLONG);
    else if (entry->d_type == DT_DIR)
        push(stack, path);
    else if (entry->d_type == DT_REG && add_file(walk, path) && strcmp(name, VALUE_FILE) != 0)
        return ENTRY_KEY;
    return ENTRY_OTHER;
}

/* False: no key is there. */
static bool add_if_file(struct walk *walk, const char *path)
{
    int fd = tree_open_local(walk->root, path, S_IFREG);
    if (fd >= 0)
        close(fd);
    if (fd >= 0 || fd == -EACCES) /* its name is no secret; search() reports a denied directory */
        return add_file(walk, path);
    note_error(walk, fd);
    return false;
}

static void add_value_file(struct walk *walk, const char *directory)
{
    char path[PATH_BYTES];
    if (snprintf(path, sizeof(path), "%s/" VALUE_FILE, directory) < KEY_BYTES)
        add_if_file(walk, path);
}

/*
 * Depth first, until the first key. It overwrites `path`. A directory may have been replaced by its
 * value file since its name was read (prune.h).
 */
static void search(struct walk *walk, char path[KEY_BYTES])
{
    struct array stack = {0};
    enum entry entry;
    do {
        DIR *dir = open_directory(walk, path);
        while ((entry = take_entry(walk, dir, path, "", &stack)) == ENTRY_OTHER)
            continue;
        if (dir)
            closedir(dir);
    } while (entry != ENTRY_KEY && !add_if_file(walk, path) && !walk->error && pop(&stack, path));
    array_free(&stack);
}

static void take_step(struct walk *walk)
{
    char path[KEY_BYTES];
    const struct scope *scope = &walk->scope;
    const char *start = scope->kind == SCOPE_PREFIX ? scope_name_prefix(scope) : "";
    if (walk->phase == WALK_NEW) {
        walk->level = open_directory(walk, scope->path);
        walk->phase = WALK_LEVEL;
    } else if (walk->phase == WALK_LEVEL) {
        if (take_entry(walk, walk->level, scope->path, start, &walk->subdirectories) == ENTRY_END)
            walk->phase = WALK_SUBDIRECTORIES;
    } else if (pop(&walk->subdirectories, path)) {
        add_value_file(walk, path);
        search(walk, path);
    } else {
        walk->phase = WALK_DONE;
    }
}

static struct reply run_slice(int root, void *argument)
{
    struct walk *walk = argument;
    uint64_t until_us = clock_mono_us() + SLICE_US;
    walk->root = root;
    do
        take_step(walk);
    while (walk->phase != WALK_DONE && !walk->error && clock_mono_us() < until_us);
    if (walk->error == -E2BIG)
        return reply_line(413, "these keys exceed 256 MiB: read a longer prefix");
    return walk->error ? tree_failure(-walk->error) : (struct reply){0};
}

static void free_walk(void *argument)
{
    struct walk *walk = argument;
    if (!walk)
        return;
    if (walk->level)
        closedir(walk->level);
    array_free(&walk->subdirectories);
    array_free(&walk->paths);
    memory_free(walk);
}

struct reply walk_level(const struct scope *scope, struct array *paths)
{
    struct walk *walk = memory_zalloc(sizeof(*walk));
    void *argument = walk;
    struct reply refusal = {0};
    walk->scope = *scope;
    while (!refusal.status && walk->phase != WALK_DONE)
        refusal = mount_call_with(MOUNT_KEYS, run_slice, &argument, free_walk);
    if (!refusal.status) {
        *paths = walk->paths;
        walk->paths = (struct array){0};
    }
    free_walk(argument);
    return refusal;
}
