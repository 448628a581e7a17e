/* SPDX-License-Identifier: MIT */
/*
 * ops_lookup.c - following paths: LOOKUP, READLINK and FORGET.
 *
 * LOOKUP waits for a barrier, so that it sees every change that had returned, anywhere, before it
 * was called. Exempt are the special files, which must answer without a quorum, and the local tree.
 *
 * A file handle (open_by_handle_at(2), NFS) is a nodeid. If the kernel has forgotten the inode, it
 * looks up "." in it, whatever its type; of a directory then "..", up to one that it knows. ENOENT
 * makes the handle stale.
 */
#include <errno.h>
#include <string.h>

#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/moved_directories.h"
#include "fuse/cache/own_descriptor.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/cache/rename_race.h"
#include "fuse/file/entry_replies.h"
#include "fuse/file/inode.h"
#include "fuse/inotify/replayer_answers.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/request/fallback.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/special/special.h"
#include "store/apply/permit.h"

/* ---- LOOKUP ---- */

enum lookup_step {
    LOOKUP_REPLAY,
    LOOKUP_BARRIER,
    LOOKUP_QUERY,
    LOOKUP_RENAMES,
    LOOKUP_MOVED,
    LOOKUP_DEFERRED_FILE,
    LOOKUP_ENTRY,
    LOOKUP_UNREACHED,
    LOOKUP_UNCONFIRMED,
};

static const char *const lookup_steps[] = {
    [LOOKUP_REPLAY] = "replay",
    [LOOKUP_BARRIER] = "barrier",
    [LOOKUP_QUERY] = "query",
    [LOOKUP_RENAMES] = "racing renames",
    [LOOKUP_MOVED] = "moved directory",
    [LOOKUP_DEFERRED_FILE] = "deferred changes",
    [LOOKUP_ENTRY] = "leaving inode",
    [LOOKUP_UNREACHED] = "query without quorum",
    [LOOKUP_UNCONFIRMED] = "reply without quorum",
};

/* A file without a name is only for the descriptors that have it already. */
static int find_itself(const struct request *r, struct store_attr *attr)
{
    int status = store_getattr(r->store, nodeid_ino(r->nodeid), attr);
    return status == -ESTALE || (status == 0 && attr->nlink == 0) ? -ENOENT : status;
}

static int lookup_query(const struct request *r, struct query_result *result)
{
    int status = strcmp(r->name, ".") == 0 ? find_itself(r, &result->attr)
                                           : store_lookup(r->store, nodeid_ino(r->nodeid), r->name,
                                                          strlen(r->name), &result->attr);
    if (status == 0 && nodeid_is_in_snapshot(r->nodeid) && !nodeid_fits_snapshot(result->attr.ino))
        return -EOVERFLOW;
    return status == 0 ? revocation_check_lookup(r, result) : status;
}

/*
 * The kernel opens a handle's parent to find the name in it. No path has led there that could be
 * walked again, so that OPENDIR counts as repeated already (cache/permission_revocation.h).
 */
static void note_parent(struct request *r)
{
    if (strcmp(r->name, "..") == 0 && r->result.attr.ino != STORE_ROOT_INO)
        last_walk_note(&r->mount->requests->retried, request_walker(r), r->result.attr.ino);
}

static void note_answer(struct request *r)
{
    if (r->status == 0 && !nodeid_is_local(r->nodeid)) {
        revocation_looked_up(r);
        note_parent(r);
    }
    if (r->status == -ENOENT) {
        notify_unlinked(r->mount, (struct kernel_name){r->nodeid, r->name});
        revocation_found_nothing(r);
    }
}

/*
 * If the LOOKUP of a directory fails, the kernel drops its name, what is mounted there, and the
 * working directories beneath it. So it gets what this replica has; all that it can ask of the
 * directory then waits for a quorum itself, and fails.
 */
static int reply_unconfirmed(struct request *r)
{
    if (r->status != 0 || !S_ISDIR(r->result.attr.mode))
        return flow_reply(r, -ETIMEDOUT);
    entry_reply(r, &r->result.attr);
    return FLOW_ENDED;
}

static int run_lookup(struct request *r, int step)
{
    switch ((enum lookup_step)step) {
    case LOOKUP_REPLAY:
        replayer_answers_lookup(r);
        return FLOW_WAITS;
    case LOOKUP_BARRIER:
        flow_retry_at(r, LOOKUP_BARRIER);
        flow_if_unreached(r, LOOKUP_UNREACHED);
        fallback_read(r);
        return FLOW_WAITS;
    case LOOKUP_QUERY:
        r->caching.rechecks =
            !name_is_dots(r->name) && recheck_is_due(r, r->nodeid, PERMIT_EXECUTE);
        cached_begin(r);
        request_ask(r, lookup_query, flow_resume);
        return FLOW_WAITS;
    case LOOKUP_RENAMES:
        if (r->is_unreached)
            return LOOKUP_UNCONFIRMED;
        rename_race_check(r);
        return FLOW_WAITS;
    case LOOKUP_MOVED:
        if (r->status == 0 && moved_directories_hold_lookup(r))
            return FLOW_WAITS;
        note_answer(r);
        return r->status < 0 ? flow_reply(r, r->status) : FLOW_NEXT;
    case LOOKUP_DEFERRED_FILE:
        return flow_wait_if(!nodeid_is_local(r->nodeid) &&
                            deferred_hold(r, DEFERRED_LOOK, r->result.attr.ino));
    case LOOKUP_ENTRY:
        entry_reply_lookup(r);
        return FLOW_WAITS;

    /* No quorum has answered. */
    case LOOKUP_UNREACHED:
        request_ask(r, lookup_query, flow_resume);
        return FLOW_WAITS;
    case LOOKUP_UNCONFIRMED:
        break;
    }
    return reply_unconfirmed(r);
}

static void loop_lookup(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_lookup);
}

static const struct flow lookup_flow = {"lookup", lookup_steps, loop_lookup};

/* What is known of .raft/snapshots/TIME is in that snapshot. */
static void lookup_snapshot(fuse_req_t req, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    int tree = browser_find(m->browser, name);
    if (tree < 0) {
        fuse_reply_err(req, -tree);
        return;
    }
    struct request *r = request_new(req, nodeid_snapshot_root((unsigned)tree));
    request_set_name(r, ".");
    flow_start(r, &lookup_flow, LOOKUP_BARRIER);
}

static int own_query(const struct request *r, struct query_result *result)
{
    return store_getattr(r->store, r->ino, &result->attr);
}

/* The request for which the daemon opens the file has had its barrier. */
static bool lookup_own(fuse_req_t req, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    const uint64_t nodeid = own_descriptor_wanted(m, fuse_req_ctx(req)->pid, name);
    if (!nodeid)
        return false;
    struct request *r = request_new(req, nodeid);
    r->ino = inode_resolve(m, nodeid);
    request_ask(r, own_query, entry_reply_again);
    return true;
}

void op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    debug_assert_thread("loop");
    if (nodeid_is_own(parent) && name_is_dots(name)) { /* the number may be another file's by now */
        fuse_reply_err(req, ENOENT);
        return;
    }
    if (parent == (NODEID_LOCAL | STORE_ROOT_INO) && strcmp(name, "..") == 0) {
        parent = STORE_ROOT_INO;
        name = ".raft";
    }
    if (parent == NODEID_SNAPSHOTS) {
        lookup_snapshot(req, name);
        return;
    }
    if (replayer_answers_scratch(req, parent, name) ||
        (nodeid_is_special(parent) && lookup_own(req, name)))
        return;
    struct fuse_entry_param entry;
    int special = special_lookup(fuse_req_userdata(req), parent, name, &entry);
    if (special == 0) {
        fuse_reply_entry(req, &entry);
    } else if (special < 0) {
        special_fail_lookup(req, parent, name, special);
    } else {
        struct request *r = request_new(req, parent);
        if (request_set_name(r, name))
            flow_start(r, &lookup_flow, r->replays ? LOOKUP_REPLAY : LOOKUP_BARRIER);
    }
}

/* ---- READLINK ---- */

enum readlink_step { READLINK_QUERY, READLINK_REPLY };

static const char *const readlink_steps[] = {
    [READLINK_QUERY] = "query",
    [READLINK_REPLY] = "reply",
};

static int readlink_query(const struct request *r, struct query_result *result)
{
    return store_readlink(r->store, nodeid_ino(r->nodeid), &result->value);
}

/* A target never changes, so it needs no barrier. */
static int run_readlink(struct request *r, int step)
{
    switch ((enum readlink_step)step) {
    case READLINK_QUERY:
        request_ask(r, readlink_query, flow_resume);
        return FLOW_WAITS;
    case READLINK_REPLY:
        break;
    }
    request_reply_link(r);
    return FLOW_ENDED;
}

static void loop_readlink(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_readlink);
}

static const struct flow readlink_flow = {"readlink", readlink_steps, loop_readlink};

void op_readlink(fuse_req_t req, fuse_ino_t nodeid)
{
    if (nodeid_is_special(nodeid))
        fuse_reply_err(req, EINVAL);
    else
        flow_start(request_new(req, nodeid), &readlink_flow, READLINK_QUERY);
}

/* ---- FORGET ---- */

void op_forget(fuse_req_t req, fuse_ino_t nodeid, uint64_t lookups)
{
    entry_forget(fuse_req_userdata(req), nodeid, lookups);
    fuse_reply_none(req);
}

void op_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    for (size_t i = 0; i < count; i++)
        entry_forget(fuse_req_userdata(req), forgets[i].ino, forgets[i].nlookup);
    fuse_reply_none(req);
}
