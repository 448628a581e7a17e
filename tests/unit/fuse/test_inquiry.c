/* SPDX-License-Identifier: MIT */
/* A read of a pipe stands for a read of /proc that blocks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/sendfile.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/system_call.h"

enum { BLOCKED = 5, SLOW_STEPS = 60, SLOW_STEP_US = 25 * 1000 };

static uv_loop_t loop;
static struct inbox inbox;
static int gate[2];
static sem_t destroyed;
static unsigned known, unknown;

static void return_at_once(struct inquiry *inquiry)
{
    (void)inquiry;
}

static void block(struct inquiry *inquiry)
{
    (void)inquiry;
    char byte;
    while (read(gate[0], &byte, 1) < 0)
        continue;
}

static void proceed_slowly(struct inquiry *inquiry)
{
    (void)inquiry;
    for (int i = 0; i < SLOW_STEPS; i++) {
        usleep(SLOW_STEP_US);
        inquiry_note_progress();
    }
}

static void count_answer(struct inquiry *inquiry, bool is_known)
{
    (void)inquiry;
    known += is_known;
    unknown += !is_known;
}

static void note_destroyed(struct inquiry *inquiry)
{
    (void)inquiry;
    sem_post(&destroyed);
}

static struct inquiry *new_inquiry(void (*ask)(struct inquiry *inquiry))
{
    struct inquiry *inquiry = memory_alloc(sizeof(*inquiry));
    *inquiry = (struct inquiry){.ask = ask, .answered = count_answer, .destroy = note_destroyed};
    return inquiry;
}

static void start(void (*ask)(struct inquiry *inquiry), uid_t user)
{
    inquiry_start(new_inquiry(ask), &inbox, user);
}

static void await_answers(unsigned count)
{
    while (known + unknown < count)
        uv_run(&loop, UV_RUN_ONCE);
}

static int set_up(void **state)
{
    (void)state;
    known = unknown = 0;
    sem_init(&destroyed, 0, 0);
    uv_loop_init(&loop);
    inbox_init(&inbox, &loop);
    return pipe(gate);
}

/* Abandoned threads outlive the loop, and free their inquiries. */
static int tear_down(void **state)
{
    (void)state;
    inbox_close(&inbox);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    close(gate[1]);
    for (unsigned i = 0; i < known + unknown; i++)
        sem_wait(&destroyed);
    return close(gate[0]);
}

static void blocked_reads_end_as_unknown_and_hold_up_no_other_user(void **state)
{
    (void)state;
    for (int i = 0; i < BLOCKED; i++)
        start(block, 1);
    start(return_at_once, 2);
    while (known == 0)
        uv_run(&loop, UV_RUN_ONCE);
    await_answers(BLOCKED + 1);
    assert_int_equal(unknown, BLOCKED);
    start(return_at_once, 1);
    await_answers(BLOCKED + 2);
    assert_int_equal(known, 2);
}

static void a_user_cannot_take_every_thread(void **state)
{
    (void)state;
    const unsigned many = 300;
    for (unsigned i = 0; i < many; i++)
        start(block, 3);
    await_answers(many);
    start(return_at_once, 4);
    await_answers(many + 1);
    assert_int_equal(known, 1);
}

static void a_long_inquiry_that_proceeds_is_answered(void **state)
{
    (void)state;
    start(proceed_slowly, 5);
    await_answers(1);
    assert_int_equal(known, 1);
}

static void a_thread_that_waits_has_the_same_deadline(void **state)
{
    (void)state;
    inquiry_run(new_inquiry(block), 6);
    assert_int_equal(unknown, 1);
    inquiry_run(new_inquiry(return_at_once), 6);
    assert_int_equal(known, 1);
}

static void keep_call(void *ctx, struct system_call call)
{
    *(int *)ctx = (int)call.kind;
}

static int kind_of_call(pid_t thread)
{
    int kind = -1;
    system_call_ask(&inbox, 0, thread, keep_call, &kind);
    while (kind < 0)
        uv_run(&loop, UV_RUN_ONCE);
    return kind;
}

static void an_exited_thread_is_in_no_known_call(void **state)
{
    (void)state;
    pid_t child = fork();
    if (child == 0) {
        raise(SIGSTOP);
        _exit(0);
    }
    waitpid(child, NULL, WUNTRACED);
    assert_int_equal(kind_of_call(child), SYSTEM_CALL_OTHER);
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    assert_int_equal(kind_of_call(child), SYSTEM_CALL_UNKNOWN);
    assert_int_equal(kind_of_call(0), SYSTEM_CALL_UNKNOWN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_exited_thread_is_in_no_known_call),
        TEST(blocked_reads_end_as_unknown_and_hold_up_no_other_user),
        TEST(a_user_cannot_take_every_thread),
        TEST(a_long_inquiry_that_proceeds_is_answered),
        TEST(a_thread_that_waits_has_the_same_deadline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
