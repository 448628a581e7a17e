/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/protocol.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "disk/file.h"

enum { RECEIVE_MS = 5000, BACKLOG = 16 };

union control {
    char bytes[CMSG_SPACE(KEEPER_FDS * sizeof(int))];
    struct cmsghdr header;
};

struct keeper_parcel keeper_parcel(enum keeper_verb verb)
{
    return (struct keeper_parcel){.message.verb = verb, .fds = {-1, -1, -1, -1, -1}};
}

void keeper_close_fds(struct keeper_parcel *parcel, enum keeper_fd first)
{
    for (enum keeper_fd i = first; i < KEEPER_FDS; i++) {
        if (parcel->fds[i] >= 0)
            close(parcel->fds[i]);
        parcel->fds[i] = -1;
    }
}

bool keeper_is_closed(int fd, int ms)
{
    return poll(&(struct pollfd){.fd = fd}, 1, ms) > 0;
}

/* ---- The socket ---- */

static int close_with(int fd, int status)
{
    close(fd);
    return status;
}

/* sun_path is short, so a long DIR is named by a descriptor. */
static int open_socket(const char *dir, const char *name, int type, bool binds)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const size_t room = sizeof(address.sun_path);
    int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return -errno;
    if ((size_t)snprintf(address.sun_path, room, "%s/%s", dir, name) >= room)
        snprintf(address.sun_path, room, "/proc/self/fd/%d/%s", dir_fd, name);
    int fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return close_with(dir_fd, -errno);
    if (binds
            ? bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, BACKLOG) < 0
            : connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
        fd = close_with(fd, -errno);
    return close_with(dir_fd, fd);
}

static int check_peer(int fd)
{
    struct ucred peer;
    socklen_t bytes = sizeof(peer);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) < 0)
        return close_with(fd, -errno);
    return peer.uid == geteuid() ? fd : close_with(fd, -EPERM);
}

int keeper_connect(const char *dir)
{
    int fd = open_socket(dir, KEEPER_SOCKET_NAME, SOCK_SEQPACKET, false);
    return fd >= 0 ? check_peer(fd) : fd == -ENOENT ? -ECONNREFUSED : fd == -EACCES ? -EPERM : fd;
}

int keeper_accept(int listener)
{
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    return fd < 0 ? -errno : check_peer(fd);
}

uint64_t keeper_socket_ino(const char *dir)
{
    char path[PATH_MAX];
    struct stat st;
    file_join(dir, KEEPER_SOCKET_NAME, path);
    return lstat(path, &st) == 0 && S_ISSOCK(st.st_mode) ? st.st_ino : 0;
}

/*
 * A keeper whose socket was replaced just after bind(2) would take the new one for its own, and
 * wait for ever. Only a live socket refuses another type with EPROTOTYPE, also before listen(2).
 * A dead one is moved aside and tested again: an old keeper may replace it, and takes no lock.
 */
int keeper_listen(const char *dir, uint64_t *socket_ino)
{
    char path[PATH_MAX], aside[PATH_MAX];
    file_join(dir, KEEPER_SOCKET_NAME, path);
    file_join(dir, KEEPER_SOCKET_NAME ".old", aside);
    if (keeper_socket_ino(dir) &&
        open_socket(dir, KEEPER_SOCKET_NAME, SOCK_STREAM, false) != -EPROTOTYPE) {
        if (rename(path, aside) < 0 && errno != ENOENT && unlink(path) < 0 && errno != ENOENT)
            return -errno; /* on a full disk only unlink(2) may work, without the second test */
        if (open_socket(dir, basename(aside), SOCK_STREAM, false) == -EPROTOTYPE)
            rename(aside, path);
        unlink(aside);
    }
    int fd = open_socket(dir, KEEPER_SOCKET_NAME, SOCK_SEQPACKET, true);
    *socket_ino = keeper_socket_ino(dir);
    return fd;
}

/* ---- Messages ---- */

int keeper_send(int socket, const struct keeper_parcel *parcel)
{
    struct keeper_message message = parcel->message;
    const int first = parcel->fds[KEEPER_LISTENER] >= 0 ? KEEPER_LISTENER : KEEPER_FUSE;
    const int end = parcel->fds[KEEPER_FUSE] >= 0 ? KEEPER_FDS : KEEPER_FUSE;
    const size_t bytes = (size_t)(end - first) * sizeof(int);
    union control control = {0};
    control.header = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(bytes), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(&control.header), parcel->fds + first, bytes);
    const struct msghdr header = {.msg_iov = &(struct iovec){&message, sizeof(message)},
                                  .msg_iovlen = 1,
                                  .msg_control = bytes ? &control : NULL,
                                  .msg_controllen = bytes ? CMSG_SPACE(bytes) : 0};
    return sendmsg(socket, &header, MSG_NOSIGNAL) < 0 ? -errno : 0;
}

int keeper_receive(int socket, struct keeper_parcel *parcel)
{
    union control control;
    struct msghdr header = {.msg_iov = &(struct iovec){&parcel->message, sizeof(parcel->message)},
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = CMSG_LEN(KEEPER_FDS * sizeof(int))};
    *parcel = keeper_parcel(0);
    if (poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, RECEIVE_MS) == 0)
        return -ETIMEDOUT;
    ssize_t got = recvmsg(socket, &header, MSG_CMSG_CLOEXEC);
    if (got < 0)
        return -errno;
    const size_t bytes = header.msg_controllen ? control.header.cmsg_len - CMSG_LEN(0) : 0;
    const size_t count = bytes / sizeof(int);
    memcpy(parcel->fds + (count == KEEPER_FDS - 1), CMSG_DATA(&control.header), bytes);
    if (got > 0 && !(header.msg_flags & MSG_CTRUNC) && (count <= 1 || count >= KEEPER_FDS - 1))
        return 0;
    keeper_close_fds(parcel, KEEPER_LISTENER);
    return got ? -EBADMSG : -ECONNRESET;
}

/* A keeper that exits resets the connections that it has not accepted yet. */
int keeper_ask(const char *dir, enum keeper_verb verb, struct keeper_parcel *reply)
{
    *reply = keeper_parcel(verb);
    int socket = keeper_connect(dir);
    if (socket < 0)
        return socket;
    int status = keeper_send(socket, reply);
    if (status == 0)
        status = keeper_receive(socket, reply);
    return close_with(socket, status == -ECONNRESET || status == -EPIPE ? -ECONNREFUSED : status);
}
