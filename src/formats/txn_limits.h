/* SPDX-License-Identifier: MIT */
/* txn_limits.h - what the daemon and the programs that use .raft/txn must agree on. */
#ifndef RAFTFS_FORMATS_TXN_LIMITS_H
#define RAFTFS_FORMATS_TXN_LIMITS_H

#include <linux/ioctl.h>
#include <stdint.h>

enum {
    TXN_LINES = 1000,             /* with `commit` */
    TXN_TEXT_BYTES = 1024 * 1024, /* with `commit`; an escape counts as one byte */
    TXN_RESULT_BYTES = 1024 * 1024,
    TXN_LISTING_BYTES = 32 * 1024 * 1024, /* the results, if it lists and changes nothing */
    TXN_NAMES = 10000, /* that mkdirs, rmtree and listings visit, if it changes something */
};

/*
 * The kernel refuses write(2) on a read-only mount. This ioctl(2) passes a piece of text to any
 * descriptor of .raft/txn instead, for a transaction that changes nothing.
 */
struct txn_piece {
    uint32_t bytes;
    char text[4092];
};
#define TXN_IOCTL_TEXT _IOW(0xF5, 0x74, struct txn_piece)

#endif
