/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fuse/writeback/byte_overlay.h"

enum { SIZE = 200 };

static void check_pieces(const struct byte_overlay *overlay)
{
    uint64_t end = 0, bytes = 0;
    for (size_t i = 0; i < byte_overlay_count(overlay); i++) {
        const struct byte_overlay_piece *piece = byte_overlay_piece(overlay, i);
        assert_true(end <= piece->start && piece->start < piece->end);
        end = piece->end;
        bytes += piece->end - piece->start;
    }
    assert_true(overlay->memory_bytes >=
                bytes + byte_overlay_count(overlay) * sizeof(struct byte_overlay_piece));
}

/* The model has 0 where the overlay has nothing. */
static void equals_an_array(void **state)
{
    (void)state;
    struct byte_overlay overlay = {0};
    char model[SIZE] = {0}, data[SIZE];
    unsigned seed = 70;
    for (int step = 0; step < 20000; step++) {
        size_t start = (size_t)rand_r(&seed) % SIZE;
        size_t bytes = (size_t)rand_r(&seed) % (step % 7 ? 9 : SIZE) % (SIZE - start + 1);
        int kind = rand_r(&seed) % 3;
        memset(data, 0, sizeof(data));
        if (kind == 0) {
            for (size_t i = 0; i < bytes; i++)
                model[start + i] = data[i] = (char)(1 + rand_r(&seed) % 100);
            byte_overlay_put(&overlay, start, data, bytes);
        } else if (kind == 1) {
            memset(model + start, 0, bytes);
            byte_overlay_remove(&overlay, start, start + bytes);
        } else {
            byte_overlay_read(&overlay, start, data, bytes);
            assert_memory_equal(data, model + start, bytes);
            assert_true(bytes == SIZE || data[bytes] == 0);
        }
        check_pieces(&overlay);
    }
    byte_overlay_remove(&overlay, 0, UINT64_MAX);
    assert_int_equal(overlay.memory_bytes, 0);
    assert_null(overlay.pieces.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(equals_an_array)};
    return cmocka_run_group_tests_name("overlay", tests, NULL, NULL);
}
