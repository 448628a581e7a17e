/* SPDX-License-Identifier: MIT */
/*
 * holders.h - checks the sessions of keys that were read (session.h).
 *
 * A key that its session has no record of, as after cp -a or mv, is shown as free. A due session is
 * ended. In doubt a key stays held. Keys without a session cost no further read.
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_HOLDERS_H
#define RAFTFS_HTTP_CONSUL_HOLDERS_H

#include "http/consul/readout.h"

enum { HOLDERS_READS = 3 }; /* then the caller uses what it has: it was true when it was read */

/* Changes the sections' items. Sets *outdated if a session has ended. A refusal, or status 0. */
struct reply holders_check(const struct section *sections, size_t count, bool stale,
                           bool *outdated);

/* For each event: a blocked query reads nothing, so this ends the session that it waits for. */
void holders_note_event(const char *kind, const char *path);

#endif
