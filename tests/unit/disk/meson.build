foreach name : ['disk_watch']
  exe = executable('test-disk-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: common, dependencies: [cmocka, uv, threads])
  test('disk-' + name, exe, suite: 'unit')
endforeach
