/* SPDX-License-Identifier: MIT */
/*
 * ops_xattr.c - extended attributes, access control lists among them.
 *
 * Queries pass a barrier, with two exceptions for the root, through which the special files must be
 * reachable without a quorum: see is_for_path_walk() and op_listxattr(). Never ENOSYS: the kernel
 * would ask no more.
 */
#include <errno.h>
#include <linux/capability.h>
#include <string.h>

#include "fuse/caller/caller.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/file/propose.h"
#include "fuse/nodeid.h"
#include "fuse/ops/changed.h"
#include "fuse/ops/ops.h"
#include "fuse/request/request.h"

/* ---- Changes ---- */

struct set_request {
    struct request request;
    uint32_t flags;
};

static struct command command_for_attribute(const struct request *r, enum command_op op)
{
    return (struct command){.op = op,
                            .ino = r->ino,
                            .attribute = r->name,
                            .attribute_bytes = (uint32_t)strlen(r->name)};
}

static void set_send(struct request *r)
{
    r->ino = inode_resolve(r->mount, r->nodeid);
    if (deferred_hold(r, DEFERRED_CHANGE, r->ino, set_send))
        return;
    struct command command = command_for_attribute(r, COMMAND_SETXATTR);
    command.mode = request_state(r, struct set_request)->flags;
    command.data = r->data;
    command.data_bytes = (uint32_t)r->bytes;
    propose_as_caller(r, &command, SUBMIT_TREE, request_reply_changed);
}

static void remove_send(struct request *r)
{
    r->ino = inode_resolve(r->mount, r->nodeid);
    if (deferred_hold(r, DEFERRED_CHANGE, r->ino, remove_send))
        return;
    struct command command = command_for_attribute(r, COMMAND_REMOVEXATTR);
    propose_as_caller(r, &command, SUBMIT_TREE, request_reply_changed);
}

/* A request to change the attribute `name`; NULL if it was refused already. */
static struct request *request_for_attribute(fuse_req_t req, uint64_t nodeid, const char *name)
{
    if (nodeid_is_special(nodeid) || nodeid_is_local(nodeid) || changed_is_name(name)) {
        fuse_reply_err(req, nodeid_is_local(nodeid) ? EROFS : EPERM);
        return NULL;
    }
    struct request *r = &request_new_with(struct set_request, req, nodeid)->request;
    return request_set_name(r, name) ? r : NULL;
}

void op_setxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, const char *value,
                 size_t bytes, int flags)
{
    struct request *r = request_for_attribute(req, nodeid, name);
    if (!r)
        return;
    r->data = value;
    r->bytes = bytes;
    request_state(r, struct set_request)->flags = (uint32_t)flags;
    set_send(r);
}

void op_removexattr(fuse_req_t req, fuse_ino_t nodeid, const char *name)
{
    struct request *r = request_for_attribute(req, nodeid, name);
    if (r)
        remove_send(r);
}

/* ---- Queries ---- */

static int get_query(const struct request *r, struct query_result *result)
{
    return store_getxattr(r->store, r->ino, r->name, &result->value);
}

/* The `trusted` namespace is listed only for privileged callers. */
static int list_query(const struct request *r, struct query_result *result)
{
    bool trusted = caller_is_privileged(r->fuse, CAP_SYS_ADMIN);
    return store_listxattr(r->store, r->ino, trusted, &result->value);
}

/* A file whose creation is pending, or that was removed, has no attributes. */
static void reply_query(struct request *r)
{
    if (r->status == -ESTALE && (store_is_orphan(r->mount->store, r->ino) ||
                                 deferred_shows(r->mount, r->ino, &r->result.attr)))
        r->status = *r->name ? -ENODATA : 0;
    else if (r->status == 0 && changed_is_name(r->name))
        changed_format(r);
    request_reply_attribute(r);
}

/*
 * The kernel sends this request before it changes content: after the OPEN of open(2) with O_TRUNC,
 * and before some writes. Those would fail with it, so it never fails. This replica's answer
 * suffices, because applying the change clears file capabilities anyway.
 */
static bool precedes_write(const struct request *r)
{
    return r->bytes == 0 && strcmp(r->name, "security.capability") == 0;
}

static int capability_query(const struct request *r, struct query_result *result)
{
    int status = get_query(r, result);
    return status == 0 || status == -EAGAIN ? status : -ENODATA;
}

static void query_ask(struct request *r)
{
    query_fn *get = precedes_write(r)          ? capability_query
                    : changed_is_name(r->name) ? changed_query
                                               : get_query;
    request_ask(r, *r->name ? get : list_query, reply_query);
}

/* The kernel reads the root's ACL, and a security module its label, to permit any path walk. */
static bool is_for_path_walk(const struct request *r)
{
    return r->nodeid == STORE_ROOT_INO && (strncmp(r->name, "system.", strlen("system.")) == 0 ||
                                           strncmp(r->name, "security.", strlen("security.")) == 0);
}

static void query_start(struct request *r)
{
    r->ino = inode_resolve(r->mount, r->nodeid);
    if (is_for_path_walk(r) || precedes_write(r))
        query_ask(r);
    else if (nodeid_is_local(r->nodeid) ||
             !deferred_hold(r, DEFERRED_ATTRIBUTES, r->ino, query_start))
        request_look(r, query_ask);
}

void op_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t bytes)
{
    if (nodeid_is_special(nodeid)) {
        fuse_reply_err(req, ENODATA);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->bytes = bytes;
    if (r->just_looked) /* an ACL read for a permission check: keep the record */
        walk_note(&r->mount->looked, r->caller, r->just_looked);
    if (request_set_name(r, name))
        query_start(r);
}

void op_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t bytes)
{
    struct request *r = request_new(req, nodeid);
    r->bytes = bytes;
    if (nodeid == STORE_ROOT_INO) /* `ls -l` of the mount point works without a quorum */
        r->unreached = query_ask;
    if (nodeid_is_special(nodeid))
        request_reply_attribute(r);
    else
        query_start(r);
}
