/* SPDX-License-Identifier: MIT */
/* The handover's records: what one release writes, every later one reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <unistd.h>

#include "formats/handover.h"

static int read_back(const struct handover *written, struct handover *read)
{
    int fd = handover_write(written);
    assert_true(fd >= 0);
    int status = handover_read(read, fd);
    close(fd);
    return status;
}

#define ASSERT_FIELD(type, field, number) \
    assert_int_equal(offsetof(struct type, field), (number) * sizeof(uint64_t))

/* The last field of each record of version 1. New ones go after it. */
static void test_released_fields_stay_in_place(void **state)
{
    (void)state;
    ASSERT_FIELD(handover_process, debug_log, 3);
    ASSERT_FIELD(handover_text, key, 0);
    ASSERT_FIELD(handover_formats, feature_level, 2);
    ASSERT_FIELD(handover_node, heard_us, 4);
    ASSERT_FIELD(handover_attr, ordinal, 14);
    ASSERT_FIELD(handover_orphan, moved_bytes, 23);
    ASSERT_FIELD(handover_orphan, xattrs_bytes, 24);
    ASSERT_FIELD(handover_orphan, charged_bytes, 26);
    ASSERT_FIELD(handover_snapshot, made_ns, 5);
    ASSERT_FIELD(handover_mount, changes_lost_after, 16);
    ASSERT_FIELD(handover_request, lock_ticket, 0);
    ASSERT_FIELD(handover_request, loss_mark, 2);
    ASSERT_FIELD(handover_walk, nodeid, 2);
    ASSERT_FIELD(handover_kernel_inode, has_xattrs, 6);
    ASSERT_FIELD(handover_kernel_name, dir, 1);
    ASSERT_FIELD(handover_invalidation, pages, 1);
    ASSERT_FIELD(handover_change, coalesced, 27);
    ASSERT_FIELD(handover_alias, ino, 1);
    ASSERT_FIELD(handover_handle, admitted_version, 11);
    ASSERT_FIELD(handover_inode, whole_version, 15);
    ASSERT_FIELD(handover_view, read_end, 7);
    ASSERT_FIELD(handover_rewrite, age_ms, 12);
    ASSERT_FIELD(handover_id_range, count, 1);
    ASSERT_FIELD(handover_deferred, attr, 32);
    ASSERT_FIELD(handover_lock_owner, unsure, 5);
    ASSERT_FIELD(handover_lock_command, ended, 8);
    ASSERT_FIELD(handover_lock_command, releaser, 11);
    ASSERT_FIELD(handover_lock_release, session, 1);
    ASSERT_FIELD(handover_special_file, seen, 1);
    ASSERT_FIELD(handover_event_reader, place, 2);
    ASSERT_FIELD(handover_event_ring, left, 3);
    ASSERT_FIELD(handover_event, time_ns, 3);
    ASSERT_FIELD(handover_transaction, output_bytes, 15);
    assert_int_equal(sizeof(struct handover_attr), 15 * sizeof(uint64_t)); /* it is embedded */
    assert_int_equal(HANDOVER_TRANSACTION, 24);
    assert_int_equal(HANDOVER_TEXT_UNPROTECTED, 8);
}

static void test_released_framing(void **state)
{
    (void)state;
    struct handover h = {0};
    const struct {
        uint64_t type, field_bytes, data_bytes, key;
        char data[16];
    } expected = {2, 8, 8, 2, "node1234"};
    handover_add_text(&h, HANDOVER_TEXT_NAME, "node1234");
    assert_int_equal(h.records.bytes, sizeof(expected));
    assert_memory_equal(h.records.data, &expected, sizeof(expected));
    assert_null(handover_text(&h, HANDOVER_TEXT_KEY_FILE));
    handover_free(&h);
}

static void test_data_of_any_length_in_pieces(void **state)
{
    (void)state;
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz";
    struct handover written = {0}, read = {0};
    struct handover_alias record;
    uint64_t count = 0;
    for (uint64_t bytes = 0; bytes < sizeof(letters); bytes++) {
        record = (struct handover_alias){.nodeid = bytes};
        handover_add_text(&written, HANDOVER_TEXT_NAME, "between");
        handover_add(&written, HANDOVER_ALIAS, record);
        handover_add_data(&written, letters, bytes / 3);
        handover_add_data(&written, letters + bytes / 3, bytes - bytes / 3);
    }
    assert_int_equal(read_back(&written, &read), 0);
    handover_for_each (cursor, &read, HANDOVER_ALIAS, record) {
        assert_int_equal(record.nodeid, count);
        assert_int_equal(cursor.data_bytes, count);
        assert_int_equal(strlen(cursor.data), count);
        assert_int_equal(strncmp(cursor.data, letters, count++), 0);
    }
    assert_int_equal(count, sizeof(letters));
    handover_free(&written);
    handover_free(&read);
}

static void test_records_of_other_releases(void **state)
{
    (void)state;
    const uint64_t older[] = {7}, newer[] = {7, 8, 9};
    struct handover h = {0};
    struct handover_alias record = {.ino = 99};
    struct handover_cursor cursor = {.handover = &h};
    handover_add(&h, (enum handover_type)1000, newer);
    handover_add(&h, HANDOVER_ALIAS, older);
    handover_add(&h, HANDOVER_ALIAS, newer);
    handover_add_data(&h, "data", 4);
    assert_true(handover_next(&cursor, HANDOVER_ALIAS, &record, sizeof(record)));
    assert_true(record.nodeid == 7 && record.ino == 0);
    assert_true(handover_next(&cursor, HANDOVER_ALIAS, &record, sizeof(record)));
    assert_true(record.nodeid == 7 && record.ino == 8);
    assert_string_equal(cursor.data, "data");
    assert_false(handover_next(&cursor, HANDOVER_ALIAS, &record, sizeof(record)));
    handover_free(&h);
}

static void test_truncated_or_oversized_records_are_refused(void **state)
{
    (void)state;
    struct handover written = {0}, read = {0};
    handover_add_text(&written, HANDOVER_TEXT_NAME, "node1");
    size_t whole_bytes = written.records.bytes;
    for (written.records.bytes = 1; written.records.bytes < whole_bytes; written.records.bytes++) {
        assert_int_equal(read_back(&written, &read), -EBADMSG);
        handover_free(&read);
    }
    memset(written.records.data + 2 * sizeof(uint64_t), 0xff, sizeof(uint64_t));
    assert_int_equal(read_back(&written, &read), -EBADMSG);
    handover_free(&written);
    handover_free(&read);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_released_fields_stay_in_place),
        cmocka_unit_test(test_released_framing),
        cmocka_unit_test(test_data_of_any_length_in_pieces),
        cmocka_unit_test(test_records_of_other_releases),
        cmocka_unit_test(test_truncated_or_oversized_records_are_refused),
    };
    return cmocka_run_group_tests_name("handover", tests, NULL, NULL);
}
