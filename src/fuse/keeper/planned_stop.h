/* SPDX-License-Identifier: MIT */
/*
 * planned_stop.h - a planned stop (-o stop=linger) is a restart in place whose successor comes
 * later.
 *
 * The stopping daemon *deposits* its handover in the unused end of the ledger. So it needs no disk
 * and no new keeper, ends with the mount, and is in no copy of the data directory.
 *
 * A handover continues a session, so it is good only once, and only for the directory as it was
 * left. Its *seal* is a hash of the metadata of identity, log, store and orphans, and of what the
 * kernel's mount depends on. If that has changed, the stop counts as a crash (takeover.h). A
 * release that knows no deposits takes the mount over too, and replaces the ledger that has it.
 *
 * To the cluster the node is merely silent in between.
 *
 * Thread: the main one, with DIR/lock. No store is open while a seal is computed.
 */
#ifndef RAFTFS_FUSE_KEEPER_PLANNED_STOP_H
#define RAFTFS_FUSE_KEEPER_PLANNED_STOP_H

#include "formats/handover.h"
#include "fuse/keeper/ledger.h"

struct mount_options;

/*
 * Logs the outcome. False: no keeper has confirmed that it still holds the mount. Here and below,
 * `options` need no backend and no loop.
 */
bool planned_stop_make_deposit(const struct mount_options *options, const struct handover *h);

/*
 * Copies a deposit whose seal fits to `h`, with a descriptor of the mount, and returns its ledger,
 * which the caller closes; or NULL. `key` is that of struct backend_numbering.
 */
struct ledger *planned_stop_open_deposit(const struct mount_options *options, uint64_t key,
                                         struct handover *h);

/* Until this call the deposit stays, so a start that fails early costs nothing. */
void planned_stop_spend_deposit(struct ledger *ledger);

/* Logs why the stop counts as a crash. */
void planned_stop_report_loss(const char *why);

#endif
