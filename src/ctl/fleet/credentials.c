/* SPDX-License-Identifier: MIT */
/*
 * credentials.c - client add, list and remove, as reads and writes of .raft/clients.
 *
 * The key is generated here and printed once: no file of the mount gives it back.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/json.h"
#include "base/escape.h"
#include "ctl/fleet/connections.h"
#include "ctl/fleet/fleet.h"
#include "ctl/paths.h"
#include "ctl/streams.h"

enum { SECRET_BYTES = 32, KEY_BYTES = 2 * SECRET_BYTES + 1, NAME_BYTES = 63 };

int ctl_check_client(const struct ctl *ctl)
{
    char **args = ctl->args;
    bool adds = strcmp(args[0], "add") == 0;
    /* It becomes one word of the request; the daemon checks the rest. */
    if (!args[1][0] || strpbrk(args[1], " \t\r\n") || strlen(args[1]) > NAME_BYTES)
        return ctl_fail(CTL_USAGE, "a client's name has 1 to %d characters, and no spaces",
                        NAME_BYTES);
    if (adds && strcasecmp(args[3], "ro") != 0 && strcasecmp(args[3], "rw") != 0)
        return ctl_fail(CTL_USAGE, "'%s': give ro or rw", args[3]);
    return CTL_DONE;
}

static int send_request(int fd, const char *line, const char *what)
{
    char reason[FLEET_TEXT_BYTES];
    int status = fleet_request(fd, line, what, reason);
    return reason[0] ? ctl_fail(status, "%s: %s", what, reason) : status;
}

static bool new_key(char key[KEY_BYTES])
{
    uint8_t secret[SECRET_BYTES];
    if (getrandom(secret, sizeof(secret), 0) != sizeof(secret))
        return false;
    for (size_t i = 0; i < SECRET_BYTES; i++)
        snprintf(key + 2 * i, 3, "%02x", secret[i]);
    return true;
}

/* `key` may be NULL. */
static bool print_json(const char *name, const char *key)
{
    json_begin_object(NULL);
    json_add_string("name", name);
    if (key)
        json_add_string("key", key);
    json_end_object();
    return fflush(stdout) == 0;
}

/* A shell makes files that everybody may read; a key file must not be one. */
static bool print_key(const struct ctl *ctl, const char *name, const char *key)
{
    struct stat st;
    if (fstat(STDOUT_FILENO, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & S_IRWXO) &&
        fchmod(STDOUT_FILENO, st.st_mode & 07777 & ~S_IRWXO) < 0)
        fprintf(stderr, "raftfsctl: chmod 600 the key file before it is used\n");
    if (ctl->json)
        return print_json(name, key);
    return dprintf(STDOUT_FILENO, "# raftfs client %s\n%s\n", name, key) > 0;
}

static int add(const struct ctl *ctl, int fd, const char *what)
{
    struct volume_dir dir;
    char key[KEY_BYTES], line[FLEET_TEXT_BYTES];
    const char *name = ctl->args[1];
    if (!new_key(key))
        return ctl_fail(CTL_FAILED, "%s: no random key: %s", what, strerror(errno));
    int status = volume_dir_find(ctl, ctl->args[2], false, what, &dir);
    if (status != CTL_DONE)
        return status;
    snprintf(line, sizeof(line), "add %s %" PRIu64 " %s %s", name, dir.ino, ctl->args[3], key);
    streams_survive_failure();
    status = send_request(fd, line, what);
    if (status == CTL_DONE && !print_key(ctl, name, key))
        return ctl_fail(CTL_FAILED, "%s: its key cannot be written: %s; remove it and add it again",
                        what, strerror(errno));
    if (status == CTL_DONE)
        volume_warn_if_unbuffered(ctl, &dir);
    return status;
}

static void print_row(const struct ctl *ctl, char *line)
{
    char *name = strsep(&line, " "), *volume = strsep(&line, " "), *access = strsep(&line, " ");
    if (!access)
        return;
    escape_decode_string(volume);
    if (!ctl->json) {
        printf("%-20s %-6s %s\n", name, access, paths_shown(volume));
        connections_print(ctl, name);
        return;
    }
    json_begin_object(NULL);
    json_add_string("name", name);
    json_add_bytes("volume", volume, strlen(volume));
    json_add_string("access", access);
    connections_print(ctl, name);
    json_end_object();
}

static int list(const struct ctl *ctl)
{
    int status = connections_load(ctl);
    if (status == CTL_DONE)
        status = fleet_list(ctl, FLEET_CLIENTS, "NAME                 ACCESS VOLUME", print_row);
    if (status == CTL_DONE)
        connections_warn();
    return status;
}

int ctl_client(const struct ctl *ctl)
{
    char what[FLEET_TEXT_BYTES], line[FLEET_TEXT_BYTES];
    if (!ctl->args[0] || !ctl->args[1])
        return list(ctl);
    snprintf(what, sizeof(what), "%s client %s", ctl->args[0], ctl->args[1]);
    int fd, status = fleet_open(ctl, FLEET_CLIENTS, O_RDWR, what, &fd);
    if (status != CTL_DONE)
        return status;
    snprintf(line, sizeof(line), "remove %s", ctl->args[1]);
    status = ctl->args[2] ? add(ctl, fd, what) : send_request(fd, line, what);
    if (status == CTL_DONE && ctl->json && !ctl->args[2])
        print_json(ctl->args[1], NULL);
    close(fd);
    return status;
}
