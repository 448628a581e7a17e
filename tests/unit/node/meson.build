# barriers.c, compaction.c and fetching.c run against a driver that the test plays, so that
# refusals and losses can be dealt out.
node_tests = {
  'alarm': [],
  'applier': ['node/applier'],
  'barriers': ['node/requests/barriers', 'daemon/contact'],
  'bootstrap_rules': ['node/identity/bootstrap_rules'],
  'compaction': ['node/snapshot/compaction'],
  'datadir': ['node/identity/datadir', 'daemon/directory_lock'],
  'fetching': ['node/snapshot/fetching'],
  'health': ['node/status/clock_skew', 'node/status/health', 'node/status/health_members',
             'node/status/watches/key_watch', 'base/shrink', 'daemon/health_conditions',
             'node/status/stall_text', 'daemon/stall', 'daemon/timeouts'],
  'lock_entries': ['node/requests/lock_entries'],
  'repair_states': ['node/repair/states'],
}
foreach name, units : node_tests
  sources = []
  foreach unit : units
    sources += meson.project_source_root() / 'src' / unit + '.c'
  endforeach
  sources += name == 'fetching' ? ['fetching_world.c'] : []
  exe = executable('test-node-' + name, 'test_' + name + '.c', sources, override_options: unoptimized,
    include_directories: inc, link_with: [store_lib, raft_core, common],
    dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
  test('node-' + name, exe, suite: 'unit')
endforeach

exe = executable('test-node-power-cuts', 'test_power_cuts.c', '../store/disk.c',
  override_options: unoptimized, include_directories: inc, link_with: [node_lib, daemon_lib, common],
  dependencies: [cmocka, uv, isal, threads, cc.find_library('dl', required: false)])
test('node-power-cuts', exe, suite: 'unit')

if not sanitized
  test('node-cycles', find_program('../cycles.py'), suite: 'unit',
    args: [meson.project_source_root() / 'src/node', '8', node_lib])
endif

exe = executable('test-node-serving', 'test_serving.c',
  meson.project_source_root() / 'src/node/snapshot/serving.c',
  include_directories: inc, link_with: [store_harness, store_lib, common],
  dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
test('node-serving', exe, suite: 'unit')

exe = executable('test-node-file-expiry', 'test_file_expiry.c',
  meson.project_source_root() / 'src/node/duties/ages.c',
  meson.project_source_root() / 'src/node/duties/file_expiry.c',
  include_directories: inc, link_with: [store_harness, store_lib, common],
  dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
test('node-file-expiry', exe, suite: ['unit', 'slow', 'slow-plain'], timeout: 120)

exe = executable('test-node-lock-lease-expiry', 'test_lock_lease_expiry.c',
  meson.project_source_root() / 'src/node/duties/lock_lease_expiry.c', link_args: '-Wl,--wrap=clock_gettime',
  include_directories: inc, link_with: [store_harness, store_lib, common],
  dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
test('node-lock-lease-expiry', exe, suite: 'unit')

exe = executable('test-node-gentle', 'test_gentle.c', link_args: '-Wl,--wrap=nanosleep',
  include_directories: inc, link_with: [store_harness, node_lib, store_lib, raft_log, common],
  dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
test('node-gentle', exe, suite: 'unit', timeout: 120)

exe = executable('test-node-history-cost', 'test_history_cost.c', link_args: '-Wl,--wrap=strncmp',
  include_directories: inc, link_with: [node_lib, store_lib, common],
  dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
test('node-history-cost', exe, suite: 'unit', timeout: 120)

exe = executable('test-node-history-pages', 'test_history_pages.c',
  include_directories: inc, link_with: [node_lib, store_lib, common],
  dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
test('node-history-pages', exe, suite: 'unit', timeout: 120)
