/* SPDX-License-Identifier: MIT */
#include "http/consul/session.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/escape.h"
#include "base/random.h"
#include "http/consul/draft.h"
#include "http/consul/presence.h"
#include "http/monitor.h"

enum { RELATIVE_BYTES = 3 * KEY_BYTES, CREATE_ATTEMPTS = 4 };

void session_free(struct session *session)
{
    json_decref(session->shown);
    json_decref(session->node);
    session->shown = session->node = NULL;
}

/* ---- Names ---- */

/* The key as seen from the parent of the sessions' directory, with ../ where it is outside. */
static void make_relative(const char *key, char relative[RELATIVE_BYTES])
{
    for (const char *name = scope_sessions(), *slash; (slash = strchr(name, '/'));
         name = slash + 1) {
        size_t bytes = (size_t)(slash + 1 - name);
        if (strncmp(key, name, bytes) != 0) {
            for (; slash; slash = strchr(slash + 1, '/'))
                relative = stpcpy(relative, "../");
            break;
        }
        key += bytes;
    }
    memcpy(relative, key, strlen(key) + 1);
}

/* False: it is above this mount's root, or too long. */
static bool make_absolute(const char *relative, char key[KEY_BYTES])
{
    snprintf(key, KEY_BYTES, "%s", scope_sessions());
    size_t bytes = scope_parent_bytes(key);
    for (; strncmp(relative, "../", 3) == 0; relative += 3) {
        if (bytes == 0)
            return false;
        key[bytes] = '\0';
        bytes = scope_parent_bytes(key);
    }
    return (size_t)snprintf(key + bytes, KEY_BYTES - bytes, "%s%s", bytes ? "/" : "", relative) <
           KEY_BYTES - bytes;
}

const char *session_path(const char *id, const char *name, char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "%s/%s%s%s", scope_sessions(), id, name ? "/" : "",
             name ? name : "");
    return path;
}

const char *session_identity_path(char path[PATH_BYTES])
{
    return session_path("identity", NULL, path);
}

static const char *append_hash(char path[PATH_BYTES], const char *key)
{
    char relative[RELATIVE_BYTES];
    make_relative(key, relative);
    XXH128_hash_t hash = XXH3_128bits(relative, strlen(relative));
    size_t bytes = strlen(path);
    snprintf(path + bytes, PATH_BYTES - bytes, "%016" PRIx64 "%016" PRIx64, hash.high64,
             hash.low64);
    return path;
}

const char *session_record_path(const char *id, const char *key, char path[PATH_BYTES])
{
    session_path(id, SESSION_RECORD, path);
    return append_hash(path, key);
}

const char *session_delay_path(const char *key, char path[PATH_BYTES])
{
    session_path("delay-", NULL, path);
    return append_hash(path, key);
}

enum session_record session_recorded_key(const struct item *record, struct scope *scope)
{
    char key[KEY_BYTES];
    if (!record->value)
        return RECORD_CORRUPT;
    if (!make_absolute(record->value, key))
        return RECORD_OUTSIDE;
    struct reply refusal = scope_init(scope, key, strlen(key), false, &(struct grant){0}, false);
    bool is_key = *key && !refusal.status;
    reply_free(&refusal);
    return is_key ? RECORD_KEY : RECORD_CORRUPT;
}

/* ---- Reading ---- */

/* A prefix that this mount does not have counts as its whole tree. */
static void parse_prefix(const char *text, char prefix[KEY_BYTES])
{
    char *relative = memory_strdup(text);
    size_t bytes = strlen(relative);
    bool valid = escape_decode(relative, &bytes);
    relative[valid ? bytes : 0] = '\0';
    if (!valid || !make_absolute(relative, prefix))
        *prefix = '\0';
    prefix[scope_parent_bytes(prefix)] = '\0'; /* it was stored with a slash */
    memory_free(relative);
}

/* Any writer of the directory can corrupt this. The session must then still be able to end. */
static void parse_info(const struct item *info, struct session *session)
{
    json_t *stored = info->value ? json_loadb(info->value, info->bytes, 0, NULL) : NULL;
    json_t *shown = json_object_get(stored, "shown");
    const char *prefix = json_string_value(json_object_get(stored, "prefix"));
    session->revision = info->revision;
    session->shown = json_is_object(shown) ? json_incref(shown) : json_object();
    session->node = json_incref(json_object_get(stored, "node"));
    session->ttl_ms = (uint32_t)json_integer_value(json_object_get(stored, "ttl_ms"));
    session->delay_ms = (uint32_t)json_integer_value(json_object_get(stored, "delay_ms"));
    session->term = (uint64_t)json_integer_value(json_object_get(stored, "term"));
    session->deletes = json_is_true(json_object_get(stored, "deletes"));
    if (prefix)
        parse_prefix(prefix, session->prefix);
    json_decref(stored);
}

bool session_has_lost_node(const struct item *info)
{
    struct session session = {};
    parse_info(info, &session);
    bool is_gone = presence_is_gone(session.node, session.revision);
    session_free(&session);
    return is_gone;
}

/* What follows the sessions' directory in the path, if that begins with an ID. Else NULL. */
static const char *id_in(const char *path)
{
    size_t bytes = strlen(scope_sessions());
    const char *id = strlen(path) > bytes ? path + bytes + 1 : "";
    return session_id_is_valid(id, strcspn(id, "/")) ? id : NULL;
}

bool session_next(const struct section *section, size_t *cursor, struct session *session)
{
    const struct item *info = NULL, *ended = NULL;
    bool alive = false;
    *session = (struct session){0};
    for (; *cursor < section->count; ++*cursor) {
        const struct item *item = &section->items[*cursor];
        const char *id = item->mode ? id_in(item->path) : NULL;
        if (!id)
            continue;
        if (*session->id && memcmp(id, session->id, SESSION_ID_BYTES) != 0)
            break;
        memcpy(session->id, id, SESSION_ID_BYTES);
        const char *name = id + SESSION_ID_BYTES;
        info = strcmp(name, "/info") == 0 ? item : info;
        ended = strcmp(name, "/ended") == 0 ? item : ended;
        alive = alive || strcmp(name, "/alive") == 0;
    }
    if (!*session->id)
        return false;
    if (info || ended)
        parse_info(info ? info : ended, session);
    alive = alive && !presence_is_gone(session->node, session->revision);
    session->state = !info ? SESSION_ENDING : alive ? SESSION_LIVE : SESSION_DUE;
    return true;
}

static struct reply run_read(struct readout **readout)
{
    struct reply refusal = readout_run(readout);
    for (size_t i = 0; !refusal.status && i < (*readout)->sections->count; i++)
        if ((*readout)->sections->items[i].denied)
            refusal = reply_line(403,
                                 "Permission denied: the user that runs raftfs-http may not read "
                                 "\"%s\"; run all servers that share sessions as one user",
                                 (*readout)->sections->items[i].path);
    return refusal;
}

struct reply session_read_tree(const char *id, bool stale, struct readout **readout)
{
    struct scope scope = {.kind = SCOPE_SUBTREE};
    snprintf(scope.path, sizeof(scope.path), "%s%s%s", scope_sessions(), id ? "/" : "",
             id ? id : "");
    *readout = readout_new(stale);
    (*readout)->of_renewal = id != NULL;
    readout_add(*readout, &scope, READOUT_VALUES);
    return run_read(readout);
}

struct reply session_read(const char *id, const struct grant *grant, struct session *session)
{
    char path[PATH_BYTES];
    *session = (struct session){0};
    if (!session_id_is_valid(id, strlen(id)))
        return (struct reply){0};
    struct readout *readout = readout_new(false);
    readout->of_renewal = true;
    readout_add_file(readout, session_path(id, "info", path), READOUT_VALUES);
    readout_add_file(readout, session_path(id, "ended", path), READOUT_VALUES);
    readout_add_file(readout, session_path(id, "alive", path), READOUT_NAMES);
    struct reply refusal = run_read(&readout);
    if (!refusal.status && session_next(readout->sections, &(size_t){0}, session) &&
        session->shown && !key_is_within(session->prefix, grant->prefix))
        refusal = reply_line(403, "Permission denied: the session belongs to a token whose prefix "
                                  "is outside this token's");
    readout_free(readout);
    return refusal;
}

/* ---- Lines ---- */

static void remove_attribute(struct txn_script *script, const char *path, const char *name)
{
    txn_line(script, "removexattr", path);
    txn_name(script, name);
}

static void forbid_expiry(struct txn_script *script, const char *path)
{
    remove_attribute(script, path, XATTR_TTL);
    remove_attribute(script, path, XATTR_LEASE);
}

static void put_text(struct txn_script *script, const char *path, const char *text)
{
    txn_line(script, "put", path);
    txn_value(script, text, strlen(text));
}

void session_require(struct txn_script *script, const char *id)
{
    char path[PATH_BYTES];
    txn_if(script, session_path(id, "info", path), "exists");
}

/*
 * A recursive DELETE leaves records, and overwriting one would not change the tag on which the
 * session's end depends. A held key that expired would let a second holder in.
 */
void session_add_lock(struct txn_script *script, const char *id, const char *key, const char *path)
{
    char record[PATH_BYTES], relative[RELATIVE_BYTES];
    make_relative(key, relative);
    txn_line(script, "rmtree", session_record_path(id, key, record));
    put_text(script, record, relative);
    txn_line(script, "setxattr", path);
    txn_words(script, XATTR_SESSION " %s", id);
    forbid_expiry(script, path);
}

void session_add_unlock(struct txn_script *script, const char *id, const char *key)
{
    char record[PATH_BYTES];
    txn_line(script, "rmtree", session_record_path(id, key, record));
}

void session_add_timer(struct txn_script *script, const char *path, uint64_t ms)
{
    put_text(script, path, "");
    remove_attribute(script, path, XATTR_LEASE);
    if (ms == 0)
        return;
    txn_line(script, "setxattr", path);
    txn_words(script, XATTR_TTL " %" PRIu64 "s", (ms + 999) / 1000);
}

/* ---- Creating and renewing ---- */

static void choose_id(char id[SESSION_ID_BYTES + 1], const char *identity)
{
    for (size_t i = 0; i < SESSION_ID_BYTES; i++)
        id[i] = (char)(session_id_has_dash_at(i) ? '-' : "0123456789abcdef"[random_below(16)]);
    id[SESSION_ID_BYTES] = '\0';
    if (identity)
        memcpy(id + SESSION_ID_BYTES - SESSION_IDENTITY_BYTES, identity, SESSION_IDENTITY_BYTES);
}

static void put_info(struct txn_script *script, const struct session *session)
{
    char path[PATH_BYTES], relative[RELATIVE_BYTES];
    snprintf(path, sizeof(path), "%s%s", session->prefix, *session->prefix ? "/" : "");
    make_relative(path, relative);
    struct reply text = reply_json(
        json_pack("{s:O, s:I, s:I, s:I, s:b, s:o, s:O*}", "shown", session->shown, "ttl_ms",
                  (json_int_t)session->ttl_ms, "delay_ms", (json_int_t)session->delay_ms, "term",
                  (json_int_t)monitor_term(), "deletes", session->deletes, "prefix",
                  reply_string(relative), "node", session->node));
    put_text(script, session_path(session->id, "info", path), text.body);
    reply_free(&text);
}

static struct reply commit_creation(struct draft *draft, const struct session *session,
                                    bool is_first)
{
    struct txn_script *script = &draft->readout->script;
    char path[PATH_BYTES];
    const char *identity = session->id + SESSION_ID_BYTES - SESSION_IDENTITY_BYTES;
    if (is_first)
        txn_if(script, session_identity_path(path), "absent");
    else
        txn_if(script, session_identity_path(path), "equals %s", identity);
    if (!draft_make_directory(draft, scope_sessions()))
        return reply_line(500, "a file is in the way of the sessions' directory \"%s\": move it",
                          scope_sessions());
    put_text(script, path, identity);
    if (is_first)
        draft_close(draft, path, S_IFREG);
    forbid_expiry(script, path);
    txn_line(script, "mkdir", session_path(session->id, NULL, path));
    draft_close(draft, path, S_IFDIR);
    forbid_expiry(script, path); /* its files would inherit that */
    put_info(script, session);
    session_add_timer(script, session_path(session->id, "alive", path), 2 * session->ttl_ms);
    draft->readout->changes = true;
    return draft_commit(draft);
}

/* Each session is a subdirectory, which the link count includes. So few need not be read. */
static struct reply check_limits(const char *prefix, const struct item *directory)
{
    if (directory->links < 2 + LIMIT_SESSIONS)
        return (struct reply){0};
    if (directory->links >= 2 + LIMIT_ALL_SESSIONS)
        return reply_line(429, "there are %d sessions already: destroy some, or give them a TTL",
                          LIMIT_ALL_SESSIONS);
    struct readout *tree;
    struct session other;
    size_t count = 0;
    struct reply refusal = session_read_tree(NULL, false, &tree);
    for (size_t cursor = 0; !refusal.status && session_next(tree->sections, &cursor, &other);) {
        count += strcmp(other.prefix, prefix) == 0;
        session_free(&other);
    }
    readout_free(tree);
    if (count < LIMIT_SESSIONS)
        return refusal;
    return reply_line(
        429, "this token's prefix has %d sessions already: destroy some, or give them a TTL",
        LIMIT_SESSIONS);
}

/* Chooses the ID. */
static struct reply prepare(struct session *session, const struct section *section, bool *is_first)
{
    const struct item *identity = &section->items[1];
    *is_first = !identity->mode;
    choose_id(session->id, identity->bytes == SESSION_IDENTITY_BYTES ? identity->value : NULL);
    if (!*is_first && (identity->bytes != SESSION_IDENTITY_BYTES ||
                       !session_id_is_valid(session->id, SESSION_ID_BYTES)))
        return reply_line(500,
                          "\"%s\" is corrupt: it must hold the last 8 digits of a session's ID",
                          identity->path);
    return check_limits(session->prefix, section->items);
}

static struct reply create_once(struct session *session, int *error)
{
    char path[PATH_BYTES];
    bool is_first = false;
    struct readout *readout = readout_new(false);
    readout_add_file(readout, scope_sessions(), READOUT_METADATA);
    readout_add_file(readout, session_identity_path(path), READOUT_VALUES);
    struct reply refusal = run_read(&readout);
    if (!refusal.status)
        refusal = prepare(session, readout->sections, &is_first);
    *error = readout ? readout->error : 0;
    if (!refusal.status) {
        struct draft draft;
        draft_init(&draft, "/", ""); /* no key is within that, so no file is moved */
        draft.is_minimal = true;
        draft_learn(&draft, readout->sections);
        refusal = commit_creation(&draft, session, is_first);
        *error = draft.readout ? draft.readout->error : 0;
        draft_free(&draft);
    }
    readout_free(readout);
    return refusal;
}

struct reply session_create(struct session *session)
{
    int error;
    struct reply refusal = create_once(session, &error);
    if (refusal.status == 429 || refusal.status == 507) { /* due sessions may hold the space */
        struct reply failure = session_sweep();
        reply_free(&failure);
        error = -ECANCELED;
    }
    for (unsigned attempts = 1; error == -ECANCELED && attempts < CREATE_ATTEMPTS; attempts++) {
        reply_free(&refusal);
        refusal = create_once(session, &error);
    }
    if (!refusal.status)
        session_sweep_soon();
    if (error != -EACCES)
        return refusal;
    reply_free(&refusal);
    return session_explain_denial();
}

struct reply session_renew(struct session *session)
{
    char path[PATH_BYTES];
    if (session->ttl_ms == 0)
        return (struct reply){0};
    struct readout *readout = readout_new(false);
    readout->changes = true;
    readout->of_renewal = true;
    session_require(&readout->script, session->id);
    session_add_timer(&readout->script, session_path(session->id, "alive", path),
                      2 * session->ttl_ms);
    struct reply refusal = readout_run(&readout);
    if (readout && readout->error == -ECANCELED) {
        reply_free(&refusal);
        session->state = SESSION_ABSENT;
    }
    readout_free(readout);
    return refusal;
}

/*
 * No line depends on a session's existence, or each that ends meanwhile would cancel the others'
 * renewal. Such a one gets a directory without `info`, which the next sweep removes.
 */
static struct reply renew_together(const struct session *sessions, size_t count)
{
    char path[PATH_BYTES];
    struct readout *readout = readout_new(false);
    readout->changes = true;
    readout->of_renewal = true;
    txn_if(&readout->script, scope_sessions(), "exists");
    for (const struct session *session = sessions; session < sessions + count; session++) {
        txn_line(&readout->script, "mkdirs", session_path(session->id, NULL, path));
        session_add_timer(&readout->script, session_path(session->id, "alive", path),
                          2 * session->ttl_ms);
    }
    struct reply refusal = readout_run(&readout);
    readout_free(readout);
    return refusal;
}

/* One session's failure is not the others', so a batch that is refused is halved. */
struct reply session_renew_all(const struct session *sessions, size_t count)
{
    constexpr size_t BATCH = (TXN_LINES - 2) / 4;
    for (size_t done = 0, most = BATCH; done < count;) {
        size_t taken = count - done < most ? count - done : most;
        struct reply refusal = renew_together(sessions + done, taken);
        if (refusal.status == 503 || refusal.status == 429)
            return refusal;
        if (refusal.status && taken > 1) {
            most = taken / 2;
        } else {
            done += taken;
            most = refusal.status ? 1 : 2 * most < BATCH ? 2 * most : BATCH;
        }
        reply_free(&refusal);
    }
    return (struct reply){0};
}
