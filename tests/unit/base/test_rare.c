/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/rare.h"

enum { CALLS = 1000, SEEDS = 32 };

struct answers {
    bool taken[RARE_PATHS][CALLS];
};

enum order { PATH_BY_PATH, INTERLEAVED };

static void ask(struct answers *answers, enum order order)
{
    for (unsigned i = 0; i < RARE_PATHS * CALLS; i++) {
        unsigned path = order == INTERLEAVED ? i % RARE_PATHS : i / CALLS;
        unsigned call = order == INTERLEAVED ? i / RARE_PATHS : i % CALLS;
        answers->taken[path][call] = rare(path);
    }
}

/* In a child, since a process reads its seed once. NULL: the variable is not set. */
static struct answers answers_for(const char *seed, enum order order)
{
    int status;
    struct answers *shared =
        mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(shared, MAP_FAILED);
    pid_t child = fork();
    if (child == 0) {
        int failed = seed ? setenv("RAFTFS_RARE_SEED", seed, 1) : unsetenv("RAFTFS_RARE_SEED");
        ask(shared, order);
        _exit(failed);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    struct answers answers = *shared;
    munmap(shared, sizeof(*shared));
    return answers;
}

static struct answers answers_for_number(unsigned seed, enum order order)
{
    char text[16];
    snprintf(text, sizeof(text), "%u", seed);
    return answers_for(text, order);
}

static void without_a_seed_no_path_is_forced(void **state)
{
    (void)state;
    static const struct answers none;
    struct answers unset = answers_for(NULL, INTERLEAVED), empty = answers_for("", INTERLEAVED);
    assert_memory_equal(&unset, &none, sizeof(none));
    assert_memory_equal(&empty, &none, sizeof(none));
}

/* Threads ask in any order, so one path's answers must not depend on the others' calls. */
static void a_seed_fixes_the_answers_of_each_path(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 4; seed++) {
        struct answers first = answers_for_number(seed, INTERLEAVED);
        struct answers again = answers_for_number(seed, PATH_BY_PATH);
        struct answers other = answers_for_number(seed + 1, INTERLEAVED);
        assert_memory_equal(&first, &again, sizeof(first));
        assert_memory_not_equal(&first, &other, sizeof(first));
    }
}

static void each_path_ranges_from_never_to_mostly_but_not_always(void **state)
{
    (void)state;
    bool never[RARE_PATHS] = {0}, seldom[RARE_PATHS] = {0}, mostly[RARE_PATHS] = {0};
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct answers answers = answers_for_number(seed, INTERLEAVED);
        for (unsigned path = 0; path < RARE_PATHS; path++) {
            unsigned count = 0;
            for (unsigned call = 0; call < CALLS; call++)
                count += answers.taken[path][call];
            assert_true(count < CALLS);
            never[path] |= count == 0;
            seldom[path] |= count > 0 && count < CALLS / 10;
            mostly[path] |= count > CALLS / 2;
        }
    }
    for (unsigned path = 0; path < RARE_PATHS; path++)
        assert_true(never[path] && seldom[path] && mostly[path]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_a_seed_no_path_is_forced),
        cmocka_unit_test(a_seed_fixes_the_answers_of_each_path),
        cmocka_unit_test(each_path_ranges_from_never_to_mostly_but_not_always),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
