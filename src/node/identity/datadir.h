/* SPDX-License-Identifier: MIT */
/*
 * datadir.h - whose data directory this is.
 *
 * DIR/identity is a text file, replaced whole (written aside, synced, renamed, directory synced):
 *
 *     raftfs 1
 *     name node1
 *     address 127.0.0.1:8001
 *     cluster 91c3a0f3d2b14e57
 *     incarnation 5be0c7e1f7a6a0b2
 *     state member
 *     boot 1766079210123456
 *     peers 127.0.0.1:8002,127.0.0.1:8003
 *
 * The incarnation is drawn when the directory is made, and identifies the member in messages,
 * configurations, log and store: a wiped node that comes back under its old name is somebody else.
 * state is `founding` until the log of a new cluster is durable, `joining` until a configuration
 * that holds this node has been applied, `member` from then on, and `removed` once the cluster has
 * done without this node: that is for ever. A joining directory never starts a cluster. boot is
 * the number of the last start. Each is above all earlier ones: the time in microseconds, or one
 * more than the last. A session is one start's, and a later start ends the earlier one's. peers,
 * which may be missing, are the other members: what log and store know, for when neither can be
 * read. In a founding directory it is the member that has claimed this node for an existing cluster
 * (belonging.c): that directory can only join.
 *
 * An incarnation that knows its cluster may have voted, so it never gets a second log. The
 * exception is one that has just started over: DIR/unmade names it until its log and store exist.
 *
 * DIR/lock is locked (flock) for as long as a daemon uses the directory. One thread at a time.
 */
#ifndef RAFTFS_NODE_IDENTITY_DATADIR_H
#define RAFTFS_NODE_IDENTITY_DATADIR_H

#include <stdbool.h>
#include <stdint.h>

#include "raft/net/net.h"

enum datadir_state { DATADIR_FOUNDING = 1, DATADIR_JOINING, DATADIR_MEMBER, DATADIR_REMOVED };

enum {
    DATADIR_WHY_BYTES = 512,
    DATADIR_PATH_BYTES = 4096,
    DATADIR_PEERS_BYTES = RAFT_MAX_MEMBERS * RAFT_ADDRESS_BYTES,
};

struct datadir {
    char *path;
    int lock_fd;
    bool fresh; /* made just now, or founding was never finished */
    enum datadir_state state;
    uint64_t boot;  /* the last start that may have opened a session, as on file; 0: none */
    uint64_t start; /* this one; see datadir_record_boot_id() */
    struct raft_net_identity identity;
    char peers[DATADIR_PEERS_BYTES]; /* addresses with commas between them */
};

/*
 * Locks the directory, making it if need be, and reads whose it is; an empty one becomes `name`'s,
 * founding or joining. 0, or a negative errno with a line in `why`: -EBUSY
 * (another daemon), -EEXIST (another node's, or claimed), -EUCLEAN (not readable as an identity),
 * -EPROTO (a newer format), -EIDRM (removed from its cluster).
 */
int datadir_open(struct datadir *dir, const char *path, const char *name, const char *address,
                 bool joining, char why[DATADIR_WHY_BYTES]);

/* The same of a directory that must be some node's: `name`'s, or anybody's if that is empty. */
int datadir_open_existing(struct datadir *dir, const char *path, const char *name,
                          char why[DATADIR_WHY_BYTES]);

/*
 * The same of an empty directory that becomes `name`'s: a member of a new cluster, once it is
 * saved. -ENOTEMPTY: it is not.
 */
int datadir_open_empty(struct datadir *dir, const char *path, const char *name, const char *address,
                       char why[DATADIR_WHY_BYTES]);

/*
 * The same in a restart in place: the directory is locked already, and the boot goes on. With a
 * lock_fd of -1 it only checks the identity.
 */
int datadir_continue(struct datadir *dir, const char *path, const char *name, int lock_fd,
                     uint64_t boot, char why[DATADIR_WHY_BYTES]);
void datadir_close(struct datadir *dir);

/* False: its next start is the first as a member, such as of a new or a restored directory. */
bool datadir_has_run(const char *path);

/* Whose directory that is; false: nobody's, or of one that was removed from its cluster. */
bool datadir_owner(const char *path, char name[RAFT_NAME_BYTES]);

/* The other members that it knows; "" if it is new. An error is as for datadir_open(). */
int datadir_peers(const char *path, char peers[DATADIR_PEERS_BYTES], char why[DATADIR_WHY_BYTES]);

/* Its cluster; 0 if it has none, or cannot be read. */
uint64_t datadir_cluster(const char *path);

/*
 * Puts this start on file: before it opens a session, but after the other members have greeted this
 * node. They may know a later start than the directory does, and this would hide it.
 */
int datadir_record_boot_id(struct datadir *dir);

/* Puts dir->state and dir->identity on disk. 0 or a negative errno. */
int datadir_save(const struct datadir *dir);
int datadir_save_or_explain(const struct datadir *dir, char why[DATADIR_WHY_BYTES]);

/* Removes what an unfinished founding left: DIR/log and DIR/store.db. */
int datadir_clear(const struct datadir *dir);

/* Removes all that was made since datadir_open_empty(), so that it succeeds again. As above. */
int datadir_empty_again(const struct datadir *dir);

/* A number for a new incarnation, never 0; or 0 if the system has no random numbers. */
uint64_t datadir_draw(void);

/*
 * Sets log, store and a copy of the identity aside as DIR/LABEL-N, which it names in `aside`, and
 * makes the directory a joining one of the same node, with this incarnation of this cluster. Cut
 * short, it can be done again. 0 or a negative errno.
 */
int datadir_start_over(struct datadir *dir, uint64_t incarnation, uint64_t cluster,
                       const char *label, char aside[DATADIR_PATH_BYTES]);

/* Removes DIR/LABEL-1, -2 and so on, up to the first that is missing. 0 or a negative errno. */
int datadir_remove_asides(const struct datadir *dir, const char *label);

/* Whether log and store are yet to be made: this incarnation has never used any. */
bool datadir_is_unmade(const struct datadir *dir);

/* They are made, and about to be used. 0 or a negative errno. */
int datadir_note_made(const struct datadir *dir);

#endif
