/* SPDX-License-Identifier: MIT */
/* session_api.c - /v1/session/ of Consul's HTTP API. The texts that clients match are Consul's. */
#include <stdio.h>
#include <strings.h>

#include "http/consul/blocking.h"
#include "http/consul/body.h"
#include "http/consul/output.h"
#include "http/consul/parameters.h"
#include "http/consul/presence.h"
#include "http/consul/session.h"
#include "http/mount.h"

enum {
    SHORTEST_TTL_MS = 1000,
    LONGEST_TTL_MS = 24 * 3600 * 1000,
    DEFAULT_DELAY_MS = 15 * 1000,
    LONGEST_DELAY_MS = 60 * 1000,
    NS_PER_MS = 1000 * 1000,
    BARE_SECONDS = 1000, /* a LockDelay below it is in seconds, else in nanoseconds */
};

static const char node_check[] = "serfHealth";

/* Takes over the value. */
static struct reply render(json_t *value, const struct parameters *parameters)
{
    struct array out = {0};
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    array_append(&out, text, strlen(text));
    memory_free(text);
    json_decref(value);
    return output_reply(200, &out, parameters->pretty);
}

static json_t *describe(const struct session *session)
{
    json_t *fields = json_pack("{s:s}", "ID", session->id);
    json_object_update_missing(fields, session->shown);
    json_object_set_new(fields, "CreateIndex", json_integer((json_int_t)session->revision));
    json_object_set_new(fields, "ModifyIndex", json_integer((json_int_t)session->revision));
    return fields;
}

static struct reply begin_change(const struct request *request, struct parameters *parameters)
{
    struct reply refusal = parameters_parse(request, parameters);
    if (!refusal.status && !request->grant.writes)
        return reply_line(403, "Permission denied: this token is read-only");
    return refusal;
}

/* ---- create ---- */

enum field {
    FIELD_NAME,
    FIELD_NODE,
    FIELD_BEHAVIOR,
    FIELD_TTL,
    FIELD_ID,
    FIELD_NAMESPACE,
    FIELD_CHECKS,
    FIELD_NODE_CHECKS,
    FIELD_SERVICE_CHECKS,
    FIELD_LOCK_DELAY,
    FIELD_CREATE_INDEX,
    FIELD_MODIFY_INDEX,
    FIELDS
};

/* An unknown field is refused: a misspelt TTL would make a lock that never ends. */
static struct reply take_fields(json_t *body, json_t *fields[FIELDS])
{
    static const char *const names[FIELDS] = {
        "Name",   "Node",       "Behavior",      "TTL",       "ID",          "Namespace",
        "Checks", "NodeChecks", "ServiceChecks", "LockDelay", "CreateIndex", "ModifyIndex"};
    const char *name;
    json_t *value;
    if (!json_is_object(body) && !json_is_null(body))
        return reply_line(400,
                          "Request decode failed: expected an object such as {\"TTL\": \"15s\"}");
    json_object_foreach(body, name, value)
    {
        enum field field = 0;
        while (field < FIELDS && strcasecmp(name, names[field]) != 0)
            field++;
        if (field == FIELDS)
            return reply_line(400, "Request decode failed: unknown field %s", name);
        if (json_is_null(value)) {
            fields[field] = field == FIELD_CHECKS || field == FIELD_NODE_CHECKS ? value : NULL;
            continue;
        }
        if (field < FIELD_CHECKS && !json_is_string(value))
            return reply_line(400, "Request decode failed: %s must be a string", name);
        if (field >= FIELD_CHECKS && field <= FIELD_SERVICE_CHECKS && !json_is_array(value))
            return reply_line(400, "Request decode failed: %s must be a list", name);
        fields[field] = value;
    }
    return (struct reply){0};
}

static const char *text_or(const json_t *field, const char *otherwise)
{
    return json_string_length(field) > 0 ? json_string_value(field) : otherwise;
}

static struct reply parse_ttl(const json_t *field, struct session *session)
{
    const char *text = text_or(field, "0");
    uint64_t ns;
    if (!parameters_parse_duration(text, &ns))
        return reply_line(500, "Session TTL '%s' invalid: expected a duration such as 15s", text);
    session->ttl_ms = ns / NS_PER_MS + (ns % NS_PER_MS > 0);
    if (session->ttl_ms && (session->ttl_ms < SHORTEST_TTL_MS || session->ttl_ms > LONGEST_TTL_MS))
        return reply_line(500, "Invalid Session TTL '%s', must be between [1s=24h0m0s]", text);
    return (struct reply){0};
}

/* It is shown as given, but lasts a minute at most. False: it is no duration. */
static bool parse_delay(const json_t *field, struct session *session, json_int_t *ns)
{
    uint64_t number = (uint64_t)DEFAULT_DELAY_MS * NS_PER_MS;
    if (json_is_integer(field))
        number = (uint64_t)json_integer_value(field);
    else if (json_is_real(field) && json_real_value(field) >= 0 && json_real_value(field) < 0x1p63)
        number = (uint64_t)json_real_value(field);
    else if (field && !parameters_parse_duration(text_or(field, ""), &number))
        return false;
    if (number > INT64_MAX)
        return false;
    if (number < BARE_SECONDS)
        number *= 1000 * NS_PER_MS;
    *ns = (json_int_t)number;
    uint64_t ms = number / NS_PER_MS;
    session->delay_ms = ms < LONGEST_DELAY_MS ? ms : LONGEST_DELAY_MS;
    return true;
}

static struct reply refuse_checks(json_t *const fields[FIELDS])
{
    for (enum field field = FIELD_CHECKS; field <= FIELD_SERVICE_CHECKS; field++)
        for (size_t i = 0; i < json_array_size(fields[field]); i++)
            if (strcmp(text_or(json_array_get(fields[field], i), ""), node_check) != 0)
                return reply_line(400, "raftfs-http has no health checks but %s: use a TTL instead",
                                  node_check);
    return (struct reply){0};
}

/* As in Consul, either list turns the default check off if it is given, but empty or null. */
static bool wants_node_check(json_t *const fields[FIELDS])
{
    for (enum field field = FIELD_CHECKS; field <= FIELD_NODE_CHECKS; field++)
        if (fields[field] && json_array_size(fields[field]) == 0)
            return false;
    return true;
}

static struct reply read_node_name(int root, void *unused)
{
    (void)unused;
    struct facts facts;
    int status = mount_read_facts(root, &facts);
    if (status < 0)
        return mount_failure(".status", -status);
    session_note_facts(&facts);
    const char *name = facts_get(&facts, "id");
    return reply_copy(NULL, name, strlen(name));
}

static struct reply parse_settings(json_t *const fields[FIELDS], struct session *session)
{
    const char *behavior = text_or(fields[FIELD_BEHAVIOR], "release");
    json_int_t delay_ns;
    session->deletes = strcmp(behavior, "delete") == 0;
    if (strcmp(text_or(fields[FIELD_NAMESPACE], "default"), "default") != 0)
        return reply_line(400, "Request decode failed: Namespace must be \"default\"");
    if (!parse_delay(fields[FIELD_LOCK_DELAY], session, &delay_ns))
        return reply_line(400, "Request decode failed: LockDelay must be a duration such as 15s");
    if (!session->deletes && strcmp(behavior, "release") != 0)
        return reply_line(500, "Invalid Behavior setting '%s': expected release or delete",
                          behavior);
    struct reply refusal = parse_ttl(fields[FIELD_TTL], session);
    if (!refusal.status)
        refusal = refuse_checks(fields);
    if (refusal.status)
        return refusal;
    struct reply node = mount_call(MOUNT_STATUS, read_node_name, NULL, 0);
    if (node.status != 200)
        return node;
    json_t *given = fields[FIELD_NODE];
    if (session->ttl_ms == 0 && wants_node_check(fields))
        session->node = presence_describe(text_or(given, ""), &session->ttl_ms);
    session->shown = json_pack(
        "{s:s, s:o, s:I, s:s, s:s, s:[s*], s:n}", "Name", text_or(fields[FIELD_NAME], ""), "Node",
        json_string_length(given) ? json_incref(given) : reply_string(node.body), "LockDelay",
        delay_ns, "Behavior", behavior, "TTL", text_or(fields[FIELD_TTL], ""), "NodeChecks",
        session->node ? node_check : NULL, "ServiceChecks");
    reply_free(&node);
    return refusal;
}

static struct reply parse_body(const struct array *text, struct session *session)
{
    json_error_t error;
    json_t *fields[FIELDS] = {0};
    if (text->bytes > LIMIT_SESSION_BYTES)
        return reply_line(413, "Request body(%zu bytes) too large, max size: %d bytes", text->bytes,
                          LIMIT_SESSION_BYTES);
    json_t *body =
        text->bytes ? json_loadb(text->data, text->bytes, JSON_DECODE_ANY, &error) : json_null();
    if (!body)
        return body_refuse("Request decode failed", &error);
    struct reply refusal = take_fields(body, fields);
    if (!refusal.status)
        refusal = parse_settings(fields, session);
    json_decref(body);
    return refusal;
}

struct reply serve_session_create(const struct request *request)
{
    struct parameters parameters;
    struct session session = {0};
    memcpy(session.prefix, request->grant.prefix, sizeof(session.prefix));
    struct reply reply = begin_change(request, &parameters);
    if (!reply.status)
        reply = parse_body(&request->body, &session);
    if (!reply.status)
        reply = session_create(&session);
    if (!reply.status)
        reply = render(json_pack("{s:s}", "ID", session.id), &parameters);
    session_free(&session);
    return reply;
}

/* ---- destroy and renew ---- */

static struct reply read_to_change(const struct request *request, struct parameters *parameters,
                                   struct session *session)
{
    struct reply refusal = begin_change(request, parameters);
    if (refusal.status)
        return refusal;
    return *request->rest ? session_read(request->rest, &request->grant, session)
                          : reply_line(400, "Missing session");
}

struct reply serve_session_destroy(const struct request *request)
{
    struct parameters parameters;
    struct session session = {0};
    struct reply reply = read_to_change(request, &parameters, &session);
    if (!reply.status && session.state != SESSION_ABSENT)
        reply = session_destroy(session.id, request->grant.name);
    session_free(&session);
    return reply.status ? reply : render(json_true(), &parameters);
}

struct reply serve_session_renew(const struct request *request)
{
    struct parameters parameters;
    struct session session = {0};
    struct reply reply = read_to_change(request, &parameters, &session);
    if (!reply.status && session.state != SESSION_LIVE)
        reply = session_end_if_due(&session);
    if (!reply.status && session_is_valid(&session))
        reply = session_renew(&session);
    if (!reply.status && session_is_valid(&session))
        reply = render(json_pack("[o]", describe(&session)), &parameters);
    if (!reply.status)
        reply = reply_line(404, "Session id '%s' not found", request->rest);
    session_free(&session);
    return reply;
}

/* ---- info, list and node ---- */

/* Each creation and end changes the file `identity`, so a query of that key gives the index. */
static struct reply await_index(const struct request *request, const struct parameters *parameters,
                                struct reply_consul *headers)
{
    char path[PATH_BYTES];
    struct query query = {.stale = parameters->stale};
    snprintf(query.scope.key, KEY_BYTES, "%.*s", KEY_BYTES - 1, session_identity_path(path));
    memcpy(query.scope.path, query.scope.key, KEY_BYTES);
    if (parameters->index > 0)
        session_sweep_soon(); /* for those that became due before the query */
    struct reply reply =
        parameters->index > 0
            ? blocking_query(&query, parameters->index, parameters->wait_ms, request->socket)
            : query_read(&query).reply;
    *headers = reply.consul;
    if (headers->present)
        reply_free(&reply);
    return reply;
}

static bool is_on_node(const struct session *session, const char *node)
{
    return !node || strcasecmp(text_or(json_object_get(session->shown, "Node"), ""), node) == 0;
}

static struct reply collect(const struct grant *grant, const char *id, const char *node, bool stale,
                            json_t *found)
{
    struct readout *tree;
    struct session session;
    if (id && !session_id_is_valid(id, strlen(id)))
        return (struct reply){0};
    struct reply refusal = session_read_tree(id, stale, &tree);
    for (size_t cursor = 0; !refusal.status && session_next(tree->sections, &cursor, &session);) {
        bool wanted = key_is_within(session.prefix, grant->prefix) && is_on_node(&session, node);
        if (wanted && session.state != SESSION_LIVE && !stale)
            refusal = session_end_if_due(&session);
        if (refusal.status != 503) /* full disks must not fail a read */
            reply_free(&refusal);
        if (wanted && session_is_valid(&session))
            json_array_append_new(found, describe(&session));
        session_free(&session);
    }
    readout_free(tree);
    return refusal;
}

/* The index is read first: a change in between costs the next query an early return. */
static struct reply list(const struct request *request, const char *id, const char *node)
{
    struct parameters parameters;
    struct reply_consul headers = {0};
    json_t *found = json_array();
    struct reply reply = parameters_parse(request, &parameters);
    if (!reply.status)
        reply = await_index(request, &parameters, &headers);
    if (!reply.status)
        reply = collect(&request->grant, id, node, parameters.stale, found);
    if (!reply.status) {
        reply = render(json_incref(found), &parameters);
        reply.consul = headers;
    }
    json_decref(found);
    return reply;
}

struct reply serve_session_info(const struct request *request)
{
    return *request->rest ? list(request, request->rest, NULL) : reply_line(400, "Missing session");
}

struct reply serve_session_list(const struct request *request)
{
    return list(request, NULL, NULL);
}

struct reply serve_session_node(const struct request *request)
{
    char node[KEY_BYTES];
    size_t bytes;
    const char *why = key_percent_decode(request->rest, node, sizeof(node) - 1, &bytes);
    if (why || bytes == 0)
        return reply_line(400, "%s", why ? why : "Missing node name");
    node[bytes] = '\0';
    return list(request, NULL, node);
}
