/* SPDX-License-Identifier: MIT */
/*
 * steps_transactions.c - the step that runs a transaction, as one call of the history.
 *
 * Its lines are separated by semicolons. Each has a kind, a path, and perhaps a value or a second
 * path: "equals a 1; put a 2; rename b c".
 */
#include <errno.h>
#include <string.h>

#include "base/escape.h"
#include "base/text.h"
#include "kernel/system_calls.h"
#include "schedule/actor.h"
#include "schedule/outcome.h"

enum { RESULT_BYTES = 4096 };

static const char *const kinds[LINE_KINDS] = {
    [LINE_EXISTS] = "exists", [LINE_ABSENT] = "absent", [LINE_EQUALS] = "equals",
    [LINE_GET] = "get",       [LINE_PUT] = "put",       [LINE_DELETE] = "delete",
    [LINE_RENAME] = "rename",
};

static struct transaction_line parse_line(const struct actor *actor, char *text)
{
    const char *kind = strtok_r(text, " ", &text);
    const char *path = kind ? strtok_r(NULL, " ", &text) : NULL;
    struct transaction_line line = {.data = text, .data_bytes = strlen(text)};
    while (path && line.kind < LINE_KINDS && strcmp(kinds[line.kind], kind) != 0)
        line.kind++;
    if (!path || line.kind == LINE_KINDS)
        fail("line %d: a transaction's line needs a known kind and a path", actor->step->line);
    line.path = actor_path(actor, path);
    line.new_path = line.kind == LINE_RENAME ? actor_path(actor, text) : NULL;
    return line;
}

/* The lines point into the text. */
static struct transaction_call *parse(const struct actor *actor, char *text)
{
    struct transaction_call *transaction = memory_zalloc(sizeof(*transaction));
    while (text) {
        if (transaction->line_count == TRANSACTION_LINES)
            fail("line %d: the transaction is too long", actor->step->line);
        transaction->lines[transaction->line_count++] = parse_line(actor, strsep(&text, ";"));
    }
    return transaction;
}

static struct array real_text(const struct transaction_call *transaction)
{
    struct array text = {0};
    transaction_for_each (line, transaction) {
        const char *last = line->new_path ? line->new_path : line->data;
        if (line->kind <= LINE_EQUALS)
            text_append(&text, "if %s %s", line->path, kinds[line->kind]);
        else
            text_append(&text, "%s %s", kinds[line->kind], line->path);
        text_append(&text, "%s%s\n", *last ? " " : "", last);
    }
    text_append(&text, "commit\n");
    return text;
}

/* "absent PATH", or "value PATH REVISION VALUE". */
static void take_result(struct transaction_line *line, char *text)
{
    const char *kind = strsep(&text, " ");
    const char *path = strsep(&text, " ");
    if (!path || strcmp(path, line->path) != 0)
        fail("a transaction has no result for %s", line->path);
    line->data = NULL;
    if (strcmp(kind, "absent") == 0)
        return;
    (void)strsep(&text, " ");
    char *value = memory_strdup(text ? text : "");
    line->data_bytes = escape_decode_string(value);
    line->data = value;
}

/* They are lost at a crash, and if a snapshot has overtaken them. */
static void read_results(struct actor *actor, int fd, struct transaction_call *transaction)
{
    char results[RESULT_BYTES];
    const ssize_t bytes = sys_read(actor->task, fd, results, sizeof(results) - 1);
    if (bytes < 0 || bytes == sizeof(results) - 1)
        return;
    char *rest = results;
    results[bytes] = '\0';
    (void)strsep(&rest, "\n"); /* the index */
    for (int i = 0; i < transaction->line_count; i++) {
        struct transaction_line *line = &transaction->lines[i];
        if (line->kind != LINE_GET)
            continue;
        take_result(line, strsep(&rest, "\n"));
        if (line->data)
            array_append(&actor->data, line->data, line->data_bytes);
    }
    transaction->has_results = true;
}

static int64_t step_transaction(struct actor *actor, const struct argument *a)
{
    struct transaction_call *transaction = parse(actor, memory_strdup(a[0].text));
    struct call *call = actor_begin(actor, CALL_TRANSACTION, "txn");
    call->transaction = transaction;
    call->path = transaction->lines[0].path;
    call->data = a[0].text;
    call->data_bytes = a[0].bytes;
    actor->data.bytes = 0;
    const int fd = sys_open(actor->task, "/.raft/txn", O_RDWR, 0);
    if (fd < 0)
        return actor_end(actor, fd);
    struct array text = real_text(transaction);
    const ssize_t written = sys_write(actor->task, fd, text.data, strlen(text.data));
    array_free(&text);
    if (written >= 0)
        read_results(actor, fd, transaction);
    sys_close(actor->task, fd);
    return actor_end(actor, written < 0 ? written : 0);
}

const struct step_type transaction_steps[] = {
    {"txn LINES: as in \"equals a 1; get b; rename b c\"; gives the values", step_transaction,
     .arguments = {ARGUMENT_TEXT}},
    {0},
};
