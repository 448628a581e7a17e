/* SPDX-License-Identifier: MIT */
/*
 * watch.c - prints changes of the tree, or runs a command after them.
 *
 * The command runs once at the start, after the event stream is open, and so covers all earlier
 * changes. Events that arrive while it runs are coalesced into one more run. It follows
 * .raft/updates, so that a rewrite runs it once, at its end.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/escape.h"
#include "ctl/ctl.h"
#include "ctl/json.h"
#include "ctl/mounts.h"

enum { TEXT_BYTES = 256 * 1024 };

enum { GIVEN_BYTES = PATH_MAX + CTL_PATH_BYTES };

/* As realpath(3), but the last components need not exist. */
static bool resolve(const char *given, char out[PATH_MAX])
{
    char there[GIVEN_BYTES];
    size_t end = strlen(given);
    memcpy(there, given, end + 1);
    while (!realpath(*there ? there : "/", out)) {
        if (errno != ENOENT || end == 0)
            return false;
        while (end > 0 && there[--end] != '/')
            continue;
        there[end] = '\0';
    }
    size_t used = strlen(out);
    snprintf(out + used, PATH_MAX - used, "%s", given + end);
    return true;
}

/* Users get no events for a path that they may not list. */
static int check_dirs(const char *path, size_t mount_bytes)
{
    char dir[PATH_MAX];
    struct stat st;
    snprintf(dir, sizeof(dir), "%s", path);
    for (char *end = dir + strlen(dir); end && end >= dir + mount_bytes; end = strrchr(dir, '/')) {
        *end = '\0';
        if (stat(dir, &st) == 0 && S_ISDIR(st.st_mode) && access(dir, R_OK | X_OK) != 0)
            return ctl_fail(CTL_FAILED, "%s: watching requires permission to list this directory",
                            dir);
    }
    return CTL_DONE;
}

/* Replaces a path in a bind mount of this node by the same file's path in `mount`. */
static void leave_bind_mount(char path[PATH_MAX], const char *mount)
{
    char moved[PATH_MAX];
    const struct mount_entry *from = mounts_containing(path), *to = mounts_containing(mount);
    if (from && to && from->device == to->device &&
        snprintf(moved, sizeof(moved), "%s%s%s", mount, from->root, path + strlen(from->dir)) <
            PATH_MAX)
        memcpy(path, moved, sizeof(moved));
}

/* The path as events have it: from the root, without a trailing slash; "" for the root. */
static int path_in_mount(const struct ctl *ctl, char out[PATH_MAX])
{
    char mount[PATH_MAX], given[GIVEN_BYTES];
    const char *name = ctl->args[0] ? ctl->args[0] : ".";
    bool absolute = name[0] == '/';
    if (!realpath(ctl->mount, mount))
        return ctl_fail(CTL_FAILED, "%s: %s", ctl->mount, strerror(errno));
    snprintf(given, sizeof(given), "%s%s%s", absolute ? "" : mount, absolute ? "" : "/", name);
    if (!resolve(given, out))
        return ctl_fail(errno == ETIMEDOUT ? CTL_NO_QUORUM : CTL_FAILED, "%s: %s", given,
                        strerror(errno));
    leave_bind_mount(out, mount);
    if (!ctl_is_beneath(out, mount))
        return ctl_fail(CTL_FAILED, "%s is not in the raftfs at %s", name, ctl->mount);
    if (access(out, F_OK) != 0 && errno == ENOENT)
        ctl_fail(CTL_DONE, "%s does not exist yet", out);
    int status = check_dirs(out, strlen(mount));
    size_t bytes = strlen(out + strlen(mount));
    memmove(out, out + strlen(mount), bytes + 1);
    while (bytes > 0 && out[bytes - 1] == '/')
        out[--bytes] = '\0';
    return status;
}

/* Decodes one byte, literal or \ooo, and advances `escaped` past it. */
static char read_byte(const char **escaped)
{
    unsigned value = 0;
    const char *at = *escaped;
    if (*at != '\\') {
        *escaped = at + 1;
        return *at;
    }
    for (at++; *at >= '0' && *at <= '7' && at < *escaped + 4; at++)
        value = value * 8 + (unsigned)(*at - '0');
    *escaped = at;
    return (char)value;
}

/* An event's path, without the slash that ends a directory's. */
static void read_path(const char *escaped, char out[PATH_MAX])
{
    char *end = out;
    while (*escaped && end < out + PATH_MAX - 1)
        *end++ = read_byte(&escaped);
    if (end > out && end[-1] == '/')
        end--;
    *end = '\0';
}

/* An event on a directory concerns everything beneath it. */
static bool concerns(const char *escaped, const char *watched)
{
    char changed[PATH_MAX];
    read_path(escaped, changed);
    return ctl_is_beneath(changed, watched) || ctl_is_beneath(watched, changed);
}

/* Lines are `INDEX KIND NODE PATH`, and `compacted INDEX` where some are missing. */
static bool is_wanted(const char *line, const char *path)
{
    const char *at = line;
    for (int words = 0; words < 3 && at; words++)
        at = strchr(at, ' ') ? strchr(at, ' ') + 1 : NULL;
    return at ? concerns(at, path) : strncmp(line, "compacted ", 10) == 0;
}

/* Changes the line. */
static void print_json(char *line)
{
    const char *first = strsep(&line, " "), *second = strsep(&line, " "),
               *node = strsep(&line, " ");
    size_t bytes = line ? strlen(line) : 0;
    bool is_directory = bytes && line[bytes - 1] == '/';
    bytes -= is_directory && bytes > 1;
    if (line)
        escape_decode(line, &bytes);
    json_begin_object(NULL);
    ctl_add_json_fact("index", node ? first : second);
    json_add_string("kind", node ? second : first);
    json_add_string("node", node && strcmp(node, "-") != 0 ? node : NULL);
    json_add_bytes("path", line, bytes);
    if (line)
        json_add_bool("is_directory", is_directory);
    else
        json_add_null("is_directory");
    json_end_object();
}

static void run(const char *command)
{
    int status = system(command); /* meanwhile only the command gets the terminal's signals */
    if (WIFSIGNALED(status) && (WTERMSIG(status) == SIGINT || WTERMSIG(status) == SIGQUIT))
        raise(WTERMSIG(status));
    if (status == -1)
        ctl_fail(CTL_FAILED, "%s: %s", command, strerror(errno));
    else if (WIFSIGNALED(status))
        ctl_fail(CTL_FAILED, "%s: killed by signal %d", command, WTERMSIG(status));
    else if (WEXITSTATUS(status))
        ctl_fail(CTL_FAILED, "%s: exited with status %d", command, WEXITSTATUS(status));
}

/* Prints the lines that are wanted, or runs the command after them; returns the bytes used. */
static size_t take_lines(const struct ctl *ctl, const char *path, char *text)
{
    char *line = text, *end;
    bool any = false;
    for (; (end = strchr(line, '\n')); line = end + 1) {
        *end = '\0';
        bool wanted = is_wanted(line, path);
        any = any || wanted;
        if (wanted && ctl->json)
            print_json(line);
        else if (wanted && !ctl->exec)
            puts(line);
    }
    if (any && ctl->exec)
        run(ctl->exec);
    return (size_t)(line - text);
}

static int watch_tree(const struct ctl *ctl, const char *path)
{
    static char text[TEXT_BYTES];
    size_t used = 0;
    ssize_t got;
    int fd = ctl->exec ? ctl_open(ctl, ".raft/updates", O_RDONLY) : -1;
    if (fd < 0) /* an earlier release's daemon lacks that file */
        fd = ctl_open(ctl, ".raft/events", O_RDONLY);
    if (fd < 0)
        return ctl_fail(CTL_FAILED, "%s/.raft/events: %s", ctl->mount, strerror(errno));
    if (ctl->exec)
        run(ctl->exec);
    while ((got = read(fd, text + used, sizeof(text) - 1 - used)) > 0 ||
           (got < 0 && errno == EINTR)) {
        if (got < 0)
            continue;
        text[used + (size_t)got] = '\0';
        size_t taken = take_lines(ctl, path, text);
        used = used + (size_t)got - taken;
        memmove(text, text + taken, used);
        if (fflush(stdout) != 0)
            return CTL_FAILED;
    }
    return ctl_fail(CTL_FAILED, "the daemon of %s has exited", ctl->mount);
}

int ctl_watch(const struct ctl *ctl)
{
    char path[PATH_MAX];
    if (!ctl->args[0] && !ctl->exec)
        return ctl_watch_status(ctl);
    if (ctl->json && ctl->exec)
        return ctl_fail(CTL_USAGE, "watch: -o json and --exec both use standard output; give one");
    int status = path_in_mount(ctl, path);
    return status == CTL_DONE ? watch_tree(ctl, path) : status;
}
