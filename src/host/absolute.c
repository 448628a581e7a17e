/* SPDX-License-Identifier: MIT */
#include "host/absolute.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { MAX_LINKS = 40 /* as in Linux */ };

static int resolve(const char *path, char out[ABSOLUTE_BYTES], int links);

/*
 * Follows a symlink in the last component of `out`, whose other components are resolved.
 * readlink(2) sends no request to a filesystem mounted there, whose daemon may be dead.
 */
static int follow(char out[ABSOLUTE_BYTES], int links)
{
    char target[ABSOLUTE_BYTES], path[2 * ABSOLUTE_BYTES];
    ssize_t n = readlink(out, target, sizeof(target) - 1);
    if (n < 0)
        return 0; /* not a symlink, or not there yet */
    if (links == 0)
        return -ELOOP;
    target[n] = '\0';
    int dir_bytes = target[0] == '/' ? 0 : (int)(strrchr(out, '/') - out) + 1;
    snprintf(path, sizeof(path), "%.*s%s", dir_bytes, out, target);
    return resolve(path, out, links - 1);
}

/* Removes trailing "/" and "/.". */
static int trim(char path[ABSOLUTE_BYTES], int n)
{
    while (n > 1 && (path[n - 1] == '/' || (path[n - 1] == '.' && path[n - 2] == '/')))
        path[--n] = '\0';
    return n;
}

/* Follows at most `links` symlinks in the last component. */
static int resolve(const char *path, char out[ABSOLUTE_BYTES], int links)
{
    char parent[ABSOLUTE_BYTES], resolved[PATH_MAX];
    int n = snprintf(parent, sizeof(parent), "%s", path);
    if (n < ABSOLUTE_BYTES)
        n = trim(parent, n);
    char *slash = strrchr(parent, '/');
    const char *last = slash ? slash + 1 : parent;
    if (n >= ABSOLUTE_BYTES || strcmp(last, ".") == 0 || strcmp(last, "..") == 0 || *last == '\0') {
        if (!realpath(path, resolved))
            return -errno;
        snprintf(out, ABSOLUTE_BYTES, "%s", resolved);
        return 0;
    }
    char name[NAME_MAX + 1];
    if (strlen(last) >= sizeof(name))
        return -ENAMETOOLONG;
    memcpy(name, last, strlen(last) + 1);
    if (slash)
        slash[slash == parent ? 1 : 0] = '\0';
    const char *up = slash ? parent : ".";
    if (!realpath(up, resolved)) {
        if (errno != ENOENT || !slash)
            return -errno;
        char above[ABSOLUTE_BYTES]; /* parents that do not exist yet (of -data) will be made */
        int status = resolve(parent, above, links);
        if (status < 0)
            return status;
        memcpy(resolved, above,
               sizeof(resolved) < sizeof(above) ? sizeof(resolved) : sizeof(above));
    }
    n = snprintf(out, ABSOLUTE_BYTES, "%s/%s", strcmp(resolved, "/") == 0 ? "" : resolved, name);
    return n < ABSOLUTE_BYTES ? follow(out, links) : -ENAMETOOLONG;
}

int absolute_path(const char *path, char out[ABSOLUTE_BYTES])
{
    return resolve(path, out, MAX_LINKS);
}
