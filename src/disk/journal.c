/* SPDX-License-Identifier: MIT */
#include "disk/journal.h"

#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "disk/file.h"

enum journal_state journal_state_of(const char *dir)
{
    struct statfs fs;
    struct stat st;
    char path[PATH_MAX], device[PATH_MAX], task[16] = "";
    if (statfs(dir, &fs) < 0 || stat(dir, &st) < 0)
        return JOURNAL_UNKNOWN;
    if (fs.f_type != EXT4_SUPER_MAGIC)
        return JOURNAL_NOT_MISSING;
    snprintf(path, sizeof(path), "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    if (!realpath(path, device))
        return JOURNAL_UNKNOWN;
    snprintf(path, sizeof(path), "/sys/fs/ext4/%.*s/journal_task", NAME_MAX, basename(device));
    if (file_load(path, task, sizeof(task) - 1) <= 0)
        return JOURNAL_UNKNOWN;
    return strcmp(task, "<none>\n") == 0 ? JOURNAL_MISSING : JOURNAL_NOT_MISSING;
}
