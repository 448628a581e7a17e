/* SPDX-License-Identifier: MIT */
/*
 * Which repeated walks the next daemon goes on with, for a crash around each reply.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>

#include "base/memory.h"
#include "fuse/keeper/ledger.h"
#include "fuse/request/request.h"
#include "fuse/request/rewalk_record.h"

enum { THREAD = 4711, FILE_ID = 42 };

static struct mount *m;
static uint64_t last_unique;

static struct mount *new_mount(void)
{
    struct mount *made = memory_zalloc(sizeof(*made));
    made->requests = memory_zalloc(sizeof(*made->requests));
    made->ledger = ledger_create();
    assert_non_null(made->ledger);
    return made;
}

static int create(void **state)
{
    (void)state;
    m = new_mount();
    return 0;
}

static void free_mount(struct mount *ended)
{
    ledger_close(ended->ledger);
    memory_free(ended->requests);
    memory_free(ended);
}

static int destroy(void **state)
{
    (void)state;
    free_mount(m);
    return 0;
}

static struct ledger_request request_of(uint32_t thread, uint32_t opcode)
{
    last_unique += 2;
    return (struct ledger_request){.attempt = LEDGER_FIRST_TRY,
                                   .in = {.opcode = opcode, .unique = last_unique, .pid = thread}};
}

static struct ledger_request reply(uint32_t thread, uint32_t opcode, int error)
{
    const struct ledger_request request = request_of(thread, opcode);
    rewalk_record_note(m, &request, error);
    return request;
}

static struct ledger_request refuse_open(uint32_t thread)
{
    last_walk_note(&m->requests->retried, thread, FILE_ID);
    return reply(thread, FUSE_OPEN, -ESTALE);
}

static struct ledger_request grant_open(void)
{
    assert_int_equal(last_walk_take(&m->requests->retried, THREAD), FILE_ID);
    return reply(THREAD, FUSE_OPEN, 0);
}

static struct mount *take_over(const struct ledger_request *unanswered)
{
    struct mount *next = new_mount();
    rewalk_record_restore(next, m->ledger->head, unanswered, unanswered != NULL);
    return next;
}

/* What the next daemon would have of the thread's walk. */
static uint64_t after_crash(const struct ledger_request *unanswered)
{
    struct mount *next = take_over(unanswered);
    const uint64_t stale = last_walk_peek(&next->requests->retried, THREAD);
    free_mount(next);
    return stale;
}

static void a_walk_begins_when_the_kernel_has_the_error(void **state)
{
    (void)state;
    const struct ledger_request first = refuse_open(THREAD);
    assert_int_equal(after_crash(&first), 0);
    assert_int_equal(after_crash(NULL), FILE_ID);
    const struct ledger_request lookup = reply(THREAD, FUSE_LOOKUP, 0);
    assert_int_equal(after_crash(&lookup), FILE_ID);

    const struct ledger_request next_call = refuse_open(THREAD);
    assert_int_equal(after_crash(&next_call), 0);
}

static void it_ends_when_the_kernel_has_the_file(void **state)
{
    (void)state;
    refuse_open(THREAD);
    const struct ledger_request second = grant_open();
    assert_int_equal(after_crash(&second), FILE_ID);
    assert_int_equal(after_crash(NULL), 0);
    const struct ledger_request next_call = request_of(THREAD, FUSE_OPEN);
    assert_int_equal(after_crash(&next_call), 0);
    const struct ledger_request later = reply(THREAD, FUSE_GETATTR, 0);
    assert_int_equal(after_crash(&later), 0);
}

static void it_ends_with_a_request_that_is_not_repeated(void **state)
{
    (void)state;
    refuse_open(THREAD);
    struct ledger_request second = request_of(THREAD, FUSE_OPEN);
    assert_int_equal(after_crash(&second), FILE_ID);
    second.attempt = LEDGER_REPEATED;
    assert_int_equal(after_crash(&second), 0);

    second.attempt = LEDGER_FIRST_TRY;
    ((struct fuse_open_in *)(&second.in + 1))->flags = O_RDWR | O_TRUNC;
    assert_int_equal(after_crash(&second), 0);
    second.in.pid = THREAD + 1;
    assert_int_equal(after_crash(&second), FILE_ID);
}

static void it_ends_at_a_closed_directory(void **state)
{
    (void)state;
    refuse_open(THREAD);
    last_walk_note(&m->requests->refused, THREAD, FILE_ID);
    reply(THREAD, FUSE_LOOKUP, 0);
    assert_int_equal(after_crash(NULL), 0);
}

static void another_thread_takes_the_slot_only_for_a_walk(void **state)
{
    (void)state;
    refuse_open(THREAD);
    reply(THREAD + LEDGER_REWALKS, FUSE_OPEN, 0);
    assert_int_equal(after_crash(NULL), FILE_ID);
    refuse_open(THREAD + LEDGER_REWALKS);
    assert_int_equal(after_crash(NULL), 0);
}

static void it_outlasts_a_second_crash(void **state)
{
    (void)state;
    refuse_open(THREAD);
    struct mount *next = take_over(NULL);
    free_mount(m);
    m = next;
    assert_int_equal(after_crash(NULL), FILE_ID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, create, destroy)
        T(a_walk_begins_when_the_kernel_has_the_error),   T(it_ends_when_the_kernel_has_the_file),
        T(it_ends_with_a_request_that_is_not_repeated),   T(it_ends_at_a_closed_directory),
        T(another_thread_takes_the_slot_only_for_a_walk), T(it_outlasts_a_second_crash),
    };
    return cmocka_run_group_tests_name("rewalk_record", tests, NULL, NULL);
}
