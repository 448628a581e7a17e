sources = files(
  'channel.c', 'connection.c', 'guard.c', 'mount.c', 'mount_handover.c',
  'suspension.c', 'mountpoint.c',
  'cache/kernel_cache.c', 'cache/notify.c', 'cache/prune.c', 'cache/revocation.c',
  'caller/caller.c', 'caller/credentials.c', 'caller/process.c',
  'file/deferred.c', 'file/ending.c', 'file/entry.c', 'file/handle.c', 'file/holder.c',
  'file/inode.c', 'file/kept.c', 'file/pins.c', 'file/propose.c', 'file/readers.c',
  'file/rewrite.c', 'file/states.c', 'file/submit.c',
  'inotify/answers.c', 'inotify/backlog.c', 'inotify/budget.c', 'inotify/coalesced.c',
  'inotify/evict.c',
  'inotify/relay.c', 'inotify/replay.c', 'inotify/replayer.c', 'inotify/watches.c',
  'lock/fence.c', 'lock/held_locks.c', 'lock/lock_waiters.c', 'lock/lost_descriptors.c',
  'lock/lock_record.c', 'lock/mappings.c', 'lock/survivors.c',
  'ops/changed.c', 'ops/ops_change.c', 'ops/ops_data.c', 'ops/ops_dir.c', 'ops/ops_lock.c',
  'ops/ops_look.c', 'ops/ops_open.c', 'ops/ops_xattr.c',
  'request/query.c', 'request/request.c', 'request/op_stats.c',
  'request/timer.c', 'request/waiter.c', 'request/walk.c', 'request/watchdog.c',
  'special/event_file.c', 'special/event_ring.c', 'special/special.c', 'special/txn_file.c',
  'special/txn_executables.c', 'special/txn_text.c', 'special/txn_turns.c',
)
daemon_sources += sources
mount_lib = static_library('mount', sources,
  include_directories: inc, dependencies: [fuse, uv, threads, xxhash])
