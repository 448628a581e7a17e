/* SPDX-License-Identifier: MIT */
/*
 * ops_getattr.c - GETATTR.
 *
 * It waits for a barrier, as LOOKUP does. Exempt are also the root's own attributes: every path
 * walk needs those, and the special files must answer without a quorum.
 */
#include <errno.h>
#include <fcntl.h>

#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/late_names.h"
#include "fuse/cache/moved_directories.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/cache/rename_race.h"
#include "fuse/caller/system_call.h"
#include "fuse/file/handle.h"
#include "fuse/inotify/replayer_answers.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/request/fallback.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/descriptor_search.h"
#include "fuse/special/special.h"

enum getattr_step {
    GETATTR_WALK,
    GETATTR_NAMES,
    GETATTR_DEFERRED,
    GETATTR_BARRIER,
    GETATTR_CURRENT,
    GETATTR_QUERY,
    GETATTR_SIZE,
    GETATTR_SEARCH,
    GETATTR_UNREACHED,
    GETATTR_UNCONFIRMED,
};

static const char *const getattr_steps[] = {
    [GETATTR_WALK] = "moved or renamed name",
    [GETATTR_NAMES] = "cached names",
    [GETATTR_DEFERRED] = "deferred changes",
    [GETATTR_BARRIER] = "barrier",
    [GETATTR_CURRENT] = "end of barrier",
    [GETATTR_QUERY] = "query",
    [GETATTR_SIZE] = "cached size",
    [GETATTR_SEARCH] = "search for descriptors",
    [GETATTR_UNREACHED] = "caller's system call",
    [GETATTR_UNCONFIRMED] = "reply without quorum",
};

struct getattr_request {
    struct request request;
    double timeout_s;   /* how long the kernel may keep the answer */
    bool was_deferred;  /* a truncation of the file, when the query began */
    bool precedes_read; /* as its caller's system call shows, if no quorum has answered */
};

static struct getattr_request *getattr_of(struct request *r)
{
    return request_state(r, struct getattr_request);
}

/* ---- Replies ---- */

/*
 * The root gets its owner with the cluster's first command, which may follow the mount. Until then
 * it is this node's user's, or the kernel would not let in a founder who is not root.
 */
static void own_new_root(const struct mount *m, struct store_attr *attr)
{
    if (attr->ino != STORE_ROOT_INO || attr->ctime_ns != 0)
        return;
    attr->uid = m->owner_uid;
    attr->gid = m->owner_gid;
}

/*
 * The st_blksize for a program that has just opened the file for writing, or 0. It holds back that
 * much of a log, and loses it when it is killed. Only the new file of cp, which is created with
 * O_EXCL, gets a large one: each write is a command.
 */
static blksize_t writer_block_bytes(const struct inode *inode, const struct store_attr *attr)
{
    const struct handle *newest =
        inode ? list_entry(list_first(&inode->handles), struct handle, of_inode) : NULL;
    if (!newest || !handle_writes(newest))
        return 0;
    bool is_copy = (newest->flags & (O_ACCMODE | O_APPEND | O_EXCL)) == (O_WRONLY | O_EXCL);
    return is_copy && attr->size_bytes == 0 ? COMMAND_DATA_BYTES : STORE_CHUNK_BYTES;
}

static struct inode *inode_of(const struct request *r)
{
    return nodeid_is_local(r->nodeid) ? NULL : inode_find(r->mount, r->ino);
}

static bool has_deferred_truncation(const struct inode *inode)
{
    return inode && deferred_hides_version(inode, 0);
}

static int ask_again(struct request *r)
{
    if (r->handle)
        flow_if_unreached(r, GETATTR_UNREACHED);
    return GETATTR_NAMES;
}

/*
 * A deferred truncation shows only to its holders. Their SEEK_END commits it: that uses the size in
 * the kernel's inode, which the answer to another process's stat can raise again at any moment.
 * But an appender that has deferred one has no claim that would hide the empty value.
 */
static int reply_attributes(struct request *r)
{
    struct inode *inode = inode_of(r);
    const bool has_content = r->result.attr.size_bytes > 0;
    if (has_content && getattr_of(r)->was_deferred && !has_deferred_truncation(inode))
        return ask_again(r); /* it may have been committed after the query */
    const bool hidden =
        has_content && inode && deferred_hides_version(inode, r->result.attr.version);
    const bool places_write = r->handle && (~r->handle->flags & (O_APPEND | O_TRUNC));
    if (hidden && places_write && deferred_hold(r, DEFERRED_CONTENT, r->ino))
        return FLOW_WAITS;
    if (hidden && descriptor_search_hold(r, inode))
        return FLOW_WAITS;
    if (hidden && descriptor_search_found_caller(r))
        r->result.attr.size_bytes = 0;
    else if (hidden)
        size_refresh_note_hidden(inode, r->result.attr.size_bytes);
    request_reply_attr(r, getattr_of(r)->timeout_s, writer_block_bytes(inode, &r->result.attr));
    return FLOW_ENDED;
}

/*
 * The path to .status leads through the root, and health: is needed most when the store cannot be
 * read. A root that has never been read lets only this node's user in.
 */
static int reply_last_root(struct request *r)
{
    static const struct store_attr unknown = {
        .ino = STORE_ROOT_INO, .mode = S_IFDIR | S_IRWXU, .nlink = 2};
    r->status = 0;
    r->result.attr = r->mount->requests->root_attr.ino ? r->mount->requests->root_attr : unknown;
    own_new_root(r->mount, &r->result.attr);
    request_reply_attr(r, 0, 0);
    return FLOW_ENDED;
}

/* ---- The steps ---- */

static int check_names(struct request *r)
{
    r->ino = inode_resolve(r->mount, r->nodeid);
    if (r->nodeid == STORE_ROOT_INO && nodeid_is_own(r->just_looked))
        revocation_begin_getattr(r); /* O_CREAT checks the directory between two LOOKUPs */
    if (r->nodeid == STORE_ROOT_INO || nodeid_is_local(r->nodeid) || size_refresh_is_own(r))
        return GETATTR_QUERY;
    if (revocation_refuses(r))
        return flow_reply(r, -EACCES);
    return flow_wait_if(late_names_hold(r));
}

static int await_barrier(struct request *r)
{
    if (r->handle && handle_writes(r->handle)) /* see on_system_call() */
        request_look(r, flow_resume);
    else
        fallback_read(r);
    return FLOW_WAITS;
}

static int getattr_query(const struct request *r, struct query_result *result)
{
    const int status = store_getattr(r->store, r->ino, &result->attr);
    return status == 0 ? cached_find_volume(r, result) : status;
}

static int settle_size(struct request *r)
{
    if (r->nodeid == STORE_ROOT_INO && (r->status == -EIO || r->status == -EUCLEAN))
        return reply_last_root(r);
    if (r->status < 0)
        return flow_reply(r, r->status);
    if (r->handle && size_refresh_must_stay(r->mount, r->nodeid, &r->result.attr))
        return flow_reply(r, -ESTALE); /* the caller would go by the kernel's size */
    if (r->nodeid == STORE_ROOT_INO)
        r->mount->requests->root_attr = r->result.attr;
    own_new_root(r->mount, &r->result.attr);
    cached_note_volume(r);
    const double timeout_s = notify_attr_timeout(r);
    const bool may_be_cached = recheck_note_getattr(r->mount, r->nodeid, &r->result.attr);
    const bool lasts =
        !replayer_answers_widen_mode(r) && revocation_check_getattr(r) && may_be_cached;
    getattr_of(r)->timeout_s = lasts ? timeout_s : 0;
    if (may_be_cached)
        size_refresh_keep_pages(r);
    size_refresh_settle(r);
    return FLOW_WAITS;
}

/*
 * Before Linux 6.6 some descriptors use the page cache (new_handle.c), and each read(2) of one asks
 * for the attributes first. It works without a quorum, so it gets this replica's. SEEK_END sends
 * the same request and must fail: a write at a stale end would destroy other nodes' appends.
 */
static void on_system_call(void *ctx, struct system_call call)
{
    getattr_of(ctx)->precedes_read = call.transfer == TRANSFER_DESCRIPTOR && !call.writes;
    flow_resume(ctx);
}

static int run_getattr(struct request *r, int step)
{
    switch ((enum getattr_step)step) {
    case GETATTR_WALK: /* these take the records of the caller's walk, so they are passed once */
        if (r->handle)
            flow_if_unreached(r, GETATTR_UNREACHED);
        return flow_wait_if(moved_directories_hold_getattr(r) || rename_race_hold_getattr(r));
    case GETATTR_NAMES:
        flow_retry_at(r, GETATTR_NAMES);
        return check_names(r);
    case GETATTR_DEFERRED:
        return flow_wait_if(deferred_hold(r, DEFERRED_LOOK, r->ino));
    case GETATTR_BARRIER:
        return await_barrier(r);
    case GETATTR_CURRENT:
        revocation_begin_getattr(r);
        cached_begin(r);
        return FLOW_NEXT;
    case GETATTR_QUERY:
        getattr_of(r)->was_deferred = has_deferred_truncation(inode_of(r));
        request_ask(r, getattr_query, flow_resume);
        return FLOW_WAITS;
    case GETATTR_SIZE:
        return settle_size(r);
    case GETATTR_SEARCH:
        flow_retry_at(r, GETATTR_SEARCH);
        return reply_attributes(r);

    /* No quorum has answered for a descriptor. */
    case GETATTR_UNREACHED:
        system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, on_system_call, r);
        return FLOW_WAITS;
    case GETATTR_UNCONFIRMED:
        break;
    }
    return getattr_of(r)->precedes_read ? GETATTR_QUERY : flow_reply(r, -ETIMEDOUT);
}

static void loop_getattr(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_getattr);
}

static const struct flow getattr_flow = {"getattr", getattr_steps, loop_getattr};

void op_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct stat stat;
    if (!nodeid_is_special(nodeid)) {
        struct request *r = &request_new_with(struct getattr_request, req, nodeid)->request;
        r->handle = fi ? handle_of(req, fi) : NULL; /* lseek(2) gives one, fstat(2) does not */
        flow_start(r, &getattr_flow, GETATTR_WALK);
        return;
    }
    int status = special_getattr(fuse_req_userdata(req), nodeid, &stat);
    if (status < 0) {
        fuse_reply_err(req, -status);
        return;
    }
    if (fi && S_ISREG(stat.st_mode))
        special_adjust_size(handle_of(req, fi), &stat);
    fuse_reply_attr(req, &stat, 0);
}
