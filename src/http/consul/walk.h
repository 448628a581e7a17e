/* SPDX-License-Identifier: MIT */
/*
 * walk.h - finds the keys of a level that is too large for a transaction (level.h), by readdir(3).
 *
 * It reads the local replica, so it sees all that an earlier transaction has seen. It is not one
 * view: a key that is created or deleted meanwhile may be missing or present.
 *
 * Thread: a call's (mount.h).
 */
#ifndef RAFTFS_HTTP_CONSUL_WALK_H
#define RAFTFS_HTTP_CONSUL_WALK_H

#include "base/array.h"
#include "http/consul/scope.h"

/*
 * Appends paths, each with a NUL: the files of the level, and of each subdirectory its value file
 * and one key beneath it. Returns a refusal, or status 0.
 */
struct reply walk_level(int root, const struct scope *scope, struct array *paths);

#endif
