# test_changes.c plays the driver, so that refusals and losses can be dealt out.
foreach name : ['changes', 'contact', 'outage', 'stall', 'timeouts']
  exe = executable('test-daemon-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: [daemon_lib, store_lib, raft_core, common],
    dependencies: [cmocka, uv, isal, sqlite, xxhash, threads])
  test('daemon-' + name, exe, suite: 'unit')
endforeach

exe = executable('test-daemon-stop-deadline', 'test_stop_deadline.c', link_args: '-Wl,--wrap=sleep',
  include_directories: inc, link_with: [daemon_lib, common], dependencies: [cmocka, threads])
test('daemon-stop-deadline', exe, suite: 'unit', timeout: 120)

exe = executable('test-daemon-options', 'test_options.c', options_sources,
  override_options: unoptimized, include_directories: inc,
  link_with: [raft_net, raft_core, store_lib, common],
  dependencies: [cmocka, isal, sqlite, ssl, threads, uv, xxhash])
test('daemon-options', exe, suite: 'unit')

exe = executable('test-client-health', 'test_client_health.c', override_options: unoptimized,
  link_args: ['-Wl,--wrap=mount_stuck'], include_directories: inc,
  link_with: daemon_libraries, dependencies: [cmocka] + daemon_dependencies)
test('client-health', exe, suite: 'unit')
