/* SPDX-License-Identifier: MIT */
/* Files that go by themselves: what people ask for, and what the commands that do it take away. */
#include "harness.h"

#include <stdio.h>

#include "base/duration.h"
#include "store/apply/expiry.h"
#include "store/sqlite/sql.h"

#define ROOT  STORE_ROOT_INO
#define TTL   "user.raftfs.ttl"
#define LEASE "user.raftfs.lease"

static int setup(void **state)
{
    return harness_setup(state) || apply_config("members", 1);
}

static struct command attribute(enum command_op op, uint64_t ino, const char *name,
                                const char *value)
{
    return (struct command){.op = op,
                            .ino = ino,
                            .attribute = name,
                            .attribute_bytes = (uint32_t)strlen(name),
                            .data = value,
                            .data_bytes = (uint32_t)strlen(value)};
}

static int set_as(struct command_caller who, uint64_t ino, const char *name, const char *value)
{
    struct command set = attribute(COMMAND_SETXATTR, ino, name, value);
    set.caller = who;
    return apply(set);
}

static int set(uint64_t ino, const char *name, const char *value)
{
    return set_as(root_user, ino, name, value);
}

static void check_value(uint64_t ino, const char *name, const char *expected)
{
    struct buf *value = NULL;
    assert_int_equal(store_getxattr(store, ino, name, &value), expected ? 0 : -ENODATA);
    if (expected) {
        assert_int_equal(value->bytes, strlen(expected));
        assert_memory_equal(value->data, expected, value->bytes);
        buf_unref(value);
    }
}

static bool exists(uint64_t ino)
{
    struct store_attr attr;
    return store_getattr(store, ino, &attr) == 0;
}

/* As if all that is applied were older than any ttl. */
static uint64_t all(void *ctx, uint64_t seconds)
{
    (void)ctx;
    (void)seconds;
    return INT64_MAX;
}

static uint32_t find_now(struct store_expired *found, uint32_t room)
{
    uint32_t count;
    assert_int_equal(store_save(store), 0);
    assert_int_equal(
        store_find_expired(store, &(struct store_ages){.reached = all}, found, room, &count), 0);
    return count;
}

static void reclaim_all(void)
{
    assert_int_equal(store_save(store), 0);
    while (store_has_garbage(store))
        assert_int_equal(store_reclaim(store), 0);
}

/* Once all names are known. */
static uint32_t find(struct store_expired *found, uint32_t room)
{
    reclaim_all();
    return find_now(found, room);
}

static int expire(const struct store_expired *found)
{
    return apply(
        (struct command){.op = COMMAND_EXPIRE, .ino = found->ino, .if_version = found->changed});
}

/* ---- What people write ---- */

static void times_are_understood_as_people_write_them(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t seconds;
    } times[] = {{"30s", 30},
                 {"30", 30},
                 {"5m", 300},
                 {"2h", 7200},
                 {"1d", 86400},
                 {"1w", 604800},
                 {" 30 S\r\n", 30},
                 {"5M", 300},
                 {"007", 7},
                 {"", 0},
                 {" ", 0},
                 {"0", 0},
                 {"0s", 0},
                 {"-5s", 0},
                 {"1.5h", 0},
                 {"5x", 0},
                 {"5ss", 0},
                 {"s", 0},
                 {"soon", 0},
                 {"99999999999999999999", 0},
                 {"5200w", 5200 * 604800ull},
                 {"5300w", 0},
                 {"5 m 3 s", 0}};
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++)
        assert_int_equal(expiry_parse_ttl(times[i].text, strlen(times[i].text)), times[i].seconds);
    assert_int_equal(expiry_parse_ttl("30s", 4), 30); /* with its NUL, as some programs send it */
}

static void nonsense_is_refused_and_changes_nothing(void **state)
{
    (void)state;
    struct store_expired found;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(set(ino, TTL, "soon"), -EINVAL);
    assert_int_equal(set(ino, LEASE, "node1"), -EINVAL);
    assert_int_equal(set(ino, "user.raftfs.tll", "30s"), -EOPNOTSUPP);
    check_value(ino, TTL, NULL);
    assert_int_equal(find(&found, 1), 0);
    assert_int_equal(set(ino, TTL, "30s"), 0);
    assert_int_equal(set(ino, TTL, "never"), -EINVAL);
    check_value(ino, TTL, "30s");
    assert_int_equal(find(&found, 1), 1);
}

static void longer_spellings_wait_for_level_2(void **state)
{
    (void)state;
    struct store_expired found;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(store_level(store), 1);
    assert_int_equal(set(ino, TTL, "0.5min"), -EINVAL);
    assert_int_equal(apply_config("members", 2), 0);
    assert_int_equal(set(ino, TTL, "0min"), -EINVAL);
    assert_int_equal(set(ino, TTL, "5300 weeks"), -EINVAL);
    assert_int_equal(find(&found, 1), 0);
    assert_int_equal(set(ino, TTL, "0.5min"), 0);
    assert_int_equal(find(&found, 1), 1);
}

static void who_may_not_remove_a_file_lets_none_expire(void **state)
{
    (void)state;
    do_mkdir(ROOT, "closed", root_user, 0755);
    do_create(result.attr.ino, "f", root_user, 0666);
    uint64_t ino = result.attr.ino;
    assert_int_equal(set_as(alice, ino, "user.other", "1"), 0);
    assert_int_equal(set_as(alice, ino, TTL, "1s"), -EACCES);
    assert_int_equal(set_as(alice, ino, LEASE, ""), -EACCES);
    do_mkdir(ROOT, "open", root_user, 0777);
    do_create(result.attr.ino, "f", alice, 0644);
    assert_int_equal(set_as(alice, result.attr.ino, TTL, "1s"), 0);
}

/* ---- The end ---- */

static void a_file_goes_with_all_its_names(void **state)
{
    (void)state;
    struct store_expired found[2];
    do_put(ROOT, "f", "content");
    uint64_t ino = result.attr.ino;
    do_mkdir(ROOT, "d", root_user, 0755);
    uint64_t dir = result.attr.ino;
    struct command link = {
        .op = COMMAND_LINK, .ino = ino, .parent = dir, .name = "g", .name_bytes = 1};
    assert_int_equal(apply(link), 0);
    assert_int_equal(set(ino, TTL, "30s"), 0);
    assert_int_equal(find(found, 2), 1);
    int64_t before_ns = attr_of(dir).mtime_ns;
    assert_int_equal(expire(found), 0);
    assert_false(exists(ino));
    assert_int_equal(ino_of(ROOT, "f"), 0);
    assert_int_equal(ino_of(dir, "g"), 0);
    assert_true(attr_of(dir).mtime_ns > before_ns);
    assert_int_equal(do_rmdir(ROOT, "d", root_user), 0);
    assert_int_equal(find(found, 2), 0);
    assert_int_equal(expire(found), 0); /* once more */
    check_fingerprint();
}

/* ---- From inodes to names ---- */

/* The number that a query gives. */
static int64_t number(const char *query)
{
    char path[128];
    struct sql sql;
    sqlite3_stmt *s = NULL;
    snprintf(path, sizeof(path), "%s/store.db", top);
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READONLY), 0);
    assert_int_equal(sqlite3_prepare_v2(sql.db, query, -1, &s, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    int64_t found = sqlite3_column_int64(s, 0);
    sqlite3_finalize(s);
    sql_close(&sql);
    return found;
}

static void check_all_names_are_known(void)
{
    assert_int_equal(number("SELECT parent FROM names WHERE ino=0"), INT64_MAX);
    assert_int_equal(number("SELECT count(*) FROM (SELECT ino, parent, name FROM names "
                            "WHERE ino>0 EXCEPT SELECT ino, parent, name FROM dentry)"),
                     0);
    assert_int_equal(number("SELECT count(*) FROM (SELECT ino, parent, name FROM dentry "
                            "EXCEPT SELECT ino, parent, name FROM names)"),
                     0);
}

static const char *numbered(int i)
{
    static char name[2][16];
    static int last;
    last = !last;
    snprintf(name[last], sizeof(name[last]), "%04d", i);
    return name[last];
}

/* Before and behind what was reached. */
static void change_names(int from)
{
    assert_int_equal(do_unlink(ROOT, numbered(from), root_user), 0);
    assert_int_equal(do_unlink(ROOT, numbered(from + 2400), root_user), 0);
    assert_int_equal(do_rename(ROOT, numbered(from + 1), ROOT, numbered(from + 3000), 0, root_user),
                     0);
    assert_int_equal(do_rename(ROOT, numbered(from + 2401), ROOT, numbered(from), 0, root_user), 0);
}

/* They are added in pieces of 1000. A file may expire meanwhile: the leader's table may be full. */
static void names_are_known_once_files_expire(void **state)
{
    (void)state;
    enum { NAMES = 2500 };
    int pieces = 0;
    struct store_expired found;
    for (int i = 0; i < NAMES; i++)
        do_put(ROOT, numbered(i), "");
    reclaim_all();
    assert_int_equal(number("SELECT count(*) FROM names"), 0);
    do {
        do_put(ROOT, "f", "");
        uint64_t ino = result.attr.ino;
        assert_int_equal(set(ino, TTL, "30s"), 0);
        assert_int_equal(find_now(&found, 1), 0);
        found = (struct store_expired){ino, (uint64_t)number("SELECT changed FROM expiry")};
        assert_int_equal(expire(&found), 0);
        assert_false(exists(ino));
        change_names(10 * pieces);
        if (pieces++ == 1)
            harness_reopen();
        assert_int_equal(store_reclaim(store), 0);
    } while (number("SELECT parent FROM names WHERE ino=0") != INT64_MAX);
    assert_true(pieces > 2);
    change_names(10 * pieces);
    check_fingerprint();
    check_all_names_are_known();
}

static void any_later_change_keeps_a_file(void **state)
{
    (void)state;
    struct store_expired found;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(set(ino, TTL, "30s"), 0);
    const struct command changes[] = {
        {.op = COMMAND_WRITE, .ino = ino, .data = "x", .data_bytes = 1},
        {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MTIME_NOW | COMMAND_SET_ATIME_NOW},
        {.op = COMMAND_LINK, .ino = ino, .parent = ROOT, .name = "g", .name_bytes = 1},
        {.op = COMMAND_UNLINK, .parent = ROOT, .name = "g", .name_bytes = 1},
        {.op = COMMAND_RENAME,
         .parent = ROOT,
         .name = "f",
         .name_bytes = 1,
         .new_parent = ROOT,
         .new_name = "h",
         .new_name_bytes = 1},
        attribute(COMMAND_SETXATTR, ino, TTL, "30s"),
        attribute(COMMAND_SETXATTR, ino, "user.other", "1"),
    };
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        assert_int_equal(find(&found, 1), 1);
        assert_int_equal(apply(changes[i]), 0);
        assert_int_equal(expire(&found), 0);
        assert_true(exists(ino));
    }
    assert_int_equal(find(&found, 1), 1);
    assert_int_equal(apply(attribute(COMMAND_REMOVEXATTR, ino, TTL, "")), 0);
    assert_int_equal(expire(&found), 0);
    assert_true(exists(ino));
    assert_int_equal(find(&found, 1), 0);
    check_fingerprint();
}

static void a_directory_hands_its_ttl_down_and_stays(void **state)
{
    (void)state;
    struct store_expired found[4];
    do_mkdir(ROOT, "d", root_user, 0755);
    uint64_t dir = result.attr.ino;
    do_put(dir, "before", "");
    uint64_t before = result.attr.ino;
    assert_int_equal(set(dir, TTL, "5m"), 0);
    do_mkdir(dir, "sub", root_user, 0755);
    uint64_t sub = result.attr.ino;
    do_put(sub, "f", "");
    uint64_t ino = result.attr.ino;
    check_value(sub, TTL, "5m");
    check_value(ino, TTL, "5m");
    check_value(before, TTL, NULL);
    harness_reopen();
    assert_int_equal(find(found, 4), 1);
    assert_int_equal(found[0].ino, ino);
    assert_int_equal(expire(found), 0);
    assert_false(exists(ino));
    assert_true(exists(sub) && exists(dir) && exists(before));
    check_fingerprint();
}

static void what_is_due_is_found_in_pieces(void **state)
{
    (void)state;
    enum { FILES = 10, ROOM = 4 };
    struct store_expired found[ROOM];
    for (int i = 0; i < FILES; i++) {
        const char name[] = {(char)('a' + i), '\0'}, ttl[] = {(char)('1' + i % 3), 's', '\0'};
        do_put(ROOT, name, "");
        assert_int_equal(set(result.attr.ino, TTL, ttl), 0);
    }
    uint32_t count, gone = 0;
    while ((count = find(found, ROOM)) > 0)
        for (uint32_t i = 0; i < count; i++, gone++)
            assert_int_equal(expire(&found[i]), 0);
    assert_int_equal(gone, FILES);
}

/* ---- Leases ---- */

static uint64_t other_session;
static uint64_t next_seq;

static void open_other_session(uint64_t boot)
{
    apply_as_is(
        &(struct command){.op = COMMAND_SESSION, .incarnation = INCARNATION + 1, .boot = boot});
    other_session = result.session;
    next_seq = 1;
}

static int apply_there(struct command c)
{
    c.session = other_session;
    c.seq = c.lowest_awaited = next_seq++;
    return apply_as_is(&c);
}

static uint64_t create_there(uint64_t dir, const char *name)
{
    struct command create = {.op = COMMAND_CREATE,
                             .parent = dir,
                             .name = name,
                             .name_bytes = (uint8_t)strlen(name),
                             .ino = (other_session << 32) + next_seq};
    assert_int_equal(apply_there(create), 0);
    return result.attr.ino;
}

static uint64_t leased_directory(void)
{
    do_mkdir(ROOT, "services", root_user, 0777);
    uint64_t dir = result.attr.ino;
    assert_int_equal(set(dir, LEASE, ""), 0);
    return dir;
}

static int end_lease(uint64_t number)
{
    return apply(
        (struct command){.op = COMMAND_END_LEASE, .owner = other_session, .ended = number});
}

static uint32_t count_holders(void)
{
    uint32_t count;
    struct store_holder holders[4];
    assert_int_equal(store_save(store), 0);
    assert_int_equal(store_lock_holders(store, holders, 4, &count), 0);
    return count;
}

static void a_file_goes_with_the_node_that_made_it(void **state)
{
    (void)state;
    open_other_session(1);
    uint64_t dir = leased_directory();
    do_put(dir, "here", "");
    uint64_t here = result.attr.ino, there = create_there(dir, "there");
    assert_int_equal(count_holders(), 2);
    assert_int_equal(end_lease(1), 0);
    assert_int_equal(result.ended_session, other_session);
    assert_int_equal(count_holders(), 1);
    assert_true(exists(here) && !exists(there) && exists(dir));

    uint64_t again = create_there(dir, "there");
    assert_int_equal(end_lease(1), 0); /* the one before */
    assert_true(exists(again));
    open_other_session(2);
    assert_true(exists(here) && !exists(again));
    check_fingerprint();
}

/* What is changed before it goes is of the node that has changed it, here after a restart. */
static void many_files_of_a_node_go_in_parts(void **state)
{
    (void)state;
    enum { MORE = 3 };
    struct store_expired found[MORE + 1];
    open_other_session(1);
    uint64_t dir = leased_directory();
    for (int i = 0; i < EXPIRY_AT_ONCE + MORE; i++)
        create_there(dir, numbered(i));
    assert_int_equal(find(found, MORE + 1), 0);
    open_other_session(2);
    assert_int_equal(find(found, MORE + 1), MORE);
    struct command touch = {
        .op = COMMAND_SETATTR, .ino = found[0].ino, .set = COMMAND_SET_MTIME_NOW};
    assert_int_equal(apply_there(touch), 0);
    for (int i = 0; i < MORE; i++) {
        assert_int_equal(expire(&found[i]), 0);
        assert_true(exists(found[i].ino) == (i == 0));
    }
    assert_int_equal(find(found, MORE + 1), 0);
    open_other_session(3);
    assert_false(exists(found[0].ino));
    check_fingerprint();
}

static void who_sets_a_lease_holds_it(void **state)
{
    (void)state;
    open_other_session(1);
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(set(ino, LEASE, ""), 0);
    assert_int_equal(apply_there(attribute(COMMAND_SETXATTR, ino, LEASE, "")), 0);
    assert_int_equal(set(ino, TTL, "30s"), 0); /* leaves it as it is */
    open_other_session(2);
    assert_false(exists(ino));
    check_fingerprint();
}

/* The text is stored, and parsed again for each file that inherits it. */
static void every_spelling_of_level_1_keeps_its_meaning(void **state)
{
    (void)state;
    static const char letters[] = {' ', '\0', '\n', '0', '7', '.', 's', 'M', 'h', 'D', 'w'};
    const unsigned count = sizeof(letters);
    unsigned valid = 0;
    for (unsigned n = 0; n < count * count * count * count * count; n++) {
        char text[5];
        uint64_t ms;
        for (unsigned i = 0, rest = n; i < sizeof(text); i++, rest /= count)
            text[i] = letters[rest % count];
        uint64_t seconds = expiry_parse_ttl(text, sizeof(text));
        if (seconds == 0)
            continue;
        valid++;
        assert_true(duration_parse(text, sizeof(text), &ms));
        assert_int_equal(ms, seconds * 1000);
    }
    assert_true(valid > 1000);
}

/* ---- On whose authority ---- */

static uint64_t make_dir(uint64_t parent, const char *name, struct command_caller who,
                         unsigned mode)
{
    assert_int_equal(do_mkdir(parent, name, who, mode), 0);
    return result.attr.ino;
}

static uint64_t make_file(uint64_t parent, const char *name, struct command_caller who)
{
    assert_int_equal(do_create(parent, name, who, 0666), 0);
    return result.attr.ino;
}

static void set_mode(uint64_t ino, unsigned mode)
{
    struct command c = {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MODE, .mode = mode};
    assert_int_equal(apply(c), 0);
}

static void expire_all(void)
{
    struct store_expired found;
    for (int i = 0; find(&found, 1); i++) {
        assert_true(i < 100);
        assert_int_equal(expire(&found), 0);
    }
}

static void end_first_lease(void)
{
    assert_int_equal(apply((struct command){.op = COMMAND_END_LEASE, .owner = 1, .ended = 1}), 0);
}

/* Alice sets the attribute on a shared directory, in which Bob works. */
static void check_authority(const char *name, const char *value, void (*fall_due)(void))
{
    assert_int_equal(apply_config("members", 2), 0);
    uint64_t shared = make_dir(ROOT, "shared", root_user, 0777);
    assert_int_equal(set_as(alice, shared, name, value), 0);
    uint64_t closed = make_dir(shared, "closed", bob, 0700);
    uint64_t closed_later = make_dir(shared, "closed later", bob, 0777);
    uint64_t opened_later = make_dir(shared, "opened later", bob, 0700);
    const uint64_t stay[] = {
        make_file(closed, "f", bob),
        make_file(make_dir(closed, "open within", bob, 0777), "f", bob),
        make_file(make_dir(shared, "read-only", bob, 0755), "f", bob),
        make_file(make_dir(shared, "sticky", bob, 01777), "f", bob),
        make_file(closed_later, "f", bob),
        make_file(shared, "moved", bob),
        make_file(shared, "linked", bob),
    };
    const uint64_t go[] = {make_file(shared, "f", bob), make_file(opened_later, "f", bob),
                           make_file(closed_later, "her own", alice)};
    set_mode(closed_later, 0700);
    set_mode(opened_later, 0777);
    assert_int_equal(do_rename(shared, "moved", closed, "moved", 0, bob), 0);
    struct command link = {.op = COMMAND_LINK,
                           .caller = bob,
                           .ino = stay[6],
                           .parent = closed,
                           .name = "l",
                           .name_bytes = 1};
    assert_int_equal(apply(link), 0);
    fall_due();
    for (size_t i = 0; i < sizeof(go) / sizeof(go[0]); i++)
        assert_false(exists(go[i]));
    for (size_t i = 0; i < sizeof(stay) / sizeof(stay[0]); i++) {
        assert_false(attr_of(stay[i]).has_xattrs);
        check_value(stay[i], name, NULL);
    }
    check_fingerprint();
}

static void a_ttl_deletes_only_what_its_setter_could(void **state)
{
    (void)state;
    check_authority(TTL, "1s", expire_all);
}

static void a_lease_deletes_only_what_its_setter_could(void **state)
{
    (void)state;
    check_authority(LEASE, "", end_first_lease);
}

static void the_last_setter_counts_and_is_hidden(void **state)
{
    (void)state;
    struct buf *names;
    assert_int_equal(apply_config("members", 2), 0);
    uint64_t shared = make_dir(ROOT, "shared", root_user, 0777);
    assert_int_equal(set_as(alice, shared, TTL, "1s"), 0);
    check_value(shared, "raftfs.setter." TTL, NULL);
    assert_int_equal(set(shared, "raftfs.setter." TTL, ""), -EOPNOTSUPP);
    assert_int_equal(store_listxattr(store, shared, true, &names), 0);
    assert_int_equal(names->bytes, sizeof(TTL));
    buf_unref(names);
    assert_int_equal(set(shared, TTL, "1s"), 0);
    uint64_t file = make_file(make_dir(shared, "closed", bob, 0700), "f", bob);
    expire_all();
    assert_false(exists(file));
    assert_int_equal(set_as(alice, shared, TTL, "1s"), 0);
    assert_int_equal(apply(attribute(COMMAND_REMOVEXATTR, shared, TTL, "")), 0);
    assert_false(attr_of(shared).has_xattrs);
}

/* As in a container that has only this directory. */
static void a_setter_need_not_reach_its_directory_from_the_root(void **state)
{
    (void)state;
    assert_int_equal(apply_config("members", 2), 0);
    uint64_t volume = make_dir(make_dir(ROOT, "closed", root_user, 0700), "v", root_user, 0777);
    assert_int_equal(set_as(alice, volume, TTL, "1s"), 0);
    uint64_t file = make_file(volume, "f", bob);
    expire_all();
    assert_false(exists(file));
}

/* A member of the earlier release applies the same entries. */
static void no_setter_is_recorded_at_level_1(void **state)
{
    (void)state;
    uint64_t shared = make_dir(ROOT, "shared", root_user, 0777);
    assert_int_equal(set_as(alice, shared, TTL, "1s"), 0);
    uint64_t file = make_file(make_dir(shared, "closed", bob, 0700), "f", bob);
    expire_all();
    assert_false(exists(file));
    assert_int_equal(command_refusal(COMMAND_TICK, 1), -EOPNOTSUPP);
}

/* ---- Elapsed time ---- */

static const struct store_elapsed *read_elapsed(void)
{
    static struct store_elapsed elapsed;
    assert_int_equal(store_save(store), 0);
    assert_int_equal(store_read_elapsed(store, &elapsed), 0);
    return &elapsed;
}

static uint64_t tick(uint64_t after, uint64_t us)
{
    assert_int_equal(apply((struct command){.op = COMMAND_TICK, .if_version = after, .size = us}),
                     0);
    return store_applied_index(store);
}

static void ticks_count_no_time_twice_and_stay_few(void **state)
{
    (void)state;
    enum { TICKS = 2000, STEP_US = 1000 };
    assert_int_equal(apply_config("members", 2), 0);
    assert_int_equal(set(make_file(ROOT, "f", root_user), TTL, "30s"), 0);
    uint64_t first = tick(0, 0), last = tick(first, STEP_US);
    tick(first, STEP_US); /* of a deposed leader */
    tick(last, UINT64_MAX);
    for (int i = 1; i < TICKS; i++)
        last = tick(last, STEP_US);
    harness_reopen();
    const struct store_elapsed *e = read_elapsed();
    assert_int_equal(e->shortest_ttl_s, 30);
    assert_int_equal(e->ticks[0].elapsed_us, TICKS * STEP_US);
    assert_int_equal(e->ticks[e->count - 1].index, first);
    assert_in_range(e->count, 16, 200);
    for (uint32_t i = 1; i < e->count; i++)
        assert_in_range(e->ticks[i - 1].elapsed_us - e->ticks[i].elapsed_us, STEP_US,
                        STEP_US + (TICKS * STEP_US - e->ticks[i - 1].elapsed_us) / 16);
    check_fingerprint();
}

/* ---- Cost ---- */

static uint64_t never(void *ctx, uint64_t seconds)
{
    (void)ctx;
    (void)seconds;
    return 0;
}

/* Adds files, with a TTL and ephemeral ones, and returns what the leader's idle queries cost. */
static uint64_t idle_steps_with(const uint64_t dirs[2], int first, int end)
{
    struct store_expired found;
    struct store_holder holder;
    uint32_t count;
    uint64_t before = 0;
    char name[16];
    for (int i = first; i < end; i++) {
        snprintf(name, sizeof(name), "%d", i);
        make_file(dirs[i % 2], name, root_user);
    }
    reclaim_all();
    for (int round = 0; round < 2; round++) { /* the first one prepares statements */
        before = harness_steps();
        read_elapsed();
        assert_int_equal(store_lock_holders(store, &holder, 1, &count), 0);
        assert_int_equal(
            store_find_expired(store, &(struct store_ages){.reached = never}, &found, 1, &count),
            0);
        assert_int_equal(count, 0);
    }
    return harness_steps() - before;
}

static void looking_for_due_files_costs_the_same_for_many(void **state)
{
    (void)state;
    harness_count_steps();
    const uint64_t dirs[] = {make_dir(ROOT, "a", root_user, 0755),
                             make_dir(ROOT, "b", root_user, 0755)};
    assert_int_equal(set(dirs[0], TTL, "1h"), 0);
    assert_int_equal(set(dirs[1], LEASE, ""), 0);
    uint64_t few = idle_steps_with(dirs, 0, 10), many = idle_steps_with(dirs, 10, 1000);
    print_message("steps: %ju for 10 files, %ju for 1000\n", (uintmax_t)few, (uintmax_t)many);
    assert_in_range(many, 1, few);
}

static void before_level_1_there_is_none(void **state)
{
    (void)state;
    assert_int_equal(command_refusal(COMMAND_SETXATTR, 0), -EOPNOTSUPP);
    assert_int_equal(command_refusal(COMMAND_EXPIRE, 0), -EOPNOTSUPP);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
        TEST(times_are_understood_as_people_write_them),
        TEST(nonsense_is_refused_and_changes_nothing),
        TEST(who_may_not_remove_a_file_lets_none_expire),
        TEST(a_file_goes_with_all_its_names),
        TEST(names_are_known_once_files_expire),
        TEST(any_later_change_keeps_a_file),
        TEST(a_directory_hands_its_ttl_down_and_stays),
        TEST(what_is_due_is_found_in_pieces),
        TEST(a_file_goes_with_the_node_that_made_it),
        TEST(many_files_of_a_node_go_in_parts),
        TEST(who_sets_a_lease_holds_it),
        TEST(longer_spellings_wait_for_level_2),
        TEST(every_spelling_of_level_1_keeps_its_meaning),
        TEST(a_ttl_deletes_only_what_its_setter_could),
        TEST(a_lease_deletes_only_what_its_setter_could),
        TEST(the_last_setter_counts_and_is_hidden),
        TEST(a_setter_need_not_reach_its_directory_from_the_root),
        TEST(no_setter_is_recorded_at_level_1),
        TEST(ticks_count_no_time_twice_and_stay_few),
        TEST(looking_for_due_files_costs_the_same_for_many),
        TEST(before_level_1_there_is_none),
    };
    return cmocka_run_group_tests_name("expiry", tests, NULL, NULL);
}
