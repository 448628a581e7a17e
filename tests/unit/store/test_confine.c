/* SPDX-License-Identifier: MIT */
/* A client's commands, honest or not, change nothing outside its volume. */
#include "feed_fixture.h"

#include <inttypes.h>
#include <stdio.h>

#include "store/apply/acl.h"
#include "store/apply/confine.h"
#include "store/apply/expiry.h"
#include "store/apply/expiry_authority.h"
#include "store/apply/operations.h"
#include "store/locks/tombstones.h"
#include "store/tables/lock.h"
#include "store/tables/xattrs.h"
#include "store/transaction/steps.h"

#define NAMED(text)     .name = (text), .name_bytes = (uint8_t)strlen(text)
#define DATA(text)      .data = (text), .data_bytes = (uint32_t)strlen(text)
#define ATTRIBUTE(text) .attribute = (text), .attribute_bytes = (uint32_t)strlen(text)
#define CLIENT(...)     send_as(&client, (struct command){__VA_ARGS__})
#define MEMBER(...)     send_as(&member, (struct command){__VA_ARGS__})

static struct sender client, member;
static uint64_t outside; /* a file */

static int setup(void **state)
{
    if (feed_setup(state) || do_put(ROOT, "outside", "SECRET"))
        return -1;
    outside = result.attr.ino;
    client = open_sender(feed.credential, 5);
    member = open_sender(6, 1);
    return 0;
}

static int open_session(uint64_t credential, uint64_t boot)
{
    return apply_as_is(
        &(struct command){.op = COMMAND_SESSION, .incarnation = credential, .boot = boot});
}

static int run_step(enum step_kind kind, const char *path, const char *argument)
{
    struct array steps = {0};
    steps_add(&steps, &(struct step){kind, 1, .path = {path, strlen(path)},
                                     .argument = {argument, strlen(argument)}});
    int status =
        CLIENT(.op = COMMAND_TRANSACTION, .data = steps.data, .data_bytes = (uint32_t)steps.bytes);
    array_free(&steps);
    return status;
}

static int lock(struct sender *sender, enum command_op op, uint64_t ino)
{
    uint32_t waits = op == COMMAND_AWAIT_LOCK ? COMMAND_LOCK_WAITS : 0;
    return send_as(sender,
                   (struct command){.op = op,
                                    .ino = ino,
                                    .ticket = 1,
                                    .mode = COMMAND_LOCK_WHOLE | COMMAND_LOCK_EXCLUSIVE | waits});
}

static uint64_t new_file(uint64_t parent, const char *name, uint32_t mode)
{
    assert_int_equal(do_create(parent, name, root_user, mode), 0);
    return result.attr.ino;
}

static bool any_member(const struct store_entry *entry, uint64_t incarnation)
{
    (void)entry;
    return !store_is_credential(incarnation);
}

static void count_boot(void *count, const struct store_boot_id *start)
{
    *(int *)count += store_is_credential(start->incarnation);
}

static void only_a_credential_that_writes_has_a_session(void **state)
{
    (void)state;
    int boots = 0;
    assert_int_equal(add_credential("reader", feed.root, false), 0);
    assert_int_equal(open_session(credential_id("reader"), 1), -EPERM);
    assert_int_equal(open_session(STORE_CREDENTIAL_TAG, 1), -EPERM);
    assert_int_equal(open_session(feed.credential, 4), -ESTALE);
    assert_int_equal(result.offset, 5);
    assert_int_equal(open_sender(feed.credential, 5).session, client.session);
    assert_int_equal(store_boot_ids(store, count_boot, &boots), 0);
    assert_int_equal(boots, 0);

    const struct store_entry config = {.index = store_applied_index(store) + 1,
                                       .term = 1,
                                       .kind = STORE_ENTRY_CONFIG,
                                       .data = "members",
                                       .bytes = 7,
                                       .has_member = any_member};
    assert_int_equal(store_apply(store, &config, 1, &result), 0);
    for (int i = 0; i < 2 * STORE_CREDENTIAL_RESULTS; i++)
        assert_int_equal(
            apply_as_is(&(struct command){
                .op = COMMAND_RENEW, .ino = ROOT, .session = client.session, .seq = ++client.seq}),
            0);
    assert_int_equal(store_save(store), 0);
    assert_int_equal(
        ask_store(top, "SELECT count(*) FROM result WHERE session=%" PRIu64, client.session),
        STORE_CREDENTIAL_RESULTS);
    assert_int_equal(remove_credential("web1"), 0);
    assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = ROOT, NAMED("dir")), -EROFS);
    assert_int_equal(open_session(feed.credential, 6), -EPERM);
}

/* The holder may still be running, if it is partitioned. */
static void locks_outlast_the_session_by_a_lease(void **state)
{
    (void)state;
    uint64_t file = new_file(feed.root, "file", 0644);
    for (int revokes = 0; revokes < 2; revokes++) {
        uint64_t session = client.session;
        assert_int_equal(lock(&client, COMMAND_LOCK, file), 0);
        if (revokes)
            assert_int_equal(remove_credential("web1"), 0);
        else
            client = open_sender(feed.credential, 6);
        assert_int_equal(lock(&member, COMMAND_LOCK, file), -EAGAIN);
        assert_int_equal(MEMBER(.op = COMMAND_END_LEASE, .owner = session, .ended = 1), 0);
        assert_int_equal(lock(&member, COMMAND_LOCK, file), 0);
        assert_int_equal(lock(&member, COMMAND_UNLOCK, file), 0);
    }
}

/* The first result was lost with its connection, and so was the news of the lease's end. */
static void a_lost_lock_is_not_granted_again(void **state)
{
    (void)state;
    uint64_t file = new_file(feed.root, "file", 0644);
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, file), 0);
    client.seq--;
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, file), 0);
    assert_int_equal(MEMBER(.op = COMMAND_END_LEASE, .owner = client.session, .ended = 1), 0);
    client.seq--;
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, file), -EOWNERDEAD);
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, file), 0);
}

static uint64_t lapse_client(void)
{
    assert_int_equal(
        MEMBER(.op = COMMAND_LAPSE, .owner = client.session, .ended = 1, .mtime_ns = INT64_MAX), 0);
    return result.ended_lease;
}

static void a_lapse_ends_with_the_session_and_has_bounded_rows(void **state)
{
    (void)state;
    uint64_t dir = feed.root;
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, new_file(dir, "file", 0644)), 0);
    assert_int_equal(CLIENT(.op = COMMAND_LAPSE, .owner = client.session, .ended = 1), -EPERM);
    assert_int_equal(lapse_client(), STORE_LAPSED);
    client = open_sender(feed.credential, 6);
    check_fingerprint();
    assert_int_equal(ask_store(top, "SELECT count(*) FROM lock"), 0);
    harness_count_steps(); /* which saves the checks after each command */
    for (int depth = 0; depth < 4096; depth++, dir = result.attr.ino)
        assert_int_equal(do_mkdir(dir, "d", root_user, 0755), 0);
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, new_file(dir, "file", 0644)), 0);
    assert_int_equal(lapse_client(), STORE_LAPSED);
    assert_int_equal(store_save(store), 0);
    assert_int_equal(ask_store(top, "SELECT count(*) FROM lock"), 3); /* with two notes */
    assert_int_equal(CLIENT(.op = COMMAND_UNLOCK, .lease = 1), 0);
}

static void a_restarted_client_takes_its_ephemeral_file_over(void **state)
{
    (void)state;
    uint64_t first = client.session;
    assert_int_equal(CLIENT(.op = COMMAND_SETXATTR, .ino = ROOT, ATTRIBUTE(EXPIRY_LEASE)), 0);
    assert_int_equal(run_step(STEP_PUT, "renewed", "1"), 0);
    assert_int_equal(run_step(STEP_PUT, "left", "1"), 0);
    client = open_sender(feed.credential, 6);
    assert_int_equal(run_step(STEP_PUT, "renewed", "2"), 0);
    assert_int_equal(MEMBER(.op = COMMAND_END_LEASE, .owner = first, .ended = 1), 0);
    assert_int_equal(ino_of(feed.root, "left"), 0);
    assert_string_equal(content_of(ino_of(feed.root, "renewed")), "2");
}

/* The leader reads all leases once a second. */
static void restarts_leave_no_leases_behind(void **state)
{
    (void)state;
    assert_int_equal(CLIENT(.op = COMMAND_SETXATTR, .ino = ROOT, ATTRIBUTE(EXPIRY_LEASE)), 0);
    for (uint64_t boot = 6; boot < 16; boot++) {
        client = open_sender(feed.credential, boot);
        assert_int_equal(run_step(STEP_PUT, "taken-over", "v"), 0);
    }
    assert_int_equal(remove_credential("web1"), 0);
    assert_int_equal(MEMBER(.op = COMMAND_END_LEASE, .owner = client.session, .ended = 1), 0);
    check_fingerprint();
    assert_int_equal(ask_store(top, "SELECT count(*) FROM lease"), 0);
}

static void its_root_is_the_volume(void **state)
{
    (void)state;
    assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = ROOT, NAMED("dir"), .mode = 0755), 0);
    assert_int_equal(ino_of(feed.root, "dir"), result.attr.ino);
    for (int sent = 0; sent < 2; sent++) {
        client.seq -= sent;
        assert_int_equal(
            CLIENT(.op = COMMAND_SETATTR, .ino = ROOT, .set = COMMAND_SET_MODE, .mode = 02750), 0);
        assert_int_equal(result.replayed, sent);
        assert_int_equal(result.attr.ino, ROOT);
    }
    assert_int_equal(attr_of(feed.root).mode, S_IFDIR | 02750);
    assert_int_equal(attr_of(ROOT).mode, S_IFDIR | 0755);
    assert_int_equal(run_step(STEP_GET, "outside", ""), 0);
    assert_memory_equal(result.output->data, "absent outside\n", result.output->bytes);
    buf_unref(result.output);

    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = outside, DATA("mine")), -ESTALE);
    assert_int_equal(CLIENT(.op = COMMAND_LINK, .ino = outside, .parent = ROOT, NAMED("l")),
                     -ESTALE);
    assert_int_equal(CLIENT(.op = COMMAND_SET_VOLUME, .ino = ROOT, .size = 5), -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_REMOVE_CREDENTIAL, NAMED("web1")), -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_END_LEASE, .owner = member.session, .ended = 1), -EPERM);
}

static int rename_as_client(uint64_t from, const char *name, uint64_t to)
{
    return CLIENT(.op = COMMAND_RENAME, .parent = from, NAMED(name), .new_parent = to,
                  .new_name = "new", .new_name_bytes = 3);
}

/* Later checks refuse some of these too, but their errno would tell that the inode exists. */
static void a_foreign_inode_is_like_a_missing_one(void **state)
{
    (void)state;
    const uint64_t own = new_file(feed.root, "own", 0644), missing = member.session << 32 | 99;
    const uint64_t foreign[] = {new_dir(ROOT, "dir"), new_volume("other", 1000, 10), outside};
    new_file(foreign[0], "f", 0644);
    new_file(foreign[1], "f", 0644);
    for (size_t i = 0; i <= 3; i++) {
        const uint64_t ino = i < 3 ? foreign[i] : missing;
        assert_int_equal(rename_as_client(ROOT, "own", ino), -ESTALE);
        assert_int_equal(rename_as_client(ino, "f", ROOT), -ESTALE);
        assert_int_equal(CLIENT(.op = COMMAND_LINK, .ino = own, .parent = ino, NAMED("l")),
                         -ESTALE);
        assert_int_equal(CLIENT(.op = COMMAND_LINK, .ino = ino, .parent = ROOT, NAMED("l")),
                         -ESTALE);
        assert_int_equal(CLIENT(.op = COMMAND_CREATE, .parent = ino, NAMED("f")), -ESTALE);
        assert_int_equal(CLIENT(.op = COMMAND_UNLINK, .parent = ino, NAMED("f")), -ESTALE);
        assert_int_equal(CLIENT(.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MODE),
                         -ESTALE);
        assert_int_equal(lock(&client, COMMAND_LOCK, ino), -ESTALE);
    }
    assert_int_equal(rename_as_client(ROOT, "own", ROOT), 0);
    assert_int_equal(ino_of(feed.root, "new"), own);
}

static void it_lays_no_trap(void **state)
{
    (void)state;
    const char *const refused[] = {"/etc", "..", "../x", "a/../../x", "a/.."};
    const char *const allowed[] = {"a", "a/b", "..a", "a..", "...", "./a"};
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        assert_int_equal(
            CLIENT(.op = COMMAND_SYMLINK, .parent = ROOT, NAMED("l"), DATA(refused[i])), -EPERM);
        assert_int_equal(run_step(STEP_SYMLINK, "l", refused[i]), -EPERM);
    }
    for (size_t i = 0; i < sizeof(allowed) / sizeof(allowed[0]); i++) {
        assert_int_equal(run_step(STEP_SYMLINK, "l", allowed[i]), 0);
        assert_int_equal(run_step(STEP_DELETE, "l", ""), 0);
    }
    assert_int_equal(
        MEMBER(.op = COMMAND_SET_VOLUME, .ino = feed.root, .mode = COMMAND_SYMLINKS_ANY), 0);
    assert_int_equal(do_volume(COMMAND_SET_VOLUME, feed.root, 1000, 0), 0);
    assert_int_equal(run_step(STEP_SYMLINK, "l", "/etc"), 0);

    assert_int_equal(CLIENT(.op = COMMAND_CREATE, .parent = ROOT, NAMED("f"), .mode = 04755),
                     -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_TMPFILE, .parent = ROOT, .mode = 02755), -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_MKNOD, .parent = ROOT, NAMED("f"), .mode = S_IFBLK),
                     -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_MKNOD, .parent = ROOT, NAMED("f"), .mode = S_IFIFO), 0);
    uint64_t program = new_file(feed.root, "program", 06755);
    assert_int_equal(
        CLIENT(.op = COMMAND_SETXATTR, .ino = program, ATTRIBUTE("security.capability")), -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_REMOVEXATTR, .ino = program, ATTRIBUTE("trusted.a")),
                     -EPERM);
    assert_int_equal(run_step(STEP_PUT, "program", "other"), 0);
    assert_int_equal(attr_of(program).mode, S_IFREG | 0755);
    assert_int_equal(
        CLIENT(.op = COMMAND_SETATTR, .ino = program, .set = COMMAND_SET_MODE, .mode = 04755),
        -EPERM);
}

static int find_lock(uint64_t ino)
{
    struct store_lock found;
    const struct command wanted = {
        .ino = ino, .session = client.session, .mode = COMMAND_LOCK_WHOLE | COMMAND_LOCK_EXCLUSIVE};
    return store_find_volume_lock(store, feed.volume, &wanted, &found);
}

static void it_locks_only_its_volume(void **state)
{
    (void)state;
    uint64_t file = new_file(feed.root, "file", 0644), future = member.session << 32 | 1;
    assert_int_equal(lock(&member, COMMAND_LOCK, outside), 0);
    for (int removed = 0; removed < 2; removed++) {
        assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, outside), -ESTALE);
        assert_int_equal(find_lock(outside), -ESTALE);
        do_unlink(ROOT, "outside", root_user);
    }
    assert_int_equal(lock(&client, COMMAND_LOCK, future), -ESTALE);

    /* A lock file that its holder removes. */
    assert_int_equal(lock(&member, COMMAND_LOCK, file), 0);
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, file), LOCKS_QUEUED);
    assert_int_equal(do_unlink(feed.root, "file", root_user), 0);
    assert_int_equal(find_lock(file), 0);
    assert_int_equal(lock(&member, COMMAND_UNLOCK, file), 0);
    assert_int_equal(lock(&client, COMMAND_AWAIT_LOCK, file), 0);
    assert_int_equal(lock(&client, COMMAND_UNLOCK, file), 0);

    uint64_t own = client.session << 32;
    for (uint64_t i = 1; i <= CONFINE_ROWS; i++)
        assert_int_equal(CLIENT(.op = COMMAND_LOCK, .ino = own + i, .owner = i, .size = 9), 0);
    assert_int_equal(lock(&client, COMMAND_LOCK, own), -ENOLCK);
    struct command unlock = {
        .op = COMMAND_UNLOCK, .ino = own + 1, .owner = 1, .offset = 5, .size = 5};
    assert_int_equal(send_as(&client, unlock), -ENOLCK); /* it would split the range */
    unlock.offset = 0;
    unlock.size = 9;
    assert_int_equal(send_as(&client, unlock), 0);
    assert_int_equal(lock(&client, COMMAND_LOCK, own), 0);
}

static uint64_t new_deleted_file(uint64_t parent)
{
    assert_int_equal(MEMBER(.op = COMMAND_CREATE, .parent = parent, NAMED("gone")), 0);
    uint64_t ino = result.attr.ino;
    assert_int_equal(MEMBER(.op = COMMAND_UNLINK, .parent = parent, NAMED("gone")), 0);
    return ino;
}

/* A program opens a lock file, another deletes it, and then the first locks it. */
static void it_locks_deleted_files_of_its_volume(void **state)
{
    (void)state;
    uint64_t other = new_volume("other", 1000, 10);
    assert_int_equal(add_credential("other", other, true), 0);
    assert_int_equal(lock(&client, COMMAND_LOCK, new_deleted_file(other)), -ESTALE);

    uint64_t first = new_deleted_file(feed.root), second = new_deleted_file(feed.root);
    assert_int_equal(lock(&client, COMMAND_LOCK, first), 0);
    assert_int_equal(lock(&member, COMMAND_LOCK, first), -EAGAIN);
    assert_int_equal(lock(&client, COMMAND_UNLOCK, first), 0);
    for (int i = 1; i < TOMBSTONES; i++)
        new_deleted_file(feed.root);
    assert_int_equal(lock(&client, COMMAND_LOCK, first), -ESTALE);
    assert_int_equal(lock(&client, COMMAND_LOCK, second), 0);

    assert_int_equal(remove_credential("other"), 0);
    assert_int_equal(do_volume(COMMAND_REMOVE_VOLUME, other, 0, 0), 0);
    check_fingerprint();
    assert_int_equal(ask_store(top, "SELECT count(*) FROM lock WHERE kind=%d", LOCK_TOMBSTONE),
                     TOMBSTONES);
}

/* As the leader does it (node/duties/rewrite_expiry.c). */
static void a_rewrite_cannot_be_renewed_for_ever(void **state)
{
    (void)state;
    struct store_claim overdue;
    uint64_t file = new_file(feed.root, "file", 0644);
    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .claim = UINT64_MAX), -EINVAL);
    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .claim = 1), 0);
    uint64_t began = store_applied_index(store);
    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .claim = 2000), 0);
    assert_int_equal(store_find_overdue(store, began, &overdue, 1), 1);
    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .claim = 3000), 0);
    const struct command end = {.op = COMMAND_END_REWRITE,
                                .ino = overdue.ino,
                                .owner = overdue.session,
                                .ended = overdue.number | REWRITES_EARLY};
    assert_int_equal(send_as(&member, end), 0);
    assert_false(attr_of(file).rewriting);

    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .claim = 3001), 0);
    assert_int_equal(send_as(&member, end), 0); /* a late copy leaves the next rewrite alone */
    assert_true(attr_of(file).rewriting);
}

/* ---- A client that lies ---- */

static void the_highest_number_leaves_no_result_behind(void **state)
{
    (void)state;
    client.seq = INT64_MAX - 1;
    assert_int_equal(CLIENT(.op = COMMAND_RENEW, .ino = ROOT), 0);
    client = open_sender(feed.credential, 6);
    check_fingerprint();
}

static int await(enum command_op op, uint64_t ino, uint64_t ticket, uint64_t place)
{
    return CLIENT(.op = op, .ino = ino, .ticket = ticket, .place = place,
                  .mode = COMMAND_LOCK_WHOLE | COMMAND_LOCK_WAITS);
}

/* Its place may be taken in the other file's queue. */
static void a_ticket_stays_with_its_file(void **state)
{
    (void)state;
    uint64_t one = new_file(feed.root, "one", 0644), other = new_file(feed.root, "other", 0644);
    assert_int_equal(lock(&member, COMMAND_LOCK, one), 0);
    assert_int_equal(lock(&member, COMMAND_LOCK, other), 0);
    assert_int_equal(await(COMMAND_AWAIT_LOCK, one, 1, 0), LOCKS_QUEUED);
    uint64_t place = result.offset;
    assert_int_equal(await(COMMAND_RESUME_WAIT, other, 2, place), LOCKS_QUEUED);
    assert_int_equal(await(COMMAND_AWAIT_LOCK, other, 1, 0), -EINVAL);
    assert_int_equal(await(COMMAND_AWAIT_LOCK, one, 1, 0), LOCKS_QUEUED);
    assert_int_equal(result.offset, place);
    check_fingerprint();
}

/* XXH3 multiplies the first two words of a name, so if one becomes 0 the other does not count. */
static void names_with_one_hash_are_harmless(void **state)
{
    (void)state;
    const uint64_t first_secret_word = UINT64_C(0xbe4ba423396cfeb8);
    char names[2][33] = {"........AAAAAAAA-the-same-db-shm", "........BBBBBBBB-the-same-db-shm"};
    uint64_t file = new_file(feed.root, "file", 0644);
    uint64_t word = htole64(first_secret_word + tree_row_hash(TREE_ROW_LOCK, &feed.root, 1, "", 0));
    for (int i = 0; i < 2; i++)
        memcpy(names[i], &word, sizeof(word));
    assert_int_equal(tree_row_hash(TREE_ROW_LOCK, &feed.root, 1, names[0], 32),
                     tree_row_hash(TREE_ROW_LOCK, &feed.root, 1, names[1], 32));
    for (int i = 0; i < 4; i++) {
        assert_int_equal(CLIENT(.op = i < 2 ? COMMAND_LINK : COMMAND_UNLINK, .ino = file,
                                .parent = ROOT, NAMED(names[i % 2])),
                         0);
        check_fingerprint();
    }
}

static void its_claims_are_bounded(void **state)
{
    (void)state;
    char name[16];
    uint64_t own = client.session << 32, file = new_file(feed.root, "file", 0644);
    for (int i = 0; i < CONFINE_ROWS; i++) {
        snprintf(name, sizeof(name), "%d", i);
        assert_int_equal(CLIENT(.op = COMMAND_CREATE, .parent = ROOT, NAMED(name), .claim = 1), 0);
    }
    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .claim = 1), -ENFILE);
    assert_int_equal(CLIENT(.op = COMMAND_UNLINK, .parent = ROOT, NAMED(name)), 0);
    assert_int_equal(CLIENT(.op = COMMAND_DISCARD, .ino = own + client.made--), 0);
    assert_int_equal(CLIENT(.op = COMMAND_CREATE, .parent = ROOT, NAMED("file"), .claim = 1,
                            .flags = COMMAND_TRUNCATE), /* with the number of that claim */
                     -ENFILE);
}

/* A setter's rights are checked on the way up from each name of the file. */
static void many_names_in_a_deep_tree_cost_little(void **state)
{
    (void)state;
    enum { DEPTH = 150 };
    uint64_t dir = ROOT;
    struct array steps = {0};
    assert_int_equal(CLIENT(.op = COMMAND_CREATE, .parent = ROOT, NAMED("f"), .mode = 0666), 0);
    uint64_t file = result.attr.ino;
    for (int i = 0; i < DEPTH; i++) {
        assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = dir, NAMED("d"), .mode = 0777), 0);
        dir = result.attr.ino;
        assert_int_equal(CLIENT(.op = COMMAND_LINK, .ino = file, .parent = dir, NAMED("f")), 0);
    }
    for (unsigned line = 1; line < STEPS_MAX_LINES; line++)
        steps_add(&steps, &(struct step){STEP_SETXATTR, (uint16_t)line, .path = {"f", 1},
                                         .argument = {EXPIRY_LEASE, sizeof(EXPIRY_LEASE)}});
    harness_count_steps();
    uint64_t before = harness_steps();
    assert_int_equal(
        CLIENT(.op = COMMAND_SETXATTR, .ino = file, ATTRIBUTE(EXPIRY_LEASE), .caller = alice), 0);
    assert_in_range(harness_steps() - before, DEPTH, 300 * DEPTH);
    assert_int_equal(CLIENT(.op = COMMAND_TRANSACTION, .caller = alice, .data = steps.data,
                            .data_bytes = (uint32_t)steps.bytes),
                     -E2BIG);
    array_free(&steps);
}

static int make_ephemeral(uint64_t ino)
{
    return CLIENT(.op = COMMAND_SETXATTR, .ino = ino, ATTRIBUTE(EXPIRY_LEASE), .caller = alice);
}

static void a_file_with_names_in_many_directories_expires(void **state)
{
    (void)state;
    const uint64_t file = new_file(feed.root, "f", 0666);
    assert_int_equal(make_ephemeral(file), 0);
    for (int i = 0; i <= EXPIRY_AUTHORITY_CHECKS; i++) {
        char name[16];
        const uint8_t bytes = (uint8_t)snprintf(name, sizeof(name), "%d", i);
        assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = feed.root, .name = name,
                                .name_bytes = bytes, .mode = 0777),
                         0);
        const uint64_t dir = result.attr.ino;
        assert_int_equal(CLIENT(.op = COMMAND_LINK, .ino = file, .parent = dir, NAMED("f")), 0);
    }
    assert_int_equal(MEMBER(.op = COMMAND_END_LEASE, .owner = client.session, .ended = 1), 0);
    assert_int_equal(ino_of(feed.root, "f"), 0);
}

static void expiry_gives_up_beyond_any_path(void **state)
{
    (void)state;
    uint64_t dir = feed.root, parent = 0, files[2];
    /* The depth starts below the root and the volume's. */
    for (int depth = 3; depth <= EXPIRY_AUTHORITY_CHECKS + 1; depth++) {
        parent = dir;
        assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = dir, NAMED("d"), .mode = 0777), 0);
        dir = result.attr.ino;
    }
    assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = dir, NAMED("d"), .mode = 0777), 0);
    assert_int_equal(make_ephemeral(result.attr.ino), -E2BIG);
    const uint64_t too_deep = new_file(dir, "refused", 0666);
    assert_int_equal(make_ephemeral(too_deep), -E2BIG);
    assert_false(attr_of(too_deep).has_xattrs);
    for (int i = 0; i < 2; i++) {
        files[i] = new_file(parent, i ? "g" : "f", 0666);
        assert_int_equal(make_ephemeral(files[i]), 0);
    }
    assert_int_equal(CLIENT(.op = COMMAND_RENAME, .parent = parent, NAMED("g"), .new_parent = dir,
                            .new_name = "f", .new_name_bytes = 1),
                     0);
    assert_int_equal(MEMBER(.op = COMMAND_END_LEASE, .owner = client.session, .ended = 1), 0);
    assert_int_equal(ino_of(parent, "f"), 0);
    assert_int_equal(ino_of(dir, "f"), files[1]);
    assert_false(attr_of(files[1]).has_xattrs);
}

static int run_steps(struct sender *sender, struct array *steps)
{
    int status = send_as(sender, (struct command){.op = COMMAND_TRANSACTION,
                                                  .data = steps->data,
                                                  .data_bytes = (uint32_t)steps->bytes});
    array_free(steps);
    return status;
}

static void a_transaction_reaches_limited_attributes(void **state)
{
    (void)state;
    enum { FILES = CONFINE_XATTR_BYTES / XATTRS_VALUE_BYTES };
    static const char value[XATTRS_VALUE_BYTES];
    struct array steps = {0};
    uint64_t dir = new_dir(feed.root, "d");
    for (int i = 0; i < FILES; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%d", i);
        uint64_t file = new_file(dir, name, 0644);
        assert_int_equal(CLIENT(.op = COMMAND_SETXATTR, .ino = file, ATTRIBUTE("user.a"),
                                .data = value, .data_bytes = sizeof(value)),
                         0);
    }
    for (unsigned line = 1; line <= 2 * FILES; line++) /* a file counts once */
        steps_add(&steps, &(struct step){STEP_PUT, (uint16_t)line, .path = {"d/0", 3}});
    assert_int_equal(run_steps(&client, &steps), 0);

    const struct step remove = {STEP_RMTREE, 1, .path = {"d", 1}, .argument = {"", 1}};
    steps_add(&steps, &remove);
    assert_int_equal(run_steps(&client, &steps), -E2BIG);
    steps_add(&steps, &(struct step){STEP_RMTREE, 1, .path = {"v/d", 3}, .argument = {"", 1}});
    steps_add(&steps, &(struct step){STEP_DELETE, 2, .path = {"none", 4}});
    assert_int_equal(run_steps(&member, &steps), -ENOENT);
    assert_int_equal(run_step(STEP_DELETE, "d/0", ""), 0);
    steps_add(&steps, &remove);
    assert_int_equal(run_steps(&client, &steps), 0);
    check_volumes();
}

/* Other nodes would open it to replay the close. */
static void only_a_regular_file_gets_a_stream(void **state)
{
    (void)state;
    assert_int_equal(CLIENT(.op = COMMAND_MKNOD, .parent = ROOT, NAMED("f"), .mode = S_IFIFO), 0);
    assert_int_equal(
        CLIENT(.op = COMMAND_SETATTR, .ino = result.attr.ino, .flags = COMMAND_UNCLOSED), 0);
    assert_int_equal(store_save(store), 0);
    assert_int_equal(ask_store(top, "SELECT count(*) FROM rewrite"), 0);
}

/* The creation would be queued after the new file has inherited attributes. */
static void a_number_that_others_still_claim_is_not_new(void **state)
{
    (void)state;
    assert_int_equal(CLIENT(.op = COMMAND_TMPFILE, .parent = ROOT), 0);
    uint64_t ino = result.attr.ino;
    assert_int_equal(MEMBER(.op = COMMAND_WRITE, .ino = ino, .claim = 1), 0);
    assert_int_equal(CLIENT(.op = COMMAND_DISCARD, .ino = ino), 0);
    assert_int_equal(CLIENT(.op = COMMAND_SETXATTR, .ino = ROOT, ATTRIBUTE(EXPIRY_LEASE)), 0);
    client.made--;
    assert_int_equal(CLIENT(.op = COMMAND_CREATE, .parent = ROOT, NAMED("f"), .claim = 1), -EINVAL);
    check_volumes();
}

static void a_full_disk_takes_no_growing_transaction(void **state)
{
    (void)state;
    struct array steps = {0};
    steps_add(&steps, &(struct step){STEP_MKDIR, 1, .path = {"dir", 3}});
    assert_int_equal(CLIENT(.op = COMMAND_TRANSACTION_NO_GROWTH, .data = steps.data,
                            .data_bytes = (uint32_t)steps.bytes),
                     -EINVAL);
    array_free(&steps);
}

/* The kernel lets nobody delete or change a file whose user or group is -1. */
static void its_files_have_valid_owners(void **state)
{
    (void)state;
    uint64_t file = new_file(feed.root, "file", 0644);
    for (int group = 0; group < 2; group++) {
        const struct command_caller nobody = {.uid = group ? 0 : UINT32_MAX,
                                              .gid = group ? UINT32_MAX : 0};
        assert_int_equal(CLIENT(.op = COMMAND_MKDIR, .parent = ROOT, NAMED("d"), .caller = nobody),
                         -EINVAL);
        assert_int_equal(CLIENT(.op = COMMAND_TRANSACTION, .caller = nobody), -EINVAL);
        assert_int_equal(CLIENT(.op = COMMAND_SETATTR, .ino = file, .uid = nobody.uid,
                                .gid = nobody.gid, .set = COMMAND_SET_UID | COMMAND_SET_GID),
                         -EINVAL);
    }
    assert_int_equal(CLIENT(.op = COMMAND_WRITE, .ino = file, .caller.uid = COMMAND_NO_USER), 0);
}

static void any_change_of_owner_or_acl_clears_set_id(void **state)
{
    (void)state;
    uint64_t ino = new_file(feed.root, "program", 0755);
    uint8_t value[ACL_BYTES];
    const struct acl acl = {5, {{1, 7, 0}, {2, 0, 1000}, {4, 5, 0}, {0x10, 5, 0}, {0x20, 5, 0}}};
    const struct command set = {.op = COMMAND_SETXATTR,
                                .ino = ino,
                                ATTRIBUTE(ACL_ACCESS),
                                .data = value,
                                .data_bytes = (uint32_t)acl_encode(&acl, value)};
    const struct command changes[] = {
        set,
        {.op = COMMAND_SETXATTR, .ino = ino, ATTRIBUTE(ACL_ACCESS)},
        {.op = COMMAND_REMOVEXATTR, .ino = ino, ATTRIBUTE(ACL_ACCESS)},
        {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_GID, .gid = 5},
        {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_SIZE},
        {.op = COMMAND_FALLOCATE, .ino = ino, .size = 1}};
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        assert_int_equal(send_as(&member, set), 0);
        assert_int_equal(
            MEMBER(.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MODE, .mode = 06745), 0);
        assert_int_equal(send_as(&client, changes[i]), 0);
        assert_int_equal(attr_of(ino).mode & (S_ISUID | S_ISGID), 0);
    }
}

/* A member's "../../key" stays inside the volume only at its depth. */
static void it_moves_no_link_that_it_could_not_make(void **state)
{
    (void)state;
    uint64_t dir = new_dir(new_dir(feed.root, "a"), "b");
    new_file(feed.root, "file", 0644);
    assert_int_equal(MEMBER(.op = COMMAND_SYMLINK, .parent = dir, NAMED("up"), DATA("../../key")),
                     0);
    uint64_t link = result.attr.ino;
    assert_int_equal(CLIENT(.op = COMMAND_LINK, .ino = link, .parent = ROOT, NAMED("up")), -EPERM);
    assert_int_equal(run_step(STEP_RENAME, "a/b/up", "up"), -EPERM);
    assert_int_equal(CLIENT(.op = COMMAND_RENAME, .flags = COMMAND_EXCHANGE, .parent = ROOT,
                            NAMED("file"), .new_parent = dir, .new_name = "up",
                            .new_name_bytes = 2),
                     -EPERM);
    assert_int_equal(run_step(STEP_RENAME, "file", "a/b/up"), 0);
    assert_int_equal(run_step(STEP_SYMLINK, "down", "a/b"), 0);
    assert_int_equal(run_step(STEP_RENAME, "down", "a/down"), 0);
}

/* A checksum of all rows that are not the volume's or the client's own. */
static uint64_t outside_rows(void)
{
#define OUT "ino NOT IN (SELECT ino FROM inode WHERE mode>>28&0xffffffff=%1$u)"
    assert_int_equal(store_save(store), 0);
    return ask_store(
        top,
        "SELECT (SELECT sum((ino+mode+uid+gid+nlink+size+atime+mtime+ctime+version+dotdot) %% "
        "  1000003) FROM inode WHERE " OUT ") +"
        " (SELECT sum(ino %% 1009 + cookie) FROM dentry WHERE " OUT ") +"
        " (SELECT total(hash %% 1009) FROM xattr WHERE " OUT ") +"
        " (SELECT total(changed) FROM expiry WHERE " OUT ") +"
        " (SELECT count(*) FROM lock WHERE session>0 AND ino IN (SELECT ino FROM inode) AND " OUT
        " AND kind<%3$d) +" /* a forged time makes notes for all holders */
        " (SELECT count(*) FROM lock_wait WHERE ino IN (SELECT ino FROM inode) AND " OUT ") +"
        " (SELECT total(since+1) FROM rewrite WHERE ino IN (SELECT ino FROM inode) AND " OUT ") +"
        " (SELECT sum(quota_bytes+quota_files+"
        "  iif(id=%1$u, any_symlinks&1, any_symlinks %% 1000003+changed)) FROM volume) +"
        " (SELECT count(*) FROM credential) + (SELECT count(*) FROM tick) +"
        " (SELECT sum(number) FROM lease WHERE session<>%2$" PRIu64 ")",
        feed.volume, client.session, LOCK_LAPSED);
}

/* Any operation, with any flags, and a few bits flipped. False: the member would drop it. */
static bool send_lie(void)
{
    static uint32_t groups[COMMAND_MAX_GROUPS];
    struct command c = random_command(&client);
    if (random_below(3) == 0) {
        do
            c.op = 2 + random_below(60);
        while (!operation_find(c.op));
        c.flags = (uint16_t)random_below(COMMAND_UNCLOSED << 1);
        c.mode = random_below(32);
        c.owner = random_below(2) ? client.session : member.session;
        c.ticket = 1 + random_below(3);
        c.if_version = store_applied_index(store) - random_below(50);
    }
    if (operation_find(c.op)->makes_inode && random_below(8))
        c.ino = client.session << 32 | ++client.made;
    struct buf *encoded = command_encode(&c);
    if (!encoded)
        return false;
    for (unsigned flips = random_below(4) ? 0 : 2; flips > 0; flips--)
        encoded->data[random_below(encoded->bytes < 120 ? encoded->bytes : 120)] ^=
            1 << random_below(8);
    client.seq++;
    command_seal(encoded, client.session, client.seq, client.seq);
    bool sent =
        command_decode(&c, groups, encoded->data, encoded->bytes) && c.op != COMMAND_SESSION;
    if (sent)
        apply_bytes(encoded->data, encoded->bytes, STORE_ENTRY_COMMAND);
    buf_unref(encoded);
    return sent;
}

static void forged_commands_stay_within_the_volume(void **state)
{
    (void)state;
    unsigned done = 0;
    random_seed(4);
    const uint64_t first[] = {feed.root, new_dir(feed.root, "a"), new_volume("w", 0, 0), ROOT};
    for (int i = 0; i < 4; i++)
        random_remember(first[i]);
    assert_int_equal(do_volume(COMMAND_SET_VOLUME, feed.root, 300000, 40), 0);
    assert_int_equal(lock(&member, COMMAND_LOCK, outside), 0);
    uint64_t expected = 0;
    for (unsigned i = 0; i < 2000; i++) {
        for (int k = 0; i % 100 == 0 && k < 20; k++) {
            struct command c = random_command(&member);
            c.parent = c.new_parent = first[2 + k % 2];
            if (c.op == COMMAND_CREATE || c.op == COMMAND_MKDIR)
                send_as(&member, c);
            random_remember(outside);
            expected = k == 19 ? outside_rows() : 0;
        }
        if (!send_lie())
            continue;
        if (result.attr.ino > ROOT)
            random_remember(result.attr.ino);
        struct store_volume volume;
        if (result.attr.ino > ROOT && store_volume_of(store, result.attr.ino, &volume) == 0)
            assert_int_equal(volume.id, feed.volume);
        assert_int_not_equal(result.attr.ino, outside);
        buf_unref(result.output);
        done += result.status == 0;
        feed_forget();
        if (i % 10 != 9)
            continue;
        assert_int_equal(outside_rows(), expected);
        assert_int_equal(
            ask_store(
                top,
                "SELECT ino FROM inode WHERE mode>>28&0xffffffff=%u AND (mode&61440 IN (8192, "
                "24576) OR "
                "(mode&61440<>16384 AND mode&3072) OR (mode&61440=40960 AND "
                "CAST(head AS TEXT) LIKE '../%%') OR ino IN (SELECT ino FROM xattr WHERE "
                "CAST(name AS TEXT) LIKE 'trusted.%%' OR CAST(name AS TEXT) LIKE 'security.%%'))",
                feed.volume),
            0);
    }
    assert_in_range(done, 300, 2000);
    assert_in_range(volume_of(feed.root).bytes, 0, 300000);
    check_volumes();
    check_fingerprint();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, feed_teardown)
    const struct CMUnitTest tests[] = {
        TEST(only_a_credential_that_writes_has_a_session),
        TEST(locks_outlast_the_session_by_a_lease),
        TEST(a_lost_lock_is_not_granted_again),
        TEST(a_lapse_ends_with_the_session_and_has_bounded_rows),
        TEST(a_restarted_client_takes_its_ephemeral_file_over),
        TEST(restarts_leave_no_leases_behind),
        TEST(its_root_is_the_volume),
        TEST(a_foreign_inode_is_like_a_missing_one),
        TEST(it_lays_no_trap),
        TEST(it_locks_only_its_volume),
        TEST(it_locks_deleted_files_of_its_volume),
        TEST(a_rewrite_cannot_be_renewed_for_ever),
        TEST(the_highest_number_leaves_no_result_behind),
        TEST(a_ticket_stays_with_its_file),
        TEST(names_with_one_hash_are_harmless),
        TEST(its_claims_are_bounded),
        TEST(many_names_in_a_deep_tree_cost_little),
        TEST(only_a_regular_file_gets_a_stream),
        TEST(a_number_that_others_still_claim_is_not_new),
        TEST(a_file_with_names_in_many_directories_expires),
        TEST(expiry_gives_up_beyond_any_path),
        TEST(a_transaction_reaches_limited_attributes),
        TEST(a_full_disk_takes_no_growing_transaction),
        TEST(its_files_have_valid_owners),
        TEST(any_change_of_owner_or_acl_clears_set_id),
        TEST(it_moves_no_link_that_it_could_not_make),
        TEST(forged_commands_stay_within_the_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
