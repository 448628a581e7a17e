/* SPDX-License-Identifier: MIT */
/*
 * special_pages.h - a READ of a special file for the page cache.
 *
 * The page cache shares one text among all readers, and cuts it at the file's size. So sendfile(2)
 * and splice(2) get EINVAL, on which programs use read(2). A mapping would get SIGBUS, so it is
 * served. The requests are alike: only the caller's system call tells them apart.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_SPECIAL_SPECIAL_PAGES_H
#define RAFTFS_FUSE_SPECIAL_SPECIAL_PAGES_H

#include "fuse/request/request.h"

/* Answers the request, which has its handle, offset and bytes. */
void special_pages_read(struct request *r);

#endif
