/* SPDX-License-Identifier: MIT */
/*
 * kv.c - /v1/kv/KEY of Consul's HTTP API. docs/reference/consul.md lists the differences.
 *
 *     kv.c, txn.c, status.c   the endpoints
 *     blocking.c              a GET that waits; tracker.c knows when its keys have changed
 *     query.c                 a GET; level.c reads one level of a tree, walk.c a very large one
 *     operations.c            PUT, DELETE and the verbs of /v1/txn
 *     session_api.c           /v1/session/; session.h has the design of sessions and locks
 *     holders.c               whether the keys that were read are held; session_end.c frees them
 *     presence.c              whether a session's node is gone
 *     draft.c                 the changes of files that set and delete keys; then prune.c
 *     privacy.c               the modes of new files
 *     batch.c                 concurrent reads share a transaction
 *     readout.c               one transaction on the mount; swap.c recognizes editors' files
 *     scope.c                 from keys to files, within a token's prefix
 *     parameters.c, output.c
 */
#include "http/consul/blocking.h"
#include "http/consul/operations.h"
#include "http/consul/output.h"
#include "http/consul/parameters.h"

static struct reply parse_scope(const struct request *request, bool is_prefix, struct scope *scope,
                                size_t *bytes)
{
    char key[KEY_BYTES];
    const char *why = key_percent_decode(request->rest, key, sizeof(key), bytes);
    if (why)
        return reply_line(400, "%s", why);
    if (*bytes == 0 && !is_prefix)
        return reply_line(400, "Missing key name");
    return scope_init(scope, key, *bytes, is_prefix, &request->grant, !request_only_reads(request));
}

static struct reply get(const struct request *request, const struct parameters *parameters)
{
    struct query query = {.stale = parameters->stale, .pretty = parameters->pretty};
    bool keys = parameters_has(request, "keys"),
         is_prefix = keys || parameters_has(request, "recurse");
    struct reply refusal = parse_scope(request, is_prefix, &query.scope, &query.prefix_bytes);
    if (keys && !refusal.status) {
        query.form = QUERY_KEYS;
        /* Consul still takes its old spelling. */
        const char *name = parameters_has(request, "separator") ? "separator" : "seperator";
        refusal = parameters_get_text(request, name, query.separator);
    } else if (!is_prefix && parameters_has(request, "raw")) {
        query.form = QUERY_RAW;
    }
    if (refusal.status)
        return refusal;
    if (parameters->index > 0)
        return blocking_query(&query, parameters->index, parameters->wait_ms, request->socket);
    return query_read(&query).reply;
}

static struct reply parse_put(const struct request *request, struct operation *op)
{
    bool cas = parameters_has(request, "cas"), acquire = parameters_has(request, "acquire"),
         release = parameters_has(request, "release");
    if (cas + acquire + release > 1)
        return reply_line(400, "Conflicting flags: give only one of cas, acquire and release");
    if (request->body.bytes > LIMIT_PUT_BYTES)
        return reply_line(413, "Request body(%zu bytes) too large, max size: %d bytes",
                          request->body.bytes, LIMIT_PUT_BYTES);
    op->verb = cas ? VERB_CAS : acquire ? VERB_LOCK : release ? VERB_UNLOCK : VERB_SET;
    op->value = request->body;
    struct reply refusal =
        parameters_get_text(request, acquire ? "acquire" : "release", op->session);
    return refusal.status ? refusal : parameters_get_number(request, "flags", &op->flags);
}

static struct reply parse_delete(const struct request *request, struct operation *op)
{
    bool cas = parameters_has(request, "cas"), recurse = parameters_has(request, "recurse");
    if (cas && recurse)
        return reply_line(400, "Conflicting flags: cas and recurse");
    op->verb = recurse ? VERB_DELETE_TREE : cas ? VERB_DELETE_CAS : VERB_DELETE;
    return (struct reply){0};
}

static struct reply change(const struct request *request, const struct parameters *parameters)
{
    struct operation op = {0};
    struct operations operations = {.all = &op, .count = 1, .grant = &request->grant};
    struct reply reply =
        strcmp(request->method, "PUT") == 0 ? parse_put(request, &op) : parse_delete(request, &op);
    if (!reply.status)
        reply = parameters_get_number(request, "cas", &op.index);
    if (!reply.status)
        reply = parse_scope(request, verb_takes_prefix(op.verb), &op.scope, &(size_t){0});
    if (!reply.status)
        reply = operations_run(&operations);
    /* Not 409, which python-consul takes for a success. */
    if (!reply.status && op.verdict == VERDICT_CONFLICT)
        reply = reply_line(400, "%s", op.why);
    if (!reply.status && op.verdict == VERDICT_NO_SESSION)
        reply = reply_line(500, "%s", op.why);
    if (!reply.status) {
        struct array out = {0};
        text_append(&out, "%s", operations.passed ? "true" : "false");
        reply = output_reply(200, &out, parameters->pretty);
    }
    operations_clear(&operations);
    return reply;
}

struct reply serve_kv(const struct request *request)
{
    struct parameters parameters;
    struct reply refusal = parameters_parse(request, &parameters);
    if (refusal.status)
        return refusal;
    return request_only_reads(request) ? get(request, &parameters) : change(request, &parameters);
}
