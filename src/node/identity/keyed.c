/* SPDX-License-Identifier: MIT */
#include "node/identity/keyed.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/report.h"

static FILE *open_record(const char *data_dir, const char *mode)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/keyed", data_dir);
    return fopen(path, mode);
}

bool keyed_lookup(const char *data_dir, char key_file[PATH_MAX])
{
    FILE *file = open_record(data_dir, "re");
    if (!file)
        return false;
    size_t bytes = fread(key_file, 1, PATH_MAX - 1, file);
    key_file[bytes && key_file[bytes - 1] == '\n' ? bytes - 1 : bytes] = '\0';
    fclose(file);
    return true;
}

void keyed_record(const char *data_dir, struct keyring *keyring)
{
    char recorded[PATH_MAX];
    const char *key_file = keyring_path(keyring);
    if (!key_file || keyring_left_open(keyring) ||
        (keyed_lookup(data_dir, recorded) && strcmp(recorded, key_file) == 0))
        return;
    FILE *file = open_record(data_dir, "we");
    bool written = file && fprintf(file, "%s\n", key_file) > 0 && fflush(file) == 0;
    if (written)
        file_sync(fileno(file), data_dir);
    int status = written ? file_sync_dir(data_dir) : -errno;
    if (file)
        fclose(file);
    if (status < 0)
        report_warn("cannot write %s/keyed: %s; a later start without -key may not be reported",
                    data_dir, strerror(-status));
}
