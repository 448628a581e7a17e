/* SPDX-License-Identifier: MIT */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/inbox.h"

enum { PUTTERS = 3, ITEMS = 2000 };

struct numbered {
    struct inbox_item item;
    int putter;
    int number;
};

static uv_loop_t loop;
static struct inbox inbox;
static struct numbered items[PUTTERS][ITEMS];
static int delivered[PUTTERS];

static int open_inbox(void **state)
{
    (void)state;
    for (int k = 0; k < PUTTERS; k++)
        delivered[k] = 0;
    uv_loop_init(&loop);
    inbox_init(&inbox, &loop);
    return 0;
}

static int close_inbox(void **state)
{
    (void)state;
    inbox_close(&inbox);
    uv_run(&loop, UV_RUN_DEFAULT);
    return uv_loop_close(&loop);
}

static void on_item(struct inbox_item *item)
{
    struct numbered *n = (struct numbered *)item;
    assert_int_equal(n->number, delivered[n->putter]);
    delivered[n->putter]++;
}

static void *put_all(void *arg)
{
    int putter = (int)(intptr_t)arg;
    for (int i = 0; i < ITEMS; i++) {
        items[putter][i] =
            (struct numbered){.item.deliver = on_item, .putter = putter, .number = i};
        inbox_put(&inbox, &items[putter][i].item);
    }
    return NULL;
}

static void all_arrives_in_order(void **state)
{
    (void)state;
    pthread_t putters[PUTTERS];
    for (intptr_t k = 0; k < PUTTERS; k++)
        assert_int_equal(pthread_create(&putters[k], NULL, put_all, (void *)k), 0);
    while (delivered[0] + delivered[1] + delivered[2] < PUTTERS * ITEMS)
        uv_run(&loop, UV_RUN_ONCE);
    for (int k = 0; k < PUTTERS; k++)
        pthread_join(putters[k], NULL);
}

static void remaining_items_are_delivered_without_the_loop(void **state)
{
    (void)state;
    put_all((void *)1);
    inbox_deliver(&inbox);
    assert_int_equal(delivered[1], ITEMS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(all_arrives_in_order, open_inbox, close_inbox),
        cmocka_unit_test_setup_teardown(remaining_items_are_delivered_without_the_loop, open_inbox,
                                        close_inbox),
    };
    return cmocka_run_group_tests_name("inbox", tests, NULL, NULL);
}
