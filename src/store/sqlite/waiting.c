/* SPDX-License-Identifier: MIT */
#include "store/sqlite/waiting.h"

#include <errno.h>
#include <linux/magic.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/rare.h"

static thread_local bool never_waits;
static thread_local _Atomic(uint64_t) *published_us;

void waiting_forbid(bool on)
{
    never_waits = on;
}

bool waiting_is_allowed(void)
{
    return !never_waits;
}

void waiting_publish(_Atomic(uint64_t) *since_us)
{
    published_us = since_us;
}

void waiting_excuse(void)
{
    if (published_us)
        *published_us = 0;
}

static bool is_in_memory(int fd)
{
    struct statfs fs;
    return fstatfs(fd, &fs) == 0 && fs.f_type == TMPFS_MAGIC;
}

/*
 * Some filesystems, such as overlayfs, cannot tell whether a page is cached: there every page
 * counts as uncached. All of tmpfs is cached. Linux 5.9 and 5.10 may return 0 before the end of the
 * file (readv(2), BUGS), so only a read that may wait can tell the end. SQLite itself continues a
 * partial read.
 */
static ssize_t read_at(int fd, void *out, size_t bytes, off_t offset)
{
    struct iovec to = {.iov_base = out, .iov_len = bytes};
    if (published_us)
        *published_us = clock_mono_us();
    if (!never_waits)
        return pread(fd, out, bytes, offset);
    if (rare(RARE_UNCACHED_PAGE)) {
        errno = EAGAIN;
        return -1;
    }
    ssize_t got = preadv2(fd, &to, 1, offset, RWF_NOWAIT);
    if (got > 0 || (got < 0 && errno != EOPNOTSUPP))
        return got;
    if (got < 0 && is_in_memory(fd))
        return pread(fd, out, bytes, offset);
    errno = EAGAIN;
    return -1;
}

/* Which of the two it calls depends on how SQLite was built. */
int waiting_watch_reads(sqlite3_vfs *system)
{
    static const char *const names[] = {"pread64", "pread"};
    for (int i = 0; system->iVersion >= 3 && i < 2; i++)
        if (system->xGetSystemCall(system, names[i]))
            return system->xSetSystemCall(system, names[i], (sqlite3_syscall_ptr)read_at);
    return SQLITE_ERROR;
}
