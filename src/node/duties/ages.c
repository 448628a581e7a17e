/* SPDX-License-Identifier: MIT */
#include "node/duties/ages.h"

enum { PRECISION = 64 };

/* Whether its neighbours are close enough, for their age, to drop it. */
static bool is_needless(const struct age *kept, const struct age *next, uint64_t now_us)
{
    return next->at_us - kept->at_us <= (now_us - next->at_us) / PRECISION;
}

static void thin_out(struct ages *a, uint64_t now_us)
{
    uint32_t count = 1;
    for (uint32_t i = 1; i < a->count; i++)
        if (i + 1 == a->count || !is_needless(&a->samples[count - 1], &a->samples[i + 1], now_us))
            a->samples[count++] = a->samples[i];
    a->count = count;
}

void ages_note(struct ages *a, uint64_t index, uint64_t now_us)
{
    if (a->count > 0 && a->samples[a->count - 1].index >= index)
        return;
    if (a->count > 0)
        thin_out(a, now_us);
    if (a->count == AGES_SAMPLES)
        a->count--;
    a->samples[a->count++] = (struct age){.index = index, .at_us = now_us};
}

uint64_t ages_reached(const struct ages *a, uint64_t age_us, uint64_t now_us)
{
    uint32_t n = a->count;
    while (n > 0 && now_us - a->samples[n - 1].at_us < age_us)
        n--;
    return n > 0 ? a->samples[n - 1].index : 0;
}

uint64_t ages_of(const struct ages *a, uint64_t index, uint64_t now_us)
{
    uint32_t n = a->count;
    while (n > 0 && a->samples[n - 1].index >= index)
        n--;
    return n < a->count ? now_us - a->samples[n].at_us : 0;
}
