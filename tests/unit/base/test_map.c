/* SPDX-License-Identifier: MIT */
/* Iterating over a map visits each entry once, also while entries are removed and added. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/map.h"

/* So many that a search from the first bucket for each of them would not end within the test. */
enum { MANY = 2 * 1000 * 1000 };

static struct map_link links[MANY];

static void fill(struct map *map)
{
    map_init(map);
    for (uint64_t i = 0; i < MANY; i++)
        map_insert(map, i / 2, &links[i]);
}

static void iteration_visits_each_entry_once(void **state)
{
    (void)state;
    struct map map;
    size_t reached = 0;
    fill(&map);
    map_for_each (link, &map) {
        map_remove(&map, link);
        reached++;
    }
    assert_int_equal(reached, MANY);
    map_close(&map);
}

static void map_any_drains_the_map(void **state)
{
    (void)state;
    struct map map;
    size_t reached = 0;
    fill(&map);
    struct map_link *first = map_any(&map);
    for (struct map_link *link = first; link; link = map_any(&map)) {
        map_remove(&map, link);
        if (++reached == MANY / 2)
            map_insert(&map, first->key, first);
    }
    assert_int_equal(reached, MANY + 1);
    map_close(&map);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(iteration_visits_each_entry_once),
        cmocka_unit_test(map_any_drains_the_map),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
