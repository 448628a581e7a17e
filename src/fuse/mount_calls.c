/* SPDX-License-Identifier: MIT */
/* mount_calls.c - passes each call of mount.h to the folders that it concerns. */
#include "fuse/buffer/buffer.h"
#include "fuse/cache/change_invalidation.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/permission_revocation.h"
#include "fuse/connection.h"
#include "fuse/continuity/epoch_change.h"
#include "fuse/continuity/mount_handover.h"
#include "fuse/fence/fenced_processes.h"
#include "fuse/file/inode.h"
#include "fuse/file/kept.h"
#include "fuse/inotify/relay.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/keeper/supervisor.h"
#include "fuse/keeper/takeover.h"
#include "fuse/lock/held_locks.h"
#include "fuse/mount.h"
#include "fuse/mountpoint.h"
#include "fuse/pages/size_push.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/request/watchdog.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/rewrite/waiting_readers.h"
#include "fuse/special/event_file.h"
#include "fuse/special/special.h"
#include "fuse/special/txn/admission.h"

void mount_changes_pending(struct mount *m, const struct store_change *items, uint32_t count)
{
    if (count)
        m->ledger_updates->changed_index = items[count - 1].index;
    for (uint32_t i = 0; m->ledger && i < count; i++)
        notify_record_index(m, items[i].ino, items[count - 1].index, true);
    inode_note_changes(m, items, count);
    size_refresh_note_changes(m, items, count);
    revocation_note_changes(m, items, count);
}

void mount_changes_visible(struct mount *m, const struct store_change *items, uint32_t count)
{
    notify_changes(m, items, count);
    size_push_note_changes(m, items, count);
    relay_changes(m->relay, items, count);
}

void mount_tree_replaced(struct mount *m)
{
    m->files->tree_replacements++;
    notify_everything(m);
}

/* A client's copy may also bring older values: restored, withheld or renamed ones. */
void mount_snapshot_installed(struct mount *m)
{
    notify_everything(m);
    relay_note_snapshot(m->relay, m->backend->is_client);
}

void mount_numbering_changed(struct mount *m)
{
    ledger_updates_note_progress(m);
}

enum mount_unsent mount_report_unsent(struct mount *m)
{
    return buffer_report_unsent(m);
}

int mount_check_options(const char *fuse_options, char why[MOUNT_WHY_BYTES])
{
    return connection_check_options(fuse_options, why);
}

int mount_prepare(const char *mountpoint, char why[MOUNT_WHY_BYTES])
{
    return mountpoint_prepare(mountpoint, why);
}

void mount_state_changed(struct mount *m)
{
    special_note_state_change(m);
}

void mount_health_changed(struct mount *m)
{
    special_note_health_change(m);
}

void mount_event(struct mount *m, struct event *event)
{
    event_file_add(m, event);
}

void mount_events_missed(struct mount *m)
{
    event_file_note_gap(m);
}

void mount_events_rewound(struct mount *m)
{
    event_file_note_rewind(m);
}

void mount_snapshot_removed(struct mount *m, const char *name)
{
    notify_snapshot_removed(m, name);
}

int mount_renumber(struct mount *m, const atomic_bool *cancel, int (*replace)(void *ctx), void *ctx)
{
    return epoch_change_run(m, cancel, replace, ctx);
}

void mount_locks_changed(struct mount *m, const struct store_result *result)
{
    held_locks_note_result(m, result);
}

void mount_locks_unknown(struct mount *m)
{
    held_locks_note_snapshot(m);
}

void mount_note_applied(struct mount *m)
{
    buffer_note_applied(m);
}

uint64_t mount_note_lag(struct mount *m, uint64_t committed, bool has_begun)
{
    return buffer_note_lag(m, committed, has_begun);
}

void mount_doubt_lease(struct mount *m)
{
    held_locks_doubt_lease(m);
}

void mount_trust_lease(struct mount *m, uint64_t until_us)
{
    held_locks_trust_lease(m, until_us);
}

void mount_end_lease(struct mount *m)
{
    held_locks_end_lease(m);
}

bool mount_expire_lock_checks(struct mount *m, uint64_t lease_us)
{
    return held_locks_expire_checks(m, lease_us);
}

struct mount_stuck mount_stuck(struct mount *m, uint64_t now_us)
{
    return watchdog_find_stuck(m, now_us);
}

uint64_t mount_oldest_query(struct mount *m)
{
    return watchdog_oldest_query(m);
}

bool mount_describe_fenced(struct mount *m, struct text *text)
{
    return fenced_processes_describe(m, text);
}

bool mount_describe_losses(struct mount *m, struct text *text)
{
    return buffer_describe_losses(m, text);
}

void mount_report_missing_queue(uint32_t volume)
{
    buffer_report_missing_queue(volume);
}

bool mount_overloading_user(struct mount *m, uint64_t now_us, uint32_t *uid)
{
    return txn_admission_find_overloader(m, now_us, uid);
}

bool mount_is_open(struct mount *m, uint64_t ino)
{
    return kept_is_open(m, ino);
}

bool mount_may_open(struct mount *m, uint64_t ino)
{
    return kept_may_open(m, ino);
}

bool mount_has_descriptor(struct mount *m, uint64_t ino)
{
    return kept_has_descriptor(m, ino);
}

bool mount_has_readers(struct mount *m, uint64_t ino)
{
    return waiting_readers_exist(m, ino);
}

void mount_premature_end_pending(struct mount *m, uint64_t ino, uint64_t index)
{
    waiting_readers_note_premature_end(m, ino, index);
}

void mount_rewrite_ended(struct mount *m, const struct store_rewrite_end *end)
{
    rewrite_note_store_end(m, end);
}

int mount_is_kept(const char *dir, const char *mountpoint, char why[MOUNT_WHY_BYTES])
{
    return takeover_finds_mount(dir, mountpoint, why);
}

bool mount_was_kept_with_other_key(const struct mount_options *options)
{
    return takeover_finds_other_key(options);
}

const char *mount_keeper_kind(void)
{
    return supervisor_keeper_kind();
}

void mount_save(struct mount *m, struct handover *h)
{
    mount_handover_save(m, h);
}
