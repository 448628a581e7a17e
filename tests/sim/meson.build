# The simulator of core and driver (sim_world.h) and the mutants that it must catch (mutate.py).
if is_variable('raft_core')

# The search is bound by the processor: optimize it in every kind of build.
sim_args = ['-O2']

# What the driver links against, in place of log, net, libuv and clock (sim_node.h). A call that it
# makes for the daemon alone needs no stand-in: the linker drops what is not reached.
sim_link_args = ['-Wl,--gc-sections,--wrap=raft_bytes,--wrap=raft_init,--wrap=raft_step,'
  + '--wrap=clock_gettime']
sim_node = static_library('sim_node', 'sim_log.c', 'sim_node.c', 'sim_seam_log.c', 'sim_seam_net.c',
  'sim_seam_system.c', 'sim_text.c',
  include_directories: inc, c_args: sim_args)

sim_world = static_library('sim_world', 'sim_address.c', 'sim_check.c', 'sim_check_config.c',
  'sim_check_lease.c', 'sim_client.c', 'sim_faults.c', 'sim_links.c', 'sim_main.c', 'sim_map.c',
  'sim_net.c', 'sim_process.c', 'sim_rollback.c', 'sim_settle.c', 'sim_slow.c', 'sim_snapshot.c',
  'sim_stalls.c', 'sim_swarm.c', 'sim_trace.c', 'sim_world.c',
  '../../src/raft/net/route.c', '../../src/raft/net/duplicate_rules.c',
  include_directories: inc, c_args: sim_args)

raft_sim = executable('raft-sim', link_args: sim_link_args,
  link_whole: [sim_world, sim_node], link_with: [raft_driver, raft_core, common])

searches = { # name: the option; the last seed of the short run, of the long one, and of the release's
  'seeds': ['--seeds', 500, 1000, 10000],
  'slow': ['--slow', 2, 10, 50],
  'leases': ['--leases', 100, 400, 2000],
  'narrow': ['--narrow', 30, 200, 2000],
  'standbys': ['--standbys', 30, 200, 2000],
  'stalls': ['--stalls', 2, 20, 300],
  'links': ['--links', 2, 10, 50],
  'replay': ['--same', 10, 50, 200],
}
foreach name, search : searches
  short = sanitized ? (search[1] + 4) / 5 : search[1] # a seed takes six times as long there
  test('sim-' + name, raft_sim, args: [search[0], '1-@0@'.format(short)],
    suite: 'sim', timeout: 600)
  test('sim-' + name + '-long', raft_sim,
    args: [search[0], '@0@-@1@'.format(short + 1, search[2])],
    suite: 'sim-long', timeout: 600)
  test('sim-' + name + '-release', raft_sim,
    args: [search[0], '@0@-@1@'.format(search[2] + 1, search[3])],
    suite: 'sim-release', timeout: 600)
endforeach

# Whether the search finds what is wrong does not depend on how it is built: once is enough.
if not sanitized
  python = import('python').find_installation('python3')
  mutate = [files('mutate.py'), '--core', meson.project_source_root() / 'src/raft/core',
    '--include', meson.project_source_root() / 'src',
    '--seeds', '10000', '--leases', '2000',
    '--cc', ' '.join(cc.cmd_array() + sim_link_args),
    sim_world, sim_node, raft_driver, raft_core, common]
  out = meson.current_build_dir() / 'mutants'
  test('sim-mutants', python, args: mutate + ['--out', out, '--every', '12'],
    suite: 'sim-long', timeout: 1200, priority: 1)
  test('sim-mutants-release', python, args: mutate + ['--out', out + '-release'],
    suite: 'sim-release', timeout: 1200, priority: 1)
endif
endif
