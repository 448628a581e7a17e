/* SPDX-License-Identifier: MIT */
/*
 * session_end.c - ends sessions, and frees or deletes their keys.
 *
 * A step is one transaction, conditional on the tag of the session's directory and on the
 * revision of each key. So a renewal, a new lock or another server's step cancels it. If one step
 * takes all keys, the end is atomic. Otherwise the first renames `info`, and any server can
 * continue. A key that this server cannot free is skipped: it stays held, with its record, until
 * one that can meets it.
 */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/thread.h"
#include "http/consul/draft.h"
#include "http/consul/presence.h"
#include "http/consul/session.h"
#include "http/monitor.h"

enum {
    STEP_KEYS = 64, /* each takes up to 15 lines */
    STEP_VALUE_BYTES = 768 * 1024,
    SHORTEST_DELAY_MS = 100, /* Patroni's 1 ms means none, and a TTL would make it a second */
    SWEEP_US = 1000 * 1000,
};

/* ---- One session ---- */

/* What a step leaves out, after each EDQUOT: a quota must not keep a lock. */
enum omission { OMIT_NOTHING, OMIT_OPTIONAL, OMIT_DELAY };

struct ending {
    const char *id;
    const char *label; /* of the token that destroys it; "" for an expiry */
    bool destroy;
    size_t most_keys; /* of a step */
    size_t skipped;   /* the first records: their keys cannot be freed */
    enum omission omits;

    enum session_state state; /* as of the last step */
    int error;                /* of its transactions */
    size_t records;           /* that it has left */
};

struct lock {
    const struct item *record;
    struct scope scope;
    const struct section *key; /* NULL: the record names none */
};

static bool is_record(const struct item *item)
{
    return strncmp(item->path + scope_parent_bytes(item->path) + 1, SESSION_RECORD,
                   strlen(SESSION_RECORD)) == 0;
}

static const struct item *held_file(const struct session *session, const struct lock *lock)
{
    const struct item *file =
        lock->key ? readout_next_key(lock->key, &lock->scope, &(size_t){0}) : NULL;
    return file && file->session && strcmp(file->session, session->id) == 0 ? file : NULL;
}

/* What frees space comes first, so that a full volume does not keep a lock. */
static void add_release(struct draft *draft, const struct session *session, const struct lock *lock,
                        bool delays)
{
    char path[PATH_BYTES];
    struct txn_script *script = &draft->readout->script;
    txn_line(script, "rmtree", lock->record->path);
    if (!held_file(session, lock))
        return;
    draft_learn(draft, lock->key);
    const struct item *file = draft_key(draft, &lock->scope);
    draft_require_revision(draft, file);
    if (session->deletes) {
        draft_delete(draft, file);
    } else {
        bool puts = file->value && file->bytes <= STEP_VALUE_BYTES;
        session_add_unlock(script, session->id, lock->scope.key);
        draft_remove_holder(draft, file->path, puts ? 0 : file->revision);
        if (puts)
            draft_put(draft, &lock->scope, file->value, file->bytes);
    }
    if (delays)
        session_add_timer(script, session_delay_path(lock->scope.key, path), session->delay_ms);
}

static struct reply read_keys(struct ending *ending, const struct session *session,
                              struct lock *locks, size_t count, struct readout **keys)
{
    enum readout_detail detail = session->deletes ? READOUT_METADATA : READOUT_VALUES;
    *keys = readout_new(false);
    for (struct lock *lock = locks; lock < locks + count; lock++) {
        enum session_record record = session_recorded_key(lock->record, &lock->scope);
        if (record == RECORD_OUTSIDE)
            return reply_line(403, "Permission denied: the session holds a key outside this "
                                   "server's mount; use a server that has it");
        if (record == RECORD_KEY)
            lock->key = &(*keys)->sections[readout_add(*keys, &lock->scope, detail)];
    }
    struct reply refusal = (*keys)->section_count ? readout_run(keys) : (struct reply){0};
    ending->error = *keys ? (*keys)->error : 0;
    if (count == 1 && ending->error == -ELOOP) { /* a symbolic link has replaced its directory */
        reply_free(&refusal);
        locks->key = NULL;
    }
    for (struct lock *lock = locks; lock < locks + count && !refusal.status; lock++)
        if (lock->key && (S_ISREG(lock->key->items->mode) || S_ISDIR(lock->key->items->mode)))
            refusal = readout_check(lock->key, &lock->scope, READOUT_METADATA);
    return refusal;
}

static struct reply commit_step(struct ending *ending, const struct session *session, uint64_t tag,
                                const struct lock *locks, size_t count, bool is_last)
{
    char path[PATH_BYTES];
    struct draft draft;
    draft_init(&draft, session->prefix, ending->label);
    struct txn_script *script = &draft.readout->script;
    bool delays = session->delay_ms >= SHORTEST_DELAY_MS && ending->omits < OMIT_DELAY;
    draft.readout->changes = true;
    draft.is_minimal = draft.lacks_quota = ending->omits >= OMIT_OPTIONAL;
    for (size_t i = 0; i < count && !session->deletes; i++) {
        const struct item *file = held_file(session, &locks[i]);
        if (file)
            draft_probe_quota(&draft, file->path);
    }
    txn_if(script, session_path(session->id, NULL, path), "tag %" PRIu64, tag);
    if (is_last) {
        txn_line(script, "rmtree", path);
    } else if (session_is_valid(session)) {
        txn_line(script, "rename", session_path(session->id, "info", path));
        txn_name(script, session_path(session->id, "ended", path));
    }
    for (size_t i = 0; i < count; i++)
        add_release(&draft, session, &locks[i], delays);
    if (session_is_valid(session)) {
        txn_line(script, "put", session_identity_path(path));
        txn_value(script, session->id + SESSION_ID_BYTES - SESSION_IDENTITY_BYTES,
                  SESSION_IDENTITY_BYTES);
    }
    struct reply refusal = draft_commit(&draft);
    ending->error = draft.readout ? draft.readout->error : 0;
    if (!refusal.status)
        ending->state = is_last ? SESSION_ABSENT : SESSION_ENDING;
    draft_free(&draft);
    return refusal;
}

static struct reply run_step(struct ending *ending, const struct session *session,
                             const struct section *files)
{
    /* A key that cannot be freed must not keep its session valid. */
    size_t most = ending->most_keys == 1 && session_is_valid(session) ? 0 : ending->most_keys;
    struct lock *locks = memory_zalloc((most + 1) * sizeof(*locks));
    struct readout *keys;
    size_t count = 0;
    ending->records = 0;
    for (size_t i = 1; i < files->count; i++)
        if (is_record(&files->items[i]) && ending->records++ >= ending->skipped && count < most)
            locks[count++].record = &files->items[i];
    bool is_last = count == ending->records;
    struct reply refusal = read_keys(ending, session, locks, count, &keys);
    if (!refusal.status)
        refusal = commit_step(ending, session, files->items->tag, locks, count, is_last);
    if (!refusal.status)
        ending->records -= count;
    readout_free(keys);
    memory_free(locks);
    return refusal;
}

/* Consul restarts its timers at an election: clients could not renew without a leader. */
static bool must_end(const struct ending *ending, const struct session *session)
{
    if (session->state == SESSION_DUE && monitor_since_outage_ms(session->term) >= session->ttl_ms)
        return true;
    return session->state == SESSION_ENDING || (ending->destroy && session_is_valid(session));
}

/* Sets *more unless all is done. */
static struct reply take_step(struct ending *ending, bool *more)
{
    struct session session = {0};
    struct readout *tree;
    struct reply refusal = session_read_tree(ending->id, false, &tree);
    ending->error = 0;
    if (!refusal.status) {
        session_next(tree->sections, &(size_t){0}, &session);
        ending->state = session.state;
    }
    *more = must_end(ending, &session);
    if (*more)
        refusal = run_step(ending, &session, tree->sections);
    *more = *more && ending->state != SESSION_ABSENT;
    session_free(&session);
    readout_free(tree);
    return refusal;
}

static struct reply end(struct ending *ending)
{
    uint64_t until_us = clock_mono_us() + (uint64_t)LIMIT_KEYS_MS * 1000;
    struct reply outcome = {0};
    ending->most_keys = STEP_KEYS;
    for (bool more = true; more;) {
        struct reply refusal = take_step(ending, &more);
        bool blames_key = more && (refusal.status == 403 || refusal.status == 413);
        if (blames_key && ending->most_keys > 1) {
            ending->most_keys /= 8;
        } else if (ending->error == -EDQUOT && ending->omits < OMIT_DELAY) {
            ending->omits++;
        } else if (refusal.status && ending->error != -ECANCELED) {
            more = blames_key && ending->state == SESSION_ENDING;
            ending->skipped++;
            reply_free(&outcome);
            outcome = reply_clone(&refusal);
        }
        reply_free(&refusal);
        if (outcome.status && ending->skipped >= ending->records)
            more = false;
        if (more && clock_mono_us() > until_us) {
            reply_free(&outcome);
            return reply_line(503, "the session's keys are not all free yet: try again");
        }
    }
    return outcome;
}

struct reply session_destroy(const char *id, const char *label)
{
    struct reply refusal = end(&(struct ending){.id = id, .label = label, .destroy = true});
    if (refusal.status >= 500)
        session_sweep_soon();
    return refusal;
}

/* Sets *pending if a later attempt may end it. */
static struct reply end_if_due(struct session *session, bool *pending)
{
    struct ending ending = {.id = session->id, .label = "", .state = session->state};
    struct reply refusal = *session->id ? end(&ending) : (struct reply){0};
    session->state = ending.state;
    if (refusal.status == 403)
        reply_free(&refusal);
    else if (refusal.status || ending.state == SESSION_DUE)
        *pending = true;
    return refusal;
}

struct reply session_end_if_due(struct session *session)
{
    bool pending = false;
    struct reply refusal = end_if_due(session, &pending);
    if (pending)
        session_sweep_soon();
    return refusal;
}

/* ---- Sweeps ---- */

static bool is_renewed_here(const struct session *session)
{
    return session_is_valid(session) && presence_is_own_client(session->node);
}

/* Renews four times within `lock_lease`, which is twice the TTL. */
static struct reply keep_alive(const struct section *tree, uint64_t now_us, bool *pending)
{
    static _Atomic uint64_t completed_us; /* the start of the last sweep that has renewed */
    struct array wanted = {};
    struct session session;
    for (size_t cursor = 0; session_next(tree, &cursor, &session);) {
        uint64_t period_us = session.ttl_ms * 1000 / 2 + 1;
        bool is_own = is_renewed_here(&session);
        session_free(&session);
        *pending |= is_own;
        if (is_own &&
            (session.state == SESSION_DUE || completed_us / period_us != now_us / period_us))
            array_append(&wanted, &session, sizeof(session));
    }
    struct reply refusal =
        session_renew_all((const struct session *)wanted.data, wanted.bytes / sizeof(session));
    if (!refusal.status)
        completed_us = now_us;
    array_free(&wanted);
    return refusal;
}

/* Each end takes round trips, so a client leaves the rest for after its next renewals. */
static struct reply end_due(const struct section *tree, bool *pending)
{
    uint64_t until_us = presence_is_client() ? clock_mono_us() + SWEEP_US / 2 : UINT64_MAX;
    struct reply refusal = {};
    struct session session;
    for (size_t cursor = 0; !refusal.status && session_next(tree, &cursor, &session);) {
        if (session.state != SESSION_LIVE && !is_renewed_here(&session)) {
            if (clock_mono_us() < until_us)
                refusal = end_if_due(&session, pending);
            else
                *pending = true;
        }
        if (refusal.status != 503) /* one session's failure is not the others' */
            reply_free(&refusal);
        session_free(&session);
    }
    return refusal;
}

static struct reply sweep(bool *pending)
{
    uint64_t now_us = clock_mono_us();
    struct readout *tree;
    struct reply refusal = session_read_tree(NULL, false, &tree);
    *pending = refusal.status >= 500 || refusal.status == 429;
    if (!refusal.status)
        refusal = keep_alive(tree->sections, now_us, pending);
    if (!refusal.status)
        refusal = end_due(tree->sections, pending);
    readout_free(tree);
    return refusal;
}

struct reply session_sweep(void)
{
    return sweep(&(bool){false});
}

static pthread_mutex_t sweeper_lock = PTHREAD_MUTEX_INITIALIZER;
static enum { SWEEPER_NONE, SWEEPER_RUNNING, SWEEPER_WANTED } sweeper;

static bool take_request(bool pending)
{
    pthread_mutex_lock(&sweeper_lock);
    bool wanted = pending || sweeper == SWEEPER_WANTED;
    sweeper = wanted ? SWEEPER_RUNNING : SWEEPER_NONE;
    pthread_mutex_unlock(&sweeper_lock);
    return wanted;
}

/* At most one sweep a second, however many are requested. */
static void *run_sweeper(void *unused)
{
    for (bool pending = false; take_request(pending);) {
        struct reply failure = sweep(&pending);
        reply_free(&failure);
        clock_sleep_us(SWEEP_US);
    }
    return unused;
}

void session_sweep_soon(void)
{
    pthread_mutex_lock(&sweeper_lock);
    if (sweeper != SWEEPER_NONE || thread_try_detached("sweeper", run_sweeper, NULL) == 0)
        sweeper = SWEEPER_WANTED;
    pthread_mutex_unlock(&sweeper_lock);
}

void session_note_facts(const struct facts *facts)
{
    if (presence_note(facts))
        session_sweep_soon();
}
