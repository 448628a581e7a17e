/* SPDX-License-Identifier: MIT */
/* main.c - the command line of the mount's simulator. README.md explains it. */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array_items.h"
#include "base/text.h"
#include "drift/side.h"
#include "oracle/excuses.h"
#include "schedule/campaign.h"
#include "schedule/runner.h"
#include "schedule/steps.h"

enum { DEFAULT_TIMINGS = 20, MOST_SCRIPT_BYTES = 16 << 20 };

static const char usage[] =
    "usage: mount_sim [OPTION]... FIRST [COUNT]   runs seeds; one without COUNT is traced\n"
    "       mount_sim [OPTION]... FILE|FOLDER...  runs scripts, each under many timings\n"
    "\n"
    "  --workload NAME   only this one; otherwise the seeds take turns\n"
    "  --jobs N          so many processes\n"
    "  --failures N      stops after so many; the default is 1\n"
    "  --brief           one line for a failure, without shrinking\n"
    "  --trace LEVEL     traces each run: calls, log or requests\n"
    "  --counts          prints how often each state was reached\n"
    "  --reach           fails if a state that the workload lists was not\n"
    "  --digest          prints one digest of all requests, replies and commands\n"
    "  --digests         prints one for each run\n"
    "  --print           only prints the schedules of the seeds\n"
    "  --timing N        runs scripts under this timing alone\n"
    "  --timings N       or under so many\n"
    "  --shrink          shrinks a failing script too\n"
    "  --list            prints the workloads, faults and steps\n"
    "  --drift           prints the requests of the cases that drift/side.h compares with Linux\n"
    "  --excuses FOLDER  checks that docs/reference, which is there, has each excuse\n";

static const struct option options[] = {
    {"workload", required_argument, NULL, 'w'}, {"jobs", required_argument, NULL, 'j'},
    {"failures", required_argument, NULL, 'f'}, {"brief", no_argument, NULL, 'b'},
    {"trace", required_argument, NULL, 't'},    {"counts", no_argument, NULL, 'c'},
    {"reach", no_argument, NULL, 'r'},          {"digest", no_argument, NULL, 'd'},
    {"digests", no_argument, NULL, 'D'},        {"print", no_argument, NULL, 'p'},
    {"timing", required_argument, NULL, 'm'},   {"timings", required_argument, NULL, 'M'},
    {"shrink", no_argument, NULL, 's'},         {"list", no_argument, NULL, 'l'},
    {"drift", no_argument, NULL, 'k'},          {"excuses", required_argument, NULL, 'e'},
    {"help", no_argument, NULL, 'h'},           {0},
};

static struct campaign campaign = {.jobs = 1, .most_failures = 1};
static struct array scripts; /* of struct script */
static uint64_t timing = RUNNER_OWN_TIMING, timings;
static bool only_prints;

/* Without exit handlers: nothing is freed, which a leak checker would report. */
[[noreturn]] static void finish(int status)
{
    fflush(stdout);
    _Exit(status);
}

static uint64_t number_of(const char *text, const char *what, uint64_t least, uint64_t most)
{
    char *end;
    errno = 0;
    const uint64_t number = strtoull(text, &end, 10);
    if (!isdigit((unsigned char)text[0]) || *end || errno || number < least || number > most)
        fail("%s must be a number from %ju to %ju, not '%s'", what, (uintmax_t)least,
             (uintmax_t)most, text);
    return number;
}

static enum trace_level level_of(const char *name)
{
    if (strcmp(name, "calls") == 0)
        return TRACE_CALLS;
    if (strcmp(name, "log") == 0)
        return TRACE_LOG;
    if (strcmp(name, "requests") != 0)
        fail("--trace must be calls, log or requests, not '%s'", name);
    return TRACE_REQUESTS;
}

static void list(void)
{
    puts("workloads:");
    for (const struct workload *const *workload = workloads; *workload; workload++)
        printf("    %s\n", (*workload)->name);
    puts("faults:");
    for (const struct fault_type *type = fault_types; type < fault_types + FAULT_KINDS; type++)
        printf("    %s%s%s\n", type->name, type->strikes_all ? "" : " NODE",
               type->has_length ? " for DURATION" : "");
    puts("steps:");
    step_types_print();
}

static void take_option(int option)
{
    switch (option) {
    case 'w':
        campaign.workload = workload_find(optarg);
        if (!campaign.workload)
            fail("there is no workload '%s'; --list names them", optarg);
        break;
    case 'j':
        campaign.jobs = (unsigned)number_of(optarg, "--jobs", 1, CAMPAIGN_MOST_JOBS);
        break;
    case 'f':
        campaign.most_failures = number_of(optarg, "--failures", 1, INT64_MAX);
        break;
    case 'b':
        campaign.is_brief = true;
        break;
    case 't':
        campaign.trace = level_of(optarg);
        break;
    case 'c':
        campaign.prints_counts = true;
        break;
    case 'r':
        campaign.checks_reach = true;
        break;
    case 'd':
        campaign.prints_digest = true;
        break;
    case 'D':
        campaign.prints_digests = campaign.prints_digest = true;
        break;
    case 'p':
        only_prints = true;
        break;
    case 'm':
        timing = number_of(optarg, "--timing", 0, INT64_MAX);
        break;
    case 'M':
        timings = number_of(optarg, "--timings", 1, INT64_MAX);
        break;
    case 's':
        campaign.shrinks_scripts = true;
        break;
    case 'l':
        list();
        finish(EXIT_SUCCESS);
    case 'k':
        finish(campaign_run(&(struct campaign){.jobs = 1, .other_work = simulated_side_run}));
    case 'e':
        finish(excuses_check(optarg) ? EXIT_SUCCESS : EXIT_FAILURE);
    case 'h':
        fputs(usage, stdout);
        finish(EXIT_SUCCESS);
    default:
        fail("--help lists the options");
    }
}

/* ---- Scripts ---- */

static void add_script(const char *path, const char *text)
{
    char error[WORDS_ERROR_BYTES];
    const struct schedule *schedule = schedule_parse(text, error);
    if (!schedule)
        fail("%s:%s", path, error);
    struct script script = {path, text, schedule->timing, timings ? timings : schedule->timings};
    if (timing != RUNNER_OWN_TIMING)
        script = (struct script){path, text, timing, 1};
    if (!script.timings)
        script.timings = campaign.trace ? 1 : DEFAULT_TIMINGS;
    *array_add(struct script, &scripts) = script;
}

/* In a folder, the scripts are the files *.sim, also those of its folders. */
static void add_folder(const char *path);

static void add_path(const char *path)
{
    struct array text = {0};
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const int status = fd < 0 ? -errno : text_read(&text, fd, MOST_SCRIPT_BYTES);
    if (fd >= 0)
        close(fd);
    if (status == -EISDIR)
        add_folder(path);
    else if (status < 0)
        fail("%s: %s", path, strerror(-status));
    else
        add_script(path, text.data);
}

static int is_script_or_folder(const struct dirent *entry)
{
    const char *suffix = strrchr(entry->d_name, '.');
    return !suffix || strcmp(suffix, ".sim") == 0;
}

static void add_folder(const char *path)
{
    struct dirent **entries;
    const int count = scandir(path, &entries, is_script_or_folder, alphasort);
    if (count < 0)
        fail("%s: %s", path, strerror(errno));
    for (int i = 0; i < count; i++) {
        struct array child = {0};
        text_append(&child, "%s/%s", path, entries[i]->d_name);
        add_path(child.data);
    }
}

/* ---- Seeds ---- */

static void take_seeds(char **words, int count)
{
    if (count > 2)
        fail("give the first seed and a count, or scripts");
    if (timings || timing != RUNNER_OWN_TIMING)
        fail("a seed has one timing; --print gives its script, which can run under others");
    campaign.first_seed = number_of(words[0], "the first seed", 0, INT64_MAX);
    campaign.seed_count = count == 2 ? number_of(words[1], "the count", 1, INT64_MAX) : 1;
    if (count == 1 && !campaign.trace)
        campaign.trace = TRACE_LOG;
}

static void print_seeds(void)
{
    for (uint64_t i = 0; i < campaign.seed_count; i++) {
        const uint64_t seed = campaign.first_seed + i;
        const struct workload *workload = campaign.workload;
        char *text = workload_generate(workload ? workload : workload_of_seed(seed), seed);
        fputs(text, stdout);
        memory_free(text);
    }
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) >= 0;)
        take_option(option);
    if (optind == argc)
        fail("give seeds or scripts\n\n%s", usage);
    if (strspn(argv[optind], "0123456789") == strlen(argv[optind])) {
        take_seeds(argv + optind, argc - optind);
    } else if (campaign.workload || campaign.checks_reach || only_prints) {
        fail("--workload, --reach and --print are for seeds, not for scripts");
    } else {
        for (int i = optind; i < argc; i++)
            add_path(argv[i]);
        campaign.scripts = array_items(struct script, &scripts);
        campaign.script_count = array_count(struct script, &scripts);
        if (!campaign.script_count)
            fail("there is no file *.sim in %s", argv[optind]);
    }
    if (only_prints)
        print_seeds();
    finish(only_prints ? EXIT_SUCCESS : campaign_run(&campaign));
}
