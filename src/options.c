/* SPDX-License-Identifier: MIT */
#include "options.h"

#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/build.h"
#include "base/duration.h"
#include "base/size.h"
#include "base/spelling.h"
#include "host/absolute.h"
#include "raft/net/net.h"

enum {
    DEFAULT_TIMEOUT_S = 5,
    MOST_SECONDS = 3600,
    DEFAULT_LOCK_LEASE_S = 10,
    LEAST_LOCK_LEASE_S = 3, /* or an election could end it */
    DEFAULT_SNAPSHOT_ENTRIES = 10000,
    DEFAULT_SCRUB_S = 24 * 3600,
    LEAST_REMOVE_AFTER_S = 5, /* a node that joins needs time to answer */
    MOST_REMOVE_AFTER_S = 366 * 24 * 3600,
    MOST_SCRUB_S = 366 * 24 * 3600,
    DEFAULT_HISTORY_BYTES = 64 << 20,
    LEAST_HISTORY_BYTES = 1 << 20,
    PATH_BYTES = ABSOLUTE_BYTES,
    FUSE_OPTIONS_BYTES = 4096,
    JOIN_BYTES = 2 * RAFT_MAX_MEMBERS * RAFT_ADDRESS_BYTES,
};

static char fuse_options[FUSE_OPTIONS_BYTES];
static char join_list[JOIN_BYTES];
static char connect_list[JOIN_BYTES];
static char data_path[PATH_BYTES];
static char mount_path[PATH_BYTES];
static char key_path[PATH_BYTES];

__attribute__((format(printf, 2, 3))) static int fail(int status, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fprintf(stderr, "raftfs: ");
    vfprintf(stderr, format, args);
    fprintf(stderr, "%s\n", status == OPTIONS_USAGE ? " (see raftfs --help)" : "");
    va_end(args);
    return status;
}

/* Answers --help or its like. */
__attribute__((format(printf, 1, 2))) static int print(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    bool printed = vprintf(format, args) >= 0 && fflush(stdout) == 0;
    va_end(args);
    return printed ? OPTIONS_DONE : fail(OPTIONS_FAILED, "standard output: %s", strerror(errno));
}

/* ---- Keys ---- */

/* Only made absolute: each time it is read, symlinks on the way may lead elsewhere. */
static int set_key_file(struct options *o, const char *path)
{
    char here[PATH_MAX] = "";
    if (*path == '\0')
        return fail(OPTIONS_USAGE, "-key '': give the key file");
    if (*path != '/' && !getcwd(here, sizeof(here)))
        return fail(OPTIONS_FAILED, "-key %s: %s", path, strerror(errno));
    if (snprintf(key_path, sizeof(key_path), "%s%s%s", here, *here ? "/" : "", path) >= PATH_BYTES)
        return fail(OPTIONS_FAILED, "-key %s: %s", path, strerror(ENAMETOOLONG));
    o->key_file = key_path;
    return OPTIONS_RUN;
}

/* A shell makes files that everybody may read; a key file must not be one. */
static void keep_from_others(int fd)
{
    struct stat st;
    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_mode & S_IRWXO &&
        fchmod(fd, st.st_mode & 07777 & ~S_IRWXO) < 0)
        fprintf(stderr, "raftfs: chmod 600 the file before it is used\n");
}

static int print_new_key(void)
{
    char text[KEY_TEXT_BYTES];
    keep_from_others(STDOUT_FILENO);
    int status = key_new(text);
    if (status < 0)
        return fail(OPTIONS_FAILED, "cannot generate a key: %s", strerror(-status));
    return print("%s\n", text);
}

/* ---- -o ---- */

static int set_seconds(uint32_t *out_ms, const char *option, const char *value, double least)
{
    double seconds;
    if (!duration_parse_option(value, &seconds) || !(seconds >= least && seconds <= MOST_SECONDS))
        return fail(OPTIONS_USAGE,
                    "-o %s=%s: give seconds from %g to %d, or a duration such as 1m30s", option,
                    value, least, MOST_SECONDS);
    *out_ms = (uint32_t)(seconds * 1000);
    return OPTIONS_RUN;
}

static int set_snapshot(struct options *o, const char *value)
{
    char *end;
    errno = 0;
    unsigned long long entries = strtoull(value, &end, 10);
    if (!isdigit((unsigned char)*value) || *end != '\0' || errno)
        return fail(OPTIONS_USAGE, "-o snapshot=%s: give a number of changes, such as 10000",
                    value);
    o->node.snapshot_entries = entries;
    return OPTIONS_RUN;
}

static int set_voters(struct options *o, const char *value)
{
    if (value[0] < '1' || value[0] > '0' + RAFT_MAX_VOTERS || value[1] != '\0')
        return fail(OPTIONS_USAGE, "-o voters=%s: give a number from 1 to %d, such as 3 or 5",
                    value, RAFT_MAX_VOTERS);
    o->node.voter_limit = (uint8_t)(value[0] - '0');
    return OPTIONS_RUN;
}

static int set_remove_after(struct options *o, const char *value)
{
    double seconds = 0;
    if (strcmp(value, "off") != 0 &&
        (!duration_parse_option(value, &seconds) ||
         !(seconds >= LEAST_REMOVE_AFTER_S && seconds <= MOST_REMOVE_AFTER_S)))
        return fail(
            OPTIONS_USAGE,
            "-o remove_after=%s: give a duration from %ds to a year, such as 1h or 3d; or off",
            value, LEAST_REMOVE_AFTER_S);
    o->node.sets_remove_after = true;
    o->node.remove_after_s = (uint32_t)seconds;
    return OPTIONS_RUN;
}

static int set_bootstrap_expect(struct options *o, const char *value)
{
    char *end;
    unsigned long count = strtoul(value, &end, 10);
    if (value[0] < '1' || value[0] > '9' || *end || count > RAFT_MAX_MEMBERS)
        return fail(OPTIONS_USAGE,
                    "-bootstrap-expect %s: give the number of the first nodes, from 1 to %d", value,
                    RAFT_MAX_MEMBERS);
    o->node.bootstrap = true;
    o->node.bootstrap_expect = (uint8_t)count;
    return OPTIONS_RUN;
}

static int set_scrub(struct options *o, const char *value)
{
    double seconds = 0;
    if (strcmp(value, "off") != 0 && (!duration_parse_option(value, &seconds) ||
                                      !(seconds == 0 || (seconds >= 1 && seconds <= MOST_SCRUB_S))))
        return fail(OPTIONS_USAGE,
                    "-o scrub=%s: give a duration from 1s to a year, such as 12h or 7d; or off",
                    value);
    o->node.scrub_interval_ms = (uint64_t)(seconds * 1000);
    return OPTIONS_RUN;
}

static int set_history(struct options *o, const char *value)
{
    bool off = strcasecmp(value, "off") == 0 || strcmp(value, "0") == 0;
    o->node.history_bytes = off ? 0 : size_parse(value, (uint64_t)1 << 40);
    if (!off && o->node.history_bytes < LEAST_HISTORY_BYTES)
        return fail(OPTIONS_USAGE, "-o history=%s: give a size from 1M to 1T, such as 256M; or off",
                    value);
    return OPTIONS_RUN;
}

static int set_retention(struct options *o, const char *value)
{
    if (!retention_parse(&o->node.retention, value))
        return fail(OPTIONS_USAGE,
                    "-o keep=%s: give the number of hourly, daily and weekly snapshots to keep, "
                    "such as 24h+7d+4w; at most %d in total",
                    value, RETENTION_MAX_PERIODS);
    return OPTIONS_RUN;
}

static int set_choice(bool *out, const char *option, const char *value, const char *no,
                      const char *yes)
{
    *out = strcmp(value, yes) == 0;
    if (!*out && strcmp(value, no) != 0)
        return fail(OPTIONS_USAGE, "-o %s=%s: give %s or %s", option, value, no, yes);
    return OPTIONS_RUN;
}

static int set_consistency(struct options *o, const char *value)
{
    for (enum consistency c = CONSISTENCY_LINEARIZABLE; c <= CONSISTENCY_LOCAL; c++) {
        o->node.consistency = c;
        if (strcmp(value, consistency_name(c)) == 0)
            return OPTIONS_RUN;
    }
    return fail(OPTIONS_USAGE, "-o consistency=%s: give linearizable, fallback or local", value);
}

static int pass_to_fuse(const char *option)
{
    size_t used = strlen(fuse_options);
    int n =
        snprintf(fuse_options + used, sizeof(fuse_options) - used, "%s%s", used ? "," : "", option);
    if ((size_t)n >= sizeof(fuse_options) - used)
        return fail(OPTIONS_USAGE, "-o: too many mount options");
    return OPTIONS_RUN;
}

/* What mount(8) and systemd understand of a line in fstab, and may pass on. */
static bool is_for_others(const char *option)
{
    static const char *const words[] = {"auto", "noauto", "defaults", "_netdev", "nofail",
                                        "user", "users",  "nouser",   "owner",   "group"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
        if (strcmp(option, words[i]) == 0)
            return true;
    return strncmp(option, "x-", 2) == 0 || strncmp(option, "comment=", 8) == 0;
}

/* Generic options of mount(8) that libfuse rejects. Reading never updates an access time here. */
static bool is_about_atime(const char *option)
{
    static const char *const words[] = {"relatime", "strictatime", "diratime", "lazytime"};
    const char *word = strncmp(option, "no", 2) == 0 ? option + 2 : option;
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
        if (strcmp(word, words[i]) == 0)
            return true;
    return false;
}

static int named_option(struct options *o, char *option);

static int mount_option(struct options *o, char *option)
{
    static const char *const of_members[] = {"lock_lease=", "snapshot=",    "scrub=",   "keep=",
                                             "history=",    "lease=",       "nonvoter", "bootstrap",
                                             "voters=",     "remove_after="};
    bool unused;
    for (size_t i = 0; i < sizeof(of_members) / sizeof(of_members[0]); i++)
        if (strncmp(option, of_members[i], strlen(of_members[i])) == 0)
            o->member_option = of_members[i];
    if (strncmp(option, "timeout=", 8) == 0)
        return set_seconds(&o->node.timeout_ms, "timeout", option + 8, 0.1);
    if (strncmp(option, "lock_lease=", 11) == 0)
        return set_seconds(&o->node.lock_lease_ms, "lock_lease", option + 11, LEAST_LOCK_LEASE_S);
    if (strncmp(option, "snapshot=", 9) == 0)
        return set_snapshot(o, option + 9);
    if (strncmp(option, "voters=", 7) == 0)
        return set_voters(o, option + 7);
    if (strncmp(option, "remove_after=", 13) == 0)
        return set_remove_after(o, option + 13);
    if (strncmp(option, "scrub=", 6) == 0)
        return set_scrub(o, option + 6);
    if (strncmp(option, "history=", 8) == 0)
        return set_history(o, option + 8);
    if (strncmp(option, "keep=", 5) == 0)
        return set_retention(o, option + 5);
    if (strncmp(option, "consistency=", 12) == 0)
        return set_consistency(o, option + 12);
    if (strncmp(option, "lease=", 6) == 0)
        return set_choice(&o->node.no_lease, "lease", option + 6, "on", "off");
    if (strncmp(option, "spin=", 5) == 0)
        return set_choice(&unused, "spin", option + 5, "on", "off"); /* of earlier releases */
    if (strncmp(option, "special=", 8) == 0)
        return set_choice(&o->node.special_hidden, "special", option + 8, "visible", "hidden");
    if (strncmp(option, "protect=", 8) == 0)
        return set_choice(&o->protect, "protect", option + 8, "off", "on");
    if (strncmp(option, "log=", 4) == 0)
        return set_choice(&o->debug_log, "log", option + 4, "info", "debug");
    if (strcmp(option, "nonvoter") == 0) {
        o->node.nonvoter = true;
        return OPTIONS_RUN;
    }
    if (strncmp(option, "bootstrap_expect=", 17) == 0)
        return set_bootstrap_expect(o, option + 17);
    if (strcmp(option, "bootstrap") == 0) {
        o->node.bootstrap = true;
        return OPTIONS_RUN;
    }
    if (is_for_others(option) || is_about_atime(option))
        return OPTIONS_RUN;
    return named_option(o, option);
}

/* Behind -o a comma ends the option, so the list that -join takes falls apart in join=A,B. */
static int reject_split_list(const char *previous, const char *option)
{
    bool is_list = strncmp(previous, "join=", 5) == 0 || strncmp(previous, "connect=", 8) == 0;
    if (!is_list || strchr(option, '=') || !raft_net_is_address(option, strlen(option)))
        return OPTIONS_RUN;
    return fail(OPTIONS_USAGE, "-o %s,%s: a comma ends an option here, so write %s,%.*s=%s",
                previous, option, previous, (int)strcspn(previous, "="), previous, option);
}

static int mount_options(struct options *o, char *list)
{
    int status = OPTIONS_RUN;
    const char *previous = "";
    for (char *save, *option = strtok_r(list, ",", &save); option && status == OPTIONS_RUN;
         previous = option, option = strtok_r(NULL, ",", &save)) {
        status = reject_split_list(previous, option);
        if (status == OPTIONS_RUN)
            status = mount_option(o, option);
    }
    return status;
}

/* ---- Names and addresses ---- */

static int set_name(struct options *o, const char *name)
{
    if (!raft_net_is_name(name))
        return fail(OPTIONS_USAGE,
                    "-id '%s': a name has 1 to %d letters, digits, '.', '_' or '-', and does not "
                    "begin with '.'",
                    name, RAFT_NAME_BYTES - 1);
    snprintf(o->node.name, sizeof(o->node.name), "%s", name);
    return OPTIONS_RUN;
}

static int reject_url(const char *option, const char *value)
{
    return fail(OPTIONS_USAGE, "%s '%s': give HOST:PORT, not a URL; nodes do not speak HTTP",
                option, value);
}

static int set_address(char out[RAFT_ADDRESS_BYTES], const char *option, const char *address)
{
    if (strstr(address, "://"))
        return reject_url(option, address);
    if (!raft_net_is_address(address, strlen(address)))
        return fail(OPTIONS_USAGE, "%s '%s': give HOST:PORT, such as 127.0.0.1:8001", option,
                    address);
    snprintf(out, RAFT_ADDRESS_BYTES, "%s", address);
    return OPTIONS_RUN;
}

/* Where others reach this node, if that was not said. */
static int complete_address(struct options *o)
{
    char usable[RAFT_ADDRESS_BYTES];
    const char *given = o->node.advertise[0] ? o->node.advertise : o->node.address;
    raft_net_advertised(given, usable);
    if (o->node.advertise[0] && strcmp(usable, given) != 0)
        return fail(OPTIONS_USAGE,
                    "-advertise %s: peers cannot connect to a wildcard address; give an address of "
                    "this host, such as %s",
                    given, usable);
    memcpy(o->node.advertise, usable, sizeof(usable));
    return OPTIONS_RUN;
}

/* Adds to what was given before; blanks around an address do not matter. */
static int add_addresses(char list[JOIN_BYTES], const char *option, const char *addresses)
{
    size_t used = strlen(list);
    if (strstr(addresses, "://"))
        return reject_url(option, addresses);
    for (const char *at = addresses; at; at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL) {
        size_t skip = strspn(at, " \t"), bytes = strcspn(at + skip, ", \t");
        size_t rest = strspn(at + skip + bytes, " \t");
        char after = at[skip + bytes + rest];
        if ((after != '\0' && after != ',') || !raft_net_is_address(at + skip, bytes))
            return fail(OPTIONS_USAGE,
                        "%s '%s': give HOST:PORT of a member, or several separated by commas",
                        option, addresses);
        if (used + bytes + 2 > JOIN_BYTES)
            return fail(OPTIONS_USAGE, "%s: too many addresses", option);
        used += (size_t)sprintf(list + used, "%s%.*s", used ? "," : "", (int)bytes, at + skip);
    }
    return OPTIONS_RUN;
}

/* Other programs' lists have these between addresses, or after a name. No host name has them. */
#define LIST_SEPARATORS ";|"
#define NOT_IN_HOST     LIST_SEPARATORS "=\"'"

static void append_text(char *out, size_t out_bytes, const char *text, size_t bytes)
{
    size_t used = strlen(out);
    snprintf(out + used, out_bytes - used, "%.*s", (int)bytes, text);
}

/* With commas, and without names or quotes. */
static void append_corrected_list(char *out, size_t out_bytes, const char *list)
{
    const char *comma = "";
    for (const char *at = list; *at; at += *at != '\0') {
        size_t bytes = strcspn(at, "," NOT_IN_HOST);
        if (bytes > 0 && at[bytes] != '=') {
            append_text(out, out_bytes, comma, strlen(comma));
            append_text(out, out_bytes, at, bytes);
            comma = ",";
        }
        at += bytes;
    }
}

enum options_list options_judge_list(const struct options *o, char why[NODE_WHY_BYTES])
{
    const char *option = o->node.connect ? "-connect" : "-join";
    const char *list = o->node.connect ? o->node.connect : o->node.join;
    if (!list || !strpbrk(list, NOT_IN_HOST))
        return OPTIONS_LIST_GOOD;
    snprintf(why, NODE_WHY_BYTES,
             "%s '%.400s': give only HOST:PORT of each member, separated by commas: write %s ",
             option, list, option);
    append_corrected_list(why, NODE_WHY_BYTES, list);
    for (const char *at = list; *at; at += *at != '\0') {
        if (strcspn(at, ",") <= strcspn(at, NOT_IN_HOST))
            return OPTIONS_LIST_PARTLY_USABLE;
        at += strcspn(at, ",");
    }
    return OPTIONS_LIST_UNUSABLE;
}

static int check_bootstrap(const struct node_options *n)
{
    unsigned count = 0;
    for (const char *at = n->join; at; at = strchr(at + 1, ','))
        count++;
    if (n->bootstrap && (count == 0 || count > RAFT_MAX_MEMBERS))
        return fail(OPTIONS_USAGE,
                    "-bootstrap%s needs -join with the addresses of the first nodes, at most %d: "
                    "give every node the same list",
                    n->bootstrap_expect ? "-expect" : "", RAFT_MAX_MEMBERS);
    return OPTIONS_RUN;
}

/* ---- Clients ---- */

static int check_client_options(const struct options *o)
{
    const struct node_options *n = &o->node;
    if (n->connect && o->member_option)
        return fail(OPTIONS_USAGE, "-connect makes a client, and the option %.*s is for members",
                    (int)strcspn(o->member_option, "="), o->member_option);
    if (n->connect && !o->key_file)
        return fail(OPTIONS_USAGE, "-connect needs -key FILE: make that file on a member, with "
                                   "raftfsctl client add NAME VOLUME ro");
    if (n->client_address[0] && !o->key_file)
        return fail(OPTIONS_USAGE, "-client-addr needs -key: without it, a client could join as a "
                                   "member and read everything");
    if (strcmp(n->client_address, n->address) == 0)
        return fail(OPTIONS_USAGE, "-client-addr and -addr are both %s: give clients another port",
                    n->address);
    return OPTIONS_RUN;
}

/* ---- Paths: absolute, because the daemon's working directory is the root ---- */

static int default_data(char out[PATH_BYTES], const char *name)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    if (geteuid() == 0)
        snprintf(out, PATH_BYTES, "/var/lib/raftfs/%s", name);
    else if (state && *state == '/')
        snprintf(out, PATH_BYTES, "%s/raftfs/%s", state, name);
    else if (home && *home == '/')
        snprintf(out, PATH_BYTES, "%s/.local/state/raftfs/%s", home, name);
    else
        return fail(OPTIONS_USAGE, "HOME is not set: give this node's data directory with -data");
    return OPTIONS_RUN;
}

static int bad_path(const char *what, const char *path, int status)
{
    const char *advice =
        status == -ENOENT ? ": make it with mkdir -p"
        : status == -ENOTCONN
            ? ": it is inside a mount left by a dead daemon; run umount -l on that mount"
            : "";
    return fail(OPTIONS_FAILED, "%s %s: %s%s", what, path, strerror(-status), advice);
}

static int set_data(struct options *o)
{
    char by_default[PATH_BYTES];
    const char *data = o->node.data_dir;
    if (!data) {
        int status = default_data(by_default, o->node.name);
        if (status != OPTIONS_RUN)
            return status;
        data = by_default;
    }
    if (*data == '\0')
        return fail(OPTIONS_USAGE, "-data must be a directory, not ''");
    int status = absolute_path(data, data_path);
    if (status < 0)
        return bad_path("-data", data, status);
    o->node.data_dir = data_path;
    return OPTIONS_RUN;
}

/* After set_data(). */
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

static int set_mountpoint(struct options *o, const char *mountpoint)
{
    const char *command = command_meant_by(mountpoint);
    if (command)
        return fail(OPTIONS_FAILED, "'%s' is neither a command nor a directory to mount on: run %s",
                    mountpoint, command);
    if (*mountpoint == '\0')
        return fail(OPTIONS_USAGE, "the mount point must be a directory, not ''");
    int status = absolute_path(mountpoint, mount_path);
    if (status < 0)
        return bad_path("the mount point", mountpoint, status);
    size_t n = strlen(mount_path);
    if (strncmp(data_path, mount_path, n) == 0 && (data_path[n] == '/' || data_path[n] == '\0'))
        return fail(OPTIONS_FAILED,
                    "-data %s is inside the mount point %s, which would hide it: choose a "
                    "directory outside",
                    data_path, mount_path);
    o->node.mountpoint = mount_path;
    return OPTIONS_RUN;
}

/* ---- The command line ---- */

enum {
    OPTION_ID = 256,
    OPTION_ADDR,
    OPTION_ADVERTISE,
    OPTION_JOIN,
    OPTION_BOOTSTRAP,
    OPTION_BOOTSTRAP_EXPECT,
    OPTION_CLIENT_ADDR,
    OPTION_CONNECT,
    OPTION_DATA,
    OPTION_KEY,
    OPTION_NEW_KEY,
    OPTION_NONVOTER,
    OPTION_NOMOUNT,
    OPTION_RECOVER,
    OPTION_FORCE,
    OPTION_CUT_LOG,
    OPTION_RESTORE,
    OPTION_CHECK_BACKUP,
    OPTION_HELP,
    OPTION_VERSION
};

static const struct option long_options[] = {
    {"id", required_argument, NULL, OPTION_ID},
    {"addr", required_argument, NULL, OPTION_ADDR},
    {"advertise", required_argument, NULL, OPTION_ADVERTISE},
    {"join", required_argument, NULL, OPTION_JOIN},
    {"bootstrap", no_argument, NULL, OPTION_BOOTSTRAP},
    {"bootstrap-expect", required_argument, NULL, OPTION_BOOTSTRAP_EXPECT},
    {"client-addr", required_argument, NULL, OPTION_CLIENT_ADDR},
    {"connect", required_argument, NULL, OPTION_CONNECT},
    {"data", required_argument, NULL, OPTION_DATA},
    {"key", required_argument, NULL, OPTION_KEY},
    {"new-key", no_argument, NULL, OPTION_NEW_KEY},
    {"nonvoter", no_argument, NULL, OPTION_NONVOTER},
    {"nomount", no_argument, NULL, OPTION_NOMOUNT},
    {"recover", no_argument, NULL, OPTION_RECOVER},
    {"force", no_argument, NULL, OPTION_FORCE},
    {"cut-log", no_argument, NULL, OPTION_CUT_LOG},
    {"restore", required_argument, NULL, OPTION_RESTORE},
    {"check-backup", required_argument, NULL, OPTION_CHECK_BACKUP},
    {"help", no_argument, NULL, OPTION_HELP},
    {"version", no_argument, NULL, OPTION_VERSION},
    {NULL, 0, NULL, 0},
};

static void note_member_option(struct options *o, int option)
{
    static const int of_members[] = {OPTION_ADDR,        OPTION_ADVERTISE, OPTION_JOIN,
                                     OPTION_CLIENT_ADDR, OPTION_NONVOTER,  OPTION_NOMOUNT,
                                     OPTION_RECOVER,     OPTION_RESTORE,   OPTION_BOOTSTRAP};
    for (size_t i = 0; i < sizeof(of_members) / sizeof(of_members[0]); i++)
        for (const struct option *at = long_options; option == of_members[i] && at->name; at++)
            if (at->val == option)
                o->member_option = at->name;
}

static int one_option(struct options *o, int option)
{
    note_member_option(o, option);
    switch (option) {
    case OPTION_ID:
        return set_name(o, optarg);
    case OPTION_ADDR:
        return set_address(o->node.address, "-addr", optarg);
    case OPTION_ADVERTISE:
        o->node.advertise_given = true;
        return set_address(o->node.advertise, "-advertise", optarg);
    case OPTION_JOIN:
        o->node.join = join_list;
        return add_addresses(join_list, "-join", optarg);
    case OPTION_BOOTSTRAP:
        o->node.bootstrap = true;
        return OPTIONS_RUN;
    case OPTION_BOOTSTRAP_EXPECT:
        return set_bootstrap_expect(o, optarg);
    case OPTION_CLIENT_ADDR:
        return set_address(o->node.client_address, "-client-addr", optarg);
    case OPTION_CONNECT:
        o->node.connect = connect_list;
        return add_addresses(connect_list, "-connect", optarg);
    case OPTION_DATA:
        o->node.data_dir = optarg;
        return OPTIONS_RUN;
    case OPTION_KEY:
        return set_key_file(o, optarg);
    case OPTION_NEW_KEY:
        return print_new_key();
    case OPTION_NONVOTER:
        o->node.nonvoter = true;
        return OPTIONS_RUN;
    case OPTION_NOMOUNT:
        o->no_mount = true;
        return OPTIONS_RUN;
    case OPTION_RECOVER:
        o->recover = true;
        return OPTIONS_RUN;
    case OPTION_FORCE:
        o->force = true;
        return OPTIONS_RUN;
    case OPTION_CUT_LOG:
        o->cut_log = true;
        return OPTIONS_RUN;
    case OPTION_RESTORE:
        o->restore = optarg;
        return OPTIONS_RUN;
    case OPTION_CHECK_BACKUP:
        if (o->check_backup) /* the status would be only that of the last */
            return fail(OPTIONS_USAGE, "--check-backup takes one file");
        o->check_backup = optarg;
        return OPTIONS_RUN;
    case 'f':
        o->foreground = true;
        return OPTIONS_RUN;
    case 'o':
        return mount_options(o, optarg);
    case OPTION_HELP:
        return print("%s", options_usage);
    case OPTION_VERSION:
        return print("raftfs %s\n", build_text);
    default:
        return fail(OPTIONS_USAGE, "%s: %s", optind > 0 ? "the command line" : "raftfs",
                    "an unknown option, or one without its value");
    }
}

/* ---- The same behind -o, as NAME=VALUE: fstab has no other place for them ---- */

static bool has_named_form(const struct option *option)
{
    return option->has_arg && option->val != OPTION_RESTORE && option->val != OPTION_CHECK_BACKUP;
}

static const struct option *find_long_option(const char *text)
{
    const struct option *at = long_options;
    size_t n = strcspn(text, "=");
    while (at->name && (strlen(at->name) != n || strncmp(at->name, text, n) != 0))
        at++;
    return text[n] && at->name && has_named_form(at) ? at : NULL;
}

static int named_option(struct options *o, char *option)
{
    const struct option *same = find_long_option(option);
    if (!same)
        return pass_to_fuse(option);
    optarg = strchr(option, '=') + 1; /* as getopt(3) leaves it */
    return one_option(o, same->val);
}

/* ---- What an unknown option may have meant ---- */

/* What other programs call the options here, and the two of FUSE that are in common use. */
static const char *equivalent_of(const char *name)
{
    static const char *const equivalents[][2] = {{"data-dir", "data"},
                                                 {"datadir", "data"},
                                                 {"dir", "data"},
                                                 {"name", "id"},
                                                 {"node", "id"},
                                                 {"node-id", "id"},
                                                 {"address", "addr"},
                                                 {"bind", "addr"},
                                                 {"listen", "addr"},
                                                 {"port", "addr"},
                                                 {"peers", "join"},
                                                 {"retry-join", "join"},
                                                 {"initial-cluster", "join"},
                                                 {"advertise-addr", "advertise"},
                                                 {"key-file", "key"},
                                                 {"keyfile", "key"},
                                                 {"verify", "check-backup"},
                                                 {"foreground", "-f"},
                                                 {"d", "-o log=debug"},
                                                 {"debug", "-o log=debug"},
                                                 {"verbose", "-o log=debug"},
                                                 {"allow-other", "-o allow_other"},
                                                 {"ro", "-o ro"},
                                                 {"read-only", "-o ro"}};
    for (size_t i = 0; i < sizeof(equivalents) / sizeof(equivalents[0]); i++)
        if (strcasecmp(name, equivalents[i][0]) == 0)
            return equivalents[i][1];
    return name;
}

/* The settings of -o are those with a line "  -o NAME=VALUE" in the help. NULL: none is near. */
static const char *nearest_setting(const char *name, const char *rival)
{
    enum { MOST = 32 };
    static const char start[] = "\n  -o ";
    char names[MOST][SPELLING_NAME_BYTES];
    const char *words[MOST + 1] = {rival}, *lines[MOST + 1] = {NULL};
    size_t count = 1;
    for (const char *at = options_usage; count <= MOST && (at = strstr(at, start));) {
        at += strlen(start);
        if (at[strcspn(at, "= ")] != '=')
            continue;
        spelling_option_name(at, names[count - 1]);
        words[count] = names[count - 1];
        lines[count++] = at;
    }
    const char *nearest = spelling_nearest(name, words, count);
    while (--count > 0 && words[count] != nearest)
        continue;
    return lines[count];
}

/* `value` is the word's own, the word after it, or NULL. False: nothing is near. */
static bool find_right_form(const char *word, const char *value, bool behind_o,
                            char form[OPTIONS_FORM_BYTES])
{
    char typed[SPELLING_NAME_BYTES];
    spelling_option_name(word, typed);
    const char *name = equivalent_of(typed);
    const struct option *option = spelling_nearest_option(name, long_options);
    const char *setting = nearest_setting(name, option ? option->name : "");
    if (*name == '-')
        snprintf(form, OPTIONS_FORM_BYTES, "%s", name);
    else if (setting && value)
        snprintf(form, OPTIONS_FORM_BYTES, "-o %.*s=%s", (int)strcspn(setting, "="), setting,
                 value);
    else if (setting)
        snprintf(form, OPTIONS_FORM_BYTES, "-o %.*s", (int)strcspn(setting, " \n"), setting);
    else if (option && behind_o && has_named_form(option))
        snprintf(form, OPTIONS_FORM_BYTES, "-o %s=%s", option->name, value ? value : "VALUE");
    else if (option && option->has_arg)
        snprintf(form, OPTIONS_FORM_BYTES, "-%s %s", option->name, value ? value : "VALUE");
    else if (option)
        snprintf(form, OPTIONS_FORM_BYTES, "-%s", option->name);
    return *name == '-' || setting || option;
}

/* `next` is the word after it, or NULL. */
static int refuse_option(const char *word, const char *next)
{
    char form[OPTIONS_FORM_BYTES];
    const char *equals = strchr(word, '=');
    const char *value = equals ? equals + 1 : next && *next != '-' ? next : NULL;
    if (find_right_form(word, value, false, form))
        return fail(OPTIONS_USAGE, "unknown option %s; did you mean %s?", word, form);
    return fail(OPTIONS_USAGE, "unknown option %s", word);
}

bool options_find_mount_form(const char *option, char form[OPTIONS_FORM_BYTES])
{
    const char *equals = strchr(option, '=');
    return find_right_form(option, equals ? equals + 1 : NULL, true, form);
}

/* ---- Parsing ---- */

/* Of --recover and --restore. Nothing is guessed: what is named wrong would be lost. */
static int set_offline(struct options *o, bool has_mountpoint)
{
    const char *data = o->node.data_dir;
    if (!data || has_mountpoint || (o->recover && o->restore))
        return fail(OPTIONS_USAGE, "use either --recover or --restore, with -data DIR and no mount "
                                   "point: they mount nothing, so start the node afterwards");
    int status = absolute_path(data, data_path);
    if (status < 0)
        return bad_path("-data", data, status);
    o->node.data_dir = data_path;
    return OPTIONS_RUN;
}

static int set_host_name(struct options *o)
{
    char host[RAFT_NAME_BYTES];
    if (gethostname(host, sizeof(host)) < 0)
        return fail(OPTIONS_USAGE, "this host has no usable name: give this node one with -id");
    host[sizeof(host) - 1] = '\0';
    o->node.named_by_host = true;
    return set_name(o, host);
}

/* -bootstrap-expect has made these ambiguous for getopt(3). */
static bool abbreviates_bootstrap(const char *word)
{
    word += strspn(word, "-");
    return *word && strncmp(word, "bootstrap", strlen(word)) == 0;
}

static int parse_words(struct options *o, int argc, char **argv)
{
    *o = (struct options){.node = {.address = "127.0.0.1:8001",
                                   .fuse_options = fuse_options,
                                   .special_hidden = true,
                                   .timeout_ms = DEFAULT_TIMEOUT_S * 1000,
                                   .lock_lease_ms = DEFAULT_LOCK_LEASE_S * 1000,
                                   .history_bytes = DEFAULT_HISTORY_BYTES,
                                   .scrub_interval_ms = DEFAULT_SCRUB_S * 1000ull,
                                   .snapshot_entries = DEFAULT_SNAPSHOT_ENTRIES}};
    int option, status = OPTIONS_RUN;
    fuse_options[0] = join_list[0] = connect_list[0] = '\0';
    opterr = 0;
    while (status == OPTIONS_RUN &&
           (option = getopt_long_only(argc, argv, ":fo:", long_options, NULL)) != -1) {
        if (option == '?' && abbreviates_bootstrap(argv[optind - 1]))
            option = OPTION_BOOTSTRAP;
        /* getopt takes -foreground for -f -o reground. */
        if (option == '?' || (option == 'o' && strcmp(argv[optind - 1], "-foreground") == 0))
            return refuse_option(argv[optind - 1], optind < argc ? argv[optind] : NULL);
        if (option == ':')
            return fail(OPTIONS_USAGE, "%s needs a value", argv[optind - 1]);
        status = one_option(o, option);
    }
    return status;
}

int options_parse(struct options *o, int argc, char **argv)
{
    int status = parse_words(o, argc, argv);
    if (status != OPTIONS_RUN)
        return status;
    if (o->check_backup && (o->recover || o->restore || optind < argc))
        return fail(OPTIONS_USAGE, "--check-backup takes one file, and restores or mounts nothing");
    if (o->check_backup)
        return OPTIONS_RUN;
    if ((status = check_client_options(o)) != OPTIONS_RUN ||
        (status = check_bootstrap(&o->node)) != OPTIONS_RUN ||
        (status = complete_address(o)) != OPTIONS_RUN)
        return status;
    if (o->restore && o->node.name[0] == '\0' && (status = set_host_name(o)) != OPTIONS_RUN)
        return status;
    if (o->force && !o->recover)
        return fail(OPTIONS_USAGE, "--force applies only to --recover");
    if (o->cut_log && !o->recover)
        return fail(OPTIONS_USAGE, "--cut-log applies only to --recover");
    if (o->recover || o->restore)
        return set_offline(o, optind < argc);
    for (int i = optind; i < argc && argc - optind > !o->no_mount; i++)
        if (argv[i][0] == '#')
            return fail(OPTIONS_USAGE, "'#' starts no comment here: in a conf file, put a comment "
                                       "on a line of its own");
    if (o->no_mount && optind < argc)
        return fail(OPTIONS_USAGE, "-nomount and a mount point: choose one");
    if (!o->no_mount && optind != argc - 1)
        return fail(OPTIONS_USAGE, argc == optind
                                       ? "missing mount point: raftfs [options] MOUNTPOINT"
                                       : "more than one mount point: look for a space in a path or "
                                         "list, or a missing dash; for commands, use raftfsctl");
    if (o->node.name[0] == '\0' && (status = set_host_name(o)) != OPTIONS_RUN)
        return status;
    if ((status = set_data(o)) != OPTIONS_RUN || o->no_mount)
        return status;
    return set_mountpoint(o, argv[optind]);
}

/* ---- A restart in place ---- */

void options_save(const struct options *o, struct handover *h)
{
    handover_add_text(h, HANDOVER_TEXT_NAME, o->node.name);
    handover_add_text(h, HANDOVER_TEXT_DATA_DIR, o->node.data_dir);
    handover_add_text(h, HANDOVER_TEXT_MOUNTPOINT, o->node.mountpoint);
    handover_add_text(h, HANDOVER_TEXT_KEY_FILE, o->key_file);
}

static const char *restore_text(const struct handover *h, enum handover_text_key key, char *out,
                                size_t out_bytes)
{
    const char *text = handover_text(h, key);
    snprintf(out, out_bytes, "%s", text ? text : "");
    return text ? out : NULL;
}

int options_parse_again(struct options *o, int argc, char **argv, const struct handover *h)
{
    int status = parse_words(o, argc, argv);
    restore_text(h, HANDOVER_TEXT_NAME, o->node.name, sizeof(o->node.name));
    restore_text(h, HANDOVER_TEXT_ADVERTISE, o->node.advertise, sizeof(o->node.advertise));
    o->node.data_dir = restore_text(h, HANDOVER_TEXT_DATA_DIR, data_path, PATH_BYTES);
    o->node.mountpoint = restore_text(h, HANDOVER_TEXT_MOUNTPOINT, mount_path, PATH_BYTES);
    o->key_file = restore_text(h, HANDOVER_TEXT_KEY_FILE, key_path, PATH_BYTES);
    return status;
}
