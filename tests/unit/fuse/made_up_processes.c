/* SPDX-License-Identifier: MIT */
#include "made_up_processes.h"

#include <assert.h>

#include "base/array_items.h"

enum { STEP_US = 1000 * 1000, AT_EACH_END = 32, USUAL_COUNT = 256, PAGE_BYTES = 4096 };

struct world world;

void world_reset(void)
{
    for (pid_t id = 0; id <= world.last_process; id++) {
        array_free(&world.processes[id].descriptors);
        array_free(&world.processes[id].mappings);
    }
    memset(&world, 0, sizeof(world));
    world.last_process = INIT;
    world.processes[INIT] = (struct made_up_process){.exists = true, .session = INIT};
}

pid_t world_fork(pid_t parent)
{
    assert(world.last_process + 1 < WORLD_PROCESSES);
    const struct made_up_process *from = &world.processes[parent];
    struct made_up_process *p = &world.processes[++world.last_process];
    *p = (struct made_up_process){.exists = true,
                                  .is_hidden = from->is_hidden,
                                  .parent = parent,
                                  .session = from->session,
                                  .user = from->user,
                                  .started_us = world.now_us += STEP_US};
    array_append(&p->descriptors, from->descriptors.data, from->descriptors.bytes);
    array_append(&p->mappings, from->mappings.data, from->mappings.bytes);
    world.now_us += STEP_US;
    return world.last_process;
}

pid_t world_start_service(void)
{
    const pid_t service = world_fork(INIT);
    return world.processes[service].session = service;
}

void world_exit(pid_t process)
{
    world.processes[process].exists = false;
    array_free(&world.processes[process].descriptors);
    array_free(&world.processes[process].mappings);
    for (pid_t id = INIT; id <= world.last_process; id++)
        if (world.processes[id].parent == process)
            world.processes[id].parent = INIT;
}

int world_open(pid_t process, uint64_t ino, int flags)
{
    assert(world.file_count < WORLD_FILES);
    world.files[world.file_count] = (struct made_up_file){{DEVICE, ino, true}, flags, process};
    world_give(process, world.file_count);
    return world.file_count++;
}

void world_give(pid_t process, int file)
{
    array_for_each (int, slot, &world.processes[process].descriptors) {
        if (*slot < 0) {
            *slot = file;
            return;
        }
    }
    *array_add(int, &world.processes[process].descriptors) = file;
}

void world_close(pid_t process, int file)
{
    array_for_each (int, slot, &world.processes[process].descriptors)
        if (*slot == file)
            *slot = -1;
}

void world_map(pid_t process, int file)
{
    *array_add(int, &world.processes[process].mappings) = file;
}

static bool contains(const struct array *files, int file)
{
    array_for_each (const int, slot, files)
        if (*slot == file)
            return true;
    return false;
}

bool world_has(pid_t process, int file)
{
    return contains(&world.processes[process].descriptors, file);
}

bool world_is_open(int file)
{
    for (pid_t id = INIT; id <= world.last_process; id++)
        if (world_has(id, file) || contains(&world.processes[id].mappings, file))
            return true;
    return false;
}

int world_file_at(pid_t process, int number)
{
    const struct array *all = &world.processes[process].descriptors;
    return (size_t)number < array_count(int, all) ? array_items(int, all)[number] : -1;
}

static bool wants_all(const void *ctx, struct file_id file)
{
    (void)ctx;
    (void)file;
    return true;
}

struct process_table *world_table(void)
{
    return process_table_new((struct file_filter){.wants = wants_all});
}

/* ---- process_source.h ---- */

int64_t process_source_fact(pid_t thread, enum process_fact fact)
{
    struct made_up_process *p = &world.processes[thread];
    if (fact == FACT_HAS_EXITED && p->exit_polls && --p->exit_polls == 0)
        world_exit(thread);
    const enum process_phase phase = p->exit_polls ? PROCESS_EXITS
                                     : p->executes ? PROCESS_EXECUTES
                                                   : PROCESS_LIVES;
    const int64_t if_gone[PROCESS_FACTS] = {
        [FACT_PARENT] = -1, [FACT_LIVE_THREAD] = thread, [FACT_HAS_EXITED] = true};
    const int64_t facts[PROCESS_FACTS] = {
        [FACT_PROCESS] = thread,     [FACT_PARENT] = p->parent,
        [FACT_SESSION] = p->session, [FACT_STARTED_US] = (int64_t)p->started_us,
        [FACT_OWNER] = p->user,      [FACT_PHASE] = phase,
        [FACT_LIVE_THREAD] = thread, [FACT_THREAD_COUNT] = 1,
        [FACT_RUNS] = p->runs,
    };
    world.reads++;
    return p->exists ? facts[fact] : if_gone[fact];
}

bool process_source_list(void (*each)(void *ctx, pid_t process), void *ctx)
{
    for (pid_t id = INIT; id <= world.last_process; id++)
        if (world.processes[id].exists)
            each(ctx, id);
    return true;
}

/* Those below `lowest`, and from `highest` up to `end`. */
static struct descriptors list(pid_t thread, int lowest, int highest, int end,
                               struct file_filter filter)
{
    const struct made_up_process *p = &world.processes[thread];
    struct array found = {0};
    if (!p->exists || p->is_hidden)
        return (struct descriptors){.thread = thread, .extent = DESCRIPTORS_HIDDEN};
    for (int number = 0; number < end; number++) {
        const int file = number < lowest || number >= highest ? world_file_at(thread, number) : -1;
        world.reads += file >= 0;
        if (file >= 0 && filter.wants(filter.ctx, world.files[file].id))
            *array_add(struct descriptor, &found) = (struct descriptor){
                .number = number, .file = world.files[file].id, .flags = world.files[file].flags};
    }
    return (struct descriptors){.thread = thread,
                                .extent =
                                    lowest < highest ? DESCRIPTORS_PARTIAL : DESCRIPTORS_COMPLETE,
                                .executes = p->executes,
                                .count = (int)array_count(struct descriptor, &found),
                                .items = array_items(struct descriptor, &found)};
}

struct descriptors process_source_descriptors(pid_t thread, enum descriptors_range range,
                                              struct file_filter filter)
{
    const int end = (int)array_count(int, &world.processes[thread].descriptors);
    const int lowest[] = {[DESCRIPTORS_ALL] = end,
                          [DESCRIPTORS_ENDS] = AT_EACH_END,
                          [DESCRIPTORS_MOST] = USUAL_COUNT};
    return list(thread, lowest[range], end - AT_EACH_END, end, filter);
}

struct descriptors process_source_descriptor(pid_t thread, int number, struct file_filter filter)
{
    return list(thread, 0, number, number + 1, filter);
}

/* The kernel's order has nothing to do with that of the opens. */
static uint32_t rank_of(int file)
{
    return (uint32_t)file * 2654435761u;
}

bool process_source_are_apart(pid_t a, pid_t b)
{
    return a != b && !world.processes[a].is_hidden && !world.processes[b].is_hidden;
}

enum file_order process_source_compare(pid_t a, int number_in_a, pid_t b, int number_in_b)
{
    const int left = world_file_at(a, number_in_a), right = world_file_at(b, number_in_b);
    assert(!world.processes[a].executes && !world.processes[b].executes); /* it would block */
    world.comparisons++;
    if (left < 0 || right < 0)
        return FILE_ORDER_UNKNOWN;
    if (left == right)
        return FILE_ORDER_SAME;
    return rank_of(left) < rank_of(right) ? FILE_ORDER_LESS : FILE_ORDER_GREATER;
}

struct maps process_source_maps(pid_t thread, struct file_filter filter)
{
    const struct made_up_process *p = &world.processes[thread];
    struct array found = {0};
    array_for_each (const int, file, &p->mappings)
        if (!p->is_hidden && filter.wants(filter.ctx, world.files[*file].id))
            *array_add(struct mapping, &found) =
                (struct mapping){(uint64_t)(*file + 1) * PAGE_BYTES, world.files[*file].id};
    world.reads++;
    return (struct maps){.is_known = !p->is_hidden,
                         .count = (int)array_count(struct mapping, &found),
                         .items = array_items(struct mapping, &found)};
}
