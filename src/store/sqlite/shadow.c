/* SPDX-License-Identifier: MIT */
#include "store/sqlite/shadow.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "store/sqlite/sql.h"
#include "store/sqlite/vfs.h"

struct shadow {
    sqlite3_vfs vfs; /* first: SQLite passes it to open_shadowed() */
    char vfs_name[48];
    char *uri;
    struct shadows *shadows;
    struct list_link link;
    int fd;                  /* saved pages, at their offsets in the database */
    uint64_t pages;          /* of the database at the start */
    _Atomic(uint8_t) *saved; /* a bit for each of them */
    atomic_int error;
};

void shadows_init(struct shadows *shadows, int database_fd)
{
    pthread_mutex_init(&shadows->lock, NULL);
    list_init(&shadows->started);
    shadows->database_fd = database_fd;
}

void shadows_destroy(struct shadows *shadows)
{
    pthread_mutex_destroy(&shadows->lock);
}

static bool is_saved(const struct shadow *shadow, uint64_t number)
{
    return number <= shadow->pages && shadow->saved[number / 8] & 1u << number % 8;
}

/* Reads or writes a whole page. 0 or a negative errno. */
static int transfer_page(int fd, uint64_t number, uint8_t page[VFS_PAGE_BYTES], bool writes)
{
    for (size_t done = 0; done < VFS_PAGE_BYTES;) {
        off_t at = (off_t)((number - 1) * VFS_PAGE_BYTES + done);
        ssize_t n = writes ? pwrite(fd, page + done, VFS_PAGE_BYTES - done, at)
                           : pread(fd, page + done, VFS_PAGE_BYTES - done, at);
        if (n <= 0)
            return n < 0 ? -errno : -EIO;
        done += (size_t)n;
    }
    return 0;
}

/* ---- Checkpoints ---- */

/* A page without a checksum is a hole or corrupt. It takes no space, and cannot be read back. */
static int save_page(struct shadow *shadow, uint64_t number)
{
    uint8_t page[VFS_PAGE_BYTES];
    int error = transfer_page(shadow->shadows->database_fd, number, page, false);
    if (error == 0 && vfs_page_is_good(page, number))
        error = transfer_page(shadow->fd, number, page, true);
    if (error)
        return error == -EDQUOT ? -ENOSPC : error;
    shadow->saved[number / 8] |= (uint8_t)(1u << number % 8);
    return 0;
}

void shadows_save_page(struct shadows *shadows, uint64_t number)
{
    pthread_mutex_lock(&shadows->lock);
    list_for_each_entry (struct shadow, shadow, &shadows->started, link)
        if (shadow->error == 0 && number <= shadow->pages && !is_saved(shadow, number))
            shadow->error = save_page(shadow, number);
    pthread_mutex_unlock(&shadows->lock);
}

/* ---- Readers ---- */

/*
 * Called after the page was read from the database. A page is saved, or the shadow has failed,
 * before it is overwritten: so if neither is true now, that read was of the old content.
 */
static int restore_page(void *ctx, uint64_t number, uint8_t page[VFS_PAGE_BYTES])
{
    const struct shadow *shadow = ctx;
    if (!is_saved(shadow, number))
        return shadow->error;
    int error = transfer_page(shadow->fd, number, page, false);
    return error == 0 && vfs_page_is_good(page, number) ? 1 : -EIO;
}

static int open_shadowed(sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags,
                         int *out_flags)
{
    sqlite3_vfs *plain = sqlite3_vfs_find(VFS_NAME);
    int rc = plain->xOpen(plain, path, file, flags, out_flags);
    if (rc == SQLITE_OK && flags & SQLITE_OPEN_MAIN_DB)
        vfs_set_overlay(file, restore_page, vfs);
    return rc;
}

/* ---- Beginning and end ---- */

/* Not with O_TMPFILE, which some filesystems lack. A crash may leave one empty file. */
static int open_nameless(const char *database_path)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    char path[PATH_MAX + 8];
    snprintf(path, sizeof(path), "%s-shadow", database_path);
    pthread_mutex_lock(&lock);
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    int error = fd < 0 || unlink(path) < 0 ? -errno : 0;
    pthread_mutex_unlock(&lock);
    if (error && fd >= 0)
        close(fd);
    return error ? error : fd;
}

int shadow_open(struct shadow **out, struct shadows *shadows, const char *path)
{
    int fd = open_nameless(path);
    if (fd < 0)
        return fd;
    struct shadow *shadow = memory_zalloc(sizeof(*shadow));
    shadow->shadows = shadows;
    shadow->fd = fd;
    snprintf(shadow->vfs_name, sizeof(shadow->vfs_name), "raftfs-shadow-%d", fd);
    shadow->uri = sql_uri_alone(path, shadow->vfs_name);
    vfs_register_copy(&shadow->vfs, shadow->vfs_name, open_shadowed);
    *out = shadow;
    return 0;
}

int shadow_start(struct shadow *shadow)
{
    struct stat st;
    if (fstat(shadow->shadows->database_fd, &st) < 0)
        return -errno;
    shadow->pages = (uint64_t)st.st_size / VFS_PAGE_BYTES;
    shadow->saved = memory_zalloc(shadow->pages / 8 + 1);
    pthread_mutex_lock(&shadow->shadows->lock);
    list_push_back(&shadow->shadows->started, &shadow->link);
    pthread_mutex_unlock(&shadow->shadows->lock);
    return 0;
}

const char *shadow_uri(const struct shadow *shadow)
{
    return shadow->uri;
}

int shadow_error(const struct shadow *shadow)
{
    return shadow->error;
}

void shadow_close(struct shadow *shadow)
{
    pthread_mutex_lock(&shadow->shadows->lock);
    list_unlink(&shadow->link);
    pthread_mutex_unlock(&shadow->shadows->lock);
    sqlite3_vfs_unregister(&shadow->vfs);
    close(shadow->fd);
    memory_free(shadow->uri);
    memory_free((void *)shadow->saved);
    memory_free(shadow);
}
