/* SPDX-License-Identifier: MIT */
/*
 * rename_source.h - by which other name a LOOKUP's caller may have just found its inode.
 *
 * That name would be the source of a rename, and the LOOKUP's name its target (rename_race.h).
 * The evidence is what the caller has looked up last, what the kernel has cached, and which names
 * other nodes have taken away. Of a file with many links, only those in use are considered
 * (kernel_cache_each_name()).
 *
 * Between the two LOOKUPs, another thread's may displace the source: it finds that the name has
 * lost its inode, so the kernel_cache forgets it. That is recorded by name and inode.
 *
 * A name is doubted when its removal is about to be visible. A query may still find it, and the
 * kernel would then cache a source that is not doubted. So that reply has no timeout. A cached
 * volume has its own rule for this (cached_name_timeout()).
 *
 * Thread: the loop's, unless stated.
 */
#ifndef RAFTFS_FUSE_CACHE_RENAME_SOURCE_H
#define RAFTFS_FUSE_CACHE_RENAME_SOURCE_H

#include "fuse/cache/kernel_cache_record.h"
#include "fuse/request/request.h"

/* ---- Names that other nodes take away ---- */

/* The change is about to be visible. The applying thread, under the notifier's lock. */
void rename_source_note_change(struct kernel_cache *cache, const struct store_change *change);

/* It is visible, and its invalidations are not queued yet. Likewise. */
void rename_source_note_visible(struct kernel_cache *cache, const struct store_change *change);

/* Under that lock: whether another node may be taking the name away, or has done so since then. */
bool rename_source_is_taken(struct kernel_cache *cache, struct kernel_name name, uint64_t since_us);

/*
 * Under the notifier's lock: whether the inode has moved here from a name that may still be cached.
 * If this one were cached too, RENAME_EXCHANGE of the two would send no request at all.
 */
bool rename_source_has_old_name(struct kernel_cache *cache, struct kernel_name name,
                                uint64_t nodeid);

/* ---- What callers have looked up ---- */

/*
 * A caller's record in `found` has the key of the last name, and in its upper half that of the name
 * before.
 *
 * A key is a hash, so two names can share it. It only tells what a caller may have looked up. A
 * source is told from the target by its name, or by the rest of its hash if it was displaced.
 */
enum { RENAME_AGAIN = 1 }; /* in that record: the last reply is due again */

[[nodiscard]] uint32_t rename_key_of(struct kernel_name name);

static inline struct kernel_name rename_target_of(const struct request *r)
{
    return (struct kernel_name){r->nodeid, r->name};
}

/* The caller's record once this LOOKUP is answered. */
[[nodiscard]] uint64_t rename_record_with(const struct request *r, uint32_t target_key);

/* Where `found` records that the inode has lost that name. No name has the key 0. */
[[nodiscard]] uint64_t rename_displacement_of(uint32_t key, uint64_t ino);

/* Before the reply to a LOOKUP. */
void rename_source_note_displaced(struct request *r);

/* ---- The source ---- */

/* How the caller may have come by a name; the likeliest last. */
enum source_evidence {
    SOURCE_NONE,
    SOURCE_IS_ELSEWHERE,
    SOURCE_HAS_EXPIRED,
    SOURCE_IS_CACHED,
    SOURCE_WAS_MOVED,
    SOURCE_WAS_JUST_FOUND,
    SOURCE_WAS_JUST_TAKEN, /* this and the next: only without a thread ID */
    SOURCE_IS_STILL_CACHED,
};

/* In r->out. */
struct rename_source {
    uint64_t dir; /* 0: only its key is known, since it has been displaced */
    char name[NAME_MAX + 1];
    uint32_t key;
    enum source_evidence evidence;
    bool is_cached;
    struct query_result target; /* as the LOOKUP has found it */
};

static inline const struct rename_source *rename_source_of(const struct request *r)
{
    return (const void *)r->out;
}

/*
 * The likeliest, from memory_alloc(); or NULL. `has_searched`: the caller has no thread ID, and the
 * last request of such a caller was a GETATTR of the directory.
 */
[[nodiscard]] struct rename_source *rename_source_find(const struct request *r, uint32_t target_key,
                                                       bool has_searched);

/* A query for request_ask(). result->number: the inode that the source leads to now, or 0. */
[[nodiscard]] int rename_source_query(const struct request *r, struct query_result *result);

#endif
