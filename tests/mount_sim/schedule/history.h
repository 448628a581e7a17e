/* SPDX-License-Identifier: MIT */
/*
 * history.h - what the programs of a run have done, and what they were told.
 *
 * The interpreter records each system call, process and open file description. The oracle judges
 * this history, the log and the faults. It never asks a workload what a program was meant to do,
 * so scripts and shrunk schedules are judged like generated ones.
 *
 * Paths start at the mount's root, and have no leading slash. Nodes are counted from 0. Nothing is
 * freed: a run ends with its process.
 */
#ifndef RAFTFS_MOUNT_SIM_HISTORY_H
#define RAFTFS_MOUNT_SIM_HISTORY_H

#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "kernel/task.h"
#include "schedule/transaction_call.h"

/* The one extended attribute that programs set. */
#define HISTORY_XATTR "user.x"

/* Many things happen in one microsecond, so `order` decides. */
struct moment {
    uint64_t order, us;
};

/* What has not happened is later than everything. */
#define NOT_YET ((struct moment){UINT64_MAX, UINT64_MAX})

struct process_record {
    struct list_link link;
    const char *name; /* of its program */
    int node;
    pid_t id;
    const struct process_record *parent;        /* at its birth; NULL: init */
    const struct process_record *first_session; /* that session's leader */
    struct moment born, left_session, killed, exiting, ended;
    struct task_obstacles obstacles; /* the last that it has had */
};

/* One descriptor of one process. */
struct descriptor_record {
    struct list_link link; /* in its open_record */
    const struct process_record *process;
    struct moment since;
    const struct call *close; /* NULL while it is open */
    bool was_received;        /* through a socket */
};

/* An open file description. Each descriptor of it ends with a CALL_CLOSE. */
struct open_record {
    struct list_link link;
    const struct call *open; /* has the path, the flags and the opener */
    bool was_created;        /* the kernel has sent CREATE, not OPEN */
    uint64_t opened_us;      /* when the daemon answered that */
    uint64_t ino;            /* the store's number */
    int descriptors;         /* also those in a socket */
    struct list descriptor_records;
    const struct call *last_close; /* the last to begin; NULL while it is open */
};

/* A FUSE request for which a call has waited. */
struct call_request {
    struct list_link link;
    uint64_t unique;
    uint32_t opcode;
    uint64_t sent_us, read_us, answered_us; /* UINT64_MAX: not so far */
    int error;                              /* 0, or a negative errno */
    uint64_t invalidation_waited_us;        /* as of its answer (kernel/kernel.h) */
};

enum call_kind {
    CALL_OPEN,
    CALL_CLOSE,
    CALL_READ,
    CALL_WRITE,
    CALL_TRUNCATE,
    CALL_FSYNC,
    CALL_STAT, /* its result is the size */
    CALL_RENAME,
    CALL_UNLINK,
    CALL_LINK,
    CALL_MKDIR,
    CALL_RMDIR,
    CALL_LIST,     /* a whole listing; its data is as in "/a/b/" */
    CALL_ALLOCATE, /* fallocate(2) */
    CALL_SET_ATTRIBUTE,
    CALL_TRANSACTION,  /* from its open to its close; its path is the first that it names */
    CALL_LOCK,         /* flock(2) or fcntl(2), also to test or release a lock */
    CALL_OTHER_READ,   /* `name` says which */
    CALL_OTHER_CHANGE, /* likewise */
};

struct call {
    struct list_link link;
    enum call_kind kind;
    const char *name; /* of the system call */
    const struct process_record *process;
    const char *thread; /* the name of its program */
    int node;
    uid_t user;

    struct open_record *file; /* that it uses or has opened, or NULL */
    const char *path;         /* with a file, the one by which that was opened */
    const char *new_path;
    int flags;
    int64_t offset; /* of a transfer or a range; -1: it appends */
    int64_t length; /* that was asked for; of a truncation, the new size */
    const char *data;
    size_t data_bytes;            /* offered by a write, or returned by a read */
    const struct lock_call *lock; /* of CALL_LOCK (lock_call.h) */
    const struct transaction_call *transaction;
    const char *attribute; /* the extended one that it reads or sets */
    mode_t mode;           /* that it has set, or seen */
    nlink_t links;         /* that it has seen */
    struct moment started; /* a listing's first getdents(2) has returned */

    struct moment begin, end;
    int64_t result;       /* or a negative errno */
    bool is_implicit;     /* a close by exit(2) or execve(2): the program sees no result */
    bool was_signalled;   /* its thread was killed, or may have been interrupted, by its end */
    struct list requests; /* those of an exit are with its first close */
};

struct history {
    const struct schedule *schedule;
    struct list processes, files, calls; /* by their beginning */
    struct moment rested; /* the programs and the faults had ended, and the cluster was at rest */
};

extern struct history history;

void history_init(const struct schedule *schedule);
struct moment history_now(void);

static inline bool moment_has_come(struct moment moment)
{
    return moment.order != UINT64_MAX;
}

/* The leader of the session that it was in. */
const struct process_record *history_session(const struct process_record *process,
                                             struct moment at);

/* By birth. A process descends from itself. */
bool history_descends(const struct process_record *process, const struct process_record *ancestor);

/* Whether it has had a descriptor of that file at any time. */
bool history_has_had(const struct process_record *process, const struct open_record *file);

/* The paths that it names, from 0; NULL follows the last. */
const char *call_path(const struct call *call, int index);
bool call_names(const struct call *call, const char *path);

/* Whether it may take a name from a file: it removes, renames or replaces one. */
bool call_may_remove(const struct call *call);

/* Whether it asks for a change, as an open for writing, an fsync or a close after one does. */
bool call_may_change(const struct call *call);

/* Whether it was in progress at some time between the two. */
bool call_overlaps(const struct call *call, struct moment from, struct moment until);

/* "p3's write of a on n2". Valid until the third call from now. */
const char *call_text(const struct call *call);

/* "EIO", or the number. Likewise. */
const char *result_text(int64_t result);

#endif
