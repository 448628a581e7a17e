/* SPDX-License-Identifier: MIT */
/*
 * caller.h - the rules for reading /proc about other processes, which only this directory does.
 *
 * FUSE sends a uid, a gid and a thread id, which is 0 for another PID namespace. The rest is looked
 * up: rights (credentials.h), identity (process.h), descriptors.h, maps.h and system_call.h.
 * A rule about which process has which open file reads these through process_table.h.
 *
 * Reading takes locks that a process may hold while it waits for this daemon:
 *
 *     lock               needed by                         held while the kernel sends
 *     exec_update_lock   maps, syscall, kcmp(2); in later  writeback of the old program's mappings;
 *                        point releases of 6.1 and 6.12,   in earlier point releases also FLUSH of
 *                        and since, stat, fd/N, ns/user    the descriptors that close on exec;
 *                        and wchan; get_robust_list(2)     the old program's AIO
 *     mmap_lock          maps                              writeback from munmap(2); some READs
 *                                                          from page faults
 *     an epoll's mutex   fdinfo/N of that epoll            POLL; READ for its events' buffer
 *     none               status, statm, uid_map, gid_map, listings of task, fd and fdinfo
 *
 * Read-ahead and AIO do not wait for their READ or WRITE, so its sender may be anywhere by then.
 * And a reader of status, statm or stat borrows the address space: if the process exits meanwhile,
 * the reader is left to unmap it, and waits for its writeback and its AIO. Hence the rules:
 *
 * 1. The loop reads nothing that can block. It reads only about a *waiting caller*, a thread that
 *    sleeps until its request is answered, and so neither exits nor lets another thread execute;
 *    and never maps, syscall, fdinfo/N or kcmp(2). Before it reads stat, fd/N or ns/user it rules
 *    out execve(2), by the kind of request, by process_phase() or by what status shows.
 * 2. Everything else is read in an inquiry (inquiry.h), never on libuv's threads. An inquiry has a
 *    deadline, after which the answer is "unknown".
 * 3. No reply waits for a lock that its own caller may hold. FLUSH and writeback never depend on
 *    maps, and nothing that needs exec_update_lock is read of a sender that is in execve(2).
 * 4. A process is an id and a start time. One that has exited matches no other.
 * 5. The cost of a repeated call does not grow with its caller's descriptors or mappings: a search
 *    is bounded, or its result is kept. While a descriptor is lost, that is for a second
 *    (fence/search_cache.h).
 */
#ifndef RAFTFS_FUSE_CALLER_H
#define RAFTFS_FUSE_CALLER_H

#include "fuse/caller/credentials.h"
#include "fuse/caller/process.h"

#endif
