/* SPDX-License-Identifier: MIT */
#include "node/identity/gaps.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/file.h"

static int open_file(const char *data_dir, int flags)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/gaps", data_dir);
    return open(path, flags | O_CLOEXEC, 0600);
}

static uint32_t checksum(const struct gaps *gaps)
{
    return crc32c(0, gaps, offsetof(struct gaps, crc));
}

int gaps_load(struct gaps *gaps, const char *data_dir, uint64_t incarnation)
{
    int fd = open_file(data_dir, O_RDONLY);
    ssize_t bytes = fd < 0 ? -1 : read(fd, gaps, sizeof(*gaps));
    int status = bytes < 0 && errno != ENOENT ? -errno : 0;
    if (bytes != sizeof(*gaps) || gaps->crc != checksum(gaps) || gaps->incarnation != incarnation)
        *gaps = (struct gaps){.incarnation = incarnation};
    if (fd >= 0)
        close(fd);
    return status;
}

void gaps_add(struct gaps *gaps, uint64_t previous_boot_id, uint64_t boot_id)
{
    uint32_t slot = gaps->added++ % GAPS_KEPT;
    gaps->ring[slot].after = previous_boot_id;
    gaps->ring[slot].before = boot_id;
    gaps->crc = checksum(gaps);
}

bool gaps_contain(const struct gaps *gaps, uint64_t boot_id)
{
    for (unsigned i = 0; i < GAPS_KEPT; i++)
        if (gaps->ring[i].after < boot_id && boot_id < gaps->ring[i].before)
            return true;
    return false;
}

void gaps_save(const struct gaps *gaps, const char *data_dir)
{
    int fd = open_file(data_dir, O_WRONLY | O_CREAT);
    if (fd < 0)
        return;
    if (write(fd, gaps, sizeof(*gaps)) == sizeof(*gaps))
        file_sync(fd, data_dir);
    close(fd);
}
