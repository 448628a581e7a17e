foreach name : ['handover']
  exe = executable('test-formats-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: common, dependencies: [cmocka, uv, threads])
  test('formats-' + name, exe, suite: 'unit')
endforeach
