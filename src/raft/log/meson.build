sources = files('format.c', 'index.c', 'keeper.c', 'log.c', 'presence.c', 'reader.c',
  'recovery.c', 'replay.c', 'roll.c', 'salvage.c', 'segment.c', 'summary.c', 'writer.c')
daemon_sources += sources
raft_log = static_library('raft_log', sources, build_by_default: false, c_pch: precompiled,
  include_directories: inc, dependencies: threads)
