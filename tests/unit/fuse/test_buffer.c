/* SPDX-License-Identifier: MIT */
/* The queue of a buffered volume, and the states of its delegation. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fuse/buffer/delegation_states.h"
#include "fuse/buffer/queue.h"
#include "fuse/keeper/ledger.h"

static struct queue queue;
static struct ledger *ledger;
static uint32_t groups[COMMAND_MAX_GROUPS];
static char zeros[COMMAND_DATA_BYTES];

static int setup(void **state)
{
    (void)state;
    queue_init(&queue);
    ledger = ledger_create();
    queue.spool = (struct spool){ledger, 0, 7, 9};
    return ledger ? 0 : -1;
}

static int teardown(void **state)
{
    (void)state;
    while (queue.count)
        queue_remove_first(&queue);
    const bool is_empty = queue.bytes == 0 && !ledger->head->spools[0].volume &&
                          !memchr(ledger->is_block_used, true, LEDGER_BLOCKS);
    ledger_close(ledger);
    return is_empty ? 0 : -1;
}

/* Its stamp and its number among the mount's changes are 100 above its `seq`. `ino` is its maker.
 */
static bool append(struct command c)
{
    c.op = COMMAND_WRITE;
    c.time_ns = 101 + queue.accepted;
    struct buf *encoded = command_encode(&c);
    const bool fits = queue_make_room(&queue, encoded->bytes);
    buf_unref(encoded);
    if (fits)
        queue_append(&queue, &c, (struct maker){(pid_t)c.ino, (pid_t)c.ino + 1000}, c.time_ns, 0);
    return fits;
}

static struct command next_part(struct bytes_reader *parts)
{
    struct command part;
    const uint32_t bytes = bytes_get_u32(parts);
    assert_true(command_decode(&part, groups, bytes_take(parts, bytes), bytes));
    return part;
}

static void only_adjacent_writes_of_one_kind_are_merged(void **state)
{
    (void)state;
    const struct command apart[] = {
        {.ino = 1, .offset = 4},
        {.ino = 2, .offset = 5},
        {.ino = 2, .offset = 6, .caller.uid = 1},
        {.ino = 2, .offset = 7, .caller.uid = 1, .claim = 2},
        {.ino = 2, .offset = 8, .caller.uid = 1, .flags = COMMAND_TRUNCATE}};
    const size_t count = sizeof(apart) / sizeof(apart[0]);
    append((struct command){
        .ino = 1, .flags = COMMAND_TRUNCATE, .claim = 1, .data = "a", .data_bytes = 1});
    append((struct command){.ino = 1, .offset = 1, .data = "bc", .data_bytes = 2});
    for (size_t i = 0; i < count; i++) {
        struct command c = apart[i];
        c.data = "x";
        c.data_bytes = 1;
        append(c);
    }
    struct command batch;
    struct buf *encoded = batch_encode(queue_first(&queue), 7, 9, 0);
    assert_true(command_decode(&batch, groups, encoded->data, encoded->bytes));
    assert_true(batch.uid == 7 && batch.ticket == 9 && batch.offset == 0 &&
                batch.size == 2 + count);
    struct bytes_reader parts = bytes_reader(batch.data, batch.data_bytes);
    const struct command merged = next_part(&parts);
    assert_true(merged.seq == 2 && merged.time_ns == 102 && merged.claim == 1);
    assert_true(merged.flags & COMMAND_TRUNCATE);
    assert_int_equal(merged.data_bytes, 3);
    assert_memory_equal(merged.data, "abc", 3);
    for (size_t i = 0; i < count; i++)
        assert_int_equal(next_part(&parts).seq, 3 + i);
    assert_int_equal(bytes_left(&parts), 0);
    buf_unref(encoded);
}

static void a_batch_that_was_sent_never_changes(void **state)
{
    (void)state;
    append((struct command){.ino = 1, .data = "a", .data_bytes = 1});
    struct buf *first = batch_encode(queue_first(&queue), 1, 1, 0);
    append((struct command){.ino = 1, .offset = 1, .data = "b", .data_bytes = 1});
    struct buf *again = batch_encode(queue_first(&queue), 1, 1, 0);
    assert_int_equal(again->bytes, first->bytes);
    assert_memory_equal(again->data, first->data, first->bytes);
    buf_unref(first);
    buf_unref(again);

    queue_close_at(&queue, 1);
    append((struct command){.ino = 1});
    queue_close_at(&queue, 2);
    append((struct command){.ino = 1});
    const uint64_t horizons[] = {0, 101, 102, 102, 104, 0};
    for (uint64_t seq = 0; seq < sizeof(horizons) / sizeof(horizons[0]); seq++)
        assert_int_equal(queue_horizon_of(&queue, seq), horizons[seq]);
}

static void it_is_bounded_and_each_batch_fits_a_command(void **state)
{
    (void)state;
    const uint32_t sizes[] = {0, 4096, COMMAND_DATA_BYTES / 2, COMMAND_DATA_BYTES};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        for (uint64_t offset = 0; append((struct command){
                 .ino = 1, .offset = offset, .data = zeros, .data_bytes = sizes[i]});)
            offset += sizes[i];
        assert_in_range(queue.count, 2, QUEUE_BATCHES);
        assert_in_range(queue.bytes, 1, QUEUE_BYTES);
        while (queue.count) {
            assert_in_range(queue_first(&queue)->last - queue_first(&queue)->after, 1,
                            COMMAND_BATCH_PARTS);
            buf_unref(batch_encode(queue_first(&queue), 1, 1, 0));
            queue_remove_first(&queue);
        }
    }
}

static bool inherit(struct queue *heir)
{
    uint64_t number = 0;
    queue_init(heir);
    return queue_inherit(heir, ledger, &ledger->head->spools[0], &number);
}

/* More bytes pass than the ledger has, so its blocks are used again. */
static void an_heir_has_the_same_batches(void **state)
{
    (void)state;
    for (uint32_t round = 0; round < 24; round++) {
        for (uint32_t i = 1; i <= 12; i++) {
            const uint32_t bytes = (round * 7919 + i * 104729) % 200000;
            memset(zeros, (int)(round + i), bytes);
            assert_true(append((struct command){.ino = i, .data = zeros, .data_bytes = bytes}));
            if (i % 6 == round % 6)
                queue_close_at(&queue, queue.accepted);
        }
        struct queue heir;
        assert_true(inherit(&heir));
        assert_int_equal(heir.count, queue.count);
        assert_null(queue_open_batch(&heir));
        for (; heir.count; queue_remove_first(&heir)) {
            if (heir.count == 1 && round % 4)
                continue;
            const struct array *makers = &queue_first(&queue)->makers;
            assert_int_equal(queue_first(&heir)->makers.bytes, makers->bytes);
            assert_memory_equal(queue_first(&heir)->makers.data, makers->data, makers->bytes);
            struct buf *own = batch_encode(queue_first(&queue), 7, 9, 0);
            struct buf *inherited = batch_encode(queue_first(&heir), 7, 9, 0);
            assert_int_equal(own->bytes, inherited->bytes);
            assert_int_equal(memcmp(own->data, inherited->data, own->bytes), 0);
            buf_unref(own);
            buf_unref(inherited);
            queue_remove_first(&queue);
        }
    }
}

static void assert_that_each_bit_counts(void *start, size_t bytes)
{
    struct queue heir;
    for (size_t bit = 0; bit < 8 * bytes; bit++) {
        ((uint8_t *)start)[bit / 8] ^= 1 << bit % 8;
        assert_false(inherit(&heir));
        assert_int_equal(heir.count, 0);
        ((uint8_t *)start)[bit / 8] ^= 1 << bit % 8;
    }
}

static void a_damaged_spool_gives_no_change(void **state)
{
    (void)state;
    struct ledger_spool *entry = &ledger->head->spools[0];
    append((struct command){.ino = 1, .data = "abc", .data_bytes = 3});
    append((struct command){.ino = 2, .data = "def", .data_bytes = 3});
    assert_that_each_bit_counts(ledger->tables[LEDGER_CARRIED], entry->end);
    assert_that_each_bit_counts(entry, offsetof(struct ledger_spool, records));

    append((struct command){.ino = 3, .data = zeros, .data_bytes = LEDGER_BLOCK_BYTES});
    assert_that_each_bit_counts(ledger->head->next_block, sizeof(ledger->head->next_block[0]));

    struct queue heir;
    queue.accepted++;
    append((struct command){.ino = 4});
    assert_false(inherit(&heir));
    queue_first(&queue)->last--; /* so that its records are counted right */
}

/* Has a digit for each record's tag. */
static bool add_digit(void *number, uint32_t tag, const void *data, uint32_t bytes)
{
    (void)data, (void)bytes;
    *(unsigned *)number = *(unsigned *)number * 10 + tag;
    return true;
}

static unsigned digits_of_spool(void)
{
    unsigned number = 0;
    const struct ledger_spool *entry = &ledger->head->spools[0];
    assert_true(!entry->volume || spool_read(ledger, entry, add_digit, &number));
    return number;
}

/* The second record crosses the end of a block. */
static void a_spool_is_valid_after_each_instruction(void **state)
{
    (void)state;
    enum { FILLER_BYTES = LEDGER_BLOCK_BYTES - 64 };
    const struct spool *spool = &queue.spool;
    const pid_t child = fork();
    if (child == 0) {
        spool_append(spool, 9, zeros, FILLER_BYTES);
        spool_append(spool, 1, zeros, 8);
        spool_remove(spool, 1, FILLER_BYTES);
        if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) < 0)
            _exit(1);
        kill(getpid(), SIGSTOP);
        spool_append(spool, 2, zeros, 20);
        spool_remove(spool, 1, 8);
        spool_append(spool, 3, zeros, 8);
        spool_remove(spool, 2, 28);
        spool_append(spool, 4, zeros, 8);
        spool_remove(spool, 1, 8);
        _exit(0);
    }
    const unsigned states[] = {1, 12, 2, 23, 0, 4, 0};
    size_t at = 0;
    int status;
    while (waitpid(child, &status, 0) == child && WIFSTOPPED(status)) {
        const unsigned now = digits_of_spool();
        at += now != states[at] && at < 6;
        assert_int_equal(now, states[at]);
        assert_int_equal(ptrace(at < 6 ? PTRACE_SINGLESTEP : PTRACE_DETACH, child, NULL, NULL), 0);
    }
    assert_int_equal(status, 0);
    assert_int_equal(at, 6);
}

static bool frees_space(enum command_op op, uint32_t mode)
{
    struct buf *encoded = command_encode(&(struct command){.op = op, .mode = mode});
    const bool frees = command_frees_space(encoded);
    buf_unref(encoded);
    return frees;
}

static void only_the_end_of_a_delegation_may_use_the_reserve(void **state)
{
    (void)state;
    assert_false(frees_space(COMMAND_BATCH, 0));
    assert_true(frees_space(COMMAND_BATCH, COMMAND_DELEGATE_RETURN));
    for (uint32_t mode = COMMAND_DELEGATE_TAKE; mode <= COMMAND_DELEGATE_REVOKE; mode++)
        assert_int_equal(frees_space(COMMAND_DELEGATE, mode), mode != COMMAND_DELEGATE_TAKE);
}

/* So a stop ends, and a delegation that has begun to drain never accepts a change again. */
static void every_path_leads_forward_to_rest(void **state)
{
    (void)state;
    for (enum delegation_state from = 0; from < DELEGATION_STATES; from++) {
        bool can_leave = false;
        for (enum delegation_event event = 0; event < DELEGATION_EVENTS; event++) {
            enum delegation_state to = from;
            if (!delegation_allows(from, event))
                continue;
            delegation_step(&to, event);
            assert_true(to >= from || to == DELEGATION_RESTING);
            assert_true(to != DELEGATION_HOLDING || from == DELEGATION_ASKING);
            assert_true(from != DELEGATION_HOLDING || to == DELEGATION_DRAINING);
            can_leave = can_leave || to != from;
        }
        assert_true(can_leave);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(only_adjacent_writes_of_one_kind_are_merged),
        TEST(a_batch_that_was_sent_never_changes),
        TEST(it_is_bounded_and_each_batch_fits_a_command),
        TEST(an_heir_has_the_same_batches),
        TEST(a_damaged_spool_gives_no_change),
        TEST(a_spool_is_valid_after_each_instruction),
        TEST(only_the_end_of_a_delegation_may_use_the_reserve),
        TEST(every_path_leads_forward_to_rest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
