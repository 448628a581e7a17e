/* SPDX-License-Identifier: MIT */
/* A replica that keeps the previous values of files that are being rewritten. */
#include "feed_fixture.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/scrub.h"
#include "store/snapshot/install.h"
#include "store/sqlite/vfs.h"
#include "store/store_state.h"
#include "store/transaction/steps.h"

enum { MEMBER = 6, OTHER = 8, STEPS = 360, ROUND_STEPS = 60 };

static unsigned seed = 1;

static int setup(void **state)
{
    int status = feed_setup(state);
    store_keep_previous(feed.replica);
    return status;
}

static void redo_all(uint64_t self)
{
    struct store_result redone;
    for (struct buf *record; (record = feed_take_record()); buf_unref(record))
        assert_int_equal(store_redo(feed.replica, &record, 1, self, &redone), 0);
    feed_forget();
}

static void reveal(uint64_t ino)
{
    struct store_result revealed;
    assert_int_equal(store_reveal(feed.replica, ino, &revealed), 0);
}

static int rewrite(struct sender *sender, const char *name, const char *text)
{
    return send_as(sender, (struct command){.op = COMMAND_CREATE,
                                            .flags = COMMAND_TRUNCATE | COMMAND_WITH_DATA,
                                            .caller = root_user,
                                            .parent = feed.root,
                                            .name = name,
                                            .name_bytes = (uint8_t)strlen(name),
                                            .mode = 0644,
                                            .claim = ++sender->claim,
                                            .data = text,
                                            .data_bytes = (uint32_t)strlen(text)});
}

static void end(struct sender *sender, uint64_t ino)
{
    assert_int_equal(send_as(sender, (struct command){.op = COMMAND_END_REWRITE,
                                                      .ino = ino,
                                                      .owner = sender->session,
                                                      .ended = sender->claim}),
                     0);
}

static const char *shown(const char *name)
{
    static char text[64];
    struct store_attr attr;
    size_t got;
    if (store_lookup(feed.replica, ROOT, name, strlen(name), &attr) == -ENOENT)
        return "(absent)";
    assert_int_equal(store_read(feed.replica, attr.ino, 0, sizeof(text) - 1, text, &got, &attr), 0);
    text[got] = '\0';
    return text;
}

static void an_end_that_rides_on_the_next_claim_shows_its_value(void **state)
{
    (void)state;
    struct sender writer = open_sender(MEMBER, 1);
    feed_install_copy();
    assert_int_equal(rewrite(&writer, "f", "one"), 0);
    uint64_t ino = result.attr.ino;
    redo_all(0);
    assert_string_equal(shown("f"), "(absent)");
    assert_int_equal(send_as(&writer, (struct command){.op = COMMAND_WRITE,
                                                       .flags = COMMAND_TRUNCATE,
                                                       .ino = ino,
                                                       .ends_ino = ino,
                                                       .ends_claim = 1,
                                                       .claim = ++writer.claim,
                                                       .data = "two",
                                                       .data_bytes = 3}),
                     0);
    redo_all(0);
    assert_string_equal(shown("f"), "one");
    end(&writer, ino);
    redo_all(0);
    assert_string_equal(shown("f"), "two");
    assert_false(store_may_withhold(feed.replica));
    check_replica();
}

/* The transaction drops the stand-in before it deletes the file that this stands for. */
static void a_transaction_moves_a_new_file_on(void **state)
{
    (void)state;
    struct array steps = {0};
    struct sender writer = open_sender(MEMBER, 1);
    assert_int_equal(do_put(feed.root, "a", "old"), 0);
    feed_install_copy();
    assert_int_equal(rewrite(&writer, "t", "new"), 0);
    uint64_t ino = result.attr.ino;
    steps_add(&steps, &(struct step){.kind = STEP_HOLDS, .number = ino});
    steps_add(
        &steps,
        &(struct step){.kind = STEP_RENAME, .line = 1, .path = {"v/t", 3}, .argument = {"v/a", 3}});
    steps_add(
        &steps,
        &(struct step){.kind = STEP_RENAME, .line = 2, .path = {"v/a", 3}, .argument = {"v/b", 3}});
    assert_int_equal(send_as(&writer, (struct command){.op = COMMAND_TRANSACTION,
                                                       .caller = root_user,
                                                       .ino = ino,
                                                       .claim = ++writer.claim,
                                                       .data = steps.data,
                                                       .data_bytes = (uint32_t)steps.bytes}),
                     0);
    array_free(&steps);
    end(&writer, ino);
    redo_all(0);
    assert_string_equal(shown("b"), "new");
    check_replica();
}

static void what_is_withheld_of_a_file_is_bounded(void **state)
{
    (void)state;
    static char block[STORE_VALUE_BYTES] = "endless";
    struct sender writer = open_sender(MEMBER, 1);
    feed_install_copy();
    assert_int_equal(rewrite(&writer, "f", "half"), 0);
    uint64_t ino = result.attr.ino;
    for (int i = 0; i < 16; i++) {
        redo_all(0);
        assert_string_equal(shown("f"), "(absent)");
        assert_int_equal(do_write(ino, 0, block, sizeof(block), 0), 0);
    }
    redo_all(0);
    assert_string_equal(shown("f"), "endless");
    check_replica();
}

static int count_step(void *steps)
{
    ++*(uint64_t *)steps;
    return 0;
}

/* SQLite's steps on the replica for so many new files, which are all open at the same time. */
static uint64_t cost_of_new_files(struct sender *writer, unsigned count)
{
    uint64_t steps = 0, first = 0;
    for (unsigned i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof(name), "%u of %u", i, count);
        assert_int_equal(rewrite(writer, name, "value"), 0);
        first = first ? first : result.attr.ino;
    }
    for (unsigned i = 0; i < count; i++)
        end(writer, first + i);
    sqlite3_progress_handler(feed.replica->writer.db, 1, count_step, &steps);
    redo_all(0);
    sqlite3_progress_handler(feed.replica->writer.db, 0, NULL, NULL);
    check_replica();
    return steps;
}

static void a_file_costs_the_same_however_many_are_withheld(void **state)
{
    (void)state;
    struct sender writer = open_sender(MEMBER, 1);
    feed_install_copy();
    uint64_t few = cost_of_new_files(&writer, 20);
    assert_in_range(cost_of_new_files(&writer, 200), few, 11 * few);
}

/* Flips a bit wherever the closed replica's database has the text. */
static void damage(const char *text)
{
    char path[128], page[VFS_PAGE_BYTES], *found;
    unsigned count = 0;
    snprintf(path, sizeof(path), "%s/store.db", feed.dir);
    int fd = open(path, O_RDWR);
    for (off_t at = 0; pread(fd, page, sizeof(page), at) == sizeof(page); at += sizeof(page))
        if ((found = memmem(page, sizeof(page), text, strlen(text)))) {
            *found ^= 1;
            count += pwrite(fd, page, sizeof(page), at) == sizeof(page);
        }
    close(fd);
    assert_int_not_equal(count, 0);
}

static void damaged_effects_fail_the_revealing(void **state)
{
    (void)state;
    char why[STORE_WHY_BYTES];
    struct store_result revealed;
    struct sender writer = open_sender(MEMBER, 1);
    assert_int_equal(do_put(feed.root, "f", "old"), 0);
    feed_install_copy();
    assert_int_equal(rewrite(&writer, "f", "half of it"), 0);
    redo_all(0);
    store_close(feed.replica);
    damage("half of it");
    const struct store_options options = {
        .dir = feed.dir, .incarnation = INCARNATION, .replica = true};
    assert_int_equal(store_open(&options, &feed.replica, why), 0);
    assert_int_equal(store_reveal(feed.replica, STORE_ANY_INO, &revealed), -EUCLEAN);
    assert_true(store_may_withhold(feed.replica));
    assert_string_equal(shown("f"), "old");
}

static int read_step(struct step step, uint64_t must_show)
{
    struct array steps = {0};
    struct store_result read;
    steps_add(&steps, &step);
    const struct command query = {
        .caller = root_user, .data = steps.data, .data_bytes = (uint32_t)steps.bytes};
    int status = store_read_transaction(feed.replica, &query, must_show, &read);
    buf_unref(read.output);
    array_free(&steps);
    return status;
}

static int get(const char *name, uint64_t must_show)
{
    return read_step((struct step){.kind = STEP_GET, .line = 1, .path = {name, strlen(name)}},
                     must_show);
}

static int list_names(uint64_t must_show)
{
    static const char options = STEP_NAMES;
    return read_step(
        (struct step){.kind = STEP_LIST, .line = 1, .path = {"/", 1}, .argument = {&options, 1}},
        must_show);
}

static void a_query_waits_only_for_rewrites_that_began_before_it(void **state)
{
    (void)state;
    struct sender writer = open_sender(MEMBER, 1);
    assert_int_equal(do_put(feed.root, "old", "value"), 0);
    assert_int_equal(do_put(feed.root, "other", "value"), 0);
    feed_install_copy();
    for (const char *const *name = (const char *[]){"old", "new", NULL}; *name; name++) {
        assert_int_equal(rewrite(&writer, *name, "half"), 0);
        uint64_t ino = result.attr.ino, begun = store_applied_index(store);
        redo_all(0);
        assert_int_equal(get(*name, begun), TRANSACTION_WITHHELD);
        assert_int_equal(list_names(begun), TRANSACTION_WITHHELD);
        assert_int_equal(get("other", begun), 0);
        assert_int_equal(get(*name, begun - 1), 0);
        assert_int_equal(list_names(begun - 1), 0);
        end(&writer, ino);
        assert_int_equal(rewrite(&writer, *name, "next"), 0);
        redo_all(0);
        assert_int_equal(get(*name, begun), 0);
        end(&writer, ino);
    }
}

/* ---- Random commands ---- */

/* Most concern the few names of the volume's root, and many the files that are marked. */
static void send_random(struct sender *sender)
{
    static const enum command_op ops[] = {COMMAND_CREATE, COMMAND_CREATE,     COMMAND_RENAME,
                                          COMMAND_RENAME, COMMAND_RENAME,     COMMAND_LINK,
                                          COMMAND_UNLINK, COMMAND_END_REWRITE};
    static const char *const names[] = {"p", "q", "r", "s", "a"};
    struct command c = random_command(sender);
    if (random_below(3)) {
        const char *name = names[random_below(5)], *new_name = names[random_below(5)];
        c = (struct command){.op = ops[random_below(8)],
                             .caller = root_user,
                             .parent = feed.root,
                             .new_parent = feed.root,
                             .name = name,
                             .name_bytes = 1,
                             .new_name = new_name,
                             .new_name_bytes = 1,
                             .ino = ino_of(feed.root, new_name),
                             .mode = 0666,
                             .owner = sender->session,
                             .ended = sender->claim,
                             .data = "value",
                             .data_bytes = random_below(3) * 2};
        if (c.op == COMMAND_CREATE)
            c.flags = COMMAND_TRUNCATE | COMMAND_WITH_DATA;
        if (c.op == COMMAND_CREATE && random_below(3))
            c.claim = ++sender->claim;
        if (c.op == COMMAND_RENAME && random_below(3) == 0)
            c.flags = COMMAND_EXCHANGE;
        c.ino = c.ino ? c.ino : feed.root;
    }
    send_as(sender, c);
}

/* No query may give a row. `m` is the member, ?1 the volume's root and ?2 its number. */
static void check_shown(bool has_own_marks)
{
#define ROOTED(column) "iif(" column "=?1, 1, " column ")"
#define UNMARKED       "(SELECT ino FROM m.inode WHERE mode>>28&0xffffffff=?2 AND NOT mode>>17&1)"
#define FIELDS         "uid, gid, size, ctime, version, head"
#define WITHOUT_PARTS  "mode&~(1<<60)" /* which no replica has */
#define MEMBER_INODES  "SELECT " ROOTED("ino") ", " WITHOUT_PARTS ", " FIELDS " FROM m.inode"
#define MEMBER_NAMES   "SELECT ino, " ROOTED("parent") ", name, cookie FROM m.dentry"
#define MEMBER_PLACES  "SELECT " ROOTED("parent") ", name, cookie FROM m.dentry"
    static const char *const queries[] = {
        "SELECT ino FROM main.inode WHERE mode>>17&1 AND ?1 AND ?2",
        MEMBER_INODES " WHERE ino IN " UNMARKED " EXCEPT SELECT ino, mode, " FIELDS
                      " FROM main.inode",
        "SELECT ino, n, hash FROM m.content WHERE live AND ino IN " UNMARKED
        " EXCEPT SELECT ino, n, hash FROM main.content WHERE live",
        MEMBER_NAMES " WHERE parent AND ino<>?1 AND ino IN " UNMARKED
                     " EXCEPT SELECT ino, parent, name, cookie FROM main.dentry",
        "SELECT parent, name, cookie FROM main.dentry EXCEPT " MEMBER_PLACES,
        "SELECT d.ino FROM main.dentry d LEFT JOIN main.inode i USING(ino)"
        " WHERE NOT ifnull(nlink, 0)",
        "SELECT ino FROM main.inode WHERE ino<>1 EXCEPT SELECT ino FROM m.inode"
        " EXCEPT SELECT ino FROM main.dentry",
    };
    char text[256];
    struct sql sql;
    assert_int_equal(store_save(store), 0);
    snprintf(text, sizeof(text), "%s/store.db", feed.dir);
    assert_int_equal(sql_open(&sql, text, SQLITE_OPEN_READONLY), 0);
    snprintf(text, sizeof(text), "ATTACH '%s/store.db' AS m", top);
    assert_int_equal(sql_exec(&sql, text), 0);
    for (size_t i = has_own_marks; i < sizeof(queries) / sizeof(queries[0]); i++) {
        sqlite3_stmt *s = NULL;
        assert_int_equal(sqlite3_prepare_v2(sql.db, queries[i], -1, &s, NULL), SQLITE_OK);
        sqlite3_bind_int64(s, 1, (int64_t)feed.root);
        sqlite3_bind_int64(s, 2, feed.volume);
        if (sqlite3_step(s) != SQLITE_DONE)
            fail_msg("at index %" PRIu64 ": %s gives %" PRIu64, store_applied_index(store),
                     queries[i], sql_u64(s, 0));
        sqlite3_finalize(s);
    }
    sql_close(&sql);
}

static void check_scrub(void)
{
    unsigned percent;
    int status = SCRUB_MORE;
    while (status == SCRUB_MORE)
        status = store_scrub_step(feed.replica, 1000, &percent);
    assert_int_equal(status, 0);
}

static void prepare_random(struct sender senders[2])
{
    random_seed(seed);
    random_remember(feed.root);
    for (const char *const *name = (const char *[]){"a", "b", "c", NULL}; *name; name++)
        random_remember(new_dir(feed.root, *name));
    senders[0] = open_sender(MEMBER, 1);
    senders[1] = open_sender(OTHER, 1);
    feed_install_copy();
}

/* A new session ends the rewrites of the old one. */
static void end_all(struct sender senders[2], uint64_t boot)
{
    senders[0] = open_sender(MEMBER, boot);
    senders[1] = open_sender(OTHER, boot);
}

static void only_marked_files_differ_from_the_volume(void **state)
{
    (void)state;
    struct sender senders[2];
    unsigned withholding = 0;
    prepare_random(senders);
    for (unsigned i = 1; i <= STEPS; i++) {
        unsigned round = (i - 1) / ROUND_STEPS;
        uint64_t self = round % 3 == 1 ? OTHER : 0;
        send_random(&senders[self ? random_below(5) == 0 : random_below(2)]);
        redo_all(self);
        if (self && random_below(8) == 0)
            reveal(ino_of(feed.root, "p"));
        check_shown(self);
        withholding += store_may_withhold(feed.replica);
        if (i % ROUND_STEPS)
            continue;
        check_scrub();
        if (round % 3 == 2) {
            reveal(STORE_ANY_INO);
            check_replica();
        }
        end_all(senders, i);
        redo_all(0);
        check_replica();
        check_scrub();
    }
    assert_in_range(withholding, STEPS / 2, STEPS);
}

/* Returns how many of its files are marked. */
static uint64_t redo_on_copy(uint64_t marks)
{
    for (struct buf *record; (record = feed_take_record()); buf_unref(record))
        assert_int_equal(store_redo_on_copy(feed.copy, &record, 1, 0, &marks), 0);
    feed_forget();
    return marks;
}

static void a_staged_copy_outlasts_its_own_marks(void **state)
{
    (void)state;
    static const atomic_bool never;
    struct sender senders[2];
    uint64_t index, term;
    prepare_random(senders);
    for (unsigned round = 2; round < 8; round++) {
        for (int i = 0; i < ROUND_STEPS; i++)
            send_random(&senders[0]);
        assert_int_equal(store_copy_volume(store, feed.volume, feed.copy, &never, &index), 0);
        feed_forget();
        uint64_t marks = volume_of(feed.root).marks;
        for (int i = 0; i < ROUND_STEPS; i++)
            send_random(&senders[1]);
        marks = redo_on_copy(marks);
        senders[0] = open_sender(MEMBER, round);
        assert_int_equal(redo_on_copy(marks), 0);
        assert_int_equal(store_install(feed.replica, feed.copy, &index, &term), 0);
        check_shown(false);
        senders[1] = open_sender(OTHER, round);
        redo_all(0);
        check_replica();
        check_scrub();
    }
}

/* The argument is another seed. */
int main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, feed_teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_end_that_rides_on_the_next_claim_shows_its_value),
        TEST(a_transaction_moves_a_new_file_on),
        TEST(what_is_withheld_of_a_file_is_bounded),
        TEST(a_file_costs_the_same_however_many_are_withheld),
        TEST(damaged_effects_fail_the_revealing),
        TEST(a_query_waits_only_for_rewrites_that_began_before_it),
        TEST(only_marked_files_differ_from_the_volume),
        TEST(a_staged_copy_outlasts_its_own_marks),
    };
    seed = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : seed;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
