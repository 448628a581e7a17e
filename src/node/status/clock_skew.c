/* SPDX-License-Identifier: MIT */
#include "node/status/clock_skew.h"

static uint32_t count_agreeing(const struct clock_skew *skew, uint32_t count, int64_t reference_ms)
{
    uint32_t agreeing = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct member_clock clock = skew->members[i];
        clock.offset_ms -= reference_ms;
        agreeing += clock.known && !member_clock_is_off(clock);
    }
    return agreeing;
}

void clock_skew_judge(struct clock_skew *skew, uint32_t count)
{
    int64_t reference_ms = 0;
    uint32_t known = 0, most = count_agreeing(skew, count, 0);
    for (uint32_t i = 0; i < count; i++) {
        if (!skew->members[i].known)
            continue;
        known++;
        uint32_t agreeing = count_agreeing(skew, count, skew->members[i].offset_ms);
        if (agreeing > most) {
            most = agreeing;
            reference_ms = skew->members[i].offset_ms;
        }
    }
    skew->has_majority = 2 * most > known;
    for (uint32_t i = 0; skew->has_majority && i < count; i++)
        if (skew->members[i].known)
            skew->members[i].offset_ms -= reference_ms;
}

const char *member_clock_state(struct member_clock clock)
{
    if (!clock.known)
        return "unknown";
    if (!member_clock_is_off(clock))
        return "ok";
    return clock.offset_ms < 0 ? "behind" : "ahead";
}
