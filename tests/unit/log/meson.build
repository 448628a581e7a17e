# Every test keeps a model of what the log must hold; fixture.h is how. Where the disk itself plays a
# part, the log's system calls go through disk.c.
wrapped = []
wrapped_direct = []
foreach call : ['open64', 'fallocate64', 'pwrite64', 'statfs64', 'unlink', 'rename', 'fsync',
                'fdatasync']
  wrapped += '-Wl,--wrap=' + call
endforeach
foreach call : ['io_submit', 'io_getevents', 'statx']
  wrapped_direct += '-Wl,--wrap=' + call
endforeach

log_tests = {
  'compact': [['fixture.c'], [], 120],
  'crash': [['fixture.c', 'disk.c'], wrapped, 240],
  'direct': [['fixture.c'], wrapped_direct, 120],
  'index': [[], [], 60],
  'log': [['fixture.c'], [], 120],
  'recover': [['fixture.c'], [], 240],
  'space': [['fixture.c', 'disk.c'], wrapped, 120],
}
foreach name, how : log_tests
  exe = executable('test-log-' + name, 'test_' + name + '.c', how[0], link_args: how[1],
    include_directories: inc, link_with: [raft_log, base], dependencies: [cmocka, isal, threads])
  test('log-' + name, exe, suite: 'unit', timeout: how[2])
endforeach
