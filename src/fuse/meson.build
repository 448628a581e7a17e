sources = files('caller.c', 'changed.c', 'channel.c', 'deferred.c', 'event_file.c', 'event_ring.c',
  'handle.c', 'held_locks.c', 'kernel_cache.c', 'map.c', 'mount.c', 'mountpoint.c', 'notify.c',
  'ops_change.c', 'ops_data.c', 'ops_dir.c', 'ops_lock.c', 'ops_look.c', 'ops_open.c',
  'ops_xattr.c', 'pins.c', 'relay/answers.c', 'relay/backlog.c', 'relay/budget.c',
  'relay/foreign.c', 'relay/listings.c', 'relay/relay.c', 'relay/repeater.c', 'relay/telling.c',
  'relay/watches.c', 'request.c', 'revocation.c', 'special.c', 'tally.c', 'timer.c', 'walk.c')
daemon_sources += sources
mount_lib = static_library('mount', sources,
  include_directories: inc, dependencies: [fuse, uv, threads])
