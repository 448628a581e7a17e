/* SPDX-License-Identifier: MIT */
/*
 * Files that are found while their removal is being applied.
 */
#include <errno.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuse/cache/leaving_inodes.h"
#include "fuse/request/request.h"
#include "solo.h"

enum { BATCH = 5000 };

/* Lists the directory if it is told to, opens the file, and reads it after the next line. */
static const char reader[] = "import os\n"
                             "d = os.open('.', os.O_RDONLY)\n"
                             "print('ready', flush=True)\n"
                             "if input() == 'list': os.listdir(d)\n"
                             "try: f = os.open('f', os.O_RDONLY)\n"
                             "except FileNotFoundError: f = None\n"
                             "input()\n"
                             "print(os.read(f, 9).decode() if f else 'gone')\n";

static struct solo_child *_Atomic opener; /* of the file, before the next batch is visible */
static const char *_Atomic first_line;
static atomic_bool awaits_open;
static _Atomic(uint64_t) lookup_us; /* the time for all lookups, however slow this machine is */
static sem_t opened;                /* or the open waits */

void __real_mount_changes_pending(struct mount *m, const struct store_change *items, uint32_t n);
void __wrap_mount_changes_pending(struct mount *m, const struct store_change *items, uint32_t n);
bool __real_leaving_inodes_has(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                               uint64_t now_us);
bool __wrap_leaving_inodes_has(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                               uint64_t now_us);
void __real_request_delay(struct request *r);
void __wrap_request_delay(struct request *r);
bool __real_request_reply_open(struct request *r);
bool __wrap_request_reply_open(struct request *r);

void __wrap_mount_changes_pending(struct mount *m, const struct store_change *items, uint32_t n)
{
    __real_mount_changes_pending(m, items, n);
    struct solo_child *child = atomic_exchange(&opener, NULL);
    if (!child)
        return;
    for (uint64_t other = 1; other <= BATCH; other++) /* the rest of a large batch */
        (void)mount_is_open(m, UINT64_C(1000) << 32 | other);
    awaits_open = true;
    solo_say(child, first_line);
    while (sem_wait(&opened) < 0 && errno == EINTR)
        continue;
}

bool __wrap_leaving_inodes_has(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                               uint64_t now_us)
{
    (void)now_us;
    return __real_leaving_inodes_has(leaving, store, ino, lookup_us);
}

static void note_open(void)
{
    if (atomic_exchange(&awaits_open, false))
        sem_post(&opened);
}

void __wrap_request_delay(struct request *r)
{
    note_open();
    __real_request_delay(r);
}

bool __wrap_request_reply_open(struct request *r)
{
    note_open();
    return __real_request_reply_open(r);
}

static void open_during_removal(struct solo *s, const char *line, uint64_t now_us)
{
    lookup_us = now_us;
    solo_unmount(s);
    s->cache_names = true; /* so no barrier waits for the batch, and a listed name is kept */
    solo_create_elsewhere(s, "f", "value");
    solo_mount(s, "");
    struct solo_child *child = solo_start(s, "python3", reader);
    assert_string_equal(solo_hear(child), "ready");
    first_line = line;
    opener = child;
    solo_unlink_elsewhere(s, "f");
    solo_say(child, "read");
    assert_string_equal(solo_hear(child), "gone");
    assert_int_equal(solo_wait(child), 0);
}

static void a_lookup_waits_for_a_large_batch(void **state)
{
    NEEDS_MOUNT(s);
    open_during_removal(s, "open", 0);
}

static void a_listing_gives_the_kernel_no_leaving_inode(void **state)
{
    NEEDS_MOUNT(s);
    open_during_removal(s, "list", 0);
}

static void a_lookup_waits_for_a_slow_batch(void **state)
{
    NEEDS_MOUNT(s);
    open_during_removal(s, "open", UINT64_MAX);
}

static void a_removal_that_keeps_failing_holds_up_no_reader(void **state)
{
    NEEDS_MOUNT(s);
    solo_unmount(s); /* so the store is idle, as between two tries */
    struct leaving_inodes leaving = {0};
    leaving_inodes_init(&leaving);
    leaving_inodes_add(&leaving, s->store, 7, 1);
    leaving_inodes_add(&leaving, s->store, 8, 2);
    leaving_inodes_add(&leaving, s->store, 7, LEAVING_US);
    assert_true(__real_leaving_inodes_has(&leaving, s->store, 7, LEAVING_US));
    assert_false(__real_leaving_inodes_has(&leaving, s->store, 7, LEAVING_US + 1));
    assert_true(__real_leaving_inodes_has(&leaving, s->store, 8, LEAVING_US + 1));
    assert_int_equal(leaving.inodes.count, 1);
    leaving_inodes_close(&leaving);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(a_lookup_waits_for_a_large_batch),
        ON_A_MOUNT(a_listing_gives_the_kernel_no_leaving_inode),
        ON_A_MOUNT(a_lookup_waits_for_a_slow_batch),
        ON_A_MOUNT(a_removal_that_keeps_failing_holds_up_no_reader),
    };
    sem_init(&opened, 0, 0);
    return cmocka_run_group_tests_name("leaving", tests, NULL, NULL);
}
