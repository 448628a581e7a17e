/* SPDX-License-Identifier: MIT */
/*
 * waiting_at_crash.h - the changes that have waited in the kernel for the daemon after a crash.
 *
 * Such a change may have been made under a lock whose holder has since begun to close it, or to
 * exit. It then has no lost descriptor, and the change names no lease that the store could refuse.
 * So a takeover with lost handles counts as the end of a lease number, and the backlog, which is
 * what the kernel had queued by then, as refused: its suspects' changes fail
 * (fence/resend_rules.h).
 *
 * The holder's FLUSH or unlock may be in that backlog too. So changes wait until all of it has been
 * read. But an exit sends one FLUSH at a time, and may not have reached the lock. Then the scan
 * finds no holder, and suspects the exiting processes.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_KEEPER_WAITING_AT_CRASH_H
#define RAFTFS_FUSE_KEEPER_WAITING_AT_CRASH_H

struct fuse_in_header;
struct mount;

/* Once the handles are restored, and before any request is read. */
void waiting_at_crash_begin(struct mount *m);

/* For each request that is read, before it may be held or refused. */
void waiting_at_crash_note(struct mount *m, const struct fuse_in_header *in);

#endif
