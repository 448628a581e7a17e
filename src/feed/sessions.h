/* SPDX-License-Identifier: MIT */
/*
 * sessions.h - the part of the feed protocol (protocol.h) by which an rw client changes its volume.
 *
 *     client                                member
 *     OPEN: its boot number            ->                     on every connection
 *                                      <-   SESSION           the same one for the same boot
 *     COMMAND: sealed by the client    ->
 *                                      <-   RESULT, DECLINED or RESEND
 *                                      <-   LOCK_NEWS         a waiter's turn, or the lease's end
 *     FIND_LOCK                        ->
 *                                      <-   LOCK_FOUND
 *     CHECK_LOCK: as FIND_LOCK         ->
 *                                      <-   LOCK_CHECKED, only if the lease runs and no lock is in
 *                                           the way; it needs no barrier
 *     BARRIER                          ->
 *                                      <-   PASSED, and RENEWED: the leader has heard of it
 *
 * SESSION, RESULT and LOCK_NEWS follow the items with their effects. RENEWED and LOCK_CHECKED
 * overtake them. So does PASSED, but not the news of a lease's lapse or end. The client numbers its
 * commands as a member does, and sends them again on its next connection: they are applied once.
 * Errors are Linux's generic errno values.
 * Pure; any thread.
 */
#ifndef RAFTFS_FEED_SESSIONS_H
#define RAFTFS_FEED_SESSIONS_H

#include "feed/protocol.h"
#include "store/store.h"

enum {
    FEED_COMMAND_BYTES = COMMAND_MAX_BYTES + 8, /* the largest body that an rw client sends */
    FEED_WINDOW = 256,                          /* its commands without a result */
    FEED_OPEN_RETRY_MS = 500,
};

struct feed_session {
    uint64_t session; /* 0: refused, because a higher boot number has one */
    uint64_t boot;    /* whose session it is */
    uint32_t lock_lease_ms;
};

/* The command was not appended to the log. */
struct feed_declined {
    uint32_t seq; /* its lower half */
    bool full;    /* the disks are; otherwise it may be sent again soon */
};

struct feed_lock_news {
    struct store_turns turns; /* ino 0: none */
    uint64_t ended_lease;     /* 0: none */
};

/* As store_find_lock(). */
struct feed_lock_found {
    uint64_t token;
    int status;
    struct store_lock lock;
};

void feed_put_session(struct array *out, const struct feed_session *session);
void feed_put_declined(struct array *out, const struct feed_declined *declined);
void feed_put_lock_news(struct array *out, const struct feed_lock_news *news);
void feed_put_lock_found(struct array *out, const struct feed_lock_found *found);

/* Of a result: only what its own session needs. */
void feed_put_result(struct array *out, const struct store_result *result);

/* FIND_LOCK or CHECK_LOCK: the token, then the encoded LOCK. LOCK_CHECKED's body is that token. */
void feed_put_lock_query(struct array *out, enum feed_type type, uint64_t token,
                         const struct buf *lock);

/* False: the body is malformed. */
bool feed_get_session(struct bytes_reader *body, struct feed_session *session);
bool feed_get_declined(struct bytes_reader *body, struct feed_declined *declined);
bool feed_get_lock_news(struct bytes_reader *body, struct feed_lock_news *news);
bool feed_get_lock_found(struct bytes_reader *body, struct feed_lock_found *found);
bool feed_get_result(struct bytes_reader *body, struct store_result *result); /* output is new */

#endif
