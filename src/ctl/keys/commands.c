/* SPDX-License-Identifier: MIT */
/*
 * get, put, rm and txn: each is one transaction through .raft/txn.
 *
 * The whole text is built before it is written, so that input which fails half way changes nothing.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/json.h"
#include "access/txn_client.h"
#include "base/duration.h"
#include "base/escape.h"
#include "base/text.h"
#include "ctl/keys/keys.h"
#include "ctl/keys/large_values.h"
#include "ctl/keys/prefix.h"
#include "ctl/keys/results.h"
#include "ctl/keys/txn_paths.h"
#include "ctl/paths.h"
#include "ctl/question.h"

/* More than .raft/txn accepts: longer input is truncated here, and refused there. */
enum { INPUT_BYTES = ESCAPE_BYTES * TXN_TEXT_BYTES + 1 };

/* One command's transaction. */
struct job {
    const struct ctl *ctl;
    int mount_fd;
    struct txn_script script;
    struct txn_reply reply;
    struct array input;
};

/* `path` is NULL or "-" for standard input. */
static int read_input(const char *path, struct array *input)
{
    bool standard = !path || strcmp(path, "-") == 0;
    int fd = standard ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    int error = fd < 0 ? errno : -text_read(input, fd, INPUT_BYTES);
    if (!standard && fd >= 0)
        close(fd);
    return error
               ? ctl_fail(CTL_FAILED, "%s: %s", standard ? "standard input" : path, strerror(error))
               : CTL_DONE;
}

static int report(const struct job *job, const char *what, int error)
{
    return ctl_fail(keys_exit_status(error, job->reply.read_only), "%s: %s", what, job->reply.why);
}

/* The first of the key's directories that is something else: its mode, or 0 if there is none. */
static mode_t find_obstacle(int mount_fd, const char *key, char path[CTL_PATH_BYTES])
{
    struct stat st;
    key += strspn(key, "/");
    for (const char *slash = key; (slash = strchr(slash, '/')); slash++) {
        if (snprintf(path, CTL_PATH_BYTES, "%.*s", (int)(slash - key), key) >= CTL_PATH_BYTES ||
            fstatat(mount_fd, path, &st, AT_SYMLINK_NOFOLLOW) < 0)
            break;
        if (!S_ISDIR(st.st_mode))
            return st.st_mode;
    }
    return 0;
}

/*
 * For a transaction on the keys among the arguments; several have a line each. The node names the
 * whole path of the line that failed, and `mkdirs` of a file fails with EEXIST. This names the
 * component that is in the way, unless that has changed since.
 */
static int report_key(const struct job *job, size_t key_count, int error)
{
    char path[CTL_PATH_BYTES];
    const char *command = job->ctl->command;
    size_t i = key_count == 1 ? 0 : (size_t)job->reply.line - 1;
    bool is_blocked = i < key_count && (error == -ENOTDIR || error == -EEXIST || error == -ELOOP);
    mode_t mode = is_blocked ? find_obstacle(job->mount_fd, job->ctl->args[i], path) : 0;
    if (mode == 0)
        return report(job, command, error);
    return ctl_fail(CTL_FAILED, "%s: %s: %s", command, paths_shown(path),
                    S_ISLNK(mode) ? "symbolic links are not followed" : strerror(ENOTDIR));
}

/* The first `key_count` arguments are keys. */
static int run_job(const struct ctl *ctl, size_t key_count, enum path_use use,
                   int (*run)(struct job *job))
{
    struct job job = {.ctl = ctl};
    int status = keys_open_mount(ctl, &job.mount_fd);
    for (size_t i = 0; status == CTL_DONE && i < key_count; i++)
        status = paths_to_key(ctl, &ctl->args[i], use);
    if (status == CTL_DONE)
        status = run(&job);
    if (job.mount_fd >= 0)
        close(job.mount_fd);
    txn_script_free(&job.script);
    txn_reply_free(&job.reply);
    array_free(&job.input);
    return status;
}

/* ---- get ---- */

/* Reads the files, then has a transaction confirm that all are still the same. */
static int try_large_get(struct job *job, struct large_values *values, int *error)
{
    txn_script_free(&job->script);
    for (char **key = job->ctl->args; *key; key++) {
        char revision[LARGE_VALUES_REVISION_BYTES];
        int status = large_values_read(values, job->ctl, *key, revision);
        if (status != CTL_DONE)
            return status;
        txn_if(&job->script, *key, "%s%s", *revision ? "revision " : "absent", revision);
    }
    *error = txn_run(job->mount_fd, &job->script, &job->reply);
    if (*error == 0)
        large_values_add_to(values, &job->reply);
    return CTL_DONE;
}

static int get_large(struct job *job, int *error)
{
    for (int i = 0; i < LARGE_VALUES_ATTEMPTS; i++) {
        struct large_values values = {0};
        int status = try_large_get(job, &values, error);
        array_free(&values.lines);
        if (status != CTL_DONE || *error != -ECANCELED)
            return status;
    }
    return large_values_give_up();
}

static int get(struct job *job)
{
    for (char **key = job->ctl->args; *key; key++)
        txn_line(&job->script, "get", *key);
    int error = txn_run(job->mount_fd, &job->script, &job->reply);
    int status = error == -E2BIG ? get_large(job, &error) : CTL_DONE;
    if (status != CTL_DONE || error)
        return status != CTL_DONE ? status : report_key(job, (size_t)job->ctl->arg_count, error);
    if (job->ctl->json)
        results_print_json(&job->reply, 0);
    else if (!results_print_values(&job->reply, job->ctl->args[1] != nullptr))
        return CTL_FAILED;
    return CTL_DONE;
}

static int get_by_prefix(struct job *job)
{
    return prefix_get(job->ctl, job->mount_fd, job->ctl->args[0]);
}

int ctl_get_present(const struct ctl *ctl)
{
    size_t count = (size_t)ctl->arg_count;
    if (ctl->prefix)
        return run_job(ctl, 1, PATH_READ, get_by_prefix);
    if (count >= TXN_LINES)
        return ctl_fail(CTL_FAILED, "get: at most %d keys can be read at once", TXN_LINES - 1);
    return run_job(ctl, count, PATH_READ, get);
}

/* ---- put ---- */

/* Whatever starts with --if- is one, or a mistyped condition would become an unconditional put. */
static bool is_option_of_put(const char *word)
{
    static const char *const exact[] = {"-m", "-o", "-t", "-p", "-ojson", "--parents", NULL};
    return text_is_one_of(word, exact) || strncmp(word, "--if-", strlen("--if-")) == 0 ||
           strncmp(word, "-m/", strlen("-m/")) == 0;
}

static bool takes_next_word(const char *option)
{
    static const char *const with_value[] = {"-m", "-o", "-t", "-pm", "-po", "-pt", NULL};
    return text_is_one_of(option, with_value) || strcmp(option, "--ttl") == 0 ||
           (strncmp(option, "--if-r", strlen("--if-r")) == 0 && !strchr(option, '='));
}

static bool spells_later_option(const char *word)
{
    return strcmp(word, "--yes") == 0 || strcmp(word, "--ttl") == 0 ||
           strncmp(word, "--ttl=", strlen("--ttl=")) == 0;
}

/*
 * These options may also be meant as values. Last in `put KEY --yes`, one is an option only if
 * standard input can supply the value; /dev/null would silently give an empty one.
 */
static bool is_later_option(char **at)
{
    struct stat st;
    if (!spells_later_option(*at))
        return false;
    if (strcmp(*at, "--ttl") == 0)
        return at[1] && at[1][0] != '-';
    return isatty(STDIN_FILENO) || (fstat(STDIN_FILENO, &st) == 0 && !S_ISCHR(st.st_mode));
}

int ctl_protect_value(struct ctl *ctl)
{
    static const char *const ambiguous[] = {"-h", "--help", "--version", NULL};
    char **candidate = NULL; /* the first word after the key that is no option of put */
    int words = 0;
    for (char **at = ctl->args + 1; *at && strcmp(*at, "--") != 0; at++) {
        bool dashed = (*at)[0] == '-' && (*at)[1];
        if (dashed && (words != 1 || is_option_of_put(*at) || is_later_option(at)))
            at += takes_next_word(*at) && at[1];
        else if (words++ == 1 && dashed)
            candidate = at;
    }
    if (!candidate || words > 2) /* another word is the value, as in `put k -t5 v` */
        return CTL_DONE;
    if (text_is_one_of(*candidate, ambiguous))
        return ctl_fail(CTL_USAGE, "put: %s may be an option or the value; put -- before a value",
                        *candidate);
    if (spells_later_option(*candidate))
        ctl_fail(CTL_DONE, "put: %.*s is taken for the value; if that is meant, put -- before it",
                 (int)strcspn(*candidate, "="), *candidate);
    ctl->value = *candidate;
    *candidate += strlen(*candidate);
    return CTL_DONE;
}

static int add_condition(struct job *job)
{
    const struct ctl *ctl = job->ctl;
    if (ctl->if_revision && ctl->if_absent)
        return ctl_fail(CTL_USAGE, "put: give either --if-revision or --if-absent");
    if (ctl->if_revision) {
        char *end;
        const char *digits = ctl->if_revision + strspn(ctl->if_revision, " \t");
        errno = 0;
        unsigned long long revision = strtoull(digits, &end, 10);
        if (!isdigit((unsigned char)*digits) || errno || end[strspn(end, " \t\r\n")])
            return ctl_fail(CTL_USAGE, "--if-revision: give the number that get -o json shows");
        txn_if(&job->script, job->ctl->args[0], "revision %llu", revision);
    } else if (ctl->if_absent) {
        txn_if(&job->script, job->ctl->args[0], "absent");
    }
    return CTL_DONE;
}

/* With a trailing slash the key is refused anyway. */
static void add_parents(struct job *job)
{
    char *key = job->ctl->args[0], *slash = strrchr(key, '/');
    if (!slash || slash == key)
        return;
    *slash = '\0';
    txn_line(&job->script, "mkdirs", key);
    *slash = '/';
}

/* A terminal and /dev/null are what a command gets if its input is not redirected. */
static bool has_input(void)
{
    struct stat st;
    return fstat(STDIN_FILENO, &st) == 0 && !S_ISCHR(st.st_mode);
}

static int put(struct job *job)
{
    const struct ctl *ctl = job->ctl;
    const char *value = ctl->value ? ctl->value : ctl->args[1];
    int status = add_condition(job);
    if (status == CTL_DONE && value && strcmp(value, "-") == 0 && has_input() && !ctl->yes)
        return ctl_fail(CTL_USAGE, "put: to store standard input, leave the dash out; to store a "
                                   "dash, add --yes");
    if (value)
        array_append(&job->input, value, strlen(value));
    else if (status == CTL_DONE)
        status = read_input(NULL, &job->input);
    if (status != CTL_DONE)
        return status;
    if (ctl->parents)
        add_parents(job);
    unsigned line = txn_line(&job->script, "put", job->ctl->args[0]);
    txn_value(&job->script, job->input.data, job->input.bytes);
    if (ctl->ttl) {
        txn_line(&job->script, "setxattr", ctl->args[0]);
        txn_words(&job->script, "user.raftfs.ttl");
        txn_value(&job->script, ctl->ttl, strlen(ctl->ttl));
    }
    if (!txn_fits(&job->script))
        return ctl_fail(CTL_FAILED, "put: key and value are limited to 1 MiB together; write a "
                                    "larger value as a file, and rename that");
    int error = txn_run(job->mount_fd, &job->script, &job->reply);
    if (error == -ENOENT && job->reply.line == line && !ctl->parents)
        return ctl_fail(CTL_FAILED, "put: %s; -p creates missing directories", job->reply.why);
    if (error)
        return report_key(job, 1, error);
    if (ctl->json)
        results_print_json(&job->reply, txn_put_revision(&job->reply, line));
    return CTL_DONE;
}

int ctl_put(const struct ctl *ctl)
{
    const uint64_t longest_ms = UINT64_C(100) * 365 * 24 * 3600 * 1000; /* as the daemon's */
    uint64_t ms;
    if (ctl->ttl && !(duration_parse(ctl->ttl, strlen(ctl->ttl), &ms) && ms && ms <= longest_ms))
        return ctl_fail(CTL_USAGE, "--ttl: give a duration of up to 100 years, such as 30s or 2h");
    return run_job(ctl, 1, PATH_CHANGE, put);
}

/* ---- rm ---- */

static int remove_keys(struct job *job)
{
    const struct ctl *ctl = job->ctl;
    int status = add_condition(job);
    if (status != CTL_DONE)
        return status;
    for (char **key = ctl->args; *key; key++)
        txn_line(&job->script, "delete", *key);
    int error = txn_run(job->mount_fd, &job->script, &job->reply);
    if (error)
        return report_key(job, (size_t)ctl->arg_count, error);
    if (ctl->json) {
        json_begin_object(NULL);
        json_add_number("index", job->reply.index);
        json_add_number("deleted", (size_t)ctl->arg_count);
        json_end_object();
    }
    return CTL_DONE;
}

int ctl_rm(const struct ctl *ctl)
{
    size_t count = (size_t)ctl->arg_count;
    if (ctl->if_revision && count > 1)
        return ctl_fail(CTL_USAGE, "rm: --if-revision takes one key");
    if (count >= TXN_LINES)
        return ctl_fail(CTL_FAILED, "rm: at most %d keys can be deleted at once", TXN_LINES - 1);
    return run_job(ctl, count, PATH_CHANGE, remove_keys);
}

/* ---- txn ---- */

static int transact(struct job *job)
{
    char what[32] = "txn";
    int status = read_input(job->ctl->args[0], &job->input);
    if (status == CTL_DONE)
        status = txn_paths_resolve(job->ctl, &job->input);
    if (status != CTL_DONE)
        return status;
    int error = txn_run_text(job->mount_fd, job->input.data, job->input.bytes, &job->reply);
    if (job->reply.line) /* only in the user's own text does the line mean anything */
        snprintf(what, sizeof(what), "txn: line %u", job->reply.line);
    if (error)
        return report(job, what, error);
    if (job->ctl->json)
        results_print_json(&job->reply, 0);
    else
        results_print_lines(&job->reply);
    return CTL_DONE;
}

int ctl_txn(const struct ctl *ctl)
{
    return run_job(ctl, 0, PATH_CHANGE, transact);
}
