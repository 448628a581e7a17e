/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/lock_recalls.h"

#include "base/clock.h"
#include "base/number.h"
#include "formats/deadlines.h"
#include "fuse/buffer/buffer.h"
#include "fuse/buffer/delegation.h"
#include "fuse/buffer/recall_wait.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/file/inode.h"
#include "store/buffering/buffering.h"

/* The last one in a volume. */
struct cached_look {
    uint32_t volume;
    uint64_t expires_us;
};

static struct cached_look *looks_of(const struct buffer *b, size_t *count)
{
    *count = b->cached_looks.bytes / sizeof(struct cached_look);
    return (struct cached_look *)(void *)b->cached_looks.data;
}

void lock_recalls_note_query(const struct request *r)
{
    struct buffer *b = r->mount->buffer;
    const struct cached_look look = {r->buffering.volume, r->since_us + CACHED_LATEST_US};
    size_t count;
    struct cached_look *looks = looks_of(b, &count), *expired = NULL;
    for (size_t i = 0; i < count; i++) {
        if (looks[i].volume == look.volume) {
            raise_to(&looks[i].expires_us, look.expires_us);
            return;
        }
        if (looks[i].expires_us < r->since_us)
            expired = &looks[i];
    }
    if (expired)
        *expired = look;
    else
        array_append(&b->cached_looks, &look, sizeof(look));
}

/* Whether the kernel's answer may lack another node's buffered change. */
static bool is_doubtful(const struct request *r, const struct cached_look *look)
{
    const struct delegation *d = delegation_find(r->mount->buffer, look->volume);
    return look->volume != r->buffering.volume && clock_mono_us() < look->expires_us &&
           !(d && delegation_is_trusted(d)) &&
           store_get_buffering(r->mount->store, look->volume).volume.is_buffered;
}

/* Here the horizon is a log index. */
static void await_writers(struct request *r)
{
    struct buffer *b = r->mount->buffer;
    size_t count;
    bool waits = false;
    const struct cached_look *looks = looks_of(b, &count);
    for (size_t i = 0; i < count; i++) {
        const struct store_buffering known = store_get_buffering(r->mount->store, looks[i].volume);
        struct buffer_wait one = {.volume = looks[i].volume,
                                  .number = known.running.number,
                                  .began_us = r->buffering.began_us};
        if (one.number != known.own.number && one.number <= r->buffering.horizon &&
            is_doubtful(r, &looks[i]))
            waits |= recall_await(b, r, &one) > 0;
    }
    if (waits)
        request_park(r, &b->waiters, await_writers);
    else
        flow_resume(r);
}

static void on_current(struct request *r)
{
    r->buffering.horizon = store_applied_index(r->mount->store);
    r->buffering.began_us = clock_mono_us();
    await_writers(r);
}

void buffer_recall_cached(struct request *r)
{
    size_t count, at = 0;
    const struct cached_look *looks = looks_of(r->mount->buffer, &count);
    r->buffering = (struct buffer_wait){0};
    if (count) /* if the loop cannot tell, no volume is left out */
        buffer_find_volume(r->mount->store, inode_resolve(r->mount, r->nodeid),
                           &r->buffering.volume);
    while (at < count && !is_doubtful(r, &looks[at]))
        at++;
    if (at == count) {
        flow_resume(r);
        return;
    }
    r->unreached = flow_resume; /* which can say that nothing happened */
    request_barrier(r, (struct backend_barrier){0}, on_current);
}
