/* SPDX-License-Identifier: MIT */
/* options.h - the command line, turned into what a node needs. */
#ifndef RAFTFS_OPTIONS_OPTIONS_H
#define RAFTFS_OPTIONS_OPTIONS_H

#include <stdbool.h>

#include "daemon/node_options.h"
#include "disk/keep_free.h"
#include "host/absolute.h"

enum { OPTIONS_RUN = 0, OPTIONS_FAILED = 1, OPTIONS_USAGE = 2, OPTIONS_DONE = 3 };

enum { OPTIONS_LIST_BYTES = 2 * RAFT_MAX_MEMBERS * RAFT_ADDRESS_BYTES, OPTIONS_FUSE_BYTES = 4096 };

struct options {
    struct node_options node;  /* paths are absolute; its strings live as long as this */
    const char *key_file;      /* absolute; without -key, the default one of a node that runs */
    const char *member_option; /* one that was given and means nothing to a client */
    struct keep_free keep_free;
    bool debug_log;
    bool foreground;
    bool protect;             /* make the directory beneath the mount immutable */
    bool no_mount;            /* node.mountpoint is NULL */
    bool recover;             /* then only data_dir and perhaps the name are set */
    bool force;               /* recover without asking the others, or restore a corrupt file */
    bool cut_log;             /* recover even if that takes cutting a corrupt tail of the log */
    const char *restore;      /* a snapshot file, or NULL; then there is no mount point */
    const char *check_backup; /* a snapshot file, or NULL; then nothing else counts */
    const char *check_conf;   /* a conf file, or NULL; likewise */
    bool is_reread;           /* by options_reread() */
    bool is_read_only_client; /* likewise; then consistency=local is the default */
    bool is_of_conf;          /* by options_reread() or options_parse_conf() */
    struct {
        const char *name, *data, *key, *mountpoint;
    } given; /* as on the command line, or NULL */
    struct {
        char fuse_options[OPTIONS_FUSE_BYTES];
        char join_list[OPTIONS_LIST_BYTES], connect_list[OPTIONS_LIST_BYTES];
        char data_path[ABSOLUTE_BYTES], mount_path[ABSOLUTE_BYTES], key_path[ABSOLUTE_BYTES];
    } text; /* what the strings above point to, so do not copy the struct */
};

/*
 * OPTIONS_RUN: go on. OPTIONS_DONE: --help or its like was answered. OPTIONS_USAGE,
 * OPTIONS_FAILED: one line on standard error has said why; the value is the exit status. One
 * thread.
 */
int options_parse(struct options *options, int argc, char **argv);

/* The same for the command line that a conf file gives, which must run a node. */
int options_parse_conf(struct options *options, int argc, char **argv);

/*
 * Whether the addresses of -join or -connect can be hosts at all; if not, `why` has the right form.
 * Parsing accepts such a list, since a node that knows its cluster runs without it.
 */
enum options_list { OPTIONS_LIST_GOOD, OPTIONS_LIST_PARTLY_USABLE, OPTIONS_LIST_UNUSABLE };
enum options_list options_judge_list(const struct options *options, char why[NODE_WHY_BYTES]);

/* Whether an address or a new path has something like $HOSTNAME, %H or ~; `why` then names it. */
bool options_have_placeholder(const struct options *options, char why[NODE_WHY_BYTES]);

/* What one of node.fuse_options, which libfuse has refused, may have meant. False: nothing. */
enum { OPTIONS_FORM_BYTES = 256 };
bool options_find_mount_form(const char *option, char form[OPTIONS_FORM_BYTES]);

/*
 * As options_parse(), in a restart in place. Names and paths are taken from the handover, as
 * options_save() has put them there: the working directory is another, and the mount point must not
 * be touched. So is the advertised address, which the node itself saves, since it may have changed.
 */
int options_parse_again(struct options *options, int argc, char **argv, const struct handover *h);
void options_save(const struct options *options, struct handover *h);

/*
 * The same in a reread (daemon/successor.h). `old` is the result of options_parse_again() for the
 * old arguments. The advertised address is worked out as at an ordinary start.
 */
int options_reread(struct options *options, const struct options *old, int argc, char **argv,
                   const struct handover *h);

/* After that: refuses what cannot change under a mount. Returns as options_parse() does. */
int options_check_changes(const struct options *options, const struct options *old);

#endif
