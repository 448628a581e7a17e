/* SPDX-License-Identifier: MIT */
/*
 * resend_rules.h - after this node has lost a lock, which of its refused changes are sent again.
 *
 * While a node holds locks, each of its commands names the number of its lock lease. The loss of a
 * lock ends that number, and the store refuses all commands that name it, whichever process they
 * came from (store/locks/lock_leases.h). These are the *waiting* changes: their system calls have
 * not returned yet. Most have nothing to do with the lock, so the mount checks them again and
 * resends them under the new number.
 *
 * The ordinary check (fence.h) is not enough for that. It finds the processes that have the lost
 * lock's descriptor now, but a waiting change may have been made under a lock that is closed since:
 *
 *     a job holds a lock, and its child calls write(2)    the node is partitioned, so that waits
 *     another node takes the lock, and writes the file
 *     the job is killed, which closes the lock            no process has the descriptor any more
 *     the partition heals                                 the child's write must still fail
 *
 * So a change is not resent if its caller is a *suspect*. These are:
 *
 *   - the processes that the scan of /proc after the loss has fenced (fenced_handles.h);
 *   - all processes in the session (setsid(2)) of a holder that has unlocked or closed the lock
 *     when it may have been lost already, and their descendants. If the scan cannot find the
 *     holder, it takes every process that is stuck in exit(2) for one;
 *   - callers that are dying, or that /proc does not show.
 *
 * A suspect's later changes are not affected. To tell them apart, a counter, the *mark*, grows with
 * each loss. A change carries the mark of its arrival, and a suspect the one from before the loss.
 * The change is resent only if its mark is higher.
 *
 * Two cases need more:
 *
 *   - A suspect's dirty mapped pages are waiting changes too, but the kernel may not have sent them
 *     yet. A *purge* makes it write them back now, and the file's writebacks fail until it is over.
 *   - Each command of `flock lock script` inherits the lock's descriptor, and closes it when it
 *     exits. After a crash of the daemon, that alone would make the whole session suspects. So then
 *     a close (FLUSH) by another process than the lock's opener is *tentative*: it counts only if
 *     the scan finds that the opener no longer has the descriptor.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_RESEND_RULES_H
#define RAFTFS_FUSE_FENCE_RESEND_RULES_H

#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "base/map.h"
#include "fuse/fence/state.h"

struct process_scan;
struct fence_origin;
struct handle;
struct handover;
struct inode;
struct mount;

/* A mount's. */
struct resend_rules {
    uint64_t mark;         /* from 1 on; a change that was handed over may have 0 */
    uint64_t all_mark;     /* up to which no change is repeated */
    struct array closes;   /* of locks that may turn out to be lost */
    struct array sessions; /* of lost locks that were closed, until the scans end */
    bool follows_crash;    /* until then too; `closes` has the tentative ones */
    struct map processes;
    uint32_t purges; /* that are running; they need requests to be read */
};

void resend_rules_init(struct resend_rules *rules);
void resend_rules_free(struct resend_rules *rules);

/* In doubt: a holder of that session has released a lock of the file. 0: of any session. */
void resend_rules_note_release(struct mount *m, uint64_t ino, pid_t session);

/* The handle is unlocked or closed for good, by that thread if it is not 0. */
void resend_rules_note_close(const struct handle *handle, pid_t thread);

/* One of its descriptors is closed; and later, that its opener has none left. */
void resend_rules_note_flush(const struct handle *handle, pid_t thread);
void resend_rules_confirm_flushes(const struct handle *handle);

/* The lease number has ended, with the locks of that file or, for 0, of all. */
void resend_rules_note_loss(struct mount *m, uint64_t ino);
void resend_rules_note_crash(struct mount *m);

void resend_rules_end_doubt(struct mount *m);
void resend_rules_end_scans(struct mount *m);

/* The releases. True: some were in doubt, which has to go on. Waiting requests carry a verdict. */
void resend_rules_save(const struct mount *m, struct handover *h);
bool resend_rules_restore(struct mount *m, const struct handover *h);

/* ---- For the scan ---- */

bool resend_rules_has_session(const struct mount *m, pid_t session);
bool resend_rules_has_any_session(const struct mount *m);
bool resend_rules_has_any_close(const struct mount *m); /* also a tentative one */

void resend_rules_refuse_processes(struct mount *m, const struct process_scan *scan);
void resend_rules_refuse_file(struct inode *inode); /* its waiting pages and deferred changes */
void resend_rules_purge_pages(const struct handle *handle);
void resend_rules_refuse_all(struct mount *m);

/* ---- After the scans ---- */

bool resend_rules_allow(const struct mount *m, const struct fence_origin *origin);
bool resend_rules_allow_file(const struct inode *inode, uint64_t mark);

#endif
