/* SPDX-License-Identifier: MIT */
/* Credentials, the copy of a volume, and the redo of its records on a replica. */
#include "feed_fixture.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/apply/acl.h"
#include "store/apply/expiry.h"
#include "store/scrub.h"
#include "store/tables/volume_record.h"
#include "store/transaction/steps.h"

#define MARKER "SECRET"

enum { MEMBER = 6 }; /* an incarnation */

static int redo(struct buf *record, uint64_t self)
{
    struct store_result replayed;
    int status = store_redo(feed.replica, &record, 1, self, &replayed);
    store_free_events(replayed.events);
    return status;
}

static void redo_all(void)
{
    for (struct buf *record; (record = feed_take_record()); buf_unref(record))
        assert_int_equal(redo(record, 0), 0);
    feed_forget();
}

static void check_scrub(struct store *s)
{
    unsigned percent;
    int status = SCRUB_MORE;
    while (status == SCRUB_MORE)
        status = store_scrub_step(s, 1000, &percent);
    assert_int_equal(status, 0);
}

static int set_xattr(uint64_t ino, const char *name, const char *value, struct command_caller who)
{
    return apply((struct command){.op = COMMAND_SETXATTR,
                                  .ino = ino,
                                  .caller = who,
                                  .attribute = name,
                                  .attribute_bytes = (uint32_t)strlen(name),
                                  .data = value,
                                  .data_bytes = (uint32_t)strlen(value)});
}

static void credentials_keep_their_volume(void **state)
{
    (void)state;
    uint64_t plain = new_dir(ROOT, "plain");
    assert_true(store_is_credential(feed.credential));
    assert_int_equal(store_credential_of_writer(feed.credential >> 25), feed.credential);
    assert_int_equal(add_credential("web1", feed.root, false), -EEXIST);
    assert_int_equal(add_credential("web2", plain, false), -ENOENT);
    assert_int_equal(add_credential("-web", feed.root, false), -EINVAL);
    assert_int_equal(add_credential("a b", feed.root, false), -EINVAL);
    assert_int_equal(add_credential("the-same-secret-for-both.1", feed.root, false), 0);
    assert_int_equal(add_credential("the-same-secret-for-both.2", feed.root, false), -EKEYREJECTED);
    assert_int_equal(remove_credential("the-same-secret-for-both.1"), 0);
    assert_int_equal(remove_credential("web2"), -ENOENT);
    assert_int_equal(feed.credential_changes, 3);

    assert_int_equal(do_volume(COMMAND_REMOVE_VOLUME, feed.root, 0, 0), -EBUSY);
    assert_int_equal(do_rmdir(ROOT, "v", root_user), -EBUSY);
    assert_int_equal(do_rename(ROOT, "plain", ROOT, "v", 0, root_user), -EBUSY);
    assert_int_equal(remove_credential("web1"), 0);
    assert_int_equal(add_credential("web1", feed.root, true), 0);
    assert_int_not_equal(credential_id("web1"), feed.credential);
    assert_int_equal(remove_credential("web1"), 0);
    assert_int_equal(do_put(feed.root, "unrecorded", ""), 0);
    assert_int_equal(feed.records.bytes, 0);
    assert_int_equal(do_volume(COMMAND_REMOVE_VOLUME, feed.root, 0, 0), 0);
    check_scrub(store);
}

/* ---- Nothing from outside ---- */

static void check_unmarked(const void *data, size_t bytes, const uint64_t *outside, size_t count)
{
    assert_null(memmem(data, bytes, MARKER, strlen(MARKER)));
    for (size_t i = 0; i < count; i++)
        assert_null(memmem(data, bytes, &outside[i], sizeof(outside[i])));
}

static void nothing_from_outside_is_sent(void **state)
{
    (void)state;
    static char large[3 * STORE_CHUNK_BYTES], file[1 << 20];
    for (size_t i = 0; i < sizeof(large); i++)
        large[i] = MARKER[i % strlen(MARKER)];
    assert_int_equal(do_mkdir(ROOT, MARKER "-closed", root_user, 0700), 0);
    const uint64_t outside[] = {result.attr.ino, new_volume(MARKER "-volume", 0, 0)};
    assert_int_equal(add_credential(MARKER "-client", outside[1], true), 0);
    feed_install_copy();
    assert_int_equal(move_volume(ROOT, "v", outside[0], MARKER "-root"), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(do_put(outside[i], MARKER "-name", MARKER "-value"), 0);
        assert_int_equal(do_write(result.attr.ino, 0, large, sizeof(large), 0), 0);
        assert_int_equal(set_xattr(result.attr.ino, "user." MARKER, MARKER, root_user), 0);
        assert_int_equal(apply((struct command){.op = COMMAND_TMPFILE, .parent = outside[i]}), 0);
        assert_int_equal(do_write(result.attr.ino, 0, large, 100, 0), 0);
    }
    /* Its hidden record names the closed directory. */
    assert_int_equal(do_create(feed.root, "expires", alice, 0644), 0);
    assert_int_equal(set_xattr(result.attr.ino, EXPIRY_TTL, "5m", alice), 0);

    const char *const paths[] = {MARKER "-volume/" MARKER, MARKER "-closed/" MARKER "-root/own",
                                 MARKER "-closed/" MARKER};
    struct array steps = {0};
    for (int i = 0; i < 3; i++)
        steps_add(&steps,
                  &(struct step){STEP_PUT, (uint16_t)(i + 1), .path = {paths[i], strlen(paths[i])},
                                 .argument = {i == 1 ? "public" : MARKER, 6}});
    assert_int_equal(apply((struct command){.op = COMMAND_TRANSACTION,
                                            .data = steps.data,
                                            .data_bytes = (uint32_t)steps.bytes}),
                     0);
    array_free(&steps);
    for (struct buf *record; (record = feed_take_record()); buf_unref(record)) {
        check_unmarked(record->data, record->bytes, outside, 2);
        assert_int_equal(redo(record, 0), 0);
    }
    check_replica();

    feed_install_copy();
    FILE *copy = fopen(feed.copy, "re");
    assert_non_null(copy);
    size_t bytes = fread(file, 1, sizeof(file), copy);
    fclose(copy);
    assert_true(bytes < sizeof(file) && memmem(file, bytes, "public", 6));
    check_unmarked(file, bytes, outside, 2);
    check_replica();
}

static void a_copy_can_fail(void **state)
{
    (void)state;
    uint64_t index;
    atomic_bool cancel = false;
    assert_int_equal(store_copy_volume(store, 99, feed.copy, &cancel, &index), -ENOENT);
    cancel = true;
    assert_int_equal(store_copy_volume(store, feed.volume, feed.copy, &cancel, &index), -ECANCELED);
    assert_int_equal(access(feed.copy, F_OK), -1);
}

/* ---- Replaying ---- */

static void records_apply_once_and_in_order(void **state)
{
    (void)state;
    struct buf *records[3];
    struct store_result results[3];
    feed_install_copy();
    for (int i = 0; i < 3; i++) {
        assert_int_equal(do_put(ROOT, "outside", "value"), 0);
        assert_int_equal(do_put(feed.root, "key", &"abc"[i]), 0);
        records[i] = feed_take_record();
    }
    assert_int_equal(redo(records[1], 0), -EBADMSG);
    assert_int_equal(
        store_redo(feed.replica, (struct buf *[]){records[0], records[2]}, 2, 0, results),
        -EBADMSG);
    assert_int_equal(feed.client.changes.bytes, 0);
    assert_int_equal(redo(records[0], 0), 0);
    assert_int_equal(store_redo(feed.replica, records, 3, 0, results), 0);
    assert_int_equal(store_applied_index(feed.replica), store_applied_index(store));
    check_replica();
    for (int i = 0; i < 3; i++)
        buf_unref(records[i]);
}

static void a_removed_file_stays_open_on_the_client(void **state)
{
    (void)state;
    static char value[2 * STORE_CHUNK_BYTES], found[sizeof(value)];
    struct store_attr attr;
    size_t got;
    memset(value, 'x', sizeof(value));
    feed_install_copy();
    assert_int_equal(do_put(feed.root, "key", ""), 0);
    feed.open_on_client = result.attr.ino;
    assert_int_equal(do_write(feed.open_on_client, 0, value, sizeof(value), 0), 0);
    assert_int_equal(do_unlink(feed.root, "key", root_user), 0);
    redo_all();
    check_replica();
    assert_int_equal(
        store_read(feed.replica, feed.open_on_client, 0, sizeof(found), found, &got, &attr), 0);
    assert_int_equal(got, sizeof(value));
    assert_memory_equal(found, value, sizeof(value));
}

static int set_large_default_acl(uint64_t dir)
{
    uint8_t value[ACL_BYTES];
    struct acl acl = {.entries = {{.tag = 1}}, .count = 1};
    for (; acl.count < ACL_ENTRIES - 3; acl.count++)
        acl.entries[acl.count] = (struct acl_entry){.tag = 2, .id = acl.count};
    acl.entries[acl.count++].tag = 4;
    acl.entries[acl.count++].tag = 0x10;
    acl.entries[acl.count++].tag = 0x20;
    return apply((struct command){.op = COMMAND_SETXATTR,
                                  .ino = dir,
                                  .attribute = ACL_DEFAULT,
                                  .attribute_bytes = (uint32_t)strlen(ACL_DEFAULT),
                                  .data = value,
                                  .data_bytes = (uint32_t)acl_encode(&acl, value)});
}

/* Each of the directories inherits two ACLs of 4 KiB. */
static void a_huge_change_has_no_record(void **state)
{
    (void)state;
    char path[16];
    struct array steps = {0};
    assert_int_equal(set_large_default_acl(feed.root), 0);
    feed_forget();
    for (int i = 1; i < STEPS_MAX_LINES; i++) {
        size_t bytes = (size_t)snprintf(path, sizeof(path), "v/%d", i);
        steps_add(&steps, &(struct step){STEP_MKDIR, (uint16_t)i, .path = {path, bytes}});
    }
    assert_int_equal(apply((struct command){.op = COMMAND_TRANSACTION,
                                            .data = steps.data,
                                            .data_bytes = (uint32_t)steps.bytes}),
                     0);
    array_free(&steps);
    assert_int_equal(feed.records.bytes, sizeof(struct store_volume_change));
    assert_null(((struct store_volume_change *)feed.records.data)->record);
    feed_install_copy();
    assert_int_equal(do_put(feed.root, "next", "value"), 0);
    redo_all();
    check_replica();
}

/* ---- Random commands ---- */

static uint64_t rooted(uint64_t ino)
{
    return ino == feed.root ? ROOT : ino;
}

/* Of a member's change; the client may have seen it go. */
static bool is_inside(uint64_t ino)
{
    struct store_attr attr;
    const struct store_change *changes = (const void *)feed.client.changes.data;
    for (size_t i = 0; i < feed.client.changes.bytes / sizeof(*changes); i++)
        if (changes[i].ino == rooted(ino))
            return ino != ROOT;
    return ino != ROOT && store_getattr(feed.replica, rooted(ino), &attr) == 0;
}

static void describe_change(FILE *out, const struct store_change *c)
{
    const struct store_name none = {0}, *name = rooted(c->ino) == ROOT ? &none : &c->name;
    fprintf(out, "%d %" PRIu64 " by %" PRIu64 " of %" PRIx64 " mode %o links %u revision %" PRIu64,
            c->kind, c->index, c->node, rooted(c->ino), c->attr.mode, c->attr.nlink,
            store_revision(&c->attr));
    fprintf(out, " flags %d%d%d%d%d emptied %" PRIu64, c->local, c->partial, c->unclosed,
            c->created, c->repeated, c->emptied);
    fprintf(out, " %" PRIx64 "/%s from %" PRIx64 "/%s over %" PRIx64 "\n", rooted(name->dir),
            name->text, rooted(c->from.dir), c->from.text, c->other);
}

/* What watchers and waiting readers learn of the volume. */
static char *describe(const struct told *told)
{
    char *text;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);
    const struct store_change *c = (const void *)told->changes.data;
    const struct store_rewrite_end *e = (const void *)told->ends.data;
    for (size_t i = 0; i < told->changes.bytes / sizeof(*c); i++)
        if (c[i].kind != STORE_CHANGE_INODE && (told == &feed.client || is_inside(c[i].ino)) &&
            (c[i].ino != feed.root || store_change_is_of_inode(&c[i])))
            describe_change(out, &c[i]);
    for (size_t i = 0; i < told->ends.bytes / sizeof(*e); i++)
        if (is_inside(e[i].attr.ino))
            fprintf(out, "end of %" PRIx64 " removed %d next %" PRIu64 " value %d\n", e[i].attr.ino,
                    e[i].removed, e[i].next_session, e[i].value ? (int)e[i].value->bytes : -1);
    fclose(out);
    return text;
}

/* A bit for each kind of effect in the record. */
static unsigned kinds_in(const struct buf *record)
{
    unsigned kinds = 0;
    struct effect effect;
    struct bytes_reader r = bytes_reader(record->data, record->bytes);
    assert_true(volume_record_get(&r, &(struct volume_record){0}));
    while (volume_record_get_effect(&r, &effect))
        kinds |= 1u << effect.kind;
    return kinds;
}

static void index_paths(struct store *s)
{
    for (bool complete = false; !complete;)
        assert_int_equal(store_index_paths(s, &complete), 0);
}

static void prepare_random(unsigned seed)
{
    random_seed(seed);
    const uint64_t first[] = {feed.root, new_dir(feed.root, "a"), new_volume("w", 0, 0),
                              new_dir(feed.root, "b")};
    for (int i = 0; i < 4; i++)
        random_remember(first[i]);
    assert_int_equal(add_credential("other", first[2], false), 0);
}

/* The senders are this member, whose changes the replica takes for its own, and a client. */
static void the_replica_equals_the_volume(void **state)
{
    (void)state;
    unsigned described = 0, kinds = 0;
    prepare_random(2);
    struct sender senders[] = {open_sender(INCARNATION, 1), open_sender(feed.credential, 1)};
    index_paths(store);
    for (unsigned i = 0; i < 1500; i++) {
        if (i % 250 == 0) {
            check_scrub(feed.replica);
            feed_install_copy();
            index_paths(feed.replica);
        }
        struct sender *sender = &senders[random_below(2)];
        if (i % 170 == 169)
            senders[1] = open_sender(feed.credential, i);
        else if (i % 110 == 0)
            set_xattr(feed.root, EXPIRY_LEASE, "", root_user);
        else if (i % 90 == 89)
            do_volume(COMMAND_SET_VOLUME, feed.root, 1 + random_below(2000000), 0);
        else
            send_as(sender, random_command(sender));
        struct buf *record = feed_take_record();
        if (record)
            assert_int_equal(redo(record, INCARNATION), 0);
        kinds |= record ? kinds_in(record) : 0;
        char *expected = describe(&feed.member), *found = describe(&feed.client);
        assert_string_equal(found, expected);
        described += strlen(found) > 0;
        free(expected);
        free(found);
        feed_forget();
        if (record || i % 10 == 0)
            check_replica();
        buf_unref(record);
        if (i % 50 == 0 && store_has_garbage(feed.replica))
            assert_int_equal(store_reclaim(feed.replica), 0);
    }
    assert_in_range(described, 250, 1500);
    assert_int_equal(kinds, (1u << EFFECT_KINDS) - 2);
}

/* One that is accepted may change values, but must leave a sound store. */
static void mutated_records_crash_nothing(void **state)
{
    (void)state;
    unsigned refused = 0;
    prepare_random(3);
    struct sender sender = open_sender(MEMBER, 1);
    feed_install_copy();
    for (unsigned i = 0; i < 300; i++) {
        send_as(&sender, random_command(&sender));
        struct buf *record = feed_take_record();
        int status = -EBADMSG;
        for (int tries = 0; record && status != 0 && tries < 4; tries++) {
            struct buf *mutant = buf_copy(record->data, record->bytes);
            mutant->data[random_below(mutant->bytes < 600 ? mutant->bytes : 600)] ^=
                1 << random_below(8);
            mutant->bytes = random_below(2) ? mutant->bytes : random_below(mutant->bytes);
            status = redo(mutant, 0);
            refused += status != 0;
            buf_unref(mutant);
        }
        if (status == 0) {
            check_scrub(feed.replica);
            feed_install_copy();
        } else if (record) {
            assert_int_equal(redo(record, 0), 0);
        }
        buf_unref(record);
        feed_forget();
    }
    assert_true(refused > 60);
    check_replica();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, feed_setup, feed_teardown)
    const struct CMUnitTest tests[] = {
        TEST(credentials_keep_their_volume),
        TEST(nothing_from_outside_is_sent),
        TEST(a_copy_can_fail),
        TEST(records_apply_once_and_in_order),
        TEST(a_removed_file_stays_open_on_the_client),
        TEST(a_huge_change_has_no_record),
        TEST(the_replica_equals_the_volume),
        TEST(mutated_records_crash_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
