/* SPDX-License-Identifier: MIT */
#include "http/consul/query.h"

#include <pthread.h>

#include "base/list.h"
#include "http/consul/batch.h"
#include "http/consul/level.h"
#include "http/consul/output.h"
#include "http/consul/parameters.h"

enum flight_state { FLIGHT_OPEN, FLIGHT_READING, FLIGHT_DONE };

/* Its last member frees it. */
struct flight {
    struct list_link link; /* in `flights` until it is done; from then on it is only read */
    enum flight_state state;
    _Atomic unsigned members;
    pthread_cond_t changed;
    const struct query *query; /* of its first member, which reads */
    struct answer answer;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct list flights = {{&flights.head, &flights.head}};

bool query_equals(const struct query *a, const struct query *b)
{
    return a->scope.kind == b->scope.kind && strcmp(a->scope.key, b->scope.key) == 0 &&
           a->form == b->form && a->stale == b->stale && a->pretty == b->pretty &&
           a->prefix_bytes == b->prefix_bytes && strcmp(a->separator, b->separator) == 0;
}

/* Up to the first separator after the prefix. */
static size_t shown_bytes(const struct query *query, const char *key)
{
    const char *found =
        *query->separator ? strstr(key + query->prefix_bytes, query->separator) : NULL;
    return found ? (size_t)(found - key) + strlen(query->separator) : strlen(key);
}

static struct reply list(const struct query *query, const struct section *section)
{
    struct array out = {0};
    const char *previous = NULL;
    size_t cursor = 0, previous_bytes = 0;
    text_append(&out, "[");
    for (const struct item *item; (item = readout_next_key(section, &query->scope, &cursor));) {
        size_t bytes = shown_bytes(query, item->key);
        if (previous && bytes == previous_bytes && memcmp(previous, item->key, bytes) == 0)
            continue;
        previous = item->key;
        previous_bytes = bytes;
        output_next(&out);
        if (query->form == QUERY_KEYS)
            output_string(&out, item->key, bytes);
        else
            output_entry(&out, item);
    }
    text_append(&out, "]");
    return output_reply(200, &out, query->pretty);
}

static struct reply render(const struct query *query, const struct section *section)
{
    const struct item *first = readout_next_key(section, &query->scope, &(size_t){0});
    if (first && query->form == QUERY_RAW)
        return reply_copy("text/plain; charset=utf-8", first->value, first->bytes);
    if (first || (query->form == QUERY_KEYS && query->prefix_bytes == 0))
        return list(query, section);
    struct reply reply = reply_copy(NULL, "", 0);
    reply.status = 404;
    return reply;
}

/* ---- Reading once ---- */

static uint64_t index_of(const struct query *query, const struct reading *reading, uint64_t changed)
{
    uint64_t index = query->scope.kind == SCOPE_KEY ? 0 : changed * QUERY_LINES;
    size_t cursor = 0;
    for (const struct item *item;
         (item = readout_next_key(reading->section, &query->scope, &cursor));)
        index = readout_modify_index(item) > index ? readout_modify_index(item) : index;
    if (index == 0 && query->scope.kind == SCOPE_KEY)
        return reading->index * QUERY_LINES + QUERY_ABSENT_LINE;
    return index ? index : 1; /* with 0, a client's next query would not block */
}

/* The check reads directories, which needs a quorum. */
static bool may_miss_events(const struct query *query)
{
    if (query->scope.kind == SCOPE_KEY || query->stale)
        return false;
    struct reply refusal = tracker_check_visible(&query->scope);
    bool refused = refusal.status != 0;
    reply_free(&refusal);
    return refused;
}

/* If the last change up to the read is not known, the read's own index takes its place. */
static struct change_marks marks_as_of(const struct query *query, uint64_t log_index)
{
    struct change_marks marks = tracker_marks(&query->scope);
    if (marks.changed > log_index || may_miss_events(query))
        marks.changed = log_index;
    if (marks.affected > log_index)
        marks.affected = log_index;
    return marks;
}

static struct answer read_once(const struct query *query)
{
    enum readout_detail detail = query->form == QUERY_KEYS ? READOUT_NAMES : READOUT_VALUES;
    uint64_t newest = tracker_newest();
    struct reading reading = {0};
    struct readout *level = NULL;
    struct answer answer = {0};
    /* If the events began after the read, their first gap would outdate its index at once. */
    if (!newest && query->scope.kind != SCOPE_KEY)
        answer.reply = tracker_sync(query->stale, &(uint64_t){0});
    if (answer.reply.status)
        return answer;
    if (query->form == QUERY_KEYS && strcmp(query->separator, "/") == 0)
        answer.reply = level_read(&level, &query->scope, query->stale);
    else
        answer.reply = batch_read(&reading, &query->scope, detail, query->stale);
    if (level)
        reading = (struct reading){.section = level->sections, .index = level->reply.index};
    if (!answer.reply.status) {
        tracker_check_log(newest, reading.index);
        answer.reply = readout_check(reading.section, &query->scope, detail);
    }
    /* A key's index needs no events, and if its query sleeps, the tracker catches up meanwhile. */
    if (!answer.reply.status && query->scope.kind != SCOPE_KEY)
        answer.reply = tracker_sync(query->stale, &(uint64_t){0});
    if (!answer.reply.status) {
        answer.log_index = reading.index;
        answer.marks = marks_as_of(query, reading.index);
        answer.reply = render(query, reading.section);
        answer.reply.consul =
            parameters_headers(query->stale, index_of(query, &reading, answer.marks.changed));
    }
    batch_release(&reading);
    readout_free(level);
    return answer;
}

struct answer query_clone(const struct answer *answer)
{
    return (struct answer){reply_clone(&answer->reply), answer->marks, answer->log_index};
}

/* ---- Sharing the read of a prefix ---- */

/* Under the lock. */
static struct flight *find_flight(const struct query *query, enum flight_state state)
{
    list_for_each_entry (struct flight, flight, &flights, link)
        if (flight->state == state && query_equals(flight->query, query))
            return flight;
    return NULL;
}

/* Under the lock. */
static void finish(struct flight *flight, struct answer answer)
{
    list_remove(&flight->link);
    flight->answer = answer;
    flight->state = FLIGHT_DONE;
    pthread_cond_broadcast(&flight->changed);
}

/* Under the lock, which it releases for the read. */
static void lead(struct flight *flight)
{
    while (flight->state == FLIGHT_OPEN && find_flight(flight->query, FLIGHT_READING))
        pthread_cond_wait(&flight->changed, &lock);
    if (flight->state == FLIGHT_DONE)
        return;
    flight->state = FLIGHT_READING;
    pthread_mutex_unlock(&lock);
    struct answer answer = read_once(flight->query);
    pthread_mutex_lock(&lock);
    finish(flight, answer);
    struct flight *next = find_flight(flight->query, FLIGHT_OPEN);
    if (next && answer.reply.status == 503) /* its members must not wait for a second deadline */
        finish(next, query_clone(&answer));
    else if (next)
        pthread_cond_broadcast(&next->changed);
}

static struct answer leave(struct flight *flight)
{
    bool alone = flight->members == 1;
    struct answer answer = alone ? flight->answer : query_clone(&flight->answer);
    if (--flight->members > 0)
        return answer;
    if (!alone)
        reply_free(&flight->answer.reply);
    pthread_cond_destroy(&flight->changed);
    memory_free(flight);
    return answer;
}

struct answer query_read(const struct query *query)
{
    if (query->scope.kind == SCOPE_KEY)
        return read_once(query);
    pthread_mutex_lock(&lock);
    struct flight *flight = find_flight(query, FLIGHT_OPEN);
    if (flight) {
        flight->members++;
        while (flight->state != FLIGHT_DONE)
            pthread_cond_wait(&flight->changed, &lock);
    } else {
        flight = memory_alloc(sizeof(*flight));
        *flight =
            (struct flight){.members = 1, .changed = PTHREAD_COND_INITIALIZER, .query = query};
        list_push_back(&flights, &flight->link);
        lead(flight);
    }
    pthread_mutex_unlock(&lock);
    return leave(flight);
}
