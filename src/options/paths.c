/* SPDX-License-Identifier: MIT */
#include "options/paths.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "host/absolute.h"
#include "options/message.h"

static int default_data(char out[ABSOLUTE_BYTES], const char *name)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    if (geteuid() == 0)
        snprintf(out, ABSOLUTE_BYTES, "/var/lib/raftfs/%s", name);
    else if (state && *state == '/')
        snprintf(out, ABSOLUTE_BYTES, "%s/raftfs/%s", state, name);
    else if (home && *home == '/')
        snprintf(out, ABSOLUTE_BYTES, "%s/.local/state/raftfs/%s", home, name);
    else
        return options_fail(OPTIONS_USAGE,
                            "HOME is not set: give this node's data directory with -data");
    return OPTIONS_RUN;
}

int options_resolve_key(struct options *o)
{
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    char *out = o->text.key_path;
    int bytes;
    if (o->key_file)
        return OPTIONS_RUN;
    if (geteuid() == 0)
        bytes = snprintf(out, ABSOLUTE_BYTES, "/etc/raftfs/key");
    else if (config && *config == '/')
        bytes = snprintf(out, ABSOLUTE_BYTES, "%s/raftfs/key", config);
    else if (home && *home == '/')
        bytes = snprintf(out, ABSOLUTE_BYTES, "%s/.config/raftfs/key", home);
    else
        return options_fail(OPTIONS_USAGE,
                            "HOME is not set: give the cluster's key file with -key");
    if (bytes >= ABSOLUTE_BYTES)
        return options_fail(OPTIONS_FAILED,
                            "the path of the default key file is too long: give one with -key");
    o->key_file = out;
    return OPTIONS_RUN;
}

static int bad_path(const char *what, const char *path, int status)
{
    const char *advice =
        status == -ENOENT ? ": make it with mkdir -p"
        : status == -ENOTCONN
            ? ": it is inside a mount left by a dead daemon; run umount -l on that mount"
            : "";
    return options_fail(OPTIONS_FAILED, "%s %s: %s%s", what, path, strerror(-status), advice);
}

/* Neither systemd nor mount(8) expands a tilde, nor does a shell in -data=~/x. */
static int set_data(struct options *o, const char *data)
{
    int status = absolute_path(data, o->text.data_path);
    if (status < 0)
        return bad_path("-data", data, status);
    if (*data == '~' && access(o->text.data_path, F_OK) < 0)
        return options_fail(OPTIONS_FAILED,
                            "-data means '%s': nothing is expanded here: write the full path",
                            o->text.data_path);
    o->node.data_dir = o->text.data_path;
    return OPTIONS_RUN;
}

int options_resolve_data(struct options *o)
{
    char by_default[ABSOLUTE_BYTES] = "";
    const char *data = o->node.data_dir;
    if (!data) {
        int status = default_data(by_default, o->node.name);
        if (status != OPTIONS_RUN)
            return status;
        data = by_default;
    }
    if (*data == '\0')
        return options_fail(OPTIONS_USAGE, "-data must be a directory, not ''");
    return set_data(o, data);
}

/* What to run instead, if the word was meant as a command. A directory of that name is mounted. */
static const char *command_meant_by(const char *word)
{
    static const char *const commands[][2] = {
        {"help", "raftfs --help"},        {"version", "raftfs --version"},
        {"status", "raftfsctl status"},   {"health", "raftfsctl status"},
        {"members", "raftfsctl members"}, {"restart", "raftfsctl restart"}};
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++)
        if (strcmp(word, commands[i][0]) == 0 && access(word, F_OK) < 0 && errno == ENOENT)
            return commands[i][1];
    return NULL;
}

int options_resolve_mountpoint(struct options *o, const char *mountpoint)
{
    const char *command = command_meant_by(mountpoint);
    if (command)
        return options_fail(OPTIONS_FAILED,
                            "'%s' is neither a command nor a directory to mount on: run %s",
                            mountpoint, command);
    if (*mountpoint == '\0')
        return options_fail(OPTIONS_USAGE, "the mount point must be a directory, not ''");
    int status = absolute_path(mountpoint, o->text.mount_path);
    if (status < 0)
        return bad_path("the mount point", mountpoint, status);
    size_t n = strlen(o->text.mount_path);
    if (strncmp(o->text.data_path, o->text.mount_path, n) == 0 &&
        (o->text.data_path[n] == '/' || o->text.data_path[n] == '\0'))
        return options_fail(OPTIONS_FAILED,
                            "-data %s is inside the mount point %s, which would hide it: choose a "
                            "directory outside",
                            o->text.data_path, o->text.mount_path);
    o->node.mountpoint = o->text.mount_path;
    return OPTIONS_RUN;
}

int options_resolve_offline(struct options *o, bool has_mountpoint)
{
    const char *data = o->node.data_dir;
    if (!data || has_mountpoint || (o->recover && o->restore))
        return options_fail(OPTIONS_USAGE,
                            "use either --recover or --restore, with -data DIR and no mount "
                            "point: they mount nothing, so start the node afterwards");
    return set_data(o, data);
}
