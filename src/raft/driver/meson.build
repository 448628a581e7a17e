sources = files('admission.c', 'applying.c', 'disk_watch.c', 'driver.c', 'driver_status.c',
  'entry_cache.c', 'leadership.c', 'outbox.c', 'proposing.c', 'reading.c', 'receiving.c',
  'member_details.c', 'role_log.c', 'startup.c', 'upgrading.c',
  'settings.c', 'stalls.c', 'stopping.c')
daemon_sources += sources
raft_driver = static_library('raft_driver', sources, build_by_default: false, c_pch: precompiled,
  c_args: '-ffunction-sections', # the simulator links only what it reaches
  include_directories: inc, dependencies: [uv, threads])
