/* SPDX-License-Identifier: MIT */
/* steps.c - the parts of the table of steps. */
#include "schedule/steps.h"

#include <stdio.h>
#include <string.h>

static const struct step_type *const parts[] = {
    file_steps,   name_steps,   transaction_steps, process_steps, order_steps,
    daemon_steps, volume_steps, writer_steps,      lock_steps,    NULL,
};

const struct step_type *step_type_find(const char *name)
{
    const size_t length = strlen(name);
    for (const struct step_type *const *part = parts; *part; part++)
        for (const struct step_type *type = *part; type->usage; type++)
            if (strncmp(type->usage, name, length) == 0 && strcspn(type->usage, " :") == length)
                return type;
    return NULL;
}

void step_types_print(void)
{
    for (const struct step_type *const *part = parts; *part; part++)
        for (const struct step_type *type = *part; type->usage; type++)
            printf("    %s\n", type->usage);
}
