workload_sources = files(
  'buffered_faults.c',
  'buffered_files.c',
  'buffered_jobs.c',
  'databases.c',
  'fence_acts.c',
  'fences.c',
  'file_commands.c',
  'files.c',
  'lock_commands.c',
  'locks.c',
  'plan.c',
  'restart_faults.c',
  'restarts.c',
  'swarm.c',
  'workloads.c',
)

# The seeds from 1 to the first number are in the short run, and those up to the second in the long one.
workload_seeds = {
  'buffered-files': [100, 1000],
  'buffered-jobs': [100, 1000],
  'databases': [30, 400],
  'fences': [50, 700],
  'files': [200, 1500],
  'locks': [50, 600],
  'restarts': [100, 1000],
}
