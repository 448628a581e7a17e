/* SPDX-License-Identifier: MIT */
#include "client/cache_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/number.h"
#include "base/report.h"
#include "daemon/directory_lock.h"
#include "disk/file.h"

#define NOTES_MAGIC UINT64_C(0x0a31746e65696c63) /* "client1\n" */

enum {
    INCARNATION = 2, /* of every replica; a member's is odd */
    NOTES_HEAD_BYTES = 28,
    NOTES_BYTES = 2 * FEED_CLUSTER_BYTES,
};

static bool has(const char *dir, const char *name)
{
    char path[PATH_MAX];
    file_join(dir, name, path);
    return faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

static void discard_file(const char *dir, const char *name)
{
    char path[PATH_MAX];
    file_join(dir, name, path);
    unlink(path);
}

/* ---- The directory ---- */

bool cache_dir_has_run(const char *dir)
{
    return has(dir, "client");
}

/* A store without DIR/client may be a member's, or a backup. */
static const char *find_member_file(const char *dir)
{
    static const char *const members[] = {"identity", "log", "snapshots"};
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        if (has(dir, members[i]))
            return members[i];
    return has(dir, "store.db") && !has(dir, "client") && !has(dir, "lock") ? "store.db" : NULL;
}

static int refuse(const char *dir, const char *file, char why[CACHE_DIR_WHY_BYTES])
{
    snprintf(why, CACHE_DIR_WHY_BYTES,
             "the data directory %s has a member's %s, and was left untouched: give this client "
             "a directory of its own with -data",
             dir, file);
    return -EEXIST;
}

int cache_dir_lock(const char *dir, char why[CACHE_DIR_WHY_BYTES])
{
    const char *member_file = find_member_file(dir);
    if (member_file)
        return refuse(dir, member_file, why);
    int fd = directory_lock_open(dir, why, CACHE_DIR_WHY_BYTES);
    if (fd < 0)
        return fd;
    int status = directory_lock_take(fd, dir);
    if (status < 0)
        snprintf(why, CACHE_DIR_WHY_BYTES,
                 "the data directory %s is in use by another raftfs: stop that one, or give this "
                 "client a directory of its own with -data",
                 dir);
    else if ((member_file = find_member_file(dir))) /* a member has started there meanwhile */
        status = refuse(dir, member_file, why);
    if (status < 0)
        close(fd);
    return status < 0 ? status : fd;
}

/* ---- The store ---- */

int cache_dir_open_store(struct store_options options, bool discard, struct store **out,
                         char why[CACHE_DIR_WHY_BYTES])
{
    static const char *const parts[] = {"store.db", "store.db-wal", "store.db-shm",
                                        "store.db-journal", STORE_CORRUPT_MARKER};
    options.incarnation = INCARNATION;
    options.replica = true;
    discard_file(options.dir, "incoming.db");
    if (!discard && has(options.dir, "store.db")) {
        int status = store_open(&options, out, why);
        if (status == -ESTALE)
            return refuse(options.dir, "store.db", why);
        if (status != -EUCLEAN && status != -EPROTO)
            return status;
        report_warn("%s. It is only a cache: fetching the volume again", why);
    }
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        discard_file(options.dir, parts[i]);
    options.create = true;
    why[0] = '\0';
    return store_open(&options, out, why);
}

enum { FRAME_SHARE = 32 }; /* the headers in the write-ahead log add at most this part */

static uint64_t allocated_bytes(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat st;
    file_join(dir, name, path);
    return stat(path, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

/*
 * The copy is stored as a file, and again in the write-ahead log. The log may use all the space
 * that the store has reserved, and the file what the ballast can spare. The database can then grow
 * into the file's space (store_install()).
 */
struct copy_space {
    uint64_t file_bytes;
    uint64_t both_bytes;
};

static struct copy_space copy_space(const char *dir)
{
    struct disk_space disk = disk_space(dir);
    if (disk.total_bytes == 0)
        return (struct copy_space){UINT64_MAX, UINT64_MAX};
    uint64_t ballast = allocated_bytes(dir, "ballast");
    return (struct copy_space){
        .file_bytes = disk.free_bytes + excess_of(ballast, STORE_SPARE_BYTES),
        .both_bytes = disk.free_bytes + ballast + allocated_bytes(dir, "store.db-wal")};
}

uint64_t cache_dir_missing_bytes(const char *dir, uint64_t copy_bytes)
{
    struct copy_space space = copy_space(dir);
    uint64_t for_file = excess_of(copy_bytes, space.file_bytes);
    uint64_t for_both = excess_of(2 * copy_bytes + copy_bytes / FRAME_SHARE, space.both_bytes);
    return for_file > for_both ? for_file : for_both;
}

uint64_t cache_dir_room_bytes(const char *dir)
{
    struct copy_space space = copy_space(dir);
    uint64_t by_both = space.both_bytes / (2 * FRAME_SHARE + 1) * FRAME_SHARE;
    return space.file_bytes < by_both ? space.file_bytes : by_both;
}

/* ---- DIR/client ---- */

/*
 * A head, WELCOME and CLUSTER as they were sent, and a checksum. Then connect_crc, which the oldest
 * files lack, and the ID of a revoked key if there is one.
 */
struct buf *cache_dir_encode(const struct cache_notes *notes)
{
    struct array all = {0};
    struct bytes_writer w = bytes_writer(array_extend(&all, NOTES_HEAD_BYTES), NOTES_HEAD_BYTES);
    bytes_put_u64(&w, NOTES_MAGIC);
    bytes_put_u64(&w, notes->cluster);
    bytes_put_u32(&w, notes->volume);
    bytes_put_u64(&w, notes->current_ns);
    feed_put_welcome(&all, &notes->welcome);
    feed_put_cluster(&all, &notes->view);
    uint32_t checksum = htole32(crc32c(0, all.data, all.bytes));
    uint32_t connect_crc = htole32(notes->connect_crc);
    array_append(&all, &checksum, sizeof(checksum));
    array_append(&all, &connect_crc, sizeof(connect_crc));
    if (notes->has_revoked_key)
        array_append(&all, notes->revoked_key_id, KEY_ID_BYTES);
    struct buf *encoded = buf_copy(all.data, (uint32_t)all.bytes);
    array_free(&all);
    return encoded;
}

static bool decode(struct cache_notes *notes, const uint8_t *data, size_t bytes)
{
    struct bytes_reader r = bytes_reader(data, bytes), welcome, view;
    uint8_t type;
    uint64_t magic = bytes_get_u64(&r);
    notes->cluster = bytes_get_u64(&r);
    notes->volume = bytes_get_u32(&r);
    notes->current_ns = bytes_get_u64(&r);
    if (magic != NOTES_MAGIC || feed_next(&r, FEED_BODY_BYTES, &type, &welcome) != FEED_WHOLE ||
        feed_next(&r, FEED_BODY_BYTES, &type, &view) != FEED_WHOLE)
        return false;
    uint32_t checksum = crc32c(0, data, bytes - bytes_left(&r));
    if (bytes_get_u32(&r) != checksum || r.bad)
        return false;
    notes->connect_crc = bytes_left(&r) ? bytes_get_u32(&r) : 0;
    notes->has_revoked_key = bytes_left(&r) >= KEY_ID_BYTES;
    if (notes->has_revoked_key)
        memcpy(notes->revoked_key_id, r.at, KEY_ID_BYTES);
    return feed_get_welcome(&welcome, &notes->welcome) && feed_get_cluster(&view, &notes->view);
}

void cache_dir_load(const char *dir, struct cache_notes *notes)
{
    char path[PATH_MAX];
    file_join(dir, "client", path);
    memset(notes, 0, sizeof(*notes));
    uint8_t *data = memory_alloc(NOTES_BYTES);
    ssize_t bytes = file_load(path, data, NOTES_BYTES);
    if (bytes < 0 && bytes != -ENOENT) {
        report_warn("%s cannot be read: %s; fetching the volume again. Check that disk", path,
                    strerror((int)-bytes));
    } else if (bytes >= 0 && !decode(notes, data, (size_t)bytes)) {
        report_warn("%s is corrupt: fetching the volume again", path);
        memset(notes, 0, sizeof(*notes));
    }
    memory_free(data);
}

int cache_dir_save(const char *dir, const struct buf *encoded)
{
    return file_replace(dir, "client", encoded->data, encoded->bytes);
}
