# The bench measures any file system, so it knows nothing of src/.
executable('raftfs-bench', 'events.c', 'file.c', 'grpc.c', 'lag.c', 'load.c', 'main.c', 'process.c',
  'progress.c', 'report.c', 'samples.c', 'target.c', 'target_etcd.c', 'target_files.c',
  'target_limits.c', dependencies: threads)

executable('raftfs-link', 'link.c')

# Not under sanitizers, whose own runtime must be the first library that is loaded.
if get_option('b_sanitize') == 'none'
  shared_module('sql_count', 'sql_count.c', name_prefix: '', dependencies: sqlite)
  shared_module('request_count', 'request_count.c', name_prefix: '')
endif
