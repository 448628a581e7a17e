/* SPDX-License-Identifier: MIT */
#include "node/history/value_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/report.h"
#include "disk/disk_watch.h"
#include "disk/file.h"

enum { NAME_BYTES = PATH_MAX + NAME_MAX + 16 };

/* An empty name gives the directory. */
static const char *path_in(const char *archive_path, const char *name, char path[NAME_BYTES])
{
    snprintf(path, NAME_BYTES, "%s" VALUE_FILES_SUFFIX "%s%s", archive_path, name[0] ? "/" : "",
             name);
    return path;
}

static const char *path_of(const struct archive *a, uint64_t id, char path[NAME_BYTES])
{
    char name[24];
    snprintf(name, sizeof(name), "%" PRIu64, id);
    return path_in(a->path, name, path);
}

static void fail(struct archive *a, int error)
{
    if (a->error == 0)
        a->error = error == ENOSPC || error == EDQUOT ? SQLITE_FULL : SQLITE_IOERR;
}

static void remove_file(struct archive *a, const char *path)
{
    if (unlink(path) < 0 && errno != ENOENT)
        fail(a, errno);
}

/* ---- One value ---- */

void value_files_put(struct archive *a, uint64_t id, const void *data, size_t bytes)
{
    const int flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC;
    char path[NAME_BYTES], dir[NAME_BYTES];
    archive_run(a, archive_query(a, "INSERT INTO file VALUES(?, ?, ?)", "nnn", id, (uint64_t)bytes,
                                 (uint64_t)crc32c(0, data, bytes)));
    if (a->error)
        return;
    struct disk_call call;
    disk_call_begin(&call, path_of(a, id, path));
    int fd = open(path, flags, 0600);
    if (fd < 0 && errno == ENOENT && mkdir(path_in(a->path, "", dir), 0700) == 0)
        fd = open(path, flags, 0600);
    int status = disk_call_end(&call, fd < 0 ? -errno : file_write_all(fd, data, bytes));
    if (status == 0) {
        /* Even in a hurry, dirty pages must not pile up before a sync of the Raft log. */
        pace_write_back(fd, (int64_t)bytes, &a->pace);
        sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
    }
    if (fd >= 0 && close(fd) < 0 && status == 0)
        status = -errno;
    if (status < 0)
        fail(a, -status);
    a->value_bytes += bytes;
}

bool value_files_get(struct archive *a, uint64_t id, struct array *out)
{
    char path[NAME_BYTES];
    uint64_t bytes = 0, crc = 0;
    sqlite3_stmt *s = archive_query(a, "SELECT bytes, crc FROM file WHERE id=?", "n", id);
    while (archive_step(a, s)) {
        bytes = archive_number(s, 0);
        crc = archive_number(s, 1);
    }
    out->bytes = 0;
    if (bytes == 0)
        return false;
    ssize_t got = file_load(path_of(a, id, path), array_extend(out, bytes), bytes);
    if (got == (ssize_t)bytes && crc32c(0, out->data, bytes) == crc)
        return true;
    out->bytes = 0;
    if (got < 0 && got != -ENOENT) {
        fail(a, (int)-got);
        return false;
    }
    report_warn("%s is missing or fails its checksum. This node's history has lost that earlier "
                "value; files are not affected",
                path);
    archive_remove(a, id);
    return false;
}

void value_files_remove(struct archive *a, uint64_t first, uint64_t last)
{
    char path[NAME_BYTES];
    if (a->value_bytes == 0)
        return;
    sqlite3_stmt *s = archive_query(
        a, "DELETE FROM file WHERE id BETWEEN ? AND ? RETURNING id, bytes", "nn", first, last);
    while (archive_step(a, s)) {
        a->value_bytes -= archive_number(s, 1);
        remove_file(a, path_of(a, archive_number(s, 0), path));
    }
}

/* ---- The directory ---- */

/* Returns 0 or an errno. A directory that does not exist is empty. */
static int for_each_file(const char *archive_path, void (*visit)(void *ctx, const char *path),
                         void *ctx)
{
    char path[NAME_BYTES];
    DIR *dir = opendir(path_in(archive_path, "", path));
    if (!dir)
        return errno == ENOENT ? 0 : errno;
    for (const struct dirent *e; errno = 0, (e = readdir(dir));)
        if (e->d_name[0] >= '0' && e->d_name[0] <= '9')
            visit(ctx, path_in(archive_path, e->d_name, path));
    int error = errno;
    closedir(dir);
    return error;
}

static void remove_if_unlisted(void *ctx, const char *path)
{
    struct archive *a = ctx;
    uint64_t id = strtoull(strrchr(path, '/') + 1, NULL, 10);
    if (!archive_run(a, archive_query(a, "SELECT 1 FROM file WHERE id=?", "n", id)))
        remove_file(a, path);
}

void value_files_open(struct archive *a)
{
    char path[NAME_BYTES];
    struct array lost = {0};
    struct stat st;
    a->value_bytes = 0;
    sqlite3_stmt *s = archive_query(a, "SELECT id, bytes FROM file", "");
    while (archive_step(a, s)) {
        uint64_t id = archive_number(s, 0), bytes = archive_number(s, 1);
        a->value_bytes += bytes;
        if (stat(path_of(a, id, path), &st) < 0 || (uint64_t)st.st_size != bytes)
            array_append(&lost, &id, sizeof(id));
    }
    for (size_t i = 0; i < lost.bytes / sizeof(uint64_t); i++)
        archive_remove(a, ((const uint64_t *)lost.data)[i]);
    array_free(&lost);
    int error = for_each_file(a->path, remove_if_unlisted, a);
    if (error)
        fail(a, error);
}

static void delete_file(void *ctx, const char *path)
{
    (void)ctx;
    unlink(path);
}

void value_files_delete(const char *archive_path)
{
    char path[NAME_BYTES];
    for_each_file(archive_path, delete_file, NULL);
    rmdir(path_in(archive_path, "", path));
}

static void add_size(void *ctx, const char *path)
{
    struct stat st;
    if (stat(path, &st) == 0)
        *(uint64_t *)ctx += (uint64_t)st.st_size;
}

uint64_t value_files_bytes(const char *archive_path)
{
    uint64_t bytes = 0;
    for_each_file(archive_path, add_size, &bytes);
    return bytes;
}
