/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/text.h"

#include <errno.h>
#include <stdckdint.h>
#include <strings.h>

#include "base/escape.h"
#include "formats/label.h"
#include "store/apply/command.h"

enum { NS_PER_SECOND = 1000 * 1000 * 1000 };

static const char byte_order_mark[] = "\xef\xbb\xbf";

struct keyword {
    const char *name;
    enum step_kind kind;
    unsigned options;
};

static const struct keyword operations[] = {{"put", STEP_PUT, 0},
                                            {"get", STEP_GET, 0},
                                            {"delete", STEP_DELETE, 0},
                                            {"mkdir", STEP_MKDIR, 0},
                                            {"rename", STEP_RENAME, 0},
                                            {"stat", STEP_LIST, 0},
                                            {"list", STEP_LIST, STEP_NAMES},
                                            {"tree", STEP_LIST, STEP_NAMES | STEP_DEEP},
                                            {"rmtree", STEP_RMTREE, 0},
                                            {"mkdirs", STEP_MKDIRS, 0},
                                            {"chmod", STEP_CHMOD, 0},
                                            {"chown", STEP_CHOWN, 0},
                                            {"symlink", STEP_SYMLINK, 0},
                                            {"setxattr", STEP_SETXATTR, 0},
                                            {"removexattr", STEP_REMOVEXATTR, 0},
                                            {"mtime", STEP_MTIME, 0},
                                            {0}};

static const struct keyword conditions[] = {
    {"exists", STEP_IF_EXISTS, 0}, {"absent", STEP_IF_ABSENT, 0}, {"revision", STEP_IF_REVISION, 0},
    {"equals", STEP_IF_EQUALS, 0}, {"tag", STEP_IF_TAG, 0},       {0}};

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

static bool is_printable_ascii(struct slice word)
{
    for (size_t i = 0; i < word.bytes; i++)
        if ((unsigned char)word.data[i] < ' ' || (unsigned char)word.data[i] > '~')
            return false;
    return true;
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

/* NULL: it is none. */
static const struct keyword *find_keyword(const struct keyword *keywords, struct slice word)
{
    while (keywords->name && !is_word(word, keywords->name))
        keywords++;
    return keywords->name ? keywords : NULL;
}

static bool unescape(struct txn_text *text, struct slice *word)
{
    return escape_decode((char *)word->data, &word->bytes) ||
           fail(text, -EINVAL,
                "bad escape: use three octal digits, such as \\012 for a newline or \\134 for a "
                "backslash");
}

static bool fail_path(struct txn_text *text)
{
    return fail(text, -EINVAL, "a path must be below the root, without .. or NUL");
}

/* Whether the step takes the root is known only at the end of its line. */
static bool parse_path(struct txn_text *text, struct cursor *line, struct slice *path)
{
    *path = next_word(line);
    if (path->bytes == 0)
        return fail(text, -EINVAL, "a path is missing");
    if (!unescape(text, path))
        return false;
    int error = steps_is_root(*path) ? 0 : steps_check_path(*path);
    if (error == -EPERM)
        return fail(text, error, "special files cannot be part of a transaction");
    if (error == -ENAMETOOLONG)
        return fail(text, error, "a path is limited to 4095 bytes, and each name in it to 255");
    return error == 0 || fail_path(text);
}

static bool parse_value(struct txn_text *text, struct cursor *line, struct slice *value)
{
    if (line->at < line->end)
        line->at++; /* the separator */
    *value = (struct slice){line->at, (size_t)(line->end - line->at)};
    line->at = line->end;
    return unescape(text, value);
}

static bool to_number(struct slice word, unsigned base, uint64_t most, uint64_t *number)
{
    bool valid = word.bytes > 0;
    *number = 0;
    for (size_t i = 0; valid && i < word.bytes; i++) {
        unsigned digit = (unsigned)(word.data[i] - '0');
        valid = digit < base && !ckd_mul(number, *number, base) && !ckd_add(number, *number, digit);
    }
    return valid && *number <= most;
}

static bool to_id(struct slice word, uint64_t *id)
{
    *id = STEP_SAME_ID;
    return word.bytes == 0 || to_number(word, 10, STEP_SAME_ID - 1, id);
}

static bool parse_owner(struct txn_text *text, struct cursor *line, uint64_t *number)
{
    struct slice user = next_word(line), group = {0};
    const char *colon = memchr(user.data, ':', user.bytes);
    uint64_t uid, gid;
    if (colon) {
        group = (struct slice){colon + 1, (size_t)(user.data + user.bytes - colon - 1)};
        user.bytes -= group.bytes + 1;
    }
    if (!to_id(user, &uid) || !to_id(group, &gid) || user.bytes + group.bytes == 0)
        return fail(text, -EINVAL, "give the owner as numbers: UID, UID:GID or :GID");
    *number = uid << 32 | gid;
    return true;
}

/* [@][-]SECONDS[.FRACTION], as stat(1), find(1) and date(1) print it. Excess digits are dropped. */
static bool to_time(struct slice word, uint64_t *number)
{
    const char *at = word.data, *end = at + word.bytes;
    at += at < end && *at == '@';
    bool is_negative = at < end && *at == '-';
    at += is_negative;
    const char *point = memchr(at, '.', (size_t)(end - at));
    uint64_t ns, unit = NS_PER_SECOND;
    if (!to_number((struct slice){at, (size_t)((point ? point : end) - at)}, 10, INT64_MAX / unit,
                   &ns))
        return false;
    ns *= unit;
    for (at = point ? point + 1 : end; at < end; at++) {
        if (*at < '0' || *at > '9')
            return false;
        unit /= 10;
        ns += (uint64_t)(*at - '0') * unit;
    }
    *number = is_negative ? -ns : ns;
    return ns <= (uint64_t)INT64_MAX + is_negative;
}

static bool parse_target(struct txn_text *text, struct cursor *line, struct slice *target)
{
    if (!parse_value(text, line, target))
        return false;
    int error = steps_check_target(*target);
    return error == 0 || fail(text, error, "a link's target has 1 to 4095 bytes, and no NUL");
}

/* The argument is put together within the line, which is long enough. */
static bool parse_xattr(struct txn_text *text, struct cursor *line, struct step *step)
{
    struct slice name = next_word(line), value;
    if (name.bytes == 0)
        return fail(text, -EINVAL, "the attribute's name is missing");
    if (!unescape(text, &name))
        return false;
    if (!steps_allows_attribute(name))
        return fail(text, -EPERM,
                    "a transaction sets only ACLs, and user.* attributes that are not read-only "
                    "and have names of up to 255 bytes");
    step->argument = name;
    if (step->kind == STEP_REMOVEXATTR)
        return true;
    if (!parse_value(text, line, &value))
        return false;
    char *start = (char *)value.data - name.bytes - 1;
    memmove(start, name.data, name.bytes);
    start[name.bytes] = '\0';
    step->argument = (struct slice){start, name.bytes + 1 + value.bytes};
    return true;
}

/* Likewise: the options take the byte before the prefix, or else the line's first. */
static bool parse_options(struct txn_text *text, struct cursor *line, struct step *step,
                          unsigned options)
{
    bool lists = step->kind == STEP_LIST;
    struct slice word = next_word(line), prefix = {0};
    for (; lists && (is_word(word, "values") || is_word(word, "xattrs")); word = next_word(line))
        options |= is_word(word, "values") ? STEP_VALUES : STEP_XATTRS;
    if (word.bytes && !is_word(word, "prefix"))
        return fail(text, -EINVAL,
                    lists ? "expected values, xattrs or prefix; write a space in a path as \\040"
                          : "expected prefix; write a space in a path as \\040");
    if (word.bytes) {
        options |= STEP_PREFIX;
        prefix = next_word(line);
        if (!unescape(text, &prefix))
            return false;
        if (prefix.bytes > COMMAND_NAME_BYTES || memchr(prefix.data, '/', prefix.bytes))
            return fail(text, -EINVAL, "a prefix is the start of one name, without a slash");
    }
    char *start = prefix.bytes ? (char *)prefix.data - 1 : text->line.data;
    *start = (char)options;
    step->argument = (struct slice){start, 1 + prefix.bytes};
    return true;
}

/* ---- Lines ---- */

static const struct keyword *parse_head(struct txn_text *text, struct cursor *line,
                                        struct slice first, struct slice *path)
{
    const struct keyword *keyword = find_keyword(operations, first);
    if (!is_printable_ascii(first))
        fail(text, -EINVAL,
             "the keyword has a control or non-ASCII character, such as a colour code or a "
             "no-break space: save the text as plain UTF-8");
    else if (!keyword && !is_word(first, "if"))
        fail(text, -EINVAL,
             "expected if, put, delete, mkdir, rename, get, stat, list, tree, mkdirs, rmtree, "
             "chmod, chown, symlink, setxattr, removexattr, mtime, label, stale or commit");
    if (text->error || !parse_path(text, line, path))
        return NULL;
    if (!keyword)
        keyword = find_keyword(conditions, next_word(line));
    if (!keyword)
        fail(text, -EINVAL, "expected exists, absent, revision, equals or tag after the path");
    return keyword;
}

static bool parse_argument(struct txn_text *text, struct cursor *line, struct step *step,
                           unsigned options)
{
    switch (step->kind) {
    case STEP_PUT:
    case STEP_IF_EQUALS:
        return parse_value(text, line, &step->argument);
    case STEP_RENAME:
        return parse_path(text, line, &step->argument) &&
               (!steps_is_root(step->argument) || fail_path(text));
    case STEP_IF_REVISION:
        return to_number(next_word(line), 10, UINT64_MAX, &step->number) ||
               fail(text, -EINVAL, "a revision is a decimal number, as in user.raftfs.revision");
    case STEP_IF_TAG:
        return to_number(next_word(line), 10, UINT64_MAX, &step->number) ||
               fail(text, -EINVAL, "a tag is a decimal number, the last word of an entry line");
    case STEP_CHMOD:
        return to_number(next_word(line), 8, 07777, &step->number) ||
               fail(text, -EINVAL, "a mode is an octal number up to 7777, such as 644");
    case STEP_CHOWN:
        return parse_owner(text, line, &step->number);
    case STEP_MTIME:
        return to_time(next_word(line), &step->number) ||
               fail(text, -EINVAL,
                    "give the time as seconds since 1970, such as 1700000000.5, for a year from "
                    "1678 to 2261");
    case STEP_SYMLINK:
        return parse_target(text, line, &step->argument);
    case STEP_SETXATTR:
    case STEP_REMOVEXATTR:
        return parse_xattr(text, line, step);
    case STEP_LIST:
    case STEP_RMTREE:
        return parse_options(text, line, step, options);
    default:
        return true;
    }
}

static bool parse_end(struct txn_text *text, struct cursor *line)
{
    return next_word(line).bytes == 0 ||
           fail(text, -EINVAL, "too many words: write a space in a path as \\040");
}

static void parse_label(struct txn_text *text, struct cursor *line)
{
    const struct slice label = next_word(line);
    if (!label_is_valid(label.data, label.bytes) || next_word(line).bytes)
        fail(text, -EINVAL, "a label has " LABEL_RULE);
    else if (text->steps.bytes && steps_label(text->steps.data, text->steps.bytes).bytes)
        fail(text, -EINVAL, "a transaction has only one label");
    else
        steps_add_label(&text->steps, label);
}

static void parse_step(struct txn_text *text)
{
    struct cursor line = {text->line.data, text->line.data + text->line.bytes};
    struct step step = {.line = (uint16_t)(text->lines + 1)};
    if (line.end[-1] == '\r')
        line.end--;
    struct slice first = next_word(&line);
    if (is_word(first, "stale")) {
        text->kinds |= parse_end(text, &line) ? TXN_TEXT_STALE : 0;
        return;
    }
    if (is_word(first, "label")) {
        parse_label(text, &line);
        return;
    }
    const struct keyword *keyword = parse_head(text, &line, first, &step.path);
    if (!keyword)
        return;
    step.kind = keyword->kind;
    if (!parse_argument(text, &line, &step, keyword->options) || !parse_end(text, &line))
        return;
    if (steps_is_root(step.path) && !step_takes_root(&step)) {
        fail_path(text);
        return;
    }
    steps_add(&text->steps, &step);
    text->kinds |= 1u << step.kind;
}

enum { KEPT_LINE_BYTES = 1024 }; /* a larger buffer is not kept for the next line */

static void fail_bare_cr(struct txn_text *text)
{
    fail(text, -EINVAL, "a line ends with CR alone: save the text with LF or CRLF");
}

/* To its writer, what follows a CR is the next line, which may be a condition. */
static void check_comment(struct txn_text *text)
{
    struct cursor rest = {memchr(text->line.data, '\r', text->line.bytes),
                          text->line.data + text->line.bytes};
    if (rest.at && next_word(&rest).bytes)
        fail_bare_cr(text);
}

/* Such a text is one endless line, which would be dropped at the close without an error. */
static bool has_commit_after_cr(const struct txn_text *text)
{
    const size_t bytes = strlen("\rcommit");
    return text->line.bytes >= bytes &&
           is_word((struct slice){text->line.data + text->line.bytes - bytes, bytes}, "\rcommit");
}

static void end_line(struct txn_text *text)
{
    if (text->lines + 1 == STEPS_MAX_LINES)
        fail(text, -E2BIG, "a transaction is limited to 1000 lines, including commit");
    else if (text->line.bytes > 0 && text->line.data[0] != '#')
        parse_step(text);
    else if (text->line.bytes > 0)
        check_comment(text);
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

static bool is_in_escape(const struct txn_text *text)
{
    size_t back = text->line.bytes < ESCAPE_BYTES - 1 ? text->line.bytes : ESCAPE_BYTES - 1;
    return back && memchr(text->line.data + text->line.bytes - back, '\\', back);
}

static bool continues_escape(const struct txn_text *text, char c)
{
    return c >= '0' && c <= '7' && is_in_escape(text);
}

/* Takes at once the next bytes that take_before_commit() would only count and append. */
static size_t take_plain(struct txn_text *text, const char *data, size_t bytes)
{
    const size_t back = strlen("commit");
    if (text->line.bytes <= back || is_in_escape(text) ||
        memchr(text->line.data + text->line.bytes - back, '\r', back))
        return 0;
    const size_t room = TXN_TEXT_BYTES - text->bytes, most = bytes < room ? bytes : room;
    size_t count = 0;
    while (count < most && data[count] != '\n' && data[count] != '\r' && data[count] != '\\')
        count++;
    array_append(&text->line, data, count);
    text->bytes += count;
    return count;
}

static void take_before_commit(struct txn_text *text, char c)
{
    if ((is_blank(c) || c == '\n') && line_is(text, "commit"))
        text->committed = true;
    else if (!continues_escape(text, c) && ++text->bytes > TXN_TEXT_BYTES)
        fail_too_long(text);
    else if (c == '\n')
        end_line(text);
    else if (text->line.bytes > 0 || !is_blank(c))
        *(char *)array_extend(&text->line, 1) = c;
    if (!text->error && has_commit_after_cr(text))
        fail_bare_cr(text);
    if (text->bytes == strlen(byte_order_mark) && line_is(text, byte_order_mark))
        text->line.bytes = 0;
}

static void take_after_commit(struct txn_text *text, char c, int error)
{
    text->in_comment = c == '#' || (text->in_comment && c != '\n');
    if (!text->in_comment && !is_blank(c) && c != '\n' && c != '\f' && c != '\v')
        fail(text, error, "text after commit: open the file again for another transaction");
}

int txn_text_parse(struct txn_text *text, const char *data, size_t bytes)
{
    /* EINVAL promises that nothing was applied, and an earlier piece's `commit` has run. */
    const int excess_error = text->committed ? -EALREADY : -EINVAL;
    for (size_t i = 0; i < bytes && text->error == 0; i++) {
        if (text->committed) {
            take_after_commit(text, data[i], excess_error);
            continue;
        }
        i += take_plain(text, data + i, bytes - i - 1);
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
