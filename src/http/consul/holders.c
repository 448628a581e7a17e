/* SPDX-License-Identifier: MIT */
#include "http/consul/holders.h"

#include <sys/stat.h>

#include "http/consul/session.h"

enum { KEYS_AT_ONCE = 100 }; /* four lines each, of up to KEY_BYTES */

static bool exists(const struct section *section, const char *path)
{
    const struct item *item = readout_find(section, path);
    return item && item->mode;
}

static bool is_of_this_directory(const struct section *section, const char *id)
{
    const struct item *identity = section->items;
    return identity->bytes == SESSION_IDENTITY_BYTES &&
           strcmp(identity->value, id + SESSION_ID_BYTES - SESSION_IDENTITY_BYTES) == 0;
}

static bool is_live(const struct section *section, const char *id)
{
    char path[PATH_BYTES];
    const struct item *info = readout_find(section, session_path(id, "info", path));
    return info && info->mode && exists(section, session_path(id, "alive", path)) &&
           !session_has_lost_node(info);
}

/* A stale read must not wait for a quorum. */
static struct reply end_session(const char *id, bool stale, bool *outdated)
{
    struct session session = {.state = SESSION_DUE};
    if (stale) {
        session_sweep_soon();
        return (struct reply){0};
    }
    memcpy(session.id, id, SESSION_ID_BYTES);
    struct reply refusal = session_end_if_due(&session);
    *outdated = *outdated || session.state == SESSION_ABSENT;
    if (refusal.status != 503) /* full disks must not fail a read */
        reply_free(&refusal);
    return refusal;
}

static struct reply judge(const struct section *section, struct item **keys, size_t count,
                          bool stale, bool *outdated)
{
    char path[PATH_BYTES];
    struct reply refusal = {0};
    const char *handled = "";
    for (size_t i = 0; i < count && !refusal.status; i++) {
        const char *id = keys[i]->session;
        const struct item *now = readout_find(section, keys[i]->path);
        keys[i]->is_held_apart = !is_of_this_directory(section, id);
        if (keys[i]->is_held_apart)
            continue;
        if (!exists(section, session_record_path(id, keys[i]->key, path))) {
            if (now && now->tag == keys[i]->tag)
                keys[i]->session = NULL;
            else
                *outdated = true;
        } else if (strcmp(id, handled) != 0 && !is_live(section, id)) {
            handled = id;
            refusal = end_session(id, stale, outdated);
        }
    }
    return refusal;
}

static struct reply check_some(struct item **keys, size_t count, bool stale, bool *outdated)
{
    char path[PATH_BYTES];
    struct readout *readout = readout_new(stale);
    readout_add_file(readout, session_identity_path(path), READOUT_VALUES);
    for (size_t i = 0; i < count; i++) {
        const char *id = keys[i]->session;
        readout_add_file(readout, keys[i]->path, READOUT_NAMES);
        readout_add_file(readout, session_record_path(id, keys[i]->key, path), READOUT_NAMES);
        readout_add_file(readout, session_path(id, "info", path), READOUT_VALUES);
        readout_add_file(readout, session_path(id, "alive", path), READOUT_NAMES);
    }
    struct reply refusal = readout_run(&readout);
    if (!refusal.status)
        refusal = judge(readout->sections, keys, count, stale, outdated);
    else if (refusal.status == 403) /* this user may not read the sessions */
        reply_free(&refusal);
    readout_free(readout);
    return refusal;
}

struct reply holders_check(const struct section *sections, size_t count, bool stale, bool *outdated)
{
    struct item *keys[KEYS_AT_ONCE];
    size_t held = 0;
    for (const struct section *section = sections; section < sections + count; section++) {
        for (struct item *item = section->items; item < section->items + section->count; item++) {
            if (S_ISREG(item->mode) && item->session)
                keys[held++] = item;
            if (held < KEYS_AT_ONCE)
                continue;
            struct reply refusal = check_some(keys, held, stale, outdated);
            if (refusal.status)
                return refusal;
            held = 0;
        }
    }
    return held ? check_some(keys, held, stale, outdated) : (struct reply){0};
}

/* A renewal changes `alive` too, and must not cause a sweep. */
void holders_note_event(const char *kind, const char *path)
{
    if (!key_is_within(path, scope_sessions()))
        return;
    const char *name = path + scope_parent_bytes(path);
    if ((strcmp(name, "/alive") == 0 && strcmp(kind, "delete") == 0) || strcmp(name, "/ended") == 0)
        session_sweep_soon();
}
