/* SPDX-License-Identifier: MIT */
#include "node/duties/delegation_revoke.h"

#include <inttypes.h>

#include "base/number.h"
#include "base/report.h"
#include "base/stretch.h"
#include "formats/deadlines.h"
#include "store/buffering/buffering.h"

enum {
    CHECK_US = 50 * 1000,
    MARGIN_US = 1000 * 1000, /* of the timeout, in which a waiting request can still succeed */
};
static_assert(STORE_DELEGATION_SILENCE_US + MARGIN_US <= DEFAULT_TIMEOUT_MS * 1000,
              "a request that recalls a silent writer's delegation must outwait it");

struct recall {
    struct map_link link;
    struct store_delegation delegation;
    uint64_t version;   /* at which it was last found */
    uint64_t heard_us;  /* or assumed to be */
    bool is_sent;       /* a REVOKE is on its way */
    bool is_disclaimed; /* delegation_disclaim.h */
    struct backend_change change;
};

void delegation_revoke_init(struct delegation_revoke *r, struct store *store,
                            struct changes *changes, uint64_t timeout_us, uint64_t lock_lease_us)
{
    r->silence_us = max_of(min_of(excess_of(timeout_us, MARGIN_US), lock_lease_us),
                           stretched(STORE_DELEGATION_SILENCE_US));
    r->store = store;
    r->changes = changes;
    map_init(&r->recalls);
}

static void forget(struct delegation_revoke *r, struct recall *recall)
{
    if (recall->is_sent)
        changes_cancel(r->changes, &recall->change);
    map_remove(&r->recalls, &recall->link);
    memory_free(recall);
}

static void forget_all(struct delegation_revoke *r)
{
    for (struct map_link *link; (link = map_any(&r->recalls));)
        forget(r, map_entry(link, struct recall, link));
    r->version = 0;
}

void delegation_revoke_close(struct delegation_revoke *r)
{
    forget_all(r);
    map_close(&r->recalls);
}

static void note_recall(struct delegation_revoke *r, const struct store_delegation *d,
                        uint64_t now_us)
{
    struct recall *recall = map_entry(map_find(&r->recalls, d->number), struct recall, link);
    if (!recall) {
        recall = memory_zalloc(sizeof(*recall));
        recall->heard_us = now_us;
        map_insert(&r->recalls, d->number, &recall->link);
    }
    recall->delegation = *d;
    recall->version = r->version;
}

static void find_recalls(struct delegation_revoke *r, uint64_t now_us)
{
    struct array found = {0};
    r->version = store_buffering_version(r->store);
    store_list_delegations(r->store, &found);
    const struct store_buffering *all = (const struct store_buffering *)found.data;
    for (size_t i = 0; i < found.bytes / sizeof(*all); i++)
        if (all[i].running.state > STORE_DELEGATION_HELD)
            note_recall(r, &all[i].running, now_us);
    array_free(&found);
}

/* If it failed, the next check sends it again. */
static void on_revoked(struct backend_change *change, int status, const struct store_result *result)
{
    (void)status;
    (void)result;
    map_entry(change, struct recall, change)->is_sent = false;
}

static const char *name_of(const struct raft_driver_status *status, uint64_t node)
{
    const struct raft_driver_member_status *found = raft_status_find(status, node);
    return found ? found->member.name : "a former member";
}

static void send_revoke(struct delegation_revoke *r, struct recall *recall,
                        const struct raft_driver_status *status)
{
    const struct command command = {.op = COMMAND_DELEGATE,
                                    .mode = COMMAND_DELEGATE_REVOKE,
                                    .uid = recall->delegation.volume,
                                    .ticket = recall->delegation.number,
                                    .offset = recall->delegation.landed};
    const uint64_t recaller = recall->delegation.recaller;
    report_warn("revoking the delegation of the volume with id=%" PRIu32 " in .raft/volumes: its "
                "writer, %s, %s, and %s has recalled it. The writer's log will say whether "
                "it has lost changes",
                recall->delegation.volume, name_of(status, recall->delegation.node),
                recall->is_disclaimed ? "lags and has no changes to send" : "is silent",
                recaller ? name_of(status, recaller) : "a file's expiry or the writer's removal");
    recall->is_sent = true;
    recall->change =
        (struct backend_change){.command = command_encode(&command), .done = on_revoked};
    changes_submit(r->changes, &recall->change);
}

static void check(struct delegation_revoke *r, struct recall *recall,
                  const struct raft_driver_status *status, uint64_t led_from_us, uint64_t now_us)
{
    const struct raft_driver_member_status *member =
        raft_status_find(status, recall->delegation.node);
    if (member)
        recall->heard_us =
            member->contact_ms < 0 ? 0 : excess_of(now_us, (uint64_t)member->contact_ms * 1000);
    const uint64_t silence_us = member ? r->silence_us : stretched(STORE_DELEGATION_SILENCE_US);
    if (now_us >= max_of(recall->heard_us, led_from_us) + silence_us)
        send_revoke(r, recall, status);
}

static bool is_disclaimed(struct raft_driver *driver, const struct store_delegation *d)
{
    const struct details *writer = raft_net_details(raft_driver_net(driver), d->node);
    return writer && d->number <= writer->disclaimed;
}

uint64_t delegation_revoke_pump(struct delegation_revoke *r, struct raft_driver *driver,
                                uint64_t led_from_us, uint64_t now_us)
{
    if (led_from_us == 0) { /* the next leader may have heard the writer */
        forget_all(r);
        return UINT64_MAX;
    }
    if (r->version != store_buffering_version(r->store))
        find_recalls(r, now_us);
    if (r->recalls.count && now_us >= r->check_us) {
        struct raft_driver_status *status = raft_driver_status(driver);
        r->check_us = now_us + CHECK_US;
        map_for_each (link, &r->recalls) {
            struct recall *recall = map_entry(link, struct recall, link);
            recall->is_disclaimed = is_disclaimed(driver, &recall->delegation);
            if (!recall->is_sent && recall->version != r->version)
                forget(r, recall);
            else if (!recall->is_sent && recall->is_disclaimed)
                send_revoke(r, recall, status);
            else if (!recall->is_sent)
                check(r, recall, status, led_from_us, now_us);
        }
        memory_free(status);
    }
    return r->recalls.count ? r->check_us : UINT64_MAX;
}
