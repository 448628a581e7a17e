/* SPDX-License-Identifier: MIT */
/*
 * session.h - Consul's sessions, as files that all servers share. No server owns one.
 *
 * The sessions' directory (scope.h) holds:
 *
 *     identity      the end of each ID (session_id.h). Its revision is the sessions' X-Consul-Index
 *     ID/info       the settings, as JSON. The session is *valid* exactly while this exists
 *     ID/alive      expires after twice the TTL. Without it the session is *due*
 *     ID/ended      `info`, renamed while an end takes several transactions
 *     ID/key-HASH   the record of a lock: the key's name
 *     delay-HASH    expires after the lock delay
 *
 * A session without a TTL is also due once its node is gone (presence.h), unless it has asked for
 * no checks. A server of 0.9.0 neither stores a node nor looks at one.
 *
 * A key is held if it has XATTR_SESSION and that session has its record; a copy of the file has
 * none. A key whose session is of another directory counts as held. Each change of holder gives the
 * key a new ModifyIndex, and is conditional on the previous one. That alone excludes two holders:
 * no clock is involved, and a server that is late only prolongs a lock.
 *
 * Keys and prefixes are stored relative to the directory's parent, since a member and a client see
 * the same files under different paths.
 *
 * Any server ends a due session (session_end.c): when a request names it or meets one of its
 * keys, and in a sweep. After an outage or an election it first waits one TTL, in which renewals
 * succeed. So does a new server, unless no election was held since the session was created.
 *
 * Functions that return a reply give a refusal, or status 0. Thread: any that may wait for the
 * mount.
 */
#ifndef RAFTFS_HTTP_CONSUL_SESSION_H
#define RAFTFS_HTTP_CONSUL_SESSION_H

#include "access/facts.h"
#include "http/consul/readout.h"
#include "http/consul/session_id.h"

#define SESSION_RECORD "key-"

enum session_state { SESSION_ABSENT, SESSION_LIVE, SESSION_DUE, SESSION_ENDING };

struct session {
    char id[SESSION_ID_BYTES + 1];
    enum session_state state;
    uint64_t revision; /* of `info` */
    json_t *shown;     /* the fields that the API shows, but the ID and the indexes */
    json_t *node;      /* for presence.h; NULL: it has no check */
    uint64_t ttl_ms;   /* 0: `alive` never expires */
    uint64_t delay_ms;
    uint64_t term;          /* Raft's, at its creation or before; 0: unknown */
    bool deletes;           /* its keys, when it ends */
    char prefix[KEY_BYTES]; /* of the token that made it */
};

static inline bool session_is_valid(const struct session *session)
{
    return session->state == SESSION_LIVE || session->state == SESSION_DUE;
}

void session_free(struct session *session);

/* ---- Files ---- */

/* With a NULL `name`, the session's directory. */
const char *session_path(const char *id, const char *name, char path[PATH_BYTES]);
const char *session_identity_path(char path[PATH_BYTES]);
const char *session_record_path(const char *id, const char *key, char path[PATH_BYTES]);
const char *session_delay_path(const char *key, char path[PATH_BYTES]);

enum session_record { RECORD_KEY, RECORD_OUTSIDE /* of this mount */, RECORD_CORRUPT };

/* What a record's content names. Sets the scope of a RECORD_KEY. */
enum session_record session_recorded_key(const struct item *record, struct scope *scope);

/* Whether the session of this `info`, which was read with its value, has outlived its node. */
bool session_has_lost_node(const struct item *info);

/* Takes the next session of a section that is the tree of all, or of one. *cursor starts at 0. */
bool session_next(const struct section *section, size_t *cursor, struct session *session);

/* Reads that tree, which the caller frees; with a NULL `id`, that of all sessions. */
struct reply session_read_tree(const char *id, bool stale, struct readout **readout);

/* ---- Requests ---- */

/* Takes any text. Refuses a session that the grant does not cover. session_free() follows. */
struct reply session_read(const char *id, const struct grant *grant, struct session *session);

/* Takes the settings, and sets the ID. */
struct reply session_create(struct session *session);

/* session_denial.c: the refusal after EACCES in a creation. It reads the mount. */
struct reply session_explain_denial(void);

/* Sets the state to SESSION_ABSENT if it came too late. */
struct reply session_renew(struct session *session);

/* Renews hundreds in each transaction. Needs only their IDs and TTLs. A sweep must follow. */
struct reply session_renew_all(const struct session *sessions, size_t count);

/* ---- Lines for another transaction ---- */

void session_require(struct txn_script *script, const char *id);
void session_add_lock(struct txn_script *script, const char *id, const char *key, const char *path);

/* Removes the record. The key's attribute is left to draft_remove_holder(). */
void session_add_unlock(struct txn_script *script, const char *id, const char *key);

/* Puts a file of the sessions' that expires after `ms`, or never if that is 0. */
void session_add_timer(struct txn_script *script, const char *path, uint64_t ms);

/* ---- session_end.c ---- */

struct reply session_destroy(const char *id, const char *label);

/* Needs only the ID, and updates the state. If this server may not end it, that is no refusal. */
struct reply session_end_if_due(struct session *session);

/* Ends all that are due, and renews those whose node is this client. */
struct reply session_sweep(void);

/* The same on the thread `sweeper`, which exists only meanwhile. Never waits. */
void session_sweep_soon(void);

/* Takes a fresh .status, and sweeps soon if that says that a node is gone. Never waits. */
void session_note_facts(const struct facts *facts);

#endif
