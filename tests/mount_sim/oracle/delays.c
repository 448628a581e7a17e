/* SPDX-License-Identifier: MIT */
/* delays.c - reads the records of faults, and the speed of the links. */
#include "oracle/delays.h"

#include "base/number.h"
#include "cluster/cluster.h"
#include "cluster/fault.h"
#include "cluster/link.h"
#include "machine/clock.h"
#include "machine/fiber.h"

enum {
    AFTERMATH_US = 6 * SECOND,  /* an election, a repeated command, and an overdue rewrite */
    TIMERS_US = 100 * MS,       /* a tick and a late wake-up */
    LATE_WAKE_UPS_US = 64 * MS, /* two more */
    SLOW_MESSAGES = 6,
};

static bool has_struck(const struct fault_record *record, uint64_t from_us, uint64_t until_us)
{
    return record->began_us <= until_us && record->ended_us >= excess_of(from_us, AFTERMATH_US);
}

bool delays_are_ordinary(uint64_t from_us, uint64_t until_us)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (has_struck(record, from_us, until_us))
            return false;
    return true;
}

uint64_t delays_longest_us(void)
{
    return TIMERS_US + (fibers_wake_late() ? LATE_WAKE_UPS_US : 0) +
           SLOW_MESSAGES * links_longest_us();
}

bool delays_include_full_disks(uint64_t from_us, uint64_t until_us)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->fault.kind == FAULT_FULL && record->began_us <= until_us &&
            record->ended_us >= from_us)
            return true;
    return false;
}

bool delays_include_snapshot(int node, uint64_t from_us, uint64_t until_us)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->fault.kind == FAULT_JUMP && record->fault.node == node &&
            record->began_us <= until_us &&
            (record->ended_us >= from_us || cluster_was_troubled(node, from_us, until_us)))
            return true;
    return false;
}
