/* SPDX-License-Identifier: MIT */
/*
 * backup_reader.h - one path of a backup or snapshot file, as the wanted entries of deploy.h.
 *
 * A child raftfs checks and reads the file (formats/snapshot_files.h). It dies with this process,
 * and neither writes any file, so not even SIGKILL leaves something behind.
 *
 * The main thread: the kernel kills the child when the thread that started it ends.
 */
#ifndef RAFTFS_CTL_BACKUP_READER_H
#define RAFTFS_CTL_BACKUP_READER_H

#include <stdio.h>
#include <sys/types.h>

#include "base/array.h"
#include "ctl/deploy/deploy.h"

struct source_volume {
    const char *key;
    struct deploy_volume settings;
};

/* All zero at first. It owns all that it points to. */
struct backup_reader {
    /* The directories above the path, then the path and all below it; sorted by their keys. */
    struct deploy_entry *entries;
    size_t count;
    struct array volumes; /* a source_volume for each of the backup; entries point to these */
    const char *cluster;  /* as in .status; NULL: unknown */
    const char *time;     /* of its last change; likewise */
    const char *journal;  /* if the path is a file: the key of a journal that it needs, or NULL */
    struct deploy_reader contents;

    pid_t child;
    FILE *answers;
    struct array owned; /* pointers */
};

/*
 * `key` is normalized. If the backup lacks it, so do the entries. Returns an exit status, and has
 * reported a failure. Close it either way.
 */
int backup_reader_open(struct backup_reader *reader, const char *command, const char *file,
                       const char *key);
void backup_reader_close(struct backup_reader *reader);

/* NULL: there is none. */
struct deploy_entry *backup_reader_find(const struct backup_reader *reader, const char *key);

#endif
