sources = files('backend.c', 'cache_dir.c', 'client.c', 'fallback.c', 'inflow.c', 'lock_checks.c', 'replica.c',
  'health.c', 'lookups.c', 'session.c', 'status.c', 'uplink.c')
daemon_sources += sources
client_lib = static_library('client', sources, build_by_default: false, c_pch: precompiled,
  include_directories: inc, dependencies: [uv, threads])
