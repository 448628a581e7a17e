/* SPDX-License-Identifier: MIT */
/* steps_daemons.c - the steps of an operator. Faults stop and start the daemons. */
#include "cluster/interventions.h"
#include "cluster/quorum.h"
#include "formats/level.h"
#include "machine/fiber.h"
#include "schedule/actor.h"
#include "schedule/outcome.h"

enum { UPGRADE_RETRY_US = 30 * MS };

static int64_t step_intervene(struct actor *actor, const struct argument *a)
{
    if (!interventions_plan(actor->task->node, a[0].text))
        fail("line %d: '%s' is not in cluster/interventions.h", actor->step->line, a[0].text);
    return 0;
}

static int64_t step_upgrade(struct actor *actor, const struct argument *a)
{
    (void)actor;
    (void)a;
    while (!quorum_raise_level(LEVEL_HIGHEST))
        fiber_sleep(UPGRADE_RETRY_US);
    return 0;
}

const struct step_type daemon_steps[] = {
    {"upgrade: raises the feature level to the highest", step_upgrade, .keeps_status = true},
    {"change-before-start WHAT: of this node's next daemon (cluster/interventions.h)",
     step_intervene, .arguments = {ARGUMENT_TEXT}, .keeps_status = true},
    {0},
};
