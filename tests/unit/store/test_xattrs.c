/* SPDX-License-Identifier: MIT */
/* Extended attributes, including ACLs and file capabilities. */
#include "harness.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/xattr.h>

#include "store/apply/acl.h"
#include "store/apply/permit.h"
#include "store/tables/xattrs.h"

#define ROOT STORE_ROOT_INO

static int setup(void **state)
{
    return harness_setup(state) || apply_config("members", 1);
}

static int do_setxattr(uint64_t ino, const char *name, const void *value, size_t bytes, int flags,
                       struct command_caller who)
{
    return apply((struct command){.op = COMMAND_SETXATTR,
                                  .ino = ino,
                                  .attribute = name,
                                  .attribute_bytes = (uint32_t)strlen(name),
                                  .data = value,
                                  .data_bytes = (uint32_t)bytes,
                                  .mode = (uint32_t)flags,
                                  .caller = who});
}

static int set_text(uint64_t ino, const char *name, const char *value)
{
    return do_setxattr(ino, name, value, strlen(value), 0, root_user);
}

static int do_removexattr(uint64_t ino, const char *name, struct command_caller who)
{
    return apply((struct command){.op = COMMAND_REMOVEXATTR,
                                  .ino = ino,
                                  .attribute = name,
                                  .attribute_bytes = (uint32_t)strlen(name),
                                  .caller = who});
}

static int do_chmod(uint64_t ino, uint32_t mode, struct command_caller who)
{
    return apply((struct command){
        .op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MODE, .mode = mode, .caller = who});
}

/* As a string; NULL: it is not there. */
static const char *value_of(uint64_t ino, const char *name)
{
    static char text[256];
    struct buf *value;
    int status = store_getxattr(store, ino, name, &value);
    if (status != 0) {
        assert_int_equal(status, -ENODATA);
        return NULL;
    }
    assert_true(value->bytes < sizeof(text));
    memcpy(text, value->data, value->bytes);
    text[value->bytes] = '\0';
    buf_unref(value);
    return text;
}

/* All names, each followed by a space. */
static const char *names_of(uint64_t ino, bool trusted)
{
    static char text[256];
    struct buf *names;
    assert_int_equal(store_listxattr(store, ino, trusted, &names), 0);
    assert_true(names->bytes < sizeof(text));
    memcpy(text, names->data, names->bytes);
    text[names->bytes] = '\0';
    for (uint32_t i = 0; i < names->bytes; i++)
        if (text[i] == '\0')
            text[i] = ' ';
    buf_unref(names);
    return text;
}

/* ---- Values ---- */

static void values_are_read_back_and_deleted_with_the_file(void **state)
{
    (void)state;
    do_put(ROOT, "f", "content");
    uint64_t ino = result.attr.ino;
    assert_string_equal(names_of(ino, true), "");
    assert_null(value_of(ino, "user.a"));
    assert_int_equal(set_text(ino, "user.a", "one"), 0);
    assert_int_equal(result.attr.ctime_ns, attr_of(ino).ctime_ns);
    assert_int_equal(set_text(ino, "user.b/with a slash", ""), 0);
    assert_int_equal(set_text(ino, "trusted.c", "three"), 0);
    assert_int_equal(set_text(ino, "user.a", "another"), 0);
    harness_reopen();
    assert_string_equal(value_of(ino, "user.a"), "another");
    assert_string_equal(value_of(ino, "user.b/with a slash"), "");
    assert_string_equal(names_of(ino, true), "trusted.c user.a user.b/with a slash ");
    assert_string_equal(names_of(ino, false), "user.a user.b/with a slash ");
    assert_int_equal(do_removexattr(ino, "user.a", root_user), 0);
    assert_int_equal(do_removexattr(ino, "user.a", root_user), -ENODATA);
    assert_null(value_of(ino, "user.a"));
    assert_string_equal(content_of(ino), "content");
    assert_int_equal(do_unlink(ROOT, "f", root_user), 0);
    check_fingerprint();
}

static void creating_and_replacing_are_told_apart(void **state)
{
    (void)state;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(do_setxattr(ino, "user.a", "1", 1, XATTR_REPLACE, root_user), -ENODATA);
    assert_int_equal(do_setxattr(ino, "user.a", "2", 1, XATTR_CREATE, root_user), 0);
    assert_int_equal(do_setxattr(ino, "user.a", "3", 1, XATTR_CREATE, root_user), -EEXIST);
    assert_int_equal(do_setxattr(ino, "user.a", "4", 1, XATTR_REPLACE, root_user), 0);
    assert_string_equal(value_of(ino, "user.a"), "4");
}

static void user_attributes_need_write_permission(void **state)
{
    (void)state;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(do_setxattr(ino, "user.a", "1", 1, 0, alice), -EACCES);
    assert_int_equal(do_removexattr(ino, "user.a", alice), -EACCES);
    do_mkdir(ROOT, "tmp", root_user, 01777);
    assert_int_equal(do_setxattr(result.attr.ino, "user.a", "1", 1, 0, alice), -EPERM);
    apply((struct command){.op = COMMAND_SYMLINK,
                           .parent = ROOT,
                           .name = "l",
                           .name_bytes = 1,
                           .data = "f",
                           .data_bytes = 1});
    assert_int_equal(set_text(result.attr.ino, "user.a", "1"), -EPERM);
    assert_int_equal(set_text(ino, "other.a", "1"), -EOPNOTSUPP);
    assert_int_equal(set_text(ino + 1000, "user.a", "1"), -ESTALE);
}

static void attributes_have_limits(void **state)
{
    (void)state;
    static char value[XATTRS_VALUE_BYTES + 1];
    char name[16];
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(do_setxattr(ino, "user.a", value, sizeof(value), 0, root_user), -E2BIG);
    int status = 0, count = 0;
    while (status == 0 && count < 100) {
        snprintf(name, sizeof(name), "user.%d", count++);
        status = do_setxattr(ino, name, value, sizeof(value) - 1, 0, root_user);
    }
    assert_int_equal(status, -ENOSPC);
    assert_int_equal(count, XATTRS_BYTES / XATTRS_VALUE_BYTES);
    assert_int_equal(do_setxattr(ino, "user.0", "1", 1, XATTR_REPLACE, root_user), 0);
    assert_int_equal(do_unlink(ROOT, "f", root_user), 0);
}

/* ---- Access control lists ---- */

enum { USER_OBJ = 1, USER = 2, GROUP_OBJ = 4, GROUP = 8, MASK = 16, OTHER = 32 };

static int set_acl(uint64_t ino, const char *which, const struct acl_entry *entries, uint32_t count,
                   struct command_caller who)
{
    uint8_t value[ACL_BYTES];
    struct acl acl = {.count = count};
    memcpy(acl.entries, entries, count * sizeof(*entries));
    return do_setxattr(ino, which, value, acl_encode(&acl, value), 0, who);
}

/* alice may read and write, the mask lets her read. */
static const struct acl_entry for_alice[] = {
    {USER_OBJ, 7, 0}, {USER, 6, 1000}, {GROUP_OBJ, 5, 0}, {MASK, 4, 0}, {OTHER, 0, 0}};
static const struct acl_entry minimal[] = {{USER_OBJ, 6, 0}, {GROUP_OBJ, 4, 0}, {OTHER, 4, 0}};

static bool may(uint64_t ino, struct command_caller who, unsigned want)
{
    struct store_attr attr = attr_of(ino);
    int status = store_access(store, &who, &attr, want);
    assert_true(status == 0 || status == -EACCES);
    return status == 0;
}

static void acl_and_mode_stay_consistent(void **state)
{
    (void)state;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(set_acl(ino, ACL_ACCESS, for_alice, 5, root_user), 0);
    assert_int_equal(result.attr.mode, S_IFREG | 0740);
    assert_true(may(ino, alice, PERMIT_READ));
    assert_false(may(ino, alice, PERMIT_WRITE));
    assert_false(may(ino, bob, PERMIT_READ));

    /* The group's bits are the mask now. */
    assert_int_equal(do_chmod(ino, 0664, root_user), 0);
    assert_true(may(ino, alice, PERMIT_READ | PERMIT_WRITE));
    assert_true(may(ino, bob, PERMIT_READ));
    assert_int_equal(do_setxattr(ino, "user.a", "1", 1, 0, alice), 0);
    assert_int_equal(do_setxattr(ino, "user.a", "1", 1, 0, bob), -EACCES);

    /* What the mode says alone is not kept. */
    assert_int_equal(set_acl(ino, ACL_ACCESS, minimal, 3, root_user), 0);
    assert_int_equal(result.attr.mode, S_IFREG | 0644);
    assert_string_equal(names_of(ino, true), "user.a ");
    assert_int_equal(do_removexattr(ino, ACL_ACCESS, root_user), 0);
}

static void a_default_acl_is_inherited(void **state)
{
    (void)state;
    const uint32_t umask = 077u << COMMAND_UMASK_SHIFT;
    do_mkdir(ROOT, "dir", root_user, 0755);
    uint64_t dir = result.attr.ino;
    do_mkdir(dir, "before", root_user, 0777 | umask);
    assert_int_equal(result.attr.mode, S_IFDIR | 0700);
    assert_int_equal(set_acl(dir, ACL_DEFAULT, for_alice, 5, root_user), 0);
    assert_int_equal(attr_of(dir).mode, S_IFDIR | 0755);

    do_create(dir, "f", root_user, 0666 | umask);
    assert_int_equal(result.attr.mode, S_IFREG | 0640);
    assert_true(may(result.attr.ino, alice, PERMIT_READ));
    assert_string_equal(names_of(result.attr.ino, true), ACL_ACCESS " ");
    do_mkdir(dir, "sub", root_user, 0777 | umask);
    assert_int_equal(result.attr.mode, S_IFDIR | 0740);
    assert_string_equal(names_of(result.attr.ino, true), ACL_ACCESS " " ACL_DEFAULT " ");

    assert_int_equal(set_acl(dir, ACL_DEFAULT, minimal, 3, root_user), 0);
    do_create(dir, "g", root_user, 0666 | umask);
    assert_int_equal(result.attr.mode, S_IFREG | 0644);
    assert_string_equal(names_of(result.attr.ino, true), "");
    assert_int_equal(do_removexattr(dir, ACL_DEFAULT, root_user), 0);
    do_create(dir, "h", root_user, 0666 | umask);
    assert_int_equal(result.attr.mode, S_IFREG | 0600);
}

/* Access to a directory depends on its ACL, not on the mode alone. */
static void an_acl_grants_access_to_a_directory(void **state)
{
    (void)state;
    static const struct acl_entry entries[] = {
        {USER_OBJ, 7, 0}, {USER, 7, 1000}, {GROUP_OBJ, 0, 0}, {MASK, 7, 0}, {OTHER, 0, 0}};
    do_mkdir(ROOT, "dir", root_user, 0700);
    uint64_t dir = result.attr.ino;
    assert_int_equal(do_create(dir, "f", alice, 0600), -EACCES);
    assert_int_equal(set_acl(dir, ACL_ACCESS, entries, 5, root_user), 0);
    assert_int_equal(do_create(dir, "f", alice, 0600), 0);
    assert_int_equal(do_create(dir, "g", bob, 0600), -EACCES);
    assert_int_equal(do_unlink(dir, "f", bob), -EACCES);
    assert_int_equal(do_unlink(dir, "f", alice), 0);
}

static void invalid_acls_are_refused(void **state)
{
    (void)state;
    static const struct acl_entry no_mask[] = {
        {USER_OBJ, 7, 0}, {USER, 7, 1000}, {GROUP_OBJ, 0, 0}, {OTHER, 0, 0}};
    static const struct acl_entry order[] = {{GROUP_OBJ, 0, 0}, {USER_OBJ, 7, 0}, {OTHER, 0, 0}};
    static const struct acl_entry twice[] = {
        {USER_OBJ, 7, 0}, {USER_OBJ, 7, 0}, {GROUP_OBJ, 0, 0}, {OTHER, 0, 0}};
    static const struct acl_entry much[] = {{USER_OBJ, 8, 0}, {GROUP_OBJ, 0, 0}, {OTHER, 0, 0}};
    do_create(ROOT, "f", alice, 0644);
    do_mkdir(ROOT, "dir", root_user, 0777);
    uint64_t dir = result.attr.ino;
    do_create(dir, "f", alice, 0644);
    uint64_t ino = result.attr.ino;
    assert_int_equal(set_acl(ino, ACL_ACCESS, no_mask, 4, alice), -EINVAL);
    assert_int_equal(set_acl(ino, ACL_ACCESS, order, 3, alice), -EINVAL);
    assert_int_equal(set_acl(ino, ACL_ACCESS, twice, 4, alice), -EINVAL);
    assert_int_equal(set_acl(ino, ACL_ACCESS, much, 3, alice), -EINVAL);
    assert_int_equal(do_setxattr(ino, ACL_ACCESS, "x", 1, 0, alice), -EINVAL);
    assert_int_equal(set_acl(ino, ACL_ACCESS, for_alice, 5, bob), -EPERM);
    assert_int_equal(set_acl(ino, ACL_DEFAULT, for_alice, 5, alice), -EACCES);
    assert_int_equal(set_acl(ino, ACL_ACCESS, for_alice, 5, alice), 0);
}

/* ---- Trust ---- */

static void a_change_by_another_user_clears_set_id_and_capabilities(void **state)
{
    (void)state;
    static const struct {
        uint32_t before;
        uint32_t after;
    } modes[] = {{06777, 0777}, {04666, 0666}, {02766, 0766}, {0644, 0644}};
    for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++)
        for (enum command_op op = COMMAND_WRITE; op <= COMMAND_SETATTR; op++) {
            do_put(ROOT, "f", "program");
            uint64_t ino = result.attr.ino;
            do_chmod(ino, modes[i].before, root_user);
            set_text(ino, "security.capability", "all");
            struct command change = {.op = op,
                                     .flags = COMMAND_KILL_SUID,
                                     .ino = ino,
                                     .set = op == COMMAND_SETATTR ? COMMAND_SET_SIZE : 0,
                                     .data = "x",
                                     .data_bytes = 1,
                                     .caller = alice};
            assert_int_equal(apply(change), 0);
            assert_int_equal(result.attr.mode, S_IFREG | modes[i].after);
            assert_null(value_of(ino, "security.capability"));
        }
}

static void chown_clears_set_id_and_capabilities(void **state)
{
    (void)state;
    do_put(ROOT, "f", "program");
    uint64_t ino = result.attr.ino;
    do_chmod(ino, 06755, root_user);
    set_text(ino, "security.capability", "all");
    struct command chown = {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_UID, .uid = 1000};
    assert_int_equal(apply(chown), 0);
    assert_int_equal(result.attr.mode, S_IFREG | 0755);
    assert_null(value_of(ino, "security.capability"));
}

/* SQLite's steps for so many attributes on each of two files, set by turns. */
static uint64_t steps_to_set(int count)
{
    char name[32];
    uint64_t inos[2], before = harness_steps();
    for (int i = 0; i < 2; i++) {
        snprintf(name, sizeof(name), "%d.%d", count, i);
        do_put(ROOT, name, "");
        inos[i] = result.attr.ino;
    }
    for (int i = 0; i < 2 * count; i++) {
        snprintf(name, sizeof(name), "user.%d", i / 2);
        assert_int_equal(set_text(inos[i % 2], name, "value"), 0);
    }
    return harness_steps() - before;
}

static void many_attributes_cost_linear_time(void **state)
{
    (void)state;
    harness_count_steps();
    uint64_t few = steps_to_set(300), many = steps_to_set(3000);
    print_message("steps: %ju for 300, %ju for 3000\n", (uintmax_t)few, (uintmax_t)many);
    assert_in_range(many, few, 11 * few);
}

/* Replicas must agree on ENOSPC, whatever each has cached. */
static void the_limit_is_exact_after_any_change(void **state)
{
    (void)state;
    static const char value[XATTRS_VALUE_BYTES];
    enum { NAMES = 20, CAPABILITY = 0 };
    size_t taken[NAMES] = {0}, total = 0;
    char name[32];
    int refused = 0;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    srand(1);
    for (int step = 0; step < 600; step++) {
        int i = rand() % NAMES;
        snprintf(name, sizeof(name), i == CAPABILITY ? "security.capability" : "user.%d", i);
        size_t left = XATTRS_BYTES - (total - taken[i]), bytes = XATTRS_VALUE_BYTES, now = 0;
        if (rand() % 50 == 0)
            harness_reopen();
        if (rand() % 8 == 0 && i == CAPABILITY) {
            assert_int_equal(do_write(ino, 0, "x", 1, 0), 0); /* drops it */
        } else if (rand() % 8 == 0) {
            assert_int_equal(do_removexattr(ino, name, root_user), taken[i] ? 0 : -ENODATA);
        } else {
            if (left >= strlen(name) && left - strlen(name) < bytes)
                bytes = left - strlen(name) + (size_t)(rand() % 2);
            bool fits = strlen(name) + bytes <= left;
            assert_int_equal(do_setxattr(ino, name, value, bytes, 0, root_user),
                             fits ? 0 : -ENOSPC);
            now = fits ? strlen(name) + bytes : taken[i];
            refused += !fits;
        }
        total += now - taken[i];
        taken[i] = now;
    }
    assert_true(refused > 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
        TEST(values_are_read_back_and_deleted_with_the_file),
        TEST(creating_and_replacing_are_told_apart),
        TEST(user_attributes_need_write_permission),
        TEST(attributes_have_limits),
        TEST(the_limit_is_exact_after_any_change),
        TEST(acl_and_mode_stay_consistent),
        TEST(a_default_acl_is_inherited),
        TEST(an_acl_grants_access_to_a_directory),
        TEST(invalid_acls_are_refused),
        TEST(a_change_by_another_user_clears_set_id_and_capabilities),
        TEST(chown_clears_set_id_and_capabilities),
        TEST(many_attributes_cost_linear_time),
    };
    return cmocka_run_group_tests_name("xattrs", tests, NULL, NULL);
}
