/* SPDX-License-Identifier: MIT */
/*
 * What is written to .raft/txn. The steps that come out are valid; they are the same when the text
 * arrives byte by byte; and printed as text again, they parse to the same. The input is also tried
 * as encoded steps, which is how they come out of the log.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/escape.h"
#include "fuse/special/txn/text.h"
#include "fuzz.h"

static void expect_same_steps(const struct txn_text *a, const struct txn_text *b)
{
    if (a->steps.bytes != b->steps.bytes ||
        (a->steps.bytes && memcmp(a->steps.data, b->steps.data, a->steps.bytes) != 0))
        abort();
}

static void print(struct array *out, const char *text)
{
    array_append(out, text, strlen(text));
}

static void print_word(struct array *out, struct slice word)
{
    print(out, " ");
    escape_encode(array_extend(out, escape_length(word.data, word.bytes)), word.data, word.bytes);
}

static void print_options(struct array *out, const struct step *step)
{
    print(out, step_options(step) & STEP_VALUES ? " values" : "");
    print(out, step_options(step) & STEP_XATTRS ? " xattrs" : "");
    print(out, step_options(step) & STEP_PREFIX ? " prefix" : "");
    print_word(out, step_prefix(step));
}

static void print_argument(struct array *out, const struct step *step)
{
    char numbers[64] = "";
    uint32_t uid = (uint32_t)(step->number >> 32), gid = (uint32_t)step->number;
    if (step->kind == STEP_IF_REVISION || step->kind == STEP_IF_TAG) {
        snprintf(numbers, sizeof(numbers), " %" PRIu64, step->number);
    } else if (step->kind == STEP_CHMOD) {
        snprintf(numbers, sizeof(numbers), " %" PRIo64, step->number);
    } else if (step->kind == STEP_CHOWN && uid != STEP_SAME_ID && gid != STEP_SAME_ID) {
        snprintf(numbers, sizeof(numbers), " %u:%u", uid, gid);
    } else if (step->kind == STEP_CHOWN) {
        snprintf(numbers, sizeof(numbers), gid == STEP_SAME_ID ? " %u" : " :%u", uid & gid);
    } else if (step->kind == STEP_MTIME) {
        bool is_negative = (int64_t)step->number < 0;
        uint64_t ns = is_negative ? -step->number : step->number;
        snprintf(numbers, sizeof(numbers), " %s%" PRIu64 ".%09" PRIu64, is_negative ? "-" : "",
                 ns / 1000000000, ns % 1000000000);
    } else if (step->kind == STEP_LIST || step->kind == STEP_RMTREE) {
        print_options(out, step);
    } else if (step->kind == STEP_SETXATTR) {
        size_t skipped = step_attribute(step).bytes + 1;
        print_word(out, step_attribute(step));
        print_word(out,
                   (struct slice){step->argument.data + skipped, step->argument.bytes - skipped});
    } else {
        print_word(out, step->argument);
    }
    print(out, numbers);
}

static void print_step(struct array *out, const struct step *step)
{
    static const char *const names[] = {
        "",      " exists", " absent", " revision", " equals",     "get",  "put",    "delete",
        "mkdir", "rename",  "label",   "",          " tag",        "stat", "rmtree", "mkdirs",
        "chmod", "chown",   "symlink", "setxattr",  "removexattr", "mtime"};
    const char *name = names[step->kind];
    if (step->kind == STEP_LIST && (step_options(step) & STEP_NAMES))
        name = step_options(step) & STEP_DEEP ? "tree" : "list";
    print(out, step_is_condition(step) ? "if" : name);
    print_word(out, step->path);
    print(out, step_is_condition(step) ? name : "");
    print_argument(out, step);
}

static void expect_round_trip(const struct txn_text *text)
{
    struct bytes_reader steps = bytes_reader(text->steps.data, text->steps.bytes);
    struct array printed = {0};
    struct txn_text again = {0};
    struct step step;
    for (unsigned line = 1; steps_next(&steps, &step); print_step(&printed, &step)) {
        /* A label has no line number, and may stand in any free line. */
        for (unsigned own = step.line ? step.line : line + (printed.bytes > 0); line < own; line++)
            print(&printed, "\n");
    }
    print(&printed, "\n");
    if (txn_text_parse(&again, printed.data, printed.bytes) < 0)
        abort();
    expect_same_steps(text, &again);
    txn_text_free(&again);
    array_free(&printed);
}

/* Only text after `commit` differs, also "commitx": in pieces it has committed before it fails. */
static void expect_same_in_pieces(const struct txn_text *whole, const char *input, size_t bytes)
{
    struct txn_text pieces = {0};
    for (size_t i = 0; i < bytes; i++)
        txn_text_parse(&pieces, input + i, 1);
    bool differs = pieces.committed && !whole->committed;
    const int error = whole->committed && whole->error ? -EALREADY : whole->error;
    if (!differs && (pieces.error != error || pieces.committed != whole->committed ||
                     pieces.lines != whole->lines || pieces.bytes != whole->bytes))
        abort();
    expect_same_steps(whole, &pieces);
    txn_text_free(&pieces);
}

void fuzz_one(const uint8_t *input, size_t bytes)
{
    struct txn_text text = {0};
    if ((txn_text_parse(&text, (const char *)input, bytes) < 0) != (text.why != NULL) ||
        !steps_are_valid(text.steps.data, text.steps.bytes))
        abort();
    expect_same_in_pieces(&text, (const char *)input, bytes);
    expect_round_trip(&text);
    txn_text_free(&text);
    (void)steps_are_valid(input, bytes);
}
