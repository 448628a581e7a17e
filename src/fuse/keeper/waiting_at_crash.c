/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/waiting_at_crash.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <unistd.h>

#include "fuse/channel.h"
#include "fuse/fence/fenced_handles.h"
#include "fuse/fence/layer.h"
#include "fuse/file/handle.h"
#include "fuse/keeper/takeover_admission.h"

/* The first scan may have ended before the backlog had shown which sessions are suspects. */
static void on_timer(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct fence_layer, backlog)->mount;
    channel_end_backlog(m);
    if (resend_rules_has_any_close(m))
        fenced_handles_find(m);
    fence_end_scan(m);
}

/* The ledger lacks it, and an unknown one would make every process a suspect. */
static pid_t guess_lock_session(const struct handle *lost)
{
    const pid_t opener = handle_opener(lost), session = opener ? getsid(opener) : 0;
    return session > 0 ? session : opener;
}

void waiting_at_crash_begin(struct mount *m)
{
    if (list_is_empty(&m->fencing->lost))
        return;
    fence_for_each_lost (struct handle, h, m)
        lock_set_session(&h->lock, guess_lock_session(h));
    resend_rules_note_crash(m);
    channel_begin_backlog(m);
    fence_begin_scan(m);
    m->fencing->backlog.expired = on_timer;
    timer_start(m->timers, &m->fencing->backlog, TIMER_NOW);
}

static bool releases_lock(const struct fuse_in_header *in)
{
    const struct fuse_lk_in *lock = (const void *)(in + 1);
    return in->opcode == FUSE_FLUSH ||
           ((in->opcode == FUSE_SETLK || in->opcode == FUSE_SETLKW) && lock->lk.type == F_UNLCK);
}

void waiting_at_crash_note(struct mount *m, const struct fuse_in_header *in)
{
    if (!channel_note_backlog(m, in->unique) || !releases_lock(in))
        return;
    const struct handle *handle = handle_find(m, takeover_admission_handle_of(in));
    if (handle && in->opcode == FUSE_FLUSH)
        resend_rules_note_flush(handle, (pid_t)in->pid);
    else if (handle)
        resend_rules_note_close(handle, (pid_t)in->pid);
}
