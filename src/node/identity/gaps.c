/* SPDX-License-Identifier: MIT */
#include "node/identity/gaps.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "disk/file.h"

static uint32_t checksum(const struct gaps *gaps)
{
    return crc32c(0, gaps, offsetof(struct gaps, crc));
}

int gaps_load(struct gaps *gaps, const char *data_dir, uint64_t incarnation)
{
    char path[PATH_MAX];
    file_join(data_dir, "gaps", path);
    ssize_t bytes = file_load(path, gaps, sizeof(*gaps));
    if (bytes != sizeof(*gaps) || gaps->crc != checksum(gaps) || gaps->incarnation != incarnation)
        *gaps = (struct gaps){.incarnation = incarnation};
    return bytes < 0 && bytes != -ENOENT ? (int)bytes : 0;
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
    char path[PATH_MAX];
    file_join(data_dir, "gaps", path);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    if (file_write_all(fd, gaps, sizeof(*gaps)) == 0)
        file_sync(fd, data_dir);
    close(fd);
}
