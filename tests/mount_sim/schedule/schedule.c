/* SPDX-License-Identifier: MIT */
/* schedule.c - parses the lines that are not indented. step_text.c parses those of programs. */
#include "schedule/schedule.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "formats/level.h"
#include "machine/clock.h"
#include "schedule/fault_text.h"
#include "schedule/step_text.h"

struct parser {
    struct schedule *schedule;
    struct words line;
    int number;
    struct program *program; /* that indented lines belong to */
};

/* ---- Questions ---- */

struct program *schedule_program(struct schedule *schedule, const char *name)
{
    list_for_each_entry (struct program, program, &schedule->programs, link)
        if (strcmp(program->name, name) == 0)
            return program;
    struct program *program = memory_alloc(sizeof(*program));
    *program = (struct program){.name = name, .node = -1};
    list_init(&program->steps);
    list_push_back(&schedule->programs, &program->link);
    return program;
}

const struct initial_name *schedule_name(const struct schedule *schedule, const char *path)
{
    list_for_each_entry (const struct initial_name, name, &schedule->names, link)
        if (strcmp(name->path, path) == 0)
            return name;
    return NULL;
}

bool schedule_is_buffered(const struct schedule *schedule, const char *path)
{
    list_for_each_entry (const struct initial_name, name, &schedule->names, link) {
        const size_t length = strlen(name->path);
        if (name->kind == INITIAL_BUFFERED_VOLUME && strncmp(name->path, path, length) == 0 &&
            (path[length] == '/' || path[length] == '\0'))
            return true;
    }
    return false;
}

/* ---- Lines ---- */

static bool take_count(struct words *line, const char *what, uint64_t *out)
{
    int64_t number;
    if (!words_take_number(line, what, &number))
        return false;
    *out = (uint64_t)number;
    return number >= 0 || words_refuse(line, "%s must not be negative", what);
}

static bool take_ms(struct words *line, uint32_t *ms)
{
    int64_t us;
    if (!words_take_duration(line, &us))
        return false;
    *ms = (uint32_t)(us / MS);
    return true;
}

static bool take_level(struct words *line, unsigned *level)
{
    uint64_t number;
    if (!take_count(line, "the level", &number))
        return false;
    if (number < LEVEL_OLDEST || number > LEVEL_HIGHEST)
        return words_refuse(line, "a cluster serves at the levels %d to %d", LEVEL_OLDEST,
                            LEVEL_HIGHEST);
    *level = (unsigned)number;
    return true;
}

static bool parse_option(struct schedule *s, struct words *line)
{
    int leader = 0;
    bool is_valid = true;
    if (words_skip(line, "timeout")) {
        is_valid = take_ms(line, &s->cluster.timeout_ms);
    } else if (words_skip(line, "lock_lease")) {
        is_valid = take_ms(line, &s->cluster.lock_lease_ms);
    } else if (words_skip(line, "preempted")) {
        is_valid = take_ms(line, &s->cluster.preempted_ms);
    } else if (words_skip(line, "level")) {
        is_valid = take_level(line, &s->cluster.level);
    } else if (words_skip(line, "leader")) {
        is_valid = words_take_node(line, NODES, &leader);
        s->cluster.leader = (unsigned)leader;
    } else if (words_skip(line, "fallback")) {
        s->cluster.consistency = CONSISTENCY_FALLBACK;
    } else if (words_skip(line, "local")) {
        s->cluster.consistency = CONSISTENCY_LOCAL;
    } else if (words_skip(line, "eager")) {
        s->cluster.is_eager = true;
    } else if (words_skip(line, "common_paths")) {
        s->cluster.has_common_paths = true;
    } else if (words_skip(line, "flush_locks_inode")) {
        s->kernel.flush_locks_inode = true;
    } else if (words_skip(line, "reuses_pids")) {
        s->kernel.reuses_pids = true;
    } else if (words_skip(line, "reuses_lock_owners")) {
        s->kernel.reuses_lock_owners = true;
    } else {
        return words_refuse(
            line,
            "the options are timeout, lock_lease, preempted, level, leader, eager, "
            "common_paths, fallback, local, flush_locks_inode, reuses_pids and reuses_lock_owners");
    }
    return is_valid;
}

static bool parse_name(struct schedule *s, struct words *line, struct initial_name name)
{
    struct word path;
    if (!words_take(line, "a path", &path) ||
        (name.kind == INITIAL_FILE && !words_take(line, "its content", &name.content)))
        return false;
    if (path.text[0] == '/' || schedule_name(s, path.text))
        return words_refuse(line, "the path must be new, and have no leading slash");
    name.path = path.text;
    struct initial_name *copy = memory_alloc(sizeof(*copy));
    *copy = name;
    list_push_back(&s->names, &copy->link);
    return true;
}

static bool parse_fault(struct schedule *s, struct words *line)
{
    struct initial_fault *initial = memory_zalloc(sizeof(*initial));
    list_push_back(&s->faults, &initial->link);
    return fault_text_parse(line, &initial->fault);
}

static bool parse_heading(struct parser *p)
{
    struct words *line = &p->line;
    struct word word;
    if (!words_take(line, "the program's name", &word))
        return false;
    if (word.bytes >= EVENT_WORD_BYTES)
        return words_refuse(line, "a name must be shorter than %d bytes", EVENT_WORD_BYTES);
    struct program *program = p->program = schedule_program(p->schedule, word.text);
    if (program->line)
        return words_refuse(line, "line %d has a program of that name", program->line);
    program->line = p->number;
    if (!words_skip(line, "on"))
        return true;
    if (!words_take_node(line, NODES, &program->node))
        return false;
    if (words_skip(line, "in")) {
        if (!words_take(line, "a directory", &word))
            return false;
        program->directory = word.text;
    }
    program->starts_at_rest = words_skip(line, "at-rest");
    return true;
}

static bool parse_statement(struct parser *p)
{
    struct schedule *s = p->schedule;
    struct words *line = &p->line;
    p->program = NULL;
    if (words_skip(line, "program"))
        return parse_heading(p);
    if (words_skip(line, "timing"))
        return take_count(line, "the timing", &s->timing);
    if (words_skip(line, "timings"))
        return take_count(line, "the number of timings", &s->timings);
    if (words_skip(line, "option"))
        return parse_option(s, line);
    if (words_skip(line, "file"))
        return parse_name(s, line, (struct initial_name){.kind = INITIAL_FILE});
    if (words_skip(line, "directory"))
        return parse_name(s, line, (struct initial_name){.kind = INITIAL_DIRECTORY});
    if (words_skip(line, "shared-directory"))
        return parse_name(s, line,
                          (struct initial_name){.kind = INITIAL_DIRECTORY, .is_shared = true});
    if (words_skip(line, "buffered-volume"))
        return parse_name(s, line, (struct initial_name){.kind = INITIAL_BUFFERED_VOLUME});
    if (words_skip(line, "fault"))
        return parse_fault(s, line);
    return words_refuse(line, "a line must be an indented step, or begin with program, timing, "
                              "timings, option, file, directory, shared-directory, "
                              "buffered-volume or fault");
}

static bool parse_line(struct parser *p)
{
    const bool is_indented = isblank((unsigned char)*p->line.rest);
    if (!words_are_left(&p->line) || *p->line.rest == '#')
        return true;
    if (!is_indented)
        return parse_statement(p) && words_end(&p->line);
    if (!p->program)
        return words_refuse(&p->line, "an indented step must follow a line `program NAME`");
    struct program_step *step = step_text_parse(p->schedule, &p->line);
    if (!step)
        return false;
    step->line = p->number;
    list_push_back(&p->program->steps, &step->link);
    return true;
}

/* ---- The whole ---- */

static bool check_mentions(struct parser *p, const struct program *program)
{
    list_for_each_entry (const struct program_step, step, &program->steps, link) {
        p->number = step->line;
        for (const struct argument *a = step->arguments; a < step->arguments + STEP_ARGUMENTS; a++)
            if (a->program && !a->program->line)
                return words_refuse(&p->line, "there is no program %s", a->program->name);
    }
    return true;
}

static bool check_programs(struct parser *p)
{
    list_for_each_entry (const struct program, program, &p->schedule->programs, link)
        if (!check_mentions(p, program))
            return false;
    list_for_each_entry (const struct program, program, &p->schedule->programs, link) {
        p->number = program->line;
        if (program->is_started_by_step == (program->node >= 0))
            return words_refuse(&p->line, "%s needs either `on NODE`, or a step that starts it",
                                program->name);
    }
    return !list_is_empty(&p->schedule->programs) || words_refuse(&p->line, "it has no program");
}

/* It may end in CRLF. */
static char *take_line(char **rest)
{
    char *line = strsep(rest, "\n");
    const size_t length = strlen(line);
    if (length && line[length - 1] == '\r')
        line[length - 1] = '\0';
    return line;
}

struct schedule *schedule_parse(const char *text, char error[WORDS_ERROR_BYTES])
{
    struct parser p = {.schedule = memory_zalloc(sizeof(*p.schedule))};
    list_init(&p.schedule->names);
    list_init(&p.schedule->faults);
    list_init(&p.schedule->programs);
    bool is_valid = true;
    for (char *rest = memory_strdup(text); rest && is_valid;) {
        p.line.rest = take_line(&rest);
        p.number++;
        is_valid = parse_line(&p);
    }
    if (is_valid && check_programs(&p))
        return p.schedule;
    snprintf(error, WORDS_ERROR_BYTES, "%d: %.*s", p.number, WORDS_ERROR_BYTES / 2, p.line.error);
    return NULL;
}
