/* SPDX-License-Identifier: MIT */
#include "ctl/help.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "access/json.h"

enum { LINE_BYTES = 512 };

/* In characters. An entry is a term at the margin, and its description from the second column. */
enum { MARGIN = 2, CONTINUED_TERM = 6, SECOND_COLUMN = 24, WIDTH = 80 };

static const char ending[] =
    "raftfsctl help COMMAND explains a command's options.\n"
    "\n"
    "Exit status: 0 success, 1 failed or refused, 2 usage error, 3 no mount or\n"
    "several mounts, 4 timed out (no quorum, or restart -t), 5 unhealthy (status) or\n"
    "replicas differ or are corrupt (verify), 6 a condition is false (put, rm, txn,\n"
    "sync, undo). lock exits with the status of COMMAND; 124 if -t has passed, 125\n"
    "if the lock was lost.\n";

/* ---- Synopses ---- */

void help_add_flag_name(struct text *text, enum flag flag)
{
    const struct flag_row *row = &flag_table[flag];
    if (row->letter)
        text_add(text, "-%c", row->letter);
    else
        text_add(text, "--%s", row->name);
}

static void add_argument(struct text *text, const struct flag_row *row)
{
    if (row->argument)
        text_add(text, row->implied ? "[=%s]" : " %s", row->argument);
}

static void add_flags(struct text *text, const struct command *form)
{
    for (size_t i = 0; i < COMMAND_FLAGS && form->flags[i].flag; i++) {
        const struct flag_use *use = &form->flags[i];
        bool is_required = use->style == STYLE_REQUIRED;
        bool has_alternative = i + 1 < COMMAND_FLAGS && use[1].style == STYLE_ALTERNATIVE;
        text_add(text, "%s", use->style == STYLE_ALTERNATIVE ? " | " : is_required ? " " : " [");
        help_add_flag_name(text, use->flag);
        add_argument(text, &flag_table[use->flag]);
        if (!is_required && !has_alternative)
            text_add(text, "]%s", use->style == STYLE_REPEATED ? "…" : "");
    }
}

void help_add_synopsis(struct text *text, const struct command *form)
{
    bool flags_first = form->traits & COMMAND_SHOWS_FLAGS_FIRST;
    text_add(text, "%s", form->name);
    if (form->action)
        text_add(text, command_is_default(form) ? " [%s]" : " %s", form->action);
    if (flags_first)
        add_flags(text, form);
    if (form->operands)
        text_add(text, " %s", form->operands);
    if (!flags_first)
        add_flags(text, form);
}

/* ---- Layout ---- */

/* Adds words from that column on, and returns the column after them. Brackets are not broken. */
static int add_wrapped(struct array *page, const char *words, int column, int indent)
{
    for (const char *word = words; *word;) {
        int bytes = 0, characters = 0;
        for (int depth = 0; word[bytes] && (word[bytes] != ' ' || depth > 0); bytes++) {
            depth += (word[bytes] == '[') - (word[bytes] == ']');
            characters += (word[bytes] & 0xc0) != 0x80; /* UTF-8 */
        }
        int gap = word != words;
        if (gap && column + gap + characters > WIDTH) {
            text_append(page, "\n");
            column = 0;
            gap = indent;
        }
        text_append(page, "%*s%.*s", gap, "", bytes, word);
        column += gap + characters;
        word += bytes + (word[bytes] == ' ');
    }
    return column;
}

static void add_entry(struct array *page, const char *term, const char *description)
{
    text_append(page, "%*s", MARGIN, "");
    int column = add_wrapped(page, term, MARGIN, CONTINUED_TERM);
    if (column + 2 > SECOND_COLUMN || MARGIN + strlen(term) > WIDTH) {
        text_append(page, "\n");
        column = 0;
    }
    text_append(page, "%*s", SECOND_COLUMN - column, "");
    add_wrapped(page, description, SECOND_COLUMN, SECOND_COLUMN);
    text_append(page, "\n");
}

/* ---- Parts of a page ---- */

static void add_forms(struct array *page, const struct command *command)
{
    for (const struct command *form = command; form; form = command_next_form(form)) {
        char synopsis[LINE_BYTES];
        help_add_synopsis(&(struct text){.out = synopsis, .bytes = sizeof(synopsis)}, form);
        add_entry(page, synopsis, form->summary);
    }
}

static void explain_flag(struct array *page, enum flag flag, const char *explanation)
{
    const struct flag_row *row = &flag_table[flag];
    char term[LINE_BYTES];
    struct text text = {.out = term, .bytes = sizeof(term)};
    help_add_flag_name(&text, flag);
    if (row->letter && row->name)
        text_add(&text, ", --%s", row->name);
    add_argument(&text, row);
    assert(explanation || row->explanation);
    add_entry(page, term, explanation ? explanation : row->explanation);
}

/* A flag that several forms list is explained as in the first. */
static void explain_own_flags(struct array *page, const struct command *command,
                              bool is_explained[FLAG_END])
{
    for (const struct command *form = command; form; form = command_next_form(form)) {
        for (size_t i = 0; i < COMMAND_FLAGS && form->flags[i].flag; i++) {
            const struct flag_use *use = &form->flags[i];
            if (!is_explained[use->flag])
                explain_flag(page, use->flag, use->explanation);
            is_explained[use->flag] = true;
        }
    }
}

static void explain_common_flags(struct array *page, const bool is_explained[FLAG_END])
{
    text_append(page, "Common options:\n");
    for (enum flag flag = FLAG_FIRST; flag < FLAG_END; flag++)
        if (flag_table[flag].is_common && !is_explained[flag])
            explain_flag(page, flag, NULL);
}

/* ---- Pages ---- */

static void add_overview(struct array *page)
{
    text_append(page, "usage: raftfsctl [-m DIR] [-o json] [-t SECONDS] COMMAND\n\n");
    for (const struct command *command = command_table; command; command = command_next(command))
        add_forms(page, command);
    text_append(page, "\n");
    explain_common_flags(page, (bool[FLAG_END]){false});
    text_append(page, "\n%s", ending);
}

static void add_command(struct array *page, const struct command *command)
{
    struct array own = {0};
    bool is_explained[FLAG_END] = {false};
    explain_own_flags(&own, command, is_explained);
    text_append(page, "usage: raftfsctl [OPTIONS] %s …\n\n", command->name);
    add_forms(page, command);
    if (own.data)
        text_append(page, "\nOptions:\n%s", own.data);
    text_append(page, "\nExample:\n  raftfsctl %s\n\n", command->example);
    explain_common_flags(page, is_explained);
    text_append(page, "\nraftfsctl(1) has the details.\n");
    array_free(&own);
}

static void print_json(const struct command *command)
{
    struct array forms = {0}, own = {0};
    char example[LINE_BYTES];
    add_forms(&forms, command);
    explain_own_flags(&own, command, (bool[FLAG_END]){false});
    snprintf(example, sizeof(example), "raftfsctl %s", command->example);
    json_begin_object(NULL);
    json_add_string("command", command->name);
    json_add_string("usage", forms.data);
    json_add_string("options", own.data ? own.data : "");
    json_add_string("example", example);
    json_end_object();
    array_free(&forms);
    array_free(&own);
}

void help_print(const struct command *command, bool json)
{
    if (json && command) {
        print_json(command);
    } else if (json) {
        json_begin_array(NULL);
        for (command = command_table; command; command = command_next(command))
            print_json(command);
        json_end_array();
    } else {
        struct array page = {0};
        if (command)
            add_command(&page, command);
        else
            add_overview(&page);
        fputs(page.data, stdout);
        array_free(&page);
    }
}
