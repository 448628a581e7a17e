/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/takeover_admission.h"

#include <fcntl.h>
#include <linux/fuse.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/thread.h"
#include "base/timeout_cap.h"
#include "fuse/cache/layer.h"
#include "fuse/caller/caller.h"
#include "fuse/continuity/epoch_change.h"
#include "fuse/file/handle.h"
#include "fuse/file/writeback_errors.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/opcodes.h"
#include "fuse/special/special.h"

enum { BACKGROUND_WAIT_US = 10 * 1000 * 1000 };

static bool is_behind(struct mount *m)
{
    if (m->ledger_updates->inherited_index &&
        store_applied_index(m->store) >= m->ledger_updates->inherited_index)
        m->ledger_updates->inherited_index = 0;
    return m->ledger_updates->inherited_index != 0;
}

static bool reads_content(const struct fuse_in_header *in)
{
    return in->opcode == FUSE_READ || in->opcode == FUSE_COPY_FILE_RANGE ||
           in->opcode == FUSE_LSEEK || in->opcode == FUSE_GETATTR;
}

/* A failed read of a page raises SIGBUS, so a file that has not changed lately goes on. */
static bool reads_current_file(struct mount *m, const struct fuse_in_header *in)
{
    const struct handle *handle = handle_find(m, takeover_admission_handle_of(in));
    const uint64_t index = handle ? handle->inode->keeper.inherited_index : 0;
    return index && index <= store_applied_index(m->store) && reads_content(in) &&
           in->opcode != FUSE_COPY_FILE_RANGE;
}

static uint64_t longest_wait_us(const struct mount *m, const struct fuse_in_header *in)
{
    const struct fuse_write_in *write = (const void *)(in + 1);
    const uint64_t most_us = 2000ull * timeout_capped_ms(m->backend->timeout_ms);
    if (in->opcode == FUSE_WRITE &&
        ((write->write_flags & FUSE_WRITE_CACHE) || (write->flags & O_DIRECT)))
        return min_of(most_us, BACKGROUND_WAIT_US);
    return in->opcode == FUSE_FLUSH || in->opcode == FUSE_INTERRUPT ? 0 : most_us;
}

/* A stop waits for the notifier, and that may wait for a lock of this request. */
bool takeover_admission_holds(struct mount *m, const struct fuse_in_header *in)
{
    debug_assert_thread("loop");
    return is_behind(m) && epoch_change_concerns_tree(in) && !m->cache->notifier.closing &&
           clock_mono_us() < m->takeover_admission->since_us + longest_wait_us(m, in) &&
           !reads_current_file(m, in);
}

uint64_t takeover_admission_handle_of(const struct fuse_in_header *in)
{
    const size_t at = opcode_of(in->opcode)->handle_at;
    /* Another IOCTL may be on a directory, which has no handle. */
    if (!at || (in->opcode == FUSE_IOCTL && !special_is_txn(in->nodeid)))
        return 0;
    return *(const uint64_t *)(const void *)((const char *)in + at);
}

static bool is_inherited(const struct mount *m, uint64_t handle)
{
    return handle && handle <= m->counters.handle_at_takeover;
}

static bool is_stale(const struct mount *m, uint64_t handle)
{
    if (!is_inherited(m, handle))
        return false;
    const struct handle *found = handle_find(m, handle);
    return !found || found->inode->link.key == NODEID_REVOKED;
}

/* Its process ID may be another's by now. */
static bool is_of_dead_replayer(const struct mount *m, const struct fuse_in_header *in)
{
    return in->pid && (pid_t)in->pid == m->ledger_updates->inherited_replayer &&
           in->opcode != FUSE_FLUSH && in->opcode != FUSE_RELEASE &&
           caller_is_dying(m->ledger_updates->inherited_replayer);
}

static bool refuse(struct mount *m, const struct fuse_in_header *in, int status)
{
    writeback_errors_refuse(m, in, status);
    return false;
}

bool takeover_admission_admit(struct mount *m, const struct fuse_in_header *in)
{
    debug_assert_thread("loop");
    if (is_of_dead_replayer(m, in))
        return refuse(m, in, -EINTR);
    const uint64_t handle = m->counters.handle_at_takeover ? takeover_admission_handle_of(in) : 0;
    if (!handle)
        return true;
    if (in->opcode == FUSE_RELEASE)
        return handle_find(m, handle) || refuse(m, in, 0);
    if (is_stale(m, handle))
        return refuse(m, in, in->opcode == FUSE_FLUSH && nodeid_is_own(in->nodeid) ? 0 : -ESTALE);
    if (in->opcode == FUSE_COPY_FILE_RANGE &&
        is_stale(m, ((const struct fuse_copy_file_range_in *)(in + 1))->fh_out))
        return refuse(m, in, -ESTALE);
    if (is_inherited(m, handle) && reads_content(in) && is_behind(m) && !reads_current_file(m, in))
        return refuse(m, in, -ESTALE);
    return true;
}
