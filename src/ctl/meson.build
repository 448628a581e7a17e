raftfsctl = executable('raftfsctl', 'backup.c', 'facts.c', 'find.c', 'json.c', 'keys.c', 'job_tree.c',
  'status_file.c',
  'connections.c', 'credentials.c', 'fleet.c', 'volumes.c',
  'large_values.c', 'mounts.c', 'locked.c', 'members.c',
  'admin.c', 'raftfsctl.c', 'restart.c', 'results.c', 'show.c', 'supervisor.c',
  'verify.c', 'watch.c', '../base/duration.c', '../base/escape.c', '../base/text.c',
  'deploy.c', 'deploy_apply.c', 'deploy_plan.c', 'key_paths.c', 'source_tree.c', 'sync.c',
  'txn_client.c', '../base/memory.c', '../base/report.c', build_c,
  include_directories: inc, dependencies: threads, install: true)
