/* SPDX-License-Identifier: MIT */
#include "http/txn_pool.h"

#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "http/client_limits.h"
#include "http/tree.h"

enum { MOST_USERS = LIMIT_READS + LIMIT_WRITES + LIMIT_RENEWALS }; /* the slots of their lanes */

/* Its spares, and its users' descriptors of the root, keep the mount's ID from being reused. */
struct pool {
    uint64_t mount_id;
    unsigned users;
    unsigned spare_count;
    int spares[MOST_USERS];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct pool *current; /* or NULL. Calls that hang on a replaced mount keep their own */
static unsigned holds;       /* they keep `current` while it has no user */

/* -1 after an error, which the transaction then meets itself. */
static int take_inode(int root)
{
    int fd = openat(root, TXN_PATH, O_PATH | O_CLOEXEC);
    /* The daemon gives out the inode of its last lookup again, once that has been closed. */
    if (fd >= 0 && faccessat(root, TXN_PATH, F_OK, 0) < 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* Releases the lock. */
static void unlock_and_free_if_unused(struct pool *pool)
{
    bool unused = pool && pool->users == 0 && (pool != current || holds == 0);
    if (unused && pool == current)
        current = NULL;
    pthread_mutex_unlock(&lock);
    if (!unused)
        return;
    for (unsigned i = 0; i < pool->spare_count; i++)
        close(pool->spares[i]);
    memory_free(pool);
}

void txn_pool_hold(void)
{
    pthread_mutex_lock(&lock);
    holds++;
    pthread_mutex_unlock(&lock);
}

void txn_pool_release(void)
{
    pthread_mutex_lock(&lock);
    assert(holds > 0);
    holds--;
    unlock_and_free_if_unused(current);
}

/* *inode is -1 for a transaction that is alone: one lookup is the cheapest then. */
static struct pool *enter(int root, uint64_t mount_id, int *inode)
{
    pthread_mutex_lock(&lock);
    struct pool *previous = current;
    if (!current || current->mount_id != mount_id) {
        current = memory_zalloc(sizeof(*current));
        current->mount_id = mount_id;
    }
    struct pool *pool = current;
    bool alone = pool->users++ == 0 && holds <= 1;
    assert(pool->users <= MOST_USERS);
    *inode = pool->spare_count ? pool->spares[--pool->spare_count] : -1;
    unlock_and_free_if_unused(previous);
    if (*inode < 0 && !alone)
        *inode = take_inode(root);
    return pool;
}

static void leave(struct pool *pool, int inode)
{
    pthread_mutex_lock(&lock);
    if (inode >= 0)
        pool->spares[pool->spare_count++] = inode;
    pool->users--;
    unlock_and_free_if_unused(pool);
}

int txn_pool_run(int root, const struct txn_script *script, enum txn_wanted wanted,
                 struct txn_reply *reply)
{
    struct statx st;
    if (statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_MNT_ID, &st) < 0)
        return txn_run_at(root, TXN_PATH, script, wanted, reply);
    int inode;
    struct pool *pool = enter(root, st.stx_mnt_id, &inode);
    char path[TREE_LINK_BYTES] = TXN_PATH;
    if (inode >= 0)
        snprintf(path, sizeof(path), "/proc/self/fd/%d", inode);
    int error = txn_run_at(root, path, script, wanted, reply);
    leave(pool, inode);
    return error;
}
