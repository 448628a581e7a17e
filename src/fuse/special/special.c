/* SPDX-License-Identifier: MIT */
#include "fuse/special/special.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "fuse/caller/credentials.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"
#include "fuse/special/event_file.h"
#include "fuse/special/fleet_file.h"
#include "fuse/special/history_files.h"
#include "fuse/special/txn_file.h"
#include "store/fleet.h"

enum {
    TEXT_BYTES = BACKEND_STATUS_BYTES,
    METRICS_BYTES = 1024 * 1024, /* with all members */
    MEMBER_TEXT_BYTES = 256,
    /*
     * st_size, as for sysfs attributes: the text is made when it is read. Never 0, or sendfile(2)
     * would find an end of file without asking.
     */
    SHOWN_BYTES = 4096,
    TXN_SHOWN_BYTES = 40 << 20, /* its results are read at the offset after its text */
    DAY_S = 24 * 60 * 60,
};

enum { STATUS = 1, LEADER, RAFT_DIR, MEMBERS_DIR, SNAPSHOT, SCRUB, METRICS };

#define NODEID(k)    (NODEID_SPECIAL | (k))
#define LOCAL_ROOT   (NODEID_LOCAL | STORE_ROOT_INO)
#define MEMBER_MARK  ((uint64_t)1 << 48) /* below it, a hash of the member's name */
#define EVENTS_MARK  ((uint64_t)1 << 49) /* below both, an index */
#define TXN_MARK     ((uint64_t)1 << 50) /* below all three, a counter */
#define TXN          NODEID(TXN_MARK)
#define UPDATES_MARK ((uint64_t)1 << 51) /* with EVENTS_MARK */
#define EVENTS(from) (NODEID_SPECIAL | EVENTS_MARK | (from))

struct special_file {
    struct list_link link; /* in mount->special_files */
    struct mount *mount;
    uint64_t nodeid;
    char new_member[NAME_MAX + 1];   /* that is to be made, or empty */
    char refusal[BACKEND_WHY_BYTES]; /* why the last write was refused, or empty */
    uint64_t seen; /* the state counter at the last read of offset 0; 0: unread or outdated */
    struct fuse_pollhandle *poll;
    struct command_caller opener; /* only its uid, unless the file is txn or has events */
    struct allowance allowance;
    size_t text_bytes;
    char *text;
};

/* ---- Names and numbers ---- */

static const struct {
    uint64_t parent;
    const char *name;
    uint64_t nodeid;
} names[] = {
    {STORE_ROOT_INO, ".status", NODEID(STATUS)},
    {STORE_ROOT_INO, ".leader", NODEID(LEADER)},
    {STORE_ROOT_INO, ".raft", NODEID(RAFT_DIR)},
    {NODEID(RAFT_DIR), "clients", SPECIAL_CLIENTS},
    {NODEID(RAFT_DIR), "connections", SPECIAL_CONNECTIONS},
    {NODEID(RAFT_DIR), "events", EVENTS(SPECIAL_EVENTS_NOW)},
    {NODEID(RAFT_DIR), "history", HISTORY_FILES_ROOT},
    {NODEID(RAFT_DIR), "local", LOCAL_ROOT},
    {NODEID(RAFT_DIR), "members", NODEID(MEMBERS_DIR)},
    {NODEID(RAFT_DIR), "metrics", NODEID(METRICS)},
    {NODEID(RAFT_DIR), "scrub", NODEID(SCRUB)},
    {NODEID(RAFT_DIR), "snapshot", NODEID(SNAPSHOT)},
    {NODEID(RAFT_DIR), "snapshots", NODEID_SNAPSHOTS},
    {NODEID(RAFT_DIR), "txn", TXN},
    {NODEID(RAFT_DIR), "updates", EVENTS(SPECIAL_EVENTS_NOW) | UPDATES_MARK},
    {NODEID(RAFT_DIR), "volumes", SPECIAL_VOLUMES},
};

/* FNV-1a, cut to 48 bits. */
static uint64_t member_nodeid(const char *name)
{
    uint64_t hash = 0xcbf29ce484222325u;
    for (; *name; name++)
        hash = (hash ^ (uint8_t)*name) * 0x100000001b3u;
    return NODEID_SPECIAL | MEMBER_MARK | (hash & (MEMBER_MARK - 1));
}

static bool find_member(struct mount *m, uint64_t nodeid, char name[NAME_MAX + 1],
                        char text[MEMBER_TEXT_BYTES])
{
    const struct backend *backend = m->backend;
    for (unsigned k = 0;
         backend->member(backend->ctx, k, name, NAME_MAX + 1, text, MEMBER_TEXT_BYTES); k++)
        if (member_nodeid(name) == nodeid)
            return true;
    return false;
}

static bool is_member(uint64_t nodeid)
{
    return nodeid & MEMBER_MARK;
}

bool special_is_events(uint64_t nodeid)
{
    return nodeid_is_special(nodeid) && (nodeid & EVENTS_MARK);
}

bool special_is_updates(uint64_t nodeid)
{
    return special_is_events(nodeid) && (nodeid & UPDATES_MARK);
}

uint64_t special_events_from(uint64_t nodeid)
{
    return nodeid & SPECIAL_EVENTS_NOW;
}

/* The number behind "events@"; false: it is none, or higher than any index. */
static bool read_events_from(const char *name, uint64_t *from)
{
    static const char start[] = "events@";
    const char *digits = name + strlen(start);
    if (strncmp(name, start, strlen(start)) != 0 || !isdigit((unsigned char)*digits))
        return false;
    char *end;
    errno = 0;
    *from = strtoull(digits, &end, 10);
    return *end == '\0' && errno == 0 && *from < SPECIAL_EVENTS_NOW;
}

bool special_is_txn(uint64_t nodeid)
{
    return nodeid_is_special(nodeid) && (nodeid & TXN_MARK);
}

bool special_is_fleet(uint64_t nodeid)
{
    return nodeid == SPECIAL_VOLUMES || nodeid == SPECIAL_CLIENTS || nodeid == SPECIAL_CONNECTIONS;
}

/*
 * The kernel sends one WRITE of an inode at a time. So each lookup of .raft/txn gets an inode of
 * its own; that of the last lookup is reused once it has been opened and closed. Never by another
 * user: the first could still reopen it, hold its lock, or leave a writeback error on it.
 */
static uint64_t take_txn_nodeid(struct mount *m)
{
    uint32_t uid = m->channel.request->uid;
    if (!m->txn_nodeid_is_free || m->txn_nodeid_uid != uid)
        m->txn_nodeid = TXN | ((m->txn_nodeid + 1) & (MEMBER_MARK - 1));
    m->txn_nodeid_is_free = false;
    m->txn_nodeid_uid = uid;
    return m->txn_nodeid;
}

static bool is_writable(uint64_t nodeid)
{
    if (history_files_has(nodeid))
        return nodeid & HISTORY_FILES_WRITABLE;
    return special_is_txn(nodeid) || nodeid == NODEID(LEADER) || nodeid == NODEID(SNAPSHOT) ||
           nodeid == NODEID(SCRUB) || is_member(nodeid) ||
           (special_is_fleet(nodeid) && nodeid != SPECIAL_CONNECTIONS);
}

static void fill_stat(struct mount *m, uint64_t nodeid, struct stat *stat)
{
    bool dir =
        nodeid == NODEID(RAFT_DIR) || nodeid == NODEID(MEMBERS_DIR) || nodeid == NODEID_SNAPSHOTS;
    struct timespec since = {.tv_sec = (time_t)(m->mounted_ns / 1000000000),
                             .tv_nsec = (long)(m->mounted_ns % 1000000000)};
    /* Directories look writable to their owner, so that it is us who refuse: EPERM, not EACCES. */
    mode_t mode = dir ? S_IFDIR | 0755 : S_IFREG | (is_writable(nodeid) ? 0644 : 0444);
    *stat = (struct stat){.st_ino = nodeid,
                          .st_mode = mode,
                          .st_nlink = dir ? 2 : 1,
                          .st_uid = m->owner_uid,
                          .st_gid = m->owner_gid,
                          .st_size = dir ? 0 : SHOWN_BYTES,
                          .st_blksize = SHOWN_BYTES,
                          .st_atim = since,
                          .st_mtim = since,
                          .st_ctim = since};
    if (special_is_fleet(nodeid))
        stat->st_mode &= S_IFREG | S_IRWXU;
    if (history_files_has(nodeid))
        history_files_stat(m, nodeid, stat);
    if (!special_is_txn(nodeid))
        return;
    stat->st_ino = TXN;
    stat->st_mode = S_IFREG | 0666;
    stat->st_size = TXN_SHOWN_BYTES;
}

/* Whether a caller has created it, and is about to write what it is. */
static bool is_new_member(struct mount *m, uint64_t nodeid)
{
    list_for_each_entry (const struct special_file, file, &m->special_files, link)
        if (file->nodeid == nodeid && file->new_member[0])
            return true;
    return false;
}

int special_getattr(struct mount *m, uint64_t nodeid, struct stat *stat)
{
    char name[NAME_MAX + 1], text[MEMBER_TEXT_BYTES];
    if (is_member(nodeid) && !find_member(m, nodeid, name, text) && !is_new_member(m, nodeid))
        return -ESTALE;
    fill_stat(m, nodeid, stat);
    return 0;
}

/* A member may go at any time, and the local tree's root may change: only the others last. */
static int fill_entry(struct mount *m, uint64_t nodeid, struct fuse_entry_param *entry)
{
    if (special_is_fleet(nodeid) && store_is_replica(m->store))
        return -ENOENT;
    if (special_is_txn(nodeid)) {
        *entry = (struct fuse_entry_param){.ino = take_txn_nodeid(m), .attr_timeout = DAY_S};
        return special_getattr(m, nodeid, &entry->attr);
    }
    *entry = (struct fuse_entry_param){.ino = nodeid};
    if (nodeid == HISTORY_FILES_ROOT && !m->backend->read_history)
        return -ENOENT;
    if (!is_member(nodeid) && !history_files_has(nodeid))
        entry->entry_timeout = DAY_S;
    if (nodeid != LOCAL_ROOT) {
        /* A file's size is never cached: O_TRUNC leaves 0, and lseek(2) needs the text's. */
        int status = special_getattr(m, nodeid, &entry->attr);
        entry->attr_timeout = S_ISDIR(entry->attr.st_mode) ? entry->entry_timeout : 0;
        return status;
    }
    struct store_attr attr;
    int status = store_getattr(m->store, STORE_ROOT_INO, &attr);
    if (status == -EAGAIN) { /* not in memory; the kernel caches none, and asks by GETATTR */
        attr = (struct store_attr){.ino = STORE_ROOT_INO, .mode = S_IFDIR, .nlink = 2};
        status = 0;
    }
    if (status == 0)
        attr_to_stat(&attr, &entry->attr);
    entry->attr.st_ino = LOCAL_ROOT;
    return status;
}

int special_lookup(struct mount *m, uint64_t parent, const char *name,
                   struct fuse_entry_param *entry)
{
    if (parent != STORE_ROOT_INO && !nodeid_is_special(parent))
        return 1;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (names[i].parent == parent && strcmp(names[i].name, name) == 0)
            return fill_entry(m, names[i].nodeid, entry);
    if (parent == NODEID(MEMBERS_DIR))
        return fill_entry(m, member_nodeid(name), entry) == 0 ? 0 : -ENOENT;
    if (history_files_has(parent)) {
        uint64_t nodeid;
        int status = history_files_lookup(m, parent, name, &nodeid);
        return status < 0 ? status : fill_entry(m, nodeid, entry);
    }
    uint64_t from;
    if (parent == NODEID(RAFT_DIR) && read_events_from(name, &from))
        return fill_entry(m, EVENTS(from), entry);
    return parent == STORE_ROOT_INO ? 1 : -ENOENT;
}

bool special_entry(struct mount *m, uint64_t dir, unsigned k, char name[NAME_MAX + 1],
                   struct fuse_entry_param *entry)
{
    if (dir == NODEID(MEMBERS_DIR)) {
        char text[MEMBER_TEXT_BYTES];
        return m->backend->member(m->backend->ctx, k, name, NAME_MAX + 1, text, sizeof(text)) &&
               fill_entry(m, member_nodeid(name), entry) == 0;
    }
    if (dir == NODEID_SNAPSHOTS) {
        unsigned tree;
        *entry = (struct fuse_entry_param){.attr.st_mode = S_IFDIR}; /* the rest is looked up */
        if (!history_entry(m->history, k, name, &tree))
            return false;
        entry->attr.st_ino = nodeid_snapshot_root(tree);
        return true;
    }
    if (dir == STORE_ROOT_INO && m->special_hidden)
        return false;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        bool hidden = names[i].nodeid == NODEID(RAFT_DIR) || special_is_events(names[i].nodeid) ||
                      special_is_txn(names[i].nodeid) || special_is_fleet(names[i].nodeid) ||
                      history_files_has(names[i].nodeid);
        if (names[i].parent == dir && !hidden && k-- == 0) {
            snprintf(name, NAME_MAX + 1, "%s", names[i].name);
            return fill_entry(m, names[i].nodeid, entry) == 0;
        }
    }
    return false;
}

/* ---- Reading ---- */

static size_t print_text(const struct special_file *file, char *out, size_t out_bytes)
{
    struct mount *m = file->mount;
    const struct backend *backend = m->backend;
    char name[NAME_MAX + 1], text[MEMBER_TEXT_BYTES];
    if (file->refusal[0])
        return (size_t)snprintf(out, out_bytes, "error: %s\n", file->refusal);
    if (file->nodeid == NODEID(STATUS))
        return backend->status_text(backend->ctx, out, out_bytes);
    if (file->nodeid == NODEID(LEADER))
        return backend->leader_text(backend->ctx, out, out_bytes);
    if (file->nodeid == NODEID(SNAPSHOT))
        return backend->snapshot_text(backend->ctx, out, out_bytes);
    if (file->nodeid == NODEID(SCRUB))
        return backend->scrub_text(backend->ctx, out, out_bytes);
    if (file->nodeid == NODEID(METRICS))
        return backend->metrics_text(backend->ctx, &m->op_stats, out, out_bytes);
    bool found = is_member(file->nodeid) && find_member(m, file->nodeid, name, text);
    return found ? (size_t)snprintf(out, out_bytes, "%s\n", text) : 0;
}

static void set_text(struct special_file *file, const char *text, size_t bytes)
{
    file->text = memcpy(memory_realloc(file->text, bytes + 1), text, bytes);
    file->text_bytes = bytes;
    allowance_charge(&file->allowance, bytes);
}

void special_set_text(struct handle *handle, const char *text, size_t bytes)
{
    set_text(handle->special, text, bytes);
}

/* False: the allowance does not cover the text. An open file is never refused a newer one. */
static bool format(struct special_file *file)
{
    if (history_files_has(file->nodeid))
        return true;
    size_t most = file->nodeid == NODEID(METRICS) ? METRICS_BYTES : TEXT_BYTES;
    char *text = memory_alloc(most);
    size_t bytes = print_text(file, text, most);
    bool covered = allowance_covers(&file->allowance, bytes);
    set_text(file, text, bytes);
    memory_free(text);
    return covered;
}

static struct special_file *add_file(struct handle *handle, uint32_t uid, const char *new_member)
{
    struct mount *m = handle->mount;
    struct special_file *file = memory_zalloc(sizeof(*file));
    file->mount = m;
    file->nodeid = handle->nodeid;
    file->opener.uid = uid;
    allowance_open(&file->allowance, &m->allowances, uid, ALLOWANCE_TEXTS);
    snprintf(file->new_member, sizeof(file->new_member), "%s", new_member);
    handle->special = file;
    list_push_front(&m->special_files, &file->link);
    return file;
}

static int open_file(fuse_req_t req, uint64_t nodeid, int flags, const char *new_member,
                     struct handle **out)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    struct handle *handle = handle_open(fuse_req_userdata(req), nodeid, flags, 0);
    struct special_file *file = add_file(handle, ctx->uid, new_member);
    if (special_is_txn(nodeid) || special_is_events(nodeid)) {
        caller_init_opener(&file->opener, req);
    } else if (!format(file)) {
        special_close(handle);
        return -ENOBUFS;
    }
    if (special_is_txn(nodeid))
        handle->txn = txn_file_open(handle->mount, ctx->uid, ctx->gid);
    *out = handle;
    return 0;
}

int special_open(fuse_req_t req, uint64_t nodeid, int flags, struct handle **out)
{
    struct stat stat;
    bool writes = (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC);
    if (writes && !is_writable(nodeid))
        return -EACCES;
    int status = special_getattr(fuse_req_userdata(req), nodeid, &stat);
    return status < 0 ? status : open_file(req, nodeid, flags, "", out);
}

int special_create(fuse_req_t req, uint64_t parent, const char *name, int flags,
                   struct handle **out, struct fuse_entry_param *entry)
{
    struct mount *m = fuse_req_userdata(req);
    if (parent != NODEID(MEMBERS_DIR))
        return nodeid_refusal(parent, name);
    bool exists = special_lookup(m, parent, name, entry) == 0;
    if (exists && (flags & O_EXCL))
        return -EEXIST;
    if (exists)
        return special_open(req, entry->ino, flags, out);
    *entry = (struct fuse_entry_param){.ino = member_nodeid(name)};
    fill_stat(m, entry->ino, &entry->attr);
    return open_file(req, entry->ino, flags, name, out);
}

void special_close(struct handle *handle)
{
    struct mount *m = handle->mount;
    struct special_file *file = handle->special;
    list_remove(&file->link);
    if (file->poll)
        fuse_pollhandle_destroy(file->poll);
    if (special_is_events(file->nodeid))
        event_file_release(handle);
    if (file->nodeid == m->txn_nodeid)
        m->txn_nodeid_is_free = true;
    txn_file_close(handle->txn);
    caller_close(&file->opener);
    allowance_close(&file->allowance);
    memory_free(file->text);
    memory_free(file);
    handle_close(handle);
}

const struct command_caller *special_opener(const struct handle *handle)
{
    return &handle->special->opener;
}

size_t special_read(struct handle *handle, uint64_t offset, size_t bytes, void *out)
{
    struct special_file *file = handle->special;
    if (offset == 0 && !special_is_fleet(file->nodeid)) {
        format(file); /* which may call mount_health_changed() */
        file->seen = handle->mount->state_counter;
    }
    size_t got = 0;
    if (offset < file->text_bytes) {
        size_t left = file->text_bytes - (size_t)offset;
        got = left < bytes ? left : bytes;
        memcpy(out, file->text + offset, got);
    }
    return got;
}

void special_adjust_size(const struct handle *handle, struct stat *stat)
{
    if ((off_t)handle->special->text_bytes > stat->st_size)
        stat->st_size = (off_t)handle->special->text_bytes;
}

/* ---- Writing ---- */

/* What was written, without the newline that `echo` adds; false if that is no text for an order. */
static bool copy_text(const struct request *r, char *out, size_t out_bytes)
{
    const char *text = r->data;
    size_t n = r->bytes;
    while (n > 0 && isspace((unsigned char)text[n - 1]))
        n--;
    if (n == 0 || n >= out_bytes || memchr(text, '\0', n))
        return false;
    memcpy(out, text, n);
    out[n] = '\0';
    return true;
}

/* NAME, or NAME HOST:PORT as .leader shows it. The name alone identifies the member. */
static bool read_leader(const char *text, char name[NAME_MAX + 1])
{
    text += strspn(text, " \t");
    size_t bytes = strcspn(text, " \t");
    const char *address = text + bytes + strspn(text + bytes, " \t");
    snprintf(name, NAME_MAX + 1, "%.*s", (int)bytes, text);
    return bytes <= NAME_MAX && (!*address || (strchr(address, ':') && !strpbrk(address, " \t\n")));
}

/* Makes the order that is written; 0 or a negative errno. */
static int read_order(const struct request *r, const struct special_file *file,
                      struct backend_order *order)
{
    char text[MEMBER_TEXT_BYTES];
    uint64_t nodeid = file->nodeid;
    *order = (struct backend_order){.kind = BACKEND_ORDER_SNAPSHOT};
    if (nodeid == NODEID(SNAPSHOT))
        return 0;
    if (nodeid == NODEID(SCRUB)) {
        order->kind = BACKEND_ORDER_SCRUB;
        return 0;
    }
    if (nodeid == NODEID(LEADER)) {
        order->kind = BACKEND_ORDER_TRANSFER;
        return copy_text(r, text, sizeof(text)) && read_leader(text, order->name) ? 0 : -EINVAL;
    }
    order->kind = file->new_member[0] ? BACKEND_ORDER_ADD : BACKEND_ORDER_MEMBER;
    if (file->new_member[0])
        memcpy(order->name, file->new_member, sizeof(order->name));
    else if (!find_member(r->mount, nodeid, order->name, text))
        return -ESTALE;
    return copy_text(r, order->text, sizeof(order->text)) ? 0 : -EINVAL;
}

struct order_request {
    struct request request;
    struct backend_order order;
};

static void on_order(struct backend_order *order, int status)
{
    struct request *r = &map_entry(order, struct order_request, order)->request;
    r->wait = REQUEST_RUNS;
    if (status < 0 || order->kind == BACKEND_ORDER_REMOVE)
        request_reply(r, status);
    else
        request_reply_written(r);
}

static void send_order(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    r->order = &request_state(r, struct order_request)->order;
    r->order->done = on_order;
    request_wait(r, REQUEST_ORDERS);
    backend->order(backend->ctx, r->order);
}

/* A new member has no replica to take a snapshot of until it has applied an entry. */
static bool needs_first_entry(const struct mount *m, const struct backend_order *order)
{
    return order->kind == BACKEND_ORDER_SNAPSHOT && !m->backend->is_client &&
           store_applied_index(m->store) == 0;
}

/* The kernel keeps the error with the inode, and reports it to the next writer. */
static void refuse_writeback(fuse_req_t req, uint64_t nodeid)
{
    struct mount *m = fuse_req_userdata(req);
    if (nodeid == m->txn_nodeid) {
        m->txn_nodeid_is_free = false;
        take_txn_nodeid(m);
    }
    fuse_reply_err(req, EINVAL);
}

static void write_order(fuse_req_t req, uint64_t nodeid, const char *data, size_t bytes,
                        const struct fuse_file_info *fi)
{
    struct order_request *op = request_new_with(struct order_request, req, nodeid);
    struct request *r = &op->request;
    struct special_file *file = handle_of(req, fi)->special;
    r->data = data;
    r->bytes = bytes;
    int status = read_order(r, file, &op->order);
    file->refusal[0] = '\0';
    op->order.why = file->refusal; /* the write keeps the file open */
    if (status < 0)
        request_reply(r, status);
    else if (needs_first_entry(r->mount, &op->order))
        request_confirm(r, send_order);
    else
        send_order(r);
}

void special_write(fuse_req_t req, uint64_t nodeid, const char *data, size_t bytes,
                   const struct fuse_file_info *fi)
{
    if (fi->writepage)
        refuse_writeback(req, nodeid);
    else if (special_is_txn(nodeid))
        txn_file_write(req, data, bytes, fi);
    else if (special_is_fleet(nodeid))
        fleet_file_write(req, nodeid, data, bytes, fi);
    else if (history_files_has(nodeid))
        history_files_write(req, nodeid, bytes, fi);
    else
        write_order(req, nodeid, data, bytes, fi);
}

void special_unlink(fuse_req_t req, uint64_t dir, const char *name)
{
    struct order_request *op = request_new_with(struct order_request, req, dir);
    struct request *r = &op->request;
    if (!request_set_name(r, name))
        return;
    op->order.kind = BACKEND_ORDER_REMOVE;
    memcpy(op->order.name, r->name, sizeof(r->name));
    if (dir == NODEID(MEMBERS_DIR))
        send_order(r);
    else
        request_reply(r, nodeid_refusal(dir, name));
}

int special_truncate(struct mount *m, uint64_t nodeid, struct stat *stat)
{
    return is_writable(nodeid) ? special_getattr(m, nodeid, stat) : -EACCES;
}

/* ---- poll ---- */

unsigned special_poll(struct handle *handle, struct fuse_pollhandle *ph)
{
    struct special_file *file = handle->special;
    if (ph && file->poll)
        fuse_pollhandle_destroy(file->poll);
    if (ph)
        file->poll = ph;
    if (handle->events)
        return event_file_is_ready(handle->mount, handle->events) ? POLLIN | POLLRDNORM : 0;
    bool changed = file->seen != handle->mount->state_counter;
    return POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM | (changed ? POLLPRI | POLLERR : 0);
}

/* The kernel only wakes up who polls, so this waits for nothing. One notification uses one up. */
static void wake_poller(struct special_file *file)
{
    if (!file->poll)
        return;
    fuse_lowlevel_notify_poll(file->poll);
    fuse_pollhandle_destroy(file->poll);
    file->poll = NULL;
}

static void wake_pollers(struct mount *m, bool of_events)
{
    list_for_each_entry (struct special_file, file, &m->special_files, link) {
        if (special_is_events(file->nodeid) == of_events)
            wake_poller(file);
    }
}

void mount_health_changed(struct mount *m)
{
    list_for_each_entry (struct special_file, file, &m->special_files, link) {
        if (file->nodeid != NODEID(STATUS))
            continue;
        file->seen = 0;
        wake_poller(file);
    }
}

void mount_state_changed(struct mount *m)
{
    m->state_counter++;
    wake_pollers(m, false);
}

void special_wake_event_pollers(struct mount *m)
{
    wake_pollers(m, true);
}

void special_wake_all_pollers(struct mount *m)
{
    wake_pollers(m, false);
    wake_pollers(m, true);
}

/* ---- A restart in place ---- */

void special_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->handles, of_mount) {
        const struct special_file *file = handle->special;
        if (!file)
            continue;
        const struct handover_special_file record = {.handle = handle->id.key, .seen = file->seen};
        handover_add(h, HANDOVER_SPECIAL_FILE, record);
        handover_add_data(h, file->new_member, strlen(file->new_member) + 1);
        handover_add_data(h, file->refusal, strlen(file->refusal) + 1);
        handover_add_data(h, file->text, file->text_bytes);
        caller_save_opener(&file->opener, handle->id.key, h);
        if (handle->events)
            event_file_save(handle, h);
        if (handle->txn)
            txn_file_save(handle, h);
    }
}

void special_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_special_file record;
    handover_for_each (cursor, h, HANDOVER_SPECIAL_FILE, record) {
        const char *refusal = cursor.data + strlen(cursor.data) + 1;
        const char *text = refusal + strlen(refusal) + 1;
        size_t bytes = cursor.data_bytes - (size_t)(text - cursor.data);
        struct special_file *file = add_file(handle_find(m, record.handle), 0, cursor.data);
        snprintf(file->refusal, sizeof(file->refusal), "%s", refusal);
        file->seen = record.seen;
        set_text(file, text, bytes);
    }
    struct handover_opener opener; /* without one a handle counts as root's, which sets no limit */
    handover_for_each (cursor, h, HANDOVER_OPENER, opener) {
        struct special_file *file = handle_find(m, opener.handle)->special;
        caller_restore_opener(&file->opener, &opener, cursor.data, cursor.data_bytes);
        allowance_close(&file->allowance);
        allowance_open(&file->allowance, &m->allowances, file->opener.uid, ALLOWANCE_TEXTS);
        allowance_charge(&file->allowance, file->text_bytes);
    }
    event_file_restore_all(m, h);
    txn_file_restore_all(m, h);
}
