workload_sources = files(
  'file_commands.c',
  'files.c',
  'plan.c',
  'restart_faults.c',
  'restarts.c',
  'swarm.c',
  'workloads.c',
)

# The seeds from 1 to the first number are in the short run, and those up to the second in the long one.
workload_seeds = {
  'files': [200, 1500],
  'restarts': [100, 1000],
}
