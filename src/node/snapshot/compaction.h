/* SPDX-License-Identifier: MIT */
/*
 * compaction.h - how far the log is cut.
 *
 * An entry may go once the store has it on disk and a snapshot holds it. Once the log has its share
 * of the disk it does not wait for a snapshot, which would need room too. Not all that may go does:
 *
 *     the newest entries stay, as many as lie between two snapshots, or less where they are large:
 *         a member that was away for a moment catches up from the log, which is cheaper
 *     a leader keeps what a member lacks that answers: it is on its way, perhaps with a snapshot in
 *         its hands, and cutting would send it back to the start, again and again
 *     a leader keeps what a member lacks that has just gone silent, for a minute and some
 *         snapshots' worth: it may be restarting
 *
 * The last two only as long as the log has not more than its share, or than a snapshot takes, which
 * must travel while it grows: a member that never catches up must not fill the others' disks. For
 * one that makes progress the log may exceed its share by the size of the tree, since a snapshot
 * would take that room, too.
 *
 * So it may for a member that waits for a snapshot: the leader *pins* the log at the first snapshot
 * that will do, from when that is begun until the member has installed it. Otherwise, under steady
 * writes, each snapshot would arrive after the log has moved on, and the member never catch up.
 *
 * Writers at the disk's full speed fill that room before a snapshot is taken, sent and installed,
 * and the member then replays the log no faster than they extend it. So the leader throttles large
 * commands (load/bulk.h) while a pinned log has over half of its share, and while it keeps more
 * than its share for a member that replays. It never stops them: a member that is too slow even so
 * loses its pin at the limit, and starts again with the next snapshot. Nor does it throttle for a
 * member whose disk is full, or which keeps failing or dying before it has installed: that one only
 * keeps its pin, since slower writers would not help it.
 *
 * Where a snapshot might find no space, the log is that member's only way back, and leadership may
 * change before it has arrived. So there every node keeps what it lacks, within the same limit.
 * Followers know no match index, but each member reports an index that it has applied. A follower
 * also reports after every few MiB, so that nothing more is kept for one that keeps up.
 *
 * When the disk is full, or soon will be, only the newest two segments stay, and what a member
 * lacks. The same goes for a node that needs the space for a snapshot or for -o keep_free, except
 * that it still pins the log.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_SNAPSHOT_COMPACTION_H
#define RAFTFS_NODE_SNAPSHOT_COMPACTION_H

#include "raft/driver/driver.h"

struct compaction;

enum { COMPACTION_KEPT_ENTRIES = 10000 };

/* Keeps the newest `entries` (0: COMPACTION_KEPT_ENTRIES), on a disk of this size (0: not known).
 */
struct compaction *compaction_init(raft_id self, uint64_t entries, uint64_t disk_bytes);
void compaction_close(struct compaction *compaction);

/* Up to index is applied; those entries took log_bytes in the log. */
void compaction_applied(struct compaction *compaction, uint64_t index, uint64_t log_bytes);

struct compaction_needs {
    uint64_t durable_index;  /* the store has it on disk */
    uint64_t snapshot_index; /* of the newest */
    uint64_t snapshot_bytes;
    bool needs_room;       /* the disk is full, or soon will be */
    bool wants_room;       /* for a snapshot, or for -o keep_free */
    uint64_t tree_bytes;   /* what a new snapshot would take */
    uint64_t taking_index; /* snapshots_taking_index() */
};

/*
 * Cuts what may go. Looks at once when what is durable has changed, else now and then. Returns when
 * to call again, UINT64_MAX if only news can bring more.
 */
uint64_t compaction_pump(struct compaction *compaction, struct raft_driver *driver,
                         const struct compaction_needs *needs, uint64_t now_us);

/* Whether a member lacks more than the newest two segments, which are kept for it. */
bool compaction_is_held(const struct compaction *compaction);

#endif
