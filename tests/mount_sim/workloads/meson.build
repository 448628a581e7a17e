workload_sources = files(
  'buffered_faults.c',
  'buffered_files.c',
  'buffered_jobs.c',
  'databases.c',
  'fence_acts.c',
  'fences.c',
  'file_commands.c',
  'file_faults.c',
  'files.c',
  'lock_commands.c',
  'locks.c',
  'names.c',
  'rewrites.c',
  'transactions.c',
  'plan.c',
  'restart_faults.c',
  'restarts.c',
  'swarm.c',
  'workloads.c',
)

# The short run has the first number of seeds, and the long run as many more. `release` goes on to the
# second number, and demands the counts that the workload must reach.
workload_seeds = {
  'buffered-files': [40, 700],
  'buffered-jobs': [40, 700],
  'databases': [30, 400],
  'fences': [50, 700],
  'files': [60, 800],
  'locks': [50, 600],
  'names': [50, 500],
  'rewrites': [50, 700],
  'transactions': [40, 400],
  'restarts': [60, 1000],
}
