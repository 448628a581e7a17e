/* SPDX-License-Identifier: MIT */
/*
 * keys.c - get, put and txn: each is one transaction through .raft/txn.
 *
 * The whole text is built before it is written, so that input which fails half way changes nothing.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "ctl/ctl.h"
#include "ctl/large_values.h"
#include "ctl/results.h"

/* More than .raft/txn accepts or answers: a longer text is truncated here, and refused there. */
enum { TEXT_BYTES = 2 * 1024 * 1024 };

enum { TOLERATED = -1, LARGE_ATTEMPTS = 50 };

static struct {
    char data[TEXT_BYTES + 1];
    size_t bytes;
} text, answer;

/* ---- The text ---- */

static void add(const char *data, size_t bytes)
{
    size_t room = TEXT_BYTES - text.bytes, taken = bytes < room ? bytes : room;
    memcpy(text.data + text.bytes, data, taken);
    text.bytes += taken;
}

static void add_text(const char *string)
{
    add(string, strlen(string));
}

static void add_escaped(char byte)
{
    char escaped[ESCAPE_BYTES];
    add(escaped, (size_t)(escape_encode(escaped, &byte, 1) - escaped));
}

static void add_key(const char *keyword, const char *key)
{
    add_text(keyword);
    add_text(*key ? " " : " /"); /* an empty word would make the value the key */
    for (; *key; key++)
        add_escaped(*key);
}

/* Escapes no more than it must, since the limit applies to the text. */
static void add_value(const char *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        if (data[i] == '\n' || data[i] == '\r' || data[i] == '\\')
            add_escaped(data[i]);
        else
            add(&data[i], 1);
    }
}

/* `path` is NULL or "-" for standard input. */
static int add_input(const char *path, void (*add_piece)(const char *data, size_t bytes))
{
    char piece[64 * 1024];
    bool standard = !path || strcmp(path, "-") == 0;
    int fd = standard ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = fd < 0 ? -1 : 1;
    while (got > 0 && text.bytes < TEXT_BYTES && (got = read(fd, piece, sizeof(piece))) > 0)
        add_piece(piece, (size_t)got);
    int error = errno;
    if (!standard && fd >= 0)
        close(fd);
    return got < 0
               ? ctl_fail(CTL_FAILED, "%s: %s", standard ? "standard input" : path, strerror(error))
               : CTL_DONE;
}

/* ---- Running it ---- */

static int fail_open(const struct ctl *ctl, const char *what)
{
    if (errno == ENOENT)
        return ctl_fail(CTL_FAILED,
                        "%s: %s has no .raft/txn: it needs a mount of raftfs 0.2.0 or later", what,
                        ctl->mount);
    if (errno == EROFS)
        return ctl_fail(CTL_FAILED, "%s: %s is mounted read-only; use a writable mount", what,
                        ctl->mount);
    return ctl_fail(CTL_FAILED, "%s: %s/.raft/txn: %s", what, ctl->mount, strerror(errno));
}

/* Each returns 0 or an errno. */
static int write_text(int fd)
{
    for (size_t done = 0; done < text.bytes;) {
        ssize_t written = write(fd, text.data + done, text.bytes - done);
        if (written < 0)
            return errno;
        done += (size_t)written;
    }
    return 0;
}

static int read_answer(int fd)
{
    ssize_t got;
    while ((got = read(fd, answer.data + answer.bytes, TEXT_BYTES - answer.bytes)) > 0)
        answer.bytes += (size_t)got;
    return got < 0 ? errno : 0;
}

/* The answer is "error LINE ERRNO text". Only in the user's own text does the line mean anything.
 */
static int report(const char *what, int error, bool with_line)
{
    char line[16] = "", place[32] = "";
    int start = 0;
    int status = error == ECANCELED                     ? CTL_CONDITION
                 : error == EROFS || error == ETIMEDOUT ? CTL_NO_QUORUM
                                                        : CTL_FAILED;
    if (sscanf(answer.data, "error %15s %*s %n", line, &start) < 1 || start == 0)
        return ctl_fail(status, "%s: %s", what, strerror(error));
    if (with_line)
        snprintf(place, sizeof(place), "line %s: ", line);
    const char *why = answer.data + start;
    return ctl_fail(status, "%s: %s%.*s", what, place, (int)strcspn(why, "\n"), why);
}

/* Unless it is `tolerated`, an error of the transaction is reported. One that is, gives TOLERATED.
 */
static int run(const struct ctl *ctl, const char *what, bool with_line, int tolerated)
{
    int fd = ctl_open(ctl, ".raft/txn", O_RDWR);
    if (fd < 0)
        return fail_open(ctl, what);
    answer.bytes = 0;
    int error = write_text(fd), read_error = read_answer(fd);
    answer.data[answer.bytes] = '\0';
    close(fd);
    if (error)
        return error == tolerated ? TOLERATED : report(what, error, with_line);
    if (read_error)
        return ctl_fail(
            CTL_FAILED, "%s: the transaction was applied, but its results are lost: %s", what,
            read_error == ESTALE ? "this node caught up by a snapshot" : strerror(read_error));
    if (answer.bytes == 0)
        return ctl_fail(CTL_FAILED, "%s: the last line must be 'commit'; nothing was changed",
                        what);
    return CTL_DONE;
}

static int flush_output(int status)
{
    bool failed = fflush(stdout) != 0 || ferror(stdout);
    return failed ? ctl_fail(CTL_FAILED, "standard output: %s", strerror(errno)) : status;
}

/* ---- The commands ---- */

static int print_values(const struct ctl *ctl, char *results)
{
    int status = CTL_DONE;
    if (ctl->json)
        results_print_json(results);
    else if (!results_print_values(results, ctl->args[1] || isatty(STDOUT_FILENO)))
        status = CTL_FAILED;
    return flush_output(status);
}

/* Reads the files, then has a transaction confirm that all are still the same. */
static int try_large_get(const struct ctl *ctl, struct large_values *values)
{
    text.bytes = 0;
    for (char **key = ctl->args; *key; key++) {
        char revision[LARGE_VALUES_REVISION_BYTES];
        int status = large_values_read(values, ctl, *key, revision);
        if (status != CTL_DONE)
            return status;
        add_key("if", *key);
        add_text(*revision ? " revision " : " absent");
        add_text(revision);
        add_text("\n");
    }
    add_text("commit\n");
    int status = run(ctl, "get", false, ECANCELED);
    return status == CTL_DONE ? print_values(ctl, large_values_text(values, answer.data)) : status;
}

static int get_large(const struct ctl *ctl)
{
    for (int i = 0; i < LARGE_ATTEMPTS; i++) {
        struct large_values values = {0};
        int status = try_large_get(ctl, &values);
        large_values_free(&values);
        if (status != TOLERATED)
            return status;
    }
    return ctl_fail(CTL_FAILED, "get: the values exceed 1 MiB, and changed during each of %d reads",
                    LARGE_ATTEMPTS);
}

int ctl_get(const struct ctl *ctl)
{
    for (char **key = ctl->args; *key; key++) {
        int status = ctl_to_key(ctl, key);
        if (status != CTL_DONE)
            return status;
        add_key("get", *key);
        add_text("\n");
    }
    add_text("commit\n");
    int status = run(ctl, "get", false, E2BIG);
    if (status == TOLERATED)
        return get_large(ctl);
    return status == CTL_DONE ? print_values(ctl, answer.data) : status;
}

static int add_condition(const struct ctl *ctl)
{
    const char *revision = ctl->if_revision;
    if (revision && ctl->if_absent)
        return ctl_fail(CTL_USAGE, "put: give either --if-revision or --if-absent");
    if (revision) {
        revision += strspn(revision, " \t");
        size_t digits = strspn(revision, "0123456789");
        if (digits == 0 || revision[digits + strspn(revision + digits, " \t\r\n")])
            return ctl_fail(CTL_USAGE, "--if-revision: give the number that get -o json shows");
        add_key("if", ctl->args[0]);
        add_text(" revision ");
        add(revision, digits);
        add_text("\n");
    } else if (ctl->if_absent) {
        add_key("if", ctl->args[0]);
        add_text(" absent\n");
    }
    return CTL_DONE;
}

int ctl_put(const struct ctl *ctl)
{
    const char *value = ctl->args[1];
    int status = ctl_to_key(ctl, ctl->args);
    if (status == CTL_DONE)
        status = add_condition(ctl);
    add_key("put", ctl->args[0]);
    add_text(" ");
    if (value)
        add_value(value, strlen(value));
    else if (status == CTL_DONE)
        status = add_input(NULL, add_value);
    add_text("\ncommit\n");
    if (status == CTL_DONE)
        status = run(ctl, "put", false, 0);
    if (status == CTL_DONE && ctl->json)
        results_print_json(answer.data);
    return flush_output(status);
}

int ctl_txn(const struct ctl *ctl)
{
    int status = add_input(ctl->args[0], add);
    if (status == CTL_DONE)
        status = run(ctl, "txn", true, 0);
    if (status != CTL_DONE)
        return status;
    if (ctl->json)
        results_print_json(answer.data);
    else
        fputs(answer.data, stdout);
    return flush_output(CTL_DONE);
}
