/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "http/tokens.h"

static struct tokens *parse(const char *text, char why[TOKENS_WHY_BYTES])
{
    return tokens_parse(text, strlen(text), why);
}

static void expect_grant(const char *token, bool writes, const char *prefix)
{
    struct grant grant;
    assert_true(tokens_find(token, strlen(token), &grant));
    assert_int_equal(grant.writes, writes);
    assert_string_equal(grant.prefix, prefix);
}

static void lines_give_grants(void **state)
{
    (void)state;
    char why[TOKENS_WHY_BYTES];
    struct grant grant;
    assert_false(tokens_find("a", 1, &grant));
    tokens_install(parse("# comment\n\n a\tro\r\nab rw /app/web/\nb ro /\nc ro \\043a\\040b", why));
    expect_grant("a", false, "");
    expect_grant("ab", true, "app/web");
    expect_grant("b", false, "");
    expect_grant("c", false, "#a b");
    assert_false(tokens_find("", 0, &grant));
    assert_false(tokens_find("a\0", 2, &grant));
    assert_false(tokens_find("abc", 3, &grant));
    assert_false(tokens_find("#", 1, &grant));
    tokens_install(parse("", why));
    assert_false(tokens_find("a", 1, &grant));
    tokens_install(NULL);
}

static void a_wrong_line_is_named_but_not_quoted(void **state)
{
    (void)state;
    static const char *const lines[] = {
        "SECRET",          "SECRET read",           "ro SECRET",         "SECRET ro a b",
        "SECRET ro # me",  "SECRET ro a/../b",      "SECRET ro //",      "SECRET ro a\\9",
        "SECRET ro \\000", "SECRET ro .raft/local", "SECRET\xc3\xa9 ro", "first rw"};
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        char text[100], why[TOKENS_WHY_BYTES];
        snprintf(text, sizeof(text), "first ro\n%s\nlast ro\n", lines[i]);
        assert_null(parse(text, why));
        assert_memory_equal(why, "line 2: ", 8);
        assert_null(strstr(why, "SECRET"));
    }
    char why[TOKENS_WHY_BYTES];
    assert_null(tokens_parse("a ro\0 app", 9, why));
}

static void limits_are_exact(void **state)
{
    (void)state;
    static char text[(TOKENS_MAX + 1) * 16];
    char why[TOKENS_WHY_BYTES];
    struct grant grant;
    snprintf(text, sizeof(text), "%0*d ro", TOKEN_BYTES + 1, 7);
    assert_null(parse(text, why));
    tokens_install(parse(text + 1, why));
    assert_true(tokens_find(text + 1, TOKEN_BYTES, &grant));
    assert_false(tokens_find(text, TOKEN_BYTES, &grant));
    assert_false(tokens_find(text + 1, TOKEN_BYTES + 1, &grant));
    char *end = text;
    for (int i = 0; i < TOKENS_MAX; i++)
        end += sprintf(end, "%d ro %d\n", i, i);
    tokens_install(parse(text, why));
    expect_grant("999", false, "999");
    sprintf(end, "more ro");
    assert_null(parse(text, why));
    tokens_install(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lines_give_grants),
        cmocka_unit_test(a_wrong_line_is_named_but_not_quoted),
        cmocka_unit_test(limits_are_exact),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
