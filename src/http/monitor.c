/* SPDX-License-Identifier: MIT */
#include "http/monitor.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/thread.h"
#include "http/mount.h"
#include "http/rates.h"
#include "http/request.h"

enum { SAMPLE_US = 200 * 1000, SAMPLES_PER_POINT = 5, PERIODS = 100, POINTS = 120 };

enum state { STATE_UNAVAILABLE, STATE_NO_QUORUM, STATE_NO_LEADER, STATE_LEADER };

static const char *const state_names[] = {
    [STATE_UNAVAILABLE] = "unavailable", /* the mount is missing, dead or late */
    [STATE_NO_QUORUM] = "no_quorum",     /* no majority of the voters is reachable */
    [STATE_NO_LEADER] = "no_leader",     /* one is, but no leader is known */
    [STATE_LEADER] = "leader",
};

struct period {
    uint64_t since_us;
    enum state state;
    json_int_t term;           /* unless unavailable */
    char leader[NAME_MAX + 1]; /* in STATE_LEADER */
};

struct point {
    uint64_t at_us;
    struct rates rates;
};

/* The argument of a call; its reply is the node's status as JSON. */
struct sample {
    bool wants_counters;
    bool has_counters;
    struct counters counters;
    struct period period;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct reply latest;
    uint64_t latest_us;
    uint64_t leader_us; /* of the latest sample with a leader; 0: none had one */
    uint64_t term;      /* of that sample */
    uint64_t outage_us; /* of the latest without one, or with a new term */
    uint64_t first_us;
    struct period periods[PERIODS]; /* rings; the counts only grow */
    struct point points[POINTS];
    size_t period_count, point_count;
    double clients; /* NAN: unknown */
} history;
static void (*report_outage)(void);
static void (*report_facts)(const struct facts *facts);

/* ---- One sample, on a call's thread ---- */

static json_int_t number(const struct facts *f, const char *key)
{
    return strtoll(facts_get(f, key), NULL, 10);
}

static json_t *disk_json(const struct facts_member *m)
{
    json_int_t total = facts_number(m->replica, "disk_total_bytes");
    return total ? json_pack("{s:I, s:I}", "free_bytes",
                             (json_int_t)facts_number(m->replica, "disk_free_bytes"), "total_bytes",
                             total)
                 : json_null();
}

/* From the words NAME=REASON. */
static json_t *level_holders_json(const struct facts *f)
{
    json_t *holders = json_array();
    char *words = memory_strdup(facts_get(f, "level_held_by")), *rest = words;
    for (char *reason; (reason = strsep(&rest, " "));) {
        const char *name = strsep(&reason, "=");
        if (reason)
            json_array_append_new(holders, json_pack("{s:o, s:o}", "name", reply_string(name),
                                                     "reason", reply_string(reason)));
    }
    memory_free(words);
    return holders;
}

static json_t *member_json(const struct facts *f, const struct facts_member *m)
{
    bool leads = facts_has_quorum(f) && strcmp(m->name, facts_get(f, "leader")) == 0;
    const char *role = leads ? "leader" : m->voter ? "voter" : m->standby ? "standby" : "nonvoter";
    bool knows_lag = facts_has_quorum(f) && m->up && m->lag >= 0;
    json_t *lag = knows_lag ? json_integer(m->lag) : json_null();
    json_t *version = m->version ? reply_string(m->version) : json_null();
    return json_pack("{s:o, s:o, s:s, s:b, s:o, s:o, s:o}", "name", reply_string(m->name),
                     "address", reply_string(m->address), "role", role, "up", m->up, "lag", lag,
                     "version", version, "disk", disk_json(m));
}

static json_t *client_json(const struct facts *f)
{
    const char *connected = facts_get(f, "connected");
    char member[NAME_MAX + 1];
    snprintf(member, sizeof(member), "%.*s", (int)strcspn(connected, " "), connected);
    return json_pack("{s:o, s:o, s:o, s:o}", "connected",
                     strchr(connected, ' ') ? reply_string(member) : json_null(), "age_ms",
                     number(f, "age_ms") < 0 ? json_null() : json_integer(number(f, "age_ms")),
                     "credential", reply_string(facts_get(f, "credential")), "consistency",
                     reply_string(facts_get(f, "consistency")));
}

static json_t *node_json(const struct facts *f, struct period *period)
{
    static const char *const strings[] = {"id", "cluster", "version", "health", "health_condition"};
    static const char *const numbers[] = {"term",  "commit_index", "applied_index", "keys",
                                          "bytes", "uptime_ms",    "feature_level"};
    json_t *node = json_object(), *members = json_array();
    for (size_t i = 0; i < sizeof(strings) / sizeof(strings[0]); i++)
        json_object_set_new(node, strings[i], reply_string(facts_get(f, strings[i])));
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        json_object_set_new(node, numbers[i],
                            *facts_get(f, numbers[i]) ? json_integer(number(f, numbers[i]))
                                                      : json_null());
    struct facts_member m;
    int voters = 0, up = 0;
    for (int k = 0; facts_member(f, k, &m); k++) {
        voters += m.voter;
        up += m.voter && m.up;
        json_array_append_new(members, member_json(f, &m));
    }
    period->term = number(f, "term");
    period->state = 2 * up > voters ? STATE_NO_LEADER : STATE_NO_QUORUM;
    if (facts_has_quorum(f)) {
        period->state = STATE_LEADER;
        snprintf(period->leader, sizeof(period->leader), "%s", facts_get(f, "leader"));
    }
    json_object_set_new(node, "leader",
                        *period->leader ? reply_string(period->leader) : json_null());
    json_object_set_new(node, "voters", json_integer(voters));
    json_object_set_new(node, "voters_up", json_integer(up));
    json_object_set_new(node, "members", members);
    json_object_set_new(node, "level_held_by", level_holders_json(f));
    json_object_set_new(node, "client", facts_is_client(f) ? client_json(f) : json_null());
    return node;
}

static bool read_counters(int root, struct counters *counters)
{
    struct array text = {0};
    int status = mount_read_metrics(root, &text);
    bool known = status == 0 && rates_parse(text.data, counters);
    array_free(&text);
    return known;
}

static struct reply take_sample(int root, void *argument)
{
    struct sample *sample = argument;
    struct facts facts;
    int status = mount_read_facts(root, &facts);
    struct reply reply = status < 0 ? mount_failure(".status", -status)
                                    : reply_json(node_json(&facts, &sample->period));
    if (status == 0)
        report_facts(&facts);
    if (status == 0 && sample->wants_counters)
        sample->has_counters = read_counters(root, &sample->counters);
    return reply;
}

/* ---- The history ---- */

/* Takes over the reply. */
static void record(struct period period, struct reply reply, const struct rates *rates,
                   double clients)
{
    if (reply.status != 200)
        reply.body[--reply.bytes] = '\0'; /* the newline */
    period.since_us = clock_boot_us();
    pthread_mutex_lock(&lock);
    const struct period *last =
        history.period_count ? &history.periods[(history.period_count - 1) % PERIODS] : NULL;
    bool was_available = !last || last->state != STATE_UNAVAILABLE;
    if (!last || last->state != period.state || last->term != period.term ||
        strcmp(last->leader, period.leader) != 0)
        history.periods[history.period_count++ % PERIODS] = period;
    if (rates)
        history.points[history.point_count++ % POINTS] = (struct point){period.since_us, *rates};
    reply_free(&history.latest);
    history.latest = reply;
    history.clients = clients;
    history.latest_us = period.since_us;
    if (!last)
        history.first_us = period.since_us;
    if (period.state != STATE_LEADER || (last && history.term != (uint64_t)period.term))
        history.outage_us = period.since_us;
    if (period.state == STATE_LEADER) {
        history.leader_us = period.since_us;
        history.term = (uint64_t)period.term;
    }
    pthread_mutex_unlock(&lock);
    mount_set_leaderless(period.state == STATE_NO_QUORUM || period.state == STATE_NO_LEADER);
    if (period.state == STATE_UNAVAILABLE || period.state == STATE_NO_QUORUM)
        report_outage();
    if (was_available && period.state == STATE_UNAVAILABLE)
        report_warn("%s", reply.body); /* only this thread frees it */
    else if (!was_available && period.state != STATE_UNAVAILABLE)
        report_info("the mount answers again");
}

static void sample_once(void)
{
    static unsigned count;
    static struct sample previous; /* the last one that wanted counters */
    struct sample sample = {.wants_counters = count++ % SAMPLES_PER_POINT == 0};
    struct rates rates;
    struct reply reply = mount_call(MOUNT_STATUS, take_sample, &sample, sizeof(sample));
    /* Without a leader, a node's commit index says nothing about the cluster's writes. */
    bool comparable = sample.has_counters && previous.has_counters &&
                      sample.period.state == STATE_LEADER && previous.period.state == STATE_LEADER;
    bool has_rates = comparable && rates_between(&previous.counters, &sample.counters, &rates);
    if (sample.wants_counters || reply.status != 200)
        previous = sample;
    record(sample.period, reply, has_rates ? &rates : NULL,
           previous.has_counters ? previous.counters.clients : NAN);
}

static void *run(void *argument)
{
    for (;;) {
        usleep(SAMPLE_US);
        sample_once();
    }
    return argument;
}

void monitor_start(void (*on_outage)(void), void (*on_facts)(const struct facts *facts))
{
    report_facts = on_facts;
    report_outage = on_outage;
    sample_once();
    thread_start_detached("monitor", run, NULL);
}

bool monitor_has_leader(uint64_t *lost_ms)
{
    pthread_mutex_lock(&lock);
    bool has_leader = history.leader_us == history.latest_us;
    *lost_ms = has_leader ? 0 : (clock_boot_us() - history.leader_us) / 1000;
    pthread_mutex_unlock(&lock);
    return has_leader;
}

uint64_t monitor_term(void)
{
    pthread_mutex_lock(&lock);
    uint64_t term = history.term;
    pthread_mutex_unlock(&lock);
    return term;
}

uint64_t monitor_since_outage_ms(uint64_t known_term)
{
    pthread_mutex_lock(&lock);
    uint64_t outage_us = history.period_count ? history.outage_us : clock_boot_us();
    if (!outage_us && (!known_term || known_term != history.term))
        outage_us = history.first_us;
    pthread_mutex_unlock(&lock);
    return outage_us ? (clock_boot_us() - outage_us) / 1000 : UINT64_MAX;
}

/* ---- /api/status ---- */

static json_int_t age_ms(uint64_t now_us, uint64_t then_us)
{
    return (json_int_t)((now_us - then_us) / 1000);
}

static json_t *milliseconds(double seconds)
{
    return isfinite(seconds) ? json_real(1000 * seconds) : json_null();
}

static json_t *periods_json(uint64_t now_us)
{
    json_t *all = json_array();
    size_t count = history.period_count;
    for (size_t i = count > PERIODS ? count - PERIODS : 0; i < count; i++) {
        const struct period *p = &history.periods[i % PERIODS];
        json_t *term = p->state == STATE_UNAVAILABLE ? json_null() : json_integer(p->term);
        json_t *leader = p->state == STATE_LEADER ? reply_string(p->leader) : json_null();
        json_array_append_new(
            all, json_pack("{s:I, s:s, s:o, s:o}", "age_ms", age_ms(now_us, p->since_us), "state",
                           state_names[p->state], "term", term, "leader", leader));
    }
    return all;
}

static json_t *points_json(uint64_t now_us)
{
    json_t *all = json_array();
    size_t count = history.point_count;
    for (size_t i = count > POINTS ? count - POINTS : 0; i < count; i++) {
        const struct point *p = &history.points[i % POINTS];
        json_array_append_new(
            all, json_pack("{s:I, s:f, s:f, s:o, s:o}", "age_ms", age_ms(now_us, p->at_us),
                           "entries_per_s", p->rates.entries_per_s, "changes_per_s",
                           p->rates.changes_per_s, "mean_ms", milliseconds(p->rates.mean_s),
                           "p99_ms", milliseconds(p->rates.p99_s)));
    }
    return all;
}

struct reply serve_status(const struct request *request)
{
    (void)request;
    pthread_mutex_lock(&lock);
    uint64_t now_us = clock_boot_us();
    bool available = history.latest.status == 200;
    enum state state = history.periods[(history.period_count - 1) % PERIODS].state;
    json_t *node = available ? json_loads(history.latest.body, 0, NULL) : json_null();
    json_t *error = available ? json_null() : json_string(history.latest.body);
    json_t *status =
        json_pack("{s:s, s:I, s:o, s:o, s:o, s:o}", "state", state_names[state], "age_ms",
                  age_ms(now_us, history.latest_us), "error", error, "node", node, "timeline",
                  periods_json(now_us), "writes", points_json(now_us));
    json_object_set_new(status, "clients",
                        isfinite(history.clients) ? json_integer((json_int_t)history.clients)
                                                  : json_null());
    pthread_mutex_unlock(&lock);
    struct reply reply = reply_json(status);
    if (!available)
        reply.status = 503;
    return reply;
}
