foreach name : ['duration', 'inbox', 'list', 'map', 'report', 'spare_blocks', 'text', 'thread']
  exe = executable('test-base-' + name, 'test_' + name + '.c',
    name == 'report' ? files('../../../src/base/assertion.c') : [],
    include_directories: inc, link_with: common, dependencies: [cmocka, uv, threads])
  test('base-' + name, exe, suite: 'unit')
endforeach

# With a copy of rare.c that is compiled as in a test build.
test('base-rare', executable('test-base-rare', 'test_rare.c', '../../../src/base/rare.c',
  c_args: '-DRAFTFS_HOOKS', include_directories: inc, dependencies: [cmocka, threads]), suite: 'unit')

test('base-debug-assert', executable('test-base-debug-assert', 'test_debug_assert.c',
  c_args: '-DRAFTFS_HOOKS', include_directories: inc, link_with: common,
  dependencies: [cmocka, uv, threads]), suite: 'unit')

test('base-no-hooks', executable('test-base-no-hooks', 'test_no_hooks.c', '../../../src/base/rare.c',
  '../../../src/base/stretch.c', c_args: '-URAFTFS_HOOKS', include_directories: inc, dependencies: cmocka),
  suite: 'unit')
