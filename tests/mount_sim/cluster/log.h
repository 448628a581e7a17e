/* SPDX-License-Identifier: MIT */
/*
 * log.h - the one ordered log that stands for Raft, as the oracle reads it.
 *
 * It has only committed entries. A command that was sent again may have several; the store applies
 * only the first.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_LOG_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_LOG_H

#include "machine/daemon.h"
#include "raft/log/log.h"
#include "store/apply/command.h"

struct log_entry {
    struct raft_entry raft;
    int node;               /* that has proposed it; -1: it is no command */
    struct command command; /* decoded */
    uint32_t groups[COMMAND_MAX_GROUPS];
    /*
     * When this copy left its node. For a term's first entry, since when its leader believes that
     * it leads: one that is deposed and soon elected again is not told of it.
     */
    uint64_t proposed_us;
    uint64_t committed_us;
    uint64_t applied_us[NODES]; /* when its loop learnt that, also by a snapshot; or NEVER */

    /* From the first node that has applied it. */
    bool has_result;
    int status;
    bool is_replayed;     /* an earlier entry has this command */
    bool is_void;         /* for that reason, or because its node had given it up */
    uint64_t ended_lease; /* of any session: its number, or STORE_LAPSED; 0: none has */
};

uint64_t log_last_index(void);

/* From 1 to that index. */
const struct log_entry *log_entry(uint64_t index);

/* Since when the leader of the entry's term believes that it leads. */
uint64_t log_led_from_us(const struct log_entry *entry);

/* Its operation without COMMAND_; for DELEGATE its mode, such as TAKE or RECALL. */
const char *command_name(const struct command *command);

/* ---- For cluster/ alone ---- */

/* Begins anew, with the configuration of all nodes at this feature level. */
void log_init(unsigned level);
void log_append_config(unsigned level, uint64_t term);

/* The log takes the payload's reference. `node` is -1 unless it is a command. */
void log_append(const struct raft_entry *entry, int node, uint64_t proposed_us);

#endif
