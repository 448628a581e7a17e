/* SPDX-License-Identifier: MIT */
/* The file is one line: -addr, a space, and the numeric address. */
#include "node/identity/listened.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "disk/file.h"

enum { LINE_BYTES = 2 * RAFT_ADDRESS_BYTES + 1 };

bool listened_load(const char *data_dir, const char *address, char numeric[RAFT_ADDRESS_BYTES])
{
    char path[PATH_MAX], line[LINE_BYTES] = "";
    file_join(data_dir, "listened", path);
    ssize_t bytes = file_load(path, line, sizeof(line) - 1);
    char *space = strchr(line, ' ');
    if (bytes <= 0 || line[bytes - 1] != '\n' || !space)
        return false;
    *space = line[bytes - 1] = '\0';
    return strcmp(line, address) == 0 &&
           snprintf(numeric, RAFT_ADDRESS_BYTES, "%s", space + 1) < RAFT_ADDRESS_BYTES;
}

void listened_save(const char *data_dir, const char *address, const char *numeric)
{
    char path[PATH_MAX], line[LINE_BYTES], recorded[RAFT_ADDRESS_BYTES];
    if (strcmp(address, numeric) == 0 ||
        (listened_load(data_dir, address, recorded) && strcmp(recorded, numeric) == 0))
        return;
    file_join(data_dir, "listened", path);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    snprintf(line, sizeof(line), "%s %s\n", address, numeric);
    (void)file_write_all(fd, line, strlen(line));
    close(fd);
}
