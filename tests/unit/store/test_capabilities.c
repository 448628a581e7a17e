/* SPDX-License-Identifier: MIT */
/* Capabilities grant no more than Linux does. On a mount the kernel's own check would hide that. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "store/apply/permit.h"

/* In a user namespace that maps the users 100 to 109 and the groups 200 to 209. */
static struct command_caller confined(uint32_t capabilities)
{
    return (struct command_caller){.uid = 7,
                                   .gid = 7,
                                   .capabilities = capabilities,
                                   .mapped_uids = {{{7, 1}, {100, 10}}},
                                   .mapped_gids = {{{7, 1}, {200, 10}}}};
}

static void they_reach_mapped_ids_only(void **state)
{
    (void)state;
    struct command chown = {.set = COMMAND_SET_UID, .caller = confined(PERMIT_CAPABILITIES)};
    const struct command_caller *who = &chown.caller;
    for (uint32_t uid = 98; uid < 112; uid++) {
        for (uint32_t gid = 198; gid < 212; gid++) {
            struct store_attr attr = {.mode = S_IFREG | 0600, .uid = uid, .gid = gid};
            bool user = uid >= 100 && uid < 110, both = user && gid >= 200 && gid < 210;
            assert_int_equal(permit_access(who, &attr, PERMIT_WRITE), both ? 0 : -EACCES);
            assert_int_equal(permit_setattr(&chown, &attr), both ? 0 : -EPERM);
            assert_int_equal(permit_keeps_sgid(who, &attr), both);
            assert_int_equal(permit_is_owner(who, &attr), user);
        }
    }
    assert_false(permit_keeps_suid(who));
}

static void each_grants_its_own_part(void **state)
{
    (void)state;
    struct store_attr file = {.mode = S_IFREG | 0600, .uid = 100, .gid = 200}, dir = file;
    dir.mode = S_IFDIR | S_ISVTX | 0777;
    for (int bit = CAP_CHOWN; bit <= CAP_FSETID; bit++) {
        struct command_caller who = confined(1u << bit);
        struct command chown = {.set = COMMAND_SET_GID, .caller = who};
        struct command chmod = {.set = COMMAND_SET_MODE, .caller = who};
        assert_int_equal(permit_setattr(&chown, &file) == 0, bit == CAP_CHOWN);
        assert_int_equal(permit_setattr(&chmod, &file) == 0, bit == CAP_FOWNER);
        assert_int_equal(permit_delete(NULL, &who, &dir, &file) == 0, bit == CAP_FOWNER);
        assert_int_equal(permit_keeps_sgid(&who, &file), bit == CAP_FSETID);
        assert_int_equal(permit_access(&who, &file, PERMIT_WRITE) == 0, bit == CAP_DAC_OVERRIDE);
        assert_int_equal(permit_access(&who, &file, PERMIT_READ) == 0,
                         bit == CAP_DAC_OVERRIDE || bit == CAP_DAC_READ_SEARCH);
        assert_int_equal(permit_access(&who, &file, PERMIT_EXECUTE), -EACCES);
    }
}

static void they_are_encoded_only_if_there_are_any(void **state)
{
    (void)state;
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct command c = {.op = COMMAND_SETATTR, .lease = 3, .caller = confined(0)}, back;
    struct buf *plain = command_encode(&c);
    assert_true(command_decode(&back, groups, plain->data, plain->bytes));
    assert_int_equal(back.flags, COMMAND_LEASED);

    c.caller.capabilities = 1 << CAP_FOWNER;
    struct buf *capable = command_encode(&c);
    assert_true(capable->bytes > plain->bytes);
    assert_true(command_decode(&back, groups, capable->data, capable->bytes));
    assert_int_equal(back.lease, 3);
    assert_int_equal(back.caller.capabilities, 1 << CAP_FOWNER);
    assert_memory_equal(&back.caller.mapped_uids, &c.caller.mapped_uids,
                        sizeof(struct command_ids));
    assert_memory_equal(&back.caller.mapped_gids, &c.caller.mapped_gids,
                        sizeof(struct command_ids));

    c.caller.capabilities = 1 << CAP_KILL;
    struct buf *unknown = command_encode(&c);
    assert_false(command_decode(&back, groups, unknown->data, unknown->bytes));
    buf_unref(unknown);
    buf_unref(capable);
    buf_unref(plain);
}

static void limited_root_is_an_ordinary_user(void **state)
{
    (void)state;
    uint32_t groups[COMMAND_MAX_GROUPS];
    const struct store_attr own = {.mode = S_IFREG | 0400};
    const struct store_attr other = {.mode = S_IFREG | 0600, .uid = 100, .gid = 200};
    struct command c = {.op = COMMAND_SETATTR, .set = COMMAND_SET_UID}, back;
    assert_int_equal(permit_access(&c.caller, &other, PERMIT_WRITE), 0);
    assert_true(permit_reads_all(&c.caller) && permit_may_act_as(&c.caller, 100, 200));

    c.caller.capabilities = COMMAND_LIMITED_ROOT;
    struct buf *limited = command_encode(&c);
    assert_true(command_decode(&back, groups, limited->data, limited->bytes));
    assert_int_equal(permit_access(&back.caller, &own, PERMIT_READ), 0);
    assert_int_equal(permit_access(&back.caller, &own, PERMIT_WRITE), -EACCES);
    assert_int_equal(permit_access(&back.caller, &other, PERMIT_READ), -EACCES);
    assert_int_equal(permit_setattr(&back, &other), -EPERM);
    assert_false(permit_is_owner(&back.caller, &other) || permit_keeps_sgid(&back.caller, &other));
    assert_false(permit_reads_all(&back.caller) || permit_may_act_as(&back.caller, 100, 200));

    c.caller.uid = 7;
    struct buf *not_root = command_encode(&c);
    assert_false(command_decode(&back, groups, not_root->data, not_root->bytes));
    buf_unref(not_root);
    buf_unref(limited);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(they_reach_mapped_ids_only),
        cmocka_unit_test(each_grants_its_own_part),
        cmocka_unit_test(they_are_encoded_only_if_there_are_any),
        cmocka_unit_test(limited_root_is_an_ordinary_user),
    };
    return cmocka_run_group_tests_name("capabilities", tests, NULL, NULL);
}
