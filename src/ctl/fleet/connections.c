/* SPDX-License-Identifier: MIT */
#include "ctl/fleet/connections.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "access/json.h"
#include "base/array.h"
#include "ctl/fleet/fleet.h"

#define CONNECTIONS ".raft/connections"
#define UNKNOWN     "unknown:" /* no credential has this name */

static char *text;
static struct array lines; /* pointers into it, sorted */

static size_t line_count(void)
{
    return lines.bytes / sizeof(char *);
}

static char *line_at(size_t k)
{
    return ((char **)lines.data)[k];
}

static int compare_lines(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

int connections_load(const struct ctl *ctl)
{
    size_t capacity = 0;
    int fd, status = fleet_open(ctl, CONNECTIONS, O_RDONLY, "list", &fd);
    if (status != CTL_DONE)
        return status;
    FILE *file = fdopen(fd, "r");
    bool has_text = file && getdelim(&text, &capacity, '\0', file) > 0;
    if (!file || ferror(file))
        status = ctl_fail(CTL_FAILED, "%s: %s", CONNECTIONS, strerror(errno));
    if (file)
        fclose(file);
    for (char *rest = has_text ? text : NULL; rest && *rest;) {
        char *line = strsep(&rest, "\n");
        array_append(&lines, &line, sizeof(line));
    }
    if (lines.data)
        qsort(lines.data, line_count(), sizeof(char *), compare_lines);
    return status;
}

/* The first line that can start with this word: a space sorts before all that a name has. */
static size_t find(const char *word)
{
    size_t low = 0, high = line_count();
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(line_at(middle), word) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The rest of line k if it starts with this word, or NULL. */
static const char *after(const char *word, size_t k)
{
    size_t bytes = strlen(word);
    bool matches =
        k < line_count() && strncmp(line_at(k), word, bytes) == 0 && line_at(k)[bytes] == ' ';
    return matches ? line_at(k) + bytes + 1 : NULL;
}

static void print_json(const char *credential)
{
    const char *rest;
    json_begin_array("connections");
    for (size_t k = find(credential); (rest = after(credential, k)); k++) {
        char address[160] = "", member[80] = "", lag[24] = "", version[80] = "";
        sscanf(rest, "%159s member=%79s lag=%23s version=%79[^\n]", address, member, lag, version);
        json_begin_object(NULL);
        json_add_string("address", address);
        json_add_string("member", member);
        json_add_number("lag", strtoull(lag, NULL, 10));
        json_add_string("version", version);
        json_end_object();
    }
    json_end_array();
    json_begin_array("unknown_members");
    for (size_t k = find(UNKNOWN); (rest = after(UNKNOWN, k)); k++)
        json_add_string(NULL, rest);
    json_end_array();
}

static void print_unknown_members(FILE *to, const char *before)
{
    const char *name;
    size_t first = find(UNKNOWN), k = first;
    for (; (name = after(UNKNOWN, k)); k++)
        fprintf(to, "%s%s", k == first ? before : ", ", name);
    if (k > first)
        fputc('\n', to);
}

void connections_print(const struct ctl *ctl, const char *credential)
{
    const char *rest;
    size_t k = find(credential);
    if (ctl->json)
        print_json(credential);
    else if (after(credential, k))
        while ((rest = after(credential, k++)))
            printf("  connected from %s\n", rest);
    else if (after(UNKNOWN, find(UNKNOWN)))
        print_unknown_members(stdout, "  unknown: no answer from ");
    else
        puts("  not connected");
}

void connections_warn(void)
{
    fflush(stdout);
    print_unknown_members(stderr, "raftfsctl: warning: clients may be missing: no answer from ");
}
