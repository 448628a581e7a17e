/* SPDX-License-Identifier: MIT */
#include "fuse/request/fallback.h"

#include "base/clock.h"
#include "formats/deadlines.h"

static enum backend_fallback state_of(const struct mount *m)
{
    const struct backend *backend = m->backend;
    return backend->fallback ? backend->fallback(backend->ctx) : BACKEND_FALLBACK_NEVER;
}

bool fallback_is_active(const struct mount *m)
{
    return state_of(m) == BACKEND_FALLBACK_ACTIVE;
}

static void read_replica(struct request *r)
{
    r->mount->requests->op_stats.fallback_reads++;
    r->unreached = NULL;
    flow_resume(r);
}

void fallback_read(struct request *r)
{
    if (!request_needs_barrier(r))
        flow_resume(r);
    else if (fallback_is_active(r->mount))
        read_replica(r);
    else
        request_barrier(r, (struct backend_barrier){.may_fall_back = true}, flow_resume);
}

bool fallback_continue(struct request *r)
{
    struct mount *m = r->mount;
    enum backend_fallback state = state_of(m);
    uint64_t until_us =
        r->since_us + (2ull * m->backend->timeout_ms + FALLBACK_DETECTION_MS) * 1000;
    if (state == BACKEND_FALLBACK_ACTIVE) {
        read_replica(r);
        return true;
    }
    if (state == BACKEND_FALLBACK_NEVER || m->leaving || clock_mono_us() >= until_us)
        return false;
    request_park(r, NULL, fallback_read);
    waiter_poll(&r->waiter, r->mount->timers, TIMER_20_MS);
    return true;
}
