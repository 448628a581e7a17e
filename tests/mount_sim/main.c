/* SPDX-License-Identifier: MIT */
/*
 * main.c - explore FIRST [COUNT [MOST_FAULTS]]: runs these seeds. A single one is traced.
 *
 * The cluster is set up once. Each seed runs in a forked copy of it, after which the stores' files
 * are put back. So a seed needs no other, and a crash ends only its own schedule.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/rare.h"
#include "explore.h"

struct plan plan = {.link_us = 100};
struct outcome *outcome;
bool is_verbose;
static uint64_t random_state, began_us;
static char dir[] = "/dev/shm/raftfs-explore-XXXXXX";
static bool is_child;

static struct image {
    int fd;
    ssize_t bytes;
    char data[512 * 1024];
} * images;

uint64_t roll(uint64_t below)
{
    uint64_t x = random_state += UINT64_C(0x9e3779b97f4a7c15);
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return (x ^ x >> 31) % below;
}

void digest(const void *data, size_t bytes)
{
    outcome->digest = XXH3_64bits_withSeed(data, bytes, outcome->digest + clock_us);
}

void trace_line(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    printf("%10.3f ", (double)(clock_us - began_us) / MS);
    vprintf(format, args);
    putchar('\n');
    fflush(stdout);
    va_end(args);
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st, (void)kind, (void)at;
    return remove(path);
}

void fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(outcome->fault, sizeof(outcome->fault), format, args);
    va_end(args);
    if (!is_child) {
        puts(outcome->fault);
        fflush(stdout);
        nftw(dir, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    }
    _exit(1);
}

/* ---- What src/ says, and where it asks for chance ---- */

WRAP(void, __assert_fail, const char *condition, const char *file, unsigned line, const char *in)
{
    fail("assertion in %s(), %s:%u: %s", in, strrchr(file, '/') + 1, line, condition);
}

#define WRAP_REPORT(name, is_fault)                                                    \
    __attribute__((format(printf, 1, 2))) void __wrap_##name(const char *format, ...); \
    void __wrap_##name(const char *format, ...)                                        \
    {                                                                                  \
        char text[1024];                                                               \
        va_list args;                                                                  \
        va_start(args, format);                                                        \
        vsnprintf(text, sizeof(text), format, args);                                   \
        va_end(args);                                                                  \
        trace("        said: %s", text);                                               \
        if (is_fault)                                                                  \
            fail("the log says: %s", text);                                            \
    }
WRAP_REPORT(report_info, false)
WRAP_REPORT(report_warn, strstr(text, "assertion"))
WRAP_REPORT(report_error, strstr(text, "assertion") || strstr(text, "predicted"))
WRAP_REPORT(report_fatal, true)

WRAP(bool, rare, enum rare_path path)
{
    return chance(plan.rare[path]);
}

WRAP(ssize_t, getrandom, void *out, size_t bytes, unsigned flags)
{
    (void)flags;
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)out)[i] = (uint8_t)roll(256);
    return (ssize_t)bytes;
}

/* ---- One seed ---- */

#define ANY(...) ((const unsigned[]){__VA_ARGS__})[roll(COUNT(((const unsigned[]){__VA_ARGS__})))]

static void run_schedule(void)
{
    outcome->counts[SCHEDULES]++;
    began_us = clock_us;
    plan.hiccups = ANY(0, 300, 50, 10);
    plan.preemptions = ANY(0, 30, 5);
    plan.lease_reads = ANY(0, 1, 1, 2);
    plan.link_us = ANY(100, 500, 3000, 10000);
    plan.faults = ANY(0, 1, 2, 3, 5);
    plan.fault_chance = ANY(30, 80, 200);
    plan.flush_locks = chance(2);
    plan.jumps = chance(4);
    plan.uses_fcntl = chance(3);
    for (int path = 0; path < RARE_PATHS; path++)
        plan.rare[path] = path == RARE_PRUNE ? 0 : ANY(0, 0, 10, 2);
    trace("== schedule %ju, in a %s", outcome->counts[SCHEDULES],
          plan.is_buffered ? "buffered volume" : "plain directory");
    cluster_configure();
    programs_run();
    oracle_judge();
}

/* Several schedules in a row share the cost of the fork. */
static void run_seed(uint64_t seed)
{
    is_child = true;
    random_state = XXH3_64bits(&seed, sizeof(seed));
    alarm(300);
    plan.only_locks = seed % 4 == 0;
    plan.is_buffered = seed % 3;
    do
        run_schedule();
    while (outcome->counts[SCHEDULES] < 10 && programs_clean_up());
    _exit(0);
}

static void keep_files(void)
{
    char path[128];
    images = mmap(NULL, 2 * NODES * sizeof(*images), PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    for (int i = 0; i < 2 * NODES; i++) {
        snprintf(path, sizeof(path), "%s/%d/store.db%s", dir, i / 2, i % 2 ? "-wal" : "");
        images[i].fd = open(path, O_RDWR);
        images[i].bytes = pread(images[i].fd, images[i].data, sizeof(images[i].data), 0);
        if (images[i].bytes < 0 || images[i].bytes == sizeof(images[i].data))
            fail("explorer: %s cannot be kept", path);
    }
}

static void put_files_back(void)
{
    char pattern[128];
    glob_t found;
    for (const struct image *i = images; i < images + 2 * NODES; i++)
        if (ftruncate(i->fd, i->bytes) < 0 || pwrite(i->fd, i->data, (size_t)i->bytes, 0) < 0)
            fail("explorer: a store cannot be put back: %s", strerror(errno));
    snprintf(pattern, sizeof(pattern), "%s/*/[os][rn]*/*", dir); /* orphans and snapshots */
    for (size_t i = 0, none = glob(pattern, 0, NULL, &found); !none && i < found.gl_pathc; i++)
        unlink(found.gl_pathv[i]);
    globfree(&found);
}

static double processor_s(int who)
{
    struct rusage used;
    getrusage(who, &used);
    return (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
           (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
}

static void *explore(void *arg)
{
    static const char *const names[] = {"schedules",    "requests", "entries",  "programs",
                                        "failed calls", "batches",  "losses",   "jumps",
                                        "EIO",          "kills",    "undecided"};
    char **argv = arg;
    const uint64_t first = strtoull(argv[1], NULL, 10),
                   count = argv[2] ? strtoull(argv[2], NULL, 10) : 1;
    const uint64_t most_faults = argv[2] && argv[3] ? strtoull(argv[3], NULL, 10) : NEVER;
    uint64_t totals[COUNT(names)] = {0}, faults = 0, all = 0, seed;
    cluster_start(dir);
    programs_prepare();
    cluster_save();
    keep_files();
    is_verbose = !argv[2];
    for (seed = first; seed < first + count && faults < most_faults; seed++) {
        int status;
        *outcome = (struct outcome){0};
        fflush(stdout);
        const pid_t child = fork();
        if (child == 0)
            run_seed(seed);
        if (child < 0 || waitpid(child, &status, 0) < 0)
            fail("explorer: no process: %s", strerror(errno));
        if (status != 0)
            printf("seed %ju: %s\n", seed,
                   outcome->fault[0]     ? outcome->fault
                   : WIFSIGNALED(status) ? strsignal(WTERMSIG(status))
                                         : "a sanitizer's report");
        faults += status != 0;
        all = XXH3_64bits_withSeed(&outcome->digest, sizeof(all), all);
        for (size_t i = 0; i < COUNT(names); i++)
            totals[i] += outcome->counts[i];
        put_files_back();
    }
    printf("%ju seeds, %ju faults, %.0f schedules a second of processor time, digest %016jx\n",
           seed - first, faults,
           (double)totals[SCHEDULES] / (processor_s(RUSAGE_SELF) + processor_s(RUSAGE_CHILDREN)),
           all);
    for (size_t i = 0; i < COUNT(names); i++)
        printf("%ju %s%s", totals[i], names[i], i + 1 < COUNT(names) ? ", " : "\n");
    fflush(stdout);
    nftw(dir, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    _exit(faults > 0);
}

int main(int argc, char **argv)
{
    if (argc < 2 || !mkdtemp(dir)) {
        fputs("usage: explore FIRST [COUNT [MOST_FAULTS]]; it needs /dev/shm\n", stderr);
        return 2;
    }
    outcome =
        mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    fibers_init();
    explore(argv);
}
