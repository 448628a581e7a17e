/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "http/consul/change_tree.h"

enum { CHANGES = 1500, NAME_BYTES = 12 };

static uint32_t next_random(void)
{
    static uint64_t state = 1;
    state = state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(state >> 33);
}

static void random_name(char name[NAME_BYTES], size_t shortest)
{
    size_t bytes = shortest + next_random() % (NAME_BYTES - shortest);
    for (size_t i = 0; i < bytes; i++)
        name[i] = "ab/"[next_random() % 3];
    name[bytes] = '\0';
}

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static struct change_marks find(struct change_tree *tree, const char *name, bool is_prefix)
{
    struct change_marks marks = {0};
    change_tree_find(tree, name, is_prefix, &marks);
    return marks;
}

static void compare_with_a_list(size_t limit_bytes, bool is_exact)
{
    static char names[CHANGES][NAME_BYTES];
    static enum change_kind kinds[CHANGES];
    struct change_tree tree = {.limit_bytes = limit_bytes};
    for (uint64_t last = 1; last < CHANGES; last++) {
        random_name(names[last], 3);
        kinds[last] = next_random() % 20 ? CHANGE_KEY : CHANGE_SUBTREE;
        change_tree_add(&tree, names[last], strlen(names[last]), kinds[last], last);
        char name[NAME_BYTES];
        random_name(name, 0);
        bool is_prefix = next_random() % 2;
        uint64_t expected = 0, found = find(&tree, name, is_prefix).changed;
        for (uint64_t i = 1; i <= last; i++)
            if ((is_prefix ? begins_with(names[i], name) : strcmp(names[i], name) == 0) ||
                (kinds[i] == CHANGE_SUBTREE && begins_with(name, names[i])))
                expected = i;
        assert_in_range(found, expected, is_exact ? expected : last);
        assert_in_range(tree.bytes, 0, 2 * limit_bytes);
    }
    change_tree_clear(&tree);
    assert_int_equal(tree.bytes, 0);
}

static void test_it_is_exact_within_its_limit(void **state)
{
    (void)state;
    compare_with_a_list(1 << 20, true);
}

static void test_it_is_never_too_early_beyond_it(void **state)
{
    (void)state;
    compare_with_a_list(4096, false);
}

static void test_a_flood_does_not_move_what_was_looked_up(void **state)
{
    (void)state;
    struct change_tree tree = {.limit_bytes = 16384};
    change_tree_add(&tree, "app/key", strlen("app/key"), CHANGE_KEY, 1);
    assert_int_equal(find(&tree, "app/", true).changed, 1);
    for (uint64_t index = 2; index < 20000; index++) {
        char name[32];
        size_t bytes = (size_t)snprintf(name, sizeof(name), "app%u", next_random());
        change_tree_add(&tree, name, bytes, CHANGE_KEY, index);
        assert_in_range(tree.bytes, 0, tree.limit_bytes);
    }
    assert_int_equal(find(&tree, "app/", true).changed, 1);
    assert_int_equal(find(&tree, "absent", true).changed, 0);
    change_tree_clear(&tree);
}

static void test_a_new_directory_changes_nothing_in_it(void **state)
{
    (void)state;
    struct change_tree tree = {.limit_bytes = 4096};
    change_tree_add(&tree, "a/", 2, CHANGE_MKDIR, 5);
    change_tree_add(&tree, "a/", 2, CHANGE_ATTRIBUTES, 5);
    assert_int_equal(find(&tree, "a/b", true).changed, 0);
    assert_int_equal(find(&tree, "a/b", true).affected, 5);
    change_tree_add(&tree, "a/", 2, CHANGE_ATTRIBUTES, 6);
    assert_int_equal(find(&tree, "a/b", true).changed, 6);
    change_tree_clear(&tree);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_is_exact_within_its_limit),
        cmocka_unit_test(test_it_is_never_too_early_beyond_it),
        cmocka_unit_test(test_a_flood_does_not_move_what_was_looked_up),
        cmocka_unit_test(test_a_new_directory_changes_nothing_in_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
