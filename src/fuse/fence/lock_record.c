/* SPDX-License-Identifier: MIT */
#include "fuse/fence/lock_record.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "host/degraded.h"

#define PREFIX "/dev/shm/raftfs-locks."

struct lock_record {
    char path[LOCK_RECORD_PATH_BYTES];
    int fd;         /* -1: the file does not exist yet */
    uint32_t slots; /* in the file, numbered from 1 */
    struct array free_slots;
    bool failed; /* the last write did */
};

/* FNV-1a. */
static uintmax_t hash_of(const char *text)
{
    uint64_t hash = 0xcbf29ce484222325u;
    for (; *text; text++)
        hash = (hash ^ (uint8_t)*text) * 0x100000001b3u;
    return hash;
}

/* ---- This mount's ---- */

struct lock_record *lock_record_open(const char *mountpoint, dev_t device)
{
    glob_t found;
    struct lock_record *record = memory_zalloc(sizeof(*record));
    snprintf(record->path, sizeof(record->path), PREFIX "%ju.*", (uintmax_t)device);
    if (glob(record->path, GLOB_NOSORT, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++)
            unlink(found.gl_pathv[i]);
        globfree(&found);
    }
    snprintf(record->path, sizeof(record->path), PREFIX "%ju.%016jx.XXXXXX", (uintmax_t)device,
             hash_of(mountpoint));
    record->fd = -1;
    return record;
}

void lock_record_close(struct lock_record *record)
{
    if (!record)
        return;
    if (record->fd >= 0) {
        close(record->fd);
        if (record->free_slots.bytes == record->slots * sizeof(uint32_t))
            unlink(record->path);
    }
    array_free(&record->free_slots);
    memory_free(record);
}

static bool create(struct lock_record *record)
{
    char path[LOCK_RECORD_PATH_BYTES];
    memcpy(path, record->path, sizeof(path));
    record->fd = mkostemp(path, O_CLOEXEC);
    if (record->fd >= 0)
        memcpy(record->path, path, sizeof(path));
    return record->fd >= 0;
}

static bool write_entry(struct lock_record *record, uint32_t slot,
                        const struct lock_record_entry *entry)
{
    errno = ENOSPC; /* of a short write */
    bool written = (record->fd >= 0 || create(record)) &&
                   pwrite(record->fd, entry, sizeof(*entry),
                          (off_t)((slot - 1) * sizeof(*entry))) == sizeof(*entry);
    if (!written)
        degraded_set(FEATURE_LOCK_RECORD,
                     "cannot write to /dev/shm: %s. A lock holder that outlives this daemon could "
                     "write through the next mount. Make /dev/shm writable, or free up space there",
                     strerror(errno));
    else if (record->failed)
        degraded_clear(FEATURE_LOCK_RECORD);
    record->failed = !written;
    return written;
}

uint32_t lock_record_add(struct lock_record *record, const struct lock_record_entry *entry)
{
    struct array *free_slots = &record->free_slots;
    uint32_t slot = record->slots + 1;
    if (free_slots->bytes)
        memcpy(&slot, free_slots->data + free_slots->bytes - sizeof(slot), sizeof(slot));
    if (!write_entry(record, slot, entry))
        return 0;
    if (free_slots->bytes)
        free_slots->bytes -= sizeof(slot);
    else
        record->slots++;
    return slot;
}

void lock_record_remove(struct lock_record *record, uint32_t slot)
{
    write_entry(record, slot, &(struct lock_record_entry){0});
    array_append(&record->free_slots, &slot, sizeof(slot));
}

/* ---- Earlier mounts' ---- */

/* Anybody can create files in /dev/shm. */
static void read_file(const char *path, lock_record_fn *found, void *ctx)
{
    struct stat st;
    struct lock_record_entry entry;
    dev_t device = strtoull(path + strlen(PREFIX), NULL, 10);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return;
    bool is_ours = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == geteuid();
    while (is_ours && read(fd, &entry, sizeof(entry)) == sizeof(entry))
        if (entry.nodeid)
            found(ctx, path, device, &entry);
    close(fd);
}

void lock_record_read_earlier(const char *mountpoint, lock_record_fn *found, void *ctx)
{
    glob_t files;
    char pattern[LOCK_RECORD_PATH_BYTES];
    snprintf(pattern, sizeof(pattern), PREFIX "*.%016jx.??????", hash_of(mountpoint));
    if (glob(pattern, GLOB_NOSORT, NULL, &files) != 0)
        return;
    for (size_t i = 0; i < files.gl_pathc; i++)
        read_file(files.gl_pathv[i], found, ctx);
    globfree(&files);
}
