/* SPDX-License-Identifier: MIT */
/* Each kind of a test build's assertions aborts when its rule is broken, and only then. */
#include <semaphore.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/debug_assert.h"
#include "base/list.h"
#include "base/thread.h"

/* Runs `breach` in a child, which must abort and name the condition. */
static void assert_aborts(void (*breach)(void), const char *condition)
{
    int ends[2], status = 0;
    char said[1024] = "";
    assert_int_equal(pipe(ends), 0);
    pid_t child = fork();
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        signal(SIGABRT, SIG_DFL);
        dup2(ends[1], STDERR_FILENO);
        breach();
        _exit(0);
    }
    close(ends[1]);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(read(ends[0], said, sizeof(said) - 1) > 0);
    close(ends[0]);
    assert_int_equal(status & ~WCOREFLAG, SIGABRT);
    assert_non_null(strstr(said, condition));
}

/* ---- Counters ---- */

static unsigned counter;

static void take_one(void)
{
    count_down(counter);
}

static void take_three(void)
{
    count_down_by(counter, 3);
}

static void a_counter_reaches_zero_but_does_not_pass_it(void **state)
{
    (void)state;
    counter = 3;
    assert_int_equal(count_down(counter), 2);
    assert_aborts(take_three, "(counter) >= (3)");
    assert_int_equal(count_down_by(counter, 2), 0);
    assert_aborts(take_one, "(counter) > 0");
}

/* ---- Lists ---- */

static struct list list;
static struct list_link item;

static void insert_item(void)
{
    list_push_front(&list, &item);
}

static void remove_item(void)
{
    list_remove(&item);
}

static void a_link_is_in_one_list_at_most(void **state)
{
    (void)state;
    list_init(&list);
    insert_item();
    assert_aborts(insert_item, "!list_is_linked(link)");
    remove_item();
    assert_aborts(remove_item, "`list_is_linked(link)");
    insert_item();
    list_init(&list); /* its links still point to it */
    assert_aborts(remove_item, "link->next->prev == link");
}

/* ---- Threads and locks ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static sem_t has_begun, may_end;

struct roles {
    bool loop, apply, main;
};

static void *find_roles(void *arg)
{
    *(struct roles *)arg =
        (struct roles){thread_acts_as("loop"), thread_acts_as("apply"), thread_acts_as("main")};
    return NULL;
}

static void *hold_lock(void *arg)
{
    pthread_mutex_lock(&lock);
    sem_post(&has_begun);
    sem_wait(&may_end);
    pthread_mutex_unlock(&lock);
    return arg;
}

static void start_holder(pthread_t *thread)
{
    sem_init(&has_begun, 0, 0);
    sem_init(&may_end, 0, 0);
    thread_start(thread, "loop", hold_lock, NULL);
}

static void join_holder(pthread_t thread)
{
    sem_post(&may_end);
    assert_int_equal(pthread_join(thread, NULL), 0);
}

static void use_loop_state(void)
{
    debug_assert_thread("loop");
}

static void use_locked_state(void)
{
    debug_assert_locked(&lock);
}

static void the_main_thread_has_the_state_of_a_thread_that_does_not_run(void **state)
{
    (void)state;
    pthread_t thread;
    use_loop_state();
    start_holder(&thread);
    assert_false(thread_acts_as("loop")); /* it need not have begun */
    assert_true(thread_acts_as("apply") && thread_acts_as("main"));
    sem_wait(&has_begun);
    assert_aborts(use_loop_state, "thread_acts_as(\"loop\")");
    join_holder(thread);
    use_loop_state();
}

static void another_thread_has_only_its_own_state(void **state)
{
    (void)state;
    pthread_t thread;
    struct roles roles;
    thread_start(&thread, "apply", find_roles, &roles);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(roles.apply && !roles.loop && !roles.main);
    assert_int_equal(pthread_create(&thread, NULL, find_roles, &roles), 0); /* as in libuv's pool */
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_false(roles.apply || roles.loop || roles.main);
}

static void use_before_and_after_unlock(void)
{
    pthread_mutex_lock(&lock);
    use_locked_state(); /* with another thread ID than before the fork */
    pthread_mutex_unlock(&lock);
    debug_assert(thread_holds(&lock) && "any more");
}

static void a_lock_must_be_held_by_the_caller(void **state)
{
    (void)state;
    pthread_t thread;
    assert_aborts(use_locked_state, "thread_holds(&lock)");
    pthread_mutex_lock(&lock);
    use_locked_state();
    pthread_mutex_unlock(&lock);
    assert_false(thread_holds(&lock));
    assert_aborts(use_before_and_after_unlock, "any more");
    start_holder(&thread);
    sem_wait(&has_begun);
    assert_false(thread_holds(&lock));
    join_holder(thread);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_counter_reaches_zero_but_does_not_pass_it),
        cmocka_unit_test(a_link_is_in_one_list_at_most),
        cmocka_unit_test(the_main_thread_has_the_state_of_a_thread_that_does_not_run),
        cmocka_unit_test(another_thread_has_only_its_own_state),
        cmocka_unit_test(a_lock_must_be_held_by_the_caller),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
