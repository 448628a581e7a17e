/* SPDX-License-Identifier: MIT */
/* show.c - the cluster as one of its nodes sees it: a table for people, JSON for programs. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "access/json.h"
#include "base/clock.h"
#include "base/overdue.h"
#include "base/text.h"
#include "ctl/ctl.h"
#include "ctl/status_file.h"

enum { REFRESH_MS = 1000 };

/* ---- JSON ---- */

/* .status writes what is unknown or absent as "-", "unknown" or -1. */
void ctl_add_json_fact(const char *key, const char *value)
{
    /* These are text even where they consist of digits, or are a node's name. */
    static const char *const texts[] = {"id", "leader", "cluster", "version", "fingerprint", NULL};
    static const char *const unknown[] = {"-", "unknown", "-1", NULL};
    bool is_text = text_is_one_of(key, texts);
    if (is_text ? strcmp(key, "id") != 0 && strcmp(value, "-") == 0
                : text_is_one_of(value, unknown))
        json_add_null(key);
    else if (!is_text && *value && strspn(value, "0123456789") == strlen(value))
        json_add_number(key, strtoull(value, NULL, 10));
    else
        json_add_string(key, value);
}

/* The other "key=value" words of a line, so that what later releases add is there, too. */
static void put_other_words(const char *line)
{
    static const char *const known[] = {"match",           "lag",    "key_ids", "tree_index",
                                        "fingerprint",     "agrees", "scrub",   "clock",
                                        "clock_offset_ms", NULL};
    char copy[1024], *save;
    snprintf(copy, sizeof(copy), "%s", line);
    for (char *word = strtok_r(copy, " ", &save); word; word = strtok_r(NULL, " ", &save)) {
        char *value = word, *key = strsep(&value, "=");
        if (value && !text_is_one_of(key, known))
            ctl_add_json_fact(key, value);
    }
}

static void put_key_ids(struct facts_member *m)
{
    if (!m->key_ids[0]) {
        json_add_null("key_ids");
        return;
    }
    json_begin_array("key_ids");
    for (char *rest = m->key_ids; rest;)
        json_add_string(NULL, strsep(&rest, ","));
    json_end_array();
}

static void put_clock(const struct facts_member *m)
{
    bool known = m->clock[0] && strcmp(m->clock, "unknown") != 0;
    json_add_string("clock", known ? m->clock : NULL);
    if (known)
        json_add_signed("clock_offset_ms", m->clock_offset_ms);
    else
        json_add_null("clock_offset_ms");
}

static void put_member(struct facts_member *m)
{
    json_begin_object(NULL);
    json_add_string("name", m->name);
    json_add_string("address", m->address);
    json_add_string("role", m->voter ? "voter" : "nonvoter");
    json_add_string("version", m->version);
    put_key_ids(m);
    json_add_number_if("match", m->match > 0, m->match);
    json_add_number_if("lag", m->lag >= 0 && m->up, (uint64_t)m->lag);
    json_add_number_if("tree_index", m->tree_index > 0, m->tree_index);
    json_add_string("fingerprint", m->fingerprint[0] ? m->fingerprint : NULL);
    ctl_add_json_fact("agrees", m->agrees[0] && m->up ? m->agrees : "unknown");
    ctl_add_json_fact("scrub", m->scrub[0] && m->up ? m->scrub : "unknown");
    put_clock(m);
    put_other_words(m->line);
    put_other_words(m->replica);
    json_end_object();
}

static void put_members(const char *key, const struct facts *f)
{
    struct facts_member m;
    json_begin_array(key);
    for (int k = 0; facts_member(f, k, &m); k++)
        put_member(&m);
    json_end_array();
}

static void put_all(const struct facts *f)
{
    json_begin_object(NULL);
    for (int i = 0; i < f->count && strncmp(f->all[i].key, "member.", 7) != 0; i++)
        ctl_add_json_fact(f->all[i].key, f->all[i].value);
    put_members("members", f);
    json_end_object();
}

/* ---- Tables ---- */

static void widen(int *width, const char *text)
{
    if ((int)strlen(text) > *width)
        *width = (int)strlen(text);
}

static const char *role_of(const struct facts *f, const struct facts_member *m)
{
    if (strcmp(facts_get(f, "leader"), m->name) == 0)
        return "leader";
    return m->voter ? "voter" : m->standby ? "standby" : "nonvoter";
}

static void print_table(const struct facts *f)
{
    struct facts_member m;
    int name = (int)strlen("NODE"), address = (int)strlen("ADDRESS");
    int version = (int)strlen("VERSION");
    for (int k = 0; facts_member(f, k, &m); k++) {
        widen(&name, m.name);
        widen(&address, m.address);
        widen(&version, m.version ? m.version : "");
    }
    if (facts_is_client(f)) { /* which is told no more of the members */
        printf("%-*s  %-*s  %-8s  UP\n", name, "NODE", address, "ADDRESS", "ROLE");
        for (int k = 0; facts_member(f, k, &m); k++)
            printf("%-*s  %-*s  %-8s  %s\n", name, m.name, address, m.address, role_of(f, &m),
                   m.up ? "yes" : "no");
        return;
    }
    printf("%-*s  %-*s  %-8s  %-4s  %-6s  %-*s  %s\n", name, "NODE", address, "ADDRESS", "ROLE",
           "UP", "LAG", version, "VERSION", "KEY IDS");
    for (int k = 0; facts_member(f, k, &m); k++) {
        char lag[24] = "-";
        if (m.lag >= 0 && m.up)
            snprintf(lag, sizeof(lag), "%jd", (intmax_t)m.lag);
        printf("%-*s  %-*s  %-8s  %-4s  %-6s  %-*s  %s\n", name, m.name, address, m.address,
               role_of(f, &m), m.up ? "yes" : "no", lag, version, m.version ? m.version : "unknown",
               m.key_ids[0] ? m.key_ids : "unknown");
    }
}

static void print_wrong_clocks(const struct facts *f)
{
    struct facts_member m;
    const char *gap = "\n";
    for (int k = 0; facts_member(f, k, &m); k++) {
        if (strcmp(m.clock, "ahead") != 0 && strcmp(m.clock, "behind") != 0)
            continue;
        printf("%sThe clock of %s is %.1f s %s.\n", gap, m.name,
               (double)llabs(m.clock_offset_ms) / 1000, m.clock);
        gap = "";
    }
}

static void print_client(const struct facts *f)
{
    const char *age_ms = facts_get(f, "age_ms");
    printf("client: %s (%s, %s)   connected: %s   age: ", facts_get(f, "id"),
           facts_get(f, "credential"), facts_get(f, "consistency"), facts_get(f, "connected"));
    if (*age_ms == '-')
        printf("unknown");
    else
        printf("%.1f s", strtod(age_ms, NULL) / 1000);
    printf("   version: %s\n", facts_get(f, "version"));
}

static void print_all(const struct facts *f)
{
    static struct array health; /* it may name files */
    printf("health: %s\n", ctl_printable(&health, facts_get(f, "health")));
    if (facts_is_client(f))
        print_client(f);
    printf("quorum: %s   term: %s   committed: %s   keys: %s   seen by: %s\n\n",
           facts_get(f, "quorum"), facts_get(f, "term"), facts_get(f, "commit_index"),
           facts_get(f, "keys"), facts_get(f, "id"));
    print_table(f);
    print_wrong_clocks(f);
}

/* ---- Commands ---- */

static struct status_file file;

int ctl_status(const struct ctl *ctl)
{
    int status = status_file_read(ctl, &file);
    if (status != CTL_DONE)
        return status;
    (ctl->json ? put_all : print_all)(&file.facts);
    return strcmp(facts_get(&file.facts, "health"), "ok") == 0 ? CTL_DONE : CTL_UNHEALTHY;
}

int ctl_explain_standby(const struct ctl *ctl, const char *name)
{
    struct facts_member m;
    int status = status_file_read(ctl, &file);
    for (int k = 0; status == CTL_DONE && facts_member(&file.facts, k, &m); k++)
        if (m.standby && strcmp(m.name, name) == 0)
            return ctl_fail(
                CTL_DONE,
                "%s is a standby, and does not vote: the cluster has all the voters that "
                "-o voters=%s allows. To move a vote to a standby, run: raftfsctl "
                "members demote VOTER",
                name, facts_get(&file.facts, "voter_limit"));
    return status;
}

int ctl_list_members(const struct ctl *ctl)
{
    struct facts_member m;
    int status = status_file_read(ctl, &file);
    if (status != CTL_DONE)
        return status;
    if (ctl->json) {
        put_members(NULL, &file.facts);
        return CTL_DONE;
    }
    for (int k = 0; facts_member(&file.facts, k, &m); k++)
        printf("%s %s %s\n", m.name, m.address, m.voter ? "voter" : "nonvoter");
    return CTL_DONE;
}

int ctl_print_json_status(const struct ctl *ctl)
{
    int status = ctl->json ? status_file_read(ctl, &file) : CTL_DONE;
    if (ctl->json && status == CTL_DONE)
        put_all(&file.facts);
    return status;
}

/* Prints the status again whenever it changes; on a mount, advancing indexes do not count. */
int ctl_watch_status(const struct ctl *ctl)
{
    bool terminal = isatty(STDOUT_FILENO) && !ctl->json;
    int status;
    while ((status = status_file_read(ctl, &file)) == CTL_DONE) {
        if (terminal)
            printf("\033[H\033[J");
        (ctl->json ? put_all : print_all)(&file.facts);
        if (!terminal && !ctl->json)
            putchar('\n');
        if (fflush(stdout) != 0)
            return CTL_FAILED;
        status_file_await(&file, terminal ? REFRESH_MS : -1);
    }
    return status;
}

static double now_s(void)
{
    return (double)clock_mono_us() / 1e6;
}

/* Such a client needs no quorum, so a boot during an outage does not wait for one. */
static bool serves_its_replica(const struct facts *f)
{
    bool local = strcmp(facts_get(f, "consistency"), "local") == 0 &&
                 strcmp(facts_get(f, "applied_index"), "0") != 0;
    return facts_is_client(f) && (local || strcmp(facts_get(f, "fallback"), "yes") == 0);
}

/* Stalled housekeeping fails no request. */
static bool is_stalled(const struct facts *f)
{
    const char *stalled = facts_get(f, "stalled");
    return *stalled && strcmp(stalled, "-") != 0 && strcmp(stalled, "housekeeping") != 0;
}

static bool is_timing_out(const struct facts *f)
{
    const char *kinds = facts_get(f, "timing_out");
    return *kinds && strcmp(kinds, "-") != 0;
}

/*
 * A joining node sees the quorum as soon as the leader replicates to it, before it is added. One
 * that falls back sees it before it has caught up, and its reads are stale until then.
 */
static bool is_ready(const struct facts *f)
{
    return facts_has_quorum(f) && !is_stalled(f) && !is_timing_out(f) &&
           strcmp(facts_get(f, "fallback"), "yes") != 0 &&
           strcmp(facts_get(f, "catching_up"), "yes") != 0 &&
           !status_file_has_condition(f, "not_a_member", "not a member yet");
}

static const char no_read[] = "a read has not completed: this node lags, or is losing its quorum";

static uint64_t give_up(const void *arg, uint64_t waited_ms)
{
    (void)arg, (void)waited_ms;
    _exit(ctl_fail(CTL_NO_QUORUM, "%s", no_read));
}

/* It gets a second beyond the time limit, so that -t 0 can succeed. */
static int try_barrier(const struct ctl *ctl, double left_s)
{
    struct overdue overdue;
    uint64_t limit_ms = 1000 + (left_s > 0 ? (uint64_t)(left_s * 1000) : 0);
    overdue_begin_after(&overdue, ctl->timeout_s < 0 ? 0 : limit_ms, give_up, NULL);
    int status = ctl->is_data_dir ? 0 : ctl_barrier(ctl);
    overdue_end(&overdue);
    return status == -EACCES ? 0 : status; /* a user who may read only .status */
}

int ctl_wait(const struct ctl *ctl)
{
    double end_s = now_s() + ctl->timeout_s;
    int status;
    while ((status = status_file_read(ctl, &file)) == CTL_DONE &&
           !serves_its_replica(&file.facts)) {
        int barrier = 0;
        if (is_ready(&file.facts)) {
            barrier = try_barrier(ctl, end_s - now_s());
            status = status_file_read(ctl, &file);
            if (status != CTL_DONE || (barrier == 0 && is_ready(&file.facts)))
                break;
        }
        const char *why = facts_get(&file.facts, "health");
        if (barrier < 0 && strcmp(why, "ok") == 0)
            why = barrier == -ETIMEDOUT ? no_read : strerror(-barrier);
        double left_s = end_s - now_s();
        if (ctl->timeout_s >= 0 && left_s <= 0)
            return ctl_fail(CTL_NO_QUORUM, "%s", why);
        ctl_progress("%s", why);
        status_file_await(&file, ctl->timeout_s >= 0 && left_s < 1 ? (int)(left_s * 1000) + 1
                                                                   : REFRESH_MS);
    }
    ctl_progress("%s", "");
    if (status == CTL_DONE && ctl->json)
        put_all(&file.facts);
    return status;
}
