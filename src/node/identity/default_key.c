/* SPDX-License-Identifier: MIT */
#include "node/identity/default_key.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/report.h"
#include "disk/file.h"
#include "node/identity/datadir.h"
#include "node/identity/keyed.h"

bool default_key_is_missing(const char *path)
{
    return lstat(path, &(struct stat){}) < 0 && errno == ENOENT;
}

/* The first address of a comma-separated list that is not known to be on this machine. */
static bool find_remote(const char *list, bool may_grow, char address[RAFT_ADDRESS_BYTES])
{
    while (list && *list) {
        const size_t bytes = strcspn(list, ",");
        snprintf(address, RAFT_ADDRESS_BYTES, "%.*s", (int)bytes, list);
        if (!raft_net_is_on_this_host(address, may_grow))
            return true;
        list += bytes + (list[bytes] == ',');
    }
    return false;
}

static bool has_run_keyless(const struct node_options *node)
{
    char recorded[PATH_MAX];
    return datadir_has_run(node->data_dir) && !keyed_lookup(node->data_dir, recorded);
}

int default_key_check(const char *path, const struct node_options *node, char why[NODE_WHY_BYTES])
{
    char peers[DATADIR_PEERS_BYTES], remote[RAFT_ADDRESS_BYTES];
    const int status = datadir_peers(node->data_dir, peers, why);
    if (status < 0)
        return status;
    if (!find_remote(peers, false, remote) &&
        !find_remote(node->join, node->bootstrap_expect != 0, remote))
        return 0;
    snprintf(why, NODE_WHY_BYTES,
             "the key file %.400s is missing, and %s is not known to be only this machine: copy "
             "the cluster's key file there from a member (scp -p), or give it with -key. %s",
             path, remote,
             has_run_keyless(node)
                 ? "If the cluster has run without a key, see " DEFAULT_KEY_PROCEDURE
                 : "For a new cluster, make one with raftfs --new-key, and copy it to every node");
    return -ENOKEY;
}

/* As mkdir -p, and durably. */
static int make_directories(const char *dir, mode_t mode)
{
    char copy[PATH_MAX];
    if (!default_key_is_missing(dir))
        return 0;
    snprintf(copy, sizeof(copy), "%s", dir);
    const char *parent = dirname(copy);
    const int status = make_directories(parent, mode);
    if (status < 0)
        return status;
    if (mkdir(dir, mode) < 0 ? errno != EEXIST : chmod(dir, mode) < 0) /* despite the umask */
        return -errno;
    return file_sync_dir(parent);
}

static int write_key(int fd, const char *path)
{
    char line[KEY_TEXT_BYTES];
    int status = key_new(line);
    line[sizeof(line) - 1] = '\n';
    if (status == 0)
        status = file_write_all(fd, line, sizeof(line));
    explicit_bzero(line, sizeof(line));
    return status == 0 ? file_try_sync(fd, path) : status;
}

/* link(2) publishes a complete file, and never replaces one. */
static int publish_key(const char *path)
{
    char draft[PATH_MAX + sizeof(".XXXXXX")];
    snprintf(draft, sizeof(draft), "%s.XXXXXX", path);
    const int fd = mkostemp(draft, O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = write_key(fd, draft);
    if (status == 0 && link(draft, path) < 0)
        status = -errno;
    unlink(draft);
    close(fd);
    return status;
}

int default_key_create(const char *path, const struct node_options *node, char why[NODE_WHY_BYTES])
{
    char copy[PATH_MAX];
    int status = default_key_check(path, node, why);
    if (status < 0)
        return status;
    snprintf(copy, sizeof(copy), "%s", path);
    const char *dir = dirname(copy);
    /* /etc/raftfs gets the mode that the package would give it. */
    status = make_directories(dir, geteuid() == 0 ? 0755 : 0700);
    if (status == 0)
        status = publish_key(path);
    if (status == 0)
        report_info("created the cluster key %s: nodes of other machines or users need a copy",
                    path);
    if (status == 0 && has_run_keyless(node))
        report_warn("members that still run without a key cannot reach this node: see %s",
                    DEFAULT_KEY_PROCEDURE);
    if (status == 0 || status == -EEXIST)
        status = file_sync_dir(dir);
    if (status < 0)
        snprintf(why, NODE_WHY_BYTES,
                 "the key file %.600s cannot be created: %s. Make one elsewhere with raftfs "
                 "--new-key, and give it with -key",
                 path, strerror(-status));
    return status;
}
