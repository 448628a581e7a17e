/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/telling.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/degraded.h"
#include "fuse/inotify/repeater.h"
#include "fuse/mount_state.h"

/* ---- The repeater ---- */

static int spawn_repeater(struct mount *m, int socket, pid_t *child)
{
    char name[] = REPEATER_NAME;
    char *argv[] = {name, m->mountpoint, NULL};
    char *environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, socket, STDIN_FILENO);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    int status = posix_spawn(child, "/proc/self/exe", &actions, NULL, argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    return -status;
}

/*
 * Its process id is its own until it is waited for: by then none of its requests is left. Under the
 * lock, so that relay_stop() kills no other.
 */
void telling_end(struct relay *relay)
{
    siginfo_t ended;
    pid_t child = atomic_load(&relay->repeater);
    if (relay->socket >= 0)
        close(relay->socket);
    relay->socket = -1;
    if (child == 0)
        return;
    while (waitid(P_PID, (id_t)child, &ended, WEXITED | WNOWAIT) < 0 && errno == EINTR)
        continue;
    pthread_mutex_lock(&relay->lock);
    atomic_store(&relay->repeater, 0);
    pthread_mutex_unlock(&relay->lock);
    while (waitpid(child, NULL, 0) < 0 && errno == EINTR)
        continue;
}

/* What the call came to; -EPIPE: the repeater has ended. */
static int call(struct relay *relay)
{
    int32_t status;
    bool done = write(relay->socket, relay->order, sizeof(*relay->order)) > 0 &&
                read(relay->socket, &status, sizeof(status)) == (ssize_t)sizeof(status);
    if (done)
        return status;
    telling_end(relay);
    return -EPIPE;
}

static void set_now(struct relay *relay, const struct repeated *now)
{
    pthread_mutex_lock(&relay->lock);
    relay->now = *now;
    pthread_mutex_unlock(&relay->lock);
}

static bool has_reached(struct relay *relay)
{
    pthread_mutex_lock(&relay->lock);
    bool reached = relay->now.reached;
    pthread_mutex_unlock(&relay->lock);
    return reached;
}

/*
 * One that is not recognized would really change what it repeats: the kernel may number processes
 * for the mount by another namespace. Then there is no relay.
 */
static int greet(struct relay *relay)
{
    set_now(relay, &(struct repeated){.greets = true});
    relay->order->call = REPEAT_HELLO;
    snprintf(relay->order->dir, sizeof(relay->order->dir), ".");
    snprintf(relay->order->name, sizeof(relay->order->name), REPEATER_HELLO);
    int status = call(relay);
    if (has_reached(relay))
        return 0;
    return status < 0 && status != -ENOENT ? status : -ENOTSUP;
}

/* From here on its requests are known; it gets no order before. */
static int adopt(struct relay *relay, pid_t child)
{
    pthread_mutex_lock(&relay->lock);
    atomic_store(&relay->repeater, child);
    bool closing = relay->closing;
    pthread_mutex_unlock(&relay->lock);
    return closing ? -ESHUTDOWN : 0;
}

/* Only a helper that can never work ends the relay; else the next change tries again. */
static int note_start(struct relay *relay, int status)
{
    pthread_mutex_lock(&relay->lock);
    bool was_closing = relay->closing;
    relay->closing = was_closing || status == -ENOTSUP || status == -ENOSYS;
    pthread_mutex_unlock(&relay->lock);
    if (status == 0)
        degraded_clear(FEATURE_REMOTE_INOTIFY);
    else if (!was_closing && status != -EPIPE)
        degraded_set(
            FEATURE_REMOTE_INOTIFY,
            "its helper process failed: %s. The daemon must be able to run /proc/self/exe, "
            "call openat2 and reach its mount point",
            strerror(-status));
    return status;
}

static int start_repeater(struct mount *m)
{
    struct relay *relay = &m->relay;
    int ends[2];
    pid_t child = 0;
    if (relay->socket >= 0)
        return 0;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return note_start(relay, -errno);
    int status = spawn_repeater(m, ends[1], &child);
    close(ends[1]);
    relay->socket = ends[0];
    if (status == 0)
        status = adopt(relay, child);
    if (status == 0)
        status = greet(relay);
    if (status < 0)
        telling_end(relay);
    return note_start(relay, status);
}

/* ---- Telling ---- */

static int set_order(struct relay *relay, enum repeat_call what, uint32_t mode,
                     const struct foreign *change)
{
    struct repeat_order *order = relay->order;
    order->call = what;
    order->mode = mode;
    memcpy(order->name, change->at.name, sizeof(order->name));
    memcpy(order->to_name, change->to.name, sizeof(order->to_name));
    int status = listings_path(&relay->listings, change->at.dir, order->dir);
    if (status == 0 && change->to.dir)
        status = listings_path(&relay->listings, change->to.dir, order->to_dir);
    return status;
}

/* What has the name now; all 0: nothing. */
static struct store_attr present_at(struct mount *m, const struct foreign_place *place)
{
    struct store_attr attr;
    int status = store_lookup(m->store, place->dir, place->name, strlen(place->name), &attr);
    return status == 0 ? attr : (struct store_attr){0};
}

/* The kernel asks only for names that it does not keep. With a directory it would drop mounts. */
static void take_back_name(struct mount *m, const struct foreign_place *place)
{
    if (place->dir && !S_ISDIR(present_at(m, place).mode))
        (void)fuse_lowlevel_notify_inval_entry(m->session, place->dir, place->name,
                                               strlen(place->name));
}

static int repeat(struct mount *m, enum repeat_call what, uint32_t mode,
                  const struct foreign *change)
{
    struct relay *relay = &m->relay;
    int status = start_repeater(m);
    if (status == 0)
        status = set_order(relay, what, mode, change);
    if (status < 0)
        return status;
    set_now(relay, &(struct repeated){.change = *change});
    if (m->notifier.caches_names && (change->kind == FOREIGN_REMOVED || foreign_moves(change))) {
        take_back_name(m, &change->at);
        take_back_name(m, &change->to);
    }
    status = call(relay);
    return status == 0 && !has_reached(relay) && what != REPEAT_CLOSE ? -EEXIST : status;
}

/* The call is on the inode that has this name now. */
static void repeat_on_inode(struct mount *m, enum repeat_call what, uint32_t mode,
                            const struct foreign_place *place)
{
    struct foreign change = {.kind = FOREIGN_WRITTEN, .at = *place};
    (void)repeat(m, what, mode, &change);
}

/* Of an inode that has gone since, only its kind is known. */
static struct store_attr attr_of(struct mount *m, const struct foreign *change)
{
    struct store_attr attr;
    if (store_getattr(m->store, change->ino, &attr) == 0)
        return attr;
    return (struct store_attr){.mode = change->directory ? S_IFDIR : S_IFREG};
}

static void tell_made(struct mount *m, const struct foreign *change)
{
    struct store_attr attr = attr_of(m, change);
    if (repeat(m, REPEAT_MAKE, attr.mode, change) < 0)
        repeat_on_inode(m, REPEAT_TOUCH, attr.mode, &change->at);
    if (S_ISREG(attr.mode) && attr.ino)
        repeat_on_inode(m, attr.size_bytes ? REPEAT_WRITE : REPEAT_CLOSE, attr.mode, &change->at);
}

static bool is_gone(struct mount *m, uint64_t ino)
{
    struct store_attr attr;
    int status = store_getattr(m->store, ino, &attr);
    return status == -ESTALE || (status == 0 && attr.nlink == 0);
}

/*
 * IN_DELETE_SELF for a watched inode whose removal cannot be repeated: its directory has gone, or
 * its name is in use again. The notice for that needs a name which the kernel has, so the repeater
 * is shown the inode under a spare one.
 */
static void tell_gone(struct mount *m, uint64_t ino, bool directory)
{
    const struct foreign spare = {.kind = FOREIGN_REMOVED,
                                  .directory = directory,
                                  .ino = ino,
                                  .at = {STORE_ROOT_INO, REPEATER_HELLO}};
    if (!watches_inode(&m->relay.watches, ino) || !is_gone(m, ino) || present_at(m, &spare.at).ino)
        return;
    (void)repeat(m, REPEAT_HELLO, 0, &spare);
    (void)fuse_lowlevel_notify_delete(m->session, spare.at.dir, ino, spare.at.name,
                                      strlen(spare.at.name));
}

/*
 * This node's own changes are told at once, and overtake those that wait. The last event of a name
 * that is there must not be that it has gone.
 */
static void tell_if_back(struct mount *m, const struct foreign_place *place)
{
    struct store_attr attr = present_at(m, place);
    const struct foreign made = {
        .kind = FOREIGN_MADE, .directory = S_ISDIR(attr.mode), .ino = attr.ino, .at = *place};
    if (attr.ino)
        (void)repeat(m, REPEAT_MAKE, attr.mode, &made);
}

static void tell_removed(struct mount *m, const struct foreign *change)
{
    if (repeat(m, REPEAT_REMOVE, change->directory ? S_IFDIR : S_IFREG, change) == 0)
        tell_if_back(m, &change->at);
    else
        tell_gone(m, change->ino, change->directory);
}

/* A move that cannot be repeated: each of its directories that is left hears what comes nearest. */
static void tell_halves(struct mount *m, const struct foreign *change)
{
    struct foreign half = {.directory = change->directory, .ino = change->ino};
    tell_gone(m, change->replaced, change->directory);
    if (is_gone(m, change->ino)) {
        half.kind = FOREIGN_REMOVED;
        half.at = change->at;
        tell_removed(m, &half);
        return;
    }
    half.kind = FOREIGN_MADE;
    half.at = change->to;
    tell_made(m, &half);
    repeat_on_inode(m, REPEAT_TOUCH, 0, &(struct foreign_place){change->at.dir, "."});
}

static void tell_moved(struct mount *m, const struct foreign *change)
{
    if (repeat(m, change->kind == FOREIGN_SWAPPED ? REPEAT_SWAP : REPEAT_MOVE, 0, change) < 0)
        tell_halves(m, change);
    else if (change->kind == FOREIGN_MOVED)
        tell_if_back(m, &change->at);
}

static void tell_inode(struct mount *m, const struct foreign *change)
{
    struct store_attr attr;
    if (store_getattr(m->store, change->ino, &attr) == 0)
        repeat_on_inode(m, change->kind == FOREIGN_WRITTEN ? REPEAT_WRITE : REPEAT_TOUCH, attr.mode,
                        &change->at);
}

void telling_tell(struct mount *m, const struct foreign *change)
{
    switch (change->kind) {
    case FOREIGN_MADE:
        tell_made(m, change);
        break;
    case FOREIGN_REMOVED:
        tell_removed(m, change);
        break;
    case FOREIGN_MOVED:
    case FOREIGN_SWAPPED:
        tell_moved(m, change);
        break;
    default:
        tell_inode(m, change);
    }
}
