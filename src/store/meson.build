sources = files(
  'batch.c', 'fleet.c', 'query.c', 'scrub.c', 'store.c', 'waiting.c',
  'apply/acl.c', 'apply/apply.c', 'apply/apply_data.c', 'apply/apply_names.c',
  'apply/apply_xattrs.c', 'apply/change_set.c',
  'apply/command.c', 'apply/elapsed.c', 'apply/setter.c', 'apply/events.c', 'apply/expiry.c', 'apply/tmpfile.c',
  'apply/operations.c', 'apply/permit.c', 'apply/rewrites.c',
  'apply/session.c', 'apply/session_table.c', 'apply/steps.c', 'apply/transaction.c',
  'apply/transaction_change.c', 'apply/transaction_paths.c', 'apply/transaction_read.c',
  'cache/cache.c', 'cache/unsaved.c',
  'apply/apply_volumes.c', 'tables/volumes.c',
  'locks/conflicts.c', 'locks/local_locks.c', 'locks/lock_leases.c', 'locks/lock_queue.c',
  'locks/lock_table.c', 'locks/locks.c', 'locks/shm_names.c',
  'orphans/orphans.c', 'orphans/orphan_data.c', 'orphans/orphan_xattrs.c',
  'snapshot/history.c', 'snapshot/install.c', 'snapshot/retention.c', 'snapshot/seed.c',
  'snapshot/evict.c', 'snapshot/snapshot.c', 'snapshot/snapshot_dir.c', 'snapshot/snapshot_sink.c',
  'snapshot/snapshot_source.c',
  'sqlite/ballast.c', 'sqlite/checkpoint.c', 'sqlite/pace.c', 'sqlite/readers.c',
  'sqlite/shm.c', 'sqlite/sql.c', 'sqlite/vfs.c', 'sqlite/wal.c',
  'tables/body.c', 'tables/content.c', 'tables/garbage.c', 'tables/holes.c', 'tables/inode_names.c',
  'tables/paths.c', 'tables/schema.c', 'tables/tree.c', 'tables/xattrs.c',
)
daemon_sources += sources
store_lib = static_library('store', sources,
  include_directories: inc, dependencies: [sqlite, threads, xxhash])
