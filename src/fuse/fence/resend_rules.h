/* SPDX-License-Identifier: MIT */
/*
 * resend_rules.h - which waiting changes are sent again after a loss of locks.
 *
 * The store refuses every change that names an ended lease number, from any process
 * (store/locks/lock_leases.h). Such a *waiting* change passes the fence again, and is repeated
 * under the next number. But the fence sees only who has a lost descriptor now, and the change may
 * have been made under the lock: a thread writes while another one closes the lock, or a child
 * writes while its parent dies. So the waiting changes of *suspects* fail:
 *
 *   - the processes that were fenced by the scan after the loss (fenced_handles.h);
 *   - if a holder has released or closed the lost lock since the mount could last trust it, the
 *     members of its session, in the sense of setsid(2), and their descendants. If no holder is
 *     seen, each process that is stuck in its exit counts as one;
 *   - callers that are dying, or cannot be seen.
 *
 * Each command of `flock lock script` closes the lock's descriptor, and a crash would make the
 * whole session fail. So after a crash, a FLUSH by another process than the opener is *tentative*:
 * it counts only if the scan finds that the opener no longer has the descriptor.
 *
 * A suspect's dirty pages are waiting changes too, although the kernel may not have sent them yet:
 * a holder's close(2) launders one after another, and is still at the first. So a *purge* has the
 * kernel write them back at once, and all writebacks of the file are refused until it has ended.
 *
 * The *mark* counts the ends of lease numbers. A change has the mark of its arrival, and a suspect
 * that of the last number that has ended, so its later changes are not affected.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_RESEND_RULES_H
#define RAFTFS_FUSE_FENCE_RESEND_RULES_H

#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "base/map.h"

struct process_scan;
struct fence_origin;
struct handle;
struct handover;
struct inode;
struct mount;

enum { RESEND_FIRST_MARK = 1 };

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
