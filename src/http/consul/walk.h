/* SPDX-License-Identifier: MIT */
/*
 * walk.h - finds the keys of a level that is too large for a transaction (level.h), by readdir(3).
 *
 * It reads the local replica, so it sees all that an earlier transaction has seen. It is not one
 * view: a key that is created or deleted meanwhile may be missing or present.
 *
 * It takes as many calls (mount.h) as it needs, so their deadline does not limit a level's size.
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_WALK_H
#define RAFTFS_HTTP_CONSUL_WALK_H

#include "base/array.h"
#include "http/consul/scope.h"

/*
 * Sets the paths, each with a NUL: the files of the level, and of each subdirectory its value file
 * and one key beneath it. Returns a refusal, or status 0.
 */
struct reply walk_level(const struct scope *scope, struct array *paths);

#endif
