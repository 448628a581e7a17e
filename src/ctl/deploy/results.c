/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/results.h"

#include "access/json.h"

void results_add_changes(const struct deploy *d, size_t count)
{
    json_begin_array("changes");
    for (size_t i = 0; i < count; i++) {
        json_begin_object(NULL);
        json_add_string("action", deploy_action_name(d->changes[i].action));
        json_add_bytes("key", d->changes[i].key, strlen(d->changes[i].key));
        json_add_string("type", txn_type_name(d->changes[i].mode));
        json_end_object();
    }
    json_end_array();
}
