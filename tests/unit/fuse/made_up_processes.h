/* SPDX-License-Identifier: MIT */
/*
 * made_up_processes.h - a world of processes and open files that takes the place of /proc.
 *
 * It defines the functions of fuse/caller/process_source.h. Unlike /proc, it knows which open(2)
 * each descriptor came from, so a test can compare a rule's answer with the truth.
 */
#ifndef RAFTFS_TESTS_MADE_UP_PROCESSES_H
#define RAFTFS_TESTS_MADE_UP_PROCESSES_H

#include "base/array.h"
#include "fuse/caller/process_table.h"

enum { INIT = 1, DEVICE = 77, WORLD_PROCESSES = 1100, WORLD_FILES = 1100 };

/* One open(2). */
struct made_up_file {
    struct file_id id;
    int flags;
    pid_t opener;
};

struct made_up_process {
    bool exists;
    bool is_hidden;
    bool executes;
    bool runs;
    unsigned exit_polls; /* it is exiting, and is gone when it has been asked so often */
    pid_t parent;
    pid_t session;
    uid_t user;
    uint64_t started_us;
    struct array descriptors; /* of int, by number: an index into `files`, or -1 */
    struct array mappings;    /* likewise */
};

extern struct world {
    struct made_up_process processes[WORLD_PROCESSES]; /* by id */
    pid_t last_process;
    struct made_up_file files[WORLD_FILES];
    int file_count;
    uint64_t now_us;
    unsigned reads; /* of facts, and of descriptors one by one */
    unsigned comparisons;
} world;

/* Leaves only INIT. */
void world_reset(void);

pid_t world_fork(pid_t parent);
pid_t world_start_service(void); /* a child of INIT that leads a session */
void world_exit(pid_t process);  /* INIT adopts its children */

/* Returns the file. */
int world_open(pid_t process, uint64_t ino, int flags);

/* Another descriptor, as by dup(2) or over a socket. */
void world_give(pid_t process, int file);

void world_close(pid_t process, int file); /* all its descriptors of it */
void world_map(pid_t process, int file);

bool world_has(pid_t process, int file); /* a descriptor */
bool world_is_open(int file);
int world_file_at(pid_t process, int number); /* or -1 */

/* One that wants all files. */
struct process_table *world_table(void);

#endif
