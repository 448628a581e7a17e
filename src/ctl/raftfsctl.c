/* SPDX-License-Identifier: MIT */
/* raftfsctl.c - the command line. */
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/build.h"
#include "base/duration.h"
#include "base/spelling.h"
#include "ctl/ctl.h"
#include "ctl/help.h"
#include "ctl/signals.h"
#include "ctl/status_file.h"
#include "ctl/streams.h"
#include "ctl/suggestion.h"

static const char usage[] =
    "usage: raftfsctl [-m DIR] [-o json] [-t SECONDS] COMMAND\n"
    "\n"
    "  get KEY…            print values, all as of one moment\n"
    "  get --prefix PREFIX print each key that starts with PREFIX, and on the next line its value\n"
    "  put KEY [VALUE] [-p] [--ttl DURATION] [--if-revision N | --if-absent]\n"
    "                      set a value atomically (default: from standard input); -p creates\n"
    "                      missing directories, and --ttl makes the key expire\n"
    "  rm KEY… [--if-revision N]\n"
    "                      delete keys, all or none\n"
    "  sync SRC DEST [--delete] [--dry-run] [--atomic] [--exclude PATTERN]… [--no-perms]\n"
    "                      make the directory DEST in the mount equal to the local one SRC\n"
    "  txn [FILE]          run a transaction (default: from standard input); see raftfs-files(7)\n"
    "  log [PATH] [-n LINES] [--since WHEN]\n"
    "                      list who changed what, newest first\n"
    "  diff PATH [--to WHEN | --last]\n"
    "                      compare with the previous value, or with that of WHEN: an index\n"
    "                      from log, a duration ago such as 10m, or a time\n"
    "  undo PATH [--to WHEN | --last] [--dry-run] [--delete] [--skip-missing] [--exclude "
    "PATTERN]…\n"
    "                      put that value back; a directory needs --to, or --last for the\n"
    "                      latest change in it, such as a sync or an rm -r\n"
    "  forget PATH [--dry-run]\n"
    "                      remove a path, such as a deleted secret, from every member's history\n"
    "  status              show the cluster's health and its nodes\n"
    "  members [list]      list the members: name, address, voter or nonvoter\n"
    "  members add NAME HOST:PORT [voter|nonvoter]\n"
    "                      add the node that is waiting to join at that address\n"
    "  members remove|promote|demote NAME\n"
    "                      remove a member, make it a voter, or make it a nonvoter\n"
    "  volume list         list the volumes, with their use and quotas\n"
    "  volume create|set PATH [--quota SIZE] [--files N] [--symlinks inside|any] [--cached[=no]]\n"
    "                      make a directory a volume (default: 1G, 100000), or change its quotas;\n"
    "                      create --if-absent leaves an existing volume as it is, and succeeds\n"
    "                      --cached: stat is faster there, but may be up to a second old\n"
    "  volume remove PATH  make it an ordinary directory again\n"
    "  client list         list the credentials, and their connected clients\n"
    "  client add NAME VOLUME ro|rw\n"
    "                      print a new key that gives access to one volume\n"
    "  client remove NAME  revoke it\n"
    "  watch               print the status whenever it changes\n"
    "  watch PATH [--exec COMMAND]\n"
    "                      print changes to a file or directory tree, made on any node; or\n"
    "                      run COMMAND once at the start and again after changes\n"
    "  wait                wait until this node has a quorum and has caught up\n"
    "  lead NAME           transfer leadership to the node NAME\n"
    "  restart [--reread]  replace this node's daemon by the installed binary; programs keep\n"
    "                      their open files and locks. --reread also applies the options that\n"
    "                      are now in its conf file\n"
    "  snapshot            take a snapshot of this node now\n"
    "  backup FILE         take a snapshot and copy it to FILE (-: standard output)\n"
    "  verify [--deep]     compare the fingerprints of all replicas; with --deep, first have\n"
    "                      each node check all its stored data against its fingerprint\n"
    "  lock FILE -- COMMAND…\n"
    "                      run a command here while holding a cluster-wide lock on FILE\n"
    "  locks [PATH]        list the holders of locks and their waiters, on all nodes\n"
    "  help [COMMAND]      describe all commands, or one with an example\n"
    "\n"
    "  -m DIR              the mount point (default: the mount that contains the working\n"
    "                      directory, or the only one)\n"
    "  -t SECONDS          time limit for wait, lock and restart (default: none) and\n"
    "                      verify (15; none for the scrubs of --deep)\n"
    "  -o json             print the result as JSON, with null for what is unknown\n"
    "  --yes               do not ask or warn before a change that may be a mistake\n"
    "  --help, --version\n"
    "\n"
    "Exit status: 0 success, 1 failed or refused, 2 usage error, 3 no mount or several mounts,\n"
    "4 timed out (no quorum, or restart -t), 5 unhealthy (status) or replicas differ or are\n"
    "corrupt (verify), 6 a condition is false (put, rm, txn, sync, undo).\n"
    "lock exits with the status of COMMAND; 124 if -t has passed, 125 if the lock was lost.\n";

static const struct command {
    const char *name;
    int least, most; /* of the words that it takes */
    ctl_command_fn *run;
    const char *needed; /* the words that it cannot do without */
} commands[] = {
    {"status", 0, 0, ctl_status, NULL},
    {"members", 0, 4, ctl_members, NULL},
    {"volume", 0, 4, ctl_volume, NULL},
    {"client", 0, 4, ctl_client, NULL},
    {"watch", 0, 1, ctl_watch, NULL},
    {"wait", 0, 0, ctl_wait, NULL},
    {"lead", 1, 1, ctl_lead, "NAME"},
    {"restart", 0, 0, ctl_restart, NULL},
    {"snapshot", 0, 0, ctl_snapshot, NULL},
    {"backup", 1, 1, ctl_backup, "FILE"},
    {"verify", 0, 0, ctl_verify, NULL},
    {"lock", 1, INT_MAX, ctl_lock, "FILE"}, /* the options after FILE belong to its command */
    {"locks", 0, 1, ctl_locks, NULL},
    {"get", 1, INT_MAX, ctl_get, "KEY"},
    {"put", 1, 2, ctl_put, "KEY"},
    {"rm", 1, INT_MAX, ctl_rm, "KEY"},
    {"txn", 0, 1, ctl_txn, NULL},
    {"sync", 2, 2, ctl_sync, "SRC DEST"},
    {"log", 0, 1, ctl_log, NULL},
    {"diff", 1, 1, ctl_diff, "PATH"},
    {"undo", 1, 1, ctl_undo, "PATH"},
    {"forget", 1, 1, ctl_forget, "PATH"},
};

enum { COMMANDS = sizeof(commands) / sizeof(commands[0]) };

static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < COMMANDS; i++)
        if (strcmp(commands[i].name, name) == 0)
            return &commands[i];
    return NULL;
}

static int set_timeout(struct ctl *ctl, const char *value)
{
    if (!duration_parse_option(value, &ctl->timeout_s) ||
        !(ctl->timeout_s >= 0 && ctl->timeout_s < 1e6))
        return ctl_fail(CTL_USAGE, "-t %s: give seconds, or a duration such as 5min", value);
    return CTL_DONE;
}

static void add_exclude(struct ctl *ctl, const char *pattern)
{
    static struct array patterns; /* until the exit */
    const char *added[] = {pattern, NULL};
    array_append(&patterns, added, sizeof(added));
    patterns.bytes -= sizeof(added[1]);
    ctl->excludes = (void *)patterns.data;
}

/* "; " and the right form of an option that was typed as `word`, or "". */
static const char *advise_option(const char *word, const struct option *known)
{
    static char advice[64];
    char name[SPELLING_NAME_BYTES];
    spelling_option_name(word, name);
    const char *form = suggestion_option(name);
    const struct option *nearest = strlen(name) > 1 ? spelling_nearest_option(name, known) : NULL;
    if (form)
        snprintf(advice, sizeof(advice), "; use %s", form);
    else if (nearest)
        snprintf(advice, sizeof(advice), "; did you mean --%s%s?", nearest->name,
                 !nearest->has_arg && strchr(word, '=') ? ", without a value" : "");
    return form || nearest ? advice : "";
}

/* Whether getopt has taken a word such as -ttl for -t with a value, which would then be refused. */
static bool is_long_option(int option, const char *word, const struct option *known)
{
    return strchr("not", option) && optarg == word + 2 && isalpha((unsigned char)*optarg) &&
           *advise_option(word, known);
}

/* An unknown option may be a secret, so only its start is shown. */
static int refuse_option(int option, char **argv, const struct option *known)
{
    enum { SHOWN_BYTES = 32 };
    const char *word = argv[optind - 1], *next = argv[optind];
    size_t bytes = strcspn(word, "= \t\r\n");
    if (option == ':')
        return ctl_fail(CTL_USAGE, "%s needs a value", word);
    if (option == '?' && optopt && (strncmp(word, "--", 2) != 0 || word[bytes] != '=')) {
        /* getopt passes a word such as -json only at its last letter. */
        bool is_inside = next && next[0] == '-' && next[1] != '-' && strchr(next, optopt);
        return ctl_fail(CTL_USAGE, "unknown option -%c%s", optopt,
                        advise_option(is_inside ? next : word, known));
    }
    return ctl_fail(CTL_USAGE, "unknown option %.*s%s%s",
                    (int)(bytes < SHOWN_BYTES ? bytes : SHOWN_BYTES), word,
                    word[bytes] == '=' ? "=…" : "", advise_option(word, known));
}

/*
 * Parses options up to the first other word or, with `anywhere`, all of them. Leaves the other
 * words, without argv[0], in ctl->args. Returns CTL_DONE to continue, an exit status, or -1 after
 * --version.
 */
static int parse(struct ctl *ctl, int argc, char **argv, bool anywhere)
{
    static const struct option long_options[] = {
        {"help", no_argument, NULL, 'h'},
        {"version", no_argument, NULL, 'V'},
        {"exec", required_argument, NULL, 'x'},
        {"if-revision", required_argument, NULL, 'r'},
        {"if-absent", no_argument, NULL, 'a'},
        {"parents", no_argument, NULL, 'p'},
        {"delete", no_argument, NULL, 'E'},
        {"dry-run", no_argument, NULL, 'Y'},
        {"to", required_argument, NULL, 'W'},
        {"last", no_argument, NULL, 'Z'},
        {"since", required_argument, NULL, 'S'},
        {"skip-missing", no_argument, NULL, 'K'},
        {"atomic", no_argument, NULL, 'A'},
        {"exclude", required_argument, NULL, 'X'},
        {"no-perms", no_argument, NULL, 'M'},
        {"quota", required_argument, NULL, 'Q'},
        {"files", required_argument, NULL, 'F'},
        {"symlinks", required_argument, NULL, 'L'},
        {"cached", optional_argument, NULL, '%'},
        {"deep", no_argument, NULL, 'D'},
        {"yes", no_argument, NULL, 'y'},
        {"prefix", no_argument, NULL, '^'},
        {"ttl", required_argument, NULL, '~'},
        {"reread", no_argument, NULL, 'R'},
        /* Abbreviations that later options would make ambiguous. */
        {"e", required_argument, NULL, 'x'},
        {"ex", required_argument, NULL, 'x'},
        {"p", no_argument, NULL, 'p'},
        {"t", required_argument, NULL, 'W'},
        {NULL, 0, NULL, 0}};
    bool *const flags[UCHAR_MAX + 1] = {
        ['a'] = &ctl->if_absent, ['p'] = &ctl->parents,  ['E'] = &ctl->delete_extra,
        ['Y'] = &ctl->dry_run,   ['Z'] = &ctl->last,     ['K'] = &ctl->skip_missing,
        ['A'] = &ctl->atomic,    ['M'] = &ctl->no_perms, ['D'] = &ctl->deep,
        ['R'] = &ctl->reread,    ['y'] = &ctl->yes,      ['^'] = &ctl->prefix,
        ['h'] = &ctl->help,
    };
    const char **const texts[UCHAR_MAX + 1] = {
        ['m'] = &ctl->given,    ['x'] = &ctl->exec,  ['r'] = &ctl->if_revision, ['W'] = &ctl->to,
        ['S'] = &ctl->since,    ['n'] = &ctl->lines, ['Q'] = &ctl->quota,       ['F'] = &ctl->files,
        ['L'] = &ctl->symlinks, ['~'] = &ctl->ttl,
    };
    int option, status = CTL_DONE;
    optind = 0;
    while (status == CTL_DONE &&
           (option = getopt_long(
                argc, argv, anywhere ? ":hm:n:o:pt:" : "+:hm:n:o:pt:", long_options, NULL)) != -1) {
        if (is_long_option(option, argv[optind - 1], long_options))
            return refuse_option(option, argv, long_options);
        if (flags[option])
            *flags[option] = true;
        else if (texts[option])
            *texts[option] = optarg;
        else if (option == 't')
            status = set_timeout(ctl, optarg);
        /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): getopt has set optarg */
        else if (option == 'o' && strcmp(optarg, "json") == 0)
            ctl->json = true;
        else if (option == 'o')
            status = ctl_fail(CTL_USAGE, "-o %s: the only format is json", optarg);
        else if (option == 'X')
            add_exclude(ctl, optarg);
        else if (option == '%')
            ctl->cached = optarg ? optarg : "yes";
        else if (option == 'V')
            return printf("raftfsctl %s\n", build_text), -1;
        else if (!ctl->help)
            status = refuse_option(option, argv, long_options);
    }
    ctl->args = argv + optind;
    ctl->arg_count = argc - optind;
    return status;
}

/* All that the data directory of a -nomount node can answer. */
static bool needs_only_status(const struct ctl *ctl, const struct command *command)
{
    ctl_command_fn *run = command->run;
    return run == ctl_status || run == ctl_wait || run == ctl_restart ||
           (run == ctl_verify && !ctl->deep) ||
           ((run == ctl_members || run == ctl_watch) && !ctl->args[0] && !ctl->exec);
}

static bool needs_a_member(const struct ctl *ctl, const struct command *command)
{
    ctl_command_fn *run = command->run;
    return run == ctl_volume || run == ctl_client || run == ctl_lead || run == ctl_snapshot ||
           run == ctl_backup || run == ctl_verify || run == ctl_log || run == ctl_diff ||
           run == ctl_undo || run == ctl_forget || run == ctl_locks ||
           (run == ctl_members && ctl->args[0]);
}

/*
 * One barrier for the commands that act on what this node knows. Reads pass their own, except with
 * consistency=local. The remedies lead, restart and status must work on a node that is stuck.
 */
static int catch_up(const struct ctl *ctl, ctl_command_fn *run)
{
    static struct status_file file;
    bool reads = run == ctl_log || run == ctl_diff || run == ctl_undo || run == ctl_forget ||
                 run == ctl_volume || run == ctl_client;
    if (!reads && run != ctl_snapshot && !(run == ctl_members && ctl->args[0]))
        return CTL_DONE;
    int status = status_file_read(ctl, &file);
    if (status == CTL_DONE && (run == ctl_undo || run == ctl_diff) &&
        facts_has_quorum(&file.facts) && ctl_barrier(ctl) == 0)
        return CTL_DONE; /* they stat files, which may be in a cached volume */
    if (status != CTL_DONE ||
        (reads && strcmp(facts_get(&file.facts, "consistency"), "local") != 0))
        return status;
    if (facts_has_quorum(&file.facts))
        ctl_warn_if_stale(ctl, ctl_barrier(ctl));
    else if (run != ctl_members) /* whose request waits for a leader */
        ctl_warn_if_stale(ctl, -ETIMEDOUT);
    return CTL_DONE;
}

/* If its own barrier has failed, a log is still read. catch_up() has warned a local reader. */
static void warn_of_stale_log(const struct ctl *ctl)
{
    static struct status_file file;
    if (status_file_read(ctl, &file) == CTL_DONE && !facts_has_quorum(&file.facts) &&
        strcmp(facts_get(&file.facts, "consistency"), "local") != 0)
        ctl_warn_if_stale(ctl, -ETIMEDOUT);
}

static int run_on_mount(const struct ctl *ctl, const struct command *command)
{
    ctl_command_fn *run = command->run;
    if (run == ctl_watch && !ctl->args[0] && !ctl->exec)
        run = ctl_watch_status;
    if (needs_a_member(ctl, command) && status_file_of_client(ctl))
        return ctl_fail(CTL_FAILED, "%s: %s is a client's mount; run this on a member",
                        command->name, ctl->mount);
    int status = catch_up(ctl, run);
    if (status == CTL_DONE)
        status = run(ctl);
    if (status == CTL_DONE && run == ctl_log)
        warn_of_stale_log(ctl);
    bool of_keys =
        run == ctl_get || run == ctl_put || run == ctl_rm || run == ctl_txn || run == ctl_sync;
    return status == CTL_NO_QUORUM && of_keys ? status_file_explain_outage(ctl) : status;
}

static int run(struct ctl *ctl, const struct command *command)
{
    int words = ctl->arg_count, most = command->most;
    if (words < command->least)
        return ctl_fail(CTL_USAGE, "%s: missing argument %s", command->name,
                        words ? strchr(command->needed, ' ') + 1 : command->needed);
    if (words > most && command->run == ctl_put) /* it may be part of a secret */
        return ctl_fail(CTL_USAGE, "put: unexpected argument; quote a value that has spaces");
    if (words > most) {
        const char *advice = suggestion_equivalent(command->name, ctl->args[0]);
        return ctl_fail(CTL_USAGE, "%s: unexpected argument '%s'%s%s", command->name,
                        ctl->args[most], advice ? "; " : "", advice ? advice : "");
    }
    if (ctl->exec && command->run != ctl_watch)
        return ctl_fail(CTL_USAGE, "--exec applies only to watch");
    if (ctl->deep && command->run != ctl_verify)
        return ctl_fail(CTL_USAGE, "--deep applies only to verify");
    if (ctl->reread && command->run != ctl_restart)
        return ctl_fail(CTL_USAGE, "--reread applies only to restart");
    if (ctl->ttl && command->run != ctl_put)
        return ctl_fail(CTL_USAGE, "--ttl applies only to put");
    bool creates_volume = command->run == ctl_volume && words && !strcmp(ctl->args[0], "create");
    if (ctl->if_absent && command->run != ctl_put && !creates_volume)
        return ctl_fail(CTL_USAGE, "--if-absent applies only to put and volume create");
    if (ctl->if_revision && command->run != ctl_put && command->run != ctl_rm)
        return ctl_fail(CTL_USAGE, "--if-revision applies only to put and rm");
    if (ctl->prefix && command->run != ctl_get)
        return ctl_fail(CTL_USAGE, "--prefix applies only to get");
    if (command->run == ctl_members && words == 1 && strcmp(ctl->args[0], "list") == 0)
        ctl->args[--ctl->arg_count] = NULL;
    if ((ctl->quota || ctl->files || ctl->symlinks || ctl->cached) && command->run != ctl_volume)
        return ctl_fail(
            CTL_USAGE,
            "--cached, --quota, --files and --symlinks apply only to volume create and set");
    if (command->run == ctl_volume && words > 1)
        ctl->near = ctl->args[1];
    if (ctl->parents && command->run != ctl_put)
        return ctl_fail(CTL_USAGE, "-p applies only to put");
    bool deploys = command->run == ctl_sync || command->run == ctl_undo;
    if (!deploys && (ctl->delete_extra || (ctl->dry_run && command->run != ctl_forget)))
        return ctl_fail(
            CTL_USAGE,
            "--delete and --dry-run apply only to sync and undo; --dry-run also to forget");
    if (ctl->atomic && command->run != ctl_sync)
        return ctl_fail(CTL_USAGE, "--atomic applies only to sync");
    if (ctl->no_perms && command->run != ctl_sync)
        return ctl_fail(CTL_USAGE, "--no-perms applies only to sync");
    if (ctl->excludes && !deploys)
        return ctl_fail(CTL_USAGE, "--exclude applies only to sync and undo");
    if (ctl->to && command->run != ctl_diff && command->run != ctl_undo)
        return ctl_fail(CTL_USAGE, "--to applies only to diff and undo");
    if (ctl->last && (ctl->to || (command->run != ctl_diff && command->run != ctl_undo)))
        return ctl_fail(CTL_USAGE, "--last applies only to diff and undo, in place of --to");
    if (ctl->since && command->run != ctl_log)
        return ctl_fail(CTL_USAGE, "--since applies only to log");
    if (ctl->skip_missing && command->run != ctl_undo)
        return ctl_fail(CTL_USAGE, "--skip-missing applies only to undo");
    if (ctl->lines && command->run != ctl_log)
        return ctl_fail(CTL_USAGE, "-n applies only to log");
    bool about_history = command->run == ctl_log || command->run == ctl_diff ||
                         command->run == ctl_undo || command->run == ctl_forget;
    ctl->command = command->name;
    ctl->origin = about_history ? KEY_FROM_WORKING_DIRECTORY : KEY_FROM_ROOT;
    if (command->run == ctl_sync)
        ctl->near = ctl->args[1];
    if (command->run == ctl_client && words > 2)
        ctl->near = ctl->args[2];
    bool about_path = command->run == ctl_lock || command->run == ctl_locks ||
                      command->run == ctl_watch || command->run == ctl_get ||
                      command->run == ctl_put || command->run == ctl_rm;
    if (about_path || about_history)
        ctl->near = ctl->args[0];
    int status = command->run == ctl_members ? ctl_check_members(ctl) : CTL_DONE;
    if (command->run == ctl_volume)
        status = ctl_check_volume(ctl);
    if (command->run == ctl_client)
        status = ctl_check_client(ctl);
    if (status == CTL_DONE)
        status = ctl_find_mount(ctl);
    /* lock refuses a data directory itself, with exit status 3. */
    if (status == CTL_DONE && ctl->is_data_dir && !needs_only_status(ctl, command) &&
        command->run != ctl_lock)
        return ctl_fail(CTL_FAILED, "%s: run this on a node that has a mount", command->name);
    return status == CTL_DONE ? run_on_mount(ctl, command) : status;
}

static int refuse_command(const char *name)
{
    const char *names[COMMANDS + 1] = {[COMMANDS] = "help"};
    for (size_t i = 0; i < COMMANDS; i++)
        names[i] = commands[i].name;
    const char *advice = suggestion_equivalent(name, NULL);
    const char *nearest = spelling_nearest(name, names, COMMANDS + 1);
    if (advice)
        return ctl_fail(CTL_USAGE, "unknown command %s; %s", name, advice);
    if (nearest)
        return ctl_fail(CTL_USAGE, "unknown command %s; did you mean %s?", name, nearest);
    return ctl_fail(CTL_USAGE, "unknown command %s", name);
}

static int help(const struct ctl *ctl, const char *name)
{
    return help_print(usage, name, ctl->json) ? CTL_DONE : refuse_command(name);
}

/* ctl->args starts with the command's name. Returns as parse(). */
static int parse_and_run(struct ctl *ctl)
{
    assert(ctl->args);
    const char *name = ctl->args[0];
    const struct command *command = name ? find_command(name) : NULL;
    bool is_help = name && strcmp(name, "help") == 0;
    if (!command && !is_help && ctl->help)
        return help(ctl, NULL);
    if (!name)
        return ctl_fail(CTL_USAGE, "missing command; try raftfsctl status");
    if (!command && !is_help)
        return refuse_command(name);
    if (command && command->run == ctl_put && ctl_protect_value(ctl) != CTL_DONE)
        return CTL_USAGE;
    int status = parse(ctl, ctl->arg_count, ctl->args, !command || command->run != ctl_lock);
    if (status != CTL_DONE)
        return status;
    if (ctl->help)
        return help(ctl, name);
    return command ? run(ctl, command) : help(ctl, ctl->args[0]);
}

int main(int argc, char **argv)
{
    struct ctl ctl = {.timeout_s = -1};
    streams_open();
    int status = parse(&ctl, argc, argv, false);
    if (status == CTL_DONE)
        status = parse_and_run(&ctl);
    status = streams_finish(status < 0 ? CTL_DONE : status);
    signals_deliver();
    return status;
}
