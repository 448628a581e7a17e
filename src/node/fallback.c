/* SPDX-License-Identifier: MIT */
#include "node/fallback.h"

#include "base/clock.h"
#include "node/node_state.h"
#include "node/repair/store_repair.h"
#include "node/requests/requests.h"

/* A member has applied the configuration that added it, and so all that came before. */
enum backend_fallback node_fallback(struct node *n)
{
    if (n->options->consistency != CONSISTENCY_FALLBACK || n->dir.state != DATADIR_MEMBER ||
        store_applied_index(n->store) == 0 || !store_repair_is_sound(n))
        return BACKEND_FALLBACK_NEVER;
    return barriers_lack_quorum(n->requests->barriers, clock_mono_us()) ? BACKEND_FALLBACK_ACTIVE
                                                                        : BACKEND_FALLBACK_READY;
}
