/* SPDX-License-Identifier: MIT */
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/thread.h"

struct observation {
    sem_t done;
    char name[16];
    int detach_state;
};

static void *observe(void *arg)
{
    struct observation *seen = arg;
    pthread_attr_t attributes;
    pthread_getattr_np(pthread_self(), &attributes);
    pthread_attr_getdetachstate(&attributes, &seen->detach_state);
    pthread_attr_destroy(&attributes);
    pthread_getname_np(pthread_self(), seen->name, sizeof(seen->name));
    sem_post(&seen->done);
    return NULL;
}

static void a_thread_is_detached_and_named_before_it_runs(void **state)
{
    static struct observation seen;
    (void)state;
    sem_init(&seen.done, 0, 0);
    for (int i = 0; i < 1000; i++) {
        seen.detach_state = PTHREAD_CREATE_JOINABLE;
        seen.name[0] = '\0';
        assert_int_equal(thread_try_detached("observer", observe, &seen), 0);
        assert_int_equal(sem_wait(&seen.done), 0);
        assert_int_equal(seen.detach_state, PTHREAD_CREATE_DETACHED);
        assert_string_equal(seen.name, "observer");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_thread_is_detached_and_named_before_it_runs),
    };
    return cmocka_run_group_tests_name("thread", tests, NULL, NULL);
}
