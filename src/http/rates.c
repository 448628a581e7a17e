/* SPDX-License-Identifier: MIT */
#include "http/rates.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

static bool is_metric(const char *line, const char *name)
{
    size_t n = strlen(name);
    return strncmp(line, name, n) == 0 && (line[n] == '{' || line[n] == ' ');
}

static void add_bucket(struct counters *c, const char *line, double value)
{
    static const char label[] = ",le=\"";
    const char *limit = strstr(line, label);
    if (limit && c->buckets < RATES_BUCKETS) {
        c->limit_s[c->buckets] = strtod(limit + strlen(label), NULL);
        c->within[c->buckets++] = value;
    }
}

bool rates_parse(char *text, struct counters *c)
{
    char *save;
    *c = (struct counters){.uptime_s = NAN, .committed = NAN, .changes = NAN, .changes_s = NAN};
    for (char *line = strtok_r(text, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
        const char *space = strrchr(line, ' ');
        double value = space ? strtod(space, NULL) : NAN;
        if (is_metric(line, "raftfs_uptime_seconds"))
            c->uptime_s = value;
        else if (is_metric(line, "raftfs_commit_index"))
            c->committed = value;
        else if (is_metric(line, "raftfs_clients"))
            c->clients = value;
        else if (is_metric(line, "raftfs_change_duration_seconds_count"))
            c->changes = value;
        else if (is_metric(line, "raftfs_change_duration_seconds_sum"))
            c->changes_s = value;
        else if (is_metric(line, "raftfs_change_duration_seconds_bucket"))
            add_bucket(c, line, value);
    }
    return isfinite(c->uptime_s + c->committed + c->changes + c->changes_s);
}

bool rates_between(const struct counters *before, const struct counters *after, struct rates *out)
{
    double seconds = after->uptime_s - before->uptime_s;
    double entries = after->committed - before->committed;
    double changes = after->changes - before->changes;
    if (seconds <= 0 || entries < 0 || changes < 0 || before->buckets != after->buckets)
        return false;
    *out = (struct rates){.entries_per_s = entries / seconds,
                          .changes_per_s = changes / seconds,
                          .mean_s = NAN,
                          .p99_s = NAN};
    if (changes == 0)
        return true;
    out->mean_s = (after->changes_s - before->changes_s) / changes;
    for (size_t i = 0; i < after->buckets && isfinite(after->limit_s[i]); i++)
        if (100 * (after->within[i] - before->within[i]) >= 99 * changes) {
            out->p99_s = after->limit_s[i];
            break;
        }
    return true;
}
