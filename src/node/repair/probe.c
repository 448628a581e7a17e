/* SPDX-License-Identifier: MIT */
#include "node/repair/probe.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "formats/deadlines.h"

struct probe {
    uv_loop_t loop;
    struct raft_net *net;
    struct raft_net_join request;
    char address[RAFT_ADDRESS_BYTES]; /* that is being asked */
    uint64_t member_since_us;         /* when a member without a leader first answered; 0: none */
    bool done;                        /* with this address */
    bool refused;                     /* the recovery, for the reason in `why` */
    char *why;
};

static void on_reply(void *ctx, const struct raft_net_join_reply *reply)
{
    struct probe *p = ctx;
    bool member = reply->cluster == p->request.cluster;
    bool waits = reply->status == RAFT_JOIN_RETRY || reply->status == RAFT_JOIN_REDIRECT;
    if (member && waits) {
        uint64_t now_us = clock_mono_us();
        p->member_since_us = p->member_since_us ? p->member_since_us : now_us;
        p->done = now_us >= p->member_since_us + PROBE_ELECTION_US;
        return;
    }
    /* The leader that a member named may be gone: that member is asked again. */
    p->done = !waits || reply->wrong_key || !(reply->redirected && reply->unreachable);
    p->refused = !waits || reply->wrong_key;
    if (member)
        snprintf(p->why, NODE_WHY_BYTES,
                 "its cluster has a leader and a majority, according to the member at %s. Start "
                 "this node normally, or with an empty -data directory and -join %s",
                 p->address, p->address);
    else if (p->refused)
        snprintf(p->why, NODE_WHY_BYTES,
                 "a node is running at %s, but cannot be asked for its leader (%s)%s", p->address,
                 reply->why, reply->wrong_key ? ". Pass the cluster's key with -key FILE" : "");
}

static void on_duplicate(void *ctx, const char *why)
{
    struct probe *p = ctx;
    p->done = p->refused = true;
    snprintf(p->why, NODE_WHY_BYTES, "%s. Stop that instance first", why);
}

static void ask_each(struct probe *p, const char *addresses)
{
    while (*addresses && !p->refused) {
        size_t bytes = strcspn(addresses, ",");
        snprintf(p->address, sizeof(p->address), "%.*s", (int)bytes, addresses);
        addresses += bytes + (addresses[bytes] == ',');
        p->done = false;
        raft_net_join_start(p->net, p->address, &p->request,
                            &(struct raft_net_asker){.ctx = p, .on_reply = on_reply});
        while (!p->done)
            uv_run(&p->loop, UV_RUN_ONCE);
    }
}

int probe_for_leader(const struct datadir *dir, struct keyring *keyring, char why[NODE_WHY_BYTES])
{
    struct raft_net_identity self = dir->identity;
    struct probe p = {.request = {.id = self.id, .cluster = self.cluster}, .why = why};
    const struct raft_net_callbacks callbacks = {.ctx = &p, .on_duplicate = on_duplicate};
    memcpy(p.request.name, self.name, sizeof(self.name));
    memcpy(p.request.address, self.address, sizeof(self.address));
    self.boot_id = dir->boot;
    self.keyring = keyring;
    self.dials_only = true;
    uv_loop_init(&p.loop);
    int status = raft_net_init(&p.net, &p.loop, &self, &callbacks, why);
    if (status == 0) {
        ask_each(&p, dir->peers);
        raft_net_close(p.net, NULL, NULL);
    }
    uv_run(&p.loop, UV_RUN_DEFAULT);
    uv_loop_close(&p.loop);
    return p.refused ? -EBUSY : status;
}
