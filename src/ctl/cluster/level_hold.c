/* SPDX-License-Identifier: MIT */
#include "ctl/cluster/level_hold.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/text.h"
#include "ctl/ctl.h"

enum { FILE_BYTES = 2 << 20, NO_HOLD = INT_MAX };

static bool load(const char *directory, const char *name, struct array *text)
{
    char path[2 * CTL_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", directory, name);
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    int status = text_read(text, fd, FILE_BYTES);
    close(fd);
    return status == 0;
}

/*
 * The lowest max_level outside comment lines. One in a wrong place or spelling counts too, as on a
 * wrapped line without its backslash: it is meant to hold, and --reread explains the mistake.
 */
static long find_hold(const struct array *text)
{
    long lowest = NO_HOLD;
    for (size_t i = 0; i < text->bytes; i++) {
        const char *at = text->data + i, *word = at;
        if (i == 0 || at[-1] == '\n')
            word += strspn(word, " \t");
        if ((i == 0 || at[-1] == '\n') && (*word == '#' || *word == ';')) {
            i += strcspn(at, "\n");
        } else if (strncasecmp(at, "max_level", 9) == 0 || strncasecmp(at, "max-level", 9) == 0) {
            long level = strtol(at + 9 + strspn(at + 9, "= \"'"), NULL, 10);
            lowest = level > 0 && level < lowest ? level : lowest;
        }
    }
    return lowest;
}

static long read_hold(const char *directory, const char *name)
{
    struct array text = {0};
    long level = load(directory, name, &text) ? find_hold(&text) : NO_HOLD;
    array_free(&text);
    return level;
}

/* Sets `path` to the conf file, and returns its hold. Without the right to look, it is the unit's.
 */
static long read_conf_hold(const char *node, const char *process, char path[CTL_PATH_BYTES])
{
    static const char variable[] = "RAFTFS_UNIT_CONF=";
    struct array environment = {0};
    char start[CTL_PATH_BYTES] = "";
    if (load(process, "environ", &environment)) {
        path[0] = '\0';
        for (size_t i = 0; i < environment.bytes; i += strlen(environment.data + i) + 1)
            if (strncmp(environment.data + i, variable, strlen(variable)) == 0)
                snprintf(path, CTL_PATH_BYTES, "%s", environment.data + i + strlen(variable));
        snprintf(start, sizeof(start), "%s/%s", process, path[0] == '/' ? "root" : "cwd");
    } else {
        snprintf(path, CTL_PATH_BYTES, "/etc/raftfs/%s.conf", node);
    }
    array_free(&environment);
    return path[0] ? read_hold(start, path) : NO_HOLD;
}

int level_hold_check(const char *node, const char *process)
{
    char path[CTL_PATH_BYTES];
    const long wanted = read_conf_hold(node, process, path);
    if (wanted >= read_hold(process, "cmdline"))
        return CTL_DONE;
    return ctl_fail(CTL_FAILED,
                    "%s was not restarted: max_level=%ld in %s is not in effect, so a new version "
                    "could raise the feature level for good. Run raftfsctl restart --reread",
                    node, wanted, path);
}
