sources = files('changes.c', 'contact.c', 'directory_lock.c', 'exposition.c', 'mount_life.c',
  'mount_slot.c', 'outage.c', 'signals.c', 'stall.c', 'stop_deadline.c', 'successor.c',
  'health_conditions.c', 'timeouts.c')
daemon_sources += sources
daemon_lib = static_library('daemon', sources, build_by_default: false, c_pch: precompiled,
  include_directories: inc, dependencies: [uv, threads])
