/* SPDX-License-Identifier: MIT */
/* txn.c - /v1/txn of Consul's HTTP API: a JSON list of key-value operations, and their results. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "access/base64.h"
#include "http/consul/body.h"
#include "http/consul/operations.h"
#include "http/consul/output.h"
#include "http/consul/parameters.h"

static const char *const verb_names[] = {
    [VERB_SET] = "set",
    [VERB_CAS] = "cas",
    [VERB_LOCK] = "lock",
    [VERB_UNLOCK] = "unlock",
    [VERB_DELETE] = "delete",
    [VERB_DELETE_CAS] = "delete-cas",
    [VERB_DELETE_TREE] = "delete-tree",
    [VERB_GET] = "get",
    [VERB_GET_OR_EMPTY] = "get-or-empty",
    [VERB_GET_TREE] = "get-tree",
    [VERB_CHECK_INDEX] = "check-index",
    [VERB_CHECK_SESSION] = "check-session",
    [VERB_CHECK_NOT_EXISTS] = "check-not-exists",
    NULL,
};

struct transaction {
    const struct request *request;
    struct operations operations;
    bool writes;
    struct array errors; /* JSON: a list that has been begun */
};

/* The position of a word in a list that ends with NULL, or -1. Go's JSON ignores case. */
static int find(const char *const *words, const char *word,
                int (*compare)(const char *, const char *))
{
    for (int i = 0; words[i]; i++)
        if (compare(words[i], word) == 0)
            return i;
    return -1;
}

/* The position counts from 0, like OpIndex. */
static struct reply malformed(size_t position, const char *what, const char *detail)
{
    return reply_line(400, "Failed to parse body: operation %zu: %s%s", position, what, detail);
}

static void add_error(struct transaction *txn, size_t position, const char *what)
{
    output_next(&txn->errors);
    text_append(&txn->errors, "{\"OpIndex\":%zu,\"What\":", position);
    output_string(&txn->errors, what, strlen(what));
    text_append(&txn->errors, "}");
}

/* ---- The request ---- */

enum field {
    FIELD_FLAGS,
    FIELD_INDEX,
    FIELD_VERB,
    FIELD_KEY,
    FIELD_VALUE,
    FIELD_SESSION,
    FIELD_NAMESPACE,
    FIELD_PARTITION,
    FIELDS
};

/* An unknown field is refused, as in Consul: a misspelt Index would turn `cas` into a creation. */
static struct reply take_fields(size_t position, json_t *kv, const json_t *fields[FIELDS])
{
    static const char *const names[] = {"Flags",   "Index",     "Verb",      "Key", "Value",
                                        "Session", "Namespace", "Partition", NULL};
    const char *name;
    json_t *value;
    json_object_foreach(kv, name, value)
    {
        int field = find(names, name, strcasecmp);
        if (field < 0)
            return malformed(position, "unknown field ", name);
        if (json_is_null(value))
            continue;
        if (field <= FIELD_INDEX ? !json_is_integer(value) : !json_is_string(value))
            return malformed(position, name,
                             field <= FIELD_INDEX ? " must be a whole number"
                                                  : " must be a string");
        if (field >= FIELD_NAMESPACE && json_string_length(value) > 0 &&
            strcmp(json_string_value(value), "default") != 0)
            return malformed(position, name, " must be \"default\"");
        fields[field] = value;
    }
    return (struct reply){0};
}

static const char *text_of(const json_t *field)
{
    return field ? json_string_value(field) : "";
}

static struct reply parse_kv(struct transaction *txn, size_t position, json_t *kv)
{
    const json_t *fields[FIELDS] = {0};
    struct operation *op = &txn->operations.all[position];
    struct reply refusal = take_fields(position, kv, fields);
    if (refusal.status)
        return refusal;
    const char *name = text_of(fields[FIELD_VERB]), *key = text_of(fields[FIELD_KEY]);
    const char *value = text_of(fields[FIELD_VALUE]);
    if (!*key) /* a delete-tree would erase every key */
        return reply_line(
            400, "Invalid key in transaction: empty key name is not allowed, in operation %zu",
            position);
    if (!base64_decode(&op->value, value, strlen(value)))
        return malformed(position, "Value must be base64, for the key ", key);
    if (op->value.bytes > LIMIT_PUT_BYTES)
        return reply_line(413, "Value for key \"%s\" is too large (%zu > %d bytes)", key,
                          op->value.bytes, LIMIT_PUT_BYTES);
    int verb = find(verb_names, name, strcmp);
    if (verb < 0) {
        struct reply line = reply_line(409, "unknown KV verb \"%s\"", name);
        line.body[line.bytes - 1] = '\0';
        add_error(txn, position, line.body);
        reply_free(&line);
        return refusal;
    }
    op->verb = (enum verb)verb;
    snprintf(op->session, sizeof(op->session), "%s", text_of(fields[FIELD_SESSION]));
    op->flags = (uint64_t)json_integer_value(fields[FIELD_FLAGS]);
    op->index = (uint64_t)json_integer_value(fields[FIELD_INDEX]);
    txn->writes = txn->writes || verb_writes(op->verb);
    return scope_init(&op->scope, key, strlen(key), verb_takes_prefix(op->verb),
                      &txn->request->grant, verb_writes(op->verb));
}

static struct reply parse_operation(struct transaction *txn, size_t position, json_t *operation)
{
    static const char *const catalog[] = {"Node", "Service", "Check", "Session", NULL};
    const char *name;
    json_t *value, *kv = NULL;
    json_object_foreach(operation, name, value)
    {
        if (strcasecmp(name, "KV") == 0)
            kv = value;
        else if (find(catalog, name, strcasecmp) < 0)
            return malformed(position, "unknown field ", name);
        else if (!json_is_null(value))
            return serve_unknown(txn->request);
    }
    if (!json_is_object(kv))
        return malformed(position, "expected ", "{\"KV\": {\"Verb\": ..., \"Key\": ...}}");
    return parse_kv(txn, position, kv);
}

static struct reply parse_list(struct transaction *txn, const json_t *list)
{
    size_t count = json_array_size(list);
    if (!json_is_array(list) && !json_is_null(list))
        return reply_line(400, "Failed to parse body: expected a list of operations");
    assert(count <= LIMIT_OPERATIONS);
    txn->operations.all = memory_zalloc((count + 1) * sizeof(*txn->operations.all));
    txn->operations.count = count;
    struct reply refusal = {0};
    for (size_t i = 0; i < count && !refusal.status; i++)
        refusal = parse_operation(txn, i, json_array_get(list, i));
    return refusal;
}

static struct reply parse_body(struct transaction *txn)
{
    json_t *list;
    struct reply refusal = body_parse(&txn->request->body, &list);
    if (!refusal.status)
        refusal = parse_list(txn, list);
    json_decref(list);
    return refusal;
}

/* ---- The reply ---- */

static void add_result(struct array *out, const struct item *item)
{
    output_next(out);
    text_append(out, "{\"KV\":");
    output_entry(out, item);
    text_append(out, "}");
}

static void add_results(struct array *out, const struct operation *op)
{
    size_t cursor = 0, before = out->bytes;
    for (const struct item *item;
         op->result && (item = readout_next_key(op->result, &op->scope, &cursor));)
        add_result(out, item);
    if (op->verb == VERB_GET_OR_EMPTY && out->bytes == before)
        add_result(out, &(struct item){.key = op->scope.key});
}

static bool has_errors(const struct transaction *txn)
{
    return txn->errors.bytes > strlen("[");
}

static struct reply render(struct transaction *txn, const struct parameters *parameters)
{
    const struct operations *ops = &txn->operations;
    struct array out = {0};
    for (size_t i = 0; i < ops->count; i++)
        if (ops->all[i].why)
            add_error(txn, i, ops->all[i].why);
    if (has_errors(txn)) {
        text_append(&out, "{\"Results\":null,\"Errors\":");
        array_append(&out, txn->errors.data, txn->errors.bytes);
        text_append(&out, "]");
    } else {
        text_append(&out, "{\"Results\":[");
        for (size_t i = 0; i < ops->count; i++)
            add_results(&out, &ops->all[i]);
        text_append(&out, "],\"Errors\":null");
    }
    struct reply_consul headers = {0};
    if (!txn->writes) {
        headers = parameters_headers(parameters->stale, 0);
        text_append(&out,
                    ",\"Index\":0,\"LastContact\":%" PRIu64
                    ",\"KnownLeader\":%s,\"ConsistencyLevel\":\"\"",
                    headers.last_contact_ms * 1000000, headers.known_leader ? "true" : "false");
    }
    text_append(&out, "}");
    struct reply reply = output_reply(has_errors(txn) ? 409 : 200, &out, parameters->pretty);
    reply.consul = headers;
    return reply;
}

struct reply serve_txn(const struct request *request)
{
    struct transaction txn = {.request = request, .operations.wants_results = true};
    struct parameters parameters;
    txn.operations.grant = &request->grant;
    text_append(&txn.errors, "[");
    struct reply reply = parameters_parse(request, &parameters);
    if (!reply.status)
        reply = parse_body(&txn);
    txn.operations.stale = parameters.stale && !txn.writes;
    if (!reply.status && !has_errors(&txn))
        reply = operations_run(&txn.operations);
    if (!reply.status)
        reply = render(&txn, &parameters);
    operations_clear(&txn.operations);
    for (size_t i = 0; i < txn.operations.count; i++)
        array_free(&txn.operations.all[i].value);
    memory_free(txn.operations.all);
    array_free(&txn.errors);
    return reply;
}
