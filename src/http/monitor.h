/* SPDX-License-Identifier: MIT */
/*
 * monitor.h - samples the mount, and keeps the history that /api/status reports.
 *
 * .status is read five times a second and the metrics once, however many pages are open. Waiting
 * for POLLPRI instead would need an open file, which would make umount(8) fail. A *period* is a
 * span of samples with the same state, term and leader; one that is shorter than the interval
 * between samples may go unseen.
 *
 * Ages are relative to the reply, so a browser's clock need not agree with this machine's.
 *
 * Thread: `monitor` samples; handlers read the history under its lock.
 */
#ifndef RAFTFS_HTTP_MONITOR_H
#define RAFTFS_HTTP_MONITOR_H

#include <stdint.h>

#include "access/facts.h"

/*
 * Returns after the first sample. The thread runs until the process exits, and calls `on_outage`
 * after each sample without the mount or a quorum. `on_facts` gets each .status, on a call's
 * thread.
 */
void monitor_start(void (*on_outage)(void), void (*on_facts)(const struct facts *facts));

/* Whether the latest sample had a leader. If not, *lost_ms says since when none has; else 0. */
bool monitor_has_leader(uint64_t *lost_ms);

/* Of the latest sample that had a leader; 0: none had. */
uint64_t monitor_term(void);

/*
 * Since the latest sample without a leader or the mount, or with a new term. What preceded the
 * first sample is unknown, so that one counts too, unless `known_term`, an earlier monitor_term()
 * of any server, still lasts. 0 until the first sample is complete. UINT64_MAX if there was none.
 */
uint64_t monitor_since_outage_ms(uint64_t known_term);

#endif
