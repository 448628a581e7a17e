/* SPDX-License-Identifier: MIT */
#include "ctl/paths.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/escape.h"
#include "base/utf8.h"
#include "ctl/question.h"

enum { SHOWN_BYTES = ESCAPE_BYTES * CTL_PATH_BYTES + 1 };

static struct array keys; /* pointers to those that were made; they live until the exit */

static const char *show(const char *path, char shown[SHOWN_BYTES])
{
    char *out = shown;
    for (size_t at = 0, bytes = strnlen(path, CTL_PATH_BYTES); at < bytes;) {
        uint32_t code;
        size_t length = utf8_decode(path + at, bytes - at, &code);
        if (length && utf8_is_printable(code)) {
            out = escape_encode(out, path + at, length);
            at += length;
        } else {
            out += snprintf(out, ESCAPE_BYTES + 1, "\\%03o", (unsigned char)path[at++]);
        }
    }
    *out = '\0';
    return path[0] ? shown : "/";
}

const char *paths_shown(const char *path)
{
    static char shown[SHOWN_BYTES];
    return show(path, shown);
}

bool paths_is_working_directory(const char *path)
{
    struct stat here, there;
    return stat(".", &here) == 0 && stat(path, &there) == 0 && here.st_dev == there.st_dev &&
           here.st_ino == there.st_ino;
}

bool paths_is_below(const char *inner, const char *outer)
{
    return strcmp(inner, outer) != 0 && (!*outer || mounts_is_beneath(inner, outer));
}

/* As an absolute path, also if -m is relative. */
static const char *show_in_mount(const struct ctl *ctl, const char *key, char shown[SHOWN_BYTES])
{
    char root[PATH_MAX], path[2 * CTL_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", realpath(ctl->mount, root) ? root : ctl->mount, key);
    return show(path, shown);
}

static int report_ambiguity(const struct ctl *ctl, const char *argument, enum path_use use,
                            const struct key_path *path)
{
    static char taken[SHOWN_BYTES], other[SHOWN_BYTES], text[4 * SHOWN_BYTES];
    snprintf(text, sizeof(text),
             "%s: %s means %s, not %s: keys are relative to the root of the mount", ctl->command,
             paths_shown(argument), show_in_mount(ctl, path->key, taken),
             show(path->shell_path, other));
    if (use == PATH_CHANGE)
        return question_confirm(ctl, "%s", text);
    question_warn(ctl, "%s", text);
    return CTL_DONE;
}

int paths_resolve(const struct ctl *ctl, const char *argument, enum path_use use,
                  struct key_path *out)
{
    static char first[SHOWN_BYTES], second[SHOWN_BYTES];
    key_path_resolve(ctl->mount, argument, ctl->origin, out);
    array_append(&keys, &out->key, sizeof(out->key));
    switch (out->reading) {
    case KEY_PLAIN:
    case KEY_ROOTED:
        break;
    case KEY_AS_SHELL:
        return ctl_fail(CTL_DONE, "%s: %s leads into the mount, so it means %s, the key %s",
                        ctl->command, paths_shown(argument), show(out->shell_path, first),
                        show(out->key, second));
    case KEY_AMBIGUOUS:
        return report_ambiguity(ctl, argument, use, out);
    case KEY_DOTTED:
        return ctl_fail(CTL_USAGE,
                        "%s: keys are relative to the root of the mount, not to the working "
                        "directory; did you mean %s?",
                        paths_shown(argument), show(out->key, first));
    case KEY_OTHER_MOUNT:
        return ctl_fail(CTL_USAGE, "%s is in the mount %s, not in %s; name keys of one mount",
                        paths_shown(argument), out->mount->dir, ctl->mount);
    case KEY_OUTSIDE:
        return ctl_fail(CTL_USAGE, "%s: %s is not in the raftfs at %s", ctl->command,
                        paths_shown(argument), ctl->mount);
    case KEY_UNKNOWN:
        return ctl_fail(CTL_USAGE, "%s: the working directory is unknown, or the path too long",
                        ctl->command);
    }
    return CTL_DONE;
}

int paths_to_key(const struct ctl *ctl, char **argument, enum path_use use)
{
    struct key_path path;
    int status = paths_resolve(ctl, *argument, use, &path);
    if (status == CTL_DONE)
        *argument = path.key;
    return status;
}

int paths_to_file(const struct ctl *ctl, const char *argument, enum path_use use,
                  char out[2 * CTL_PATH_BYTES])
{
    enum { BYTES = 2 * CTL_PATH_BYTES };
    struct key_path path;
    if (*argument == '/') {
        snprintf(out, BYTES, "%s", argument);
        return CTL_DONE;
    }
    int status = paths_resolve(ctl, argument, use, &path);
    if (status == CTL_DONE)
        snprintf(out, BYTES, "%s/%s", ctl->mount, path.key);
    return status;
}
