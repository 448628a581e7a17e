/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/list.h"

enum { LETTERS = 26 };

struct letter {
    char name;
    struct list_link link;
};

static struct letter letters[LETTERS];

static struct list_link *link_of(char name)
{
    return &letters[name - 'a'].link;
}

static void fill(struct list *list, const char *names)
{
    list_init(list);
    for (; *names; names++) {
        letters[*names - 'a'] = (struct letter){.name = *names};
        list_push_back(list, link_of(*names));
    }
}

/* Checks both directions. */
static void assert_order(const struct list *list, const char *expected)
{
    char found[LETTERS + 1] = "";
    size_t count = 0;
    const struct list_link *previous = &list->head;
    list_for_each (link, list) {
        assert_ptr_equal(link->prev, previous);
        found[count++] = list_entry(link, struct letter, link)->name;
        previous = link;
    }
    assert_ptr_equal(list->head.prev, previous);
    assert_string_equal(found, expected);
    assert_int_equal(list_is_empty(list), count == 0);
}

static void an_empty_list_has_no_entry(void **state)
{
    (void)state;
    struct list list;
    fill(&list, "");
    assert_order(&list, "");
    assert_null(list_pop_front(&list));
    assert_null(list_entry(list_first(&list), struct letter, link));
    assert_false(list_is_linked(&(struct list_link){0}));
}

static void links_are_inserted_and_removed_anywhere(void **state)
{
    (void)state;
    struct list list;
    fill(&list, "abcd");
    list_remove(link_of('c'));
    assert_false(list_is_linked(link_of('c')));
    list_push_front(&list, link_of('c'));
    assert_true(list_is_linked(link_of('c')));
    assert_order(&list, "cabd");
    list_remove(link_of('d'));
    list_insert_before(link_of('b'), link_of('d'));
    assert_order(&list, "cadb");
    assert_ptr_equal(list_pop_front(&list), link_of('c'));
    assert_false(list_is_linked(link_of('c')));
    assert_order(&list, "adb");
}

static void a_loop_may_move_the_current_link(void **state)
{
    (void)state;
    struct list from, to;
    fill(&from, "abc");
    fill(&to, "");
    list_for_each (link, &from) {
        list_remove(link);
        list_push_front(&to, link);
    }
    assert_order(&from, "");
    assert_order(&to, "cba");
}

static void splicing_appends_and_empties(void **state)
{
    (void)state;
    struct list first, second;
    fill(&first, "ab");
    fill(&second, "cd");
    list_splice(&first, &second);
    list_splice(&first, &second);
    assert_order(&first, "abcd");
    list_splice(&second, &first);
    assert_order(&first, "");
    assert_order(&second, "abcd");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_empty_list_has_no_entry),
        cmocka_unit_test(links_are_inserted_and_removed_anywhere),
        cmocka_unit_test(a_loop_may_move_the_current_link),
        cmocka_unit_test(splicing_appends_and_empties),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
