/* SPDX-License-Identifier: MIT */
/*
 * session_denial.c - says why this server may not create a session, and what cures that.
 *
 * The sessions' directory is either not set up yet, or was set up for another user ID, as when the
 * server's user has different IDs on two machines. A command is advised only where it changes
 * something. The one that takes the directory from another ID comes with its condition.
 */
#include <stdio.h>
#include <unistd.h>

#include "http/consul/session.h"
#include "http/mount.h"

#define DENIED \
    "Permission denied: the user that runs raftfs-http may not write the sessions' directory"

/* Quoted for a shell; for array_free(). */
static struct array quoted_directory(void)
{
    struct array quoted = {0};
    char path[2 * PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", mount_point(), scope_sessions());
    array_append(&quoted, "'", 1);
    for (const char *next = path; *next; next++)
        array_append(&quoted, *next == '\'' ? "'\"'\"'" : next, *next == '\'' ? 5 : 1);
    array_append(&quoted, "'", 2);
    return quoted;
}

/* Mode 0: it is absent. False: this user cannot look it up. */
static bool look_up(const char *path, uint32_t *mode, uint32_t *uid)
{
    struct readout *readout = readout_new(false);
    readout_add_file(readout, path, READOUT_NAMES);
    struct reply refusal = readout_run(&readout);
    bool found = !refusal.status;
    if (found) {
        *mode = readout->sections->items->mode;
        *uid = readout->sections->items->uid;
    }
    reply_free(&refusal);
    readout_free(readout);
    return found;
}

static struct reply explain(const char *quoted)
{
    char path[PATH_BYTES];
    uint32_t own = geteuid(), mode = 0, owner = 0, identity_mode = 0, identity_owner = 0;
    if (!look_up(scope_sessions(), &mode, &owner))
        return reply_line(403, DENIED ": give user ID %u access to the directories above %s", own,
                          quoted);
    bool is_unused =
        look_up(session_identity_path(path), &identity_mode, &identity_owner) && identity_mode == 0;
    if (!mode || (owner == 0 && is_unused))
        return reply_line(403, DENIED ". As root, run: install -d -o %u %s", own, quoted);
    if (owner == own && identity_mode)
        owner = identity_owner;
    if (owner == own)
        return reply_line(403, DENIED ", although it owns it: check the modes and ACLs in %s",
                          quoted);
    return reply_line(403,
                      DENIED ", which belongs to user ID %u. All servers must run with one ID, on "
                             "every machine, and this one has %u: see \"As a service\" in http.md. "
                             "Once no server has the ID %u, as root, run: chown -R %u %s",
                      owner, own, owner, own, quoted);
}

struct reply session_explain_denial(void)
{
    struct array quoted = quoted_directory();
    struct reply reply = explain(quoted.data);
    array_free(&quoted);
    return reply;
}
