/* SPDX-License-Identifier: MIT */
/*
 * protocol.h - how daemons and keepers pass a mount to each other.
 *
 * A keeper listens on the socket DIR/keeper. A connection carries one message, and one reply unless
 * that was KEEP. Each side refuses a peer that runs as another user. No process ID is passed, so
 * the two need share no namespace.
 *
 * A keeper outlasts upgrades, so this header is a released format. Fields may be appended to the
 * message: a missing one reads as 0. An unknown verb closes the connection.
 *
 * Any thread.
 */
#ifndef RAFTFS_FUSE_KEEPER_PROTOCOL_H
#define RAFTFS_FUSE_KEEPER_PROTOCOL_H

#include <stdint.h>

#define KEEPER_SOCKET_NAME "keeper"

enum keeper_verb {
    KEEPER_KEEP = 1, /* hold this mount, in place of any other */
    KEEPER_SHOW,     /* reply with the mount, and go on holding it */
    KEEPER_DROP,     /* close the mount */
    KEEPER_YIELD,    /* reply with the listening socket and the mount, and exit */
};

/* A message has the first, the others, all or none of these descriptors. */
enum keeper_fd {
    KEEPER_LISTENER,
    KEEPER_FUSE,
    KEEPER_LEDGER,
    KEEPER_LIFELINE, /* a pipe that closes as soon as the daemon is killed (lifeline.h) */
    KEEPER_LINK,     /* a socket that closes once it has exited, or left the mount */
    KEEPER_FDS
};

/* Each keeper that gets a mount writes one of these bytes to its link. */
enum { KEEPER_IS_OWN = 'o', KEEPER_IS_STANDALONE = 's' };

struct keeper_message {
    uint64_t verb;
    uint64_t device;      /* the mount's */
    uint64_t linger_ms;   /* how long it waits for a daemon, */
    uint64_t lingered_ms; /* and has waited */
    uint64_t socket_ino;  /* of DIR/keeper, with the listening socket */
};

/* It owns its descriptors, which are -1 if they are missing. */
struct keeper_parcel {
    struct keeper_message message;
    int fds[KEEPER_FDS];
};

struct keeper_parcel keeper_parcel(enum keeper_verb verb);
void keeper_close_fds(struct keeper_parcel *parcel, enum keeper_fd first);

/* These return a descriptor, 0 or a negative errno. */

/* -ECONNREFUSED: no keeper runs. -EPERM: another user's does. Never waits. */
int keeper_connect(const char *dir);

/* After -ECONNREFUSED. -EADDRINUSE: another keeper may be starting, so connect again later. */
int keeper_listen(const char *dir, uint64_t *socket_ino);
int keeper_accept(int listener);

/* 0 if there is no such socket. */
uint64_t keeper_socket_ino(const char *dir);

int keeper_send(int socket, const struct keeper_parcel *parcel);
int keeper_receive(int socket, struct keeper_parcel *parcel); /* waits for some seconds */

/* All of one exchange. After a failure the reply has no descriptors. */
int keeper_ask(const char *dir, enum keeper_verb verb, struct keeper_parcel *reply);

/* Whether the other end of a lifeline or a link is closed, or closes within `ms`. */
bool keeper_is_closed(int fd, int ms);

#endif
