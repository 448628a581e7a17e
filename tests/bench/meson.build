# The bench measures any file system, so it knows nothing of src/.
executable('raftfs-bench', 'events.c', 'file.c', 'grpc.c', 'lag.c', 'load.c', 'main.c', 'process.c',
  'progress.c', 'report.c', 'samples.c', 'target.c', 'target_etcd.c', 'target_files.c',
  'target_fuse.c', 'target_libraft.c', 'target_limits.c',
  dependencies: [fuse, threads])

executable('raftfs-link', 'link.c')

# Debian's libraft-dev; without it there is one peer less to compare with.
libraft = dependency('raft', required: false)
if libraft.found()
  executable('libraft-server', 'libraft_server.c', dependencies: [libraft, uv])
endif
