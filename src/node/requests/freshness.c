/* SPDX-License-Identifier: MIT */
#include "node/requests/freshness.h"

#include "base/clock.h"

enum { RETRY_US = 20 * 1000 };

/* Keeps tokens apart from the barriers', which are numbered from the same clock. */
static const uint64_t TOKENS = 1ull << 63;

void freshness_init(struct freshness *v)
{
    *v = (struct freshness){.next_token = TOKENS | clock_real_ns()};
}

bool freshness_covers(const struct freshness *v, const struct raft_driver_status *status,
                      uint64_t since_us)
{
    return v->as_of_us >= since_us && status->commit_index >= v->index;
}

uint64_t freshness_renew(struct freshness *v, struct raft_driver *driver, uint64_t now_us)
{
    if (v->token == 0) {
        v->token = v->next_token++;
        v->asked_us = now_us;
        if (!raft_driver_read(driver, v->token))
            v->token = 0;
        else if (v->token == 0)
            return now_us; /* answered already */
    }
    return now_us + RETRY_US;
}

void freshness_read_done(struct freshness *v, uint64_t token, uint64_t index, bool ok)
{
    if (token != v->token)
        return;
    v->token = 0;
    if (!ok)
        return;
    v->as_of_us = v->asked_us;
    v->index = index;
}
