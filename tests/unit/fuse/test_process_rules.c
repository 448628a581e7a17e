/* SPDX-License-Identifier: MIT */
/* The process table and the rules above it (fuse/caller/process_table.h), on made-up processes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/array_items.h"
#include "base/clock.h"
#include "fuse/fence/handle_users.h"
#include "fuse/fence/lineage.h"
#include "fuse/fence/previous_holders.h"
#include "fuse/fence/search_cache.h"
#include "fuse/file/handle.h"
#include "fuse/lock/release_order.h"
#include "fuse/writeback/dying_callers.h"
#include "made_up_processes.h"

enum { LOCK = 10, DATA = 11, OTHER = 12, ALICE = 5001, BOB = 5002, WORLDS = 400 };

/* What the mount knows of each of the world's files, and the present inquiry. */
static struct {
    bool is_lost[WORLD_FILES];
    bool is_locked[WORLD_FILES];
    bool was_closed[WORLD_FILES];
    struct process_table *table;
    struct lost_files files;
    struct holder_search search;
    struct scan_arrays arrays;
    struct process_scan scan;
    struct inode inodes[OTHER + 1];
    struct handle handles[WORLD_FILES];
    struct list lost;
} known;

static void end_inquiry(void)
{
    if (!known.table)
        return;
    lost_descriptors_end(&known.search);
    process_table_free(known.table);
    known.table = NULL;
    array_free(&known.files.lost);
    array_free(&known.files.sound);
    array_free(&known.arrays.processes);
    array_free(&known.arrays.files);
}

static int reset(void **state)
{
    (void)state;
    static uint64_t losses;
    end_inquiry();
    world_reset();
    memset(&known, 0, sizeof(known));
    known.files = (struct lost_files){.device = DEVICE, .loss = ++losses};
    return 0;
}

static bool has_lost(pid_t process)
{
    for (int file = 0; file < world.file_count; file++)
        if (known.is_lost[file] && world_has(process, file))
            return true;
    return false;
}

/* A new inquiry, with a copy of the open handles. */
static struct process_table *inquire(void)
{
    end_inquiry();
    for (int file = 0; file < world.file_count; file++) {
        const struct made_up_file *f = &world.files[file];
        if (f->id.ino == LOCK && world_is_open(file))
            *array_add(struct open_file,
                       known.is_lost[file] ? &known.files.lost : &known.files.sound) =
                (struct open_file){.id = (uint64_t)file + 1,
                                   .nodeid = LOCK,
                                   .ino = LOCK,
                                   .access = f->flags,
                                   .opener = f->opener,
                                   .is_locked = known.is_locked[file],
                                   .was_closed = known.was_closed[file],
                                   .opener_had_lost = has_lost(f->opener) ? ANSWER_YES : ANSWER_NO};
    }
    known.files.copied_us = clock_boot_us();
    known.table = world_table();
    known.search = lost_descriptors_begin(&known.files, known.table);
    return known.table;
}

static int lose_lock(pid_t process)
{
    const int file = world_open(process, LOCK, O_RDWR);
    known.is_lost[file] = true;
    return file;
}

static pid_t start_as(uid_t user)
{
    const pid_t service = world_start_service();
    world.processes[service].user = user;
    world.processes[service].is_hidden = true;
    return service;
}

/* As by system("job &"). */
static pid_t fork_orphan(pid_t parent)
{
    const pid_t shell = world_fork(parent), job = world_fork(shell);
    world_exit(shell);
    return job;
}

static pid_t daemonize(pid_t process)
{
    const pid_t daemon = world_fork(process);
    world_exit(process);
    return world.processes[daemon].session = daemon;
}

static struct shared_handle describe(int file)
{
    const struct made_up_file *f = &world.files[file];
    return (struct shared_handle){.device = DEVICE,
                                  .nodeid = f->id.ino,
                                  .ino = f->id.ino,
                                  .flags = f->flags,
                                  .opener = f->opener};
}

/* ---- Random worlds ---- */

enum step { FORK, OPEN, DUP, SETSID, CLOSE, EXIT, SEND };

/* With the steps up to `last`. Up to SETSID, every descriptor can be traced to its opener. */
static void make_world(unsigned seed, enum step last, bool opens_once)
{
    bool has_opened[WORLD_PROCESSES] = {false};
    reset(NULL);
    for (int i = 0; i < 3; i++)
        world_start_service();
    for (int i = 0; i < 60; i++) {
        const pid_t p = 2 + rand_r(&seed) % (world.last_process - 1);
        const pid_t other = 2 + rand_r(&seed) % (world.last_process - 1);
        const int file = world_file_at(p, rand_r(&seed) % 4);
        const enum step step = (enum step)(rand_r(&seed) % ((int)last + 1));
        if (!world.processes[p].exists)
            continue;
        if (step == FORK) {
            world_fork(p);
        } else if (step == OPEN && !(opens_once && has_opened[p])) {
            world_open(p, LOCK, rand_r(&seed) % 4 ? O_RDWR : O_RDONLY);
            has_opened[p] = true;
        } else if (step == SETSID && rand_r(&seed) % 3 == 0) {
            world.processes[p].session = p;
        } else if (step == EXIT && rand_r(&seed) % 2) {
            world_exit(p);
        } else if (file >= 0 && step == CLOSE) {
            world_close(p, file);
        } else if (file >= 0 && (step == DUP || (step == SEND && world.processes[other].exists))) {
            world_give(step == DUP ? p : other, file);
        }
    }
    for (int file = 0; file < world.file_count; file++)
        known.is_lost[file] = rand_r(&seed) % 4 == 0;
}

static enum answer answer_of(bool truth)
{
    return truth ? ANSWER_YES : ANSWER_NO;
}

/* ---- The table ---- */

static const struct descriptors *descriptors_of(pid_t process)
{
    return process_table_descriptors(known.table, process, DESCRIPTORS_ALL);
}

static void the_table_tells_open_files_apart(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SEND, false);
        for (int i = 0; world.processes[2].exists && i < 20; i++) /* enough to bisect */
            world_give(2, world_open(3 + i % 2, LOCK, O_RDWR));
        inquire();
        for (pid_t a = INIT; a <= world.last_process; a++) {
            const struct descriptors *own = descriptors_of(a);
            for (int k = 0; k < own->count; k++) {
                const int file = world_file_at(a, own->items[k].number);
                bool is_duplicate = false;
                for (int i = 0; i < k; i++)
                    is_duplicate |= world_file_at(a, own->items[i].number) == file;
                assert_int_equal(process_table_is_duplicate(own, k), is_duplicate);
                for (pid_t b = INIT; b <= world.last_process; b++) {
                    int at;
                    const enum answer shares = process_table_shares(own, k, descriptors_of(b), &at);
                    assert_int_equal(shares, world.processes[b].exists
                                                 ? answer_of(world_has(b, file))
                                                 : ANSWER_UNKNOWN);
                    if (shares == ANSWER_YES)
                        assert_int_equal(world_file_at(b, descriptors_of(b)->items[at].number),
                                         file);
                }
            }
        }
    }
}

static void a_descriptor_that_is_closed_meanwhile_hides_no_other(void **state)
{
    (void)state;
    enum { FILES = 40 };
    const pid_t sender = world_start_service(), receiver = world_start_service();
    for (int i = 0; i < FILES; i++)
        world_open(sender, LOCK, O_RDWR);
    for (int file = FILES - 1; file >= 0; file--)
        world_give(receiver, file);
    inquire();
    const struct descriptors *own = descriptors_of(receiver), *other = descriptors_of(sender);
    int at;
    assert_int_equal(process_table_shares(own, 0, other, &at), ANSWER_YES);
    for (int file = 0; file < FILES; file += 2)
        world_close(sender, file);
    for (int k = 0; k < FILES; k++)
        assert_int_equal(process_table_shares(own, k, other, &at),
                         world_has(sender, FILES - 1 - k) ? ANSWER_YES : ANSWER_UNKNOWN);
}

static void a_process_in_execve_is_not_compared(void **state)
{
    (void)state;
    const pid_t parent = world_start_service();
    world_open(parent, LOCK, O_RDWR);
    const pid_t child = world_fork(parent);
    world.processes[parent].executes = true;
    inquire();
    int at;
    assert_int_equal(process_table_shares(descriptors_of(child), 0, descriptors_of(parent), &at),
                     ANSWER_UNKNOWN);
}

/* ---- descriptor_match.h ---- */

static void a_handle_is_told_from_its_lookalikes(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SETSID, true);
        for (int file = 0; file < world.file_count; file++) {
            struct lookalike lookalikes[WORLD_FILES];
            struct shared_handle handle = describe(file);
            handle.lookalikes = lookalikes;
            for (int other = 0; other < world.file_count; other++)
                if (other != file && world.files[other].flags == handle.flags)
                    lookalikes[handle.lookalike_count++] =
                        (struct lookalike){.opener = world.files[other].opener};
            inquire();
            for (pid_t p = INIT; p <= world.last_process; p++)
                if (world_has(p, file) || handle.lookalike_count == 0)
                    assert_int_equal(
                        descriptor_match_find(known.table, &handle, p, DESCRIPTORS_ALL),
                        answer_of(world_has(p, file)));
        }
    }
}

static void another_open_of_the_file_is_not_the_handle(void **state)
{
    (void)state;
    const pid_t writer = world_start_service(), other = world_start_service();
    struct shared_handle handle = describe(world_open(writer, DATA, O_RDWR));
    world_open(other, DATA, O_RDWR);
    handle.lookalikes = &(struct lookalike){.opener = other};
    handle.lookalike_count = 1;
    const pid_t heir = world_fork(writer), stranger = world_fork(other);
    assert_int_equal(descriptor_match_find(inquire(), &handle, heir, DESCRIPTORS_ALL), ANSWER_YES);
    assert_int_equal(descriptor_match_find(inquire(), &handle, stranger, DESCRIPTORS_ALL),
                     ANSWER_NO);
    world_exit(other);
    assert_int_equal(descriptor_match_find(inquire(), &handle, stranger, DESCRIPTORS_ALL),
                     ANSWER_NO);
}

static void a_descriptor_that_is_not_searched_is_unknown(void **state)
{
    (void)state;
    const pid_t p = world_start_service();
    for (int i = 0; i < 101; i++)
        world_open(p, i == 50 ? DATA : OTHER, O_RDWR);
    const struct shared_handle handle = describe(50);
    assert_int_equal(descriptor_match_find(inquire(), &handle, p, DESCRIPTORS_ENDS),
                     ANSWER_UNKNOWN);
    assert_int_equal(descriptor_match_find(known.table, &handle, p, DESCRIPTORS_ALL), ANSWER_YES);
    world.processes[p].is_hidden = true;
    assert_int_equal(descriptor_match_find(inquire(), &handle, p, DESCRIPTORS_ALL), ANSWER_UNKNOWN);
}

/* ---- release_order.h and dying_callers.h ---- */

static struct released_lock take_lock(pid_t holder)
{
    return (struct released_lock){.holders = {.since_us = world.now_us,
                                              .locker = holder,
                                              .session = world.processes[holder].session,
                                              .releaser = holder},
                                  .opener = holder,
                                  .handle = describe(world_open(holder, LOCK, O_RDWR)),
                                  .is_flock = true};
}

static enum answer precedes(const struct released_lock *lock, pid_t opener, bool is_under_lock)
{
    return release_order_precedes(inquire(), lock, opener, is_under_lock);
}

static enum answer works_under(const struct released_lock *lock, pid_t process)
{
    return dying_callers_works_under(inquire(), process, &lock->handle, &lock->holders);
}

/* The two rules differ for an orphan: one goes by its age, the other by the holder's end. */
static void an_unlock_commits_only_what_was_opened_for_its_holder(void **state)
{
    (void)state;
    const pid_t holder = world_start_service(), stranger = world_start_service();
    const pid_t old_orphan = fork_orphan(holder);
    const struct released_lock lock = take_lock(holder);
    const pid_t heir = world_fork(holder), child = world_fork(holder), orphan = fork_orphan(holder);
    world_close(child, 0);
    world_close(orphan, 0);
    assert_int_equal(precedes(&lock, heir, false), ANSWER_YES);
    assert_int_equal(precedes(&lock, child, false), ANSWER_NO);
    assert_int_equal(precedes(&lock, child, true), ANSWER_YES);
    assert_int_equal(precedes(&lock, orphan, true), ANSWER_UNKNOWN);
    assert_int_equal(precedes(&lock, old_orphan, true), ANSWER_NO);
    assert_int_equal(precedes(&lock, stranger, true), ANSWER_NO);
    world_open(stranger, LOCK, O_RDWR);
    assert_int_equal(precedes(&lock, stranger, true), ANSWER_YES);
}

static void a_worker_that_dies_with_its_holder_works_under_the_lock(void **state)
{
    (void)state;
    const pid_t holder = world_start_service(), stranger = world_start_service();
    const pid_t orphan = fork_orphan(holder), worker = world_fork(holder);
    const struct released_lock lock = take_lock(holder);
    assert_int_equal(works_under(&lock, worker), ANSWER_YES);
    assert_int_equal(works_under(&lock, orphan), ANSWER_NO);
    world_exit(holder);
    assert_int_equal(works_under(&lock, worker), ANSWER_YES);
    assert_int_equal(works_under(&lock, stranger), ANSWER_NO);
    world.processes[stranger].is_hidden = true;
    assert_int_equal(works_under(&lock, stranger), ANSWER_UNKNOWN);
}

static void both_rules_cover_a_holders_heirs_and_descendants(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS / 4; seed++) {
        make_world(seed, SEND, false);
        if (world.file_count == 0 || !world.processes[world.files[0].opener].exists)
            continue;
        const pid_t holder = world.files[0].opener;
        const struct released_lock lock = {.holders = {.locker = holder, .releaser = holder},
                                           .opener = holder,
                                           .handle = describe(0)};
        for (pid_t p = INIT; p <= world.last_process; p++) {
            if (world_has(p, 0) || process_table_descends(inquire(), p, holder) == ANSWER_YES) {
                assert_int_equal(precedes(&lock, p, true), ANSWER_YES);
                assert_int_equal(works_under(&lock, p), ANSWER_YES);
            }
        }
    }
}

/* ---- lost_descriptors.h ---- */

static enum answer is_holder(pid_t process)
{
    return lineage_find_self(&known.search, process, SEARCH_ALL).answer;
}

static void no_lost_descriptor_escapes(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SEND, false);
        inquire();
        for (pid_t p = INIT; p <= world.last_process; p++)
            if (has_lost(p))
                assert_int_equal(is_holder(p), ANSWER_YES);
    }
}

static void descriptors_that_can_be_traced_to_strangers_are_sound(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SETSID, false);
        inquire();
        for (pid_t p = INIT; p <= world.last_process; p++) {
            bool has_holders_file = false;
            for (int file = 0; file < world.file_count; file++)
                has_holders_file |= world_has(p, file) && has_lost(world.files[file].opener);
            if (!has_holders_file)
                assert_int_equal(is_holder(p), ANSWER_NO);
        }
    }
}

static void a_mapping_is_traced_like_a_descriptor(void **state)
{
    (void)state;
    const pid_t holder = world_start_service(), stranger = world_start_service();
    const int lost = lose_lock(holder), sound = world_open(stranger, LOCK, O_RDWR);
    world_map(holder, lost);
    world_close(holder, lost);
    world_map(stranger, sound);
    world_close(stranger, sound);
    const pid_t daemon = daemonize(holder), child = world_fork(stranger);
    inquire();
    assert_int_equal(is_holder(daemon), ANSWER_YES);
    assert_int_equal(is_holder(child), ANSWER_NO);
}

static void an_heir_of_a_mapping_that_opens_the_file_again_is_a_holder(void **state)
{
    (void)state;
    const pid_t holder = world_start_service(), successor = world_start_service();
    const int lost = lose_lock(holder), locked = world_open(successor, LOCK, O_RDWR);
    world_map(holder, lost);
    world_map(successor, locked);
    const pid_t daemon = daemonize(holder);
    world_close(daemon, lost);
    known.was_closed[lost] = known.is_locked[locked] = true;
    world_open(daemon, LOCK, O_RDWR);
    inquire();
    array_for_each (struct open_file, file, &known.files.sound)
        file->opener_had_lost = ANSWER_UNKNOWN; /* as at the loss */
    assert_int_equal(is_holder(daemon), ANSWER_YES);
    assert_int_equal(is_holder(successor), ANSWER_NO);
}

/* ---- lineage.h ---- */

static enum answer is_fenced(pid_t process)
{
    return lineage_find(&known.search, process, SEARCH_ALL).answer;
}

static bool is_below_holder(pid_t p)
{
    for (; p; p = world.processes[p].parent)
        if (has_lost(p) || has_lost(world.processes[p].session))
            return true;
    return false;
}

static void exactly_the_descendants_and_sessions_of_holders_are_fenced(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SEND, false);
        for (int file = 0; file < world.file_count; file++) /* so that none only looks lost */
            known.is_lost[file] = world.files[file].flags == O_RDONLY;
        inquire();
        for (pid_t p = INIT; p <= world.last_process; p++)
            if (world.processes[p].exists)
                assert_int_equal(is_fenced(p), answer_of(is_below_holder(p)));
    }
}

static void a_job_is_fenced_by_its_session_only_if_the_holder_leads_it(void **state)
{
    (void)state;
    const pid_t service = world_start_service(), job = fork_orphan(service);
    const pid_t shell = world_start_service(), a = world_fork(shell), b = world_fork(shell);
    lose_lock(service);
    lose_lock(a);
    inquire();
    assert_int_equal(lineage_find_highest(&known.search, job).process, service);
    assert_int_equal(is_fenced(b), ANSWER_NO);
    known.is_locked[world_open(job, LOCK, O_RDWR)] = true;
    const pid_t child = world_fork(job);
    inquire();
    assert_int_equal(is_fenced(job), ANSWER_NO);
    assert_int_equal(is_fenced(child), ANSWER_NO);
}

static void of_hidden_processes_only_an_opener_is_known_to_be_fenced(void **state)
{
    (void)state;
    const pid_t opener = start_as(ALICE);
    lose_lock(opener);
    const pid_t child = world_fork(opener), daemon = daemonize(world_fork(opener));
    inquire();
    assert_int_equal(is_fenced(child), ANSWER_YES);
    assert_int_equal(is_fenced(daemon), ANSWER_UNKNOWN);
}

static void a_process_with_too_many_ancestors_is_fenced(void **state)
{
    (void)state;
    pid_t p = world_start_service();
    lose_lock(world_start_service());
    for (int ancestors = 1; ancestors < PROCESS_MAX_GENERATIONS - 1; ancestors++)
        p = world_fork(p);
    const pid_t deeper = world_fork(p);
    inquire();
    assert_int_equal(is_fenced(p), ANSWER_NO);
    assert_int_equal(is_fenced(deeper), ANSWER_YES);
    assert_int_equal(lineage_find_highest(&known.search, deeper).process, 0);
}

/* ---- search_cache.h ---- */

static void inquire_with_cache(void)
{
    search_cache_recall_openers(&known.files, inquire());
    known.search.find = search_cache_find;
}

/* Its thread has closed the sound descriptor, but the mount has not heard of that. */
static void a_receiver_that_polls_the_lock_stays_fenced(void **state)
{
    (void)state;
    const pid_t receiver = world_start_service();
    const int lost = lose_lock(world_start_service());
    inquire_with_cache();
    assert_int_equal(is_holder(receiver), ANSWER_NO);
    world_give(receiver, lost);
    inquire_with_cache();
    assert_int_equal(is_holder(receiver), ANSWER_YES);
    const int polled = world_open(receiver, LOCK, O_RDWR);
    inquire_with_cache();
    world_close(receiver, polled);
    assert_int_equal(is_holder(receiver), ANSWER_YES);
    world_close(receiver, lost);
    inquire_with_cache();
    assert_int_equal(is_holder(receiver), ANSWER_NO);
}

/* ---- previous_holders.h ---- */

static bool held(int file, pid_t process)
{
    const struct made_up_file *f = &world.files[file];
    const struct dead_lock lock = {
        .entry = {.nodeid = LOCK, .ino = LOCK, .access = (uint32_t)f->flags}, .device = DEVICE};
    int number;
    return previous_holders_held(inquire(), &lock, process, true, &number);
}

static void a_dead_mounts_lock_is_held_by_all_who_have_its_file_in_that_mode(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS / 4; seed++) {
        make_world(seed, SEND, false);
        for (pid_t p = INIT; world.file_count > 0 && p <= world.last_process; p++) {
            bool has_file = false;
            for (int file = 0; file < world.file_count; file++)
                has_file |= world.files[file].flags == world.files[0].flags && world_has(p, file);
            assert_int_equal(held(0, p), has_file);
        }
    }
}

static void expect_one_previous_holder(struct process_table *t, struct dead_lock lock,
                                       pid_t process)
{
    struct array locks = {0}, found = {0};
    *array_add(struct dead_lock, &locks) = lock;
    assert_true(previous_holders_find(t, &locks, &found));
    assert_int_equal(array_count(struct previous_holder, &found), 1);
    assert_int_equal(array_items(struct previous_holder, &found)->process, process);
    array_free(&locks);
    array_free(&found);
}

/* Once process IDs have wrapped, a child is listed first, and its parent is read through it. */
static void a_dead_mounts_heir_is_found_if_its_parent_exits_during_the_search(void **state)
{
    (void)state;
    const pid_t opener = world_start_service();
    world_open(opener, LOCK, O_RDWR);
    const pid_t heir = world_fork(opener);
    const struct dead_lock lock = {.entry = {.nodeid = LOCK, .ino = LOCK, .access = O_RDWR},
                                   .device = DEVICE};
    struct process_table *t = inquire();
    expect_one_previous_holder(t, lock, opener);
    world_exit(opener);
    expect_one_previous_holder(t, lock, heir);
}

/* ---- process_scan.h and handle_users.h ---- */

static bool wants_all(const void *ctx, struct file_id file)
{
    (void)ctx;
    (void)file;
    return true;
}

static void make_handles(void)
{
    list_init(&known.lost);
    for (uint64_t ino = LOCK; ino <= OTHER; ino++) {
        known.inodes[ino] = (struct inode){.link.key = ino, .paged = true};
        list_init(&known.inodes[ino].handles);
    }
    for (int file = 0; file < world.file_count; file++) {
        const struct made_up_file *f = &world.files[file];
        struct handle *h = &known.handles[file];
        *h = (struct handle){.nodeid = f->id.ino,
                             .flags = f->flags,
                             .opener = f->opener,
                             .opener_user = world.processes[f->opener].user,
                             .inode = &known.inodes[f->id.ino],
                             .fence.lost = known.is_lost[file],
                             .flushed = true,
                             .released = !world_is_open(file)};
        list_push_back(&h->inode->handles, &h->of_inode);
        if (h->fence.lost && !h->released)
            list_push_back(&known.lost, &h->fence.of_lost);
    }
}

/* Both passes, with all mappings. */
static void scan(void)
{
    struct scan_reader first = {.wanted.wants = wants_all}, second = {.wanted.wants = wants_all};
    inquire();
    assert_true(process_scan_read_descriptors(&first, &known.search));
    inquire();
    process_scan_read_mappings(&second, &known.search, &first.found, true);
    array_free(&first.found.processes);
    array_free(&first.found.files);
    known.arrays = second.found;
    array_for_each (struct scanned_process, p, &known.arrays.processes)
        p->is_suspect = p->is_fenced;
    known.scan = process_scan_view(&known.arrays, known.table);
    known.scan.shows_all_mappings = true;
    make_handles();
}

static enum answer are_fenced(int file)
{
    struct handle_users users = handle_users_begin(&known.scan, &known.lost);
    const enum answer answer = handle_users_are_fenced(&users, &known.handles[file]);
    handle_users_end(&users);
    return answer;
}

static void a_scan_fences_every_process_that_a_check_would(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SEND, false);
        scan();
        for (pid_t p = INIT; p <= world.last_process; p++)
            if (world.processes[p].exists && is_fenced(p) == ANSWER_YES)
                assert_true(process_scan_find(&known.scan, p)->is_fenced);
    }
}

static void a_handle_is_fenced_exactly_if_a_fenced_process_has_it(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < WORLDS; seed++) {
        make_world(seed, SEND, false);
        const pid_t opener = world_fork(INIT);
        const int data = world_open(opener, DATA, O_RDWR);
        const pid_t receiver = 2 + (pid_t)seed % (world.last_process - 1);
        if (world.processes[receiver].exists)
            world_give(receiver, data);
        scan();
        const struct scanned_process *p = process_scan_find(&known.scan, receiver);
        assert_int_equal(are_fenced(data), answer_of(p && p->is_fenced));
    }
}

static void a_holders_own_open_of_a_file_leaves_a_strangers_handle_alone(void **state)
{
    (void)state;
    const pid_t holder = world_start_service();
    lose_lock(holder);
    const int own = world_open(holder, DATA, O_RDWR);
    const int strangers = world_open(world_start_service(), DATA, O_RDWR);
    scan();
    assert_int_equal(are_fenced(own), ANSWER_YES);
    assert_int_equal(are_fenced(strangers), ANSWER_NO);
}

static void a_holders_own_open_does_not_explain_a_second_open_file(void **state)
{
    (void)state;
    enum { INHERITED, RECEIVED, RECEIVED_BY_CHILD };
    for (int kind = INHERITED; kind <= RECEIVED_BY_CHILD; kind++) {
        reset(NULL);
        const pid_t stranger = world_start_service();
        const int strangers = world_open(stranger, DATA, O_RDWR);
        const pid_t holder = kind == INHERITED ? world_fork(stranger) : world_start_service();
        lose_lock(holder);
        if (kind != INHERITED)
            world_give(kind == RECEIVED ? holder : world_fork(holder), strangers);
        world_open(holder, DATA, O_RDWR);
        scan();
        assert_int_equal(are_fenced(strangers), ANSWER_YES);
    }
}

static void copies_of_a_holders_descriptor_are_one_open_file(void **state)
{
    (void)state;
    const pid_t holder = world_start_service();
    lose_lock(holder);
    const int own = world_open(holder, DATA, O_RDWR);
    world_give(holder, own);
    world_fork(holder);
    world_fork(holder);
    world_close(holder, own);
    const int strangers = world_open(world_start_service(), DATA, O_RDWR);
    scan();
    assert_int_equal(are_fenced(own), ANSWER_YES);
    assert_int_equal(are_fenced(strangers), ANSWER_NO);
}

static void a_loss_leaves_the_hidden_handles_of_other_users_alone(void **state)
{
    (void)state;
    enum { VISIBLE, HIDDEN, HIDDEN_DAEMON };
    for (int kind = VISIBLE; kind <= HIDDEN_DAEMON; kind++) {
        reset(NULL);
        const pid_t holder = kind == VISIBLE ? world_start_service() : start_as(ALICE);
        const pid_t bobs_daemon = start_as(BOB);
        const int alices = world_open(start_as(ALICE), DATA, O_RDWR);
        const int bobs = world_open(start_as(BOB), DATA, O_RDWR);
        const int orphaned = world_open(bobs_daemon, OTHER, O_RDWR);
        daemonize(bobs_daemon);
        lose_lock(holder);
        if (kind == HIDDEN_DAEMON)
            daemonize(holder);
        scan();
        assert_int_equal(are_fenced(alices), kind == VISIBLE ? ANSWER_NO : ANSWER_UNKNOWN);
        assert_int_equal(are_fenced(bobs), ANSWER_NO);
        assert_int_equal(are_fenced(orphaned), ANSWER_NO);
    }
}

static void roots_hidden_daemon_may_be_any_users_process(void **state)
{
    (void)state;
    const pid_t holder = start_as(0);
    lose_lock(holder);
    const int inherited = world_open(holder, OTHER, O_RDWR);
    const pid_t daemon = daemonize(holder);
    world.processes[daemon].user = BOB;
    const int own = world_open(daemon, DATA, O_RDWR);
    scan();
    assert_int_equal(are_fenced(inherited), ANSWER_UNKNOWN);
    assert_int_equal(are_fenced(own), ANSWER_UNKNOWN);
}

static enum answer shares_lock(pid_t process, int file)
{
    return handle_users_has_descriptor(&known.scan, process_scan_find(&known.scan, process),
                                       &known.handles[file]);
}

static void a_waiter_does_not_share_the_holders_lock(void **state)
{
    (void)state;
    const pid_t holder = world_start_service(), waiter = world_start_service();
    const pid_t receiver = world_start_service(), hidden = start_as(ALICE);
    const int file = world_open(holder, LOCK, O_RDWR),
              hidden_file = world_open(hidden, DATA, O_RDWR);
    const pid_t heir = world_fork(holder);
    world_open(waiter, LOCK, O_RDWR);
    world_give(receiver, file);
    scan();
    assert_int_equal(shares_lock(heir, file), ANSWER_YES);
    assert_int_equal(shares_lock(receiver, file), ANSWER_YES);
    assert_int_equal(shares_lock(waiter, file), ANSWER_NO);
    assert_int_equal(shares_lock(hidden, hidden_file), ANSWER_UNKNOWN);
}

/* Whether a scan suspects a process whose exit takes so many polls. */
static bool seems_stuck(unsigned polls, bool runs)
{
    struct scan_reader r = {.wanted.wants = wants_all};
    const pid_t exiting = world_start_service();
    world.processes[exiting].exit_polls = polls;
    world.processes[exiting].runs = runs;
    inquire();
    assert_true(process_scan_read_descriptors(&r, &known.search));
    const struct process_scan found = process_scan_view(&r.found, known.table);
    const struct scanned_process *p = process_scan_find(&found, exiting);
    assert_true(p->is_exiting);
    process_scan_await_exits(&r);
    const bool is_stuck = p->is_exiting;
    array_free(&r.found.processes);
    array_free(&r.found.files);
    world_reset();
    return is_stuck;
}

static void only_an_exit_that_sleeps_is_stuck(void **state)
{
    (void)state;
    assert_false(seems_stuck(10, false));
    assert_true(seems_stuck(60, false));
    assert_false(seems_stuck(60, true));
}

/* A pool of connections, in a stranger's hands too, and workers that inherit all or none. */
static void a_scan_costs_what_is_open(void **state)
{
    (void)state;
    enum { POOL = 500, WORKERS = 500, HEIRS = 20, LOG_POOL = 9 };
    const pid_t holder = world_start_service(), stranger = world_start_service();
    for (int i = 0; i < WORKERS; i++)
        world_fork(holder);
    lose_lock(holder);
    for (int i = 0; i < 2 * POOL; i++)
        world_open(i % 2 ? holder : stranger, LOCK, O_RDWR);
    for (int i = 0; i < HEIRS; i++)
        world_fork(i % 2 ? holder : stranger);
    scan();
    const unsigned descriptors = (2 + HEIRS) * POOL, processes = WORKERS + HEIRS;
    assert_in_range(world.reads, descriptors, 2 * descriptors + 20 * processes);
    assert_in_range(world.comparisons, POOL, 2 * (descriptors + 2 * POOL * (LOG_POOL + 4)));
    for (pid_t p = INIT; p <= world.last_process; p++)
        assert_int_equal(process_scan_find(&known.scan, p)->is_fenced,
                         world.processes[p].session == holder);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, reset, reset)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_table_tells_open_files_apart),
        TEST(a_descriptor_that_is_closed_meanwhile_hides_no_other),
        TEST(a_process_in_execve_is_not_compared),
        TEST(a_handle_is_told_from_its_lookalikes),
        TEST(another_open_of_the_file_is_not_the_handle),
        TEST(a_descriptor_that_is_not_searched_is_unknown),
        TEST(an_unlock_commits_only_what_was_opened_for_its_holder),
        TEST(a_worker_that_dies_with_its_holder_works_under_the_lock),
        TEST(both_rules_cover_a_holders_heirs_and_descendants),
        TEST(no_lost_descriptor_escapes),
        TEST(descriptors_that_can_be_traced_to_strangers_are_sound),
        TEST(a_mapping_is_traced_like_a_descriptor),
        TEST(an_heir_of_a_mapping_that_opens_the_file_again_is_a_holder),
        TEST(exactly_the_descendants_and_sessions_of_holders_are_fenced),
        TEST(a_job_is_fenced_by_its_session_only_if_the_holder_leads_it),
        TEST(of_hidden_processes_only_an_opener_is_known_to_be_fenced),
        TEST(a_process_with_too_many_ancestors_is_fenced),
        TEST(a_receiver_that_polls_the_lock_stays_fenced),
        TEST(a_dead_mounts_lock_is_held_by_all_who_have_its_file_in_that_mode),
        TEST(a_dead_mounts_heir_is_found_if_its_parent_exits_during_the_search),
        TEST(a_scan_fences_every_process_that_a_check_would),
        TEST(a_handle_is_fenced_exactly_if_a_fenced_process_has_it),
        TEST(a_holders_own_open_of_a_file_leaves_a_strangers_handle_alone),
        TEST(a_holders_own_open_does_not_explain_a_second_open_file),
        TEST(copies_of_a_holders_descriptor_are_one_open_file),
        TEST(a_loss_leaves_the_hidden_handles_of_other_users_alone),
        TEST(roots_hidden_daemon_may_be_any_users_process),
        TEST(a_waiter_does_not_share_the_holders_lock),
        TEST(only_an_exit_that_sleeps_is_stuck),
        TEST(a_scan_costs_what_is_open),
    };
    return cmocka_run_group_tests_name("process_rules", tests, NULL, NULL);
}
