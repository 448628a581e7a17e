/* SPDX-License-Identifier: MIT */
/*
 * volumes.h - the store's interface for volumes, credentials and clients.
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
#ifndef RAFTFS_STORE_VOLUMES_H
#define RAFTFS_STORE_VOLUMES_H

#include "disk/file.h"
#include "store/store.h"

int store_get_volume(struct store *store, uint32_t id, struct store_volume *volume); /* -ENOENT */

/* The volume that the inode is in, or whose root it is. -ENOENT: there is none. */
int store_volume_of(struct store *store, uint64_t ino, struct store_volume *volume);

/* Changes after any volume's `is_cached` has. While it is 0, none is cached. Cheap. */
uint32_t store_cached_version(const struct store *store);

/* In order of creation. `path` leads from the mount's root, and has no leading slash. */
typedef void store_volume_fn(void *ctx, const struct store_volume *volume, const char *path);
int store_list_volumes(struct store *store, store_volume_fn *each, void *ctx);

/* ---- Credentials ---- */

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
 * Copies only borrow their disk space (disk/space.h). Their owner says how much they have, and
 * store_disk_space() is disk_space() with that much more free. store_recall_space() asks for it
 * back; store_space_was_recalled() is then true once. Any thread; none waits.
 */
void store_lend_space(struct store *store, uint64_t bytes);
struct disk_space store_disk_space(const struct store *store, const char *path);
void store_recall_space(struct store *store);
bool store_space_was_recalled(struct store *store);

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
 * its changes are withheld (replica/withhold.h). Before the thread that applies starts.
 */
void store_keep_previous(struct store *store);

bool store_may_withhold(const struct store *store); /* cheap */

/* Whether a name still shows this inode only because its new file is withheld. A query. */
int store_is_stand_in(struct store *store, uint64_t ino, bool *is_stand_in);

/* Shows a withheld file as members do, or all with STORE_ANY_INO. Otherwise as store_redo(). */
int store_reveal(struct store *store, uint64_t ino, struct store_result *result);

/*
 * As store_redo() after store_keep_previous(), on a copy that is not installed yet. A copy has no
 * previous values of its marked files: *marks is how many are left. An error spoils the file.
 */
int store_redo_on_copy(const char *path, struct buf *const *records, uint32_t count, uint64_t self,
                       uint64_t *marks);

#endif
