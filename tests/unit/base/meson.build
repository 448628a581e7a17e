foreach name : ['duration', 'handover', 'inbox', 'list', 'report']
  exe = executable('test-base-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: base, dependencies: [cmocka, uv, threads])
  test('base-' + name, exe, suite: 'unit')
endforeach
