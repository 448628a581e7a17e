/* SPDX-License-Identifier: MIT */
/* requests.c - lead and snapshot, which are one admin request each. */
#include <stdio.h>
#include <string.h>

#include "access/json.h"
#include "ctl/ctl.h"
#include "ctl/status_file.h"

int ctl_lead(const struct ctl *ctl)
{
    char what[300];
    snprintf(what, sizeof(what), "transfer leadership to %.255s", ctl->args[0]);
    int status = ctl_admin_request(ctl, ".leader", ctl->args[0], what);
    return status == CTL_DONE ? ctl_print_json_status(ctl) : status;
}

int ctl_take_snapshot(const struct ctl *ctl, struct facts *facts)
{
    int status = ctl_admin_request(ctl, ".raft/snapshot", "stale", "take a snapshot");
    if (status != CTL_DONE)
        return status;
    int error = status_file_load(ctl, ".raft/snapshot", facts);
    if (error)
        return ctl_fail(CTL_FAILED, "%s/.raft/snapshot: %s", ctl->mount, strerror(error));
    if (!*facts_get(facts, "file"))
        return ctl_fail(CTL_FAILED, "this node has no snapshot yet: see raftfsctl status");
    return CTL_DONE;
}

int ctl_snapshot(const struct ctl *ctl)
{
    static struct facts facts;
    int status = ctl_take_snapshot(ctl, &facts);
    if (status != CTL_DONE)
        return status;
    if (ctl->json)
        json_begin_object(NULL);
    for (const struct fact *f = facts.all; f < facts.all + facts.count; f++)
        if (!ctl->json)
            printf("%s: %s\n", f->key, f->value);
        else if (strcmp(f->key, "file") == 0)
            json_add_bytes(f->key, f->value, strlen(f->value));
        else
            ctl_add_json_fact(f->key, f->value);
    if (ctl->json)
        json_end_object();
    return CTL_DONE;
}
