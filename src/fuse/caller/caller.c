/* SPDX-License-Identifier: MIT */
#include "fuse/caller/caller.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/kcmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/array.h"
#include "base/memory.h"
#include "fuse/caller/process.h"
#include "fuse/mount_state.h"
#include "store/apply/permit.h"

enum { LINE_BYTES = 256, PATH_BYTES = 64 };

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

bool caller_is_dying(pid_t thread)
{
    const uint64_t kill_bit = 1u << (SIGKILL - 1);
    return thread > 0 && ((process_status(thread, "SigPnd:", 16) & kill_bit) ||
                          (process_status(thread, "ShdPnd:", 16) & kill_bit));
}

/* ---- Descriptors ---- */

static struct open_descriptor read_descriptor(pid_t thread, long number)
{
    char path[PATH_BYTES], line[LINE_BYTES];
    struct open_descriptor d = {.number = (int)number};
    snprintf(path, sizeof(path), "/proc/%d/fdinfo/%ld", (int)thread, number);
    FILE *file = fopen(path, "re");
    while (file && d.ino == 0 && fgets(line, sizeof(line), file)) {
        if (strncmp(line, "pos:", 4) == 0)
            d.position = strtoull(line + 4, NULL, 10);
        else if (strncmp(line, "flags:", 6) == 0)
            d.flags = (int)strtol(line + 6, NULL, 8);
        else if (strncmp(line, "ino:", 4) == 0)
            d.ino = strtoull(line + 4, NULL, 10);
    }
    if (file)
        fclose(file);
    return d;
}

/* A process that exits has given its memory back before it closes its files. */
static bool is_exiting(pid_t thread)
{
    return process_status(thread, "Tgid:", 10) != 0 && process_status(thread, "VmSize:", 10) == 0;
}

static DIR *open_descriptors(pid_t thread)
{
    char path[PATH_BYTES];
    snprintf(path, sizeof(path), "/proc/%d/fdinfo", (int)thread);
    return thread > 0 ? opendir(path) : NULL;
}

/* The lowest first. False: there are no more. */
static bool next_descriptor(DIR *dir, pid_t thread, struct open_descriptor *d)
{
    const struct dirent *entry = readdir(dir);
    while (entry && entry->d_name[0] == '.')
        entry = readdir(dir);
    if (entry)
        *d = read_descriptor(thread, strtol(entry->d_name, NULL, 10));
    return entry != NULL;
}

int caller_list_descriptors(pid_t thread, struct open_descriptor **list)
{
    int count = 0, capacity = 0;
    DIR *dir = open_descriptors(thread);
    *list = NULL;
    if (!dir)
        return -EACCES;
    for (struct open_descriptor d; next_descriptor(dir, thread, &d); (*list)[count++] = d) {
        if (count < capacity)
            continue;
        capacity = capacity ? 2 * capacity : 16;
        *list = memory_realloc(*list, (size_t)capacity * sizeof(d));
    }
    closedir(dir);
    return count;
}

dev_t caller_device_of(pid_t thread, int number)
{
    char path[PATH_BYTES];
    struct statx st;
    snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)thread, number);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &st) < 0)
        return 0;
    return makedev(st.stx_dev_major, st.stx_dev_minor);
}

int caller_compare_descriptors(pid_t thread, int number, pid_t other, int other_number)
{
    return (int)syscall(SYS_kcmp, thread, other, KCMP_FILE, number, other_number);
}

int caller_list_mappings(pid_t thread, struct file_mapping **list)
{
    char path[PATH_BYTES], access[5], *line = NULL;
    size_t line_bytes = 0;
    struct array all = {0};
    snprintf(path, sizeof(path), "/proc/%d/maps", (int)thread);
    FILE *maps = fopen(path, "re");
    *list = NULL;
    if (!maps)
        return -EACCES;
    while (getline(&line, &line_bytes, maps) > 0) {
        unsigned major, minor;
        struct file_mapping m = {0};
        if (sscanf(line, "%" SCNx64 "-%*x %4s %*s %x:%x %" SCNu64, &m.address, access, &major,
                   &minor, &m.ino) != 5 ||
            m.ino == 0)
            continue;
        m.device = makedev(major, minor);
        m.writes = access[1] == 'w' && access[3] == 's';
        array_append(&all, &m, sizeof(m));
    }
    free(line);
    fclose(maps);
    *list = (struct file_mapping *)(void *)all.data;
    return (int)(all.bytes / sizeof(**list));
}

static bool is_like(const struct open_descriptor *d, const struct caller_descriptor *like)
{
    return d->ino == like->nodeid && ((d->flags ^ like->flags) & (O_ACCMODE | O_APPEND)) == 0 &&
           (!like->at_start || d->position == 0);
}

int caller_has_descriptor(pid_t thread, const struct caller_descriptor *like)
{
    struct open_descriptor d;
    unsigned found = 0;
    DIR *dir = open_descriptors(thread);
    if (!dir)
        return thread > 0 && is_exiting(thread) ? 0 : -EACCES;
    for (unsigned i = 0; i < like->among && found <= like->lookalikes; i++) {
        if (!next_descriptor(dir, thread, &d))
            break;
        found += is_like(&d, like);
    }
    closedir(dir);
    return found > like->lookalikes;
}

bool caller_has_as(pid_t thread, int number, const struct caller_descriptor *like)
{
    struct open_descriptor d =
        thread > 0 ? read_descriptor(thread, number) : (struct open_descriptor){0};
    return is_like(&d, like);
}

/* ---- System calls ---- */

/* "running"; or the call's number, -1 outside of one, and its arguments. Empty if unknown. */
static void read_system_call(pid_t thread, char line[LINE_BYTES])
{
    char path[PATH_BYTES];
    snprintf(path, sizeof(path), "/proc/%d/syscall", (int)thread);
    FILE *file = fopen(path, "re");
    if (!file || !fgets(line, LINE_BYTES, file))
        line[0] = '\0';
    if (file)
        fclose(file);
}

enum caller_activity caller_activity(pid_t thread)
{
    char line[LINE_BYTES];
    read_system_call(thread, line);
    return line[0] == 'r' ? CALLER_RUNS : line[0] == '-' ? CALLER_FAULTS : CALLER_CALLS;
}

/* The thread is in fcntl(2) still. */
bool caller_locks_open_file(pid_t thread)
{
    char line[LINE_BYTES];
    unsigned long command;
    read_system_call(thread, line);
    return sscanf(line, "%*s %*x %lx", &command) == 1 && command == F_OFD_SETLKW;
}
