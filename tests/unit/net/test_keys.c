/* SPDX-License-Identifier: MIT */
/* The text of a key file, as people write it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "raft/net/keys.h"

#define A       "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
#define A_LARGE "00112233445566778899AABBCCDDEEFF00112233445566778899AABBCCDDEEFF"
#define B       "ff112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"

static struct keys parse(const char *text)
{
    struct keys keys;
    char why[KEYS_WHY_BYTES] = "";
    if (!keys_parse(&keys, text, strlen(text), why))
        fail_msg("%s: %s", text, why);
    return keys;
}

static void a_key_is_found_however_it_is_written(void **state)
{
    (void)state;
    static const char *const texts[] = {
        A,
        A "\n",
        A "\r\n",
        "\xef\xbb\xbf" A,
        "\t " A_LARGE "  # made on Monday",
        "# made on Monday\n\n   \n" A "\n" A_LARGE "\n",
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct keys keys = parse(texts[i]);
        assert_int_equal(keys.count, 1);
        assert_int_equal(keys.list[0].secret[1], 0x11);
        assert_false(keys_take_none(&keys));
        assert_memory_equal(keys.list[0].id, parse(A).list[0].id, KEY_ID_BYTES);
    }
}

static void keys_keep_their_order(void **state)
{
    (void)state;
    char name[KEY_NAME_BYTES];
    struct keys keys = parse(B "\nNone\n" A);
    assert_int_equal(keys.count, 3);
    assert_int_equal(keys.list[0].secret[0], 0xff);
    key_name(&keys.list[1], name);
    assert_string_equal(name, "none");
    assert_true(keys_take_none(&keys));
    assert_ptr_equal(keys_find(&keys, parse(A).list[0].id), &keys.list[2]);
}

static void a_line_that_is_no_key_is_named(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *word;
    } bad[] = {
        {A "\n" A "0\n", "line 2 "}, {"\n\nnon\n", "line 3 "}, {A " " B, "line 1 "},
        {"g" A, "line 1 "},          {"", "--new-key"},        {"#" A, "--new-key"},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct keys keys;
        char why[KEYS_WHY_BYTES] = "";
        assert_false(keys_parse(&keys, bad[i].text, strlen(bad[i].text), why));
        assert_non_null(strstr(why, bad[i].word));
    }
}

static void a_generated_key_is_valid_and_unique(void **state)
{
    (void)state;
    char first[KEY_TEXT_BYTES], second[KEY_TEXT_BYTES];
    assert_int_equal(key_new(first), 0);
    assert_int_equal(key_new(second), 0);
    assert_string_not_equal(first, second);
    assert_int_equal(parse(first).count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_is_found_however_it_is_written),
        cmocka_unit_test(keys_keep_their_order),
        cmocka_unit_test(a_line_that_is_no_key_is_named),
        cmocka_unit_test(a_generated_key_is_valid_and_unique),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
