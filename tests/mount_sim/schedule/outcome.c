/* SPDX-License-Identifier: MIT */
/* outcome.c - the trace, the failure, the digest and the counts of a run. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/number.h"
#include "machine/clock.h"
#include "schedule/outcome_record.h"

enum { INDENT = 4, EXIT_BROKEN = 2 };

enum trace_level trace_level;
static enum trace_level wanted_level;
static uint64_t trace_start_us;
static struct verdict *own_verdict;
static struct tallies *own_tallies;

void outcome_begin(struct verdict *verdict, struct tallies *tallies, enum trace_level level)
{
    own_verdict = verdict;
    own_tallies = tallies;
    wanted_level = level;
}

void outcome_start_trace(void)
{
    trace_level = wanted_level;
    trace_start_us = clock_us;
}

void trace_line(enum trace_level level, const char *format, ...)
{
    const int saved_errno = errno;
    va_list arguments;
    va_start(arguments, format);
    printf("%10.3f  %*s", (double)(clock_us - trace_start_us) / MS,
           INDENT * ((int)level - TRACE_CALLS), "");
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
    fflush(stdout);
    errno = saved_errno;
}

static uint64_t kind_of(const char *format, const char *failure)
{
    const char *last_word = strrchr(failure, ' ');
    const char *error = last_word && last_word[1] == 'E' ? last_word : "";
    return XXH3_64bits_withSeed(format, strlen(format), XXH3_64bits(error, strlen(error)));
}

void fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (own_verdict) {
        vsnprintf(own_verdict->failure, sizeof(own_verdict->failure), format, arguments);
        own_verdict->kind = kind_of(format, own_verdict->failure);
    } else {
        fputs("mount_sim: ", stdout);
        vprintf(format, arguments);
        putchar('\n');
    }
    va_end(arguments);
    fflush(stdout);
    _Exit(own_verdict ? 1 : EXIT_BROKEN);
}

void outcome_note_undecided(void)
{
    trace(TRACE_CALLS, "the oracle is undecided");
    own_verdict->is_undecided = true;
}

void outcome_note_waiting_faults(unsigned count)
{
    own_verdict->waiting_faults = count;
}

void digest(const void *data, size_t bytes)
{
    if (own_verdict)
        own_verdict->digest = XXH3_64bits_withSeed(data, bytes, own_verdict->digest + clock_us);
}

struct tally_row *tallies_row(struct tallies *tallies, const char *name)
{
    const size_t length = strlen(name);
    if (length >= TALLY_NAME_BYTES)
        fail("simulator: the name of the count '%s' is too long", name);
    const uint64_t hash = XXH3_64bits(name, length);
    for (unsigned i = 0; i < TALLY_ROWS; i++) {
        struct tally_row *row = &tallies->rows[(hash + i) % TALLY_ROWS];
        if (!row->name[0])
            memcpy(row->name, name, length);
        if (strcmp(row->name, name) == 0)
            return row;
    }
    fail("simulator: there are more than %d counts", TALLY_ROWS);
}

void tally(const char *group, const char *name)
{
    char both[2 * TALLY_NAME_BYTES + sizeof(": ")];
    if (!own_tallies)
        return;
    char *end = mempcpy(both, group, min_of(strlen(group), TALLY_NAME_BYTES));
    end = mempcpy(stpcpy(end, ": "), name, min_of(strlen(name), TALLY_NAME_BYTES));
    *end = '\0';
    tallies_row(own_tallies, both)->count++;
}

void *outcome_share(size_t bytes)
{
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        fail("simulator: no shared memory: %s", strerror(errno));
    return memory;
}
