# The driver as a whole runs in the simulator (tests/sim).
foreach name : ['entry_cache', 'outbox']
  exe = executable('test-driver-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: [raft_driver, common], dependencies: [cmocka, isal])
  test('driver-' + name, exe, suite: 'unit')
endforeach
