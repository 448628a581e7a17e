/* SPDX-License-Identifier: MIT */
/* step_text.c - parses a step by the usage in its row of the table (steps.h). */
#include "schedule/step_text.h"

#include <string.h>

#include "base/memory.h"
#include "base/text.h"
#include "schedule/fault_text.h"
#include "schedule/steps.h"

enum { HIGHEST_ERRNO = 133 };

static bool take_text(struct words *line, const char *what, struct argument *out)
{
    struct word word;
    if (!words_take(line, what, &word))
        return false;
    out->text = word.text;
    out->bytes = word.bytes;
    return true;
}

static bool take_descriptor(struct words *line, struct argument *out)
{
    if (!words_take_number(line, "a descriptor", &out->number))
        return false;
    return (out->number >= 0 && out->number < STEP_DESCRIPTORS) ||
           words_refuse(line, "descriptors are numbered from 0 to %d", STEP_DESCRIPTORS - 1);
}

static bool take_count(struct words *line, struct argument *out)
{
    return words_take_number(line, "a count", &out->number) &&
           ((out->number > 0 && out->number <= STEP_MOST_COUNT) ||
            words_refuse(line, "a count must be from 1 to %d", STEP_MOST_COUNT));
}

static bool take_program(struct schedule *schedule, struct words *line, bool starts,
                         struct argument *out)
{
    if (!take_text(line, "a program's name", out))
        return false;
    if (!schedule)
        return words_refuse(line, "no program can be named here");
    out->program = schedule_program(schedule, out->text);
    if (starts && out->program->is_started_by_step)
        return words_refuse(line, "%s is started twice", out->text);
    out->program->is_started_by_step |= starts;
    return true;
}

static bool take_fault(struct words *line, struct argument *out)
{
    struct fault *fault = memory_alloc(sizeof(*fault));
    out->fault = fault;
    return fault_text_parse(line, fault);
}

static bool take_event(struct words *line, struct argument *out)
{
    struct trigger *trigger = memory_alloc(sizeof(*trigger));
    out->trigger = trigger;
    return fault_text_parse_event(line, trigger);
}

static bool take_argument(struct schedule *schedule, struct words *line, enum argument_kind kind,
                          struct argument *out)
{
    switch (kind) {
    case ARGUMENT_FD:
    case ARGUMENT_NEW_FD:
        return take_descriptor(line, out);
    case ARGUMENT_PATH:
        return take_text(line, "a path", out);
    case ARGUMENT_TEXT:
        return take_text(line, "a word", out);
    case ARGUMENT_NUMBER:
        return words_take_number(line, "a number", &out->number);
    case ARGUMENT_COUNT:
        return take_count(line, out);
    case ARGUMENT_CONSTANTS:
        return words_take_constants(line, &out->number);
    case ARGUMENT_DURATION:
        return words_take_duration(line, &out->number);
    case ARGUMENT_PROGRAM:
    case ARGUMENT_NEW_PROGRAM:
        return take_program(schedule, line, kind == ARGUMENT_NEW_PROGRAM, out);
    case ARGUMENT_FAULT:
        return take_fault(line, out);
    case ARGUMENT_EVENT:
        return take_event(line, out);
    case ARGUMENT_NONE:
        break;
    }
    return true;
}

static bool take_arguments(struct schedule *schedule, struct words *line, struct program_step *step)
{
    const struct step_type *type = step->type;
    for (int i = 0; i < STEP_ARGUMENTS; i++) {
        const bool is_omitted = !words_are_left(line) || words_begin_with(line, "=");
        if (is_omitted && type->optional_from && i >= type->optional_from)
            break;
        if (!take_argument(schedule, line, type->arguments[i], &step->arguments[i]))
            return false;
    }
    return true;
}

static bool take_expectation(struct words *line, struct expectation *out)
{
    if (words_skip(line, "ok"))
        return true;
    out->kind = EXPECT_RESULT;
    if (words_are_left(line) && *line->rest >= '0' && *line->rest <= '9')
        return words_take_number(line, "a result", &out->result);
    if (!words_take(line, "a result", &out->data))
        return false;
    if (out->data.was_quoted) {
        out->kind = EXPECT_DATA;
        return true;
    }
    for (out->result = -1; out->result >= -HIGHEST_ERRNO; out->result--) {
        const char *name = strerrorname_np((int)-out->result);
        if (name && strcmp(name, out->data.text) == 0)
            return true;
    }
    return words_refuse(line, "'%s' is not ok, a number, an errno or data in quotes",
                        out->data.text);
}

static bool take_expectations(struct words *line, struct program_step *step)
{
    if (!words_skip(line, "="))
        return true;
    do {
        if (step->expected_count == STEP_EXPECTATIONS)
            return words_refuse(line, "at most %d results can be expected", STEP_EXPECTATIONS);
        if (!take_expectation(line, &step->expected[step->expected_count++]))
            return false;
    } while (words_skip(line, "or"));
    return true;
}

struct program_step *step_text_parse(struct schedule *schedule, struct words *line)
{
    struct program_step *step = memory_zalloc(sizeof(*step));
    struct word name;
    words_are_left(line);
    step->text = memory_strdup(line->rest);
    if (words_skip(line, "&&"))
        step->condition = STEP_AFTER_SUCCESS;
    else if (words_skip(line, "||"))
        step->condition = STEP_AFTER_FAILURE;
    if (!words_take(line, "a step", &name))
        return NULL;
    step->type = step_type_find(name.text);
    if (!step->type) {
        words_refuse(line, "there is no step '%s'; mount_sim --list names them", name.text);
        return NULL;
    }
    if (take_arguments(schedule, line, step) && take_expectations(line, step) && words_end(line))
        return step;
    struct text error = {line->error, sizeof(line->error), strlen(line->error)};
    text_add(&error, "; the step is `%s`", step->type->usage);
    return NULL;
}
