/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn_text.h"

#include <errno.h>
#include <strings.h>

#include "base/escape.h"

static const char byte_order_mark[] = "\xef\xbb\xbf";

struct keyword {
    const char *name;
    enum step_kind kind;
};

static const struct keyword operations[] = {{"put", STEP_PUT},       {"get", STEP_GET},
                                            {"delete", STEP_DELETE}, {"mkdir", STEP_MKDIR},
                                            {"rename", STEP_RENAME}, {0}};

static const struct keyword conditions[] = {{"exists", STEP_IF_EXISTS},
                                            {"absent", STEP_IF_ABSENT},
                                            {"revision", STEP_IF_REVISION},
                                            {"equals", STEP_IF_EQUALS},
                                            {0}};

/* The unparsed part of a line, which is unescaped in place. */
struct cursor {
    char *at;
    char *end;
};

static bool fail(struct txn_text *text, int error, const char *why)
{
    text->error = error;
    text->why = why;
    return false;
}

/* ---- Words ---- */

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

static bool is_word(struct slice word, const char *name)
{
    return word.data && word.bytes == strlen(name) && strncasecmp(word.data, name, word.bytes) == 0;
}

/* Empty at the end of the line. */
static struct slice next_word(struct cursor *line)
{
    while (line->at < line->end && is_blank(*line->at))
        line->at++;
    char *start = line->at;
    while (line->at < line->end && !is_blank(*line->at))
        line->at++;
    return (struct slice){start, (size_t)(line->at - start)};
}

static bool find_keyword(const struct keyword *keywords, struct slice word, enum step_kind *kind)
{
    while (keywords->name && !is_word(word, keywords->name))
        keywords++;
    *kind = keywords->kind;
    return keywords->name != NULL;
}

static bool unescape(struct txn_text *text, struct slice *word)
{
    return escape_decode((char *)word->data, &word->bytes) ||
           fail(text, -EINVAL,
                "bad escape: use three octal digits, such as \\012 for a newline or \\134 for a "
                "backslash");
}

static bool parse_path(struct txn_text *text, struct cursor *line, struct slice *path)
{
    *path = next_word(line);
    if (path->bytes == 0)
        return fail(text, -EINVAL, "a path is missing");
    if (!unescape(text, path))
        return false;
    int error = steps_check_path(*path);
    if (error == -EPERM)
        return fail(text, error, "special files cannot be part of a transaction");
    if (error == -ENAMETOOLONG)
        return fail(text, error, "a path is limited to 4095 bytes, and each name in it to 255");
    return error == 0 || fail(text, error, "a path must be below the root, without .. or NUL");
}

static bool parse_value(struct txn_text *text, struct cursor *line, struct slice *value)
{
    if (line->at < line->end)
        line->at++; /* the separator */
    *value = (struct slice){line->at, (size_t)(line->end - line->at)};
    line->at = line->end;
    return unescape(text, value);
}

static bool parse_revision(struct txn_text *text, struct cursor *line, uint64_t *number)
{
    struct slice word = next_word(line);
    bool valid = word.bytes > 0;
    for (size_t i = 0; valid && i < word.bytes; i++)
        valid = word.data[i] >= '0' && word.data[i] <= '9' &&
                !__builtin_mul_overflow(*number, 10, number) &&
                !__builtin_add_overflow(*number, word.data[i] - '0', number);
    return valid ||
           fail(text, -EINVAL, "a revision is a decimal number, as in user.raftfs.revision");
}

/* ---- Lines ---- */

static bool parse_head(struct txn_text *text, struct cursor *line, struct step *step)
{
    struct slice keyword = next_word(line);
    if (is_word(keyword, "if"))
        return parse_path(text, line, &step->path) &&
               (find_keyword(conditions, next_word(line), &step->kind) ||
                fail(text, -EINVAL, "expected exists, absent, revision or equals after the path"));
    if (!find_keyword(operations, keyword, &step->kind))
        return fail(text, -EINVAL, "expected if, put, delete, mkdir, rename, get or commit");
    return parse_path(text, line, &step->path);
}

static bool parse_argument(struct txn_text *text, struct cursor *line, struct step *step)
{
    switch (step->kind) {
    case STEP_PUT:
    case STEP_IF_EQUALS:
        return parse_value(text, line, &step->argument);
    case STEP_RENAME:
        return parse_path(text, line, &step->argument);
    case STEP_IF_REVISION:
        return parse_revision(text, line, &step->number);
    default:
        return true;
    }
}

static void parse_step(struct txn_text *text)
{
    struct cursor line = {text->line.data, text->line.data + text->line.bytes};
    struct step step = {.line = (uint16_t)(text->lines + 1)};
    if (line.end[-1] == '\r')
        line.end--;
    if (!parse_head(text, &line, &step) || !parse_argument(text, &line, &step))
        return;
    if (next_word(&line).bytes) {
        fail(text, -EINVAL, "too many words: write a space in a path as \\040");
        return;
    }
    steps_add(&text->steps, &step);
    text->kinds |= 1u << step.kind;
}

enum { KEPT_LINE_BYTES = 1024 }; /* a larger buffer is not kept for the next line */

static void end_line(struct txn_text *text)
{
    if (text->lines + 1 == STEPS_MAX_LINES)
        fail(text, -E2BIG, "a transaction is limited to 1000 lines, including commit");
    else if (text->line.bytes > 0 && text->line.data[0] != '#')
        parse_step(text);
    if (text->line.capacity > KEPT_LINE_BYTES)
        array_free(&text->line);
    text->line.bytes = 0;
    text->lines += text->error == 0;
}

static bool line_is(const struct txn_text *text, const char *word)
{
    return is_word((struct slice){text->line.data, text->line.bytes}, word);
}

static void fail_too_long(struct txn_text *text)
{
    fail(text, -E2BIG, "a transaction is limited to 1 MiB of text");
}

static void take_before_commit(struct txn_text *text, char c)
{
    if ((is_blank(c) || c == '\n') && line_is(text, "commit"))
        text->committed = true;
    else if (++text->bytes > TXN_TEXT_BYTES)
        fail_too_long(text);
    else if (c == '\n')
        end_line(text);
    else if (text->line.bytes > 0 || !is_blank(c))
        *(char *)array_extend(&text->line, 1) = c;
    if (text->bytes == strlen(byte_order_mark) && line_is(text, byte_order_mark))
        text->line.bytes = 0;
}

static void take_after_commit(struct txn_text *text, char c)
{
    text->in_comment = c == '#' || (text->in_comment && c != '\n');
    if (!text->in_comment && !is_blank(c) && c != '\n' && c != '\f' && c != '\v')
        fail(text, -EINVAL, "text after commit: open the file again for another transaction");
}

int txn_text_parse(struct txn_text *text, const char *data, size_t bytes)
{
    for (size_t i = 0; i < bytes && text->error == 0; i++) {
        if (text->committed)
            take_after_commit(text, data[i]);
        else
            take_before_commit(text, data[i]);
    }
    if (text->error || text->committed)
        return text->error;
    text->committed = line_is(text, "commit");
    if (!text->committed && text->bytes == TXN_TEXT_BYTES)
        fail_too_long(text);
    return text->error;
}

void txn_text_free(struct txn_text *text)
{
    array_free(&text->steps);
    array_free(&text->line);
}
