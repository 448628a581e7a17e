/* SPDX-License-Identifier: MIT */
#include "machine/special_file.h"

#include <fnmatch.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/list.h"
#include "base/memory.h"
#include "machine/fiber.h"
#include "machine/wrap.h"

struct special_file {
    struct list_link link;
    int node;
    char *path;
    mode_t type;
    ino_t ino;
    void *object;
};

static struct list files = {{&files.head, &files.head}};

static struct special_file *find(const char *path)
{
    list_for_each_entry (struct special_file, file, &files, link)
        if (file->node == fiber_node() && strcmp(basename(file->path), basename(path)) == 0)
            return file;
    return NULL;
}

bool special_file_add(const char *path, mode_t type, void *object)
{
    static ino_t last_ino;
    if (find(path))
        return false;
    struct special_file *file = memory_alloc(sizeof(*file));
    *file = (struct special_file){.node = fiber_node(),
                                  .path = memory_strdup(path),
                                  .type = type,
                                  .ino = ++last_ino,
                                  .object = object};
    list_push_back(&files, &file->link);
    return true;
}

void *special_file_find(const char *path, mode_t type)
{
    const struct special_file *file = find(path);
    return file && file->type == type ? file->object : NULL;
}

static void remove_file(struct special_file *file)
{
    list_remove(&file->link);
    memory_free(file->path);
    memory_free(file);
}

WRAP(int, lstat64, const char *path, struct stat *out)
{
    const struct special_file *file = find(path);
    if (!file)
        return __real_lstat64(path, out);
    *out = (struct stat){.st_mode = file->type, .st_ino = file->ino};
    return 0;
}

WRAP(int, access, const char *path, int mode)
{
    return find(path) ? 0 : __real_access(path, mode);
}

WRAP(int, unlink, const char *path)
{
    struct special_file *file = find(path);
    if (!file)
        return __real_unlink(path);
    remove_file(file);
    return 0;
}

WRAP(int, rename, const char *from, const char *to)
{
    struct special_file *file = find(from), *replaced = find(to);
    if (!file)
        return __real_rename(from, to);
    if (replaced)
        remove_file(replaced);
    memory_free(file->path);
    file->path = memory_strdup(to);
    return 0;
}

/* A daemon must not see the lock records of this machine's real mounts, which it would remove. */
WRAP(int, glob64, const char *pattern, int flags, int (*on_error)(const char *, int), glob_t *out)
{
    if (fiber_node() < 0)
        return __real_glob64(pattern, flags, on_error, out);
    *out = (glob_t){0};
    list_for_each_entry (const struct special_file, file, &files, link) {
        if (file->node != fiber_node() || fnmatch(pattern, file->path, 0) != 0)
            continue;
        char **paths = reallocarray(out->gl_pathv, out->gl_pathc + 1, sizeof(*paths));
        if (!paths)
            abort();
        out->gl_pathv = paths;
        paths[out->gl_pathc++] = strdup(file->path); /* globfree(3) calls free(3) */
    }
    return out->gl_pathc ? 0 : GLOB_NOMATCH;
}
