/* SPDX-License-Identifier: MIT */
#include "fuse/caller/credentials.h"

#include <errno.h>
#include <limits.h>
#include <linux/capability.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/mount_state.h"
#include "store/apply/permit.h"

enum { PATH_BYTES = 64 };

/* ---- Capabilities ---- */

/* The first 32, in the thread's own user namespace; 0 if they cannot be read. */
static uint32_t effective_capabilities(pid_t thread)
{
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, thread};
    struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3] = {0};
    return thread > 0 && syscall(SYS_capget, &header, data) == 0 ? data[0].effective : 0;
}

/* The first lines of a uid_map or gid_map: inner id, outer id, count. Zeros where it has none. */
struct id_map {
    uint32_t lines[COMMAND_ID_RANGES][3];
};

static struct id_map read_id_map(pid_t thread, const char *name)
{
    char path[PATH_BYTES];
    struct id_map map = {0};
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)thread, name);
    FILE *file = fopen(path, "re");
    if (!file)
        return map;
    for (int i = 0; i < COMMAND_ID_RANGES; i++)
        if (fscanf(file, "%u %u %u", &map.lines[i][0], &map.lines[i][1], &map.lines[i][2]) != 3)
            break;
    fclose(file);
    return map;
}

/*
 * The ids, as the mount has them, that are mapped in the thread's user namespace. For a namespace
 * below the daemon's, /proc gives just those as the outer ids. For the daemon's own it gives the
 * parent's, so that one is recognized by its map. Ids beyond the first ranges count as unmapped.
 */
static struct command_ids mapped_ids(pid_t thread, const char *name)
{
    struct id_map map = read_id_map(thread, name), own = read_id_map(getpid(), name);
    struct command_ids ids = {0};
    if (map.lines[0][2] && memcmp(&map, &own, sizeof(map)) == 0) {
        ids.ranges[0].count = UINT32_MAX;
        return ids;
    }
    for (int i = 0; i < COMMAND_ID_RANGES; i++) {
        ids.ranges[i].first = map.lines[i][1];
        ids.ranges[i].count = map.lines[i][2];
    }
    return ids;
}

static void add_capabilities(struct command_caller *caller, pid_t thread)
{
    caller->capabilities = effective_capabilities(thread) & PERMIT_CAPABILITIES;
    if (caller->capabilities == 0)
        return;
    caller->mapped_uids = mapped_ids(thread, "uid_map");
    caller->mapped_gids = mapped_ids(thread, "gid_map");
}

bool caller_is_privileged(fuse_req_t req, int capability)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    return ctx->uid == 0 || ((effective_capabilities(ctx->pid) & 1u << capability) &&
                             mapped_ids(ctx->pid, "uid_map").ranges[0].count == UINT32_MAX);
}

/* ---- Credentials ---- */

/* False: they cannot be read. */
static bool add_groups(struct command_caller *caller, fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    uint32_t groups[COMMAND_MAX_GROUPS];
    int count = fuse_req_getgroups(req, COMMAND_MAX_GROUPS, groups);
    if (ctx->pid == 0 || count <= 0)
        return ctx->pid != 0 && count == 0;
    if (count > COMMAND_MAX_GROUPS)
        count = COMMAND_MAX_GROUPS;
    uint32_t *copy = memory_alloc((size_t)count * sizeof(*copy));
    memcpy(copy, groups, (size_t)count * sizeof(*copy));
    caller->groups = copy;
    caller->group_count = (uint16_t)count;
    return true;
}

bool caller_init(struct command_caller *caller, fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    const struct mount *m = fuse_req_userdata(req);
    *caller = (struct command_caller){.uid = ctx->uid, .gid = ctx->gid};
    if (ctx->uid == 0)
        return true; /* root needs no groups, and asking costs a file of /proc */
    if (store_level(m->store) >= 2)
        add_capabilities(caller, ctx->pid);
    return add_groups(caller, req);
}

static bool is_member(fuse_req_t req, uint32_t gid)
{
    uint32_t *groups = memory_alloc(NGROUPS_MAX * sizeof(*groups));
    int count = fuse_req_getgroups(req, NGROUPS_MAX, groups), i = 0;
    while (i < count && groups[i] != gid)
        i++;
    memory_free(groups);
    return i < count;
}

/* At the front, so that the next call does not push it out. */
void caller_prefer(struct command_caller *caller, fuse_req_t req, uint32_t gid)
{
    uint32_t *groups = (uint32_t *)caller->groups;
    size_t at = 0;
    if (!caller_is_truncated(caller))
        return;
    while (at < COMMAND_MAX_GROUPS - 1 && groups[at] != gid)
        at++;
    if (groups[at] != gid && !is_member(req, gid))
        return;
    memmove(groups + 1, groups, at * sizeof(*groups));
    groups[0] = gid;
}

void caller_join(struct command_caller *caller, uint32_t gid)
{
    size_t count = caller->group_count;
    uint32_t *groups = memory_realloc((void *)caller->groups, (count + 1) * sizeof(*groups));
    groups[count] = gid;
    caller->groups = groups;
    caller->group_count++;
}

void caller_close(struct command_caller *caller)
{
    memory_free((void *)caller->groups);
    caller->groups = NULL;
    caller->group_count = 0;
}

int caller_access(fuse_req_t req, struct store *store, const struct store_attr *attr, unsigned want)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    unsigned everybody = attr->mode & attr->mode >> 3 & attr->mode >> 6;
    bool free_to_all = (want & ~everybody) == 0 && !attr->has_xattrs;
    if (free_to_all || ctx->uid == 0 || ctx->pid == 0)
        return 0;
    struct command_caller caller = {.uid = ctx->uid, .gid = ctx->gid};
    if (ctx->uid != attr->uid)
        add_groups(&caller, req);
    caller_prefer(&caller, req, attr->gid);
    int status = store_access(store, &caller, attr, want);
    if (status == -EACCES)
        add_capabilities(&caller, ctx->pid);
    if (caller.capabilities)
        status = store_access(store, &caller, attr, want);
    caller_close(&caller);
    return status;
}
