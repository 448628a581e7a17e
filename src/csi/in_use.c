/* SPDX-License-Identifier: MIT */
#include "csi/in_use.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <poll.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/thread.h"
#include "csi/claim_paths.h"
#include "host/mountinfo.h"

enum { COMPARE_MS = 5000, PATIENCE_MS = 2000, PAUSE_MS = 100 };
enum { DIR_BYTES = sizeof(CLAIM_MOUNTS "/") + NAME_MAX, RECORD_BYTES = DIR_BYTES + 1 + NAME_MAX };

struct bind {
    char name[NAME_MAX + 1]; /* the claim's */
    char *target;
    bool is_recorded;
};

struct binds {
    struct bind *all;
    size_t count;
};

static const char *node_name;
static bool keeps_records;

static const char *last_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

static void own_directory(const struct facts *status, char dir[DIR_BYTES])
{
    snprintf(dir, DIR_BYTES, CLAIM_MOUNTS "/%s@%s", facts_get(status, "id"), node_name);
    for (char *slash = dir + strlen(CLAIM_MOUNTS "/"); (slash = strchr(slash, '/'));)
        *slash = '_';
}

/* ---- The mount table ---- */

static struct bind *find_bind(const struct binds *binds, const char *name)
{
    for (size_t i = 0; i < binds->count; i++)
        if (strcmp(binds->all[i].name, name) == 0)
            return &binds->all[i];
    return NULL;
}

/* The oldest bind of each claim. Call free_binds() also after a failure. */
static bool read_binds(const struct volume *v, struct binds *binds, struct reply *reply)
{
    struct statx st;
    struct mountinfo mounts;
    struct array all = {0};
    if (statx(v->root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return reply_errno(reply, errno, "find the mounts of", CLAIMS, NULL);
    const int status = mountinfo_open(&mounts);
    while (mountinfo_next(&mounts)) {
        if (mounts.device != makedev(st.stx_dev_major, st.stx_dev_minor) || !*mounts.root ||
            !claim_is_id(mounts.root + 1) || find_bind(binds, last_name(mounts.root)))
            continue;
        struct bind bind = {.target = memory_strdup(mounts.dir)};
        snprintf(bind.name, sizeof(bind.name), "%s", last_name(mounts.root));
        array_append(&all, &bind, sizeof(bind));
        *binds = (struct binds){(void *)all.data, all.bytes / sizeof(bind)};
    }
    mountinfo_close(&mounts);
    return status == 0 || reply_errno(reply, -status, "find the mounts of", CLAIMS, NULL);
}

static void free_binds(struct binds *binds)
{
    for (size_t i = 0; i < binds->count; i++)
        memory_free(binds->all[i].target);
    memory_free(binds->all);
}

/* ---- Keeping this driver's records ---- */

static bool is_missing(const struct volume *v, const char *path)
{
    const int fd = volume_open_beneath(v->root, path, O_PATH);
    if (fd >= 0)
        close(fd);
    return fd < 0 && errno == ENOENT;
}

static bool remove_path(const struct volume *v, const char *path, struct reply *reply)
{
    struct txn_script script = {0};
    txn_line(&script, "rmtree", path);
    return volume_transact(v, "update", &script, NULL, reply);
}

static bool put_record(const struct volume *v, const char *dir, const struct bind *bind,
                       struct reply *reply)
{
    struct txn_script script = {0};
    char path[RECORD_BYTES];
    snprintf(path, sizeof(path), "%s/%s", dir, bind->name);
    txn_if(&script, CLAIM_RECORDS, "exists");
    txn_line(&script, "mkdirs", dir);
    txn_line(&script, "chmod", CLAIM_MOUNTS);
    txn_words(&script, "700");
    txn_line(&script, "put", path);
    txn_value(&script, bind->target, strlen(bind->target));
    return volume_transact(v, "update", &script, NULL, reply);
}

/* Removals come first, since they also succeed on a full disk. */
static bool write_differences(const struct volume *v, const char *dir, const struct binds *binds,
                              struct reply *reply)
{
    struct txn_script script = {0};
    struct txn_reply results = {0};
    struct txn_result record;
    if (binds->count == 0)
        return is_missing(v, dir) || remove_path(v, dir, reply);
    if (is_missing(v, CLAIM_RECORDS)) /* so no driver would delete anything */
        return true;
    txn_line(&script, "list", dir);
    txn_words(&script, "values");
    bool good = volume_transact(v, "update", &script, &results, reply);
    while (good && txn_next(&results, &record)) {
        if (record.kind != TXN_VALUE)
            continue;
        struct bind *bind = find_bind(binds, last_name(record.path));
        if (bind)
            bind->is_recorded = strcmp(bind->target, record.data) == 0;
        else
            good = remove_path(v, record.path, reply);
    }
    txn_reply_free(&results);
    for (size_t i = 0; good && i < binds->count; i++)
        good = binds->all[i].is_recorded || put_record(v, dir, &binds->all[i], reply);
    return good;
}

/* Without a quorum it sends no request that would wait, which could delay the driver's exit. */
static void update_records(struct reply *reply)
{
    struct facts *status = memory_alloc(sizeof(*status));
    struct volume v;
    struct binds binds = {0};
    char dir[DIR_BYTES];
    if (volume_open(&v, CLAIM_MOUNTS, reply) && volume_read_status(&v, status, reply) &&
        !facts_is_client(status) && facts_has_quorum(status) && read_binds(&v, &binds, reply)) {
        own_directory(status, dir);
        write_differences(&v, dir, &binds, reply);
    }
    free_binds(&binds);
    volume_close(&v);
    memory_free(status);
}

static void *keep_records(void *unused)
{
    struct pollfd table = {.fd = open(MOUNTINFO_PATH, O_RDONLY | O_CLOEXEC), .events = POLLPRI};
    for (enum grpc_status last = GRPC_OK;; poll(&table, 1, COMPARE_MS)) {
        struct reply reply = {0};
        update_records(&reply);
        if (reply.status != last && reply.status != GRPC_OK && reply.status != GRPC_UNAVAILABLE)
            report_warn("other hosts may not know which claims are mounted here: %s", reply.why);
        last = reply.status;
    }
    return unused;
}

/* A driver that cannot mount sees no pod's bind, and may have the name of one that does. */
void in_use_start(const char *node)
{
    node_name = node;
    keeps_records = prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN) != 0;
    if (keeps_records)
        thread_start_detached("in-use", keep_records, NULL);
}

/* ---- Before a deletion ---- */

static bool require_no_bind(const struct volume *v, struct reply *reply)
{
    struct binds binds = {0};
    const bool known = read_binds(v, &binds, reply);
    const struct bind *bind = find_bind(&binds, last_name(v->id));
    if (bind)
        reply_fail(reply, GRPC_FAILED_PRECONDITION,
                   "%.300s is in use: %s has it mounted at %.300s. Stop what uses it", v->id,
                   node_name, bind->target);
    free_binds(&binds);
    return known && !bind;
}

static bool find_member(const struct facts *status, const char *dir, struct facts_member *member)
{
    const char *name = last_name(dir);
    for (int k = 0; facts_member(status, k, member); k++)
        if (strncmp(name, member->name, strlen(member->name)) == 0 &&
            name[strlen(member->name)] == '@')
            return true;
    return false;
}

/* Adds a `get` of the claim's record for each other driver whose member is up. */
static bool add_lookups(const struct volume *v, struct txn_script *lookups, struct reply *reply)
{
    struct facts *status = memory_alloc(sizeof(*status));
    struct facts_member member;
    struct txn_script script = {0};
    struct txn_reply results = {0};
    struct txn_result dir;
    char own[DIR_BYTES] = "", path[RECORD_BYTES];
    txn_line(&script, "list", CLAIM_MOUNTS);
    const bool known = volume_transact(v, "look up", &script, &results, reply) &&
                       volume_read_status(v, status, reply);
    if (known && keeps_records)
        own_directory(status, own);
    while (known && txn_next(&results, &dir)) {
        if (dir.kind != TXN_ENTRY || !S_ISDIR(dir.mode) || !strchr(dir.path, '@') ||
            strcmp(last_name(dir.path), last_name(own)) == 0)
            continue;
        snprintf(path, sizeof(path), CLAIM_MOUNTS "/%s/%s", last_name(dir.path), last_name(v->id));
        if (!find_member(status, dir.path, &member))
            remove_path(v, dir.path, &(struct reply){0}); /* or the next deletion does */
        else if (member.up)
            txn_line(lookups, "get", path);
    }
    txn_reply_free(&results);
    memory_free(status);
    return known;
}

static bool require_no_record(const struct volume *v, struct reply *reply)
{
    struct txn_script lookups = {0};
    struct txn_reply results = {0};
    struct txn_result record;
    bool unused = add_lookups(v, &lookups, reply) &&
                  (!lookups.lines || volume_transact(v, "look up", &lookups, &results, reply));
    while (unused && txn_next(&results, &record)) {
        const char *node = strchr(record.path, '@') + 1;
        if (record.kind == TXN_VALUE)
            unused = reply_fail(reply, GRPC_FAILED_PRECONDITION,
                                "%.200s is in use: %.*s has it mounted at %.300s. Stop what uses "
                                "it. If that host's driver is gone, remove %s",
                                v->id, (int)strcspn(node, "/"), node, record.data, record.path);
    }
    txn_reply_free(&results);
    return unused;
}

/* A deletion may follow another host's unpublishing at once, so its record gets time to go. */
bool in_use_require_none(const struct volume *v, struct reply *reply)
{
    const uint64_t until_us = clock_mono_us() + PATIENCE_MS * UINT64_C(1000);
    while (require_no_bind(v, reply)) {
        if (require_no_record(v, reply))
            return true;
        if (reply->status != GRPC_FAILED_PRECONDITION || clock_mono_us() >= until_us)
            break;
        *reply = (struct reply){0};
        poll(NULL, 0, PAUSE_MS);
    }
    return false;
}
