/* SPDX-License-Identifier: MIT */
#include "daemon/outage.h"

void outage_observe(struct outage *o, enum outage_sample sample, uint64_t elapsed_us)
{
    switch (sample) {
    case OUTAGE_OVER:
    case OUTAGE_NO_QUORUM:
        *o = (struct outage){.has_begun = sample == OUTAGE_NO_QUORUM};
        break;
    case OUTAGE_UNDECIDED:
        break;
    case OUTAGE_ADVANCING:
        o->stuck_us = 0;
        break;
    case OUTAGE_STUCK:
        o->stuck_us += elapsed_us;
        break;
    }
}

bool outage_falls_back(const struct outage *o, uint64_t timeout_us)
{
    return o->has_begun && o->stuck_us < timeout_us;
}
