/* SPDX-License-Identifier: MIT */
#include "node/identity/keyed.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/report.h"
#include "disk/file.h"

bool keyed_lookup(const char *data_dir, char key_file[PATH_MAX])
{
    char path[PATH_MAX];
    file_join(data_dir, "keyed", path);
    key_file[0] = '\0';
    FILE *file = fopen(path, "re");
    if (!file)
        return access(path, F_OK) == 0;
    size_t bytes = fread(key_file, 1, PATH_MAX - 1, file);
    key_file[bytes && key_file[bytes - 1] == '\n' ? bytes - 1 : bytes] = '\0';
    fclose(file);
    return true;
}

void keyed_record(const char *data_dir, struct keyring *keyring)
{
    char recorded[PATH_MAX], path[PATH_MAX];
    const char *key_file = keyring_path(keyring);
    if (!key_file || (keyed_lookup(data_dir, recorded) && strcmp(recorded, key_file) == 0))
        return;
    file_join(data_dir, "keyed", path);
    FILE *file = fopen(path, "we");
    bool written = file && fprintf(file, "%s\n", key_file) > 0 && fflush(file) == 0;
    if (written)
        file_sync(fileno(file), path);
    int status = written ? file_sync_dir(data_dir) : -errno;
    if (file)
        fclose(file);
    if (status < 0)
        report_warn("cannot write %s/keyed: %s; a later start without -key may create a new key",
                    data_dir, strerror(-status));
}
