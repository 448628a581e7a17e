/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/duration.h"

static void durations_are_read_as_typed(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t ms;
    } cases[] = {{"0", 0},
                 {"30", 30000},
                 {"5s", 5000},
                 {"5min", 300000},
                 {"5M", 300000},
                 {"250ms", 250},
                 {"1h30m", 5400000},
                 {" 1 Hour 30 mins\r\n", 5400000},
                 {"1.5h", 5400000},
                 {".5", 500},
                 {"0.0001s", 1},
                 {"2 days", 172800000},
                 {"5200w", 5200 * UINT64_C(604800000)}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t ms;
        assert_true(duration_parse(cases[i].text, strlen(cases[i].text), &ms));
        assert_int_equal(ms, cases[i].ms);
    }
}

static void anything_else_is_rejected(void **state)
{
    (void)state;
    static const char *const texts[] = {"",
                                        " ",
                                        "s",
                                        ".",
                                        "-5s",
                                        "5x",
                                        "5ss",
                                        "1h30",
                                        "1 2",
                                        "1,5h",
                                        "1.2.3s",
                                        "1month",
                                        "99999999999999999999999",
                                        "99999999w",
                                        "40000w 40000w",
                                        "0.12345678901s"};
    uint64_t ms;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        assert_false(duration_parse(texts[i], strlen(texts[i]), &ms));
}

static void options_keep_their_earlier_spellings(void **state)
{
    (void)state;
    static const char *const texts[] = {"10", "+10", "1e1", "0xa", "10.0", "10s", "9s1000ms"};
    double seconds;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_true(duration_parse_option(texts[i], &seconds));
        assert_true(seconds == 10);
    }
    assert_false(duration_parse_option("", &seconds));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(durations_are_read_as_typed),
        cmocka_unit_test(anything_else_is_rejected),
        cmocka_unit_test(options_keep_their_earlier_spellings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
