/* SPDX-License-Identifier: MIT */
#include "http/consul/parameters.h"

#include <ctype.h>
#include <stdckdint.h>

#include "base/duration.h"
#include "http/client_limits.h"
#include "http/monitor.h"

enum { DEFAULT_WAIT_MS = 5 * 60 * 1000, NS_PER_MS = 1000 * 1000 };

static const char *datacenter = "dc1"; /* Consul's default */

bool parameters_has(const struct request *request, const char *name)
{
    return request_parameter(request, name) != NULL;
}

/* For those that Consul ignores when they are empty. */
static bool has_value(const struct request *request, const char *name)
{
    const char *value = request_parameter(request, name);
    return value && *value;
}

bool parameters_parse_number(const char *text, size_t bytes, uint64_t *number)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < bytes; i++)
        if (text[i] < '0' || text[i] > '9' || ckd_mul(&sum, sum, 10) ||
            ckd_add(&sum, sum, text[i] - '0'))
            return false;
    if (bytes > 0)
        *number = sum;
    return bytes > 0;
}

struct reply parameters_get_text(const struct request *request, const char *name,
                                 char text[KEY_BYTES])
{
    const char *value = request_parameter(request, name);
    size_t bytes;
    if (!value)
        return (struct reply){0};
    if (key_percent_decode(value, text, KEY_BYTES - 1, &bytes) || memchr(text, '\0', bytes))
        return reply_line(400, "Invalid %s: it is too long, or has a NUL or a stray %%", name);
    text[bytes] = '\0';
    return (struct reply){0};
}

struct reply parameters_get_number(const struct request *request, const char *name,
                                   uint64_t *number)
{
    const char *value = request_parameter(request, name);
    if (value && !parameters_parse_number(value, strlen(value), number))
        return reply_line(400, "Invalid %s: expected a decimal number below 2^64", name);
    return (struct reply){0};
}

/* ---- Durations ---- */

static const char *take_unit(const char *text, uint64_t *ns)
{
    static const struct {
        const char *name;
        uint64_t ns;
    } units[] = {{"ns", 1},         {"us", 1000},      {"\u00b5s", 1000},  {"\u03bcs", 1000},
                 {"ms", NS_PER_MS}, {"s", 1000000000}, {"m", 60000000000}, {"h", 3600000000000}};
    size_t bytes = strcspn(text, "0123456789.");
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (strlen(units[i].name) == bytes && memcmp(text, units[i].name, bytes) == 0) {
            *ns = units[i].ns;
            return text + bytes;
        }
    }
    return NULL;
}

/* One number with its unit, which is added to *ns. Returns the rest, or NULL. */
static const char *take_term(const char *text, uint64_t *ns)
{
    static const char digits[] = "0123456789";
    size_t whole_bytes = strspn(text, digits);
    const char *fraction = text + whole_bytes + (text[whole_bytes] == '.');
    size_t fraction_bytes = strspn(fraction, digits);
    uint64_t whole = 0, unit, part = 0;
    const char *rest = take_unit(fraction + fraction_bytes, &unit);
    if (!rest || whole_bytes + fraction_bytes == 0 ||
        (whole_bytes > 0 && !parameters_parse_number(text, whole_bytes, &whole)))
        return NULL;
    while (fraction_bytes > 0)
        part = (part + (uint64_t)(fraction[--fraction_bytes] - '0') * unit) / 10;
    if (ckd_mul(&whole, whole, unit) || ckd_add(ns, *ns, whole) || ckd_add(ns, *ns, part))
        return NULL;
    return rest;
}

bool parameters_parse_duration(const char *text, uint64_t *ns)
{
    text += *text == '+';
    *ns = 0;
    if (strcmp(text, "0") == 0)
        return true;
    do
        text = take_term(text, ns);
    while (text && *text);
    return text && *ns <= INT64_MAX;
}

/* Go's syntax, in which a negative one counts as 0; or that of raftfs, but with a unit. */
static struct reply get_duration(const struct request *request, const char *name, uint64_t *ms)
{
    char text[KEY_BYTES] = "";
    struct reply refusal = parameters_get_text(request, name, text);
    size_t bytes = strlen(text);
    uint64_t ns;
    if (refusal.status || bytes == 0)
        return refusal;
    bool is_negative = text[0] == '-' && text[1] != '+';
    if (parameters_parse_duration(text + is_negative, &ns))
        *ms = is_negative ? 0 : (ns + NS_PER_MS - 1) / NS_PER_MS;
    else if (isdigit((unsigned char)text[bytes - 1]) || !duration_parse(text, bytes, ms))
        return reply_line(400, "Invalid %s time: expected a duration such as 500ms, 30s or 5m",
                          name);
    return refusal;
}

/* ---- The shared parameters ---- */

void parameters_set_datacenter(const char *name)
{
    datacenter = name;
}

const char *parameters_datacenter(void)
{
    return datacenter;
}

static bool names_other(const char *value, const char *own)
{
    return value && *value && strcmp(value, own) != 0;
}

/* A request for another datacenter, namespace or partition must not reach these keys. */
static struct reply check_destination(const struct request *request)
{
    static const char *const headers[] = {"X-Consul-Namespace", "X-Consul-Partition"};
    static const char *const partitions[] = {"ns", "partition"};
    static const char *const datacenters[] = {"dc", "datacenter"};
    for (size_t i = 0; i < 2; i++) {
        if (names_other(request_header(request, headers[i]), "default"))
            return reply_line(400, "Invalid header \"%s\": there is only \"default\"", headers[i]);
        if (names_other(request_parameter(request, partitions[i]), "default"))
            return reply_line(400, "Invalid query parameter \"%s\": there is only \"default\"",
                              partitions[i]);
        if (names_other(request_parameter(request, datacenters[i]), datacenter))
            return reply_line(500,
                              "No path to datacenter: this one is called %s; raftfs-http "
                              "-datacenter gives it another name",
                              datacenter);
    }
    return (struct reply){0};
}

static struct reply get_stale(const struct request *request, bool *stale)
{
    uint64_t most_ms = 0, lost_ms;
    struct reply refusal = get_duration(request, "max_stale", &most_ms);
    if (refusal.status)
        return refusal;
    *stale = most_ms > 0 || parameters_has(request, "stale");
    if (*stale && parameters_has(request, "consistent"))
        return reply_line(400, "Cannot specify ?stale with ?consistent, conflicting semantics.");
    if (most_ms > 0 && !monitor_has_leader(&lost_ms) && lost_ms > most_ms)
        *stale = false;
    return refusal;
}

struct reply parameters_parse(const struct request *request, struct parameters *parameters)
{
    *parameters = (struct parameters){.pretty = parameters_has(request, "pretty")};
    struct reply refusal = check_destination(request);
    if (!refusal.status)
        refusal = get_stale(request, &parameters->stale);
    if (!refusal.status && has_value(request, "index"))
        refusal = parameters_get_number(request, "index", &parameters->index);
    if (!refusal.status)
        refusal = get_duration(request, "wait", &parameters->wait_ms);
    if (parameters->wait_ms == 0)
        parameters->wait_ms = DEFAULT_WAIT_MS;
    if (parameters->wait_ms > LIMIT_WAIT_MS)
        parameters->wait_ms = LIMIT_WAIT_MS;
    return refusal;
}

struct reply_consul parameters_headers(bool stale, uint64_t index)
{
    struct reply_consul headers = {.present = true, .known_leader = true, .index = index};
    if (stale)
        headers.known_leader = monitor_has_leader(&headers.last_contact_ms);
    return headers;
}
