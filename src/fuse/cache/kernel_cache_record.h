/* SPDX-License-Identifier: MIT */
/*
 * kernel_cache_record.h - which inodes, names and permissions the kernel may have cached.
 *
 * Each reply that gives the kernel an inode counts it and binds its name; FORGET removes the inode.
 * Names follow what the kernel does to its own cache, not what happens in the tree. So the names of
 * a removed inode can be invalidated without hitting its successor, a change can be compared with
 * the kernel's cached state, and everything can be invalidated when the whole tree is replaced.
 *
 * No lock of its own: the notifier's lock protects it.
 */
#ifndef RAFTFS_FUSE_KERNEL_CACHE_RECORD_H
#define RAFTFS_FUSE_KERNEL_CACHE_RECORD_H

#include <limits.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "formats/handover.h"
#include "fuse/cache/state.h"
#include "store/store.h"

/* By what the kernel checks permissions. */
struct kernel_access {
    uint32_t mode; /* 0: it has no attributes, and will ask */
    uint32_t uid;
    uint32_t gid;
    uint32_t has_xattrs; /* an access control list may be among them */
};

/* The mode and owner that it was given last, and those that it may still have
 * (permission_recheck.h). */
struct kernel_permissions {
    uint64_t disturbed_us;
    uint64_t revoked_index; /* of the last change that has outdated its cache
                               (permission_revocation.h) */
    uint32_t uid;
    uint32_t gid;
    uint32_t older_gid;   /* with has_older_group; UINT32_MAX: any of several */
    uint16_t mode;        /* 0: none yet */
    uint16_t older_modes; /* the union of their bits; 0: none */
    bool has_older_owner; /* or group */
    bool has_older_group; /* for chmod(2); it can end sooner */
    bool trusts_answer;   /* to end that, since the daemon cannot open the inode */
    bool is_unknown;      /* it may have any, as when an ACL that it has cached changes */
    bool had_xattrs;      /* at any time */
    bool is_answered;     /* while it was closed, and not disturbed since */
};

/* An inode's volume (cached_volumes.h). */
struct kernel_volume {
    uint32_t id;               /* of the last cached one that it was in; or 0 */
    uint32_t version;          /* of `is_cached`: store_cached_version() */
    uint64_t written_us;       /* another node changed its content */
    uint64_t outdated_us : 62; /* another node removed a cached name of it */
    bool has_link : 1;         /* it is a symbolic link, or the kernel has found one beneath it */
    bool is_cached : 1;
};

/* The name that the kernel may still have for a directory (moved_directories.h). */
struct kernel_move {
    uint64_t batch; /* of names, with which it is invalidated; 0: that is not queued */
    uint64_t dir;
    char text[];
};

/* When paths in a cached volume last changed. Volumes that share a slot repeat more walks. */
struct kernel_paths {
    uint64_t closed_us;        /* by new permissions */
    uint64_t outdated_us;      /* by the removal of any cached name */
    uint64_t moved_us;         /* of a directory's */
    uint64_t diverted_us;      /* of one that may have led anywhere in the volume */
    uint64_t unnamed_index;    /* by the removal of any name */
    struct name_wait outdated; /* for the invalidations of those names */
};

enum { KERNEL_PATHS_SLOTS = 256, KERNEL_RESTLESS_SLOTS = 1024, KERNEL_RECENT_NAMES = 16 };

/* What the kernel may do with a name. */
struct kernel_name_state {
    uint64_t expires_us; /* it may use it without asking until then; 0: it has always had to ask */
    uint64_t doubted_us; /* another node took it away: a rename may use it until then; or 0 */
    bool is_changing;    /* a running request removes or renames it */
    bool is_dropped;     /* it was invalidated, and not given since */
    bool is_exposed;     /* late_names.h */
};

struct kernel_cache {
    struct map inodes;         /* by nodeid */
    struct list by_use;        /* the same, least recently used first */
    struct map names;          /* by a hash of directory and name */
    struct kernel_access root; /* which is never looked up or forgotten */
    struct kernel_permissions root_permissions;
    struct kernel_paths paths[KERNEL_PATHS_SLOTS];
    uint64_t restless_us[KERNEL_RESTLESS_SLOTS]; /* by hash (cached_volumes.h) */
    uint64_t taken_us[KERNEL_RESTLESS_SLOTS];    /* likewise (rename_source.h) */
    uint64_t uncached_us;  /* when an inode's volume last ceased to be cached */
    bool had_volumes;      /* cached ones, at any time; the loop may read it without the lock */
    struct ledger *ledger; /* which has the inodes and names too (keeper/ledger.h); or NULL */
};

struct kernel_name {
    uint64_t dir;
    const char *text;
};

uint64_t kernel_name_hash(struct kernel_name name);
bool kernel_name_equals(struct kernel_name a, struct kernel_name b);

void kernel_cache_init(struct kernel_cache *cache);
void kernel_cache_close(struct kernel_cache *cache);

/* The kernel is given the inode once more, under `name` unless its text is NULL. */
void kernel_cache_add(struct kernel_cache *cache, uint64_t nodeid, bool is_dir,
                      struct kernel_name name);
void kernel_cache_forget(struct kernel_cache *cache, uint64_t nodeid, uint64_t lookups);
bool kernel_cache_has(const struct kernel_cache *cache, uint64_t nodeid);
uint32_t kernel_cache_type(const struct kernel_cache *cache, uint64_t nodeid); /* of a known one */
bool kernel_cache_has_name(const struct kernel_cache *cache, struct kernel_name name,
                           uint64_t nodeid);

/* 0 or NULL if the kernel does not know the name. */
uint64_t kernel_cache_inode_of(const struct kernel_cache *cache, struct kernel_name name);
struct kernel_name_state *kernel_cache_name_state(struct kernel_cache *cache,
                                                  struct kernel_name name);

/* The same, for a caller that makes it a suspect: by `is_changing` or a future `doubted_us`. */
[[nodiscard]] struct kernel_name_state *kernel_cache_suspect(struct kernel_cache *cache,
                                                             struct kernel_name name);

/*
 * For names that may have gone without becoming suspects, as by a snapshot. All names of the inode,
 * or of each one, count as suspects until the kernel forgets it.
 */
void kernel_cache_suspect_inode(struct kernel_cache *cache, uint64_t nodeid);
void kernel_cache_suspect_all(struct kernel_cache *cache);

/*
 * The names that a running call may have used. A file can have 65,000, so these are only the
 * KERNEL_RECENT_NAMES that were given last, and the suspects, newest first, until as many have
 * turned out to be none any more.
 */
typedef void kernel_cache_name_fn(void *ctx, struct kernel_name name,
                                  struct kernel_name_state *state);
void kernel_cache_each_name(struct kernel_cache *cache, uint64_t nodeid, kernel_cache_name_fn *each,
                            void *ctx);

/* It tries all names until one matches, so it is not for each request. */
bool kernel_cache_any_name(const struct kernel_cache *cache, uint64_t nodeid,
                           bool (*matches)(const char *name));

/* See store/locks/berkeley_names.h. */
[[nodiscard]] bool kernel_cache_has_berkeley_name(const struct kernel_cache *cache,
                                                  uint64_t nodeid);

/* And the name was given for no other inode, in a reply that the kernel may have taken later. */
bool kernel_cache_is_sure_of(const struct kernel_cache *cache, struct kernel_name name,
                             uint64_t nodeid);

/* No reply has shown a later change of the file. Unless it `replaces`, an earlier index stays. */
void kernel_cache_record_index(struct kernel_cache *cache, uint64_t ino, uint64_t index,
                               bool replaces);

/* The least recently used inode, which becomes the most recent. There must be one. */
uint64_t kernel_cache_rotate(struct kernel_cache *cache);

/* The kernel drops the name; or moves it, or exchanges two. */
void kernel_cache_unlink(struct kernel_cache *cache, struct kernel_name name);
void kernel_cache_rename(struct kernel_cache *cache, struct kernel_name from, struct kernel_name to,
                         bool exchange);

/* Removes one name of the inode, and returns its directory. 0: it has none, or is a directory. */
uint64_t kernel_cache_take_name(struct kernel_cache *cache, uint64_t nodeid,
                                char text[NAME_MAX + 1]);

/* NULL if the kernel does not know the inode. A move is from memory_alloc(), and goes with it. */
struct kernel_move **kernel_cache_move(struct kernel_cache *cache, uint64_t nodeid);
struct kernel_permissions *kernel_cache_permissions(struct kernel_cache *cache, uint64_t nodeid);
struct kernel_volume *kernel_cache_volume(struct kernel_cache *cache, uint64_t nodeid);

void kernel_cache_set_volume(struct kernel_cache *cache, uint64_t nodeid,
                             struct kernel_volume volume);

/* Those of the inode's volume. NULL unless that is cached, or was so a moment ago. */
struct kernel_paths *kernel_cache_paths(struct kernel_cache *cache, uint64_t nodeid);

/* Sets `has_link` of this symbolic link, and of the directories above it. */
void kernel_cache_note_link(struct kernel_cache *cache, uint64_t nodeid);

/* Whether a directory above the inode may have an outdated_us after this time. */
bool kernel_cache_is_outdated_above(const struct kernel_cache *cache, uint64_t nodeid,
                                    uint64_t time_us);

/* Whether a directory above the inode may have a revoked_index after this one. */
bool kernel_cache_is_revoked_above(const struct kernel_cache *cache, uint64_t nodeid,
                                   uint64_t index);

/* Whether it may have pages (mappings.h). A new one has none; a restored or unknown one may. */
[[nodiscard]] bool kernel_cache_may_have_pages(const struct kernel_cache *cache, uint64_t nodeid);
void kernel_cache_set_paged(struct kernel_cache *cache, uint64_t nodeid, bool is_paged);

/* The kernel is told of the inode's attributes. */
void kernel_cache_set_access(struct kernel_cache *cache, uint64_t ino,
                             const struct store_attr *attr);

/*
 * Whether the kernel may permit what this change of an inode forbids: its mode, owner or ACL is
 * another. Its attributes must be invalidated then, and count as gone.
 */
bool kernel_cache_is_outdated(struct kernel_cache *cache, const struct store_change *change);

/* Whether the kernel has this directory's attributes, which a rename must invalidate. */
bool kernel_cache_has_dir_access(struct kernel_cache *cache, uint64_t ino);

/* All inodes of the replicated tree, with no name, and all their names, with the nodeid 0. */
typedef void kernel_cache_each_fn(void *ctx, uint64_t nodeid, struct kernel_name name);
void kernel_cache_list(const struct kernel_cache *cache, kernel_cache_each_fn *each, void *ctx);

/* The directories of the replicated tree that have a name, each with it. */
void kernel_cache_list_directories(const struct kernel_cache *cache, kernel_cache_each_fn *each,
                                   void *ctx);

/* Forgets the inodes that are no key of `kept`, and lists them as kernel_cache_list() does. */
void kernel_cache_forget_all_but(struct kernel_cache *cache, const struct map *kept,
                                 kernel_cache_each_fn *each, void *ctx);

void kernel_cache_save(const struct kernel_cache *cache, struct handover *h);

/* The expiries of names are not saved: all get this one. */
void kernel_cache_restore(struct kernel_cache *cache, const struct handover *h,
                          uint64_t expires_us);

#endif
