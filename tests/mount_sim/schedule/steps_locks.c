/* SPDX-License-Identifier: MIT */
/* steps_locks.c - the steps that take, test, list and pass on locks. */
#include <errno.h>
#include <sys/file.h>

#include "base/array_items.h"
#include "kernel/system_calls.h"
#include "machine/daemon.h"
#include "schedule/actor.h"
#include "schedule/lock_call.h"

enum { LISTING_BYTES = 8192 };

/* ---- Locks ---- */

static struct lock_call *begin_lock(struct actor *actor, const char *name, int64_t slot,
                                    struct lock_call lock)
{
    const struct task *t = actor->task;
    struct lock_call *copy = memory_alloc(sizeof(*copy));
    *copy = lock;
    copy->owner = lock.family == LOCK_OF_PROCESS ? t->process->lock_owner
                                                 : task_file(t, actor_fd(actor, slot))->lock_owner;
    actor_begin_on_slot(actor, CALL_LOCK, name, slot)->lock = copy;
    return copy;
}

static int64_t step_flock(struct actor *actor, const struct argument *a)
{
    const int operation = (int)a[1].number;
    const bool releases = operation & LOCK_UN;
    begin_lock(actor, releases ? "unlock" : "flock", a[0].number,
               (struct lock_call){.action = releases ? LOCK_RELEASES : LOCK_TAKES,
                                  .family = LOCK_FLOCK,
                                  .range = {0, LOCK_TO_END, operation & LOCK_EX},
                                  .waits = !releases && !(operation & LOCK_NB)});
    return actor_end(actor, sys_flock(actor->task, actor_fd(actor, a[0].number), operation));
}

static struct lock_range range_of(const struct flock *lock)
{
    return (struct lock_range){lock->l_start,
                               lock->l_len ? lock->l_start + lock->l_len - 1 : LOCK_TO_END,
                               lock->l_type == F_WRLCK};
}

static struct lock_call describe_fcntl(int command, const struct flock *lock)
{
    const bool is_of_file =
        command == F_OFD_GETLK || command == F_OFD_SETLK || command == F_OFD_SETLKW;
    struct lock_call call = {.action = lock->l_type == F_UNLCK ? LOCK_RELEASES : LOCK_TAKES,
                             .family = is_of_file ? LOCK_OF_OPEN_FILE : LOCK_OF_PROCESS,
                             .range = range_of(lock)};
    if (command == F_GETLK || command == F_OFD_GETLK)
        call.action = LOCK_TESTS;
    call.waits = call.action == LOCK_TAKES && (command == F_SETLKW || command == F_OFD_SETLKW);
    return call;
}

static int64_t step_fcntl(struct actor *actor, const struct argument *a)
{
    static const char *const names[] = {
        [LOCK_TAKES] = "setlk", [LOCK_RELEASES] = "unlock", [LOCK_TESTS] = "getlk"};
    const int command = (int)a[1].number;
    struct flock lock = {
        .l_type = (short)a[2].number, .l_start = a[3].number, .l_len = a[4].number};
    const struct lock_call described = describe_fcntl(command, &lock);
    struct lock_call *call = begin_lock(actor, names[described.action], a[0].number, described);
    const int status = sys_fcntl_lock(actor->task, actor_fd(actor, a[0].number), command, &lock);
    call->has_found = status == 0 && call->action == LOCK_TESTS && lock.l_type != F_UNLCK;
    call->found = range_of(&lock);
    return actor_end(actor, status < 0 ? status : call->has_found);
}

/* One call, so that the oracle of files does not see it. */
static int64_t step_list_locks(struct actor *actor, const struct argument *a)
{
    (void)a;
    char text[LISTING_BYTES];
    actor->data.bytes = 0;
    actor_begin(actor, CALL_OTHER_READ, "list-locks");
    const int fd = sys_open(actor->task, "/.raft/locks", O_RDONLY, 0);
    if (fd < 0)
        return actor_end(actor, fd);
    const ssize_t result = sys_read(actor->task, fd, text, sizeof(text));
    sys_close(actor->task, fd);
    actor_note_data(actor, text, result);
    return actor_end(actor, result);
}

static int64_t step_make_ephemeral(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_OTHER_CHANGE, "make-ephemeral", a[0].text);
    return actor_end(actor, sys_setxattr(actor->task, a[0].text, "user.raftfs.lease", "", 0, 0));
}

/* ---- Passing descriptors ---- */

/* What each of the kernel's sockets holds: open_record pointers, of which some were received. */
static struct socket_copy {
    struct array files;
    size_t received;
} sockets[NODES][KERNEL_SOCKETS];

static struct socket_copy *find_socket(const struct actor *actor, int64_t number)
{
    return number >= 0 && number < KERNEL_SOCKETS ? &sockets[actor->task->node][number] : NULL;
}

static int64_t step_send(struct actor *actor, const struct argument *a)
{
    struct socket_copy *socket = find_socket(actor, a[0].number);
    struct open_record *file = actor->process->slots[a[1].number].file;
    if (!socket)
        return -EBADF;
    *array_add(struct open_record *, &socket->files) = file;
    file->descriptors++;
    return sys_send_descriptor(actor->task, (int)a[0].number, actor_fd(actor, a[1].number));
}

static int64_t step_receive(struct actor *actor, const struct argument *a)
{
    struct socket_copy *socket = find_socket(actor, a[0].number);
    const int fd = socket ? sys_receive_descriptor(actor->task, (int)a[0].number) : -EBADF;
    if (fd < 0)
        return fd;
    struct open_record *file = array_items(struct open_record *, &socket->files)[socket->received];
    socket->received++;
    file->descriptors--;
    actor_fill_slot(actor, a[1].number, fd, file);
    actor->process->slots[a[1].number].record->was_received = true;
    return 0;
}

const struct step_type lock_steps[] = {
    {"flock FD OPERATION", step_flock, .arguments = {ARGUMENT_FD, ARGUMENT_CONSTANTS}},
    {"fcntl FD COMMAND TYPE [START [LENGTH]]: F_GETLK gives 1 if a lock is in the way", step_fcntl,
     .arguments = {ARGUMENT_FD, ARGUMENT_CONSTANTS, ARGUMENT_CONSTANTS, ARGUMENT_NUMBER,
                   ARGUMENT_NUMBER},
     .optional_from = 3},
    {"list-locks: reads .raft/locks", step_list_locks, .arguments = {ARGUMENT_NONE}},
    {"make-ephemeral PATH", step_make_ephemeral, .arguments = {ARGUMENT_PATH}},
    {"send SOCKET FD: over one of the node's Unix sockets, from 0", step_send,
     .arguments = {ARGUMENT_NUMBER, ARGUMENT_FD}},
    {"receive SOCKET FD", step_receive, .arguments = {ARGUMENT_NUMBER, ARGUMENT_NEW_FD}},
    {0},
};
