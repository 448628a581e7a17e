/* SPDX-License-Identifier: MIT */
/* shrink.c - works on the text. What no longer parses fails in another way, and is not taken. */
#include "schedule/shrink.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/array_items.h"
#include "base/text.h"
#include "cluster/event.h"
#include "schedule/runner.h"

#define HEADING "program "
#define BLANKS  " \t"

enum { OTHER_TIMINGS = 4, MOST_RUNS = 3000 };

struct line {
    const char *text;
    bool is_dropped, is_on_trial; /* to be dropped */
    bool is_unconditional;
};

struct shrinker {
    struct line *lines;
    size_t count;
    uint64_t timing, kind;
    unsigned other_timings, runs;
};

static bool is_heading(const struct line *line)
{
    return strncmp(line->text, HEADING, strlen(HEADING)) == 0;
}

/* What follows its && or ||; NULL if it has none. */
static const char *after_condition(const struct line *line)
{
    const char *step = line->text + strspn(line->text, BLANKS);
    return strncmp(step, "&& ", 3) == 0 || strncmp(step, "|| ", 3) == 0 ? step + 3 : NULL;
}

static char *join(const struct shrinker *s)
{
    struct array text = {0};
    text_append(&text, "timing %ju\n", (uintmax_t)s->timing);
    for (const struct line *line = s->lines; line < s->lines + s->count; line++) {
        if (line->is_dropped || line->is_on_trial)
            continue;
        if (line->is_unconditional)
            text_append(&text, "    %s\n", after_condition(line));
        else
            text_append(&text, "%s%s\n", is_heading(line) ? "\n" : "", line->text);
    }
    return text.data;
}

/* Ends the trial of all lines. */
static bool still_fails(struct shrinker *s)
{
    char *text = join(s);
    bool fails = false;
    for (unsigned i = 0; i <= s->other_timings && !fails && s->runs < MOST_RUNS; i++) {
        const uint64_t timing = i ? s->runs : s->timing;
        const struct verdict verdict = runner_run(text, timing, TRACE_NOTHING, NULL);
        s->runs++;
        fails = verdict.failure[0] && verdict.kind == s->kind;
        if (fails)
            s->timing = timing;
        else if (verdict.failure[0])
            break;
    }
    memory_free(text);
    for (struct line *line = s->lines; line < s->lines + s->count; line++) {
        line->is_dropped |= fails && line->is_on_trial;
        line->is_on_trial = false;
    }
    return fails;
}

static bool starts(const struct line *line, const char *program)
{
    return !line->is_dropped && line->is_on_trial && text_is_listed(program, line->text, BLANKS) &&
           (text_is_listed("fork", line->text, BLANKS) ||
            text_is_listed("run", line->text, BLANKS) ||
            text_is_listed("thread", line->text, BLANKS));
}

static void name_of(const struct line *heading, char name[EVENT_WORD_BYTES])
{
    const char *text = heading->text + strlen(HEADING);
    snprintf(name, EVENT_WORD_BYTES, "%.*s", (int)strcspn(text, BLANKS), text);
}

/* With its steps, and with the lines that name it. */
static void put_program_on_trial(struct shrinker *s, struct line *heading)
{
    char name[EVENT_WORD_BYTES];
    name_of(heading, name);
    for (struct line *line = s->lines; line < s->lines + s->count; line++)
        line->is_on_trial |= text_is_listed(name, line->text, BLANKS);
    for (struct line *line = heading + 1;
         line < s->lines + s->count && isblank((unsigned char)line->text[0]); line++)
        line->is_on_trial = true;
}

/* The heading of a program that would no longer be started, or NULL. */
static struct line *find_orphan(struct shrinker *s)
{
    for (struct line *heading = s->lines; heading < s->lines + s->count; heading++) {
        char name[EVENT_WORD_BYTES];
        if (heading->is_dropped || heading->is_on_trial || !is_heading(heading))
            continue;
        name_of(heading, name);
        for (const struct line *line = s->lines; line < s->lines + s->count; line++)
            if (starts(line, name))
                return heading;
    }
    return NULL;
}

static bool drop_programs(struct shrinker *s)
{
    bool has_dropped = false;
    for (struct line *line = s->lines; line < s->lines + s->count; line++) {
        if (line->is_dropped || !is_heading(line))
            continue;
        for (struct line *heading = line; heading; heading = find_orphan(s))
            put_program_on_trial(s, heading);
        has_dropped |= still_fails(s);
    }
    return has_dropped;
}

/* From the end, since a step needs only earlier ones. */
static bool drop_lines(struct shrinker *s)
{
    bool has_dropped = false;
    for (size_t i = s->count; i-- > 0;) {
        struct line *line = &s->lines[i];
        if (line->is_dropped || is_heading(line))
            continue;
        line->is_on_trial = true;
        has_dropped |= still_fails(s);
    }
    return has_dropped;
}

static void drop_conditions(struct shrinker *s)
{
    for (struct line *line = s->lines; line < s->lines + s->count; line++) {
        if (line->is_dropped || !after_condition(line))
            continue;
        line->is_unconditional = true;
        line->is_unconditional = still_fails(s);
    }
}

static void drop_all_that_can_go(struct shrinker *s)
{
    for (bool has_dropped = true; has_dropped;) {
        has_dropped = drop_programs(s);
        has_dropped |= drop_lines(s);
    }
}

char *shrink_schedule(const char *text, uint64_t timing, uint64_t kind)
{
    struct array lines = {0};
    char *const copy = memory_strdup(text);
    for (char *rest = copy; rest;) {
        const char *line = strsep(&rest, "\n");
        const char first = line[strspn(line, BLANKS)];
        if (first && first != '#' && strncmp(line, "timing", strlen("timing")) != 0)
            *array_add(struct line, &lines) = (struct line){.text = line};
    }
    struct shrinker s = {.lines = array_items(struct line, &lines),
                         .count = array_count(struct line, &lines),
                         .timing = timing,
                         .kind = kind};
    runner_mute(true);
    drop_all_that_can_go(&s);
    s.other_timings = OTHER_TIMINGS;
    drop_all_that_can_go(&s);
    s.other_timings = 0;
    drop_conditions(&s);
    runner_mute(false);
    char *shortest = join(&s);
    array_free(&lines);
    memory_free(copy);
    return shortest;
}
