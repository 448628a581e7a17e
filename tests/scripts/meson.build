# The core's behaviour as text: a folder of scripts each topic, one test each folder (README.md).
if is_variable('sim_node')

script_lib = static_library('script', 'run_script.c', 'script_life.c', 'script_parse.c',
  'script_requests.c', 'script_run.c', 'script_trace.c', 'script_world.c',
  include_directories: [inc, include_directories('..')])
run_script = executable('run-script',
  link_args: sim_link_args, link_whole: [script_lib, sim_node],
  link_with: [raft_driver, raft_core, common])

foreach topic : ['amnesia', 'disk', 'election', 'membership', 'reads', 'replication', 'snapshot', 'transfer',
  'votes']
  test('scripts-' + topic, run_script, args: meson.current_source_dir() / topic, suite: 'unit')
endforeach

# Whether the scripts notice a mistake does not depend on how they are built: once is enough.
if not sanitized
  test('script-mutants', import('python').find_installation('python3'),
    args: [files('mutate.py'), '--core', meson.project_source_root() / 'src/raft/core',
      '--include', meson.project_source_root() / 'src',
      '--out', meson.current_build_dir() / 'mutants',
      '--cc', ' '.join(cc.cmd_array() + sim_link_args),
      script_lib, sim_node, raft_driver, raft_core, common],
    suite: ['unit', 'slow', 'slow-plain'], timeout: 600)
endif
endif
