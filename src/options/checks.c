/* SPDX-License-Identifier: MIT */
#include "options/checks.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "options/message.h"
#include "raft/net/net.h"

/* Other programs' lists have these between addresses, or after a name. No host name has them. */
#define LIST_SEPARATORS ";|"
#define NOT_IN_HOST     LIST_SEPARATORS "=\"'"

/* With commas, and without names or quotes. */
static void append_corrected_list(struct text *out, const char *list)
{
    const char *comma = "";
    for (const char *at = list; *at; at += *at != '\0') {
        size_t bytes = strcspn(at, "," NOT_IN_HOST);
        if (bytes > 0 && at[bytes] != '=') {
            text_add(out, "%s%.*s", comma, (int)bytes, at);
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
    struct text text = {.out = why, .bytes = NODE_WHY_BYTES};
    text_add(&text,
             "%s '%.400s': give only HOST:PORT of each member, separated by commas: write %s ",
             option, list, option);
    append_corrected_list(&text, list);
    for (const char *at = list; *at; at += *at != '\0') {
        if (strcspn(at, ",") <= strcspn(at, NOT_IN_HOST))
            return OPTIONS_LIST_PARTLY_USABLE;
        at += strcspn(at, ",");
    }
    return OPTIONS_LIST_UNUSABLE;
}

/* A `%` is in order before the zone of an IPv6 address. */
static bool has_placeholder(const char *addresses)
{
    bool is_ipv6 = false;
    for (const char *at = addresses; at && *at; at++) {
        if (strchr("$`{}()<>", *at) || (*at == '%' && !is_ipv6))
            return true;
        is_ipv6 = *at == ':' || (is_ipv6 && *at != ',');
    }
    return false;
}

/* The path is absolute by now. One that exists is meant: a node may have its data there. */
static bool is_unexpanded(const char *path)
{
    /* The last are curly quotes and a no-break space, as copied from a document. */
    static const char *const marks[] = {"/~", "$", "`",      "%",      "{",
                                        "<",  "*", "\u2018", "\u201c", "\u00a0"};
    for (size_t i = 0; path && i < sizeof(marks) / sizeof(*marks); i++)
        if (strstr(path, marks[i]))
            return access(path, F_OK) < 0;
    return false;
}

static bool has_unexpanded_path(const struct options *o, char why[NODE_WHY_BYTES])
{
    const char *const given[][2] = {
        {"-data", o->node.data_dir}, {"-key", o->key_file}, {"MOUNTPOINT", o->node.mountpoint}};
    for (size_t i = 0; i < sizeof(given) / sizeof(*given); i++) {
        if (is_unexpanded(given[i][1])) {
            snprintf(why, NODE_WHY_BYTES,
                     "%s means '%.400s': nothing is expanded in a conf file: write the full path "
                     "in plain characters, or create it if that name is meant",
                     given[i][0], given[i][1]);
            return true;
        }
    }
    return false;
}

bool options_have_placeholder(const struct options *o, char why[NODE_WHY_BYTES])
{
    const struct node_options *n = &o->node;
    const char *const given[][2] = {{"-addr", n->address},
                                    {"-advertise", n->advertise},
                                    {"-client-addr", n->client_address},
                                    {"-join", n->join},
                                    {"-connect", n->connect}};
    for (size_t i = 0; i < sizeof(given) / sizeof(*given); i++) {
        if (has_placeholder(given[i][1])) {
            snprintf(why, NODE_WHY_BYTES,
                     "%s '%.400s': nothing is expanded in a conf file: write the host's name or "
                     "address itself",
                     given[i][0], given[i][1]);
            return true;
        }
    }
    return has_unexpanded_path(o, why);
}

/* Where others reach this node, if that was not said. */
static int complete_address(struct options *o)
{
    char usable[RAFT_ADDRESS_BYTES];
    const char *given = o->node.advertise[0] ? o->node.advertise : o->node.address;
    raft_net_advertised(given, usable);
    if (o->node.advertise[0] && strcmp(usable, given) != 0)
        return options_fail(
            OPTIONS_USAGE,
            "-advertise %s: peers cannot connect to a wildcard address; give an address of "
            "this host, such as %s",
            given, usable);
    memcpy(o->node.advertise, usable, sizeof(usable));
    return OPTIONS_RUN;
}

static int check_bootstrap(const struct node_options *n)
{
    unsigned count = 0;
    for (const char *at = n->join; at; at = strchr(at + 1, ','))
        count++;
    if (n->bootstrap && (count == 0 || count > RAFT_MAX_MEMBERS))
        return options_fail(
            OPTIONS_USAGE,
            "-bootstrap%s needs -join with the addresses of the first nodes, at most %d: "
            "give every node the same list",
            n->bootstrap_expect ? "-expect" : "", RAFT_MAX_MEMBERS);
    return OPTIONS_RUN;
}

static int check_client_options(const struct options *o)
{
    const struct node_options *n = &o->node;
    if (n->connect && o->member_option)
        return options_fail(OPTIONS_USAGE,
                            "-connect makes a client, and the option %.*s is for members",
                            (int)strcspn(o->member_option, "="), o->member_option);
    if (n->connect && !o->key_file)
        return options_fail(OPTIONS_USAGE,
                            "-connect needs -key FILE: make that file on a member, with "
                            "raftfsctl client add NAME VOLUME ro");
    if (strcmp(n->client_address, n->address) == 0)
        return options_fail(OPTIONS_USAGE,
                            "-client-addr and -addr are both %s: give clients another port",
                            n->address);
    return OPTIONS_RUN;
}

int options_check(struct options *o)
{
    if (o->node.stop_lingers && !o->node.linger_ms)
        return options_fail(OPTIONS_USAGE,
                            "-o stop=linger needs -o linger=DURATION, such as linger=60s: "
                            "how long the mount waits for the next daemon");
    int status = check_client_options(o);
    if (status == OPTIONS_RUN)
        status = check_bootstrap(&o->node);
    return status == OPTIONS_RUN ? complete_address(o) : status;
}
