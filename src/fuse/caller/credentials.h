/* SPDX-License-Identifier: MIT */
/*
 * credentials.h - the rights of a request: those that its caller had when it made the call.
 *
 * A request carries the file system uid and gid under which it was made, and a thread id. Groups
 * and capabilities come from one read of /proc/TID/status, which is believed only if it shows the
 * request's ids. A thread that waits for its reply can neither exit nor change its credentials.
 * These requests arrive without such a thread:
 *
 *     AIO              The thread may have exited, or executed a privileged program; so may one
 *                      that has submitted to io_uring. Only READ and WRITE are affected, so see
 *                      "unchecked" below.
 *     io_uring worker  Its entry shows the credentials with which it was started, so that of the
 *                      process's main thread is read instead. An unchecked request has only the
 *                      capabilities that both show.
 *     overrides        A personality of io_uring, overlayfs, nfsd, access(2) and a core dump act
 *                      with credentials that /proc does not show. If the ids differ, the caller is
 *                      unknown. If not, the request counts as the thread's own.
 *     writeback        has uid 0 and no thread. An ordinary WRITE needs only the handle, whose
 *                      OPEN was checked; special files refuse it.
 *     read-ahead       needs only the handle, too. It returns neither events nor the results of a
 *                      transaction, which depend on the reader.
 *     RELEASE, FORGET  use no credentials. A deferred change keeps those of its OPEN or CREATE, and
 *                      expiry those of its setter (store/apply/expiry_authority.h).
 *     a restart        The thread of a request that is handed over still waits. The credentials of
 *                      openers are handed over with their handles.
 *     no thread id     The caller is outside the daemon's PID namespace. It has no supplementary
 *                      groups, and all capabilities if its uid is 0, else none. If only /proc
 *                      hides it, or is another namespace's, uid 0 has those that capget(2) gives.
 *
 * Most requests are *checked*: the kernel has tested the permission, and the test is repeated only
 * to catch a change by another node. There an unknown caller must not fail: uid 0 counts as root,
 * and other users get the groups of the files concerned (caller_join()).
 *
 * Transactions and the paths in .raft/events are *unchecked*: these credentials alone decide. There
 * no request has more rights than the file's opener had, and another user's has only its ambient
 * capabilities. An unknown caller has the opener's groups and no capabilities if it has the
 * opener's ids, and is refused otherwise. The sender of an asynchronous request may have raised
 * capabilities since. A WRITE shows that of CAP_FSETID, and then has none at all. Otherwise only
 * the opener's and the worker's limit them.
 *
 * So a transaction reads /proc twice, also if one thread opens and writes. The kernel reports no
 * change of groups, capabilities or umask, so the opener's entry may be out of date at the WRITE.
 * And a WRITE does not show whether its sender waits, so the entry under its thread id may by then
 * be that of a privileged program, or of another process.
 *
 * Thread: the functions for checked requests and for openers need a waiting caller (caller.h), and
 * may then run on any thread. The sender of a READ or WRITE need not wait, so its rights are read
 * in an inquiry.
 */
#ifndef RAFTFS_FUSE_CREDENTIALS_H
#define RAFTFS_FUSE_CREDENTIALS_H

#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <stdint.h>

#include "formats/handover.h"
#include "store/apply/command.h"
#include "store/store.h"

/* Frees the groups that any of the functions below has allocated. */
void caller_close(struct command_caller *caller);

/* ---- Checked requests ---- */

/*
 * Credentials for a command. False: the groups are unknown. Root with its capabilities costs one
 * capget(2), which does not show a user namespace.
 */
bool caller_init(struct command_caller *caller, fuse_req_t req);

/* The same without that shortcut, for decisions that the kernel leaves to the file system. */
bool caller_init_exact(struct command_caller *caller, fuse_req_t req);

/*
 * A command holds COMMAND_MAX_GROUPS groups, and Linux allows more. caller_prefer() makes sure that
 * this one is among them if the caller is a member, at the cost of another.
 */
static inline bool caller_is_truncated(const struct command_caller *caller)
{
    return caller->group_count == COMMAND_MAX_GROUPS;
}
void caller_prefer(struct command_caller *caller, fuse_req_t req, uint32_t gid);

/* Adds a group to a caller whose groups are unknown. */
void caller_join(struct command_caller *caller, uint32_t gid);

/* Whether io_uring runs the request for a program. True if the thread cannot be inspected. */
bool caller_may_be_io_worker(pid_t thread);

/* Whether the caller has this capability (CAP_...) outside any user namespace. */
bool caller_is_privileged(fuse_req_t req, int capability);

/* Whether it is root with that capability, in any user namespace. Needs no waiting caller. */
bool caller_is_root_with(fuse_req_t req, int capability);

/* COMMAND_KILL_SUID or 0, for a command that changes the content of this file. */
uint16_t caller_suid_flag(fuse_req_t req, uint64_t ino);

/* The same for the WRITE that is being read from the kernel, which has decided it. The loop. */
uint16_t caller_write_suid_flag(fuse_req_t req);

/*
 * Whether the caller may do `want` (permit_want) with what has these attributes: 0 or -EACCES, as
 * the kernel would find; 0 for an unknown caller. A query: -EAGAIN on a thread that never waits.
 */
int caller_access(fuse_req_t req, struct store *store, const struct store_attr *attr,
                  unsigned want);

/*
 * The same where the kernel's check may have been wrong (cache/permission_recheck.h). An unknown
 * caller other than uid 0 is refused what no membership of groups would allow.
 */
int caller_recheck(fuse_req_t req, struct store *store, const struct store_attr *attr,
                   unsigned want);

/* Likewise for link(2): -EPERM if fs.protected_hardlinks forbids it for want of permission. */
int caller_recheck_link(fuse_req_t req, struct store *store, const struct store_attr *attr);

/* ---- Unchecked requests ---- */

/* The credentials of an OPEN, which limit the later requests of its handle. */
void caller_init_opener(struct command_caller *opener, fuse_req_t req);

/*
 * Runs later, on the loop. With 0, *caller passes over. -EPERM: the request may have outlived its
 * caller. -EAGAIN: /proc has not answered. The umask is 022 if /proc does not tell.
 */
typedef void caller_rights_fn(void *ctx, int status, const struct command_caller *caller,
                              uint32_t umask);

/* The request's own rights; the opener's must be tested as well. */
void caller_ask_reader(fuse_req_t req, const struct command_caller *opener, caller_rights_fn *done,
                       void *ctx);

/*
 * For a command: the rights that both the request and the opener have. -EPERM also if the opener
 * could not act under the request's ids (permit_may_act_as()). `raw` is the request as read.
 */
void caller_ask_writer(fuse_req_t req, const struct fuse_in_header *raw,
                       const struct command_caller *opener, caller_rights_fn *done, void *ctx);

void caller_save_opener(const struct command_caller *opener, uint64_t handle, struct handover *h);
void caller_restore_opener(struct command_caller *opener, const struct handover_opener *record,
                           const void *groups, size_t bytes);

/* To and from the HANDOVER_ID_RANGES ranges of a handover record. */
void caller_save_ids(struct handover_id_range *out, const struct command_ids *ids);
void caller_restore_ids(struct command_ids *ids, const struct handover_id_range *in);

#endif
