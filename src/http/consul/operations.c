/* SPDX-License-Identifier: MIT */
#include "http/consul/operations.h"
#include "base/escape.h"
#include "base/report.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"
#include "http/consul/holders.h"
#include "http/consul/session.h"
#include "http/consul/swap.h"
#include "http/txn_pool.h"

enum { WHY_BYTES = 2 * KEY_BYTES + 200 };

bool verb_writes(enum verb verb)
{
    return verb <= VERB_DELETE_TREE;
}

bool verb_takes_prefix(enum verb verb)
{
    return verb == VERB_DELETE_TREE || verb == VERB_GET_TREE;
}

static bool sets(const struct operation *op)
{
    return op->verb <= VERB_UNLOCK;
}

static bool names_session(const struct operation *op)
{
    return op->verb == VERB_LOCK || op->verb == VERB_UNLOCK || op->verb == VERB_CHECK_SESSION;
}

static bool compares(const struct operation *op)
{
    return op->verb == VERB_CAS || op->verb == VERB_DELETE_CAS || op->verb == VERB_CHECK_INDEX ||
           names_session(op);
}

static bool gets(const struct operation *op)
{
    return op->verb == VERB_GET || op->verb == VERB_GET_OR_EMPTY || op->verb == VERB_GET_TREE;
}

static bool has_result(const struct operation *op)
{
    return sets(op) || gets(op) || op->verb == VERB_CHECK_INDEX || op->verb == VERB_CHECK_SESSION;
}

static enum readout_detail result_detail(const struct operation *op)
{
    return gets(op) ? READOUT_VALUES : READOUT_METADATA;
}

/* ---- The lookup ---- */

/* Always with the attributes: another operation may take the key's holder from this section. */
static struct reply add_lookup(struct operations *ops, struct operation *op)
{
    enum readout_detail detail = verb_writes(op->verb) ? READOUT_PARENT : result_detail(op);
    if (ops->count == 1) {
        struct reply refusal = batch_read(&ops->only_lookup, &op->scope, detail, ops->stale);
        op->lookup = ops->only_lookup.section;
        return refusal;
    }
    if (!ops->lookup)
        ops->lookup = readout_new(ops->stale);
    op->lookup = &ops->lookup->sections[readout_add(ops->lookup, &op->scope, detail)];
    return (struct reply){0};
}

static struct reply read_keys(struct operations *ops, bool *outdated)
{
    struct reply refusal = {0};
    readout_free(ops->lookup);
    ops->lookup = NULL;
    *outdated = false;
    for (size_t i = 0; i < ops->count; i++)
        if (ops->all[i].verb != VERB_DELETE_TREE)
            refusal = add_lookup(ops, &ops->all[i]);
    if (ops->lookup)
        refusal = readout_run(&ops->lookup);
    if (ops->lookup && !refusal.status)
        refusal =
            holders_check(ops->lookup->sections, ops->lookup->section_count, ops->stale, outdated);
    return refusal;
}

static struct reply run_lookup(struct operations *ops)
{
    struct reply refusal = {0};
    bool outdated = true;
    for (unsigned reads = 0; reads < HOLDERS_READS && outdated && !refusal.status; reads++)
        refusal = read_keys(ops, &outdated);
    for (size_t i = 0; i < ops->count && !refusal.status; i++) {
        const struct operation *op = &ops->all[i];
        bool reads = compares(op) || (ops->wants_results && has_result(op));
        if (op->verb != VERB_DELETE_TREE)
            refusal =
                readout_check(op->lookup, &op->scope, reads ? result_detail(op) : READOUT_NAMES);
    }
    return refusal;
}

/* ---- Deciding ---- */

/* The texts of VERDICT_FALSE and VERDICT_NO_SESSION are Consul's: clients match on them. */
__attribute__((format(printf, 3, 4))) static void fail(struct operation *op, enum verdict verdict,
                                                       const char *format, ...)
{
    va_list args;
    op->verdict = verdict;
    op->why = memory_alloc(WHY_BYTES);
    va_start(args, format);
    vsnprintf(op->why, WHY_BYTES, format, args);
    va_end(args);
}

static const char *holder_of(const struct item *file)
{
    return file && file->session ? file->session : "";
}

/* Every token that reads a held key learns its session's ID, so the ID alone grants nothing. */
static bool is_valid_session(struct operations *ops, const struct operation *op)
{
    struct draft *draft = &ops->commit;
    struct session session;
    if (draft->refusal.status)
        return false;
    if (ops->required && strcmp(ops->required, op->session) == 0)
        return true;
    draft->refusal = session_read(op->session, ops->grant, &session);
    if (!draft->refusal.status && session.state != SESSION_LIVE)
        draft->refusal = session_end_if_due(&session);
    bool valid = !draft->refusal.status && session_is_valid(&session);
    if (valid) {
        session_require(&draft->readout->script, op->session);
        ops->required = op->session;
    }
    session_free(&session);
    return valid;
}

static bool is_delayed(struct draft *draft, const char *key)
{
    char path[PATH_BYTES];
    session_delay_path(key, path);
    return draft_file(draft, path)->mode != 0;
}

#define HELD_APART                                                                       \
    "by a session of another directory, which this server cannot end: use the holder's " \
    "-sessions, "                                                                        \
    "or delete the key once its holder is dead"

/* A refused ?acquire has only `false` as its answer, so the log gives the cause too. */
static void refuse_held_apart(struct operation *op)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t reported_us;
    struct array shown = {};
    fail(op, VERDICT_FALSE, "failed to lock key \"%s\", lock is already held " HELD_APART,
         op->scope.key);
    escape_append(&shown, op->scope.key, strlen(op->scope.key));
    pthread_mutex_lock(&lock);
    if (report_is_due(&reported_us))
        report_warn("the key %.*s is locked " HELD_APART, (int)shown.bytes, shown.data);
    pthread_mutex_unlock(&lock);
    array_free(&shown);
}

static void decide_lock(struct operations *ops, struct operation *op, const struct item *file)
{
    const char *key = op->scope.key, *holder = holder_of(file);
    bool holds = strcmp(holder, op->session) == 0;
    if (op->verb == VERB_CHECK_SESSION) {
        if (!file)
            fail(op, VERDICT_FALSE, "failed to check session, key \"%s\" doesn't exist", key);
        else if (!holds)
            fail(op, VERDICT_FALSE,
                 "failed session check for key \"%s\", current session \"%s\" != \"%s\"", key,
                 holder, op->session);
    } else if (op->verb == VERB_LOCK && !*holder && is_delayed(&ops->commit, key)) {
        fail(op, VERDICT_FALSE, "failed to lock key \"%s\" due to lock delay", key);
    } else if (!*op->session) {
        fail(op, VERDICT_NO_SESSION, "missing session");
    } else if (op->verb == VERB_UNLOCK) {
        if (!holds || !is_valid_session(ops, op))
            fail(op, VERDICT_FALSE,
                 "failed to unlock key \"%s\", lock isn't held, or is held by another session",
                 key);
    } else if (!is_valid_session(ops, op)) {
        fail(op, VERDICT_NO_SESSION, "invalid session \"%s\"", op->session);
    } else if (*holder && !holds && file->is_held_apart) {
        refuse_held_apart(op);
    } else if (*holder && !holds) {
        fail(op, VERDICT_FALSE, "failed to lock key \"%s\", lock is already held", key);
    }
}

/* `file` is NULL if the key is absent, and has no revision if an earlier operation has set it. */
static void decide(struct operation *op, const struct item *file)
{
    const char *key = op->scope.key;
    bool current = file && file->revision && readout_modify_index(file) == op->index;
    if (op->verb == VERB_CAS && (op->index ? !current : file != NULL))
        fail(op, VERDICT_FALSE, "failed to set key \"%s\", index is stale", key);
    else if (op->verb == VERB_DELETE_CAS && file && !current)
        fail(op, VERDICT_FALSE, "failed to delete key \"%s\", index is stale", key);
    else if (op->verb == VERB_GET && !file)
        fail(op, VERDICT_FALSE, "key \"%s\" doesn't exist", key);
    else if (op->verb == VERB_CHECK_NOT_EXISTS && file)
        fail(op, VERDICT_FALSE, "key \"%s\" exists", key);
    else if (op->verb == VERB_CHECK_INDEX && !file)
        fail(op, VERDICT_FALSE, "failed to check index, key \"%s\" doesn't exist", key);
    else if (op->verb == VERB_CHECK_INDEX && !file->revision)
        fail(op, VERDICT_FALSE, "failed index check for key \"%s\", this transaction has set it",
             key);
    else if (op->verb == VERB_CHECK_INDEX && !current)
        fail(op, VERDICT_FALSE,
             "failed index check for key \"%s\", current modify index %" PRIu64 " != %" PRIu64, key,
             readout_modify_index(file), op->index);
}

/* ---- The commit ---- */

static void add_set(struct draft *draft, struct operation *op, const struct item *old)
{
    struct txn_script *script = &draft->readout->script;
    if (op->verb == VERB_UNLOCK) {
        draft_probe_quota(draft, old->path);
        draft_remove_holder(draft, old->path, 0);
        session_add_unlock(script, op->session, op->scope.key);
    }
    struct item *file = draft_put(draft, &op->scope, op->value.data, op->value.bytes);
    if (!file) {
        fail(op, VERDICT_CONFLICT,
             "cannot set \"%s\": the name of one of its directories is taken by a file outside "
             "this token's prefix, or by a FIFO, socket or device",
             op->scope.key);
        return;
    }
    if (op->flags || old)
        draft_set_number(draft, file->path, XATTR_FLAGS, op->flags);
    if (op->verb == VERB_LOCK && !file->session) {
        file->session = op->session;
        session_add_lock(script, op->session, op->scope.key, file->path);
        draft_set_locks(draft, file, file->locks + 1);
    } else if (op->verb == VERB_UNLOCK) {
        file->session = NULL;
    } else if (op->verb != VERB_LOCK && file->locks) { /* as in Consul */
        draft_set_locks(draft, file, 0);
    }
}

static void add_delete(struct draft *draft, const struct operation *op, const struct item *file)
{
    if (file->session)
        session_add_unlock(&draft->readout->script, file->session, op->scope.key);
    draft_delete(draft, file);
}

static void add_key_operation(struct operations *ops, struct operation *op)
{
    struct draft *draft = &ops->commit;
    const struct item *file = draft_key(draft, &op->scope);
    if (names_session(op))
        decide_lock(ops, op, file);
    else
        decide(op, file);
    if (op->verdict != VERDICT_PASSED)
        return;
    if (file && compares(op))
        draft_require_revision(draft, file);
    if (sets(op))
        add_set(draft, op, file);
    else if (file && verb_writes(op->verb))
        add_delete(draft, op, file);
}

static const struct section *add_result(struct draft *draft, const struct operation *op)
{
    struct readout *readout = draft->readout;
    const struct item *file = op->verb == VERB_GET_TREE ? NULL : draft_key(draft, &op->scope);
    return &readout->sections[file ? readout_add_single(readout, file->path, result_detail(op))
                                   : readout_add(readout, &op->scope, result_detail(op))];
}

static void add_operation(struct operations *ops, struct operation *op, bool writes)
{
    if (op->verb == VERB_DELETE_TREE)
        draft_delete_tree(&ops->commit, &op->scope);
    else if (op->verb != VERB_GET_TREE)
        add_key_operation(ops, op);
    op->result = NULL;
    if (ops->wants_results && has_result(op))
        op->result = writes ? add_result(&ops->commit, op) : op->lookup;
}

static struct reply commit(struct operations *ops)
{
    struct reply refusal = draft_commit(&ops->commit);
    for (size_t i = 0; i < ops->count && !refusal.status; i++) {
        const struct operation *op = &ops->all[i];
        struct reply lack =
            op->result ? readout_check(op->result, &op->scope, result_detail(op)) : refusal;
        if (lack.status)
            refusal =
                reply_line(500, "the change was applied, but %.*s", (int)lack.bytes - 1, lack.body);
        reply_free(&lack);
    }
    return refusal;
}

/* ---- Both ---- */

static struct reply attempt(struct operations *ops, bool is_minimal, bool lacks_quota)
{
    struct reply refusal = run_lookup(ops);
    if (refusal.status)
        return refusal;
    bool writes = false;
    draft_init(&ops->commit, ops->grant->prefix, ops->grant->name);
    ops->commit.is_minimal = is_minimal;
    ops->commit.lacks_quota = lacks_quota;
    for (const struct operation *op = ops->all; op < ops->all + ops->count; op++) {
        writes = writes || verb_writes(op->verb);
        if (!verb_takes_prefix(op->verb))
            draft_learn(&ops->commit, op->lookup);
    }
    ops->passed = true;
    for (struct operation *op = ops->all; op < ops->all + ops->count; op++) {
        add_operation(ops, op, writes);
        ops->passed = ops->passed && op->verdict == VERDICT_PASSED;
    }
    if (ops->commit.refusal.status)
        return reply_clone(&ops->commit.refusal);
    return ops->passed && writes ? commit(ops) : refusal;
}

static struct reply repeat_attempts(struct operations *ops)
{
    uint64_t until_us = clock_mono_us() + (uint64_t)LIMIT_KEYS_MS * 1000;
    bool is_minimal = false, lacks_quota = false;
    do {
        struct reply refusal = attempt(ops, is_minimal, lacks_quota);
        int error = ops->commit.readout ? ops->commit.readout->error : 0;
        /* Optional attributes take quota and lines, and must not keep out a value. */
        if (error == -EDQUOT && !lacks_quota)
            is_minimal = lacks_quota = true;
        else if (error == -E2BIG && ops->commit.has_optional)
            is_minimal = true;
        else if (error != -ECANCELED)
            return refusal;
        reply_free(&refusal);
        operations_clear(ops);
    } while (clock_mono_us() < until_us);
    return reply_line(503, "others keep creating and deleting these keys: nothing was changed");
}

struct reply operations_run(struct operations *ops)
{
    for (const struct operation *op = ops->all; op < ops->all + ops->count; op++)
        if (sets(op) && swap_has_name(op->scope.key) &&
            swap_has_magic(op->value.data, op->value.bytes))
            return reply_line(400,
                              "\"%s\" has the name and content of an editor's swap file, which no "
                              "listing would show: choose another name",
                              op->scope.key);
    txn_pool_hold();
    struct reply refusal = repeat_attempts(ops);
    txn_pool_release();
    return refusal;
}

void operations_clear(struct operations *ops)
{
    for (struct operation *op = ops->all; op < ops->all + ops->count; op++) {
        memory_free(op->why);
        op->why = NULL;
        op->verdict = VERDICT_PASSED;
    }
    batch_release(&ops->only_lookup);
    readout_free(ops->lookup);
    ops->lookup = NULL;
    ops->required = NULL;
    draft_free(&ops->commit);
}
