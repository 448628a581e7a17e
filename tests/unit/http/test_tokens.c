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

static void files_are_read_as_editors_save_them(void **state)
{
    (void)state;
    char why[TOKENS_WHY_BYTES];
    static const char *const texts[] = {"\xef\xbb\xbf# c\r\na rw app\r\nb ro\r\n",
                                        "\357\273\277a rw app\nb ro", "# c\ra rw app\rb ro\r",
                                        "a rw app\rb ro"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        tokens_install(parse(texts[i], why));
        expect_grant("a", true, "app");
        expect_grant("b", false, "");
    }
    assert_null(parse("a rw\rapp", why)); /* it must not get the whole tree */

    static const char little[] = "\xff\xfe"
                                 "a\0 \0r\0w\0 \0\xe9\0\xac\x20\x3d\xd8\0\xde\r\0\n\0";
    static const char big[] = "\xfe\xff\0b\0 \0r\0o\0 \0x";
    tokens_install(tokens_parse(little, sizeof(little) - 1, why));
    expect_grant("a", true, "\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80");
    tokens_install(tokens_parse(big, sizeof(big) - 1, why));
    expect_grant("b", false, "x");
    tokens_install(NULL);
    /* A truncated prefix must not become the whole tree. */
    assert_null(tokens_parse(big, sizeof(big) - 2, why));
    assert_null(tokens_parse(little, 18, why));
}

static void expect_doubt(const char *prefix, const char *words)
{
    char text[100], why[TOKENS_WHY_BYTES];
    size_t line;
    snprintf(text, sizeof(text), "# comment\nSECRET rw %s\n", prefix);
    struct tokens *tokens = parse(text, why);
    const char *doubt = tokens_doubt(tokens, 0, "/mnt/raft/", &line);
    assert_int_equal(line, 2);
    if (words ? !doubt || !strstr(doubt, words) : doubt != NULL)
        fail_msg("%s: %s", prefix, doubt ? doubt : "no doubt");
    tokens_free(tokens);
}

static void a_prefix_that_names_an_unlikely_key_is_doubted(void **state)
{
    (void)state;
    expect_doubt("/mnt/raft/app", "mount point");
    expect_doubt("/mnt/raft", "mount point");
    expect_doubt("app/*", "wildcard");
    expect_doubt("*", "wildcard");
    expect_doubt("\"app\"", "quotes");
    expect_doubt("app\xc2\xa0", "invisible");
    static const char *const meant[] = {"",           "/",         "/app/",  "mnt/raft/app",
                                        "/mnt/rafts", "app/\\052", "o'brien"};
    for (size_t i = 0; i < sizeof(meant) / sizeof(meant[0]); i++)
        expect_doubt(meant[i], NULL);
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
        cmocka_unit_test(files_are_read_as_editors_save_them),
        cmocka_unit_test(a_prefix_that_names_an_unlikely_key_is_doubted),
        cmocka_unit_test(limits_are_exact),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
