sources = files('buf.c', 'crc32c.c', 'disk_error.c', 'disk_watch.c',
  'duration.c', 'file.c', 'inbox.c', 'map.c', 'memory.c', 'report.c', 'report_sink.c',
  'admission.c', 'degraded.c', 'escape.c', 'handover.c', 'misconfig.c', 'mountinfo.c', 'overdue.c', 'rare.c',
  'service.c', 'shrink.c', 'space.c', 'spare_blocks.c', 'spelling.c', 'stretch.c', 'text.c', 'thread.c', 'env_file.c', 'unit_conf.c')
daemon_sources += sources
base = static_library('base', sources, build_by_default: false,
  include_directories: inc, dependencies: [isal, uv])
