/* SPDX-License-Identifier: MIT */
/*
 * permission_revocation.h - enforces revoked permissions while the kernel still has the old ones
 * cached.
 *
 * The kernel checks permissions against its cached names and attributes: the root's in any mode,
 * and all with consistency=local or in a cached volume. A change that revokes access invalidates
 * the attributes before it becomes visible, so that they give no access to later writes. But a
 * request may be in flight. If only the inode itself is concerned, that request is rechecked
 * (permission_recheck.h).
 *
 * A *revocation* is a change that may close a path to other inodes: the rename of a directory, or
 * new permissions under which not everybody may search it. No request shows which path it has
 * taken, and the names of a moved directory are invalidated later (that needs a lock). So until
 * shortly after all invalidations are complete, all requests are also checked here:
 *
 *     OPEN, OPENDIR  fail with ESTALE. The kernel then repeats the path walk and looks up each
 *                    component. The open that ends this walk counts as checked if its inode is the
 *                    stale one or the one that the thread has just looked up. A walk that ends at
 *                    a directory which the caller may not search opens nothing else. If access is
 *                    revoked during this walk, it does not open for reading what was written since
 *                    it began
 *     READ           fails with ESTALE if the file was opened just before this replica learned of
 *                    the revocation, and has been written since; not with CAP_DAC_OVERRIDE. New
 *                    permissions of the file itself count too, unless everybody may read it
 *
 * Only the first ESTALE is hidden from programs, so the other two need a revocation of a directory
 * above the file. In a cached volume they are needless, since the repeated walk passes barriers;
 * a revocation there counts for that volume alone, and cached_volumes.h says which opens it fails.
 *
 * A chmod that only adds bits counts too. Added sticky and set-ID bits restrict access, and a reply
 * with the wider mode may be on its way to the kernel when the next chmod takes it back.
 *
 * Callers in other PID namespaces have no thread ID, so the open that ends a walk cannot be told
 * from their others. A *rewalk* is therefore recorded by user and inode. Once a LOOKUP has found
 * the inode again, the next open counts as checked, and so do all until the next revocation.
 *
 * A LOOKUP in the root, or in a directory that is rechecked, must not fail for want of permission:
 * the kernel would drop the dentry and anything mounted on it. The following GETATTR fails instead.
 * A path walk in progress at that moment can still see names and attributes, but no content.
 *
 * Thread: the loop's, unless stated.
 */
#ifndef RAFTFS_FUSE_PERMISSION_REVOCATION_H
#define RAFTFS_FUSE_PERMISSION_REVOCATION_H

#include <stdint.h>

#include "formats/handover.h"

struct handle;
struct mount;
struct query_result;
struct request;
struct store_attr;
struct store_change;

/* A request may be queued in the kernel while this node is stalled. */
enum { REVOCATION_RECENT_US = 1000 * 1000 };

/* Counts of revocations; under the notifier's lock. */
struct revocations {
    uint64_t made;           /* about to be visible, or visible */
    uint64_t queued;         /* visible; the other invalidations are queued */
    uint64_t invalidated;    /* the kernel has forgotten all of it */
    uint64_t invalidated_us; /* when the last of these was */
    uint64_t after_index;    /* the replica did not show the last one made at this index */
    uint64_t trespass_us;    /* a walk may have passed a closed directory; 0: none has */
    uint64_t replaced_us;    /* any path may have changed: by a snapshot, or before a restart */
    uint64_t replaced_index;
};

/* A batch is about to be visible. The applying thread. */
void revocation_note_changes(struct mount *m, const struct store_change *items, uint32_t count);

/* ---- LOOKUP, GETATTR ---- */

/* The end of a LOOKUP's query, which has found result->attr: 0 or -EAGAIN. Sets result->number. */
int revocation_check_lookup(const struct request *r, struct query_result *result);

/* The LOOKUP is about to be answered with that. */
void revocation_looked_up(struct request *r);
void revocation_found_nothing(struct request *r); /* or with ENOENT */

/* Whether the caller's last LOOKUP should have failed, and this request does instead. */
bool revocation_refuses(struct request *r);

/* A GETATTR has passed its barrier. */
void revocation_begin_getattr(struct request *r);

/* It is about to be answered with r->result.attr. False: the kernel must not keep that. */
bool revocation_check_getattr(struct request *r);

/* ---- OPEN, OPENDIR, READ ---- */

/* The end of their query: 0, -EACCES or -EAGAIN. `want` is a sum of permit_want. */
int revocation_check_open(const struct request *r, const struct store_attr *attr, unsigned want);

/* Whether a repeated walk has led to this OPEN's file. After request_take_stale(). */
bool revocation_has_walked_again(const struct request *r);

/* Whether OPEN or OPENDIR has to fail with ESTALE; `retried` is from request_take_stale(). */
bool revocation_is_unchecked(struct request *r, uint64_t retried);

/* OPEN asks for the attributes, and has got them: 0 or -ESTALE. */
void revocation_begin_open(struct request *r);
int revocation_opened(struct request *r);

/* The store has answered a READ: r->status may become -ESTALE. */
void revocation_check_read(struct request *r);

/* Its fields in the record of a handle (continuity/handle_handover.h). */
void revocation_save_handle(const struct handle *handle, struct handover_handle *record);
void revocation_restore_handle(struct handle *handle, const struct handover_handle *record);

#endif
