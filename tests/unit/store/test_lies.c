/* SPDX-License-Identifier: MIT */
/*
 * A seeded fuzzer of the rules. Two clients of one volume and a member send commands that decode,
 * but that no mount would send. Every entry must be applied, since one that fails stops all
 * members. Fingerprint, totals and the replica must stay right.
 *
 *     test-store-lies [FIRST_SEED [SEEDS]]
 */
#include "feed_fixture.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/apply/expiry.h"
#include "store/apply/operations.h"
#include "store/transaction/steps.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define PICK(array)  (array)[random_below(COUNT(array))]

enum { COMMANDS = 1500, CLIENTS = 2 };

static struct sender senders[CLIENTS + 1]; /* the last is the member */
static uint64_t lock_files[2];
static uint64_t places[4]; /* that waiters have got */

static uint64_t edge(void)
{
    static const uint64_t edges[] = {0,          2,         STORE_CHUNK_BYTES,
                                     UINT32_MAX, INT64_MAX, STORE_MAX_FILE_BYTES,
                                     1ull << 62, UINT64_MAX};
    return PICK(edges) + random_below(3) - 1;
}

static void make_lock(struct command *c)
{
    static const enum command_op ops[] = {
        COMMAND_LOCK,        COMMAND_UNLOCK,      COMMAND_AWAIT_LOCK, COMMAND_AWAIT_LOCK,
        COMMAND_RESUME_WAIT, COMMAND_RESUME_WAIT, COMMAND_CANCEL_WAIT};
    c->op = PICK(ops);
    c->ino = random_below(8) ? PICK(lock_files) : c->ino;
    c->mode = random_below(32) | (random_below(2) ? COMMAND_LOCK_WAITS : 0);
    c->owner = random_below(3);
    c->offset = random_below(4);
    c->size = random_below(2) ? INT64_MAX : c->offset + random_below(4);
    c->ticket = 1 + random_below(4);
    c->place = PICK(places);
}

static struct step any_step(unsigned line)
{
    static const char *const paths[] = {"",  ".",    "a",     "b",     "c",    "a/",
                                        "/", "a//b", "a/b/c", "c-shm", "b/./a"};
    static const struct slice arguments[] = {{"", 0},
                                             {"a", 1},
                                             {"b/c", 3},
                                             {"\x0f", 1},
                                             {"\x1f"
                                              "a",
                                              2},
                                             {"\x10", 1},
                                             {"user.a\0v", 8},
                                             {"user.a", 6},
                                             {EXPIRY_LEASE, sizeof(EXPIRY_LEASE)}};
    const char *path = PICK(paths);
    return (struct step){.kind = 1 + random_below(STEP_MTIME),
                         .line = (uint16_t)line,
                         .path = {path, strlen(path)},
                         .argument = PICK(arguments),
                         .number = random_below(2) ? random_below(010000) : edge()};
}

static void make_transaction(struct command *c, struct array *steps)
{
    for (unsigned line = 1, count = 1 + random_below(3); line <= count; line++) {
        size_t before = steps->bytes;
        do {
            const struct step step = any_step(line);
            steps->bytes = before;
            steps_add(steps, &step);
        } while (!steps_are_valid(steps->data, steps->bytes) && random_below(20));
    }
    c->op = random_below(8) ? COMMAND_TRANSACTION : COMMAND_TRANSACTION_NO_GROWTH;
    c->data = steps->data;
    c->data_bytes = (uint32_t)steps->bytes;
}

static void distort(struct command *c)
{
    uint64_t *const wide[] = {&c->ino,        &c->parent,        &c->size,   &c->offset,
                              &c->lease,      &c->claim,         &c->owner,  &c->ends_claim,
                              &c->ended,      &c->ends_ino,      &c->ticket, &c->place,
                              &c->if_version, &c->lowest_awaited};
    uint32_t *const narrow[] = {&c->mode, &c->uid, &c->gid, &c->caller.uid, &c->caller.gid};
    for (unsigned count = random_below(3); count > 0; count--)
        *PICK(wide) = edge();
    if (random_below(4) == 0)
        *PICK(narrow) = (uint32_t)edge();
    if (random_below(3) == 0)
        c->flags = (uint16_t)random_below(COMMAND_UNCLOSED << 1);
    if (random_below(3) == 0)
        c->claim = 1 + random_below(3);
}

/* Numbers of commands and of inodes mostly grow, as a mount's do. */
static void seal(struct sender *sender, struct command *c, bool lies)
{
    sender->seq = lies && random_below(300) == 0 ? INT64_MAX - 20 : sender->seq + 1;
    c->session = sender->session;
    c->seq = sender->seq - (lies && random_below(10) == 0 ? random_below(400) : 0);
    c->lowest_awaited = c->seq - random_below(2);
    c->time_ns = 1000000 * store_applied_index(store);
    if (operation_find(c->op)->makes_inode)
        c->ino = sender->session << 32 | (lies ? 1 + random_below(30) : ++sender->made);
}

/* False: its member would refuse it. */
static bool send_one(struct sender *sender, bool lies)
{
    static uint32_t groups[COMMAND_MAX_GROUPS];
    struct array steps = {0};
    struct command c = random_command(sender);
    unsigned kind = random_below(8);
    if (kind < 2)
        make_lock(&c);
    else if (kind == 2 && lies)
        make_transaction(&c, &steps);
    if (!lies) /* a member's tickets are never used again */
        c.ticket = sender->seq + 1;
    seal(sender, &c, lies);
    if (lies && random_below(3) == 0)
        distort(&c);
    open_ino = random_below(4) ? open_ino : c.ino;
    struct buf *encoded = command_encode(&c);
    bool sent = encoded && command_decode(&c, groups, encoded->data, encoded->bytes) && c.seq;
    uint64_t index = store_applied_index(store);
    if (sent)
        apply_bytes(encoded->data, encoded->bytes, STORE_ENTRY_COMMAND);
    if (store_applied_index(store) != index + sent)
        fail_msg("entry %" PRIu64 ", operation %d, cannot be applied", index + 1, c.op);
    buf_unref(encoded);
    array_free(&steps);
    return sent;
}

static void feed_replica(void)
{
    struct store_result replayed;
    struct buf *record = feed_take_record();
    if (record)
        assert_int_equal(store_redo(feed.replica, &record, 1, 0, &replayed), 0);
    buf_unref(record);
    feed_forget();
}

static void the_rules_survive_lies(void **state)
{
    unsigned done = 0;
    random_seed(*(unsigned *)*state);
    memset(places, 0, sizeof(places));
    assert_int_equal(add_credential("web2", feed.root, true), 0);
    const uint64_t nodes[] = {feed.credential, credential_id("web2"), 6};
    random_remember(feed.root);
    for (size_t i = 0; i < COUNT(lock_files); i++) {
        random_remember(new_dir(feed.root, i ? "a" : "b"));
        assert_int_equal(do_put(feed.root, i ? "one" : "other-shm", ""), 0);
        lock_files[i] = result.attr.ino;
    }
    for (size_t k = 0; k < COUNT(senders); k++)
        senders[k] = open_sender(nodes[k], 1);
    feed_install_copy();
    for (unsigned i = 1; i <= COMMANDS; i++) {
        unsigned k = random_below(COUNT(senders));
        if (senders[k].seq == INT64_MAX || random_below(300) == 0) {
            senders[k] = open_sender(nodes[k], 1 + i);
        } else if (send_one(&senders[k], k < CLIENTS)) {
            done += result.status == 0;
            if (result.status == LOCKS_QUEUED)
                PICK(places) = result.offset;
            random_remember(result.attr.ino);
            buf_unref(result.output);
        }
        feed_replica();
        if (i % 250 == 0) {
            check_fingerprint();
            check_volumes();
            check_replica();
        }
    }
    assert_in_range(done, COMMANDS / 5, COMMANDS);
}

int main(int argc, char **argv)
{
    unsigned seed = argc > 1 ? strtoul(argv[1], NULL, 10) : 1;
    unsigned end = seed + (argc > 2 ? strtoul(argv[2], NULL, 10) : 2);
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate_setup_teardown(
        the_rules_survive_lies, feed_setup, feed_teardown, &seed)};
    for (; seed < end; seed++) {
        printf("seed %u\n", seed);
        if (cmocka_run_group_tests(tests, NULL, NULL))
            return 1;
    }
    return 0;
}
