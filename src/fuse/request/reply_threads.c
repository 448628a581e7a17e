/* SPDX-License-Identifier: MIT */
#include "fuse/request/reply_threads.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/thread.h"
#include "fuse/keeper/guard.h"
#include "fuse/keeper/ledger.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/mount_state.h"
#include "fuse/request/hooks.h"
#include "fuse/request/layer.h"
#include "fuse/request/rewalk_record.h"

enum {
    USER_THREADS = 16,
    MAX_THREADS = 256, /* each user's first is exempt, so that no user can be shut out */
    FULL_BYTES = 16 * 1024 * 1024,
    IDLE_US = 10 * 1000 * 1000,
    CLOSE_US = 2 * 1000 * 1000,
};

struct direct_read {
    struct map_link link; /* in threads->reads */
    uint32_t uid;
    uint32_t caller;
};

struct reply {
    struct list_link link; /* in its user's `queued` or `writing` */
    uint32_t caller;
    uint64_t started_us;
    struct ledger_request *entry; /* to be removed once it is written; or NULL */
    size_t bytes;
    char message[];
};

/* It lasts while it has a reply or a thread. */
struct reply_user {
    struct map_link link; /* in pool->users, by uid */
    struct reply_pool *pool;
    pthread_cond_t wake;
    struct list queued;
    struct list writing;
    size_t bytes; /* of both lists */
    unsigned threads;
    unsigned idle; /* those that are not writing */
};

struct reply_pool {
    pthread_mutex_t lock; /* of the rest, and of the users */
    pthread_cond_t thread_ended;
    struct map users;
    unsigned threads;
    atomic_uint unwritten; /* read without the lock */
    int fd;                /* a duplicate of the session's */
    struct ledger *ledger; /* the mount's, until the pool is abandoned */
    enum { POOL_OPEN, POOL_CLOSING, POOL_ABANDONED } state;
};

static void free_pool(struct reply_pool *pool)
{
    close(pool->fd);
    map_close(&pool->users);
    pthread_cond_destroy(&pool->thread_ended);
    pthread_mutex_destroy(&pool->lock);
    memory_free(pool);
}

static bool is_aborted(int fd)
{
    struct pollfd poll_fd = {.fd = fd};
    return poll(&poll_fd, 1, 0) == 1 && (poll_fd.revents & POLLERR);
}

/*
 * libfuse prints every error but ENOENT with perror(3), past the log. After an unmount recent
 * kernels refuse notifications with EINVAL, which is no fault.
 */
static ssize_t write_or_report(int fd, const struct iovec *iov, int count)
{
    ssize_t written = writev(fd, iov, count);
    int error = errno;
    if (written >= 0)
        return written;
    if (error != ENOENT && !is_aborted(fd))
        report_warn("the kernel has refused a FUSE message: %s", strerror(error));
    errno = ENOENT;
    return -1;
}

/* ---- Users and their threads (under the lock) ---- */

static struct reply_user *find_user(struct reply_pool *pool, uint32_t uid)
{
    return map_entry(map_find(&pool->users, uid), struct reply_user, link);
}

static struct reply_user *get_user(struct reply_pool *pool, uint32_t uid)
{
    struct reply_user *user = find_user(pool, uid);
    if (user)
        return user;
    user = memory_zalloc(sizeof(*user));
    user->pool = pool;
    pthread_cond_init(&user->wake, NULL);
    list_init(&user->queued);
    list_init(&user->writing);
    map_insert(&pool->users, uid, &user->link);
    return user;
}

static void free_user(struct reply_user *user)
{
    for (struct list_link *link; (link = list_pop_front(&user->queued));)
        memory_free(list_entry(link, struct reply, link));
    map_remove(&user->pool->users, &user->link);
    pthread_cond_destroy(&user->wake);
    memory_free(user);
}

static bool is_writing_to(const struct reply_user *user, uint32_t caller)
{
    list_for_each_entry (const struct reply, reply, &user->writing, link)
        if (reply->caller == caller)
            return true;
    return false;
}

/* Callers in another PID namespace cannot be told apart, so none waits for another. */
static struct reply *find_next(struct reply_user *user)
{
    list_for_each_entry (struct reply, reply, &user->queued, link)
        if (!reply->caller || !is_writing_to(user, reply->caller))
            return reply;
    return NULL;
}

static void *serve(void *arg);

/* Sees that a thread looks at the queue. False: the user has none, and the system refuses one. */
static bool call_thread(struct reply_user *user)
{
    struct reply_pool *pool = user->pool;
    if (!find_next(user))
        return true;
    if (user->idle) {
        pthread_cond_signal(&user->wake);
        return true;
    }
    if (user->threads && (user->threads >= USER_THREADS || pool->threads >= MAX_THREADS))
        return true;
    if (thread_try_detached("replier", serve, user) != 0)
        return user->threads > 0;
    pool->threads++;
    user->threads++;
    user->idle++;
    return true;
}

static void write_reply(struct reply_user *user, struct reply *reply)
{
    struct reply_pool *pool = user->pool;
    const struct iovec message = {.iov_base = reply->message, .iov_len = reply->bytes};
    list_remove(&reply->link);
    list_push_back(&user->writing, &reply->link);
    reply->started_us = clock_mono_us();
    user->idle--;
    call_thread(user); /* for the next one, in case this one blocks */
    pthread_mutex_unlock(&pool->lock);
    (void)write_or_report(pool->fd, &message, 1);
    pthread_mutex_lock(&pool->lock);
    ledger_remove(pool->ledger, LEDGER_REQUESTS, reply->entry);
    user->idle++;
    user->bytes -= reply->bytes;
    pool->unwritten--;
    list_remove(&reply->link);
    memory_free(reply);
}

static void *serve(void *arg)
{
    struct reply_user *user = arg;
    struct reply_pool *pool = user->pool;
    pthread_mutex_lock(&pool->lock);
    for (bool may_wait = true;;) {
        struct reply *reply = find_next(user);
        if (reply)
            write_reply(user, reply);
        else if (!may_wait || pool->state != POOL_OPEN)
            break;
        may_wait = reply || thread_wait_until(&user->wake, &pool->lock, clock_mono_us() + IDLE_US);
    }
    user->idle--;
    if (--user->threads == 0)
        free_user(user);
    const bool is_last = --pool->threads == 0 && pool->state == POOL_ABANDONED;
    pthread_cond_signal(&pool->thread_ended);
    pthread_mutex_unlock(&pool->lock);
    if (is_last)
        free_pool(pool);
    return NULL;
}

/* ---- Requests ---- */

static bool is_direct_read(const struct fuse_in_header *in)
{
    return in->opcode == FUSE_READ &&
           (((const struct fuse_read_in *)(in + 1))->read_flags & FUSE_READ_LOCKOWNER);
}

void reply_threads_note(struct mount *m, const struct fuse_in_header *in)
{
    if (!is_direct_read(in) || map_find(&m->requests->reply_threads.reads, in->unique))
        return;
    struct direct_read *read = memory_alloc(sizeof(*read));
    *read = (struct direct_read){.uid = in->uid, .caller = in->pid};
    map_insert(&m->requests->reply_threads.reads, in->unique, &read->link);
}

bool reply_threads_is_full(struct mount *m, const struct fuse_in_header *in)
{
    struct reply_pool *pool = m->requests->reply_threads.pool;
    if (!is_direct_read(in) || !pool->unwritten)
        return false;
    pthread_mutex_lock(&pool->lock);
    const struct reply_user *user = find_user(pool, in->uid);
    const bool full = user && user->bytes >= FULL_BYTES;
    pthread_mutex_unlock(&pool->lock);
    return full;
}

/* ---- Replies ---- */

static void retry_soon(struct mount *m)
{
    if (!timer_runs(&m->requests->reply_threads.retry))
        timer_start(m->timers, &m->requests->reply_threads.retry, TIMER_10_MS);
}

static void on_retry(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct request_layer, reply_threads.retry)->mount;
    struct reply_pool *pool = m->requests->reply_threads.pool;
    pthread_mutex_lock(&pool->lock);
    map_for_each (link, &pool->users)
        if (!call_thread(map_entry(link, struct reply_user, link)))
            retry_soon(m);
    pthread_mutex_unlock(&pool->lock);
}

/* fusectl has a directory for each connection, of all namespaces. */
static bool is_only_connection(int fusectl)
{
    struct stat root;
    return fusectl >= 0 && fstat(fusectl, &root) == 0 && root.st_nlink == 2 + 1;
}

/* The buffer was pinned before its READ was sent, so its mapping is older than this check. */
static bool may_block(const struct mount *m)
{
    return m->requests->reply_threads.read_write_handles ||
           !is_only_connection(m->requests->reply_threads.fusectl);
}

static struct reply *copy_reply(const struct iovec *iov, int count, uint32_t caller,
                                struct ledger_request *entry)
{
    const struct fuse_out_header *out = iov[0].iov_base;
    struct reply *reply = memory_alloc(sizeof(*reply) + out->len);
    *reply = (struct reply){.caller = caller, .entry = entry};
    for (int i = 0; i < count; i++) {
        memcpy(reply->message + reply->bytes, iov[i].iov_base, iov[i].iov_len);
        reply->bytes += iov[i].iov_len;
    }
    return reply;
}

static void enqueue(struct mount *m, uint32_t uid, struct reply *reply)
{
    struct reply_pool *pool = m->requests->reply_threads.pool;
    pthread_mutex_lock(&pool->lock);
    struct reply_user *user = get_user(pool, uid);
    list_push_back(&user->queued, &reply->link);
    user->bytes += reply->bytes;
    pool->unwritten++;
    if (!call_thread(user))
        retry_soon(m);
    pthread_mutex_unlock(&pool->lock);
}

static bool take(struct mount *m, const struct iovec *iov, int count, struct ledger_request *entry)
{
    const struct fuse_out_header *out = iov[0].iov_base;
    struct map_link *link =
        out->unique ? map_find(&m->requests->reply_threads.reads, out->unique) : NULL;
    if (!link)
        return false;
    struct direct_read *read = map_entry(link, struct direct_read, link);
    const bool takes = may_block(m);
    if (takes)
        enqueue(m, read->uid, copy_reply(iov, count, read->caller, entry));
    map_remove(&m->requests->reply_threads.reads, link);
    memory_free(read);
    return takes;
}

ssize_t reply_threads_write(struct mount *m, const struct iovec *iov, int count)
{
    struct fuse_out_header *out = iov[0].iov_base;
    bool is_withheld;
    struct ledger_request *entry = ledger_updates_end_request(m, out, &is_withheld);
    if (entry)
        rewalk_record_note(m, entry, out->error);
    if (is_withheld || take(m, iov, count, entry))
        return out->len;
    const ssize_t written = write_or_report(fuse_session_fd(m->session), iov, count);
    if (out->unique)
        m->hooks->note_reply(m, written >= 0);
    if (entry)
        ledger_remove(m->ledger, LEDGER_REQUESTS, entry);
    if (written < 0)
        errno = ENOENT;
    return written;
}

void reply_threads_answer(struct mount *m, const struct fuse_in_header *in, int status)
{
    struct fuse_out_header out = {.len = sizeof(out), .error = status, .unique = in->unique};
    (void)reply_threads_write(m, &(struct iovec){.iov_base = &out, .iov_len = sizeof(out)}, 1);
}

bool reply_threads_is_idle(struct mount *m)
{
    return !m->requests->reply_threads.pool->unwritten;
}

bool reply_threads_is_blocked(struct mount *m, uint64_t since_us)
{
    struct reply_pool *pool = m->requests->reply_threads.pool;
    bool blocked = false;
    pthread_mutex_lock(&pool->lock);
    map_for_each (link, &pool->users) {
        const struct reply_user *user = map_entry(link, struct reply_user, link);
        const struct reply *oldest = list_entry(list_first(&user->writing), struct reply, link);
        blocked = blocked || (oldest && oldest->started_us < since_us);
    }
    pthread_mutex_unlock(&pool->lock);
    return blocked;
}

/* ---- Beginning and end ---- */

void reply_threads_open(struct mount *m)
{
    struct reply_pool *pool = memory_zalloc(sizeof(*pool));
    pthread_mutex_init(&pool->lock, NULL);
    pthread_cond_init(&pool->thread_ended, NULL);
    map_init(&pool->users);
    pool->ledger = m->ledger;
    pool->fd = fcntl(fuse_session_fd(m->session), F_DUPFD_CLOEXEC, 0);
    if (pool->fd < 0)
        report_fatal("cannot duplicate the descriptor of %s: %s; raise the limit of open files",
                     m->mountpoint, strerror(errno));
    m->requests->reply_threads = (struct reply_threads){
        .pool = pool, .retry.expired = on_retry, .fusectl = guard_open_fusectl()};
    map_init(&m->requests->reply_threads.reads);
}

static bool close_pool(struct reply_pool *pool)
{
    const uint64_t until_us = clock_mono_us() + CLOSE_US;
    pthread_mutex_lock(&pool->lock);
    pool->state = POOL_CLOSING;
    map_for_each (link, &pool->users) {
        struct reply_user *user = map_entry(link, struct reply_user, link);
        if (user->threads)
            pthread_cond_broadcast(&user->wake);
        else
            free_user(user);
    }
    while (pool->threads && thread_wait_until(&pool->thread_ended, &pool->lock, until_us))
        continue;
    const bool has_ended = pool->threads == 0;
    pool->state = POOL_ABANDONED;
    pool->ledger = NULL;
    pthread_mutex_unlock(&pool->lock);
    if (has_ended)
        free_pool(pool);
    return has_ended;
}

bool reply_threads_close(struct mount *m)
{
    struct reply_threads *threads = &m->requests->reply_threads;
    map_free_all(&threads->reads, offsetof(struct direct_read, link));
    if (threads->fusectl >= 0)
        close(threads->fusectl);
    return close_pool(threads->pool);
}
