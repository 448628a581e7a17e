/* SPDX-License-Identifier: MIT */
#include "csi/claim.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/report.h"
#include "csi/in_use.h"
#include "csi/removal.h"

#define OWNERS CLAIMS "/.owners"

enum { DEFAULT_BYTES = 1 << 30, BYTES_PER_FILE = 8192, LEAST_FILES = 10000, NUMBER_BYTES = 24 };

enum record_state {
    RECORD_NONE,
    RECORD_BEGUN,
    RECORD_COMPLETE,
    RECORD_OUTDATED, /* its directory was removed or replaced by hand */
};

struct record {
    enum record_state state;
    uint64_t revision;
    char path[sizeof(CLAIM_RECORDS "/") + NAME_MAX];
};

static uint64_t files_for(uint64_t bytes)
{
    return MAX(bytes / BYTES_PER_FILE, LEAST_FILES);
}

/* ---- The record ---- */

/* The record is read first: if it is complete and the volume is missing, that was removed. */
static bool inspect(struct volume *v, struct record *record, struct reply *reply)
{
    struct txn_script script = {0};
    struct txn_reply results = {0};
    struct txn_result value;
    char ino[NUMBER_BYTES];
    *record = (struct record){0};
    if (!claim_is_id(v->id))
        return volume_inspect(v, reply);
    snprintf(record->path, sizeof(record->path), CLAIM_RECORDS "%s", strchr(v->id, '/'));
    txn_line(&script, "get", record->path);
    bool known =
        volume_transact(v, "look up", &script, &results, reply) && volume_inspect(v, reply);
    if (known && txn_next(&results, &value) && value.kind == TXN_VALUE) {
        snprintf(ino, sizeof(ino), "%" PRIu64 "\n", v->ino);
        record->revision = value.revision;
        if (v->dir < 0 || v->overlaps || (value.bytes && strcmp(value.data, ino) != 0))
            record->state = RECORD_OUTDATED;
        else
            record->state = value.bytes ? RECORD_COMPLETE : RECORD_BEGUN;
    }
    txn_reply_free(&results);
    return known;
}

static bool is_ours(const struct record *record)
{
    return record->state == RECORD_BEGUN || record->state == RECORD_COMPLETE;
}

static struct txn_script if_unchanged(const struct record *record)
{
    struct txn_script script = {0};
    txn_if(&script, record->path, "revision %" PRIu64, record->revision);
    return script;
}

static void add_owner_line(struct txn_script *script, const char *verb, const struct volume *v)
{
    char path[sizeof(OWNERS "/") + NAME_MAX];
    snprintf(path, sizeof(path), OWNERS "%s", strchr(v->id, '/'));
    txn_line(script, verb, path);
}

/* Removes the record, and with `verb` the directory if that is the driver's. */
static bool erase(const struct volume *v, const struct record *record, const char *verb,
                  struct reply *reply)
{
    struct txn_script script = if_unchanged(record);
    if (is_ours(record)) {
        txn_line(&script, verb, v->id);
    } else {
        txn_if(&script, v->id, "absent");
    }
    txn_line(&script, "delete", record->path);
    add_owner_line(&script, "rmtree", v); /* there may be none */
    return volume_transact(v, "delete", &script, NULL, reply);
}

/* ---- Creating ---- */

/* For a failure that leaves a part of the claim: no DeleteVolume would follow a final status. */
static bool fail_unfinished(struct reply *reply)
{
    reply->status = GRPC_UNAVAILABLE;
    return false;
}

static void add_mkdir(struct txn_script *script, const char *verb, const char *path, unsigned mode)
{
    txn_line(script, verb, path);
    txn_line(script, "chmod", path);
    txn_words(script, "%o", mode);
}

/*
 * Step 1. A claim is open to all, since a pod may run as any user. The directory above keeps the
 * hosts' users out; if it exists, its mode is the operator's choice.
 */
static bool begin(struct volume *v, struct record *record, struct reply *reply)
{
    struct txn_script script = {0};
    struct reply first = {0};
    txn_if(&script, CLAIMS, "absent");
    add_mkdir(&script, "mkdir", CLAIMS, 0700);
    if (!volume_transact(v, "create", &script, NULL, &first) && first.status != GRPC_ABORTED)
        return reply_fail(reply, first.status, "%s", first.why);

    txn_if(&script, v->id, "absent");
    add_mkdir(&script, "mkdirs", CLAIM_RECORDS, 0700);
    add_mkdir(&script, "mkdir", v->id, 0777);
    txn_line(&script, "put", record->path);
    txn_value(&script, "", 0);
    return volume_transact(v, "create", &script, NULL, reply) &&
           (inspect(v, record, reply) || fail_unfinished(reply));
}

/* Step 2. A final refusal undoes step 1, unless the directory has files. */
static bool make_volume(struct volume *v, const struct record *record, struct claim_size size,
                        struct reply *reply)
{
    v->quota_bytes = size.least ? size.least : MIN(size.most, DEFAULT_BYTES);
    if (volume_request(v, "create", v->quota_bytes, files_for(v->quota_bytes), reply))
        return true;
    if (reply->status != GRPC_UNAVAILABLE && erase(v, record, "delete", &(struct reply){0}))
        return false;
    return fail_unfinished(reply);
}

/* Step 3. */
static bool complete(const struct volume *v, const struct record *record, struct reply *reply)
{
    struct txn_script script = if_unchanged(record);
    txn_line(&script, "put", record->path);
    txn_words(&script, "%" PRIu64 "\\012", v->ino);
    if (!volume_transact(v, "create", &script, NULL, reply))
        return fail_unfinished(reply);
    report_info("created %s with a quota of %" PRIu64 " bytes", v->id, v->quota_bytes);
    return true;
}

bool claim_create(struct volume *v, struct claim_size size, struct reply *reply)
{
    struct record record;
    if (!inspect(v, &record, reply))
        return false;
    if (v->overlaps)
        return reply_fail(reply, GRPC_FAILED_PRECONDITION,
                          "cannot create %s: it would be inside a volume, or contain one; see "
                          "raftfsctl volume list",
                          v->id);
    if (v->state == VOLUME_ABSENT && !begin(v, &record, reply))
        return false;
    if (!is_ours(&record))
        return reply_fail(reply, GRPC_ALREADY_EXISTS, "%s exists, but the driver did not create it",
                          v->id);
    if (v->state == VOLUME_PLAIN && record.state == RECORD_COMPLETE)
        return reply_fail(reply, GRPC_ABORTED, "cannot create %s until its deletion is complete",
                          v->id);
    if (v->state == VOLUME_PLAIN && !make_volume(v, &record, size, reply))
        return false;
    if (v->quota_bytes < size.least || v->quota_bytes > size.most)
        return reply_fail(reply, GRPC_ALREADY_EXISTS,
                          "%s exists with another size, %" PRIu64 " bytes", v->id, v->quota_bytes);
    return record.state == RECORD_COMPLETE || complete(v, &record, reply);
}

bool claim_set_owner(const struct volume *v, const char *owner, struct reply *reply)
{
    struct txn_script script = {0};
    txn_if(&script, v->id, "exists");
    add_mkdir(&script, "mkdirs", OWNERS, 0700);
    add_owner_line(&script, "put", v);
    txn_value(&script, owner, strlen(owner));
    return volume_transact(v, "create", &script, NULL, reply) || fail_unfinished(reply);
}

/* ---- Expanding and deleting ---- */

bool claim_expand(struct volume *v, struct claim_size size, struct reply *reply)
{
    struct record record;
    if (!inspect(v, &record, reply) || (v->state != VOLUME_PRESENT && !volume_require(v, reply)))
        return false;
    if (v->quota_bytes > size.most)
        return reply_fail(reply, GRPC_OUT_OF_RANGE,
                          "%.400s has %" PRIu64 " bytes already, and the driver shrinks no volume",
                          v->id, v->quota_bytes);
    if (v->quota_bytes >= size.least)
        return true;
    if (!is_ours(&record)) /* the owner of a claim must not overrule the operator */
        return reply_fail(reply, GRPC_FAILED_PRECONDITION,
                          "the driver did not create %.400s, so raise its quota by hand: raftfsctl "
                          "volume set %.400s --quota %" PRIu64,
                          v->id, v->id, size.least);
    if (!volume_request(v, "set", size.least, MAX(v->quota_files, files_for(size.least)), reply))
        return false;
    v->quota_bytes = size.least;
    report_info("expanded %s to %" PRIu64 " bytes", v->id, v->quota_bytes);
    return true;
}

bool claim_delete(struct volume *v, struct reply *reply)
{
    struct record record;
    if (!inspect(v, &record, reply))
        return false;
    if (v->state == VOLUME_ABSENT)
        return record.state == RECORD_NONE || erase(v, &record, "delete", reply);
    if (!is_ours(&record))
        return reply_fail(reply, GRPC_FAILED_PRECONDITION,
                          "the driver did not create %.400s, and will not delete it: set the "
                          "PersistentVolume's reclaim policy to Retain, or delete it by hand",
                          v->id);
    if (v->state == VOLUME_PRESENT &&
        !(in_use_require_none(v, reply) && volume_request(v, "remove", 0, 0, reply)))
        return false;
    /* A publish writes its record and then looks for the volume, so one of us sees the other. */
    if (!in_use_require_none(v, reply))
        return false;
    struct txn_script condition = if_unchanged(&record);
    bool deleted = removal_empty(v, &condition, reply) &&
                   erase(v, &record, "rmtree", reply); /* with what was written meanwhile */
    txn_script_free(&condition);
    if (deleted)
        report_info("deleted %s", v->id);
    return deleted;
}
