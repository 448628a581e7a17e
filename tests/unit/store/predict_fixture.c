/* SPDX-License-Identifier: MIT */
#include "predict_fixture.h"

#include "formats/level.h"
#include "store/apply/operations.h"

struct delegated delegated[DELEGATED];
struct sender holder;
struct prediction prediction;
unsigned queued;

static struct queued_command {
    struct buf *encoded;
    enum command_op op;
    struct delegated *volume; /* NULL: it is not predicted */
    struct prediction prediction;
} queue[MOST_QUEUED];

int predict_setup(void **state)
{
    return harness_setup(state) || predict_setup_in_store();
}

int predict_setup_in_store(void)
{
    if (apply_config("members", LEVEL_HIGHEST))
        return -1;
    holder = open_sender(INCARNATION, 1);
    queued = 0;
    for (unsigned i = 0; i < DELEGATED; i++) {
        struct delegated *volume = &delegated[i];
        *volume = (struct delegated){.root = new_volume(i ? "second" : "first", 0, 0)};
        volume->row = volume_of(volume->root);
        volume->predictor = predictor_open(store, volume->row.id);
    }
    return 0;
}

int predict_teardown(void **state)
{
    while (queued > 0)
        buf_unref(queue[--queued].encoded);
    for (unsigned i = 0; i < DELEGATED; i++)
        predictor_close(delegated[i].predictor);
    return harness_teardown(state);
}

struct command command_of_name(enum command_op op, uint64_t parent, const char *name)
{
    return (struct command){.op = op,
                            .parent = parent,
                            .name = name,
                            .name_bytes = (uint8_t)strlen(name),
                            .mode = 0755};
}

/* A stamp has the entry's index in its last three digits (store/apply/apply.c). */
static void seal(const struct sender *sender, struct command *c)
{
    const uint64_t index = store_applied_index(store) + queued + 1;
    c->session = sender->session;
    c->seq = c->lowest_awaited = sender->seq + 1;
    c->time_ns = 1000000 * index + index % 1000;
    if (operation_find(c->op)->makes_inode)
        c->ino = sender->session << 32 | (sender->made + 1);
}

static void push(struct sender *sender, const struct command *c, struct delegated *volume)
{
    assert_true(queued < MOST_QUEUED);
    sender->seq++;
    sender->made++;
    queue[queued++] = (struct queued_command){command_encode(c), c->op, volume, prediction};
}

bool predict(struct delegated *volume, struct command c)
{
    seal(&holder, &c);
    if (!predictor_try(volume->predictor, &c, &volume->row, &prediction))
        return false;
    predictor_accept(volume->predictor, ++volume->accepted);
    push(&holder, &c, volume);
    return true;
}

void enqueue(struct sender *sender, struct command c)
{
    seal(sender, &c);
    push(sender, &c, NULL);
}

void expect_mtime(int64_t mtime_ns)
{
    queue[queued - 1].prediction.attr.mtime_ns = mtime_ns;
}

void assert_as_predicted(const struct store_attr *predicted, const struct store_attr *applied)
{
    struct store_attr expected = *predicted;
    assert_true(predicted->version <= applied->version);
    expected.version = applied->version;
    assert_memory_equal(&expected, applied, sizeof(expected));
}

void apply_queued(unsigned count)
{
    static struct store_result results[MOST_QUEUED];
    struct store_entry entries[MOST_QUEUED];
    if (count == 0)
        return;
    for (unsigned i = 0; i < count; i++)
        entries[i] = (struct store_entry){.index = store_applied_index(store) + i + 1,
                                          .term = 1,
                                          .kind = STORE_ENTRY_COMMAND,
                                          .data = queue[i].encoded->data,
                                          .bytes = queue[i].encoded->bytes};
    assert_int_equal(store_apply(store, entries, count, results), 0);
    for (unsigned i = 0; i < count; i++) {
        assert_int_equal(results[i].status, 0);
        if (!queue[i].volume)
            continue;
        queue[i].volume->applied++;
        assert_int_equal(results[i].offset, queue[i].prediction.offset);
        if (queue[i].op != COMMAND_END_REWRITE) /* whose result has no attributes */
            assert_as_predicted(&queue[i].prediction.attr, &results[i].attr);
    }
    for (unsigned i = 0; i < count; i++)
        buf_unref(queue[i].encoded);
    queued -= count;
    memmove(queue, queue + count, queued * sizeof(queue[0]));
}

void retire(void)
{
    for (struct delegated *volume = delegated; volume < delegated + DELEGATED; volume++) {
        assert_true(predictor_retire(volume->predictor, volume->applied));
        volume->row = volume_of(volume->root);
    }
}

void drain(void)
{
    apply_queued(queued);
    retire();
}

int apply_unpredicted(struct command c)
{
    drain();
    seal(&holder, &c);
    holder.seq++;
    holder.made++;
    const int status = apply_as_is(&c);
    retire();
    return status;
}
