/* SPDX-License-Identifier: MIT */
#include "ctl/keys/txn_paths.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/escape.h"
#include "base/memory.h"
#include "base/text.h"
#include "ctl/paths.h"
#include "ctl/question.h"

static const char byte_order_mark[] = "\xef\xbb\xbf";

struct span {
    const char *at;
    const char *end;
};

struct rewriting {
    const struct ctl *ctl;
    unsigned line;
    const char *copied; /* the input before this is in `out` */
    struct array out;
    bool changes;
    bool has_warned; /* of blanks */

    /* The first path that needs a note or a question. One is enough for all. */
    char *doubtful;
    unsigned doubtful_line;
};

/* ---- Words, as fuse/special/txn/text.c splits them ---- */

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

static struct span next_word(struct span *line)
{
    while (line->at < line->end && is_blank(*line->at))
        line->at++;
    const char *start = line->at;
    while (line->at < line->end && !is_blank(*line->at))
        line->at++;
    return (struct span){start, line->at};
}

static size_t length_of(struct span word)
{
    return (size_t)(word.end - word.at);
}

static bool is_keyword(struct span word, const char *keywords)
{
    for (struct span rest = {keywords, strchr(keywords, '\0')}; rest.at < rest.end;) {
        struct span keyword = next_word(&rest);
        if (length_of(keyword) == length_of(word) &&
            strncasecmp(keyword.at, word.at, length_of(word)) == 0)
            return true;
    }
    return false;
}

static bool contains(struct span word, const char *text)
{
    return memmem(word.at, length_of(word), text, strlen(text));
}

/* ---- Refusals ---- */

static int refuse(const struct rewriting *r, struct span word, const char *why)
{
    return ctl_fail(CTL_FAILED, "txn: line %u: %.*s: %s; nothing was changed", r->line,
                    (int)length_of(word), word.at, why);
}

/* Word processors curl them. An apostrophe of theirs alone is no quote. */
static int refuse_quotes(const struct rewriting *r, struct span word)
{
    static const char *const quotes[] = {"\"", "'", "`", "\u2018", "\u201c", "\u201e"};
    for (size_t i = 0; i < sizeof(quotes) / sizeof(*quotes); i++)
        if (contains(word, quotes[i]))
            return refuse(r, word,
                          "paths are not quoted: write a space as \\040, and a quote that is part "
                          "of a name in octal too, such as \\042 or \\047");
    return CTL_DONE;
}

/* They come with text that was copied from a terminal or a web page. */
static bool has_invisible_character(struct span word)
{
    static const char *const all[] = {"\033", "\u00a0", "\u200b", "\u202f", "\ufeff"};
    for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
        if (contains(word, all[i]))
            return true;
    return false;
}

static bool matches(struct span word, const char *pattern)
{
    struct array text = {};
    text_append(&text, "%.*s", (int)length_of(word), word.at);
    bool found = fnmatch(pattern, text.data, 0) == 0;
    array_free(&text);
    return found;
}

/* As after <<'EOF'. A $ inside a name, as in Java's Outer$Inner.class, is left alone. */
static bool is_unexpanded(struct span word)
{
    static const char *const all[] = {"~/*", "$[A-Za-z_0-9]*", "*/$[A-Za-z_0-9]*", "*$[{(]*",
                                      "*{*,*}*"};
    for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
        if (matches(word, all[i]))
            return true;
    return false;
}

static int check_name(const struct rewriting *r, struct span word)
{
    if (has_invisible_character(word))
        return refuse(r, word,
                      "it has an invisible character, such as a no-break space or a colour code: "
                      "remove that, or write its bytes in octal");
    if (matches(word, "*[*?]*") || matches(word, "*[[]?*]*"))
        return refuse(r, word,
                      "there are no wildcards: for the entries of a directory, write DIRECTORY "
                      "prefix [NAME] after rmtree, list or tree. In a name, * is \\052, ? is "
                      "\\077 and [ is \\133");
    if (is_unexpanded(word))
        return refuse(r, word,
                      "variables, ~ and braces are not expanded: write the path out. In a name, $ "
                      "is \\044, ~ is \\176 and { is \\173");
    return refuse_quotes(r, word);
}

static struct span without_last_slashes(struct span word)
{
    while (length_of(word) > 1 && word.end[-1] == '/')
        word.end--;
    return word;
}

/* To cp and rsync, DIRECTORY/. is its entries. Here it would be the directory itself. */
static bool ends_in_dot(struct span word)
{
    word = without_last_slashes(word);
    return word.end > word.at && word.end[-1] == '.' &&
           (word.end - 1 == word.at || word.end[-2] == '/');
}

/* ---- Paths ---- */

/* Reports what `put` would about this path. */
static int report(const struct ctl *ctl, unsigned line, const char *argument, enum path_use use)
{
    char command[32];
    struct ctl at_line = *ctl;
    struct key_path path;
    snprintf(command, sizeof(command), "txn: line %u", line);
    at_line.command = command;
    return paths_resolve(&at_line, argument, use, &path);
}

static void replace(struct rewriting *r, struct span word, const char *key)
{
    array_append(&r->out, r->copied, (size_t)(word.at - r->copied));
    escape_append(&r->out, *key ? key : "/", *key ? strlen(key) : 1);
    r->copied = word.end;
}

static int resolve(struct rewriting *r, struct span word, const char *argument)
{
    struct key_path path;
    int status = CTL_DONE;
    key_path_resolve(r->ctl->mount, argument, r->ctl->origin, &path);
    if (!path.key || path.reading == KEY_DOTTED)
        status = report(r->ctl, r->line, argument, PATH_READ);
    else if (strcmp(path.key, argument) != 0)
        replace(r, word, path.key);
    if (!r->doubtful && (path.reading == KEY_AMBIGUOUS || path.reading == KEY_AS_SHELL)) {
        r->doubtful = memory_strdup(argument);
        r->doubtful_line = r->line;
    }
    memory_free(path.key);
    return status;
}

static int take_path(struct rewriting *r, struct span word)
{
    if (ends_in_dot(word))
        return refuse(r, word,
                      "a path cannot end in a dot: write the directory's name, or / for the root, "
                      "and for its entries add the word prefix");
    int status = check_name(r, word);
    size_t bytes = length_of(word);
    char *argument = memcpy(memory_alloc(bytes + 1), word.at, bytes);
    if (status == CTL_DONE && bytes && escape_decode(argument, &bytes) &&
        !memchr(argument, '\0', bytes)) {
        argument[bytes] = '\0';
        status = resolve(r, word, argument);
    }
    memory_free(argument);
    return status;
}

/* `value` starts with its separator. The blanks are kept, since a script may mean them. */
static void warn_of_blanks(struct rewriting *r, struct span value)
{
    value.end -= value.at < value.end && value.end[-1] == '\r';
    if (r->has_warned || length_of(value) < 2 || !is_blank(value.end[-1]))
        return;
    r->has_warned = true;
    question_warn(r->ctl,
                  "txn: line %u: the value ends with a space or tab, which is part of it; if that "
                  "is meant, write \\040 or \\011",
                  r->line);
}

/* `line` is what follows the keyword. */
static int take_line(struct rewriting *r, struct span keyword, struct span line)
{
    bool changes = is_keyword(keyword, "put delete mkdir mkdirs rename symlink rmtree chmod chown "
                                       "mtime setxattr removexattr");
    if (!changes && !is_keyword(keyword, "if get stat list tree"))
        return CTL_DONE;
    r->changes |= changes;
    struct span path = next_word(&line), rest = line;
    if (is_keyword(keyword, "if") && is_keyword(next_word(&rest), "absent") &&
        length_of(without_last_slashes(path)) < length_of(path))
        return refuse(r, path,
                      "with a slash at its end, a path is absent even if a file has that name: "
                      "remove the slash");
    int status = take_path(r, path);
    if (status != CTL_DONE)
        return status;
    if (is_keyword(keyword, "rename"))
        return take_path(r, next_word(&line));
    if (is_keyword(keyword, "setxattr"))
        next_word(&line);
    if (is_keyword(keyword, "put symlink setxattr") ||
        (is_keyword(keyword, "if") && is_keyword(next_word(&line), "equals")))
        warn_of_blanks(r, line);
    if (is_keyword(keyword, "symlink"))
        return refuse_quotes(r, next_word(&line));
    while (is_keyword(keyword, "rmtree stat list tree") && line.at < line.end)
        if (is_keyword(next_word(&line), "prefix"))
            return check_name(r, next_word(&line));
    return CTL_DONE;
}

int txn_paths_resolve(const struct ctl *ctl, struct array *text)
{
    if (text->bytes == 0)
        return CTL_DONE;
    const char *at = text->data, *end = at + text->bytes;
    struct rewriting r = {.ctl = ctl, .copied = at};
    int status = CTL_DONE;
    if (text->bytes >= strlen(byte_order_mark) &&
        memcmp(at, byte_order_mark, strlen(byte_order_mark)) == 0)
        at += strlen(byte_order_mark);
    for (r.line = 1; status == CTL_DONE && at < end; r.line++) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        struct span line = {at, newline ? newline : end};
        struct span keyword = next_word(&line);
        if (is_keyword(keyword, "commit"))
            break;
        status = take_line(&r, keyword, line);
        at = newline ? newline + 1 : end;
    }
    if (status == CTL_DONE && r.doubtful)
        status = report(ctl, r.doubtful_line, r.doubtful, r.changes ? PATH_CHANGE : PATH_READ);
    array_append(&r.out, r.copied, (size_t)(end - r.copied));
    memory_free(r.doubtful);
    array_free(text);
    *text = r.out;
    return status;
}
