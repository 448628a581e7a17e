cluster_sources = files('catchup.c', 'cluster.c', 'directory.c', 'driver.c', 'driver_status.c',
  'event.c', 'fault.c', 'fault_types.c', 'host.c', 'link.c', 'log.c', 'mounting.c', 'quorum.c',
  'request_steps.c', 'statements.c', 'stubs.c', 'trouble.c', 'unreached.c')
cluster_sources += files('crash_points.c', 'interventions.c', 'keepers.c', 'restarts.c', 'store_files.c')

# The node's own wiring. The other files of these two libraries are simulated, or stubs.
cluster_objects = [
  node_lib.extract_objects('applier.c', 'backend.c', 'dispatch.c', 'fallback.c', 'loop.c', 'node.c',
    'node_state.c', 'opening.c', 'reconcile.c', 'restart/node_handover.c', 'status/watches/quorum_watch.c',
    'admin/admin_queue.c', 'admin/leader_transfer.c', 'admin/member_spec.c', 'admin/members.c',
    'duties/ages.c', 'duties/delegation_disclaim.c', 'duties/delegation_return.c',
    'duties/delegation_revoke.c', 'duties/file_expiry.c', 'duties/lock_lease_expiry.c',
    'duties/rewrite_expiry.c', 'requests/barriers.c', 'requests/freshness.c',
    'requests/lock_checks.c', 'requests/lock_entries.c'),
  daemon_lib.extract_objects('changes.c', 'contact.c', 'mount_life.c', 'mount_slot.c', 'outage.c',
    'stall.c')]
cluster_libraries = [mount_lib, store_lib, raft_core, common]
