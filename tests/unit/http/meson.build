# These parts need neither libmicrohttpd nor Jansson.
parts_of_http = static_library('parts', '../../../src/http/key.c', '../../../src/http/rates.c',
  '../../../src/http/token_text.c', '../../../src/http/tokens.c',
  '../../../src/http/consul/change_tree.c', include_directories: inc)
foreach name : ['change_tree', 'rates', 'tokens']
  exe = executable('test-http-' + name, 'test_' + name + '.c',
    include_directories: inc, link_with: [parts_of_http, common], dependencies: [cmocka, threads])
  test('http-' + name, exe, suite: 'unit')
endforeach

if microhttpd.found() and jansson.found()
  exe = executable('test-http-presence', 'test_presence.c', '../../../src/http/consul/presence.c',
    include_directories: inc, link_with: [access, common], dependencies: [cmocka, jansson, threads])
  test('http-presence', exe, suite: 'unit')
  exe = executable('test-http-monitor', 'test_monitor.c', '../../../src/http/monitor.c',
    '../../../src/http/reply.c', include_directories: inc,
    link_with: [parts_of_http, access, common], dependencies: [cmocka, jansson, threads])
  test('http-monitor', exe, suite: 'unit')
endif
