/* SPDX-License-Identifier: MIT */
/*
 * request_text.h - a request as one line: its opcode, and then its fields as NAME=VALUE.
 *
 *     WRITE node=0x5 pid=6000001 uid=0 fh=3 offset=0 size=4 write_flags=0x2 owner=0x1 flags=0x8001
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_REQUEST_TEXT_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_REQUEST_TEXT_H

#include "kernel/kernel.h"

enum { REQUEST_TEXT_BYTES = 1024 };

/* Returns `text`. */
const char *request_text(const struct fuse_in_header *in, char text[REQUEST_TEXT_BYTES]);

#endif
