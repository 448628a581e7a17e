/* SPDX-License-Identifier: MIT */
#include "feed/protocol.h"

#include <assert.h>

#include "raft/net/net.h"

/* ---- Messages ---- */

static void put_header(struct array *out, enum feed_type type, size_t bytes)
{
    struct bytes_writer w = bytes_writer(array_extend(out, FEED_HEADER_BYTES), FEED_HEADER_BYTES);
    bytes_put_u32(&w, (uint32_t)bytes);
    bytes_put_u8(&w, (uint8_t)type);
}

void feed_put(struct array *out, enum feed_type type, const void *body, size_t bytes)
{
    put_header(out, type, bytes);
    array_append(out, body, bytes);
}

void feed_put_fields(struct array *out, enum feed_type type, const struct bytes_writer *fields,
                     const struct buf *tail)
{
    assert(!fields->bad);
    put_header(out, type, bytes_written(fields) + (tail ? tail->bytes : 0));
    array_append(out, fields->start, bytes_written(fields));
    if (tail)
        array_append(out, tail->data, tail->bytes);
}

enum feed_framing feed_next(struct bytes_reader *stream, size_t most_bytes, uint8_t *type,
                            struct bytes_reader *body)
{
    struct bytes_reader r = *stream;
    size_t bytes = bytes_get_u32(&r);
    *type = bytes_get_u8(&r);
    if (!r.bad && bytes > most_bytes)
        return FEED_TOO_LARGE;
    const uint8_t *start = bytes_take(&r, bytes);
    if (!start)
        return FEED_INCOMPLETE;
    *body = bytes_reader(start, bytes);
    *stream = r;
    return FEED_WHOLE;
}

/* ---- Texts ---- */

static bool is_printable(char c)
{
    return c >= ' ' && c <= '~';
}

static void get_text(struct bytes_reader *r, char *out, size_t out_bytes)
{
    bytes_get_string(r, out, out_bytes);
    for (; *out; out++)
        if (!is_printable(*out))
            *out = '?';
}

/* Names go into the labels of metrics, and into lines that are split at spaces. */
static void get_name(struct bytes_reader *r, char *out, size_t out_bytes)
{
    get_text(r, out, out_bytes);
    r->bad = r->bad || !*out || strpbrk(out, " \"\\");
}

static void get_address(struct bytes_reader *r, char out[RAFT_ADDRESS_BYTES])
{
    bytes_get_string(r, out, RAFT_ADDRESS_BYTES);
    r->bad = r->bad || (*out && !raft_net_is_address(out, strlen(out)));
}

/* ---- The handshake ---- */

void feed_put_hello(struct array *out, const struct feed_hello *hello)
{
    uint8_t body[FEED_REQUEST_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, FEED_MAGIC);
    bytes_put_u16(&w, hello->oldest_version);
    bytes_put_u16(&w, hello->version);
    bytes_put_u32(&w, hello->level);
    bytes_put_string(&w, hello->build);
    bytes_put_u64(&w, hello->position.cluster);
    bytes_put_u32(&w, hello->position.volume);
    bytes_put_u64(&w, hello->position.index);
    bytes_put_u64(&w, hello->position.changed);
    bytes_put_u64(&w, hello->position.stamp);
    bytes_put_u64(&w, hello->room_bytes);
    feed_put_fields(out, FEED_HELLO, &w, NULL);
}

bool feed_get_hello(struct bytes_reader *r, struct feed_hello *hello)
{
    uint64_t magic = bytes_get_u64(r);
    hello->oldest_version = bytes_get_u16(r);
    hello->version = bytes_get_u16(r);
    hello->level = bytes_get_u32(r);
    get_text(r, hello->build, sizeof(hello->build));
    hello->position.cluster = bytes_get_u64(r);
    hello->position.volume = bytes_get_u32(r);
    hello->position.index = bytes_get_u64(r);
    hello->position.changed = bytes_left(r) ? bytes_get_u64(r) : 0;
    hello->position.stamp = bytes_left(r) ? bytes_get_u64(r) : 0;
    hello->room_bytes = bytes_left(r) ? bytes_get_u64(r) : 0;
    return !r->bad && magic == FEED_MAGIC && hello->oldest_version <= hello->version;
}

void feed_put_welcome(struct array *out, const struct feed_welcome *welcome)
{
    uint8_t body[sizeof(*welcome) + 8];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u16(&w, welcome->version);
    bytes_put_u32(&w, welcome->offers);
    bytes_put_u64(&w, welcome->cluster);
    bytes_put_u32(&w, welcome->volume);
    bytes_put_u64(&w, welcome->credential);
    bytes_put_u8(&w, welcome->writes);
    bytes_put_string(&w, welcome->name);
    bytes_put_string(&w, welcome->member);
    feed_put_fields(out, FEED_WELCOME, &w, NULL);
}

bool feed_get_welcome(struct bytes_reader *r, struct feed_welcome *welcome)
{
    welcome->version = bytes_get_u16(r);
    welcome->offers = bytes_get_u32(r);
    welcome->cluster = bytes_get_u64(r);
    welcome->volume = bytes_get_u32(r);
    welcome->credential = bytes_get_u64(r);
    welcome->writes = bytes_get_bool(r);
    get_name(r, welcome->name, sizeof(welcome->name));
    get_name(r, welcome->member, sizeof(welcome->member));
    return !r->bad && welcome->cluster && welcome->volume;
}

void feed_put_refusal(struct array *out, const struct feed_refusal *refusal)
{
    uint8_t body[sizeof(*refusal) + 2];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u8(&w, refusal->reason);
    bytes_put_string(&w, refusal->why);
    feed_put_fields(out, FEED_REFUSED, &w, NULL);
}

bool feed_get_refusal(struct bytes_reader *r, struct feed_refusal *refusal)
{
    refusal->reason = bytes_get_u8(r);
    get_text(r, refusal->why, sizeof(refusal->why));
    return !r->bad;
}

/* ---- The cluster ---- */

void feed_put_cluster(struct array *out, const struct feed_cluster *cluster)
{
    uint8_t body[FEED_CLUSTER_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, cluster->id);
    bytes_put_u64(&w, cluster->term);
    bytes_put_u64(&w, cluster->leader);
    bytes_put_u8(&w, cluster->quorum);
    bytes_put_u32(&w, cluster->count);
    for (const struct feed_member *m = cluster->members; m < cluster->members + cluster->count;
         m++) {
        bytes_put_u64(&w, m->id);
        bytes_put_u8(&w, m->voter);
        bytes_put_u8(&w, m->up);
        bytes_put_string(&w, m->name);
        bytes_put_string(&w, m->address);
        bytes_put_string(&w, m->client_address);
    }
    bytes_put_u8(&w, cluster->is_throttled);
    bytes_put_u32(&w, cluster->level);
    feed_put_fields(out, FEED_CLUSTER, &w, NULL);
}

bool feed_get_cluster(struct bytes_reader *r, struct feed_cluster *cluster)
{
    cluster->id = bytes_get_u64(r);
    cluster->term = bytes_get_u64(r);
    cluster->leader = bytes_get_u64(r);
    cluster->quorum = bytes_get_bool(r);
    uint32_t count = bytes_get_u32(r);
    cluster->count = count <= RAFT_MAX_MEMBERS ? count : 0;
    for (struct feed_member *m = cluster->members; m < cluster->members + cluster->count; m++) {
        m->id = bytes_get_u64(r);
        m->voter = bytes_get_bool(r);
        m->up = bytes_get_bool(r);
        get_name(r, m->name, sizeof(m->name));
        get_address(r, m->address);
        get_address(r, m->client_address);
    }
    cluster->is_throttled = bytes_left(r) > 0 && bytes_get_u8(r) == 1;
    cluster->level = bytes_left(r) >= sizeof(uint32_t) ? bytes_get_u32(r) : 0;
    return !r->bad && cluster->count == count;
}

const struct feed_member *feed_find_member(const struct feed_cluster *cluster, uint64_t id)
{
    for (uint32_t i = 0; i < cluster->count; i++)
        if (cluster->members[i].id == id)
            return &cluster->members[i];
    return NULL;
}

/* ---- Items and barriers ---- */

void feed_put_item(struct array *out, const struct feed_item *item)
{
    uint8_t body[sizeof(*item)];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u8(&w, item->is_copy);
    bytes_put_u8(&w, item->partial);
    bytes_put_u64(&w, item->previous);
    bytes_put_u64(&w, item->index);
    bytes_put_u64(&w, item->bytes);
    bytes_put_u8(&w, item->diverged);
    feed_put_fields(out, FEED_ITEM, &w, NULL);
}

bool feed_get_item(struct bytes_reader *r, struct feed_item *item)
{
    item->is_copy = bytes_get_bool(r);
    item->partial = bytes_get_bool(r);
    item->previous = bytes_get_u64(r);
    item->index = bytes_get_u64(r);
    item->bytes = bytes_get_u64(r);
    item->diverged = bytes_left(r) && bytes_get_bool(r);
    return !r->bad && item->previous < item->index && item->bytes > 0 &&
           item->bytes <= (item->is_copy ? INT64_MAX : FEED_RECORD_BYTES);
}

void feed_put_barrier(struct array *out, const struct feed_barrier *barrier)
{
    uint8_t body[sizeof(*barrier)];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, barrier->token);
    bytes_put_u64(&w, barrier->applied);
    bytes_put_u8(&w, barrier->urgent);
    feed_put_fields(out, FEED_BARRIER, &w, NULL);
}

bool feed_get_barrier(struct bytes_reader *r, struct feed_barrier *barrier)
{
    barrier->token = bytes_get_u64(r);
    barrier->applied = bytes_get_u64(r);
    barrier->urgent = bytes_get_bool(r);
    return !r->bad && barrier->token != 0;
}

void feed_put_number(struct array *out, enum feed_type type, uint64_t number)
{
    uint8_t body[sizeof(number)];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, number);
    feed_put_fields(out, type, &w, NULL);
}

bool feed_get_number(struct bytes_reader *r, uint64_t *number)
{
    *number = bytes_get_u64(r);
    return !r->bad;
}
