/* SPDX-License-Identifier: MIT */
/*
 * request.h - one FUSE request, from its arrival to its reply.
 *
 * An operation is a chain of short functions. Each ends in a reply, or names the next function and
 * when it runs: once this replica is current (request_look), once the store has answered
 * (request_ask), once a change is applied (ops/propose.h), once something else on the loop has
 * happened (request_park). No thread waits in between. What
 * libfuse passes to an operation is valid only until that returns, so it is copied.
 *
 *     request_new -> [deferred_hold] -> request_look -> request_ask -> request_reply_...
 *                 -> [deferred_hold] -> propose -> the result -> request_reply_...
 *
 * Interrupts: libfuse says that the caller was sent a signal. Only a fatal one ends the request; so
 * a timer looks at the caller, at first at once and then every 20 ms, as long as the request waits
 * (FUSE tells of the first signal only).
 *
 * Thread: the loop's, save queries that have to wait for a disk (request_ask()).
 */
#ifndef RAFTFS_FUSE_REQUEST_H
#define RAFTFS_FUSE_REQUEST_H

#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>

#include <uv.h>

#include "base/array.h"
#include "fuse/caller/caller.h"
#include "fuse/mount_state.h"
#include "fuse/request/waiter.h"
#include "store/apply/command.h"

struct ending;
struct handle;
struct request;
struct txn_turns;

typedef void request_fn(struct request *r);
typedef int request_query_fn(struct request *r);
typedef void request_changed_fn(struct request *r, int status, const struct store_result *result);

enum request_wait {
    REQUEST_RUNS,
    REQUEST_LOOKS,
    REQUEST_CHANGES,
    REQUEST_ORDERS,
    REQUEST_PARKED, /* for a commit or a rewrite */
    REQUEST_WAITS,  /* for a lock or an event: any signal ends that */
};

/* Whether the caller has the descriptor of a deferred change or a rewrite (file/holder.h). */
enum request_holder { HOLDER_UNKNOWN, HOLDER_NO, HOLDER_YES };

struct request {
    struct mount *mount;
    struct store *store; /* that a query asks */
    fuse_req_t fuse;
    uint32_t opcode;      /* FUSE's number of the operation */
    uint64_t since_us;    /* as op_stats.h has it */
    pid_t caller;         /* thread id, 0 if unknown */
    bool replays;         /* the caller only replays another node's change (inotify/answers.h) */
    uint64_t just_looked; /* the nodeid of which the caller has just been told (walk.h) */

    uint64_t lease; /* of this node's locks, when it arrived (held_locks.h) */

    /* As the kernel sent it, if it can be handed over while it waits (suspension.h); else all 0. */
    struct {
        struct fuse_in_header header;
        union {
            struct fuse_open_in open;
            struct fuse_read_in read;
            struct fuse_lk_in lock;
        };
    } raw;

    /* The arguments, as far as the operation has them. */
    uint64_t nodeid; /* the parent's where there is a name */
    char name[NAME_MAX + 1];
    char new_name[NAME_MAX + 1];
    struct fuse_file_info fi;
    struct handle *handle;
    struct stat stat;
    uint32_t mode;
    uint32_t flags;
    uint64_t offset;
    size_t bytes;
    struct handle *target; /* COPY_FILE_RANGE's; `handle` is its source until that is read */
    uint64_t target_offset;
    bool plus;           /* READDIR with attributes */
    size_t listed_bytes; /* by it, before the names that the store has */
    size_t taken_bytes;  /* of events (event_file.c) */
    struct command lock; /* LOCK, UNLOCK */
    struct flock found;  /* GETLK's answer */
    const void *data;    /* libfuse's, until request_keep_data() */
    void *kept;

    /* What the store has answered. */
    int status;             /* 0 or a negative errno */
    struct store_attr attr; /* of what was asked for, or is to be made */
    double attr_timeout_s;  /* how long the kernel may keep them */
    uint64_t writer;        /* store_writer()'s */
    char *out;              /* content, a listing or a target; freed with the request */
    size_t out_bytes;
    bool out_is_large;     /* of request_alloc_content(): COMMAND_DATA_BYTES */
    bool forbidden;        /* the caller may not have come here */
    bool dead_end;         /* the caller may go no further */
    uint64_t stale;        /* revocation_take_stale()'s */
    uint64_t view_version; /* the only one that a READ may return; 0: any (file/pins.h) */
    bool has_ttl;          /* the file that is opened */
    struct buf *value;     /* the content as of a rewrite's end (file/readers.h) */
    enum request_holder holder;
    pid_t opener; /* the thread that opened that descriptor, */
    bool sibling; /* and whether the caller is another thread of its process */
    struct caller_descriptor descriptor; /* that makes it one */

    uint64_t ino; /* the store's number, or the one given to what is made */
    bool keep_sent;
    struct buf *sent; /* with keep_sent: what was sent last, to be read once it is answered */

    /* What it waits for, and where it goes on. */
    request_query_fn *query;
    request_fn *answered; /* by the query */
    bool may_wait;        /* the query runs on a thread that may wait */
    bool held;            /* the query is about a file that is open */
    uv_work_t work;
    request_fn *then;            /* the barrier is passed, or it is resumed */
    request_fn *unreached;       /* no quorum answers the barrier; NULL: it fails */
    request_fn *numbered;        /* r->ino is a new number */
    request_changed_fn *changed; /* the change is applied, or has failed */

    request_fn *on_read;   /* r->out has the content */
    request_fn *on_signal; /* ends REQUEST_WAITS */
    request_fn *cleanup;   /* runs when it is answered, however; NULL: nothing does */

    struct list_link in_events; /* among those that wait for events */
    struct waiter waiter;       /* while it is parked */
    int wait_status;            /* with which it was resumed */
    bool fails_with_wait;       /* if that is an error, it is the reply */

    struct {
        bool counted;
        request_fn *again;
        request_fn *then;
    } reader; /* file/readers.c's */

    struct {
        struct list_link link;
        uint64_t place; /* in the cluster's queue, or 0 */
        uint32_t stalled_s;
        bool expected; /* counted by its owner (held_locks.h) */
        bool retried;  /* it has had a failed UNLOCK sent again */
        bool recorded; /* a lock table knows that it waits */
    } lock_wait;       /* lock/lock_waiters.h */

    struct {
        struct array inos; /* still to be written back */
        request_fn *again;
    } mapped; /* lock/mappings.c's */

    struct {
        struct txn_turns *of;
        request_fn *again;
    } turns; /* special/txn_turns.c's */

    bool queued;           /* behind other rewrites, each of which has a deadline of its own */
    bool begins_rewrite;   /* a SETATTR that has made its handle one */
    bool looked;           /* a WRITE that has passed a barrier */
    bool carries;          /* a WRITE that also does what its handle had pending */
    bool reads_only;       /* its command changes nothing, so it is not fenced */
    bool claims;           /* its command starts a rewrite */
    struct ending *ending; /* rides on its command */

    union {
        struct backend_barrier barrier;
        struct backend_change change;
        struct backend_order order;
    };

    bool asked_again; /* after a query that failed */
    bool watched;     /* libfuse tells of interrupts */
    bool interrupted; /* by any signal */
    enum request_wait wait;
    struct timer interrupt;
    struct list_link in_watchdog;
};

struct request *request_new(fuse_req_t fuse, uint64_t nodeid);

/* False (and the request has failed with ENAMETOOLONG) if the name is too long. */
bool request_set_name(struct request *r, const char *name);
bool request_set_new_name(struct request *r, const char *name);

/* Copies what `data` points to, so that it outlives the operation's first function. */
void request_keep_data(struct request *r);

/* Allocates r->out for r->bytes of content, which are at most COMMAND_DATA_BYTES. */
void request_alloc_content(struct request *r);

/* `then` runs once a query may look: after a barrier, or at once in .raft/local. */
void request_look(struct request *r, request_fn *then);

/* The same, but a quorum confirms it also with consistency=local. */
void request_confirm(struct request *r, request_fn *then);

/*
 * Asks the store, and nothing else of the mount: `query` returns what r->status is to be when
 * `then` runs. On the loop it must not wait; if it would have to (-EAGAIN), it runs again on
 * another thread. After damage it does once that is mended, after a failure of the disk at once.
 * What is in a snapshot is asked for on that thread alone.
 */
void request_ask(struct request *r, request_query_fn *query, request_fn *then);

/* `then` runs once this node has a session, with r->ino a number for a new inode. */
void request_number(struct request *r, request_fn *then);

/* r->mode for a command that makes an inode, with the caller's umask (COMMAND_UMASK_SHIFT). */
uint32_t request_new_mode(const struct request *r);

/* Has the node carry out r->order, filled in but for `done`; the reply to WRITE or UNLINK follows.
 */
void request_order(struct request *r);

/* The request waits from now on, and hears of signals. */
void request_wait(struct request *r, enum request_wait wait);

/* `then` runs once the request is resumed (waiter.h). A fatal signal fails it with EINTR. */
void request_park(struct request *r, struct list *queue, request_fn *then);
void request_prepare_park(struct request *r, request_fn *then); /* the caller queues r->waiter */
void request_delay(struct request *r, request_fn *then);        /* for a moment */

/* ---- The caller ---- */

/* Threads that share a slot seem busier than they are. */
static inline struct request_activity *request_activity_of(struct mount *m, pid_t thread)
{
    return &m->activity[thread % MOUNT_ACTIVITY_SLOTS];
}

/* For walk.h. Callers in other PID namespaces cannot be told apart: they count as one. */
static inline pid_t request_walker(const struct request *r)
{
    return r->caller > 0 ? r->caller : INT_MAX;
}

/* ---- The end of a request ---- */

/* status: 0 or a negative errno. */
void request_reply(struct request *r, int status);
void request_reply_changed(struct request *r, int status, const struct store_result *result);
void request_reply_written(struct request *r); /* r->bytes */

/* Frees it without a reply, which is left to the successor. */
void request_drop(struct request *r);

/* What the store has answered, or r->status if that is an error. */
void request_reply_attr(struct request *r);      /* r->attr */
void request_reply_data(struct request *r);      /* r->out */
void request_reply_lock(struct request *r);      /* r->found */
void request_reply_link(struct request *r);      /* r->out, a string */
void request_reply_offset(struct request *r);    /* r->offset */
void request_reply_attribute(struct request *r); /* r->out if r->bytes hold it; 0: its size */

/* False if the caller is gone: then no RELEASE, or no FORGET, will come. See file/entry.h. */
bool request_reply_entry(struct request *r, const struct fuse_entry_param *entry);
bool request_reply_open(struct request *r);
bool request_reply_create(struct request *r, const struct store_attr *attr);

/* ---- Attributes as FUSE has them ---- */

void attr_to_stat(const struct store_attr *attr, struct stat *stat);

/*
 * An entry that is valid for no time, as linearizable ones are until every node has leases: only an
 * answer of the cluster says what a name is now. The number is that of a tree (nodeid_tree()).
 */
void attr_to_entry(const struct store_attr *attr, uint64_t tree, struct fuse_entry_param *entry);

#endif
