/* SPDX-License-Identifier: MIT */
#include "node/advertising.h"

#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "node/clients/clients.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"

static bool may_choose(const struct node_options *o)
{
    return !o->advertise_given && raft_net_is_wildcard(o->address);
}

void advertising_resume(struct node_options *o, const char *recorded)
{
    if (may_choose(o))
        raft_net_advertised_near(o->address, recorded, o->advertise);
}

static void on_chosen(void *ctx, const char *address)
{
    struct node *n = ctx;
    snprintf(n->options->advertise, RAFT_ADDRESS_BYTES, "%s", address);
    snprintf(n->identity->joining.request.address, RAFT_ADDRESS_BYTES, "%s", address);
    snprintf(n->dir.identity.address, RAFT_ADDRESS_BYTES, "%s", address);
    if (n->dir.state == DATADIR_MEMBER) /* joining saves it, and no write may race with that */
        node_persist_identity(n);
    raft_driver_set_address(n->driver, address);
    if (n->clients)
        clients_address_changed(n->clients);
}

static bool is_known_to_peers(struct node *n)
{
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    bool known = false;
    for (uint32_t i = 0; raft->member_count > 1 && i < raft->member_count; i++) {
        const struct raft_member *m = &raft->members[i].member;
        known |= m->id == n->dir.identity.id && strcmp(m->address, n->options->advertise) == 0;
    }
    memory_free(raft);
    return known;
}

void advertising_start(struct node *n)
{
    if (may_choose(n->options) && !is_known_to_peers(n))
        raft_net_choose_address(raft_driver_net(n->driver), on_chosen, n);
}
