# These parts need neither libmicrohttpd nor Jansson.
parts_of_http = files('../../../src/http/key.c', '../../../src/http/rates.c',
  '../../../src/http/token_text.c', '../../../src/http/tokens.c',
  '../../../src/http/consul/change_tree.c')
foreach name : ['change_tree', 'rates', 'tokens']
  exe = executable('test-http-' + name, 'test_' + name + '.c', parts_of_http,
    include_directories: inc, link_with: common, dependencies: [cmocka, threads])
  test('http-' + name, exe, suite: 'unit')
endforeach
