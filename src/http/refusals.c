/* SPDX-License-Identifier: MIT */
#include "http/refusals.h"

#include <inttypes.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/socket.h>

#include "base/report.h"
#include "base/text.h"

enum { LINES_PER_MINUTE = 10, SHOWN_PATH_BYTES = 200 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct tally {
    const char *label; /* in the metrics */
    uint64_t count;
    uint64_t logged_count; /* at the last line */
    uint64_t minute_us;
    unsigned lines; /* in that minute */
} tallies[REFUSAL_REASONS] = {
    [REFUSAL_NO_TOKEN] = {.label = "no_token"},
    [REFUSAL_UNKNOWN_TOKEN] = {.label = "unknown_token"},
    [REFUSAL_DENIED] = {.label = "denied"},
};

/* Whether this one is logged; then *skipped is how many before it were not. */
static bool count(struct tally *tally, uint64_t *skipped)
{
    pthread_mutex_lock(&lock);
    if (report_is_due(&tally->minute_us))
        tally->lines = 0;
    const bool is_logged = tally->lines < LINES_PER_MINUTE;
    *skipped = tally->count++ - tally->logged_count;
    if (is_logged) {
        tally->lines++;
        tally->logged_count = tally->count;
    }
    pthread_mutex_unlock(&lock);
    return is_logged;
}

static void append_peer(struct array *text, int socket)
{
    struct sockaddr_storage peer;
    socklen_t bytes = sizeof(peer);
    char host[NI_MAXHOST];
    const bool is_known = getpeername(socket, (struct sockaddr *)&peer, &bytes) == 0 &&
                          getnameinfo((struct sockaddr *)&peer, bytes, host, sizeof(host), nullptr,
                                      0, NI_NUMERICHOST) == 0;
    text_append(text, "%s", is_known ? host : "an unknown address");
}

static void append_reason(struct array *text, enum refusal reason, const struct grant *grant)
{
    if (reason != REFUSAL_DENIED)
        text_append(text, reason == REFUSAL_NO_TOKEN ? "no token" : "unknown token");
    else if (grant->name[0])
        text_append(text, "denied to %s", grant->name);
    else
        text_append(text, "denied to the token of line %zu", grant->line);
}

void refusals_add(const struct request *request, enum refusal reason, const char *path)
{
    uint64_t skipped;
    if (!count(&tallies[reason], &skipped))
        return;
    struct array text = {};
    char *shown = key_to_text(path, strnlen(path, SHOWN_PATH_BYTES));
    text_append(&text, "refused %s %s from ", request->method, shown);
    append_peer(&text, request->socket);
    text_append(&text, ": ");
    append_reason(&text, reason, &request->grant);
    if (skipped)
        text_append(&text, " (%" PRIu64 " such refusals before it were not logged)", skipped);
    report_warn("%.*s", (int)text.bytes, text.data);
    memory_free(shown);
    array_free(&text);
}

void refusals_append_metrics(struct array *text)
{
    static const char name[] = "raftfs_http_refused_requests_total";
    text_append(text, "# HELP %s Requests that lacked a valid token, or the rights.\n", name);
    text_append(text, "# TYPE %s counter\n", name);
    pthread_mutex_lock(&lock);
    for (const struct tally *tally = tallies; tally < tallies + REFUSAL_REASONS; tally++)
        text_append(text, "%s{reason=\"%s\"} %" PRIu64 "\n", name, tally->label, tally->count);
    pthread_mutex_unlock(&lock);
}
