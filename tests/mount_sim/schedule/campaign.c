/* SPDX-License-Identifier: MIT */
/* campaign.c - the workers, and what they print. */
#include "schedule/campaign.h"

#include <errno.h>
#include <ftw.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/number.h"
#include "base/text.h"
#include "schedule/runner.h"
#include "schedule/shrink.h"

enum { EXIT_BROKEN = 2, LABEL_BYTES = 300, OPEN_DIRECTORIES = 8 };
enum { RUNS_FOR_ONE_UNDECIDED = 500 };

/* Shared by all workers. */
struct totals {
    atomic_uint_fast64_t next, runs, failures, undecided, digest;
    atomic_uint_fast64_t unstruck; /* runs that have ended before one of their faults began */
    atomic_bool is_stopped;
    atomic_flag is_printing;
    struct tallies tallies[]; /* of each worker */
};

struct job {
    char label[LABEL_BYTES]; /* the arguments that repeat it */
    char *text;
    uint64_t timing;
};

static struct totals *totals;
static pid_t workers[CAMPAIGN_MOST_JOBS]; /* 0: it has ended */

/* ---- A worker ---- */

/* Each script's own timing comes first, then 1, 2 and so on. */
static bool find_script(const struct campaign *c, uint64_t number, struct job *job)
{
    for (const struct script *s = c->scripts; s < c->scripts + c->script_count; s++) {
        if (number >= s->timings) {
            number -= s->timings;
            continue;
        }
        job->text = memory_strdup(s->text);
        job->timing = number ? number : s->timing;
        snprintf(job->label, sizeof(job->label), "--timing %ju %s", (uintmax_t)job->timing,
                 s->path);
        return true;
    }
    return false;
}

static bool find_seed(const struct campaign *c, uint64_t number, struct job *job)
{
    const uint64_t seed = c->first_seed + number;
    const struct workload *workload = c->workload ? c->workload : workload_of_seed(seed);
    if (number >= c->seed_count)
        return false;
    job->text = workload_generate(workload, seed);
    job->timing = strtoull(job->text + strlen("timing "), NULL, 10);
    snprintf(job->label, sizeof(job->label), "--workload %s %ju", workload->name, (uintmax_t)seed);
    return true;
}

/* One worker's explanation must not be mixed with another's. */
static void explain(const struct campaign *c, const struct job *job, const struct verdict *verdict)
{
    const bool shrinks = !c->script_count || c->shrinks_scripts;
    char *shrunk = shrinks ? shrink_schedule(job->text, job->timing, verdict->kind) : NULL;
    while (atomic_flag_test_and_set(&totals->is_printing))
        sched_yield();
    if (shrunk)
        printf("\n# Shrunk from mount_sim %s\n%s", job->label, shrunk);
    putchar('\n');
    const struct verdict again = shrunk ? runner_run(shrunk, RUNNER_OWN_TIMING, TRACE_LOG, NULL)
                                        : runner_run(job->text, job->timing, TRACE_LOG, NULL);
    printf("%s\n\n", again.failure[0] ? again.failure : "This time it passes: runs are not exact.");
    fflush(stdout);
    atomic_flag_clear(&totals->is_printing);
    memory_free(shrunk);
}

static void run_job(const struct campaign *c, uint64_t number, const struct job *job,
                    struct tallies *tallies)
{
    if (c->trace && !c->script_count)
        puts(job->text);
    const struct verdict verdict = runner_run(job->text, job->timing, c->trace, tallies);
    totals->runs++;
    totals->undecided += verdict.is_undecided;
    totals->unstruck += verdict.waiting_faults > 0;
    totals->digest += XXH3_64bits_withSeed(&verdict.digest, sizeof(verdict.digest), number);
    if (c->prints_digests)
        printf("%016jx %s\n", (uintmax_t)verdict.digest, job->label);
    if (verdict.is_undecided && !c->prints_digest)
        printf("undecided: mount_sim %s\n", job->label);
    if (!verdict.failure[0])
        return;
    const uint64_t failures = ++totals->failures;
    if (failures >= c->most_failures)
        totals->is_stopped = true;
    printf("FAILED mount_sim %s: %s\n", job->label, verdict.failure);
    if (!c->is_brief && !c->trace && failures <= c->most_failures)
        explain(c, job, &verdict);
}

static void work(const struct campaign *c, const char *directory, struct tallies *tallies)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (mkdir(directory, S_IRWXU) < 0)
        fail("%s cannot be made: %s", directory, strerror(errno));
    runner_init(directory);
    if (c->other_work)
        c->other_work();
    while (!totals->is_stopped) {
        const uint64_t number = totals->next++;
        struct job job;
        if (!(c->script_count ? find_script(c, number, &job) : find_seed(c, number, &job)))
            break;
        run_job(c, number, &job, tallies);
        memory_free(job.text);
    }
    fflush(stdout);
    _Exit(0);
}

/* ---- The summary ---- */

static void merge_tallies(unsigned jobs)
{
    for (const struct tallies *t = totals->tallies + 1; t < totals->tallies + jobs; t++)
        for (const struct tally_row *row = t->rows; row < t->rows + TALLY_ROWS; row++)
            if (row->count)
                tallies_row(totals->tallies, row->name)->count += row->count;
}

static bool has_reached_all(const struct campaign *c)
{
    bool has = true;
    for (const struct workload *const *w = workloads; *w; w++) {
        for (const char *const *name = (*w)->reaches; *name; name++) {
            if ((c->workload && *w != c->workload) || tallies_row(totals->tallies, *name)->count)
                continue;
            printf("FAILED: the workload %s has not reached '%s'\n", (*w)->name, *name);
            has = false;
        }
    }
    return has;
}

static int compare_rows(const void *a, const void *b)
{
    return strcmp(((const struct tally_row *)a)->name, ((const struct tally_row *)b)->name);
}

/* It is no hash table afterwards. */
static void print_counts(struct tally_row *rows)
{
    qsort(rows, TALLY_ROWS, sizeof(*rows), compare_rows);
    for (const struct tally_row *row = rows; row < rows + TALLY_ROWS; row++)
        if (row->name[0])
            printf("%10ju  %s\n", (uintmax_t)row->count, row->name);
}

static double processor_seconds(void)
{
    struct rusage used;
    getrusage(RUSAGE_CHILDREN, &used);
    return (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
           (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
}

static bool summarize(const struct campaign *c)
{
    bool has_passed = !totals->failures;
    merge_tallies(c->jobs);
    if (c->checks_reach && has_passed)
        has_passed = has_reached_all(c);
    if (c->prints_counts)
        print_counts(totals->tallies->rows);
    if (totals->undecided > (c->script_count ? 0 : 1 + totals->runs / RUNS_FOR_ONE_UNDECIDED) ||
        totals->undecided == totals->runs) {
        puts("FAILED: too many runs are undecided; give each file fewer calls");
        has_passed = false;
    }
    /* Any word can name an event, so the parser cannot refuse a mistyped one. */
    if (c->script_count && totals->unstruck == totals->runs && !c->prints_digest)
        puts("note: each run has ended before one of its faults began; --trace requests shows the "
             "events");
    if (c->prints_digest)
        printf("%016jx\n", (uintmax_t)totals->digest);
    else
        printf("%ju runs, %ju failed, %ju undecided; %.0f a second of processor time\n",
               (uintmax_t)totals->runs, (uintmax_t)totals->failures, (uintmax_t)totals->undecided,
               (double)totals->runs / processor_seconds());
    return has_passed;
}

/* ---- The parent ---- */

/* The stores are in memory if the machine allows it. */
static char *make_directory(void)
{
    const char *const places[] = {"/dev/shm", getenv("TMPDIR"), "/tmp"};
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        struct array path = {0};
        text_append(&path, "%s/raftfs-sim-XXXXXX", places[i] ? places[i] : "/tmp");
        if (mkdtemp(path.data))
            return path.data;
        array_free(&path);
    }
    fail("no directory can be made in /dev/shm, $TMPDIR or /tmp: %s", strerror(errno));
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

static void start_worker(const struct campaign *c, const char *top, unsigned number,
                         const sigset_t *signals)
{
    const pid_t worker = workers[number] = fork();
    if (worker < 0)
        fail("no process for a worker: %s", strerror(errno));
    if (worker > 0)
        return;
    struct array directory = {0};
    sigprocmask(SIG_UNBLOCK, signals, NULL);
    text_append(&directory, "%s/%02u", top, number);
    work(c, directory.data, &totals->tallies[number]);
}

/* False: one has died, or a signal has asked for an end. */
static bool await_workers(unsigned count, const sigset_t *signals)
{
    for (;;) {
        bool is_any_left = false;
        for (pid_t *worker = workers; worker < workers + count; worker++) {
            int status = 0;
            if (*worker && waitpid(*worker, &status, WNOHANG) > 0)
                *worker = 0;
            if (status != 0)
                return false;
            is_any_left |= *worker != 0;
        }
        if (!is_any_left)
            return true;
        const int number = sigwaitinfo(signals, NULL);
        if (number > 0 && number != SIGCHLD)
            return false;
    }
}

/* Their runs die with them. kill(2) would go to the simulated kernel. */
static void end_workers(unsigned count)
{
    for (const pid_t *worker = workers; worker < workers + count; worker++)
        if (*worker && sigqueue(*worker, SIGKILL, (union sigval){0}) == 0)
            waitpid(*worker, NULL, 0);
}

int campaign_run(const struct campaign *c)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGPIPE);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    totals = outcome_share(sizeof(*totals) + c->jobs * sizeof(totals->tallies[0]));
    char *top = make_directory();
    fflush(stdout);
    for (unsigned i = 0; i < c->jobs; i++)
        start_worker(c, top, i, &signals);
    const bool has_finished = await_workers(c->jobs, &signals);
    end_workers(c->jobs);
    nftw(top, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
    memory_free(top);
    if (has_finished)
        return (c->other_work || summarize(c)) ? EXIT_SUCCESS : EXIT_FAILURE;
    printf("mount_sim: ended early, after %ju runs of which %ju failed\n", (uintmax_t)totals->runs,
           (uintmax_t)totals->failures);
    return EXIT_BROKEN;
}
