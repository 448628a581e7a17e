/* SPDX-License-Identifier: MIT */
/* admin.c - admin requests: writes to special files, and the meaning of their errors. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "ctl/ctl.h"
#include "ctl/facts.h"
#include "ctl/json.h"

int ctl_refused(const char *name, const char *what, int error)
{
    switch (error) {
    case EACCES:
    case EPERM:
        return ctl_fail(CTL_FAILED, "%s: only root and the user who runs this node may do this",
                        what);
    case ETIMEDOUT:
        return ctl_fail(CTL_NO_QUORUM,
                        "%s: timed out, but may still take effect: see raftfsctl status", what);
    case EINVAL:
        if (strcmp(name, ".leader") == 0)
            return ctl_fail(CTL_FAILED, "%s: no voter has this name: see raftfsctl members", what);
        break;
    case ENOENT:
        if (strcmp(name, ".raft/scrub") == 0)
            return ctl_fail(CTL_FAILED, "%s: this node needs raftfs 0.2.0 or later; upgrade it",
                            what);
        break;
    case EROFS:
        if (strncmp(name, ".raft/members", strlen(".raft/members")) != 0)
            return ctl_fail(CTL_FAILED, "%s: the mount is read-only; use a writable one", what);
        break;
    case EINTR:
        return ctl_fail(CTL_FAILED, "%s: interrupted", what);
    }
    return ctl_fail(CTL_FAILED, "%s: %s", what, strerror(error));
}

int ctl_admin_request(const struct ctl *ctl, const char *name, const char *request,
                      const char *what)
{
    ctl_progress("%s …", what);
    int fd = ctl_open(ctl, name, O_WRONLY), error = 0;
    if (fd < 0 || write(fd, request, strlen(request)) < 0)
        error = errno;
    if (fd >= 0)
        close(fd);
    ctl_progress("%s", "");
    return error ? ctl_refused(name, what, error) : CTL_DONE;
}

int ctl_lead(const struct ctl *ctl)
{
    char what[300];
    snprintf(what, sizeof(what), "transfer leadership to %.255s", ctl->args[0]);
    int status = ctl_admin_request(ctl, ".leader", ctl->args[0], what);
    return status == CTL_DONE ? ctl_print_json_status(ctl) : status;
}

int ctl_take_snapshot(const struct ctl *ctl, struct facts *facts)
{
    int status = ctl_admin_request(ctl, ".raft/snapshot", "now", "take a snapshot");
    if (status != CTL_DONE)
        return status;
    int fd = ctl_open(ctl, ".raft/snapshot", O_RDONLY);
    if (fd < 0 || !facts_read(fd, facts))
        status = ctl_fail(CTL_FAILED, "%s/.raft/snapshot: %s", ctl->mount, strerror(errno));
    else if (!*facts_get(facts, "file"))
        status = ctl_fail(CTL_FAILED, "this node has no snapshot yet: see raftfsctl status");
    if (fd >= 0)
        close(fd);
    return status;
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
