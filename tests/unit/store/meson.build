# Linked whole: cold.c replaces preadv2(2), which no test calls by name.
store_harness = static_library('harness', 'harness.c', 'replica.c',
  include_directories: inc, dependencies: [cmocka, sqlite])
store_cold = static_library('cold', 'cold.c', 'lone.c',
  include_directories: inc, dependencies: [cmocka, sqlite])

if not sanitized
  test('store-cycles', find_program('../cycles.py'), suite: 'unit',
    args: [meson.project_source_root() / 'src/store', '30'])
endif

foreach name : ['capabilities', 'command', 'plans', 'shm', 'shm-others', 'unsaved']
  exe = executable('test-store-' + name, 'test_' + name.underscorify() + '.c',
    include_directories: inc, link_with: [store_lib, common],
    dependencies: [cmocka, isal, sqlite, xxhash, threads])
  test('store-' + name, exe, suite: 'unit')
endforeach

# The tests with threads of their own, and those that keep the checkpointer busy.
threaded = ['batch', 'cache-races', 'checkpoint', 'content', 'full', 'browser', 'install', 'long-query', 'open', 'shadow',
  'predict-races', 'snapshot', 'transfer', 'unsavable', 'unsaved-races', 'vfs', 'wal-reset']
slow = ['cache', 'cache-races', 'confine', 'content', 'events', 'evict', 'expiry', 'feed', 'full',
  'garbage', 'garbage-whenever', 'install', 'lock-queue', 'locks', 'open',
  'rot', 'saved-later', 'scrub', 'snapshot', 'unsaved-races']
# CI runs a slow test in one build only: the one with ASan, unless it is named here.
slow_suites = {'cache-races': 'slow-tsan', 'unsaved-races': 'slow-tsan', 'content': 'slow-plain',
  'saved-later': 'slow-plain', 'scrub': 'slow-plain', 'snapshot': 'slow-plain'}
# These run a second time, with commands applied ahead of the database.
also_unsaved = ['apply', 'cache-races', 'content', 'ephemeral', 'events', 'evict', 'expiry', 'full',
  'lapses', 'links', 'lock-queue', 'locks', 'retention', 'rewrites', 'session', 'expiry-authority', 'transaction', 'xattrs']

fixtures = {}
foreach name : ['expiry', 'feed', 'predict', 'volume']
  fixtures += {name: static_library(name + '_fixture', name + '_fixture.c', build_by_default: false,
    include_directories: inc, dependencies: [cmocka, sqlite, threads, xxhash])}
endforeach

groups = [ # the fixtures, and the tests that use them
  [[], ['acl', 'apply', 'batch', 'body', 'cache', 'cache-races', 'change-set', 'checkpoint', 'content',
    'events', 'evict', 'full', 'garbage', 'garbage-whenever', 'browser', 'install', 'links', 'listings',
    'lock-queue', 'locks', 'long-query', 'lost-files', 'open', 'orphans', 'retention', 'rewrites', 'rot',
    'saved-later', 'scrub', 'session', 'shadow', 'snapshot', 'transaction', 'transfer', 'unsavable',
    'unsaved-races', 'vfs', 'waiting', 'wal-buffer', 'wal-claims', 'wal-reset', 'xattrs']],
  [[fixtures['expiry']], ['ephemeral', 'expiry', 'expiry-authority']],
  [[fixtures['predict'], fixtures['volume']], ['predict', 'predict-races', 'predict-random']],
  [[fixtures['feed'], fixtures['volume']],
    ['confine', 'delegation', 'feed', 'lapses', 'lies', 'tombstones', 'volumes', 'withhold']],
]
foreach group : groups
  foreach name : group[1]
    if only_threaded and name not in threaded
      continue
    endif
    exe = executable('test-store-' + name, 'test_' + name.underscorify() + '.c',
      override_options: name in slow ? [] : unoptimized,
      include_directories: inc, link_whole: [store_cold, store_harness, group[0]],
      link_with: [store_lib, common], dependencies: [cmocka, isal, sqlite, xxhash, threads])
    suites = ['unit'] + (name in slow ? ['slow'] : []) + (name in threaded ? [] : ['sequential'])
    if name in slow
      suites += slow_suites.get(name, 'slow-asan')
    endif
    test('store-' + name, exe, suite: suites, timeout: 120)
    if name in also_unsaved
      test('store-' + name + '-unsaved', exe, suite: suites + 'repeat', timeout: 120,
        env: {'RAFTFS_TEST_UNSAVED': '1'})
    endif
  endforeach
endforeach

exe = executable('test-store-capture', 'test_capture.c', link_args: '-Wl,--wrap=clock_gettime',
  include_directories: inc, link_whole: store_harness, link_with: [store_lib, common],
  dependencies: [cmocka, isal, sqlite, xxhash, threads])
test('store-capture', exe, suite: 'unit', timeout: 120)

exe = executable('test-store-crash', 'test_crash.c', 'disk.c',
  include_directories: inc, link_whole: store_harness, link_with: [store_lib, common],
  dependencies: [cmocka, isal, sqlite, xxhash, threads, cc.find_library('dl', required: false)])
# The longest of all begins first.
test('store-crash', exe, suite: ['unit', 'slow', 'slow-plain'], timeout: 240, priority: 1)
