/* SPDX-License-Identifier: MIT */
#include "disk/keep_free.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/number.h"
#include "disk/file.h"

enum { MOST_OWED_BYTES = 16 << 20 };

static struct keep_free kept;
static const char *dir;
static _Atomic int64_t spare_bytes[KEEP_FREE_REST];
static atomic_bool is_reported[KEEP_FREE_REST];

/* At the last measurement. */
static _Atomic int64_t rest_bytes;   /* occupied, and not spare */
static _Atomic int64_t usable_bytes; /* free or spare */

static _Atomic uint64_t admitted_bytes; /* since then */
static _Atomic uint64_t recent_bytes;   /* admitted, and perhaps not yet in store.db */

void keep_free_init(struct keep_free option, const char *data_dir)
{
    kept = option;
    dir = data_dir;
    keep_free_measure();
}

bool keep_free_is_on(void)
{
    return kept.bytes > 0 || kept.percent > 0;
}

/* It sends no request to a mount, since the node's own may be in the directory. */
static uint64_t size_of(int parent, const char *name)
{
    struct statx st;
    uint64_t bytes = 0;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    for (struct dirent *entry; listing && (entry = readdir(listing));) {
        if (*entry->d_name == '.' ||
            statx(fd, entry->d_name, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_BASIC_STATS,
                  &st) < 0 ||
            (st.stx_attributes & STATX_ATTR_MOUNT_ROOT))
            continue;
        bytes += S_ISDIR(st.stx_mode) ? size_of(fd, entry->d_name)
                                      : st.stx_blocks * 512 / max_of(st.stx_nlink, 1);
    }
    if (listing)
        closedir(listing);
    else if (fd >= 0)
        close(fd);
    return bytes;
}

static int64_t spare_before(enum keep_free_part end)
{
    int64_t bytes = 0;
    for (unsigned part = 0; part < end; part++)
        bytes += spare_bytes[part];
    return bytes;
}

static int64_t free_bytes_of(const struct statvfs *disk)
{
    return (int64_t)(disk->f_bavail * disk->f_frsize);
}

void keep_free_measure(void)
{
    struct statvfs disk;
    recent_bytes /= 2;
    if (!keep_free_is_on())
        return;
    int64_t occupied = (int64_t)size_of(AT_FDCWD, dir), spare = spare_before(KEEP_FREE_REST);
    rest_bytes = occupied - spare;
    if (statvfs(dir, &disk) == 0)
        usable_bytes = free_bytes_of(&disk) + spare;
    admitted_bytes = 0;
}

void keep_free_set_spare(enum keep_free_part part, uint64_t bytes)
{
    spare_bytes[part] = (int64_t)bytes;
    if (atomic_exchange(&is_reported[part], true))
        return;
    rest_bytes -= (int64_t)bytes; /* they were there at the start, and have been measured */
    usable_bytes += (int64_t)bytes;
}

void keep_free_settle_spare(enum keep_free_part part, uint64_t bytes)
{
    uint64_t freed_bytes = excess_of((uint64_t)spare_bytes[part], bytes);
    if (freed_bytes && keep_free_is_low(freed_bytes + MOST_OWED_BYTES))
        disk_await_freed(dir, excess_of(freed_bytes + MOST_OWED_BYTES, keep_free_writable()));
    keep_free_set_spare(part, bytes);
}

int64_t keep_free_room(enum keep_free_part part)
{
    struct statvfs disk;
    if (!keep_free_is_on() || statvfs(dir, &disk) < 0 || disk.f_blocks == 0)
        return INT64_MAX;
    uint64_t share = (uint64_t)((double)disk.f_blocks * kept.percent / 100) * disk.f_frsize;
    int64_t spare = spare_before(KEEP_FREE_REST), freed = spare_before(part);
    /* Rewrites are admitted too, but take no space. */
    uint64_t taken = excess_of((uint64_t)usable_bytes, (uint64_t)(free_bytes_of(&disk) + spare));
    int64_t occupied = rest_bytes + (int64_t)min_of(admitted_bytes, taken) + spare - freed;
    int64_t free = free_bytes_of(&disk) + freed - (int64_t)min_of(recent_bytes, MOST_OWED_BYTES);
    int64_t by_option = free - (int64_t)(kept.bytes + share), by_size = (free - occupied) / 2;
    return by_option > by_size ? by_option : by_size;
}

bool keep_free_wants(enum keep_free_part part)
{
    return spare_bytes[part] > 0 && keep_free_room(part) < 0;
}

uint64_t keep_free_writable(void)
{
    int64_t room = keep_free_room(KEEP_FREE_REST);
    return room > 0 ? (uint64_t)room : 0;
}

bool keep_free_is_low(uint64_t more_bytes)
{
    return keep_free_room(KEEP_FREE_REST) < (int64_t)more_bytes;
}

bool keep_free_admit(uint64_t bytes)
{
    if (keep_free_is_low(0))
        return false;
    admitted_bytes += bytes;
    recent_bytes += bytes;
    return true;
}
