/* SPDX-License-Identifier: MIT */
/* plan.c - collects lines, and makes choices. It leaves the cluster's random streams alone. */
#include "workloads/plan.h"

#include <stdarg.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/array_items.h"
#include "base/number.h"
#include "base/text.h"
#include "machine/clock.h"

enum { LINE_BYTES = 1024, LETTERS = 26, DIGITS = 10, MOST_TIMING = 1000000 };

static struct {
    uint64_t seed, choices;
    unsigned tokens, weak_spots;
    struct array head;     /* text */
    struct array programs; /* of struct plan_program * */
} plan;

/* ---- Choices ---- */

unsigned plan_below(uint64_t below)
{
    plan.choices++;
    const uint64_t number = XXH3_64bits_withSeed(&plan.choices, sizeof(plan.choices), plan.seed);
    return below ? (unsigned)(number % below) : 0;
}

bool plan_chance(unsigned one_in)
{
    return one_in && plan_below(one_in) == 0;
}

unsigned plan_any_us(unsigned most_us)
{
    unsigned doublings = 0;
    while (((uint64_t)MS << doublings) < most_us)
        doublings++;
    return plan_below(min_of((uint64_t)MS << plan_below(doublings + 1), most_us));
}

const char *plan_token(void)
{
    static char token[PLAN_TOKEN_BYTES + 1];
    token[0] = (char)('A' + plan.tokens / DIGITS % LETTERS);
    token[1] = (char)('0' + plan.tokens % DIGITS);
    plan.tokens++;
    return token;
}

/* ---- Text ---- */

void plan_line(const char *format, ...)
{
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    text_append(&plan.head, "%s\n", line);
}

static size_t program_count(void)
{
    return array_count(void *, &plan.programs);
}

static struct plan_program *program_at(size_t i)
{
    return array_items(void *, &plan.programs)[i];
}

/* The caller completes its heading, which is its first line. */
static struct plan_program *add_program(int node, struct array *heading)
{
    struct plan_program *program = memory_zalloc(sizeof(*program));
    *array_add(void *, &plan.programs) = program;
    snprintf(program->name, sizeof(program->name), "p%u", (uint16_t)program_count());
    program->node = node;
    text_append(heading, "program %s", program->name);
    return program;
}

struct plan_program *plan_program(int node, const char *directory)
{
    struct array heading = {0};
    struct plan_program *program = add_program(node, &heading);
    text_append(&heading, " on n%d", node + 1);
    if (directory)
        text_append(&heading, " in %s", directory);
    *array_add(char *, &program->lines) = heading.data;
    return program;
}

struct plan_program *plan_child(struct plan_program *parent, const char *words)
{
    struct array heading = {0};
    struct plan_program *child = add_program(parent->node, &heading);
    *array_add(char *, &child->lines) = heading.data;
    plan_step(parent, "%s %s", words, child->name);
    return child;
}

void plan_step(struct plan_program *program, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    *array_add(char *, &program->lines) = memory_strdup(line);
}

void plan_weak_spot(struct plan_program *program)
{
    *array_add(char *, &program->lines) = NULL;
    plan.weak_spots++;
}

char **plan_take_weak_spot(int *node)
{
    unsigned skipped = plan_below(plan.weak_spots);
    for (size_t i = 0; i < program_count(); i++) {
        struct plan_program *program = program_at(i);
        char **lines = array_items(char *, &program->lines);
        for (size_t k = 0; k < array_count(char *, &program->lines); k++) {
            if (lines[k] || skipped-- > 0)
                continue;
            plan.weak_spots--;
            *node = program->node;
            return &lines[k];
        }
    }
    return NULL;
}

/* ---- Beginning and end ---- */

void plan_begin(uint64_t seed)
{
    memset(&plan, 0, sizeof(plan));
    plan.seed = seed;
    plan_line("timing %u", plan_below(MOST_TIMING));
}

char *plan_finish(void)
{
    for (size_t i = 0; i < program_count(); i++) {
        struct plan_program *program = program_at(i);
        char **lines = array_items(char *, &program->lines);
        for (size_t k = 0; k < array_count(char *, &program->lines); k++) {
            if (lines[k])
                text_append(&plan.head, "%s%s\n", k ? "    " : "\n", lines[k]);
            memory_free(lines[k]);
        }
        array_free(&program->lines);
        memory_free(program);
    }
    array_free(&plan.programs);
    return plan.head.data;
}
