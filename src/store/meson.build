sources = files(
  'batch.c', 'body.c', 'cache.c', 'content.c', 'garbage.c', 'holes.c', 'inode_names.c',
  'local_locks.c', 'orphans.c', 'paths.c', 'query.c', 'remains.c', 'schema.c', 'store.c',
  'touched.c', 'tree.c', 'unsaved.c', 'waiting.c', 'xattrs.c',
  'apply/acl.c', 'apply/apply.c', 'apply/apply_data.c', 'apply/apply_names.c',
  'apply/apply_xattrs.c', 'apply/command.c', 'apply/events.c', 'apply/expiry.c',
  'apply/lock_leases.c', 'apply/lock_table.c', 'apply/locks.c', 'apply/nameless.c',
  'apply/operations.c', 'apply/permit.c', 'apply/session.c', 'apply/session_table.c',
  'apply/shm_names.c',
  'snapshot/history.c', 'snapshot/install.c', 'snapshot/keeping.c', 'snapshot/seed.c',
  'snapshot/shed.c', 'snapshot/snapshot.c', 'snapshot/snapshot_dir.c',
  'snapshot/snapshot_sink.c', 'snapshot/snapshot_source.c',
  'sqlite/ballast.c', 'sqlite/checkpoint.c', 'sqlite/gather.c', 'sqlite/pace.c', 'sqlite/readers.c',
  'sqlite/shm.c', 'sqlite/sql.c', 'sqlite/vfs.c', 'sqlite/wal.c')
daemon_sources += sources
store_lib = static_library('store', sources,
  include_directories: inc, dependencies: [sqlite, threads, xxhash])
