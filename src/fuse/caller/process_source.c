/* SPDX-License-Identifier: MIT */
#include "fuse/caller/process_source.h"

#include <unistd.h>

int64_t process_source_fact(pid_t thread, enum process_fact fact)
{
    pid_t id;
    switch (fact) {
    case FACT_PROCESS:
        return process_id(thread);
    case FACT_PARENT:
        return process_read_parent(thread, &id) ? id : -1;
    case FACT_SESSION:
        id = getsid(thread);
        return id > 0 ? id : 0;
    case FACT_STARTED_US:
        return (int64_t)process_started_us(thread);
    case FACT_OWNER:
        return process_owner(thread);
    case FACT_PHASE:
        return process_phase(thread);
    case FACT_END:
        return process_end_of(thread);
    case FACT_LIVE_THREAD:
        return process_live_thread(thread);
    case FACT_HAS_EXITED:
        return process_has_exited(thread);
    case FACT_IS_ZOMBIE:
        return process_is_zombie(thread);
    case FACT_THREAD_COUNT:
        return process_thread_count(thread);
    case FACT_RUNS:
        return process_runs(thread);
    case PROCESS_FACTS:
        break;
    }
    return 0;
}

struct visit {
    void (*each)(void *ctx, pid_t process);
    void *ctx;
};

static bool visit_process(void *ctx, pid_t process)
{
    const struct visit *visit = ctx;
    visit->each(visit->ctx, process);
    return false;
}

bool process_source_list(void (*each)(void *ctx, pid_t process), void *ctx)
{
    return process_ids_match_proc() && process_find(visit_process, &(struct visit){each, ctx}) == 0;
}

struct descriptors process_source_descriptors(pid_t thread, enum descriptors_range range,
                                              struct file_filter filter)
{
    return descriptors_find(thread, range, filter);
}

struct descriptors process_source_descriptor(pid_t thread, int number, struct file_filter filter)
{
    return descriptors_find_at(thread, number, filter);
}

enum file_order process_source_compare(pid_t a, int number_in_a, pid_t b, int number_in_b)
{
    return descriptors_compare(a, number_in_a, b, number_in_b);
}

bool process_source_are_apart(pid_t a, pid_t b)
{
    return descriptors_are_apart(a, b);
}

struct maps process_source_maps(pid_t thread, struct file_filter filter)
{
    return maps_find(thread, filter);
}
