/* SPDX-License-Identifier: MIT */
#include "csi/in_use.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/clock.h"

enum { PATIENCE_MS = 2000, PAUSE_MS = 100 };

/* The records of one volume. */
struct survey {
    struct facts status;
    char own[MOUNT_RECORD_DIR_BYTES]; /* this driver's directory, or "" */
    uint64_t tag;                     /* of CLAIM_MOUNTS: it changes when a directory is added */
    struct txn_reply records;         /* a value or an absence for each member's directory */
};

/* ---- Reading the records ---- */

/* `path` is a driver's directory, or a record in it. */
static bool find_member(const struct facts *status, const char *path, struct facts_member *member)
{
    const char *name = path + strlen(CLAIM_MOUNTS "/");
    for (int k = 0; facts_member(status, k, member); k++)
        if (strncmp(name, member->name, strlen(member->name)) == 0 &&
            name[strlen(member->name)] == '@')
            return true;
    return false;
}

/* The condition spares a member that has joined again, and written a record, since the listing. */
static void remove_directory(const struct volume *v, const struct txn_result *dir)
{
    struct txn_script script = {0};
    txn_if(&script, dir->path, "tag %" PRIu64, dir->tag);
    txn_line(&script, "rmtree", dir->path);
    volume_transact(v, "update", &script, nullptr, &(struct reply){0}); /* or the next call does */
}

/* The members are read after the listing, so they include all that have written to it. */
static struct survey *survey_read(const struct volume *v, struct reply *reply)
{
    struct survey *s = memory_alloc(sizeof(*s));
    struct facts_member member;
    struct txn_script script = {0};
    struct txn_reply listing = {0};
    struct txn_result dir;
    char name[NAME_MAX + 1], path[MOUNT_RECORD_PATH_BYTES];
    memset(s, 0, sizeof(*s));
    mount_records_name(v->id, name);
    txn_line(&script, "stat", CLAIM_MOUNTS);
    txn_line(&script, "list", CLAIM_MOUNTS);
    bool known = volume_transact(v, "look up", &script, &listing, reply) &&
                 volume_read_status(v, &s->status, reply);
    if (known && mount_records_are_kept())
        mount_records_directory(&s->status, s->own);
    while (known && txn_next(&listing, &dir)) {
        if (dir.kind != TXN_ENTRY || !S_ISDIR(dir.mode))
            continue;
        if (strcmp(dir.path, CLAIM_MOUNTS) == 0) {
            s->tag = dir.tag;
        } else if (find_member(&s->status, dir.path, &member)) {
            snprintf(path, sizeof(path), "%s/%s", dir.path, name);
            txn_line(&script, "get", path);
        } else if (strchr(dir.path, '@')) {
            remove_directory(v, &dir);
        }
    }
    txn_reply_free(&listing);
    if (known && (!script.lines || volume_transact(v, "look up", &script, &s->records, reply)))
        return s;
    txn_reply_free(&s->records);
    memory_free(s);
    return nullptr;
}

static void survey_free(struct survey *s)
{
    txn_reply_free(&s->records);
    memory_free(s);
}

static bool is_own(const struct survey *s, const struct txn_result *record)
{
    return strncmp(record->path, s->own, strlen(s->own)) == 0 &&
           record->path[strlen(s->own)] == '/';
}

/* "HOST has it mounted at TARGET" */
static void describe(const struct txn_result *record, char text[REPLY_WHY_BYTES])
{
    const char *node = strchr(record->path, '@') + 1;
    snprintf(text, REPLY_WHY_BYTES, "%.*s has it mounted at %.300s", (int)strcspn(node, "/"), node,
             record->data);
}

/* A call may follow another host's unpublishing at once, so that host's record gets time to go. */
static bool pause_to_repeat(uint64_t start_us, struct reply *reply)
{
    if ((reply->status != GRPC_FAILED_PRECONDITION && reply->status != GRPC_ABORTED) ||
        clock_mono_us() >= start_us + PATIENCE_MS * UINT64_C(1000))
        return false;
    *reply = (struct reply){0};
    poll(nullptr, 0, PAUSE_MS);
    return true;
}

/* ---- Before a bind ---- */

static bool is_writer(const struct txn_result *record)
{
    const size_t bytes = strlen(MOUNT_RECORD_READ_ONLY);
    return record->bytes < bytes ||
           strcmp(record->data + record->bytes - bytes, MOUNT_RECORD_READ_ONLY) != 0;
}

static bool refuse_host(const struct volume *v, const struct survey *s,
                        const struct txn_result *record, enum in_use_conflict conflict,
                        struct reply *reply)
{
    struct facts_member member = {.name = ""};
    char holder[REPLY_WHY_BYTES];
    describe(record, holder);
    find_member(&s->status, record->path, &member);
    return reply_fail(reply, GRPC_FAILED_PRECONDITION,
                      "%.200s is for one %s, and %.400s. It passes on when that host has "
                      "unmounted it: stop what uses it (a Deployment needs the strategy Recreate), "
                      "or share it as ReadWriteMany. If that host is lost, run raftfsctl members "
                      "remove %s. If only its driver and that mount are gone, remove %s",
                      v->id, conflict == IN_USE_ALL ? "host" : "writing host", holder, member.name,
                      record->path);
}

/*
 * A record that a bind holds in place is not written again, so a further pod starts on a full disk
 * too. Any other gets a new revision, which voids a removal that is under way.
 */
static bool compare_and_set(const struct volume *v, struct survey *s, const struct bind *wanted,
                            enum in_use_conflict conflict, struct reply *reply)
{
    struct txn_script script = {0};
    struct txn_result record, own = {0};
    struct bind bound;
    bool is_free = mount_records_find_bind(v, &bound, reply);
    if (conflict != IN_USE_NONE)
        txn_if(&script, CLAIM_MOUNTS, "tag %" PRIu64, s->tag);
    while (is_free && txn_next(&s->records, &record)) {
        const bool exists = record.kind == TXN_VALUE;
        if (exists && is_own(s, &record))
            own = record;
        if (conflict == IN_USE_NONE || is_own(s, &record))
            continue;
        if (!exists)
            txn_if(&script, record.path, "absent");
        else if (conflict == IN_USE_WRITERS && !is_writer(&record))
            txn_if(&script, record.path, "revision %" PRIu64, record.revision);
        else
            is_free = refuse_host(v, s, &record, conflict, reply);
    }
    const bool is_recorded = own.path && !bound.is_intent &&
                             (wanted->is_read_only || (is_writer(&own) && !bound.is_read_only));
    if (!is_free || is_recorded) {
        txn_script_free(&script);
        return is_free;
    }
    if (wanted->is_read_only) /* it must not hide a writer on this host */
        mount_records_add_put(&script, s->own, &bound, own.revision);
    else
        mount_records_add_put(&script, s->own, wanted, MOUNT_RECORD_ANY_REVISION);
    return volume_transact(v, "record the mount of", &script, nullptr, reply);
}

static bool try_to_take(const struct volume *v, const struct bind *wanted,
                        enum in_use_conflict conflict, struct reply *reply)
{
    struct survey *s = mount_records_prepare(v, reply) ? survey_read(v, reply) : nullptr;
    if (!s)
        return false;
    const bool taken = compare_and_set(v, s, wanted, conflict, reply);
    survey_free(s);
    return taken;
}

/*
 * A shared volume needs its record only against a deletion. Without room for it, a pod must still
 * start, if only to delete files.
 */
static bool can_do_without_record(const struct volume *v, const struct reply *failure)
{
    struct statvfs tree;
    return failure->status == GRPC_RESOURCE_EXHAUSTED ||
           (fstatvfs(v->root, &tree) == 0 && (tree.f_flag & ST_RDONLY));
}

bool in_use_take(const struct volume *v, const char *target, bool is_read_only,
                 enum in_use_conflict conflict, struct intent *intent, struct reply *reply)
{
    const uint64_t start_us = clock_mono_us();
    const bool is_shared = conflict == IN_USE_NONE;
    *intent = (struct intent){.bind = {.is_read_only = is_read_only, .is_intent = true}};
    mount_records_name(v->id, intent->bind.name);
    snprintf(intent->bind.target, sizeof(intent->bind.target), "%s", target);
    do {
        mount_records_begin_intent(intent);
        /* Such a driver fails to bind, and no driver deletes a static volume. */
        if (!mount_records_are_kept() || (is_shared && !claim_is_id(v->id)))
            return true;
        if (try_to_take(v, &intent->bind, conflict, reply) ||
            (is_shared && can_do_without_record(v, reply))) {
            *reply = (struct reply){0};
            return true;
        }
        mount_records_end_intent(intent); /* or two hosts' old records could keep each other */
    } while (pause_to_repeat(start_us, reply));
    if (reply->status == GRPC_RESOURCE_EXHAUSTED)
        reply_fail(reply, reply->status,
                   "%.400s is for one host, and there is no space to record which: delete files, "
                   "or enlarge the disks; see raftfsctl status",
                   v->id);
    return false;
}

/* ---- Before a deletion ---- */

/*
 * A follower's `up` is also "no" if only its own link to the member is cut. The leader's word is in
 * `lag`, which it reports of all members that answer it, including itself.
 */
static bool leader_says_down(const struct facts *status, const struct facts_member *member)
{
    const char *name = facts_get(status, "leader");
    struct facts_member leader;
    if (member->up || !facts_has_quorum(status))
        return false;
    if (strcmp(name, facts_get(status, "id")) == 0)
        return true;
    for (int k = 0; facts_member(status, k, &leader); k++)
        if (strcmp(leader.name, name) == 0)
            return leader.lag >= 0 && member->lag < 0;
    return false;
}

static bool require_no_bind(const struct volume *v, struct reply *reply)
{
    struct bind bind;
    return mount_records_find_bind(v, &bind, reply) &&
           (!*bind.name ||
            reply_fail(reply, GRPC_FAILED_PRECONDITION,
                       "%.300s is in use: %s has it mounted at %.300s. Stop what uses it", v->id,
                       mount_records_node(), bind.target));
}

static bool require_no_record(const struct volume *v, struct reply *reply)
{
    struct survey *s = survey_read(v, reply);
    struct facts_member member;
    struct txn_result record;
    char holder[REPLY_WHY_BYTES];
    if (!s)
        return false;
    bool unused = true;
    while (unused && txn_next(&s->records, &record)) {
        if (record.kind != TXN_VALUE || is_own(s, &record) ||
            (find_member(&s->status, record.path, &member) &&
             leader_says_down(&s->status, &member)))
            continue;
        describe(&record, holder);
        unused = reply_fail(reply, GRPC_FAILED_PRECONDITION,
                            "%.200s is in use: %.400s. Stop what uses it. If that host's driver is "
                            "gone, remove %s",
                            v->id, holder, record.path);
    }
    survey_free(s);
    return unused;
}

bool in_use_require_none(const struct volume *v, struct reply *reply)
{
    const uint64_t start_us = clock_mono_us();
    while (require_no_bind(v, reply)) {
        if (require_no_record(v, reply))
            return true;
        if (!pause_to_repeat(start_us, reply))
            break;
    }
    return false;
}
