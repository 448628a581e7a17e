/* SPDX-License-Identifier: MIT */
/*
 * actor.h - a running program: its task in the kernel, and the recording of its calls.
 *
 * A step makes each system call between actor_begin() and actor_end(). These raise the events
 * `PROGRAM begins CALL`, and `PROGRAM ends CALL` or `PROGRAM fails CALL`.
 *
 * A program chooses the numbers of its descriptors, as a shell does. They are *slots* here, each
 * of which holds a descriptor of the kernel.
 *
 * Thread: the actor's own fiber, unless stated otherwise.
 */
#ifndef RAFTFS_MOUNT_SIM_ACTOR_H
#define RAFTFS_MOUNT_SIM_ACTOR_H

#include "base/array.h"
#include "kernel/task.h"
#include "schedule/history.h"
#include "schedule/steps.h"

/* Scripts cannot name the last one. It is for steps that open and close a file themselves. */
enum { ACTOR_SPARE_SLOT = STEP_DESCRIPTORS, ACTOR_SLOTS };

struct slot {
    struct open_record *file; /* NULL: it is not open */
    int fd;
    struct descriptor_record *record;
};

/* What the threads of a process share. */
struct actor_process {
    struct process_record *record;
    struct slot slots[ACTOR_SLOTS];
    const char *directory; /* "" is the root */
    int other_threads;     /* that have not begun to exit, but one */
};

struct actor {
    struct list_link link;
    const char *name;
    const struct program *program; /* NULL: it is a probe of the oracle */
    struct task *task;
    struct actor_process *process;
    const struct program_step *step; /* that is running */
    struct call *call;               /* in progress, or NULL */
    int64_t status;
    struct array data; /* what its last reading step has returned */
    bool stops_on_error, must_exit, has_ended;
    bool may_be_interrupted; /* it has set an alarm, or has been sent a signal */
};

extern struct list actors; /* by their start; ended ones remain */

void actors_init(void);

/* ---- Birth and end. The caller supplies the fiber. ---- */

/* A process of root in a new session. */
struct actor *actor_spawn(const char *name, int node);
struct actor *actor_fork(struct actor *parent, const char *name);
struct actor *actor_clone_thread(struct actor *parent, const char *name);

/* NULL: it has not been started. Any fiber. */
struct actor *actor_of(const struct program *program);

/* SIGKILL for its process. Any fiber. */
void actor_kill(struct actor *actor);

void actor_exec(struct actor *actor);

/* Ends the thread, or all of its process. */
void actor_exit(struct actor *actor, bool ends_process);

/* ---- Calls. The caller fills in the arguments that the oracle needs. ---- */

struct call *actor_begin(struct actor *actor, enum call_kind kind, const char *name);
struct call *actor_begin_on_path(struct actor *actor, enum call_kind kind, const char *name,
                                 const char *path);
struct call *actor_begin_on_slot(struct actor *actor, enum call_kind kind, const char *name,
                                 int64_t slot);

/* Returns the result. */
int64_t actor_end(struct actor *actor, int64_t result);

/* Before actor_end(): the call has returned these bytes. They are added to actor->data. */
void actor_note_data(struct actor *actor, const void *data, int64_t bytes_or_error);

/* As the history has it. */
const char *actor_path(const struct actor *actor, const char *path);

/* ---- Descriptors ---- */

/* The kernel's number, or -1. */
int actor_fd(const struct actor *actor, int64_t slot);

/* The slot must be free. */
void actor_fill_slot(struct actor *actor, int64_t slot, int fd, struct open_record *file);

/* 0 or a negative errno. */
int64_t actor_open(struct actor *actor, int64_t slot, const char *path, int flags);
int64_t actor_close(struct actor *actor, int64_t slot);

#endif
