/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/source_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/limits.h>
#include <linux/xattr.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/array.h"
#include "ctl/ctl.h"
#include "ctl/deploy/exclude.h"

struct scan {
    struct array entries; /* each owns `source`, of which `path` is the end, `data` and `xattrs` */
    size_t top_bytes;
    dev_t avoided; /* 0: none */
    const char *const *excludes;
    bool reads_acls;
};

static int fail(const char *path, const char *why)
{
    return ctl_fail(CTL_FAILED, "sync: %s: %s; nothing was changed", path, why);
}

static void describe(struct deploy_entry *entry, const struct stat *st)
{
    entry->mode = st->st_mode;
    entry->uid = st->st_uid;
    entry->gid = st->st_gid;
    entry->bytes = (uint64_t)st->st_size;
    entry->source_device = st->st_dev;
    entry->source_inode = st->st_ino;
}

static int inspect(const struct scan *scan, int dir, const char *name, struct deploy_entry *entry)
{
    char target[PATH_MAX];
    struct stat st;
    if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return fail(entry->source, strerror(errno));
    describe(entry, &st);
    if (S_ISDIR(st.st_mode))
        return st.st_dev == scan->avoided ? fail(entry->source, "that is the destination's mount")
                                          : CTL_DONE;
    if (S_ISREG(st.st_mode))
        return faccessat(dir, name, R_OK, AT_EACCESS) < 0 ? fail(entry->source, strerror(errno))
                                                          : CTL_DONE;
    if (!S_ISLNK(st.st_mode))
        return fail(entry->source, "it is no file, directory or symbolic link");
    ssize_t bytes = readlinkat(dir, name, target, sizeof(target) - 1);
    if (bytes < 0)
        return fail(entry->source, strerror(errno));
    target[bytes] = '\0';
    entry->data = memory_strdup(target);
    entry->bytes = (uint64_t)bytes;
    return CTL_DONE;
}

static int read_acls(const struct scan *scan, struct deploy_entry *entry)
{
    static const char *const names[] = {XATTR_NAME_POSIX_ACL_ACCESS, XATTR_NAME_POSIX_ACL_DEFAULT};
    static char value[XATTR_SIZE_MAX];
    size_t count = !scan->reads_acls ? 0 : S_ISDIR(entry->mode) ? 2 : S_ISREG(entry->mode);
    struct array acls = {};
    int status = CTL_DONE;
    for (size_t i = 0; status == CTL_DONE && i < count; i++) {
        /* The kernel clears a buffer of the size that it is given, so ask for the size first. */
        ssize_t bytes = getxattr(entry->source, names[i], nullptr, 0);
        if (bytes > 0)
            bytes = getxattr(entry->source, names[i], value, sizeof(value));
        if (bytes < 0 && errno != ENODATA && errno != ENOTSUP)
            status = fail(entry->source, strerror(errno));
        if (bytes <= 0)
            continue;
        const struct deploy_xattr acl = {
            names[i], memcpy(memory_alloc((size_t)bytes), value, (size_t)bytes), (size_t)bytes};
        array_append(&acls, &acl, sizeof(acl));
    }
    entry->xattrs = (void *)acls.data;
    entry->xattr_count = acls.bytes / sizeof(*entry->xattrs);
    return status;
}

static bool is_excluded(const struct scan *scan, int dir, const char *name, const char *path)
{
    struct stat st;
    return scan->excludes && exclude_matches(scan->excludes, path,
                                             fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
                                                 S_ISDIR(st.st_mode));
}

static int add_names(struct scan *scan, const struct deploy_entry *parent)
{
    const char *path = parent->source;
    struct stat st;
    int status = CTL_DONE;
    DIR *dir = opendir(path);
    if (!dir)
        return fail(path, strerror(errno));
    if (fstat(dirfd(dir), &st) < 0)
        status = fail(path, strerror(errno));
    else if (!deploy_is_source(parent, &st))
        status = fail(path, "it has changed meanwhile; run this again");
    while (status == CTL_DONE) {
        errno = 0;
        const struct dirent *d = readdir(dir);
        if (!d) {
            status = errno ? fail(path, strerror(errno)) : CTL_DONE;
            break;
        }
        if (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0)
            continue;
        size_t bytes = strlen(path) + strlen(d->d_name) + 2;
        char *source = memory_alloc(bytes);
        snprintf(source, bytes, "%s/%s", path, d->d_name);
        struct deploy_entry entry = {.path = source + scan->top_bytes + 1, .source = source};
        if (is_excluded(scan, dirfd(dir), d->d_name, entry.path)) {
            memory_free(source);
            continue;
        }
        status = bytes > PATH_MAX ? fail(path, strerror(ENAMETOOLONG))
                                  : inspect(scan, dirfd(dir), d->d_name, &entry);
        if (status == CTL_DONE)
            status = read_acls(scan, &entry);
        array_append(&scan->entries, &entry, sizeof(entry));
    }
    closedir(dir);
    return status;
}

/* The entries are also the queue of directories to read. */
int source_tree_scan(struct source_tree *tree, const char *top, dev_t device,
                     const char *const *excludes, bool reads_acls)
{
    struct stat st;
    *tree = (struct source_tree){0};
    if (stat(top, &st) < 0)
        return fail(top, strerror(errno));
    if (!S_ISDIR(st.st_mode))
        return fail(top, strerror(ENOTDIR));
    struct scan scan = {.top_bytes = strlen(top),
                        .avoided = st.st_dev == device ? 0 : device,
                        .excludes = excludes,
                        .reads_acls = reads_acls};
    struct deploy_entry entry = {.path = "", .source = memory_strdup(top)};
    describe(&entry, &st);
    int status = read_acls(&scan, &entry);
    array_append(&scan.entries, &entry, sizeof(entry));
    for (size_t at = 0; status == CTL_DONE && at < scan.entries.bytes; at += sizeof(entry)) {
        memcpy(&entry, scan.entries.data + at, sizeof(entry));
        status = S_ISDIR(entry.mode) ? add_names(&scan, &entry) : CTL_DONE;
    }
    *tree = (struct source_tree){(void *)scan.entries.data, scan.entries.bytes / sizeof(entry)};
    return status;
}

void source_tree_free(struct source_tree *tree)
{
    for (size_t i = 0; i < tree->count; i++) {
        memory_free((void *)tree->entries[i].source);
        memory_free((void *)tree->entries[i].data);
        for (size_t k = 0; k < tree->entries[i].xattr_count; k++)
            memory_free((void *)tree->entries[i].xattrs[k].value);
        memory_free((void *)tree->entries[i].xattrs);
    }
    memory_free(tree->entries);
    *tree = (struct source_tree){0};
}
