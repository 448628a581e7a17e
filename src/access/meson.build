access = static_library('access',
  'base64.c', 'events.c', 'facts.c', 'fd_wait.c', 'json.c', 'key_path.c', 'mounts.c', 'txn_client.c',
  '../base/duration.c', '../base/escape.c', '../base/memory.c', '../host/mountinfo.c',
  '../base/report_sink.c', '../base/spare_blocks.c',
  '../base/report.c', '../base/stretch.c', '../base/text.c', '../base/thread.c',
  include_directories: inc, dependencies: threads, c_pch: precompiled)
