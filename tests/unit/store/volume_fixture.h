/* SPDX-License-Identifier: MIT */
/* volume_fixture.h - volumes in the harness's store, and seeded random commands for them. */
#ifndef RAFTFS_TESTS_STORE_VOLUME_FIXTURE_H
#define RAFTFS_TESTS_STORE_VOLUME_FIXTURE_H

#include "harness.h"

#include "store/sqlite/sql.h"
#include "store/volumes.h"

#define ROOT STORE_ROOT_INO

int volume_setup(void **state); /* harness_setup() at the level of volumes */

/* The status of CREATE_VOLUME, SET_VOLUME or REMOVE_VOLUME. */
int do_volume(enum command_op op, uint64_t ino, uint64_t quota_bytes, uint64_t quota_files);
uint64_t new_dir(uint64_t parent, const char *name);
uint64_t new_volume(const char *name, uint64_t quota_bytes, uint64_t quota_files);
struct store_volume volume_of(uint64_t ino);

/* Each volume's totals must be those of a recount, and its tree closed. */
void check_volumes(void);

/* The first column of the first row, from the saved store in `dir`; 0 if there is none. */
uint64_t ask_store(const char *dir, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- Random commands ---- */

/* A session that sends them. */
struct sender {
    uint64_t session;
    uint64_t seq;
    uint64_t made; /* inodes */
    uint64_t claim;
};

struct sender open_sender(uint64_t incarnation, uint64_t boot);

/* Seals the command, numbers the inode that it makes, and applies it. */
int send_as(struct sender *sender, struct command c);

void random_seed(unsigned seed);
unsigned random_below(unsigned bound);

/* Commands name these inodes; send_as() adds those of its results. */
void random_remember(uint64_t ino);

/* Any change of the tree, often a valid one. Its pointers are valid until the next call. */
struct command random_command(struct sender *sender);

/* Also if it has a credential. */
int move_volume(uint64_t parent, const char *name, uint64_t new_parent, const char *new_name);

#endif
