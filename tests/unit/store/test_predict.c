/* SPDX-License-Identifier: MIT */
/* What is predicted and what is not, and how pending changes show and go. */
#include <signal.h>
#include <stdio.h>

#include "predict_fixture.h"

#include "store/apply/acl.h"
#include "store/apply/expiry.h"
#include "store/transaction/steps.h"

#define FIRST (&delegated[0])
#define TOP   (delegated[0].root)

enum { PAGE = 4096, CHUNK = STORE_CHUNK_BYTES };

static const char page[PAGE];

static struct command writing(uint64_t ino, uint64_t offset)
{
    return (struct command){
        .op = COMMAND_WRITE, .ino = ino, .offset = offset, .data = page, .data_bytes = PAGE};
}

static struct command resizing(uint64_t ino, uint64_t size)
{
    return (struct command){
        .op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_SIZE, .size = size};
}

static struct command setting(uint64_t ino, uint32_t set)
{
    return (struct command){.op = COMMAND_SETATTR, .ino = ino, .set = set, .mode = 0750, .uid = 7};
}

static struct command renaming(uint64_t dir, const char *name, uint64_t new_dir, const char *to)
{
    struct command c = command_of_name(COMMAND_RENAME, dir, name);
    c.new_parent = new_dir;
    c.new_name = to;
    c.new_name_bytes = (uint8_t)strlen(to);
    return c;
}

static struct command of_attribute(enum command_op op, uint64_t ino, const char *name,
                                   const void *value, size_t bytes)
{
    return (struct command){.op = op,
                            .ino = ino,
                            .attribute = name,
                            .attribute_bytes = (uint32_t)strlen(name),
                            .data = value,
                            .data_bytes = (uint32_t)bytes};
}

static struct command ending(uint64_t ino, uint64_t claim)
{
    return (struct command){
        .op = COMMAND_END_REWRITE, .ino = ino, .owner = holder.session, .ended = claim};
}

#define PREDICTED(command)     assert_true(predict(FIRST, command))
#define NOT_PREDICTED(command) assert_false(predict(FIRST, command))

static uint64_t make(enum command_op op, uint64_t dir, const char *name)
{
    PREDICTED(command_of_name(op, dir, name));
    return prediction.attr.ino;
}

/* ---- What programs do ---- */

static void copy_file(uint64_t dir, const char *name, uint64_t claim)
{
    const struct acl acl = {3, {{1, 6, UINT32_MAX}, {4, 4, UINT32_MAX}, {32, 0, UINT32_MAX}}};
    uint8_t value[ACL_BYTES];
    struct command create = command_of_name(COMMAND_CREATE, dir, ".temporary");
    create.flags = COMMAND_EXCLUSIVE;
    create.claim = claim;
    PREDICTED(create);
    const uint64_t ino = prediction.attr.ino;
    PREDICTED(writing(ino, 0));
    PREDICTED(setting(ino, COMMAND_SET_ATIME | COMMAND_SET_MTIME));
    PREDICTED(setting(ino, COMMAND_SET_UID | COMMAND_SET_GID | COMMAND_SET_MODE));
    PREDICTED(of_attribute(COMMAND_SETXATTR, ino, ACL_ACCESS, value, acl_encode(&acl, value)));
    PREDICTED(ending(ino, claim));
    PREDICTED(renaming(dir, ".temporary", dir, name));
    assert_int_equal(attr_of(ino).mode, S_IFREG | 0640);
    assert_false(attr_of(ino).rewriting);
}

static void a_tree_is_copied_moved_and_removed(void **state)
{
    (void)state;
    for (uint64_t drains = 0; drains < 2; drains++) {
        const uint64_t outer = make(COMMAND_MKDIR, TOP, "outer");
        const uint64_t inner = make(COMMAND_MKDIR, outer, "inner");
        const uint64_t other = make(COMMAND_MKDIR, TOP, "other");
        PREDICTED(of_attribute(COMMAND_REMOVEXATTR, inner, ACL_DEFAULT, NULL, 0));
        copy_file(inner, "file", 2 * drains + 1);
        const uint64_t replaced = ino_of(inner, "file");
        if (drains)
            drain();
        copy_file(inner, "file", 2 * drains + 2);
        assert_int_equal(prediction.unlinked, replaced);
        struct command link = command_of_name(COMMAND_LINK, inner, "link");
        link.ino = ino_of(inner, "file");
        PREDICTED(link);
        assert_int_equal(prediction.before.nlink, 1);
        PREDICTED(renaming(TOP, "outer", other, "moved"));
        assert_int_equal(prediction.unlinked, 0);
        assert_int_equal(ino_of(outer, ".."), other);
        NOT_PREDICTED(renaming(TOP, "other", inner, "loop"));
        if (drains)
            drain();
        NOT_PREDICTED(renaming(TOP, "other", inner, "loop"));
        PREDICTED(command_of_name(COMMAND_UNLINK, inner, "file"));
        NOT_PREDICTED(command_of_name(COMMAND_RMDIR, outer, "inner"));
        PREDICTED(command_of_name(COMMAND_UNLINK, inner, "link"));
        PREDICTED(command_of_name(COMMAND_RMDIR, outer, "inner"));
        PREDICTED(command_of_name(COMMAND_RMDIR, other, "moved"));
        PREDICTED(command_of_name(COMMAND_RMDIR, TOP, "other"));
        drain();
    }
    assert_int_equal(FIRST->row.files, 0);
}

static void a_database_is_written_anywhere(void **state)
{
    (void)state;
    const uint64_t ino = make(COMMAND_CREATE, TOP, "db");
    for (int drains = 0; drains < 2; drains++) {
        const struct command commands[] = {writing(ino, 0),          writing(ino, CHUNK - 1),
                                           resizing(ino, 9 * CHUNK), writing(ino, 0),
                                           writing(ino, 5 * CHUNK),  writing(ino, 20 * CHUNK),
                                           writing(ino, 4 * CHUNK),  resizing(ino, 5 * CHUNK + 1),
                                           writing(ino, 2 * CHUNK),  resizing(ino, 0)};
        for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
            PREDICTED(commands[i]);
            if (drains)
                drain();
        }
        drain();
    }
}

static void too_many_holes_are_left_to_the_rule(void **state)
{
    (void)state;
    const uint64_t ino = make(COMMAND_CREATE, TOP, "sparse");
    uint64_t offset = 0;
    while (predict(FIRST, writing(ino, offset)))
        offset += 2 * CHUNK;
    assert_int_equal(apply_unpredicted(writing(ino, offset)), 0);
    NOT_PREDICTED(writing(ino, offset));
}

/* Level 0 did not count holes. */
static int setup_with_old_file(void **state)
{
    if (harness_setup(state) || do_put(ROOT, "old", "") ||
        do_write(ino_of(ROOT, "old"), 3 * CHUNK, "x", 1, 0) ||
        do_mkdir(ROOT, "v", root_user, 0777) ||
        do_rename(ROOT, "old", ino_of(ROOT, "v"), "old", 0, root_user))
        return -1;
    return predict_setup_in_store();
}

static void an_uncounted_hole_is_not_taken_for_data(void **state)
{
    (void)state;
    struct delegated *old = &delegated[1];
    predictor_close(old->predictor);
    old->root = ino_of(ROOT, "v");
    assert_int_equal(do_volume(COMMAND_CREATE_VOLUME, old->root, 0, 0), 0);
    old->row = volume_of(old->root);
    old->predictor = predictor_open(store, old->row.id);
    const uint64_t ino = ino_of(old->root, "old");
    assert_int_equal(attr_of(ino).volume, old->row.id); /* also in the cache */
    assert_true(predict(old, writing(ino, 3 * CHUNK)));
    assert_true(predict(old, resizing(ino, 9 * CHUNK)));
    assert_true(predict(old, writing(ino, 3 * CHUNK)));
    assert_false(predict(old, writing(ino, CHUNK)));
    drain();
    assert_true(predict(old, writing(ino, CHUNK)));
    drain();
}

/* ---- What could differ later ---- */

static void pending_growth_counts_against_quotas(void **state)
{
    (void)state;
    assert_int_equal(do_volume(COMMAND_SET_VOLUME, TOP, 2 * PAGE, 2), 0);
    retire();
    const uint64_t ino = make(COMMAND_CREATE, TOP, "a");
    PREDICTED(writing(ino, 0));
    PREDICTED(writing(ino, PAGE));
    make(COMMAND_MKDIR, TOP, "b");
    for (unsigned left = queued; left > 0; left--) {
        NOT_PREDICTED(writing(ino, PAGE + 1));
        NOT_PREDICTED(command_of_name(COMMAND_CREATE, TOP, "c"));
        apply_queued(1);
        retire();
    }
    PREDICTED(writing(ino, 0));
    PREDICTED(command_of_name(COMMAND_UNLINK, TOP, "a"));
    drain();
    PREDICTED(resizing(make(COMMAND_CREATE, TOP, "c"), 2 * PAGE));
    drain();
}

static void a_file_may_expire_beside_pending_changes(void **state)
{
    (void)state;
    const uint64_t dir = make(COMMAND_MKDIR, TOP, "dir"), ino = make(COMMAND_CREATE, dir, "brief");
    assert_int_equal(apply_unpredicted(of_attribute(COMMAND_SETXATTR, ino, EXPIRY_TTL, "1s", 2)),
                     0);
    const struct command expire = {
        .op = COMMAND_EXPIRE, .ino = ino, .if_version = store_applied_index(store)};
    NOT_PREDICTED(command_of_name(COMMAND_UNLINK, dir, "brief"));
    NOT_PREDICTED(renaming(dir, "brief", dir, "moved"));
    enqueue(&holder, expire);
    PREDICTED(setting(dir, COMMAND_SET_MODE));
    const int64_t predicted_ns = attr_of(dir).mtime_ns;
    expect_mtime(prediction.attr.ctime_ns - 1000001); /* the stamp before its own */
    drain();
    assert_int_equal(ino_of(dir, "brief"), 0);
    assert_int_not_equal(attr_of(dir).mtime_ns, predicted_ns);
}

static void a_removed_file_is_left_to_the_rules(void **state)
{
    (void)state;
    struct command create = command_of_name(COMMAND_CREATE, TOP, "file");
    create.claim = 2;
    PREDICTED(create);
    const uint64_t ino = prediction.attr.ino;
    PREDICTED(ending(ino, 1));
    assert_true(attr_of(ino).rewriting);
    PREDICTED(command_of_name(COMMAND_UNLINK, TOP, "file"));
    assert_int_equal(attr_of(ino).nlink, 0);
    NOT_PREDICTED(writing(ino, 0));
    PREDICTED(ending(ino, 2));
    drain();
}

static void only_the_volume_and_its_rows_may_matter(void **state)
{
    (void)state;
    const uint64_t ino = make(COMMAND_CREATE, TOP, "file");
    struct command c = resizing(ino, 0);
    c.if_version = attr_of(ino).version;
    NOT_PREDICTED(c);
    drain();
    PREDICTED(c);
    c = writing(ino, 0);
    c.lease = 1;
    NOT_PREDICTED(c);
    c = writing(ino, 0);
    c.ends_ino = c.ends_claim = 1;
    NOT_PREDICTED(c);
    c = writing(ino, 0);
    c.flags = COMMAND_FOLLOWS;
    NOT_PREDICTED(c);
    NOT_PREDICTED(of_attribute(COMMAND_SETXATTR, ino, "user.a", "1", 1));
    NOT_PREDICTED(command_of_name(COMMAND_CREATE, TOP, ".status"));
    NOT_PREDICTED(command_of_name(COMMAND_CREATE, ROOT, "outside"));
    NOT_PREDICTED(command_of_name(COMMAND_CREATE, delegated[1].root, "elsewhere"));
    drain();
}

/* ---- Costs ---- */

static void apply_unsaved(struct command c)
{
    c.session = holder.session;
    c.seq = c.lowest_awaited = ++holder.seq;
    c.time_ns = 1000000 * store_applied_index(store);
    struct buf *encoded = command_encode(&c);
    const struct store_entry entry = {.index = store_applied_index(store) + 1,
                                      .term = 1,
                                      .kind = STORE_ENTRY_COMMAND,
                                      .data = encoded->data,
                                      .bytes = encoded->bytes};
    assert_int_equal(store_apply_unsaved(store, &entry, 1, &result), 1);
    buf_unref(encoded);
}

static void what_would_wait_is_not_predicted(void **state)
{
    (void)state;
    const uint64_t dir = make(COMMAND_MKDIR, TOP, "dir");
    make(COMMAND_CREATE, dir, "file");
    drain();
    apply_unsaved(setting(dir, COMMAND_SET_MODE));
    store_never_wait(true);
    const bool is_predicted = predict(FIRST, command_of_name(COMMAND_RMDIR, TOP, "dir"));
    store_never_wait(false);
    assert_false(is_predicted);
    assert_false(store_is_saved(store));
}

static uint64_t steps_of_rmdir(void)
{
    const uint64_t before = harness_steps();
    NOT_PREDICTED(command_of_name(COMMAND_RMDIR, TOP, "dir"));
    return harness_steps() - before;
}

static void fill_dir(uint64_t dir, int first, int end)
{
    char name[16];
    for (int i = first; i < end; i++) {
        snprintf(name, sizeof(name), "%d", i);
        make(COMMAND_CREATE, dir, name);
        if (queued == MOST_QUEUED)
            drain();
    }
    drain();
}

static int setup_counting(void **state)
{
    if (harness_setup(state))
        return -1;
    harness_count_steps();
    return predict_setup_in_store();
}

static void emptiness_reads_no_more_in_a_large_directory(void **state)
{
    (void)state;
    const uint64_t dir = make(COMMAND_MKDIR, TOP, "dir");
    fill_dir(dir, 0, 10);
    const uint64_t steps = steps_of_rmdir();
    fill_dir(dir, 10, 500);
    assert_in_range(steps_of_rmdir(), 1, 2 * steps);
}

/* ---- Retiring ---- */

static void volumes_are_dropped_separately(void **state)
{
    (void)state;
    struct delegated *second = &delegated[1];
    assert_true(predict(second, command_of_name(COMMAND_CREATE, second->root, "kept")));
    const uint64_t kept = prediction.attr.ino, lost = make(COMMAND_CREATE, TOP, "lost");
    assert_int_equal(overlay_number(store, lost, NULL), 1);
    predictor_drop(FIRST->predictor);
    assert_int_equal(overlay_number(store, lost, NULL), 0);
    assert_int_equal(ino_of(TOP, "lost"), 0);
    assert_int_equal(ino_of(second->root, "kept"), kept);
    assert_int_equal(overlay_number(store, second->root, NULL), 1);
}

static bool note_size(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                      const struct store_attr *attr)
{
    (void)name, (void)name_bytes, (void)cookie;
    *(uint64_t *)ctx += attr->size_bytes;
    drain();
    return true;
}

static void a_listing_outlasts_a_retirement(void **state)
{
    (void)state;
    const uint64_t a = make(COMMAND_CREATE, TOP, "a"), b = make(COMMAND_CREATE, TOP, "b");
    uint64_t sum = 0;
    drain();
    PREDICTED(resizing(a, 1));
    PREDICTED(resizing(b, 10));
    assert_int_equal(store_readdir(store, TOP, 0, note_size, &sum), 0);
    assert_int_equal(sum, 11);
}

static void an_orphan_shows_before_its_removal_is_retired(void **state)
{
    (void)state;
    struct store_attr attr;
    open_ino = make(COMMAND_CREATE, TOP, "file");
    PREDICTED(command_of_name(COMMAND_UNLINK, TOP, "file"));
    const struct store_attr predicted = attr_of(open_ino);
    apply_queued(queued);
    attr = attr_of(open_ino);
    assert_as_predicted(&predicted, &attr);
    assert_int_equal(write_orphan(open_ino, 0, false, "x", 1, &attr), 0);
    assert_int_equal(attr_of(open_ino).size_bytes, 1);
    retire();
}

static sigjmp_buf aborted;

static void on_abort(int signal_number)
{
    siglongjmp(aborted, signal_number);
}

/* predictor_retire()'s result, which a test build gives by aborting. */
static bool retires_as_predicted(void)
{
    volatile bool has_returned = false, was_right = false;
    void (*const previous)(int) = signal(SIGABRT, on_abort);
    if (sigsetjmp(aborted, true) == 0) {
        was_right = predictor_retire(FIRST->predictor, FIRST->applied);
        has_returned = true;
    }
    signal(SIGABRT, previous);
#ifdef RAFTFS_HOOKS
    assert_int_equal(has_returned, was_right);
#else
    assert_true(has_returned);
#endif
    return was_right;
}

static void later_changes_by_other_nodes_are_no_difference(void **state)
{
    (void)state;
    struct sender other = open_sender(INCARNATION + 1, 1);
    enqueue(&other, resizing(make(COMMAND_CREATE, TOP, "file"), 1));
    apply_queued(queued);
    assert_true(retires_as_predicted());
}

/* The record of that end names the holder, and has the other node's change in its attributes. */
static void nor_is_an_overdue_end_after_them(void **state)
{
    (void)state;
    struct sender leader = open_sender(INCARNATION + 1, 1);
    struct command create = command_of_name(COMMAND_CREATE, TOP, "file");
    create.claim = 1;
    PREDICTED(create);
    const uint64_t ino = prediction.attr.ino;
    enqueue(&leader, resizing(ino, 1));
    enqueue(&leader,
            (struct command){
                .op = COMMAND_END_REWRITE, .ino = ino, .owner = holder.session, .ended = 1});
    apply_queued(queued);
    assert_true(retires_as_predicted());
    assert_false(attr_of(ino).rewriting);
}

static void nor_is_a_transaction_of_the_holder(void **state)
{
    (void)state;
    struct array steps = {0};
    steps_add(&steps, &(struct step){.kind = STEP_PUT,
                                     .line = 1,
                                     .path = {"first/file", strlen("first/file")},
                                     .argument = {"value", strlen("value")}});
    const uint64_t ino = make(COMMAND_CREATE, TOP, "file");
    enqueue(&holder, (struct command){.op = COMMAND_TRANSACTION,
                                      .data = steps.data,
                                      .data_bytes = (uint32_t)steps.bytes});
    array_free(&steps);
    apply_queued(queued);
    assert_true(retires_as_predicted());
    assert_int_equal(attr_of(ino).size_bytes, strlen("value"));
}

static void a_difference_is_noticed(void **state)
{
    (void)state;
    enqueue(&holder, resizing(make(COMMAND_CREATE, TOP, "file"), 1));
    apply_queued(queued);
    assert_false(retires_as_predicted());
    assert_int_equal(overlay_number(store, TOP, NULL), 0);
}

#define TEST_WITH(name, setup) cmocka_unit_test_setup_teardown(name, setup, predict_teardown)
#define TEST(name)             TEST_WITH(name, predict_setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_tree_is_copied_moved_and_removed),
        TEST(a_database_is_written_anywhere),
        TEST(too_many_holes_are_left_to_the_rule),
        TEST_WITH(an_uncounted_hole_is_not_taken_for_data, setup_with_old_file),
        TEST(pending_growth_counts_against_quotas),
        TEST(a_file_may_expire_beside_pending_changes),
        TEST(a_removed_file_is_left_to_the_rules),
        TEST(only_the_volume_and_its_rows_may_matter),
        TEST(what_would_wait_is_not_predicted),
        TEST_WITH(emptiness_reads_no_more_in_a_large_directory, setup_counting),
        TEST(volumes_are_dropped_separately),
        TEST(a_listing_outlasts_a_retirement),
        TEST(an_orphan_shows_before_its_removal_is_retired),
        TEST(later_changes_by_other_nodes_are_no_difference),
        TEST(nor_is_an_overdue_end_after_them),
        TEST(nor_is_a_transaction_of_the_holder),
        TEST(a_difference_is_noticed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
