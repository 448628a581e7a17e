/* SPDX-License-Identifier: MIT */
/*
 * credentials.c - the server's cache of the store's credentials, so that an unauthenticated
 * connection causes no query. A reload marks what the store lists, and sweeps the rest.
 */
#include <stdio.h>

#include "base/report.h"
#include "node/clients/server.h"

static_assert((int)STORE_SECRET_BYTES == (int)KEY_SECRET_BYTES, "a secret is a TLS key");
static_assert((int)STORE_CREDENTIAL_NAME_BYTES < (int)FEED_NAME_BYTES, "names fit messages");

static uint64_t key_number(const uint8_t id[KEY_ID_BYTES])
{
    uint64_t number;
    memcpy(&number, id, sizeof(number));
    return number;
}

struct credential *known_credentials_find(const struct server *s,
                                          const uint8_t key_id[KEY_ID_BYTES])
{
    return map_entry(map_find(&s->keys, key_number(key_id)), struct credential, by_key);
}

struct credential *known_credentials_busiest(const struct server *s)
{
    struct credential *busiest = NULL;
    map_for_each (link, &s->credentials) {
        struct credential *c = map_entry(link, struct credential, by_id);
        if (!busiest || c->connection_count > busiest->connection_count)
            busiest = c;
    }
    return busiest;
}

/* ---- Reloading ---- */

static struct credential *add(struct server *s, const struct store_credential *stored)
{
    struct credential *c = memory_zalloc(sizeof(*c));
    c->key = key_from_secret(stored->secret);
    snprintf(c->name, sizeof(c->name), "%s", stored->name);
    c->writes = stored->writes;
    c->volume = served_volumes_find(s, stored->volume);
    if (!c->volume)
        c->volume = served_volumes_add(s, stored->volume);
    list_init(&c->connections);
    map_insert(&s->credentials, stored->id, &c->by_id);
    map_insert(&s->keys, key_number(c->key.id), &c->by_key);
    return c;
}

static void mark(void *ctx, const struct store_credential *stored)
{
    struct server *s = ctx;
    struct credential *c =
        map_entry(map_find(&s->credentials, stored->id), struct credential, by_id);
    if (!c || memcmp(c->key.secret, stored->secret, KEY_SECRET_BYTES) != 0)
        c = add(s, stored);
    c->listed = c->volume->listed = s->reloads;
}

static void remove_credential(struct server *s, struct credential *c)
{
    list_for_each (link, &c->connections)
        connection_refuse(list_entry(link, struct connection, of_credential), FEED_BY_REVOCATION,
                          "the credential %s was revoked", c->name);
    map_remove(&s->credentials, &c->by_id);
    map_remove(&s->keys, &c->by_key);
    explicit_bzero(&c->key, sizeof(c->key));
    memory_free(c);
}

static void sweep(struct server *s)
{
    map_for_each (link, &s->credentials) {
        struct credential *c = map_entry(link, struct credential, by_id);
        if (c->listed != s->reloads)
            remove_credential(s, c);
    }
    map_for_each (link, &s->volumes) {
        struct volume *v = map_entry(link, struct volume, link);
        if (v->listed != s->reloads)
            served_volumes_remove(s, v);
    }
}

/* Changes are not reported while a volume has no credential, nor those that a snapshot brings. */
static int read_volumes(struct server *s)
{
    map_for_each (link, &s->volumes) {
        struct store_volume stored;
        int status = store_get_volume(s->store, (uint32_t)link->key, &stored);
        if (status == 0)
            served_volumes_advance(s, map_entry(link, struct volume, link), stored.changed,
                                   stored.stamp);
        else if (status != -ENOENT) /* removed just now, with its credentials */
            return status;
    }
    return 0;
}

void known_credentials_reload(struct server *s)
{
    s->stale = false;
    s->reloads++;
    s->load_error = store_list_credentials(s->store, mark, s);
    if (s->load_error == 0) {
        sweep(s);
        s->load_error = read_volumes(s);
    }
    if (s->load_error && report_is_due(&s->reported_us))
        report_error("store.db: cannot read the credentials: %s. Clients are refused meanwhile",
                     strerror(-s->load_error));
}

void known_credentials_free(struct server *s)
{
    s->reloads++;
    sweep(s);
}
