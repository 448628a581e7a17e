/* SPDX-License-Identifier: MIT */
#include "node/repair/offline.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "base/text.h"
#include "node/reconcile.h"
#include "raft/net/net.h"
#include "store/snapshot/evict.h"
#include "store/snapshot/install.h"

/* Nothing can be open on a node that does not run. */
static bool is_open(void *ctx, uint64_t ino)
{
    (void)ctx;
    (void)ino;
    return false;
}

static int open_store(const struct datadir *dir, struct store **out, char why[NODE_WHY_BYTES])
{
    struct store *store = NULL;
    struct store_options options = {
        .dir = dir->path, .incarnation = dir->identity.id, .is_open = is_open};
    int status = store_open(&options, &store, why);
    if (status < 0)
        return status;
    if (store_has_evicted(store)) {
        snprintf(why, NODE_WHY_BYTES,
                 "%s lacks the content of large files, which was evicted to free space for a "
                 "snapshot: recover another member, or --restore a snapshot",
                 dir->path);
        store_close(store);
        return -EUCLEAN;
    }
    *out = store;
    return 0;
}

int offline_stand_alone(const struct datadir *dir, bool create, char why[NODE_WHY_BYTES])
{
    struct reconcile standing;
    struct store *store = NULL;
    int status = open_store(dir, &store, why);
    if (status < 0)
        return status;
    reconcile_init(&standing, store, dir->path);
    if (create)
        status = raft_driver_make_log(standing.log_dir, dir->identity.id, why);
    if (status == 0)
        status = raft_driver_recover(&standing.start, &dir->identity, why);
    reconcile_close(&standing);
    store_close(store);
    return status;
}

int offline_last_applied(const struct datadir *dir, uint64_t *index, uint64_t *term,
                         char why[NODE_WHY_BYTES])
{
    struct store *store = NULL;
    int status = open_store(dir, &store, why);
    if (status < 0)
        return status;
    *index = store_applied_index(store);
    *term = store_applied_term(store);
    store_close(store);
    return 0;
}

int offline_install(const struct datadir *dir, const char *snapshot_path, char why[NODE_WHY_BYTES])
{
    struct store *store = NULL;
    uint64_t index, term;
    int status = open_store(dir, &store, why);
    if (status < 0)
        return status;
    status = store_install(store, snapshot_path, &index, &term);
    if (status == 0)
        status = store_sync(store);
    store_close(store);
    if (status < 0)
        snprintf(why, NODE_WHY_BYTES,
                 "node %s was not recovered: %.400s is newer than store.db, but cannot be "
                 "installed: %s. Free up space, or --restore that file, or move it elsewhere to "
                 "recover without it",
                 dir->identity.name, snapshot_path, strerror(-status));
    return status;
}

bool offline_find_tail(const struct datadir *dir, struct raft_log_tail *tail)
{
    char log_dir[DATADIR_PATH_BYTES];
    snprintf(log_dir, sizeof(log_dir), "%s/log", dir->path);
    return raft_log_find_tail(
        &(struct raft_log_options){.dir = log_dir, .incarnation = dir->identity.id}, tail);
}

bool offline_log_lacks_segments(const struct datadir *dir)
{
    char log_dir[DATADIR_PATH_BYTES];
    snprintf(log_dir, sizeof(log_dir), "%s/log", dir->path);
    return raft_log_lacks_segments(log_dir);
}

static void add_option(struct text *t, const char *option, const char *value)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-:+,@";
    if (value[strspn(value, plain)] == '\0') {
        text_add(t, " %s %s", option, value);
        return;
    }
    text_add(t, " %s '", option);
    for (; *value; value++)
        text_add(t, *value == '\'' ? "%c\\''" : "%c", *value);
    text_add(t, "'");
}

void offline_report_next_steps(const struct datadir *dir, const struct node_options *o,
                               const char *listen, const char *key_file)
{
    /* -advertise would keep the node from correcting it (node/advertising.h). */
    bool is_guess = !o->advertise_given && raft_net_is_wildcard(listen);
    char own[NODE_WHY_BYTES], others[NODE_WHY_BYTES];
    struct text t = {.out = own, .bytes = sizeof(own)};
    struct text u = {.out = others, .bytes = sizeof(others)};
    add_option(&t, "-id", dir->identity.name);
    add_option(&t, "-addr", listen);
    if (!is_guess && strcmp(listen, dir->identity.address) != 0)
        add_option(&t, "-advertise", dir->identity.address);
    add_option(&t, "-data", dir->path);
    add_option(&u, "-join", dir->identity.address);
    if (key_file) {
        add_option(&t, "-key", key_file);
        add_option(&u, "-key", key_file);
    }
    if (o->max_level) {
        text_add(&t, " -o max_level=%u", o->max_level);
        text_add(&u, " -o max_level=%u", o->max_level);
    }
    report_info("start this node with:%s", own);
    report_info("start the other nodes with empty -data directories and:%s", others);
    if (is_guess)
        report_info("%s is only this host's first address: if the other nodes reach it at "
                    "another, give them that one in -join",
                    dir->identity.address);
    if (!key_file)
        report_info("without -key, each uses its default key file: copy this node's to the other "
                    "machines once it has started");
}
