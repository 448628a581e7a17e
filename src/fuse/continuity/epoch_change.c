/* SPDX-License-Identifier: MIT */
#include "fuse/continuity/epoch_change.h"

#include <errno.h>
#include <linux/fuse.h>
#include <xxhash.h>

#include "base/memory.h"
#include "base/thread.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/rename_race.h"
#include "fuse/continuity/epoch.h"
#include "fuse/continuity/held_requests.h"
#include "fuse/fence/fence.h"
#include "fuse/file/kept.h"
#include "fuse/inotify/relay.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/lock/lock_request.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"
#include "fuse/pages/layer.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/rewrite_ending.h"
#include "fuse/special/special.h"
#include "fuse/writeback/failed_pages.h"
#include "store/apply/acl.h"

enum { POLL_US = 2000 };

/* ---- Admitting requests: the loop ---- */

bool epoch_change_concerns_tree(const struct fuse_in_header *in)
{
    if (nodeid_is_own(in->nodeid))
        return special_is_txn(in->nodeid);
    switch (in->opcode) {
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
        return false;
    case FUSE_GETATTR:
    case FUSE_GETXATTR:
    case FUSE_STATFS:
        return in->nodeid != STORE_ROOT_INO;
    case FUSE_LOOKUP:
        return !nodeid_is_reserved(in->nodeid, (const char *)(in + 1));
    default:
        return true; /* INTERRUPT too, which must not overtake its request */
    }
}

/* The handlers of these need no nodeid, and free what is left of a stale file. */
static bool cleans_up(const struct mount *m, const struct fuse_in_header *in)
{
    if (in->opcode == FUSE_RELEASE)
        return handle_find(m, ((const struct fuse_release_in *)(in + 1))->fh) != NULL;
    return in->opcode == FUSE_FORGET || in->opcode == FUSE_RELEASEDIR;
}

/*
 * A running request may wait for this one: for a page's lock or writeback, or for its file's size
 * (pages/size_refresh.h). No file outlives the epoch, so holding it would only put its failure off.
 */
static bool may_block_draining(const struct mount *m, const struct fuse_in_header *in)
{
    if (in->opcode == FUSE_GETATTR)
        return in->pid && (pid_t)in->pid == m->pages->sizes.asker;
    return (in->opcode == FUSE_READ || in->opcode == FUSE_WRITE) && !nodeid_is_own(in->nodeid);
}

/* The walk that follows ends at another inode. Its open must not get ESTALE too. */
static void refuse_stale(struct mount *m, const struct fuse_in_header *in)
{
    request_note_rewalk(m, (pid_t)in->pid, NODEID_SCRATCH); /* which no program can open */
    reply_threads_answer(m, in, -ESTALE);
}

static bool is_closed_to(const struct mount *m, const struct fuse_in_header *in)
{
    return m->epoch->state >= EPOCH_DRAINING && epoch_change_concerns_tree(in);
}

bool epoch_change_holds(const struct mount *m, const struct fuse_in_header *in)
{
    return is_closed_to(m, in) && !may_block_draining(m, in);
}

bool epoch_change_admit(struct mount *m, struct fuse_in_header *in)
{
    if (is_closed_to(m, in)) {
        reply_threads_answer(m, in, -ESTALE);
        return false;
    }
    if (rename_race_translate(m, in) || epoch_translate(m->epoch, in) || cleans_up(m, in))
        return true;
    if (in->opcode == FUSE_FLUSH || in->opcode == FUSE_RELEASE)
        reply_threads_answer(m, in, 0);
    else
        refuse_stale(m, in);
    return false;
}

/* ---- Draining: the loop ---- */

/* A failed LOOKUP would make the kernel drop the name, so it is served afresh, as GETATTR is. */
static void on_barrier_cancelled(struct backend_barrier *barrier, int status)
{
    (void)status;
    struct request *r = map_entry(barrier, struct request, barrier);
    r->wait = REQUEST_RUNS;
    if (r->opcode != FUSE_LOOKUP && r->opcode != FUSE_GETATTR) {
        request_reply(r, -ESTALE);
        return;
    }
    struct fuse_in_header *in = memcpy(memory_alloc(r->raw->len), r->raw, r->raw->len);
    in->nodeid = epoch_kernel_id(r->mount, in->nodeid);
    held_requests_add(r->mount, in);
    memory_free(in);
    request_drop(r);
}

static bool waits(const struct request *r)
{
    return r->wait == REQUEST_LOOKS || r->wait == REQUEST_PARKED || r->wait == REQUEST_WAITS;
}

static void end_wait(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    if (r->wait == REQUEST_LOOKS) {
        r->barrier.done = on_barrier_cancelled;
        backend->cancel_barrier(backend->ctx, &r->barrier);
        return;
    }
    if (r->wait == REQUEST_WAITS)
        held_locks_suspend_wait(lock_request_of(r));
    request_reply(r, -ESTALE);
}

static struct request *find_request(struct mount *m, bool waiting)
{
    list_for_each_entry (struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (epoch_change_concerns_tree(r->raw) && (!waiting || waits(r)))
            return r;
    return NULL;
}

static struct handle *find_closable(struct mount *m)
{
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount)
        if (!nodeid_is_own(h->inode->link.key) && !h->released &&
            !deferred_is_committing(deferred_state_of(&h->rewrite)))
            return h;
    return NULL;
}

/* The holder of a lost lock stays fenced until it closes the descriptor (fence/fence.h). */
static void revoke_handle(struct handle *handle)
{
    const struct handle was = *handle;
    held_locks_release(handle);
    deferred_abandon(handle);
    if (!fence_is_lost(&was.fence))
        return;
    struct handle *revoked = handle_reopen_revoked(&was);
    fence_lose(revoked);
    lock_owner_record(revoked);
}

static bool uses_inodes(const struct mount *m)
{
    map_for_each (link, &m->files->inodes)
        if (!nodeid_is_own(link->key))
            return true;
    return false;
}

/* False: something is still running. */
static bool drain(struct mount *m)
{
    for (struct request *r; (r = find_request(m, true));)
        end_wait(r);
    if (find_request(m, false))
        return false;
    failed_pages_drop_all(m, "the tree was replaced");
    for (struct handle *h; (h = find_closable(m));)
        revoke_handle(h);
    rewrite_ending_drop_failed(m);
    if (uses_inodes(m))
        return false;
    kept_release_all(m);
    return m->files->kept_releases == 0;
}

/* A suspension has requests of this epoch, so it goes first. */
static void on_poll(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct epoch, poll)->mount;
    struct epoch *e = m->epoch;
    if (e->state == EPOCH_ASKED && m->intake.open && !m->intake.holds_back) {
        e->state = EPOCH_DRAINING;
        m->running++;
        ledger_updates_note_progress(m); /* the numbering is void until the tree is replaced */
    }
    if (e->state == EPOCH_DRAINING && drain(m))
        e->state = EPOCH_DRAINED;
    else if (e->state == EPOCH_DRAINING || m->intake.open)
        timer_start(m->timers, timer, TIMER_10_MS);
}

static void on_asked(struct inbox_item *item)
{
    struct mount *m = map_entry(item, struct epoch, item)->mount;
    m->epoch->poll.expired = on_poll;
    if (m->intake.open)
        on_poll(&m->epoch->poll);
}

/* ---- Choosing the carried directories: the caller's thread ---- */

struct directory {
    struct map_link link; /* by inode number */
    uint64_t parent;
    uint64_t identity; /* in the old tree */
    char name[];
};

static void add_directory(void *directories, uint64_t nodeid, struct kernel_name name)
{
    size_t bytes = strlen(name.text) + 1;
    struct directory *d = memory_alloc(sizeof(*d) + bytes);
    d->parent = name.dir;
    memcpy(d->name, name.text, bytes);
    map_insert(directories, nodeid, &d->link);
}

static void remove_directory(struct map *directories, struct map_link *link)
{
    map_remove(directories, link);
    memory_free(map_entry(link, struct directory, link));
}

/* A hash of its permissions. 0: its name leads elsewhere, or the store cannot tell. */
static uint64_t identity_of(struct store *store, const struct directory *d)
{
    struct store_attr attr;
    struct buf *acl = NULL;
    int status = store_lookup(store, d->parent, d->name, strlen(d->name), &attr);
    if (status < 0 || attr.ino != d->link.key)
        return 0;
    status = attr.has_xattrs ? store_getxattr(store, attr.ino, ACL_ACCESS, &acl) : 0;
    const uint64_t fields[] = {attr.mode, attr.uid, attr.gid,
                               acl ? XXH3_64bits(acl->data, acl->bytes) : 0};
    buf_unref(acl);
    return status == 0 || status == -ENODATA ? XXH3_64bits(fields, sizeof(fields)) : 0;
}

static struct map *list_directories(struct mount *m)
{
    struct map *directories = memory_alloc(sizeof(*directories));
    map_init(directories);
    add_directory(directories, STORE_ROOT_INO, (struct kernel_name){STORE_ROOT_INO, "."});
    notify_list_directories(m, add_directory, directories);
    map_for_each (link, directories) {
        struct directory *d = map_entry(link, struct directory, link);
        d->identity = identity_of(m->store, d);
    }
    return directories;
}

static bool reaches_root(const struct map *directories, struct map_link *link)
{
    while (link && link->key != STORE_ROOT_INO)
        link = map_find(directories, map_entry(link, struct directory, link)->parent);
    return link != NULL;
}

static void keep_unchanged(struct store *store, struct map *directories)
{
    map_for_each (link, directories) {
        const struct directory *d = map_entry(link, struct directory, link);
        if (d->identity == 0 || d->identity != identity_of(store, d))
            remove_directory(directories, link);
    }
    map_for_each (link, directories)
        if (!reaches_root(directories, link))
            remove_directory(directories, link);
}

/* ---- The whole ---- */

static void on_replaced(struct inbox_item *item)
{
    struct mount *m = map_entry(item, struct epoch, item)->mount;
    struct map *carried = m->epoch->directories;
    for (struct map_link *alias; (alias = map_any(&m->files->aliases));)
        inode_remove_alias(m, alias->key);
    struct array stale = {0};
    notify_forget_all_but(m, carried, &stale);
    epoch_advance(m->epoch, carried);
    last_walk_clear(&m->requests->rewalks); /* their inode numbers and indexes are void */
    ledger_updates_note_epoch(m);
    relay_note_stale(m->relay, &stale);
    array_free(&stale);
    m->epoch->state = EPOCH_SERVING;
    held_requests_serve(m);
    map_for_each (link, carried)
        remove_directory(carried, link);
    map_close(carried);
    memory_free(carried);
    mount_ran(m);
}

static bool await_state(const struct epoch *e, enum epoch_state state, const atomic_bool *cancel)
{
    while (e->state != state && !*cancel)
        usleep(POLL_US);
    return e->state == state;
}

int epoch_change_run(struct mount *m, const atomic_bool *cancel, int (*replace)(void *ctx),
                     void *ctx)
{
    debug_assert_thread("apply");
    struct epoch *e = m->epoch;
    if (!await_state(e, EPOCH_SERVING, cancel))
        return -ECANCELED;
    e->state = EPOCH_ASKED;
    e->item.deliver = on_asked;
    inbox_put(m->inbox, &e->item);
    if (!await_state(e, EPOCH_DRAINED, cancel))
        return -ECANCELED;
    e->directories = list_directories(m);
    int status = replace(ctx);
    keep_unchanged(m->store, e->directories);
    e->item.deliver = on_replaced;
    inbox_put(m->inbox, &e->item);
    return status;
}
