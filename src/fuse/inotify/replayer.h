/* SPDX-License-Identifier: MIT */
/*
 * replayer.h - the process that replays other nodes' changes on the mount.
 *
 * The kernel raises inotify events only for system calls. So the daemon starts this program again,
 * as a child that makes the calls that it is sent, one by one. replayer_answers.c answers their
 * requests, and changes nothing.
 *
 * The child has no descriptor of the session, or the mount of a killed daemon would wait for it; it
 * exits when its socket closes, and is killed with the daemon, since the next one would take its
 * calls for real changes. It keeps nothing open in the mount between calls, which would block
 * umount. It never leaves the mount: a filesystem mounted inside it would really be changed.
 *
 * On a read-only mount each call goes through a writable clone of the mount, which is attached
 * nowhere. Watches are on inodes, which all clones share.
 */
#ifndef RAFTFS_FUSE_INOTIFY_REPLAYER_H
#define RAFTFS_FUSE_INOTIFY_REPLAYER_H

#include <limits.h>
#include <stdint.h>

/* argv[0]; argv[1] is the mount point, and there is an argv[2] if that is read-only. */
#define REPLAYER_NAME "raftfs-inotify"

/* The scratch directory (replay.h). */
#define REPLAYER_SCRATCH_NAME "replay"
#define REPLAYER_SCRATCH_PATH ".raft/" REPLAYER_SCRATCH_NAME

enum { REPLAYER_PATH_BYTES = PATH_MAX + 1 };

enum replay_call {
    REPLAY_HANDSHAKE,
    REPLAY_MAKE,   /* `name`, of type `mode` */
    REPLAY_REMOVE, /* likewise */
    REPLAY_MOVE,   /* to `name` */
    REPLAY_EXCHANGE,

    /* On `ino`, which `name` must lead to. An executable file is not opened for writing. */
    REPLAY_MODIFY, /* IN_MODIFY */
    REPLAY_CLOSE,  /* IN_CLOSE_WRITE */
    REPLAY_WRITE,  /* both */
    REPLAY_ATTRIB, /* IN_ATTRIB */
};

struct replay_task {
    uint32_t call;
    uint32_t mode;
    uint64_t ino;
    uint64_t device;               /* the mount's */
    char dir[REPLAYER_PATH_BYTES]; /* relative to the mount point */
    char name[NAME_MAX + 1];
    char from_dir[REPLAYER_PATH_BYTES];
    char from_name[NAME_MAX + 1];
};

/* The child's main(): tasks come from descriptor 0, and each result goes there. */
int replayer_main(const char *mountpoint, bool read_only);

#endif
