/* SPDX-License-Identifier: MIT */
/* status.c - Consul's endpoints about the cluster, from .status; and all those that are missing. */
#include "http/consul/output.h"
#include "http/consul/parameters.h"
#include "http/mount.h"

typedef void describe_fn(struct array *out, const struct facts *facts);

struct status_call {
    describe_fn *describe;
    bool pretty;
};

static void describe_leader(struct array *out, const struct facts *facts)
{
    struct facts_member m;
    for (int k = 0; facts_has_quorum(facts) && facts_member(facts, k, &m); k++) {
        if (strcmp(m.name, facts_get(facts, "leader")) == 0) {
            output_string(out, m.address, strlen(m.address));
            return;
        }
    }
    output_string(out, "", 0);
}

static void describe_peers(struct array *out, const struct facts *facts)
{
    struct facts_member m;
    text_append(out, "[");
    for (int k = 0; facts_member(facts, k, &m); k++) {
        if (m.voter) {
            output_next(out);
            output_string(out, m.address, strlen(m.address));
        }
    }
    text_append(out, "]");
}

/* Only what `consul watch` and Vault ask for before they start: this node's name and host. */
static void describe_agent(struct array *out, const struct facts *facts)
{
    const char *name = facts_get(facts, "id");
    struct facts_member m;
    bool is_member = false;
    for (int k = 0; !is_member && facts_member(facts, k, &m); k++)
        is_member = strcmp(m.name, name) == 0;
    const char *host = is_member ? m.address : "", *port = strrchr(host, ':');
    size_t bytes = port ? (size_t)(port - host) : 0, bracket = bytes >= 2 && *host == '[';
    text_append(out, "{\"Config\":{\"Datacenter\":\"%s\",\"NodeName\":", parameters_datacenter());
    output_string(out, name, strlen(name));
    text_append(out, "},\"Member\":{\"Name\":");
    output_string(out, name, strlen(name));
    text_append(out, ",\"Addr\":");
    output_string(out, host + bracket, bytes - 2 * bracket);
    text_append(out, "}}");
}

static struct reply read_status(int root, void *argument)
{
    const struct status_call *call = argument;
    struct array out = {0};
    struct facts facts;
    int status = mount_read_facts(root, &facts);
    if (status == 0)
        call->describe(&out, &facts);
    return status < 0 ? mount_failure(".status", -status) : output_reply(200, &out, call->pretty);
}

static struct reply ask(const struct request *request, describe_fn *describe)
{
    struct parameters parameters;
    struct reply refusal = parameters_parse(request, &parameters);
    struct status_call call = {describe, parameters.pretty};
    return refusal.status ? refusal : mount_call(MOUNT_STATUS, read_status, &call, sizeof(call));
}

struct reply serve_leader(const struct request *request)
{
    return ask(request, describe_leader);
}

struct reply serve_peers(const struct request *request)
{
    return ask(request, describe_peers);
}

struct reply serve_agent(const struct request *request)
{
    return ask(request, describe_agent);
}

struct reply serve_unknown(const struct request *request)
{
    (void)request;
    return reply_line(501, "raftfs-http implements Consul's keys, sessions and locks, but not the "
                           "catalog, services or checks");
}
