/* SPDX-License-Identifier: MIT */
#include "ctl/paths.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/escape.h"
#include "base/text.h"
#include "base/utf8.h"
#include "ctl/question.h"

static struct array keys; /* pointers to those that were made; they live until the exit */

static const char *show(const char *path, struct array *shown)
{
    struct array escaped = {0};
    escape_append(&escaped, path, strlen(path));
    array_append(&escaped, "", 1);
    ctl_printable(shown, path[0] ? escaped.data : "/");
    array_free(&escaped);
    return shown->data;
}

const char *paths_shown(const char *path)
{
    static struct array shown;
    return show(path, &shown);
}

const char *paths_quoted(const char *text)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_+=:,./@%";
    static struct array word;
    const char *quote = text[strspn(text, plain)] ? "'" : "";
    word.bytes = 0;
    text_append(&word, "%s", quote);
    for (size_t left = strlen(text), length; left; text += length, left -= length) {
        uint32_t code;
        length = utf8_decode(text, left, &code);
        if (*text == '\'') {
            text_append(&word, "'\\''");
        } else if (length && utf8_is_printable(code)) {
            array_append(&word, text, length);
        } else {
            text_append(&word, "'$'\\%03o''", (unsigned char)*text);
            length = 1;
        }
    }
    text_append(&word, "%s", quote);
    return word.data;
}

bool paths_is_working_directory(const char *path)
{
    struct stat here, there;
    return stat(".", &here) == 0 && stat(path, &there) == 0 && here.st_dev == there.st_dev &&
           here.st_ino == there.st_ino;
}

bool paths_lacks_top(const char *dir, const char *key)
{
    char path[2 * CTL_PATH_BYTES];
    key += strspn(key, "/");
    snprintf(path, sizeof(path), "%s/%.*s", dir, (int)strcspn(key, "/"), key);
    return access(path, F_OK) < 0 && errno == ENOENT;
}

bool paths_looks_local(const struct ctl *ctl, const char *argument, const struct key_path *path)
{
    if (path->reading == KEY_ROOTED && argument[1])
        return access(argument, F_OK) == 0 ||
               (!paths_lacks_top("", argument) && paths_lacks_top(ctl->mount, argument));
    return path->reading == KEY_PLAIN && key_path_starts_with_dot(argument) &&
           !paths_is_working_directory(ctl->mount);
}

bool paths_is_below(const char *inner, const char *outer)
{
    return strcmp(inner, outer) != 0 && (!*outer || mounts_is_beneath(inner, outer));
}

static int rank_of(char c)
{
    return c == '\0' ? 0 : c == '/' ? 1 : (unsigned char)c + 1;
}

int paths_compare(const char *a, const char *b)
{
    for (; *a && *a == *b; a++)
        b++;
    return rank_of(*a) - rank_of(*b);
}

/* As an absolute path, also if -m is relative. */
static const char *show_in_mount(const struct ctl *ctl, const char *key, struct array *shown)
{
    char root[PATH_MAX], path[2 * CTL_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", realpath(ctl->mount, root) ? root : ctl->mount, key);
    return show(path, shown);
}

static int report_ambiguity(const struct ctl *ctl, const char *argument, enum path_use use,
                            const struct key_path *path)
{
    static struct array taken, other, text;
    text.bytes = 0;
    text_append(&text, "%s: %s means %s, not %s: keys are relative to the root of the mount",
                ctl->command, paths_shown(argument), show_in_mount(ctl, path->key, &taken),
                show(path->shell_path, &other));
    if (use == PATH_CHANGE)
        return question_confirm(ctl, "%s. An absolute path needs no confirmation", text.data);
    question_warn(ctl, "%s", text.data);
    return CTL_DONE;
}

int paths_resolve(const struct ctl *ctl, const char *argument, enum path_use use,
                  struct key_path *out)
{
    static struct array first, second;
    key_path_resolve(ctl->mount, argument, ctl->origin, out);
    array_append(&keys, &out->key, sizeof(out->key));
    switch (out->reading) {
    case KEY_PLAIN:
    case KEY_ROOTED:
        break;
    case KEY_AS_SHELL:
        return ctl_fail(CTL_DONE, "%s: %s leads into the mount, so it means %s, the key %s",
                        ctl->command, paths_shown(argument), show(out->shell_path, &first),
                        show(out->key, &second));
    case KEY_AMBIGUOUS:
        return report_ambiguity(ctl, argument, use, out);
    case KEY_DOTTED:
        return ctl_fail(CTL_USAGE,
                        "%s: %s: keys are relative to the root of the mount, not to the working "
                        "directory; did you mean %s?",
                        ctl->command, paths_shown(argument), show(out->key, &first));
    case KEY_OTHER_MOUNT:
        return ctl_fail(CTL_USAGE, "%s: %s is in the mount %s, not in %s; name keys of one mount",
                        ctl->command, paths_shown(argument), out->mount->dir, ctl->mount);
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
