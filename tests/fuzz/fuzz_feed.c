/* SPDX-License-Identifier: MIT */
/* A stream of feed messages: each that decodes is encoded, and must then decode to the same. */
#include <stdlib.h>

#include "feed/sessions.h"
#include "fuzz.h"

static union {
    struct feed_hello hello;
    struct feed_welcome welcome;
    struct feed_refusal refusal;
    struct feed_cluster cluster;
    struct feed_item item;
    struct feed_barrier barrier;
    struct feed_session session;
    struct feed_declined declined;
    struct feed_lock_news lock_news;
    struct feed_lock_found lock_found;
    struct store_result result;
    uint64_t token;
} m;

#define RECODE(name) (feed_get_##name(&body, &m.name) ? feed_put_##name(out, &m.name) : (void)0)

/* Appends nothing if the body is malformed. */
static void recode(uint8_t type, struct bytes_reader body, struct array *out)
{
    if (type == FEED_HELLO)
        RECODE(hello);
    else if (type == FEED_WELCOME)
        RECODE(welcome);
    else if (type == FEED_REFUSED)
        RECODE(refusal);
    else if (type == FEED_CLUSTER)
        RECODE(cluster);
    else if (type == FEED_ITEM)
        RECODE(item);
    else if (type == FEED_BARRIER)
        RECODE(barrier);
    else if (type == FEED_PASSED && feed_get_number(&body, &m.token))
        feed_put_number(out, FEED_PASSED, m.token);
    else if (type == FEED_SESSION)
        RECODE(session);
    else if (type == FEED_DECLINED)
        RECODE(declined);
    else if (type == FEED_LOCK_NEWS)
        RECODE(lock_news);
    else if (type == FEED_LOCK_FOUND)
        RECODE(lock_found);
    else if (type == FEED_RESULT)
        RECODE(result);
    if (type == FEED_RESULT)
        buf_unref(m.result.output);
}

/* The fields that earlier releases do not send, and that are always encoded. */
static size_t optional_bytes(uint8_t type)
{
    if (type == FEED_CLUSTER)
        return 1 + sizeof(uint32_t);
    return type == FEED_HELLO ? 3 * sizeof(uint64_t) : type == FEED_ITEM ? 1 : 0;
}

void fuzz_one(const uint8_t *input, size_t bytes)
{
    struct bytes_reader stream = bytes_reader(input, bytes), body;
    uint8_t type;
    while (feed_next(&stream, FEED_BODY_BYTES, &type, &body) == FEED_WHOLE) {
        struct array first = {0}, second = {0};
        recode(type, body, &first);
        if (first.bytes == 0)
            continue;
        struct bytes_reader again = bytes_reader(first.data, first.bytes);
        if (first.bytes > FEED_HEADER_BYTES + bytes_left(&body) + optional_bytes(type) ||
            feed_next(&again, FEED_BODY_BYTES, &type, &body) != FEED_WHOLE)
            abort();
        recode(type, body, &second);
        fuzz_expect(first.data, first.bytes, second.data, second.bytes);
        array_free(&first);
        array_free(&second);
    }
}
