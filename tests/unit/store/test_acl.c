/* SPDX-License-Identifier: MIT */
/*
 * ACLs mean what they mean to Linux: random ones are set on a file in the store and on one in /tmp,
 * and access is compared. Needs root and ACL support in /tmp; without them the tests are reported
 * as skipped.
 */
#include "harness.h"

#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <sys/fsuid.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "store/apply/acl.h"
#include "store/apply/permit.h"

#define ROOT STORE_ROOT_INO

enum {
    ROUNDS = 300,
    FIRST_ID = 1000, /* the owner, and its group */
    IDS = 4,
    NO_ID = -1,
};
enum { USER_OBJ = 1, USER = 2, GROUP_OBJ = 4, GROUP = 8, MASK = 16, OTHER = 32 };

static uint64_t dice;

static unsigned roll(unsigned sides)
{
    dice = dice * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(dice >> 33) % sides;
}

/* ---- What is drawn ---- */

static void add(struct acl *acl, unsigned tag, uint32_t id)
{
    acl->entries[acl->count++] =
        (struct acl_entry){.tag = (uint16_t)tag, .permissions = (uint16_t)roll(8), .id = id};
}

static void add_some(struct acl *acl, unsigned tag)
{
    for (uint32_t i = 0; i < IDS; i++)
        if (roll(3) == 0)
            add(acl, tag, FIRST_ID + i);
}

static size_t draw_acl(uint8_t value[ACL_BYTES])
{
    struct acl acl = {0};
    bool plain = roll(5) == 0;
    add(&acl, USER_OBJ, (uint32_t)NO_ID);
    if (!plain)
        add_some(&acl, USER);
    add(&acl, GROUP_OBJ, (uint32_t)NO_ID);
    if (!plain)
        add_some(&acl, GROUP);
    if (acl.count > 2 || roll(2))
        add(&acl, MASK, (uint32_t)NO_ID);
    add(&acl, OTHER, (uint32_t)NO_ID);
    return acl_encode(&acl, value);
}

/* ---- Both file systems ---- */

static char dir_path[128], file_path[128], made_path[160];
static uint64_t dir_ino, file_ino;

static void set_list(uint64_t ino, const char *path, const char *which)
{
    uint8_t value[ACL_BYTES];
    size_t bytes = draw_acl(value);
    struct command c = {.op = COMMAND_SETXATTR,
                        .ino = ino,
                        .attribute = which,
                        .attribute_bytes = (uint32_t)strlen(which),
                        .data = value,
                        .data_bytes = (uint32_t)bytes};
    assert_int_equal(setxattr(path, which, value, bytes, 0), 0);
    assert_int_equal(apply(c), 0);
}

static void check_list(uint64_t ino, const char *path, const char *which)
{
    uint8_t value[ACL_BYTES];
    struct buf *ours;
    ssize_t bytes = getxattr(path, which, value, sizeof(value));
    int status = store_getxattr(store, ino, which, &ours);
    assert_int_equal(status, bytes < 0 ? -ENODATA : 0);
    if (status == 0) {
        assert_int_equal(ours->bytes, bytes);
        assert_memory_equal(ours->data, value, ours->bytes);
    }
    buf_unref(ours);
}

static void check_both(uint64_t ino, const char *path)
{
    struct stat st;
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(attr_of(ino).mode, st.st_mode);
    check_list(ino, path, ACL_ACCESS);
    check_list(ino, path, ACL_DEFAULT);
}

/* Whether the kernel grants this caller access. Only root has capabilities. */
static bool system_lets(const struct command_caller *who, int how)
{
    assert_int_equal(setgroups(who->group_count, who->groups), 0);
    setfsgid(who->gid);
    setfsuid(who->uid);
    int fd = open(file_path, how);
    int error = errno;
    setfsuid(0);
    setfsgid(0);
    assert_true(fd >= 0 || error == EACCES);
    if (fd >= 0)
        close(fd);
    return fd >= 0;
}

static void check_access(void)
{
    static const struct {
        int how;
        unsigned want;
    } ways[] = {{O_RDONLY, PERMIT_READ}, {O_WRONLY, PERMIT_WRITE}, {O_RDWR, 6}};
    uint32_t groups[2] = {FIRST_ID + roll(IDS + 1), FIRST_ID + roll(IDS + 1)};
    struct command_caller who = {.uid = FIRST_ID + roll(IDS + 1),
                                 .gid = FIRST_ID + roll(IDS + 1),
                                 .group_count = (uint16_t)roll(3),
                                 .groups = groups};
    struct store_attr attr = attr_of(file_ino);
    for (int i = 0; i < 3; i++)
        assert_int_equal(store_access(store, &who, &attr, ways[i].want),
                         system_lets(&who, ways[i].how) ? 0 : -EACCES);
}

/* ---- Tests ---- */

static int setup(void **state)
{
    if (harness_setup(state) || apply_config("members", 1))
        return -1;
    dice = 3;
    snprintf(dir_path, sizeof(dir_path), "%s/dir", top);
    snprintf(file_path, sizeof(file_path), "%s/file", top);
    snprintf(made_path, sizeof(made_path), "%s/made", dir_path);
    int fd = open(file_path, O_CREAT | O_RDWR, 0600);
    struct command_caller owner = {.uid = FIRST_ID, .gid = FIRST_ID};
    do_mkdir(ROOT, "dir", root_user, 0777);
    dir_ino = result.attr.ino;
    do_create(dir_ino, "file", owner, 0600);
    file_ino = result.attr.ino;
    return chmod(top, 0755) || mkdir(dir_path, 0700) || chmod(dir_path, 0777) || close(fd);
}

static void skip_without_lists(void)
{
    static const uint8_t minimal[] = {2, 0,   0,   0,   1,   0,  6, 0, 255, 255, 255, 255, 4,  0, 4,
                                      0, 255, 255, 255, 255, 32, 0, 4, 0,   255, 255, 255, 255};
    if (chown(file_path, FIRST_ID, FIRST_ID) != 0 ||
        setxattr(file_path, ACL_ACCESS, minimal, sizeof(minimal), 0) != 0) {
        print_message("needs root, and access control lists on /tmp: %s\n", strerror(errno));
        skip();
    }
    assert_int_equal(chmod(file_path, 0600), 0);
}

static void an_acl_grants_access_as_on_linux(void **state)
{
    (void)state;
    skip_without_lists();
    for (int i = 0; i < ROUNDS; i++) {
        if (roll(3)) {
            set_list(file_ino, file_path, ACL_ACCESS);
        } else {
            uint32_t mode = roll(01000);
            assert_int_equal(chmod(file_path, mode), 0);
            assert_int_equal(
                apply((struct command){
                    .op = COMMAND_SETATTR, .ino = file_ino, .set = COMMAND_SET_MODE, .mode = mode}),
                0);
        }
        check_both(file_ino, file_path);
        for (int k = 0; k < 5; k++)
            check_access();
    }
}

static void a_default_acl_is_inherited_as_on_linux(void **state)
{
    (void)state;
    skip_without_lists();
    for (int i = 0; i < ROUNDS; i++) {
        uint32_t mode = roll(01000), mask = roll(01000), both = mode | mask << COMMAND_UMASK_SHIFT;
        if (i > ROUNDS / 10) /* before, the mask counts */
            set_list(dir_ino, dir_path, ACL_DEFAULT);
        mode_t before = umask(mask);
        bool file = roll(2);
        int made = file ? open(made_path, O_CREAT | O_RDWR, mode) : mkdir(made_path, mode);
        umask(before);
        assert_true(made >= 0);
        assert_int_equal(file ? do_create(dir_ino, "made", root_user, both)
                              : do_mkdir(dir_ino, "made", root_user, both),
                         0);
        check_both(result.attr.ino, made_path);
        if (file)
            close(made);
        assert_int_equal(file ? unlink(made_path) : rmdir(made_path), 0);
        assert_int_equal(
            file ? do_unlink(dir_ino, "made", root_user) : do_rmdir(dir_ino, "made", root_user), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_acl_grants_access_as_on_linux, setup, harness_teardown),
        cmocka_unit_test_setup_teardown(a_default_acl_is_inherited_as_on_linux, setup,
                                        harness_teardown),
    };
    return cmocka_run_group_tests_name("acl", tests, NULL, NULL);
}
