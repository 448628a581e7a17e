/* SPDX-License-Identifier: MIT */
#include "fuse/request/request.h"

#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <string.h>

#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/inode.h"
#include "fuse/nodeid.h"

static void on_interrupt_timer(struct timer *timer);

static void keep_raw(struct request *r, const struct fuse_in_header *in)
{
    bool may_be_handed_over =
        in->opcode == FUSE_OPEN || in->opcode == FUSE_READ || in->opcode == FUSE_SETLKW;
    if (may_be_handed_over && in->len <= sizeof(r->raw))
        memcpy(&r->raw, in, in->len);
}

struct request *request_new(fuse_req_t fuse, uint64_t nodeid)
{
    struct mount *m = fuse_req_userdata(fuse);
    struct request *r = memory_zalloc(sizeof(*r));
    r->mount = m;
    r->store = m->store;
    r->fuse = fuse;
    keep_raw(r, m->channel.request);
    r->opcode = m->op_stats.opcode;
    r->since_us = m->op_stats.woken_us;
    r->caller = fuse_req_ctx(fuse)->pid;
    r->replays = relay_is_replayer(&m->relay, r->caller);
    r->nodeid = nodeid;
    r->lease = held_locks_lease(&m->locks);
    r->interrupt.expired = on_interrupt_timer;
    r->work.data = r;
    r->just_looked = walk_take(&m->looked, r->caller);
    watchdog_add(&m->watchdog, r);
    request_activity_of(m, r->caller)->outstanding++;
    m->running++;
    return r;
}

static bool copy_name(struct request *r, char out[NAME_MAX + 1], const char *name)
{
    size_t n = strlen(name);
    if (n > NAME_MAX) {
        request_reply(r, -ENAMETOOLONG);
        return false;
    }
    memcpy(out, name, n + 1);
    return true;
}

bool request_set_name(struct request *r, const char *name)
{
    return copy_name(r, r->name, name);
}

bool request_set_new_name(struct request *r, const char *name)
{
    return copy_name(r, r->new_name, name);
}

/* A new large block for each read would cost a third of the read in page faults. */
void request_alloc_content(struct request *r)
{
    struct mount *m = r->mount;
    r->out_is_large = r->bytes >= MEMORY_LARGE_BYTES;
    if (!r->out_is_large) {
        r->out = memory_alloc(r->bytes ? r->bytes : 1);
        return;
    }
    assert(r->bytes <= COMMAND_DATA_BYTES);
    r->out = m->spare_out ? m->spare_out : memory_alloc(COMMAND_DATA_BYTES);
    m->spare_out = NULL;
}

void request_keep_data(struct request *r)
{
    if (!r->data || r->kept)
        return;
    r->kept = memory_alloc(r->bytes ? r->bytes : 1);
    memcpy(r->kept, r->data, r->bytes);
    r->data = r->kept;
}

/* ---- Interrupts ---- */

/* Inside libfuse's lock of this request: the timer does the rest. */
static void on_interrupt(fuse_req_t fuse, void *data)
{
    (void)fuse;
    struct request *r = data;
    timer_start(&r->mount->timers, &r->interrupt, TIMER_NOW);
}

/* Of a request that waits; it may be gone afterwards. */
static void cancel(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    if (r->wait == REQUEST_LOOKS)
        backend->cancel_barrier(backend->ctx, &r->barrier);
    else if (r->wait == REQUEST_CHANGES)
        backend->cancel_change(backend->ctx, &r->change);
    else if (r->wait == REQUEST_ORDERS)
        backend->cancel_order(backend->ctx, &r->order);
    else if (r->wait == REQUEST_PARKED)
        request_reply(r, -EINTR);
}

static void on_interrupt_timer(struct timer *timer)
{
    struct request *r = map_entry(timer, struct request, interrupt);
    timer_start(&r->mount->timers, &r->interrupt, TIMER_20_MS);
    r->interrupted = true;
    if (r->wait == REQUEST_WAITS)
        r->on_signal(r);
    else if (r->wait != REQUEST_RUNS && caller_is_dying(r->caller))
        cancel(r);
}

void request_wait(struct request *r, enum request_wait wait)
{
    if (!r->watched) {
        r->watched = true;
        fuse_req_interrupt_func(r->fuse, on_interrupt, r);
    }
    r->wait = wait;
}

/* ---- Waiting on the loop ---- */

static void on_resumed(struct waiter *waiter, int status)
{
    struct request *r = map_entry(waiter, struct request, waiter);
    r->wait = REQUEST_RUNS;
    r->wait_status = status;
    if (status < 0 && r->fails_with_wait)
        request_reply(r, status);
    else
        r->then(r);
}

void request_prepare_park(struct request *r, request_fn *then)
{
    request_keep_data(r);
    r->then = then;
    r->fails_with_wait = false;
    r->waiter.resume = on_resumed;
    request_wait(r, REQUEST_PARKED);
}

void request_park(struct request *r, struct list *queue, request_fn *then)
{
    request_prepare_park(r, then);
    waiters_add(queue, &r->waiter);
}

void request_delay(struct request *r, request_fn *then)
{
    request_prepare_park(r, then);
    waiter_poll(&r->waiter, &r->mount->timers, TIMER_150_US);
}

/* ---- Asking the node ---- */

static void on_barrier(struct backend_barrier *barrier, int status)
{
    struct request *r = map_entry(barrier, struct request, barrier);
    request_fn *unreached = r->unreached;
    r->wait = REQUEST_RUNS;
    r->unreached = NULL;
    if (status == -ETIMEDOUT && unreached)
        unreached(r);
    else if (status < 0)
        request_reply(r, status);
    else
        r->then(r);
}

static void ask_barrier(struct request *r, struct backend_barrier barrier, request_fn *then)
{
    const struct backend *backend = r->mount->backend;
    r->then = then;
    r->barrier = barrier;
    r->barrier.done = on_barrier;
    request_wait(r, REQUEST_LOOKS);
    backend->barrier(backend->ctx, &r->barrier);
}

void request_look(struct request *r, request_fn *then)
{
    const struct backend *backend = r->mount->backend;
    if (nodeid_is_local(r->nodeid) || r->replays || backend->is_current(backend->ctx))
        then(r);
    else
        ask_barrier(r, (struct backend_barrier){0}, then);
}

void request_confirm(struct request *r, request_fn *then)
{
    ask_barrier(r, (struct backend_barrier){.need_quorum = true}, then);
}

/* ---- Asking the store ---- */

static void ask_again(struct request *r)
{
    request_ask(r, r->query, r->answered);
}

static void take_answer(struct request *r)
{
    bool failed = r->status == -EUCLEAN || r->status == -EIO;
    if (failed && !r->asked_again && !nodeid_is_local(r->nodeid)) {
        r->asked_again = true;
        ask_barrier(r, (struct backend_barrier){.need_repaired = true}, ask_again);
        return;
    }
    r->answered(r);
}

static void ask_snapshot(struct request *r)
{
    struct history *history = r->mount->history;
    unsigned tree = nodeid_snapshot(r->nodeid);
    r->status = history_begin(history, tree, r->held, &r->store);
    if (r->status < 0)
        return;
    r->status = r->query(r);
    history_end(history, tree);
}

static void ask_and_wait(uv_work_t *work)
{
    struct request *r = work->data;
    if (nodeid_is_in_snapshot(r->nodeid))
        ask_snapshot(r);
    else
        r->status = r->query(r);
}

static void on_asked(uv_work_t *work, int status)
{
    (void)status;
    struct request *r = work->data;
    r->may_wait = false;
    take_answer(r);
}

/* Not only by this request, which may be to open it. */
static bool is_open(const struct request *r)
{
    const struct inode *inode = inode_find(r->mount, r->nodeid);
    return inode && inode->opens > (r->opcode == FUSE_OPEN ? 1 : 0);
}

/* Whether it would serve data of a suspect store (store.h). */
static bool reads_suspect_store(const struct request *r)
{
    if (!store_is_suspect(r->mount->store) || nodeid_is_local(r->nodeid))
        return false;
    switch (r->opcode) {
    case FUSE_GETATTR:
    case FUSE_GETXATTR:
        return r->nodeid != STORE_ROOT_INO; /* the path to .status leads through it */
    case FUSE_READ:
    case FUSE_OPEN:
        return !nodeid_is_special(r->nodeid);
    case FUSE_LOOKUP:
    case FUSE_READLINK:
    case FUSE_LISTXATTR:
    case FUSE_LSEEK:
    case FUSE_OPENDIR:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
        return true;
    default:
        return false;
    }
}

void request_ask(struct request *r, request_query_fn *query, request_fn *then)
{
    bool in_snapshot = nodeid_is_in_snapshot(r->nodeid);
    r->query = query;
    r->answered = then;
    r->held = in_snapshot && is_open(r);
    r->status = in_snapshot ? -EAGAIN : reads_suspect_store(r) ? -EUCLEAN : query(r);
    if (r->status != -EAGAIN) {
        take_answer(r);
        return;
    }
    r->may_wait = true;
    uv_queue_work(r->mount->loop, &r->work, ask_and_wait, on_asked);
}

/* ---- Changes and orders ---- */

static void take_number(struct request *r)
{
    struct mount *m = r->mount;
    uint32_t counter = m->inode_counter < UINT32_MAX ? ++m->inode_counter : 0;
    r->ino = m->backend->session(m->backend->ctx) << 32 | counter;
    if (counter == 0)
        request_reply(r, -ENOSPC); /* four thousand million files since this node was started */
    else
        r->numbered(r);
}

void request_number(struct request *r, request_fn *then)
{
    const struct backend *backend = r->mount->backend;
    r->numbered = then;
    if (backend->session(backend->ctx) == 0 && !r->replays)
        ask_barrier(r, (struct backend_barrier){.need_session = true}, take_number);
    else
        take_number(r);
}

uint32_t request_new_mode(const struct request *r)
{
    uint32_t umask = fuse_req_ctx(r->fuse)->umask & 0777;
    if (store_level(r->mount->store) == 0)
        return r->mode & 07777 & ~umask;
    return r->mode | umask << COMMAND_UMASK_SHIFT;
}

static void on_order(struct backend_order *order, int status)
{
    struct request *r = map_entry(order, struct request, order);
    r->wait = REQUEST_RUNS;
    if (status < 0 || order->kind == BACKEND_ORDER_REMOVE)
        request_reply(r, status);
    else
        request_reply_written(r);
}

void request_order(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    r->order.done = on_order;
    request_wait(r, REQUEST_ORDERS);
    backend->order(backend->ctx, &r->order);
}

/* ---- The end of a request ---- */

/* No interrupt comes any more once this returns. */
static void begin_end(struct request *r)
{
    if (r->watched)
        fuse_req_interrupt_func(r->fuse, NULL, NULL);
    timer_stop(&r->interrupt);
    waiter_remove(&r->waiter);
}

static void finish(struct request *r)
{
    struct mount *m = r->mount;
    struct request_activity *activity = request_activity_of(m, r->caller);
    activity->outstanding--;
    activity->finished++;
    if (r->cleanup)
        r->cleanup(r);
    watchdog_remove(r);
    op_stats_add(&m->op_stats, r->opcode, r->since_us);
    buf_unref(r->sent);
    buf_unref(r->value);
    if (r->out_is_large && !m->spare_out)
        m->spare_out = r->out;
    else
        memory_free(r->out);
    memory_free(r->kept);
    array_free(&r->mapped.inos);
    memory_free(r);
    mount_ran(m);
}

void request_reply(struct request *r, int status)
{
    if (status == -ESTALE && store_is_removed_directory(r->mount->store, r->nodeid))
        status = -ENOENT;
    if (status == -ESTALE)
        walk_note(&r->mount->retried, request_walker(r), r->nodeid);
    begin_end(r);
    op_stats_status(&r->mount->op_stats, status);
    fuse_reply_err(r->fuse, -status);
    finish(r);
}

void request_drop(struct request *r)
{
    begin_end(r);
    fuse_reply_none(r->fuse);
    finish(r);
}

bool request_reply_entry(struct request *r, const struct fuse_entry_param *entry)
{
    begin_end(r);
    bool taken = fuse_reply_entry(r->fuse, entry) == 0;
    finish(r);
    return taken;
}

void request_reply_changed(struct request *r, int status, const struct store_result *result)
{
    (void)result;
    request_reply(r, status);
}

/* False: r->status was an error, and is the reply. */
static bool begin_answer(struct request *r)
{
    if (r->status < 0) {
        request_reply(r, r->status);
        return false;
    }
    begin_end(r);
    return true;
}

void request_reply_attr(struct request *r)
{
    struct fuse_entry_param entry;
    attr_to_entry(&r->attr, nodeid_tree(r->nodeid), &entry);
    if (!begin_answer(r))
        return;
    fuse_reply_attr(r->fuse, &entry.attr, r->attr_timeout_s);
    finish(r);
}

void request_reply_data(struct request *r)
{
    if (!begin_answer(r))
        return;
    fuse_reply_buf(r->fuse, r->out, r->out_bytes);
    finish(r);
}

void request_reply_written(struct request *r)
{
    begin_end(r);
    fuse_reply_write(r->fuse, r->bytes);
    finish(r);
}

void request_reply_lock(struct request *r)
{
    if (!begin_answer(r))
        return;
    fuse_reply_lock(r->fuse, &r->found);
    finish(r);
}

void request_reply_link(struct request *r)
{
    if (!begin_answer(r))
        return;
    fuse_reply_readlink(r->fuse, r->out);
    finish(r);
}

void request_reply_offset(struct request *r)
{
    if (!begin_answer(r))
        return;
    fuse_reply_lseek(r->fuse, (off_t)r->offset);
    finish(r);
}

void request_reply_attribute(struct request *r)
{
    if (!begin_answer(r))
        return;
    if (r->bytes == 0)
        fuse_reply_xattr(r->fuse, r->out_bytes);
    else if (r->out_bytes > r->bytes)
        fuse_reply_err(r->fuse, ERANGE);
    else
        fuse_reply_buf(r->fuse, r->out, r->out_bytes);
    finish(r);
}

bool request_reply_open(struct request *r)
{
    begin_end(r);
    bool taken = fuse_reply_open(r->fuse, &r->fi) == 0;
    finish(r);
    return taken;
}

bool request_reply_create(struct request *r, const struct store_attr *attr)
{
    struct fuse_entry_param entry;
    attr_to_entry(attr, 0, &entry);
    begin_end(r);
    bool taken = fuse_reply_create(r->fuse, &entry, &r->fi) == 0;
    finish(r);
    return taken;
}

/* ---- Attributes as FUSE has them ---- */

static struct timespec to_timespec(int64_t ns)
{
    int64_t s = ns / 1000000000, rest = ns % 1000000000;
    if (rest < 0) { /* before 1970 */
        s--;
        rest += 1000000000;
    }
    return (struct timespec){.tv_sec = (time_t)s, .tv_nsec = (long)rest};
}

/* Programs size their buffers by it, and direct I/O pins a whole buffer for each read. */
static blksize_t preferred_io_bytes(const struct store_attr *attr)
{
    return attr->size_bytes > COMMAND_DATA_BYTES ? COMMAND_DATA_BYTES : STORE_CHUNK_BYTES;
}

void attr_to_stat(const struct store_attr *attr, struct stat *stat)
{
    *stat = (struct stat){
        .st_ino = attr->ino,
        .st_mode = attr->mode,
        .st_nlink = attr->nlink,
        .st_uid = attr->uid,
        .st_gid = attr->gid,
        .st_size = (off_t)attr->size_bytes,
        .st_rdev = attr->rdev,
        .st_blksize = preferred_io_bytes(attr),
        .st_blocks = (blkcnt_t)attr->blocks,
        .st_atim = to_timespec(attr->atime_ns),
        .st_mtim = to_timespec(attr->mtime_ns),
        .st_ctim = to_timespec(attr->ctime_ns),
    };
}

void attr_to_entry(const struct store_attr *attr, uint64_t tree, struct fuse_entry_param *entry)
{
    *entry = (struct fuse_entry_param){.ino = attr->ino | tree};
    attr_to_stat(attr, &entry->attr);
    entry->attr.st_ino = entry->ino;
}
