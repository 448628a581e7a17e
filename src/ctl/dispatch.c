/* SPDX-License-Identifier: MIT */
#include "ctl/dispatch.h"

#include <errno.h>
#include <string.h>

#include "ctl/status_file.h"

static bool reads_locally(const struct facts *facts)
{
    return strcmp(facts_get(facts, "consistency"), "local") == 0;
}

static int catch_up(const struct ctl *ctl, enum catch_up need)
{
    static struct status_file file;
    if (need == CATCH_UP_NEVER)
        return CTL_DONE;
    int status = status_file_read(ctl, &file);
    if (status != CTL_DONE)
        return status;
    bool has_quorum = facts_has_quorum(&file.facts);
    if (need == CATCH_UP_FOR_STATS && has_quorum && ctl_barrier(ctl) == 0)
        return CTL_DONE;
    if ((need == CATCH_UP_FOR_READS || need == CATCH_UP_FOR_STATS) && !reads_locally(&file.facts))
        return CTL_DONE;
    if (has_quorum)
        ctl_warn_if_stale(ctl, ctl_barrier(ctl));
    else if (need != CATCH_UP_FOR_REQUEST)
        ctl_warn_if_stale(ctl, -ETIMEDOUT);
    return CTL_DONE;
}

/* If its own barrier has failed, a log is still read. catch_up() has warned a local reader. */
static void warn_without_quorum(const struct ctl *ctl)
{
    static struct status_file file;
    if (status_file_read(ctl, &file) == CTL_DONE && !facts_has_quorum(&file.facts) &&
        !reads_locally(&file.facts))
        ctl_warn_if_stale(ctl, -ETIMEDOUT);
}

static int run_on_mount(const struct ctl *ctl, const struct command *form)
{
    if (ctl->is_data_dir && !(form->traits & COMMAND_TAKES_DATA_DIR))
        return ctl_fail(CTL_FAILED, "%s: run this on a node that has a mount", form->name);
    if (((form->traits & COMMAND_NEEDS_MEMBER) || ctl->at) && status_file_of_client(ctl))
        return ctl_fail(CTL_FAILED, "%s: %s is a client's mount; run this on a member", form->name,
                        ctl->mount);
    int status = catch_up(ctl, form->catch_up);
    if (status == CTL_DONE)
        status = form->run(ctl);
    if (status == CTL_DONE && (form->traits & COMMAND_MAY_BE_STALE))
        warn_without_quorum(ctl);
    if (status == CTL_NO_QUORUM && (form->traits & COMMAND_EXPLAINS_OUTAGE))
        return status_file_explain_outage(ctl);
    return status;
}

int dispatch_command(struct ctl *ctl, const struct command *form)
{
    ctl->command = form->name;
    ctl->origin = form->origin;
    if (form->path)
        ctl->near = ctl->args[form->action ? form->path : form->path - 1];
    int status = form->check ? form->check(ctl) : CTL_DONE;
    if (status == CTL_DONE && ctl->backup && (form->traits & COMMAND_VIEWS_BACKUP))
        return form->run(ctl);
    if (status == CTL_DONE)
        status = ctl_find_mount(ctl);
    return status == CTL_DONE ? run_on_mount(ctl, form) : status;
}
