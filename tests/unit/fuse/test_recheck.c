/* SPDX-License-Identifier: MIT */
/* Which requests the daemon checks again after the kernel was given several modes of one file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "fuse/cache/layer.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/file/layer.h"
#include "fuse/mount_state.h"
#include "fuse/request/request.h"
#include "store/apply/permit.h"

static const uint64_t file = UINT64_C(1) << 32 | 1;

/* After the kernel has got these modes in this order. A 0 ends them. */
static bool is_write_rechecked(const uint32_t *modes)
{
    struct file_layer files = {};
    struct cache_layer cache = {};
    struct request_layer requests = {};
    struct mount *m = &(struct mount){.files = &files, .cache = &cache, .requests = &requests};
    map_init(&m->files->inodes);
    notify_init(m, false);
    kernel_cache_add(&m->cache->notifier.cache, file, false,
                     (struct kernel_name){STORE_ROOT_INO, "file"});
    for (; *modes; modes++)
        recheck_note_entry(m, file, &(struct store_attr){.ino = file, .mode = S_IFREG | *modes});
    const bool is_due = recheck_is_due(&(struct request){.mount = m}, file, PERMIT_WRITE);
    notify_free(m);
    map_close(&m->files->inodes);
    return is_due;
}

static void only_a_lost_permission_is_rechecked(void **state)
{
    (void)state;
    assert_false(is_write_rechecked((uint32_t[]){0666, 0666, 0}));
    assert_false(is_write_rechecked((uint32_t[]){0600, 0644, 0666, 0}));
    assert_false(is_write_rechecked((uint32_t[]){0644, 0600, 0}));
    assert_true(is_write_rechecked((uint32_t[]){0666, 0600, 0}));
}

static void a_late_answer_does_not_undo_a_chmod(void **state)
{
    (void)state;
    assert_true(is_write_rechecked((uint32_t[]){0666, 0600, 0666, 0}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_lost_permission_is_rechecked),
        cmocka_unit_test(a_late_answer_does_not_undo_a_chmod),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
