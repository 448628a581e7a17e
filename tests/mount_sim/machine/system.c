/* SPDX-License-Identifier: MIT */
#include "machine/system.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <sys/random.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/rare.h"
#include "disk/file.h"
#include "machine/fiber.h"
#include "machine/random.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

#define DISK_BYTES (UINT64_C(64) << 30)

/* ---- The user is root ---- */

WRAP(uid_t, getuid, void)
{
    return 0;
}

WRAP(uid_t, geteuid, void)
{
    return 0;
}

WRAP(gid_t, getgid, void)
{
    return 0;
}

WRAP(gid_t, getegid, void)
{
    return 0;
}

/* ---- Chance ---- */

static unsigned rare_one_in[RARE_PATHS];

void system_choose_rare_paths(void)
{
    for (unsigned path = 0; path < RARE_PATHS; path++)
        rare_one_in[path] = RANDOM_ONE_OF("rare paths", path, 0, 0, 10, 2);
    rare_one_in[RARE_PRUNE] = 0; /* it would ask the host's kernel */
}

WRAP(bool, rare, enum rare_path path)
{
    return random_chance("rare", (uint64_t)(fiber_node() + 1) * RARE_PATHS + path,
                         rare_one_in[path]);
}

WRAP(ssize_t, getrandom, void *out, size_t bytes, unsigned flags)
{
    (void)flags;
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)out)[i] = (uint8_t)random_below("getrandom", (uint64_t)fiber_node(), 256);
    return (ssize_t)bytes;
}

/* ---- The disk ---- */

WRAP(struct disk_space, disk_space, const char *path)
{
    (void)path;
    return (struct disk_space){.total_bytes = DISK_BYTES, .free_bytes = DISK_BYTES / 2};
}

WRAP(int, fallocate64, int fd, int mode, off_t offset, off_t bytes)
{
    (void)fd;
    (void)mode;
    (void)offset;
    (void)bytes;
    return 0;
}

/* All is cached, on any file system, unless a rare path says otherwise. */
WRAP(ssize_t, preadv64v2, int fd, const struct iovec *parts, int count, off_t offset, int flags)
{
    (void)flags;
    return preadv(fd, parts, count, offset);
}

/* These two are not wrapped but replaced, since SQLite calls them too. */
int fsync(int fd)
{
    (void)fd;
    return 0;
}

int fdatasync(int fd)
{
    (void)fd;
    return 0;
}

/* SQLite's fcntl(2). The process from which a schedule is forked would keep its locks. */
static int grant_lock(int fd, int command, ...)
{
    (void)fd;
    va_list args;
    va_start(args, command);
    if (command == F_GETLK)
        va_arg(args, struct flock *)->l_type = F_UNLCK;
    va_end(args);
    return 0;
}

void system_init(void)
{
    /* A fiber may wait within SQLite, whose own mutexes would then stop the only thread. */
    if (sqlite3_config(SQLITE_CONFIG_SINGLETHREAD) != SQLITE_OK ||
        sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0) != SQLITE_OK)
        fail("simulator: SQLite cannot be configured");
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    vfs->xSetSystemCall(vfs, "fcntl", (sqlite3_syscall_ptr)grant_lock);
}
