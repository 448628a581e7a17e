/* SPDX-License-Identifier: MIT */
/*
 * unix_socket.c - Unix sockets with SCM_RIGHTS, pipes and eventfd, between a node's daemons and
 * keepers.
 *
 * Each write is one message, and never waits. A descriptor in a message stays open until that is
 * received, or its socket is closed. A pipe is a pair of sockets, and an eventfd is its own peer.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/list.h"
#include "base/map.h"
#include "base/memory.h"
#include "base/number.h"
#include "machine/descriptor.h"
#include "machine/special_file.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

enum { MESSAGE_BYTES = 128, MESSAGE_DESCRIPTORS = 8 };

struct message {
    struct list_link link;
    char data[MESSAGE_BYTES];
    size_t bytes, count;
    struct description *passed[MESSAGE_DESCRIPTORS];
};

/* Never freed, since its peer or its name may outlast it. */
struct socket {
    struct description description;
    int type;
    bool is_closed;
    struct socket *peer;
    struct list messages; /* that it has not read */
    struct list backlog;  /* sockets that it has not accepted */
    struct list_link in_backlog;
};

static struct socket *socket_of(struct description *description)
{
    return map_entry(description, struct socket, description);
}

static int fail_with(int error)
{
    errno = error;
    return -1;
}

/* ---- Messages ---- */

static void free_message(struct message *m)
{
    for (size_t i = 0; i < m->count; i++)
        description_unref(m->passed[i]);
    memory_free(m);
}

static ssize_t put_message(struct socket *from, const struct msghdr *header)
{
    if (!from->peer || from->peer->is_closed)
        return -EPIPE;
    const struct cmsghdr *control = CMSG_FIRSTHDR(header);
    struct message *m = memory_zalloc(sizeof(*m));
    m->bytes = header->msg_iov->iov_len;
    m->count = control ? (control->cmsg_len - CMSG_LEN(0)) / sizeof(int) : 0;
    if (header->msg_iovlen != 1 || m->bytes > MESSAGE_BYTES || m->count > MESSAGE_DESCRIPTORS)
        fail("simulator: a socket cannot carry this message");
    memcpy(m->data, header->msg_iov->iov_base, m->bytes);
    for (size_t i = 0; i < m->count; i++) {
        int fd;
        memcpy(&fd, CMSG_DATA(control) + i * sizeof(fd), sizeof(fd));
        m->passed[i] = descriptor_find(fd, NULL);
        if (!m->passed[i])
            fail("a descriptor is sent that is not open");
        m->passed[i]->references++;
    }
    list_push_back(&from->peer->messages, &m->link);
    description_changed(&from->peer->description);
    return (ssize_t)m->bytes;
}

static ssize_t take_message(struct socket *s, struct msghdr *header)
{
    struct message *m = list_entry(list_pop_front(&s->messages), struct message, link);
    struct cmsghdr *control = CMSG_FIRSTHDR(header);
    const size_t room = header->msg_controllen;
    header->msg_controllen = 0;
    header->msg_flags = 0;
    if (!m)
        return s->peer && s->peer->is_closed ? 0 : -EAGAIN;
    const size_t bytes = min_of(m->bytes, header->msg_iov->iov_len);
    memcpy(header->msg_iov->iov_base, m->data, bytes);
    if (m->count) {
        header->msg_controllen = CMSG_LEN(m->count * sizeof(int));
        if (!control || header->msg_controllen > room)
            fail("a message's descriptors have no room");
        *control = (struct cmsghdr){
            .cmsg_len = header->msg_controllen, .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    }
    for (size_t i = 0; i < m->count; i++) {
        const int fd = descriptor_open(m->passed[i], O_CLOEXEC);
        memcpy(CMSG_DATA(control) + i * sizeof(fd), &fd, sizeof(fd));
    }
    free_message(m);
    return (ssize_t)bytes;
}

/* ---- As a description ---- */

static ssize_t read_socket(struct description *self, const struct iovec *parts, int count)
{
    struct msghdr header = {.msg_iov = (struct iovec *)parts, .msg_iovlen = (size_t)count};
    return take_message(socket_of(self), &header);
}

static ssize_t write_socket(struct description *self, const struct iovec *parts, int count)
{
    const struct msghdr header = {.msg_iov = (struct iovec *)parts, .msg_iovlen = (size_t)count};
    return put_message(socket_of(self), &header);
}

static int poll_socket(struct description *self)
{
    const struct socket *s = socket_of(self);
    if (s->peer && s->peer->is_closed)
        return POLLIN | POLLHUP;
    return list_is_empty(&s->messages) && list_is_empty(&s->backlog) ? 0 : POLLIN;
}

static void close_socket(struct description *self)
{
    struct socket *s = socket_of(self);
    s->is_closed = true;
    for (struct list_link *link; (link = list_pop_front(&s->messages));)
        free_message(list_entry(link, struct message, link));
    for (struct list_link *link; (link = list_pop_front(&s->backlog));)
        description_unref(&list_entry(link, struct socket, in_backlog)->description);
    if (s->peer)
        description_changed(&s->peer->description);
}

static const struct description_type socket_type = {
    .read = read_socket, .write = write_socket, .poll = poll_socket, .close = close_socket};

/* SOCK_CLOEXEC and SOCK_NONBLOCK have the values of O_CLOEXEC and O_NONBLOCK. */
static struct socket *new_socket(int type)
{
    struct socket *s = memory_alloc(sizeof(*s));
    *s = (struct socket){.description = {.type = &socket_type, .flags = type & SOCK_NONBLOCK},
                         .type = type & ~(SOCK_CLOEXEC | SOCK_NONBLOCK)};
    list_init(&s->messages);
    list_init(&s->backlog);
    return s;
}

static struct socket *find(int fd)
{
    struct description *description = descriptor_find(fd, &socket_type);
    if (!description)
        fail("a descriptor is used as a socket, and is none");
    return socket_of(description);
}

static void join(struct socket *a, struct socket *b)
{
    a->peer = b;
    b->peer = a;
}

/* ---- The system calls ---- */

WRAP(int, socket, int domain, int type, int protocol)
{
    if (domain != AF_UNIX || protocol)
        return fail_with(EAFNOSUPPORT);
    return descriptor_open(&new_socket(type)->description, type & SOCK_CLOEXEC);
}

WRAP(int, socketpair, int domain, int type, int protocol, int ends[2])
{
    ends[0] = __wrap_socket(domain, type, protocol);
    ends[1] = __wrap_socket(domain, type, protocol);
    join(find(ends[0]), find(ends[1]));
    return 0;
}

WRAP(int, bind, int fd, const struct sockaddr_un *address, socklen_t bytes)
{
    (void)bytes;
    return special_file_add(address->sun_path, S_IFSOCK, find(fd)) ? 0 : fail_with(EADDRINUSE);
}

WRAP(int, listen, int fd, int backlog)
{
    (void)fd;
    (void)backlog;
    return 0;
}

WRAP(int, connect, int fd, const struct sockaddr_un *address, socklen_t bytes)
{
    (void)bytes;
    struct socket *s = find(fd), *listener = special_file_find(address->sun_path, S_IFSOCK);
    if (!listener || listener->is_closed)
        return fail_with(listener ? ECONNREFUSED : ENOENT);
    if (listener->type != s->type)
        return fail_with(EPROTOTYPE);
    join(s, new_socket(s->type));
    s->peer->description.references++;
    list_push_back(&listener->backlog, &s->peer->in_backlog);
    description_changed(&listener->description);
    return 0;
}

WRAP(int, accept4, int fd, struct sockaddr *address, const socklen_t *bytes, int flags)
{
    (void)address;
    (void)bytes;
    struct socket *s = list_entry(list_pop_front(&find(fd)->backlog), struct socket, in_backlog);
    if (!s)
        return fail_with(EAGAIN);
    s->description.flags = flags & SOCK_NONBLOCK;
    const int accepted = descriptor_open(&s->description, flags & SOCK_CLOEXEC);
    description_unref(&s->description);
    return accepted;
}

WRAP(int, getsockopt, int fd, int level, int name, void *out, const socklen_t *bytes)
{
    const struct ucred peer = {.uid = geteuid()};
    if (!find(fd)->peer || level != SOL_SOCKET || name != SO_PEERCRED || *bytes != sizeof(peer))
        return fail_with(ENOPROTOOPT);
    memcpy(out, &peer, sizeof(peer));
    return 0;
}

WRAP(ssize_t, sendmsg, int fd, const struct msghdr *header, int flags)
{
    (void)flags;
    const ssize_t sent = put_message(find(fd), header);
    return sent < 0 ? fail_with((int)-sent) : sent;
}

WRAP(ssize_t, send, int fd, const void *data, size_t bytes, int flags)
{
    (void)flags;
    return write(fd, data, bytes);
}

/* It never waits. */
WRAP(ssize_t, recvmsg, int fd, struct msghdr *header, int flags)
{
    (void)flags;
    const ssize_t got = take_message(find(fd), header);
    return got < 0 ? fail_with((int)-got) : got;
}

WRAP(int, pipe2, int ends[2], int flags)
{
    return __wrap_socketpair(AF_UNIX, SOCK_STREAM | flags, 0, ends);
}

WRAP(int, eventfd, unsigned count, int flags)
{
    if (count)
        return fail_with(EINVAL);
    const int fd = __wrap_socket(AF_UNIX, SOCK_STREAM | flags, 0);
    join(find(fd), find(fd));
    return fd;
}

WRAP(int, eventfd_write, int fd, eventfd_t value)
{
    return write(fd, &value, sizeof(value)) < 0 ? -1 : 0;
}
