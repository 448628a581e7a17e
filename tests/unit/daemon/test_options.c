/* SPDX-License-Identifier: MIT */
/* options/table.c: each row is complete, and its help and advice agree with its numbers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/build.h"
#include "base/text.h"
#include "options/kinds.h"

const char build_text[] = "tested";

static struct options options;

static bool has_range(const struct option_row *row)
{
    return row->kind == KIND_NUMBER || row->kind == KIND_SIZE || row->kind == KIND_DURATION_MS ||
           row->kind == KIND_DURATION_S;
}

static uint64_t field_of(const struct option_row *row)
{
    const void *at = (const char *)&options + row->field.offset;
    return row->field.bytes == 1   ? *(const uint8_t *)at
           : row->field.bytes == 2 ? *(const uint16_t *)at
           : row->field.bytes == 4 ? *(const uint32_t *)at
                                   : *(const uint64_t *)at;
}

/* What the field holds after the option has got the value, which must be accepted. */
static uint64_t parsed(const struct option_row *row, const char *value)
{
    value = strcmp(value, "a year") == 0 ? "366d" : strcmp(value, "a week") == 0 ? "7d" : value;
    assert_int_equal(options_set(&options, row, value), OPTIONS_RUN);
    return field_of(row);
}

static void each_row_has_the_columns_of_its_kind(void **)
{
    static const char *const unlisted[] = {"bootstrap_expect", "help", "version", nullptr};
    for (const struct option_row *row = option_rows; row->name; row++) {
        print_message("%s\n", row->name);
        assert_non_null(row->check_change);
        assert_true(row->help || text_is_one_of(row->name, unlisted));
        if (row->form == FORM_NONE)
            continue;
        assert_ptr_equal(options_find_row(row->name, row->form), row);
        assert_int_equal(row->set != nullptr, row->kind == KIND_CUSTOM);
        if (row->kind == KIND_CUSTOM)
            continue;
        assert_true(row->field.bytes > 0);
        assert_int_equal(row->operand == nullptr, row->kind == KIND_FLAG);
        assert_int_equal(row->advice != nullptr, has_range(row));
        assert_int_equal(row->most > row->least, has_range(row));
    }
}

static void the_advice_states_the_range(void **)
{
    for (const struct option_row *row = option_rows; row->name; row++) {
        if (!has_range(row) || (row->least == 0 && row->most == UINT64_MAX))
            continue;
        char least[32], most[32];
        print_message("%s\n", row->name);
        const char *range = strstr(row->advice, " from ");
        assert_true(range && sscanf(range, " from %31s to %31[^,;]", least, most) == 2);
        assert_int_equal(parsed(row, least), row->least);
        assert_int_equal(parsed(row, most), row->most); /* so it fits into the field */
        assert_int_equal(strstr(row->advice, "; or off") != nullptr, row->off != OFF_NEVER);
    }
}

static void the_help_states_the_default(void **)
{
    for (const struct option_row *row = option_rows; row->name; row++) {
        if (!has_range(row) && row->kind != KIND_CHOICE)
            continue;
        char stated[32];
        print_message("%s\n", row->name);
        options = (struct options){};
        options_set_defaults(&options);
        options.node.consistency =
            CONSISTENCY_LINEARIZABLE; /* what its default means to a member */
        const uint64_t initial = field_of(row);
        const char *text = strstr(row->help, "(default ");
        if (text && sscanf(text, "(default %31[^);]", stated) == 1)
            assert_int_equal(parsed(row, stated), initial);
        else
            assert_int_equal(initial, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_row_has_the_columns_of_its_kind),
        cmocka_unit_test(the_advice_states_the_range),
        cmocka_unit_test(the_help_states_the_default),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
