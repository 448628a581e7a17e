/* SPDX-License-Identifier: MIT */
/*
 * fleet.h - the store's interface for volumes, credentials and clients.
 *
 * A *volume* is a directory whose tree is closed, and has quotas (tables/volumes.h). A *credential*
 * lets a client use one. The client keeps a *replica*: an ordinary store whose root is the volume.
 *
 *     member   store_copy_volume()            ->   store_install()   client
 *              store_options.volume_changed   ->   store_redo()
 *
 * Threads and errors are as for the queries of store.h. All of this needs LEVEL_VOLUMES; below it
 * there are no volumes.
 */
#ifndef RAFTFS_STORE_FLEET_H
#define RAFTFS_STORE_FLEET_H

#include "base/file.h"
#include "store/store.h"

enum {
    STORE_MAX_VOLUMES = 10000,
    STORE_VOLUME_FIRST_FILES = 10000, /* that a directory may have when it becomes a volume */
    STORE_DEFAULT_QUOTA_BYTES = 1 << 30,
    STORE_DEFAULT_QUOTA_FILES = 100000,
    STORE_MAX_CREDENTIALS = 10000,
    STORE_SECRET_BYTES = 32,
    STORE_CREDENTIAL_RESULTS = 256, /* as STORE_MAX_RESULTS, for a client's session */
};

#define STORE_MAX_QUOTA ((uint64_t)1 << 60)

struct store_volume {
    uint32_t id;    /* never reused */
    uint64_t root;  /* its directory */
    uint64_t bytes; /* sizes of files and symlinks, names and values of extended attributes */
    uint64_t files; /* names below the root, and files without a name */
    uint64_t quota_bytes;
    uint64_t quota_files;
    uint64_t changed;     /* the index of its last change */
    uint64_t stamp;       /* of that entry; 0 below LEVEL_VOLUME_STAMPS, so also in a replica */
    uint64_t marks;       /* files that are being rewritten */
    uint64_t credentials; /* that name it; 0 in a replica */
    bool any_symlinks;    /* clients may make links that lead out of it; false in a replica */
};

int store_get_volume(struct store *store, uint32_t id, struct store_volume *volume); /* -ENOENT */

/* The volume that the inode is in, or whose root it is. -ENOENT: there is none. */
int store_volume_of(struct store *store, uint64_t ino, struct store_volume *volume);

/* In order of creation. `path` leads from the mount's root, and has no leading slash. */
typedef void store_volume_fn(void *ctx, const struct store_volume *volume, const char *path);
int store_list_volumes(struct store *store, store_volume_fn *each, void *ctx);

/* ---- Credentials ---- */

struct store_credential {
    uint64_t id; /* stands where a member has its incarnation: in sessions, events and locks */
    uint32_t volume;
    bool writes;
    char name[STORE_CREDENTIAL_NAME_BYTES + 1];
    uint8_t secret[STORE_SECRET_BYTES];
};

/*
 * An ID is a 32-bit number within this pattern, placed so that store_writer() keeps all of it. A
 * member's random incarnation has the pattern once in 2^32.
 */
enum { STORE_CREDENTIAL_SHIFT = 25 };
#define STORE_CREDENTIAL_TAG UINT64_C(0x5400000000c11e47)

static inline bool store_is_credential(uint64_t node)
{
    return (node & ~((uint64_t)UINT32_MAX << STORE_CREDENTIAL_SHIFT)) == STORE_CREDENTIAL_TAG;
}

/* The ID, if store_writer() tells of a credential. A member's may look like one: try those first.
 */
static inline uint64_t store_credential_of_writer(uint64_t writer)
{
    return writer << STORE_CREDENTIAL_SHIFT |
           (STORE_CREDENTIAL_TAG & ((1 << STORE_CREDENTIAL_SHIFT) - 1));
}

/* Letters, digits and "._-", starting with a letter or digit. */
bool store_is_credential_name(const char *name, size_t bytes);

typedef void store_credential_fn(void *ctx, const struct store_credential *credential);
int store_list_credentials(struct store *store, store_credential_fn *each, void *ctx); /* by name */

/* "" if there is none with this ID, or none any more. */
int store_credential_name(struct store *store, uint64_t id,
                          char name[STORE_CREDENTIAL_NAME_BYTES + 1]);

/*
 * A credential that writes may open a session: SESSION with its ID as the incarnation. That gives
 * -EPERM for any other, and -ESTALE with the current boot in result->offset. The rules confine the
 * session's commands to the volume (apply/confine.h), and every member gets their output.
 *
 * As store_find_lock() for such a command; -ESTALE if the client may not lock that file.
 */
int store_find_volume_lock(struct store *store, uint32_t id, const struct command *lock,
                           struct store_lock *found);

/* ---- Feeding a replica ---- */

/*
 * Writes a file for store_install() that holds the volume as of *index, and nothing else. It is not
 * synced. Waits for the disk; any number of threads. -ENOENT; -ECANCELED once *cancel is set;
 * -ENOSPC, -EIO, -EUCLEAN. After an error there is no file.
 */
int store_copy_volume(struct store *store, uint32_t id, const char *path, const atomic_bool *cancel,
                      uint64_t *index);

/* About how large that file would be. */
uint64_t store_copy_bytes(struct store *store, const struct store_volume *volume);

/*
 * Copies only borrow their disk space (base/space.h). Their owner says how much they have, and
 * store_disk_space() is disk_space() with that much more free. store_recall_space() asks for it
 * back; store_space_was_recalled() is then true once. Any thread; none waits.
 */
void store_lend_space(struct store *store, uint64_t bytes);
struct disk_space store_disk_space(const struct store *store, const char *path);
void store_recall_space(struct store *store);
bool store_space_was_recalled(struct store *store);

/* An entry has changed a volume that has credentials. It is the same on all members. */
struct store_volume_change {
    uint32_t volume;
    uint64_t previous; /* a replica needs this one next if previous <= its index < index */
    uint64_t index;
    uint64_t previous_stamp; /* as store_volume.stamp, before and afterwards */
    uint64_t stamp;
    uint64_t marks;     /* as store_volume.marks, afterwards */
    struct buf *record; /* borrowed. NULL: it would be too large, so replicas need a copy */
};

bool store_is_replica(const struct store *store); /* store_options.replica; cheap */

/*
 * Names a volume's state by its last change. A cluster that has gone back uses the same indexes
 * again, but at another time. A stamp of 0 is unknown.
 */
struct store_volume_state {
    uint64_t changed;
    uint64_t stamp;
};

/* 1 if the cluster has lost the change with this stamp (tables/downtimes.h), else 0 or an error. */
int store_has_lost(struct store *store, uint64_t stamp);

/* That of a replica. -ENOENT: it is empty. */
int store_replica_state(struct store *store, struct store_volume_state *state);

/*
 * As store_apply(), on a replica, whose applied index becomes that of the last record. Those that
 * it has already are skipped. Only `events` counts in the results. Changes by the credential `self`
 * are store_change.local; 0: none are. -EBADMSG: a record does not fit, so it needs a copy.
 */
int store_redo(struct store *store, struct buf *const *records, uint32_t count, uint64_t self,
               struct store_result *results);

/*
 * From now on, a file that another node starts to rewrite keeps its previous value until the end:
 * its changes are *withheld* (replica/withhold.h). Before the thread that applies starts.
 */
void store_keep_previous(struct store *store);

bool store_may_withhold(const struct store *store); /* cheap */

/* Shows a withheld file as members do, or all with STORE_ANY_INO. Otherwise as store_redo(). */
int store_reveal(struct store *store, uint64_t ino, struct store_result *result);

/*
 * As store_redo() after store_keep_previous(), on a copy that is not installed yet. A copy has no
 * previous values of its marked files: *marks is how many are left. An error spoils the file.
 */
int store_redo_on_copy(const char *path, struct buf *const *records, uint32_t count, uint64_t self,
                       uint64_t *marks);

#endif
