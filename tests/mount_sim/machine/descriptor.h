/* SPDX-License-Identifier: MIT */
/*
 * descriptor.h - simulated descriptors, behind read(2), write(2), their vector forms, close(2),
 * dup2(2), fcntl(2), poll(2) and libuv's polls.
 *
 * Each daemon has its own table, and the fibers of no daemon share one. A number that is not in the
 * caller's table is a real descriptor. New numbers start above those that the stores use.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_DESCRIPTOR_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_DESCRIPTOR_H

#include <stdint.h>
#include <sys/uio.h>

struct daemon;
struct description;

/* Results are counts or a negative errno. Without read or write, that call gives EINVAL. */
struct description_type {
    /* After -EAGAIN, a description that blocks waits for description_changed() and tries again. */
    ssize_t (*read)(struct description *self, const struct iovec *parts, int count);
    ssize_t (*write)(struct description *self, const struct iovec *parts, int count);
    int (*poll)(struct description *self);   /* POLLIN and so on, as of now; NULL: always ready */
    void (*close)(struct description *self); /* with the last reference; must not wait; or NULL */
    /* For a loop's poll: when time alone makes it readable, or NEVER. May be NULL. */
    uint64_t (*due_us)(struct description *self);
};

/* An open file description. Its owner embeds it, and sets `type` and `flags`. */
struct description {
    const struct description_type *type;
    int flags; /* as for F_GETFL */
    unsigned references;
    int polled_events;  /* all that poll(2) has ever asked for */
    const void *poller; /* the loop that has last polled it; or NULL */
};

/* Takes a reference, and returns the new number. `flags` may have O_CLOEXEC. */
int descriptor_open(struct description *description, int flags);

/* The same with this number, in this daemon's table. What was there is closed. */
void descriptor_install(struct daemon *daemon, int fd, struct description *description, int flags);

/* NULL: it is not simulated or, unless `type` is NULL, of another type. */
struct description *descriptor_find(int fd, const struct description_type *type);

/* Gives `to` all descriptors of `from`. */
void descriptors_copy(struct daemon *to, const struct daemon *from);

/* daemon_end() calls this. */
void descriptors_close_all(struct daemon *daemon);

/* Drops a reference that was taken by counting it, as for a descriptor in a message. */
void description_unref(struct description *description);

/* It may have become ready: wakes those that read, write or poll it. */
void description_changed(struct description *description);

int description_poll(struct description *description);

#endif
