/* SPDX-License-Identifier: MIT */
#include "disk/keep_free.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/number.h"

enum { MOST_OWED_BYTES = 16 << 20 };

static struct keep_free kept;
static const char *dir;
static _Atomic uint64_t occupied_bytes;
static _Atomic uint64_t recent_bytes; /* admitted, and perhaps not yet in store.db */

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

void keep_free_measure(void)
{
    recent_bytes /= 2;
    if (keep_free_is_on())
        occupied_bytes = size_of(AT_FDCWD, dir);
}

bool keep_free_is_low(uint64_t more_bytes)
{
    struct statvfs disk;
    if (!keep_free_is_on() || statvfs(dir, &disk) < 0 || disk.f_blocks == 0)
        return false;
    uint64_t share_bytes = (uint64_t)((double)disk.f_blocks * kept.percent / 100) * disk.f_frsize;
    uint64_t owed_bytes = min_of(recent_bytes, MOST_OWED_BYTES);
    return excess_of((uint64_t)disk.f_bavail * disk.f_frsize, owed_bytes + more_bytes) <
           min_of(kept.bytes + share_bytes, occupied_bytes + more_bytes);
}

bool keep_free_admit(uint64_t bytes)
{
    if (keep_free_is_low(0))
        return false;
    occupied_bytes += bytes;
    recent_bytes += bytes;
    return true;
}
