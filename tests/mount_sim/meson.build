# The simulator of the mount (README.md). It needs no root and no /dev/fuse.
subdir('machine')
subdir('cluster')
subdir('kernel')
subdir('schedule')
subdir('workloads')
subdir('oracle')
subdir('drift')

sources = [files('main.c'), machine_sources, cluster_sources, kernel_sources, schedule_sources,
  workload_sources, oracle_sources, drift_sources]

# The functions that machine/wrap.h replaces.
wrap_args = []
foreach name : run_command('sed', '-nE', 's/^WRAP\\([^,]*, (\\w+).*/\\1/p', sources,
    check: true).stdout().split()
  wrap_args += '-Wl,--wrap=' + name
endforeach

mount_sim = executable('mount_sim', sources, include_directories: [inc, include_directories('.')],
  objects: cluster_objects, link_with: cluster_libraries, link_depends: machine_link_depends,
  link_args: wrap_args + machine_link_args, dependencies: machine_dependencies)

test('mount-sim-excuses', mount_sim, args: ['--excuses', meson.project_source_root() / 'docs/reference'],
  suite: 'mount-sim')
test('mount-sim-itself', find_program('self_test.py'), args: mount_sim, suite: 'mount-sim', timeout: 600)
test('mount-sim-scripts', mount_sim, args: ['--timings', '1', meson.current_source_dir() / 'scripts'],
  suite: 'mount-sim', timeout: 600)
test('mount-sim-scripts-long', mount_sim, args: meson.current_source_dir() / 'scripts',
  suite: 'mount-sim-long', timeout: 600)
test('mount-sim-replay', find_program('machine/replay.py'), args: [mount_sim, '21'],
  suite: 'mount-sim', timeout: 600)
test('mount-sim-replay-long', find_program('machine/replay.py'), args: [mount_sim, '140'],
  suite: 'mount-sim-long', timeout: 600)

foreach name, last : workload_seeds
  test('mount-sim-' + name, mount_sim, args: ['--workload', name, '1', last[0].to_string()],
    suite: 'mount-sim', timeout: 600)
  test('mount-sim-' + name + '-long', mount_sim, suite: 'mount-sim-long', timeout: 600,
    args: ['--workload', name, '--reach', (last[0] + 1).to_string(), (last[1] - last[0]).to_string()])
endforeach
