/* SPDX-License-Identifier: MIT */
#include "fuzz.h"

#include <ctype.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/memory.h"
#include "sim/sim_rng.h"

enum { MAX_INPUT_BYTES = 2048, MAX_CORPUS = 4096, MAX_CHANGES = 6, EDGES = 1 << 16 };

static struct buf *corpus[MAX_CORPUS];
static size_t corpus_count;
static uint8_t input[MAX_INPUT_BYTES];
static size_t input_bytes;
static struct sim_rng rng;

/* ---- What code was reached ---- */

static bool reached[EDGES];
static bool is_news;
static uintptr_t previous;

void __sanitizer_cov_trace_pc(void); /* NOLINT(bugprone-reserved-identifier): the compiler's */
void __sanitizer_cov_trace_pc(void)  /* NOLINT(bugprone-reserved-identifier) */
{
    uintptr_t here = (uintptr_t)__builtin_return_address(0) - (uintptr_t)fuzz_one;
    size_t edge = (here ^ previous) % EDGES;
    previous = here >> 1;
    is_news |= !reached[edge];
    reached[edge] = true;
}

/* ---- The corpus ---- */

static void keep_input(void)
{
    if (corpus_count < MAX_CORPUS && input_bytes > 0)
        corpus[corpus_count++] = buf_copy(input, (uint32_t)input_bytes);
}

/* As a line of the corpus; also from a signal handler. */
static void print_input(int fd)
{
    static char line[2 * MAX_INPUT_BYTES + 1];
    for (size_t i = 0; i < input_bytes; i++) {
        line[2 * i] = "0123456789abcdef"[input[i] >> 4];
        line[2 * i + 1] = "0123456789abcdef"[input[i] & 15];
    }
    line[2 * input_bytes] = '\n';
    if (write(fd, line, 2 * input_bytes + 1) < 0)
        _exit(2);
}

static void read_line(const char *line)
{
    unsigned byte;
    input_bytes = 0;
    for (; *line && *line != '#'; line++) {
        if (isspace((unsigned char)*line))
            continue;
        if (input_bytes == sizeof(input) || sscanf(line, "%2x", &byte) != 1) {
            fprintf(stderr, "no input: %s", line);
            exit(2);
        }
        input[input_bytes++] = (uint8_t)byte;
        line++;
    }
    keep_input();
}

static void read_corpus(const char *path)
{
    char line[3 * MAX_INPUT_BYTES];
    FILE *file = fopen(path, "r");
    if (!file) {
        perror(path);
        exit(2);
    }
    while (fgets(line, sizeof(line), file))
        read_line(line);
    fclose(file);
}

/* ---- Changes ---- */

static void replace(size_t at, size_t old_bytes, const uint8_t *by, size_t bytes)
{
    if (input_bytes - old_bytes + bytes > sizeof(input))
        return;
    memmove(input + at + bytes, input + at + old_bytes, input_bytes - at - old_bytes);
    memcpy(input + at, by, bytes);
    input_bytes += bytes - old_bytes;
}

static void put_number(size_t at)
{
    static const uint32_t numbers[] = {0,   1,    2,     127,     128,       255,
                                       256, 1024, 65535, 1 << 20, INT32_MAX, UINT32_MAX};
    uint32_t number = numbers[sim_below(&rng, sizeof(numbers) / sizeof(numbers[0]))];
    size_t width = (size_t)1 << sim_below(&rng, 3);
    for (size_t i = 0; i < width && at + i < input_bytes; i++)
        input[at + i] = (uint8_t)(number >> (8 * i));
}

static void change_input(void)
{
    uint8_t part[64];
    const struct buf *other = corpus[sim_below(&rng, corpus_count)];
    size_t at = sim_below(&rng, input_bytes + 1), left = input_bytes - at;
    size_t bytes = sim_below(&rng, sizeof(part)), from = sim_below(&rng, other->bytes + 1ull);
    switch (sim_below(&rng, 6)) {
    case 0:
        if (left > 0)
            input[at] ^= (uint8_t)(1u << sim_below(&rng, 8));
        return;
    case 1:
        if (left > 0)
            input[at] = (uint8_t)sim_below(&rng, 256);
        return;
    case 2:
        put_number(at);
        return;
    case 3:
        replace(at, bytes < left ? bytes : left, part, 0);
        return;
    case 4: /* a part of this one again */
        bytes = bytes < left ? bytes : left;
        memcpy(part, input + at, bytes);
        replace(sim_below(&rng, input_bytes + 1), 0, part, bytes);
        return;
    default: /* the rest of another one */
        replace(at, left, other->data + from, other->bytes - from);
    }
}

/* ---- Runs ---- */

static void on_abort(int signal)
{
    (void)signal;
    print_input(STDERR_FILENO);
    _exit(1);
}

void fuzz_expect(const void *encoded, size_t encoded_bytes, const void *data, size_t bytes)
{
    if (encoded_bytes <= bytes && memcmp(encoded, data, encoded_bytes) == 0)
        return;
    fprintf(stderr, "what was decoded is not what was sent\n");
    abort();
}

/* Whether it reached anything new. */
static bool try_input(void)
{
    uint8_t *exact = memory_alloc(input_bytes ? input_bytes : 1);
    memcpy(exact, input, input_bytes);
    is_news = false;
    previous = 0;
    fuzz_one(exact, input_bytes);
    memory_free(exact);
    return is_news;
}

static void load(const struct buf *from)
{
    input_bytes = from->bytes;
    memcpy(input, from->data, input_bytes);
}

int main(int argc, char **argv)
{
    if (argc < 3 || argc > 4) {
        fprintf(stderr, "usage: %s CORPUS ROUNDS [SEED]\n", argv[0]);
        return 2;
    }
    signal(SIGABRT, on_abort);
    read_corpus(argv[1]);
    if (corpus_count == 0) {
        fprintf(stderr, "%s has no input\n", argv[1]);
        return 2;
    }
    uint64_t rounds = strtoull(argv[2], NULL, 10);
    rng.state = argc > 3 ? strtoull(argv[3], NULL, 10) : 1;
    for (size_t i = 0; i < corpus_count; i++) {
        load(corpus[i]);
        try_input();
    }
    for (uint64_t i = 0; i < rounds; i++) {
        load(corpus[sim_below(&rng, corpus_count)]);
        for (uint64_t n = sim_between(&rng, 1, MAX_CHANGES); n > 0; n--)
            change_input();
        if (try_input()) {
            keep_input();
            print_input(STDOUT_FILENO);
        }
    }
    for (size_t i = 0; i < corpus_count; i++)
        buf_unref(corpus[i]);
    return 0;
}
