/* SPDX-License-Identifier: MIT */
/* feed_fixture.h - the harness's store as a member, and a client's replica of its volume "v". */
#ifndef RAFTFS_TESTS_STORE_FEED_FIXTURE_H
#define RAFTFS_TESTS_STORE_FEED_FIXTURE_H

#include "volume_fixture.h"

#include "base/array.h"

/* What a store's callbacks were told since feed_forget(). */
struct told {
    struct array changes; /* struct store_change */
    struct array ends;    /* struct store_rewrite_end, with values */
};

extern struct feed {
    uint64_t root; /* of the volume */
    uint32_t volume;
    uint64_t credential; /* "web1", which writes */
    unsigned credential_changes;
    struct array records; /* struct store_volume_change of all volumes, not replayed yet */
    struct told member, client;
    struct store *replica;
    char dir[96];  /* the replica's */
    char copy[96]; /* the file that was installed last */
    uint64_t open_on_client;
} feed;

int feed_setup(void **state);
int feed_teardown(void **state);
void feed_forget(void);

/* The secret is made from the name. */
int add_credential(const char *name, uint64_t root, bool writes);
int remove_credential(const char *name);
uint64_t credential_id(const char *name);

void feed_install_copy(void);

/* The volume's next record, as a new reference; NULL if there is none. */
struct buf *feed_take_record(void);

/* The replica must have exactly the volume's rows. */
void check_replica(void);

#endif
