/* SPDX-License-Identifier: MIT */
/*
 * volume_move.c - volume move: renames a volume, or a directory above one, also if it has clients.
 *
 * rename(2) comes first. It checks the caller's rights and the new path, and gives EBUSY only if
 * they are good or that path is in another volume. Then the daemon is asked through .raft/volumes.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/json.h"
#include "base/escape.h"
#include "ctl/fleet/fleet.h"
#include "ctl/paths.h"

/* The old or the new path. */
struct side {
    struct volume_dir parent;
    const char *name;
    char path[CTL_PATH_BYTES + NAME_MAX + 1];
};

static int find_side(const struct ctl *ctl, char *argument, bool create, const char *what,
                     struct side *side)
{
    struct key_path path;
    int status = paths_resolve(ctl, argument, PATH_CHANGE, &path);
    if (status != CTL_DONE)
        return status;
    if (create && paths_looks_local(ctl, argument, &path))
        return ctl_fail(CTL_USAGE,
                        "%s: %s is not in the mount %s; give NEW_PATH as a path below the mount "
                        "point, or as a key without the leading / or ./",
                        what, paths_shown(argument), ctl->mount);
    argument = path.key;
    for (size_t end = strlen(argument); end > 0 && argument[end - 1] == '/';)
        argument[--end] = '\0';
    char *slash = strrchr(argument, '/');
    side->name = slash ? slash + 1 : argument;
    if (strspn(side->name, ".") == strlen(side->name) && strlen(side->name) <= 2)
        return ctl_fail(CTL_USAGE, "%s: give two paths below the mount point, without '..'", what);
    if (strlen(side->name) > NAME_MAX)
        return ctl_fail(CTL_FAILED, "%s: %s", what, strerror(ENAMETOOLONG));
    if (slash)
        *slash = '\0';
    status = volume_dir_walk(ctl, slash ? argument : (char[]){""}, create, what, &side->parent);
    snprintf(side->path, sizeof(side->path), "%s/%s", side->parent.path, side->name);
    return status;
}

static int check_directory(const char *path, const char *what)
{
    struct stat st;
    if (lstat(path, &st) < 0)
        return ctl_refused("", what, errno);
    return S_ISDIR(st.st_mode) ? CTL_DONE
                               : ctl_fail(CTL_FAILED, "%s: it is not a directory; use mv", what);
}

static void add_side(struct array *line, const struct side *side)
{
    text_append(line, " %" PRIu64 " ", side->parent.ino);
    escape_append(line, side->name, strlen(side->name));
}

static int request_move(int fd, const struct side *from, const struct side *to, const char *what)
{
    char reason[FLEET_TEXT_BYTES];
    struct array line = {};
    text_append(&line, "move");
    add_side(&line, from);
    add_side(&line, to);
    array_append(&line, "", 1);
    const int status = fleet_request(fd, line.data, what, reason);
    array_free(&line);
    return reason[0] ? ctl_fail(status, "%s: %s", what, reason) : status;
}

static int move(int fd, const struct side *from, const struct side *to, const char *what)
{
    if (renameat2(AT_FDCWD, from->path, AT_FDCWD, to->path, RENAME_NOREPLACE) == 0)
        return CTL_DONE;
    switch (errno) {
    case EBUSY:
        return request_move(fd, from, to, what);
    case EEXIST:
        return ctl_fail(CTL_FAILED, "%s: %s exists; give the whole new path, which must be free",
                        what, paths_shown(to->path));
    case EXDEV:
        return ctl_fail(CTL_FAILED, "%s: nothing is renamed into or out of a volume", what);
    case EINVAL:
        return ctl_fail(CTL_FAILED, "%s: a directory cannot move into itself", what);
    default:
        return ctl_refused("", what, errno);
    }
}

int ctl_volume_move(const struct ctl *ctl)
{
    char what[FLEET_TEXT_BYTES];
    struct side from = {}, to = {};
    snprintf(what, sizeof(what), "move volume %.400s", paths_shown(ctl->args[1]));
    int fd, status = fleet_open(ctl, FLEET_VOLUMES, O_RDWR, what, &fd);
    if (status != CTL_DONE)
        return status;
    status = find_side(ctl, ctl->args[1], false, what, &from);
    if (status == CTL_DONE)
        status = check_directory(from.path, what);
    if (status == CTL_DONE)
        status = find_side(ctl, ctl->args[2], true, what, &to);
    if (status == CTL_DONE)
        status = move(fd, &from, &to, what);
    close(fd);
    if (status != CTL_DONE && status != CTL_NO_QUORUM)
        volume_dir_remove_created(&to.parent);
    if (status == CTL_DONE && ctl->json) {
        const char *key = to.path + strlen(ctl->mount) + 1;
        json_begin_object(nullptr);
        json_add_bytes("path", key, strlen(key));
        json_end_object();
    }
    return status;
}
