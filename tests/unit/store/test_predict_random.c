/* SPDX-License-Identifier: MIT */
/*
 * Seeded random commands go through prediction and then through the rules. Results must agree, and
 * queries must give the same answers before a batch is applied, afterwards, and once it is retired.
 */
#include <fcntl.h>
#include <stdlib.h>

#include "predict_fixture.h"

#include "store/apply/acl.h"
#include "store/apply/permit.h"

enum { SEEDS = 4, COMMANDS = 5000, NAMES = 4, DIRS = 4, FILES = 6, CHUNK = STORE_CHUNK_BYTES };

static const char *const names[NAMES] = {"a", "b", "c", ".status"};
static const uint32_t group = 50;
static char data[2 * CHUNK];
static uint64_t claim;

/* The inodes that commands name. The first directory is the volume's root. */
static struct pool {
    uint64_t dirs[DIRS];
    uint64_t files[FILES];
} pools[DELEGATED];

#define ANY(array) ((array)[random_below(sizeof(array) / sizeof((array)[0]))])

static bool one_in(unsigned n)
{
    return random_below(n) == 0;
}

/* ---- Commands ---- */

static struct command_caller any_caller(void)
{
    const struct command_ids all = {.ranges = {{0, UINT32_MAX}}};
    const struct command_caller callers[] = {
        root_user,
        root_user,
        root_user,
        alice,
        {.uid = alice.uid, .gid = alice.gid, .group_count = 1, .groups = &group},
        bob,
        {.uid = bob.uid,
         .gid = group,
         .capabilities = 1 << CAP_FOWNER | 1 << CAP_FSETID,
         .mapped_uids = all,
         .mapped_gids = all},
    };
    return ANY(callers);
}

static uint32_t any_mode(void)
{
    static const uint32_t modes[] = {0777,  0777, 01777, 02777, 03775,
                                     06775, 0755, 0666,  02660, 0500};
    return ANY(modes);
}

static uint64_t any_offset(void)
{
    static const uint64_t offsets[] = {0, 0, 1, 1024, 4096, CHUNK - 1, CHUNK, CHUNK + 1};
    return ANY(offsets) + (one_in(3) ? (uint64_t)CHUNK * random_below(20) : 0);
}

static void add_data(struct command *c)
{
    static const uint32_t sizes[] = {0, 1, 1, 100, 100, 1025, 4096};
    static const uint16_t flags[] = {0, 0, 0, COMMAND_APPEND, COMMAND_TRUNCATE, COMMAND_KILL_SUID};
    c->data = data;
    c->data_bytes = one_in(40) ? sizeof(data) : ANY(sizes);
    c->offset = any_offset();
    c->flags |= ANY(flags);
    c->claim = one_in(4) ? ++claim : 0;
}

static void add_settings(struct command *c)
{
    static const uint32_t ids[] = {0, 1000, 1001, 50};
    c->set = 1u << random_below(8) | (one_in(2) ? 1u << random_below(8) : 0);
    c->set |= one_in(3) ? COMMAND_SET_SIZE : 0;
    c->uid = ANY(ids);
    c->gid = ANY(ids);
    c->size = any_offset();
    c->atime_ns = random_below(1000);
    c->mtime_ns = -(int64_t)random_below(1000);
    c->flags = (one_in(2) ? COMMAND_KILL_SUID : 0) | (one_in(2) ? COMMAND_CHECK_WRITE : 0);
    c->claim = (c->set & COMMAND_SET_SIZE) && one_in(4) ? ++claim : 0;
    c->if_version = one_in(20) ? store_applied_index(store) + 1 : 0;
}

/* Mostly an ACL that says no more than a mode. */
static void add_attribute(struct command *c)
{
    static uint8_t value[ACL_BYTES];
    const bool is_extended = one_in(12);
    const struct acl_entry user = {1, (uint16_t)random_below(8), UINT32_MAX};
    const struct acl_entry owning_group = {4, 7, UINT32_MAX}, other = {32, 7, UINT32_MAX};
    const struct acl acl =
        is_extended
            ? (struct acl){5, {user, {2, 5, 1001}, owning_group, {16, 7, UINT32_MAX}, other}}
            : (struct acl){3, {user, owning_group, other}};
    const bool is_rare = one_in(c->op == COMMAND_SETXATTR ? 20 : 2);
    c->attribute = !is_rare ? ACL_ACCESS : one_in(2) ? ACL_DEFAULT : "user.a";
    c->attribute_bytes = (uint32_t)strlen(c->attribute);
    c->mode = 0;
    c->data = value;
    c->data_bytes = (uint32_t)acl_encode(&acl, value);
}

static struct command any_command(const struct pool *pool)
{
    static const enum command_op ops[] = {
        COMMAND_CREATE,    COMMAND_CREATE,   COMMAND_CREATE,      COMMAND_MKDIR,
        COMMAND_MKDIR,     COMMAND_SYMLINK,  COMMAND_MKNOD,       COMMAND_LINK,
        COMMAND_UNLINK,    COMMAND_UNLINK,   COMMAND_UNLINK,      COMMAND_RMDIR,
        COMMAND_RMDIR,     COMMAND_RENAME,   COMMAND_RENAME,      COMMAND_RENAME,
        COMMAND_WRITE,     COMMAND_WRITE,    COMMAND_WRITE,       COMMAND_WRITE,
        COMMAND_SETATTR,   COMMAND_SETATTR,  COMMAND_SETATTR,     COMMAND_SETATTR,
        COMMAND_FALLOCATE, COMMAND_SETXATTR, COMMAND_REMOVEXATTR, COMMAND_END_REWRITE};
    static const uint32_t ranges[] = {0, 0, FALLOC_FL_KEEP_SIZE, FALLOC_FL_ZERO_RANGE,
                                      FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE};
    static const uint16_t renames[] = {0, 0, 0, COMMAND_NOREPLACE, COMMAND_EXCHANGE};
    const enum command_op op = ANY(ops);
    const uint64_t parent = ANY(pool->dirs);
    struct command c = command_of_name(op, parent, ANY(names));
    c.caller = any_caller();
    c.ino = one_in(6) ? ANY(pool->dirs) : ANY(pool->files);
    c.mode = any_mode() | (one_in(4) ? 022u << COMMAND_UMASK_SHIFT : 0);
    if (op == COMMAND_CREATE)
        c.flags = COMMAND_WITH_DATA | (one_in(2) ? COMMAND_EXCLUSIVE : 0);
    if (op == COMMAND_CREATE || op == COMMAND_WRITE) {
        add_data(&c);
    } else if (op == COMMAND_SETATTR) {
        add_settings(&c);
    } else if (op == COMMAND_SETXATTR || op == COMMAND_REMOVEXATTR) {
        add_attribute(&c);
    } else if (op == COMMAND_SYMLINK) {
        c.data = "target";
        c.data_bytes = 6;
    } else if (op == COMMAND_MKNOD) {
        c.mode |= one_in(2) ? S_IFIFO : S_IFCHR;
        c.rdev = random_below(100);
    } else if (op == COMMAND_RENAME) {
        c.new_parent = one_in(30) ? ANY(pools).dirs[0] : ANY(pool->dirs);
        c.new_name = ANY(names);
        c.new_name_bytes = (uint8_t)strlen(c.new_name);
        c.flags = ANY(renames);
    } else if (op == COMMAND_FALLOCATE) {
        c.mode = ANY(ranges);
        c.offset = any_offset();
        c.size = 1 + any_offset();
    } else if (op == COMMAND_END_REWRITE) {
        c.owner = holder.session;
        c.ended = claim;
    }
    return c;
}

/* Follows a random name, so that the pool keeps up with the tree. */
static void explore(struct pool *pool)
{
    struct store_attr attr;
    const char *name = ANY(names);
    if (store_lookup(store, ANY(pool->dirs), name, strlen(name), &attr) != 0)
        return;
    if (S_ISDIR(attr.mode))
        pool->dirs[1 + random_below(DIRS - 1)] = attr.ino;
    else
        ANY(pool->files) = attr.ino;
}

/* ---- What queries show ---- */

enum { ANSWERS = DELEGATED * (FILES + DIRS * (NAMES + 3)) };

struct view {
    unsigned count;
    struct answer {
        int status;
        struct store_attr attr;
    } answers[ANSWERS];
};

/* Without a name, the inode's own attributes. One that is removed may show for a while. */
static void ask(struct view *view, uint64_t ino, const char *name)
{
    struct answer *answer = &view->answers[view->count++];
    answer->status = name ? store_lookup(store, ino, name, strlen(name), &answer->attr)
                          : store_getattr(store, ino, &answer->attr);
    if (!name && answer->status == 0 && answer->attr.nlink == 0)
        answer->status = -ESTALE;
}

static void look(struct view *view)
{
    view->count = 0;
    for (const struct pool *pool = pools; pool < pools + DELEGATED; pool++) {
        for (unsigned i = 0; i < FILES; i++)
            ask(view, pool->files[i], NULL);
        for (unsigned i = 0; i < DIRS; i++) {
            ask(view, pool->dirs[i], NULL);
            ask(view, pool->dirs[i], ".");
            ask(view, pool->dirs[i], "..");
            for (unsigned k = 0; k < NAMES; k++)
                ask(view, pool->dirs[i], names[k]);
        }
    }
}

static void assert_unchanged(const struct view *before)
{
    struct view now;
    look(&now);
    for (unsigned i = 0; i < ANSWERS; i++) {
        assert_int_equal(now.answers[i].status, before->answers[i].status);
        if (now.answers[i].status == 0)
            assert_as_predicted(&before->answers[i].attr, &now.answers[i].attr);
    }
}

static void apply_batch(unsigned count)
{
    struct view before;
    look(&before);
    apply_queued(count);
    assert_unchanged(&before);
    retire();
    assert_unchanged(&before);
}

/* ---- The test ---- */

static void prepare(unsigned seed)
{
    random_seed(seed);
    claim = 0;
    for (unsigned i = 0; i < DELEGATED; i++) {
        const uint64_t root = delegated[i].root;
        for (unsigned k = 0; k < DIRS; k++)
            pools[i].dirs[k] = root;
        for (unsigned k = 0; k < FILES; k++)
            pools[i].files[k] = root;
    }
    assert_int_equal(do_volume(COMMAND_SET_VOLUME, delegated[1].root, 20 * CHUNK, 12), 0);
    retire();
}

/*
 * Most commands that are not predicted are dropped, so that the queue grows long. The others are
 * applied, and show how many successes prediction misses.
 */
static void predictions_agree_with_the_rules(void **state)
{
    enum { APPLIED_ONE_IN = 25 };
    static unsigned seed;
    unsigned predicted[COMMAND_END_REWRITE + 1] = {0}, total = 0, missed = 0;
    (void)state;
    prepare(++seed);
    for (unsigned i = 0; i < COMMANDS; i++) {
        const unsigned which = random_below(DELEGATED);
        explore(&pools[which]);
        const struct command c = any_command(&pools[which]);
        if (predict(&delegated[which], c)) {
            predicted[c.op]++;
            total++;
        } else if (one_in(APPLIED_ONE_IN)) {
            apply_batch(queued);
            missed += apply_unpredicted(c) == 0;
        }
        if (queued == MOST_QUEUED || (queued > 0 && one_in(40)))
            apply_batch(1 + random_below(queued));
    }
    apply_batch(queued);
    check_volumes();
    check_fingerprint();
    print_message("seed %u: %u predicted, about %u successes not\n", seed, total,
                  missed * APPLIED_ONE_IN);
    assert_true(total > COMMANDS / 6 && missed * APPLIED_ONE_IN < total);
    for (unsigned op = COMMAND_CREATE; op <= COMMAND_MKNOD; op++)
        assert_true(predicted[op] > 0);
}

int main(void)
{
    const char *more = getenv("RAFTFS_PREDICT_SEEDS");
    const struct CMUnitTest tests[] = {cmocka_unit_test_setup_teardown(
        predictions_agree_with_the_rules, predict_setup, predict_teardown)};
    int failed = 0;
    for (long left = more ? strtol(more, NULL, 10) : SEEDS; left > 0 && !failed; left--)
        failed = cmocka_run_group_tests(tests, NULL, NULL);
    return failed;
}
