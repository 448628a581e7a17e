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
  link_args: wrap_args + machine_link_args, dependencies: machine_dependencies, c_pch: precompiled)

test('mount-sim-excuses', mount_sim, args: ['--excuses', meson.project_source_root() / 'docs/reference'],
  suite: 'mount-sim')
# CI tests the simulator itself in one build.
own_run = sanitized ? '-long' : ''
test('mount-sim-itself', find_program('self_test.py'), args: mount_sim, suite: 'mount-sim' + own_run,
  timeout: 600)

scripts = meson.current_source_dir() / 'scripts'
foreach run, timings : {'': ['--timings', '1'], '-long': ['--timings', '3'], '-release': []}
  test('mount-sim-scripts' + run, mount_sim, args: timings + scripts, suite: 'mount-sim' + run,
    timeout: 600, priority: 1)
endforeach
foreach run, count : {own_run: '21', '-release': '140'}
  test('mount-sim-replay' + run, find_program('machine/replay.py'), args: [mount_sim, count],
    suite: 'mount-sim' + run, timeout: 600)
endforeach

foreach name, last : workload_seeds
  short = last[0]
  runs = { # the first seed and the count
    '': ['1', (short / (sanitized ? 2 : 1)).to_string()],
    '-long': [(short + 1).to_string(), short.to_string()],
    '-release': ['--reach', (short + 1).to_string(), (last[1] - short).to_string()],
  }
  foreach run, seeds : runs
    test('mount-sim-' + name + run, mount_sim, args: ['--workload', name] + seeds,
      suite: 'mount-sim' + run, timeout: 600)
  endforeach
endforeach
