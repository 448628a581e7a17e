/* SPDX-License-Identifier: MIT */
/*
 * mount_records.h - keeps this driver's directory kubernetes/.mounts/MEMBER@NODE equal to its mount
 * table.
 *
 * The directory has a *mount record* for each volume that is bound on this host: a file that holds
 * a target. One file for each, since a full disk still allows a removal. Binds of an earlier, dead
 * mount do not count, as nothing can write through them. A lock or an ephemeral file would end with
 * the driver, unlike its binds.
 *
 * A publish writes the record before it binds (in_use.h). A thread does all else, so unpublishing
 * never waits for a quorum. It compares records and table when the table changes, and every few
 * seconds, since a write may have failed or --restore may have brought old records back.
 *
 * That thread must not remove a record whose bind is about to appear. So a publish announces its
 * *intent*, writes the record, binds, and ends the intent. The thread reads records, intents and
 * table in that order, and changes a record only if its revision is still the same. That also stops
 * a change that has timed out, or a killed driver's, from taking effect late.
 *
 * Any thread.
 */
#ifndef RAFTFS_CSI_MOUNT_RECORDS_H
#define RAFTFS_CSI_MOUNT_RECORDS_H

#include "base/list.h"
#include "csi/claim_paths.h"
#include "csi/volume.h"

/* Ends the text of a record if all of the host's binds are read-only. */
#define MOUNT_RECORD_READ_ONLY " (read-only)"

constexpr uint64_t MOUNT_RECORD_ANY_REVISION = UINT64_MAX;

enum {
    MOUNT_RECORD_DIR_BYTES = sizeof(CLAIM_MOUNTS "/") + NAME_MAX,
    MOUNT_RECORD_PATH_BYTES = MOUNT_RECORD_DIR_BYTES + 1 + NAME_MAX,
};

struct bind {
    char name[NAME_MAX + 1]; /* its record's */
    char target[PATH_MAX];
    bool is_read_only;
    bool is_intent; /* it is not in the table yet */
};

struct intent {
    struct list_link link;
    struct bind bind;
};

/* Starts the thread. Once, before the first call. `node` must last. */
void mount_records_start(const char *node);

/* False for a driver that cannot mount: it sees no pod's bind, and may have another's name. */
bool mount_records_are_kept(void);

const char *mount_records_node(void);
void mount_records_directory(const struct facts *status, char dir[MOUNT_RECORD_DIR_BYTES]);

/* NAME for the claim kubernetes/NAME, and .apps%2Fweb for the static volume apps/web. */
void mount_records_name(const char *id, char name[NAME_MAX + 1]);

/* The bind that the volume's record should name, or else an intent. If neither, its name is "". */
bool mount_records_find_bind(const struct volume *volume, struct bind *out, struct reply *reply);

/* `intent` must last until its end. */
void mount_records_begin_intent(struct intent *intent);
void mount_records_end_intent(struct intent *intent);

/* Creates kubernetes/.mounts, unless it exists. */
bool mount_records_prepare(const struct volume *volume, struct reply *reply);

/* Adds the lines that write the record, if it still has this revision. 0: if it is absent. */
void mount_records_add_put(struct txn_script *script, const char *dir, const struct bind *bind,
                           uint64_t revision);

#endif
