/* SPDX-License-Identifier: MIT */
/*
 * fleet.h - reading and writing the special files of fuse/special/fleet_file.h.
 *
 * Functions that return an int return an exit status, and have reported a failure. `what` names the
 * action, for that message.
 */
#ifndef RAFTFS_CTL_FLEET_H
#define RAFTFS_CTL_FLEET_H

#include <stdint.h>
#include <sys/types.h>

#include "base/text.h"
#include "ctl/ctl.h"

#define FLEET_CLIENTS ".raft/clients"
#define FLEET_VOLUMES ".raft/volumes"

enum { FLEET_TEXT_BYTES = 512 };

int fleet_open(const struct ctl *ctl, const char *name, int flags, const char *what, int *fd);

/* If the daemon gives a reason for a refusal, that is left to the caller to report. */
int fleet_request(int fd, const char *line, const char *what, char reason[FLEET_TEXT_BYTES]);

/* The same, but it returns 0 or an errno, and reports nothing. */
int fleet_write(int fd, const char *line, char reason[FLEET_TEXT_BYTES]);

/* Prints a table, or a JSON array. `print` gets each line without its newline. */
int fleet_list(const struct ctl *ctl, const char *name, const char *heading,
               void (*print)(const struct ctl *ctl, char *line));

/* The value of the line's word KEY=N, or 0. */
uint64_t fleet_number(const char *line, const char *key);

/* ---- volumes.c ---- */

struct volume_dir {
    char path[CTL_PATH_BYTES]; /* with the mount point */
    dev_t device;
    uint64_t ino;
    int created; /* how many of its last names */
};

/* Warns if the volume is buffered, and has a credential that keeps it from buffering. */
void volume_warn_if_unbuffered(const struct ctl *ctl, const struct volume_dir *dir);

/* The key is taken apart in place. With `create`, as mkdir -p. */
int volume_dir_walk(const struct ctl *ctl, char *key, bool create, const char *what,
                    struct volume_dir *dir);

/* The same for a command's argument. */
int volume_dir_find(const struct ctl *ctl, char *path, bool create, const char *what,
                    struct volume_dir *dir);

/* Undoes `create`. */
void volume_dir_remove_created(struct volume_dir *dir);

#endif
