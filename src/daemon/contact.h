/* SPDX-License-Identifier: MIT */
/*
 * contact.h - since when this node has been cut off, and what that means for a request.
 *
 * A deadline runs from when contact was lost, not from when a request was made: otherwise requests
 * that queue behind each other's directory locks would each wait the full time in turn. Contact is
 * lost while no leader is known, and while there is work but no progress.
 *
 * Time that this node has missed, because it was stopped or starved, counts for no deadline. The
 * loop polls often while a deadline runs, and contact_clock() is stopped from CONTACT_AWAY_MS
 * after one poll until the next. Times named `_at` are on that clock; `now_us` is clock_mono_us().
 *
 * After a pause, what the others sent still waits in the sockets, or they have to be found again.
 * So no deadline ends for CONTACT_GRACE_MS, or for the timeout if that is shorter. Pauses may recur
 * for ever, so all of them together postpone a deadline by CONTACT_GRACE_MS on that clock at most.
 *
 * Pure. Thread: the loop's.
 */
#ifndef RAFTFS_DAEMON_CONTACT_H
#define RAFTFS_DAEMON_CONTACT_H

#include <stdbool.h>
#include <stdint.h>

/* The loop polls at least this often while something waits, or no leader is known. */
enum { CONTACT_POLL_MS = 50 };

enum { CONTACT_AWAY_MS = 4 * CONTACT_POLL_MS, CONTACT_GRACE_MS = 5000 };

struct contact {
    uint64_t timeout_us;
    uint64_t no_leader_since_us; /* 0: a leader is known */
    uint64_t polled_us;
    uint64_t missed_us;    /* until that poll */
    uint64_t no_leader_at; /* since when the lack of a leader counts */
    uint64_t progress_at;  /* the last time that the cluster answered, or a leader was found */
    uint64_t back_at;      /* the last pause ended then */
    bool stalled;          /* a leader is known, but requests have timed out since it answered */
};

void contact_init(struct contact *contact, uint64_t timeout_us, uint64_t now_us);
void contact_progress(struct contact *contact, uint64_t now_us);

/*
 * Before the first poll: the previous daemon had a leader until heard_us. If the time since counts
 * for requests, it does for one timeout at most, so that a slow start has its grace.
 */
void contact_inherit(struct contact *contact, uint64_t heard_us, bool gap_counts, uint64_t now_us);

/* The time without this process's pauses. */
uint64_t contact_clock(const struct contact *contact, uint64_t now_us);

/* Called before the loop asks for any deadline. */
void contact_poll(struct contact *contact, uint64_t now_us);

/* Whether deadlines run even if no request waits. */
bool contact_is_lost(const struct contact *contact);

/* Whether a request that was made at asked_at has waited for the timeout. */
bool contact_waited(const struct contact *contact, uint64_t asked_at, uint64_t now_us);

/* The same for the capped timeout (base/timeout_cap.h). */
bool contact_waited_capped(const struct contact *contact, uint64_t asked_at, uint64_t now_us);

/* Another leader, or none. One that was found, or took over, deserves a full timeout. */
void contact_leader(struct contact *contact, bool known, uint64_t now_us);

/*
 * The oldest request that still waits was made at asked_at: if the cluster has answered nothing for
 * the timeout since, all that wait fail, and new ones at once, until there is progress again.
 */
void contact_watch(struct contact *contact, uint64_t asked_at, uint64_t now_us);

/* Whether a request must fail now: contact is lost, or it has starved while others were served. */
bool contact_expired(const struct contact *contact, uint64_t asked_at, uint64_t now_us);

/* Whether no leader has been known for the timeout. */
bool contact_lacks_leader(const struct contact *contact, uint64_t now_us);

/* Whether a new request must fail at once. */
bool contact_refuses(const struct contact *contact, uint64_t now_us);

/* Whether it would with the capped timeout. */
bool contact_refuses_capped(const struct contact *contact, uint64_t now_us);

#endif
