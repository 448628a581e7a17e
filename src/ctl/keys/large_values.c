/* SPDX-License-Identifier: MIT */
#include "ctl/keys/large_values.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text.h"
#include "ctl/ctl.h"

enum { MIB = 1024 * 1024 };

static const char *add_file(struct large_values *v, int fd, char *revision)
{
    static char piece[MIB];
    struct stat st;
    if (fstat(fd, &st) < 0)
        return strerror(errno);
    if (!S_ISREG(st.st_mode))
        return S_ISDIR(st.st_mode) ? strerror(EISDIR) : "not a regular file";
    ssize_t got = fgetxattr(fd, "user.raftfs.revision", revision, LARGE_VALUES_REVISION_BYTES - 1);
    if (got < 0)
        return strerror(errno);
    revision[got] = '\0';
    text_append(&v->lines, " %s ", revision);
    while ((got = read(fd, piece, sizeof(piece))) > 0) {
        v->value_bytes += (size_t)got;
        if (v->value_bytes > LARGE_VALUES_BYTES)
            return "the values exceed 64 MiB; read them as files";
        escape_append(&v->lines, piece, (size_t)got);
    }
    return got < 0 ? strerror(errno) : NULL;
}

int large_values_read(struct large_values *v, const struct ctl *ctl, const char *key,
                      char revision[LARGE_VALUES_REVISION_BYTES])
{
    char path[2 * CTL_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", ctl->mount, key);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
    if (fd < 0 && errno != ENOENT && errno != ENOTDIR)
        return ctl_fail(errno == ETIMEDOUT ? CTL_NO_QUORUM : CTL_FAILED, "get: %s: %s", key,
                        errno == ELOOP ? "symbolic links are not followed" : strerror(errno));
    revision[0] = '\0';
    text_append(&v->lines, fd < 0 ? "absent " : "value ");
    escape_append(&v->lines, key, strlen(key));
    const char *why = fd < 0 ? NULL : add_file(v, fd, revision);
    text_append(&v->lines, "\n");
    if (fd >= 0)
        close(fd);
    return why ? ctl_fail(CTL_FAILED, "get: %s: %s", key, why) : CTL_DONE;
}

void large_values_add_to(const struct large_values *v, struct txn_reply *reply)
{
    array_append(&reply->text, v->lines.data, v->lines.bytes);
    array_append(&reply->text, "", 1);
    reply->text.bytes--;
}

int large_values_give_up(void)
{
    return ctl_fail(CTL_FAILED, "get: the values exceed 1 MiB, and changed during each of %d reads",
                    LARGE_VALUES_ATTEMPTS);
}
