/* SPDX-License-Identifier: MIT */
/* show.c - the cluster as one of its nodes sees it: a table for people, JSON for programs. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "ctl/ctl.h"
#include "ctl/facts.h"

enum { REFRESH_MS = 1000 };

/* ---- JSON ---- */

static void put_string(const char *s)
{
    putchar('"');
    for (; *s; s++)
        if (*s == '"' || *s == '\\')
            printf("\\%c", *s);
        else if ((unsigned char)*s < ' ')
            printf("\\u%04x", *s);
        else
            putchar(*s);
    putchar('"');
}

/* These are text even where they consist of digits. */
static bool is_name(const char *key)
{
    static const char *const names[] = {"id", "leader", "cluster", "version", "fingerprint"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (strcmp(key, names[i]) == 0)
            return true;
    return false;
}

static void put_pair(const char *key, const char *value)
{
    const char *digits = value + (*value == '-');
    put_string(key);
    putchar(':');
    if (*digits && strspn(digits, "0123456789") == strlen(digits) && !is_name(key))
        fputs(value, stdout);
    else
        put_string(value);
}

/* Each "key=value" of a line, so that what later releases add is there, too. */
static void put_words(const char *line)
{
    char *copy = strdup(line), *save;
    for (char *word = strtok_r(copy, " ", &save); word; word = strtok_r(NULL, " ", &save)) {
        char *equals = strchr(word, '=');
        if (!equals)
            continue;
        *equals = '\0';
        putchar(',');
        put_pair(word, equals + 1);
    }
    free(copy);
}

static void put_member(const struct facts_member *m)
{
    printf("{\"name\":");
    put_string(m->name);
    printf(",\"address\":");
    put_string(m->address);
    printf(",\"role\":\"%s\"", m->voter ? "voter" : "nonvoter");
    put_words(m->line);
    put_words(m->replica);
    putchar('}');
}

static void put_members(const struct facts *f)
{
    struct facts_member m;
    putchar('[');
    for (int k = 0; facts_member(f, k, &m); k++) {
        if (k)
            putchar(',');
        put_member(&m);
    }
    putchar(']');
}

static void put_all(const struct facts *f)
{
    putchar('{');
    for (int i = 0; i < f->count && strncmp(f->all[i].key, "member.", 7) != 0; i++) {
        put_pair(f->all[i].key, f->all[i].value);
        putchar(',');
    }
    printf("\"members\":");
    put_members(f);
    puts("}");
}

/* ---- Tables ---- */

static int longest(const struct facts *f, bool address)
{
    struct facts_member m;
    size_t most = address ? strlen("ADDRESS") : strlen("NODE");
    for (int k = 0; facts_member(f, k, &m); k++) {
        size_t n = strlen(address ? m.address : m.name);
        most = n > most ? n : most;
    }
    return (int)most;
}

static const char *role_of(const struct facts *f, const struct facts_member *m)
{
    if (strcmp(facts_get(f, "leader"), m->name) == 0)
        return "leader";
    return m->voter ? "voter" : "nonvoter";
}

static void print_table(const struct facts *f)
{
    struct facts_member m;
    int name = longest(f, false), address = longest(f, true);
    printf("%-*s  %-*s  %-8s  %-4s  %s\n", name, "NODE", address, "ADDRESS", "ROLE", "UP", "LAG");
    for (int k = 0; facts_member(f, k, &m); k++) {
        char lag[24] = "-";
        if (m.lag >= 0 && m.up)
            snprintf(lag, sizeof(lag), "%jd", (intmax_t)m.lag);
        printf("%-*s  %-*s  %-8s  %-4s  %s\n", name, m.name, address, m.address, role_of(f, &m),
               m.up ? "yes" : "no", lag);
    }
}

static void print_all(const struct facts *f)
{
    printf("health: %s\n", facts_get(f, "health"));
    printf("quorum: %s   term: %s   committed: %s   keys: %s   seen by: %s\n\n",
           facts_get(f, "quorum"), facts_get(f, "term"), facts_get(f, "commit_index"),
           facts_get(f, "keys"), facts_get(f, "id"));
    print_table(f);
}

/* ---- Commands ---- */

static int read_status(const struct ctl *ctl, int *fd, struct facts *f)
{
    *fd = ctl_open(ctl, ".status", O_RDONLY);
    if (*fd >= 0 && facts_read(*fd, f))
        return CTL_DONE;
    return ctl_fail(CTL_FAILED, "%s/.status: %s", ctl->mount, strerror(errno));
}

int ctl_status(const struct ctl *ctl)
{
    static struct facts facts;
    int fd, status = read_status(ctl, &fd, &facts);
    if (status != CTL_DONE)
        return status;
    (ctl->json ? put_all : print_all)(&facts);
    return strcmp(facts_get(&facts, "health"), "ok") == 0 ? CTL_DONE : CTL_UNHEALTHY;
}

int ctl_list_members(const struct ctl *ctl)
{
    static struct facts facts;
    struct facts_member m;
    int fd, status = read_status(ctl, &fd, &facts);
    if (status != CTL_DONE)
        return status;
    if (ctl->json) {
        put_members(&facts);
        putchar('\n');
        return CTL_DONE;
    }
    for (int k = 0; facts_member(&facts, k, &m); k++)
        printf("%s %s %s\n", m.name, m.address, m.voter ? "voter" : "nonvoter");
    return CTL_DONE;
}

static void await_change(int fd, int at_most_ms)
{
    struct pollfd p = {.fd = fd, .events = POLLPRI};
    poll(&p, 1, at_most_ms);
}

/* Prints the status again whenever poll(2) reports a change; advancing indexes do not count. */
int ctl_watch_status(const struct ctl *ctl)
{
    static struct facts facts;
    bool terminal = isatty(STDOUT_FILENO) && !ctl->json;
    int fd, status = read_status(ctl, &fd, &facts);
    while (status == CTL_DONE) {
        if (terminal)
            printf("\033[H\033[J");
        (ctl->json ? put_all : print_all)(&facts);
        if (!terminal && !ctl->json)
            putchar('\n');
        if (fflush(stdout) != 0)
            return CTL_FAILED;
        await_change(fd, terminal ? REFRESH_MS : -1);
        if (!facts_read(fd, &facts))
            status = ctl_fail(CTL_FAILED, "%s: %s", ctl->mount, strerror(errno));
    }
    return status;
}

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

int ctl_wait(const struct ctl *ctl)
{
    static struct facts facts;
    double end_s = now_s() + ctl->timeout_s;
    int fd, status = read_status(ctl, &fd, &facts);
    while (status == CTL_DONE && !facts_has_quorum(&facts)) {
        double left_s = end_s - now_s();
        if (ctl->timeout_s >= 0 && left_s <= 0)
            return ctl_fail(CTL_NO_QUORUM, "%s", facts_get(&facts, "health"));
        ctl_progress("%s", facts_get(&facts, "health"));
        await_change(fd, ctl->timeout_s >= 0 && left_s < 1 ? (int)(left_s * 1000) + 1 : REFRESH_MS);
        if (!facts_read(fd, &facts))
            status = ctl_fail(CTL_FAILED, "%s: %s", ctl->mount, strerror(errno));
    }
    ctl_progress("%s", "");
    return status;
}
