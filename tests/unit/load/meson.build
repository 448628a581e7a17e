foreach name : ['admission', 'bulk']
  exe = executable('test-load-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: common, dependencies: [cmocka, uv, threads])
  test('load-' + name, exe, suite: 'unit')
endforeach
