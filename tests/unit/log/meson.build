# Every test keeps a model of what the log must hold; fixture.h is how. Where the disk itself plays a
# part, the log's system calls go through disk.c.
wrapped = []
foreach call : ['open64', 'fallocate64', 'pwrite64', 'statfs64', 'unlink', 'rename', 'fsync',
                'fdatasync']
  wrapped += '-Wl,--wrap=' + call
endforeach

fixture = static_library('fixture', 'fixture.c', include_directories: inc, dependencies: cmocka)

log_tests = {
  'blocks': [['disk.c'], wrapped, 120],
  'compact': [[], [], 120],
  'crash': [['disk.c'], wrapped, 240],
  'index': [[], [], 60],
  'log': [[], [], 120],
  'recover': [[], [], 240],
  'space': [['disk.c'], wrapped, 120],
  'summary': [[], [], 120],
}
foreach name, how : log_tests
  exe = executable('test-log-' + name, 'test_' + name + '.c', how[0], link_args: how[1],
    include_directories: inc, link_with: [fixture, raft_log, common], dependencies: [cmocka, isal, threads])
  test('log-' + name, exe, suite: name in ['crash', 'recover'] ? ['unit', 'slow', 'slow-asan'] : 'unit',
    timeout: how[2])
endforeach
