/* SPDX-License-Identifier: MIT */
#include "daemon/stall.h"

static const uint64_t SECOND_US = 1000000;

void stall_excuse(struct stall *s)
{
    *s = (struct stall){.last = s->last, .sampled_us = s->sampled_us};
}

void stall_observe(struct stall *s, struct stall_sample sample, uint64_t now_us)
{
    bool advanced = sample.advanced != s->last.advanced, failed = sample.failed != s->last.failed;
    uint64_t elapsed_us = now_us - s->sampled_us;
    s->last = sample;
    s->sampled_us = now_us;
    s->pause_us += elapsed_us < SECOND_US ? elapsed_us : SECOND_US;
    bool has_work = sample.waits || failed;
    if (advanced || (!has_work && (!s->has_failed || s->pause_us > STALL_PAUSE_S * SECOND_US))) {
        stall_excuse(s);
    } else if (has_work) {
        s->still_us += s->has_work ? s->pause_us : 0;
        s->pause_us = 0;
        s->has_work = true;
        s->has_failed |= failed;
    }
}

bool stall_has_lasted(const struct stall *s, unsigned seconds)
{
    return s->still_us >= seconds * SECOND_US;
}
