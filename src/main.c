/* SPDX-License-Identifier: MIT */
/* main.c - command line -> configuration -> node. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "background.h"
#include "base/file.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/service.h"
#include "fuse/inotify/replayer.h"
#include "fuse/mount.h"
#include "host.h"
#include "node/node.h"
#include "node/repair/recover.h"
#include "node/repair/restore.h"
#include "options.h"
#include "privileges.h"
#include "raft/net/keyring.h"
#include "unit_conf.h"

static void on_serving(void *ctx)
{
    (void)ctx;
    background_serving();
    service_ready();
}

static int fail(const char *why, int status)
{
    report_error("%s", why);
    return status;
}

/* The mount point first: it needs protection most while the node cannot start. */
static int prepare_paths(const struct options *options, char why[NODE_WHY_BYTES])
{
    const char *mountpoint = options->node.mountpoint;
    int status = mountpoint ? mount_prepare(mountpoint, why) : 0;
    if (status < 0)
        return status;
    if (mountpoint && options->protect)
        host_protect_mountpoint(mountpoint);
    return host_check_data_disk(options->node.data_dir, why, NODE_WHY_BYTES);
}

static int run(struct options *options, char why[NODE_WHY_BYTES])
{
    if (mount_check_options(options->node.fuse_options, why) < 0)
        return fail(why, OPTIONS_USAGE);
    if (prepare_paths(options, why) < 0 ||
        keyring_open(&options->node.keyring, options->key_file, why) < 0)
        return fail(why, OPTIONS_FAILED);
    report_set_node(options->node.name);
    report_set_debug(options->debug_log);
    file_raise_limit();
    if (options->node.mountpoint)
        host_check_sandbox();
    int status = options->foreground ? 0 : background_start();
    if (status == 0)
        status = privileges_drop(privileges_of_daemon);
    if (status < 0)
        snprintf(why, NODE_WHY_BYTES, "%s", strerror(-status));
    else
        status = node_run(&options->node, on_serving, NULL, why);
    keyring_close(options->node.keyring);
    return status < 0 ? fail(why, OPTIONS_FAILED) : 0;
}

static int run_offline(struct options *options, char why[NODE_WHY_BYTES])
{
    signal(SIGPIPE, SIG_IGN);
    if (host_check_data_disk(options->node.data_dir, why, NODE_WHY_BYTES) < 0 ||
        keyring_open(&options->node.keyring, options->key_file, why) < 0)
        return fail(why, OPTIONS_FAILED);
    int status = options->recover ? node_recover(&options->node, options->force, why)
                                  : node_restore(options->restore, &options->node, why);
    keyring_close(options->node.keyring);
    return status < 0 ? fail(why, OPTIONS_FAILED) : 0;
}

int main(int argc, char **argv)
{
    struct options options;
    char why[NODE_WHY_BYTES] = "";
    if ((argc == 2 || argc == 3) && strcmp(argv[0], REPLAYER_NAME) == 0) {
        bool read_only = argc == 3;
        return privileges_drop(privileges_of_replayer(read_only)) < 0
                   ? 1
                   : replayer_main(argv[1], read_only);
    }
    memory_init();
    umask(S_IRWXG | S_IRWXO); /* what it stores is its own */
    const char *unit_conf = getenv("RAFTFS_UNIT_CONF");
    if (unit_conf && !unit_conf_is_valid(unit_conf))
        return OPTIONS_USAGE;
    int status = options_parse(&options, argc, argv);
    if (status != OPTIONS_RUN)
        return status == OPTIONS_DONE ? 0 : status;
    return options.recover || options.restore ? run_offline(&options, why) : run(&options, why);
}
