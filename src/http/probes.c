/* SPDX-License-Identifier: MIT */
/* probes.c - /health and /metrics. Each request reads the mount; nothing is cached. */
#include "http/certificate.h"
#include "http/mount.h"
#include "http/refusals.h"
#include "http/request.h"

static struct reply read_health(int root, void *argument)
{
    const bool *quorum_is_enough = argument;
    struct facts facts;
    int status = mount_read_facts(root, &facts);
    if (status < 0)
        return mount_failure(".status", -status);
    const char *health = facts_get(&facts, "health");
    bool good = *quorum_is_enough ? facts_has_quorum(&facts) : strcmp(health, "ok") == 0;
    if (!good && strcmp(health, "ok") == 0)
        health = "no leader is known";
    return reply_line(good ? 200 : 503, "%s", health);
}

/* Takes over a reply of /health. */
static struct reply add_fault(struct reply reply, const char *fault)
{
    bool first = reply.status == 200;
    struct reply both =
        reply_line(503, "%.*s%s%s: correct the error in the log, and reload",
                   first ? 0 : (int)reply.bytes - 1, reply.body, first ? "" : "; ", fault);
    reply_free(&reply);
    return both;
}

struct reply serve_health(const struct request *request)
{
    bool quorum_is_enough = request_parameter(request, "quorum") != NULL;
    struct reply reply =
        mount_call(MOUNT_STATUS, read_health, &quorum_is_enough, sizeof(quorum_is_enough));
    if (quorum_is_enough)
        return reply;
    if (tokens_are_outdated())
        reply =
            add_fault(reply, "the tokens file was not reloaded, so revoked tokens may still work");
    if (certificate_is_outdated())
        reply = add_fault(reply, "the certificate was not reloaded, so the previous one is served");
    return reply;
}

static struct reply read_metrics(int root, void *argument)
{
    (void)argument;
    struct array text = {0};
    int status = mount_read_metrics(root, &text);
    certificate_append_metrics(&text);
    refusals_append_metrics(&text);
    struct reply reply =
        status < 0 ? mount_failure(".raft/metrics", -status)
                   : reply_copy("text/plain; version=0.0.4; charset=utf-8", text.data, text.bytes);
    array_free(&text);
    return reply;
}

struct reply serve_metrics(const struct request *request)
{
    (void)request;
    return mount_call(MOUNT_STATUS, read_metrics, NULL, 0);
}
