# How nodes part is tested from end to end, with real ones; how releases meet, in raw bytes as well.
exe = executable('test-net-wire', 'test_wire.c',
  include_directories: inc, link_with: [raft_net, common], dependencies: [cmocka, isal, ssl, uv])
test('net-wire', exe, suite: 'unit')

exe = executable('test-net-peers', 'test_peers.c',
  include_directories: inc, link_with: [raft_net, raft_core, common], dependencies: [cmocka, isal, ssl, uv])
test('net-peers', exe, suite: 'unit')

foreach name : ['authentication', 'duplicate', 'handshake', 'limits']
  exe = executable('test-net-' + name, 'test_' + name + '.c', 'raw_peer.c',
    include_directories: inc, link_with: [raft_net, raft_core, common], dependencies: [cmocka, isal, ssl, uv])
  test('net-' + name, exe, suite: 'unit')
endforeach

exe = executable('test-net-route', 'test_route.c',
  include_directories: inc, link_with: [raft_net, common], dependencies: [cmocka, isal, ssl, uv])
test('net-route', exe, suite: 'unit')

exe = executable('test-net-keys', 'test_keys.c',
  include_directories: inc, link_with: [raft_net, common], dependencies: [cmocka, ssl])
test('net-keys', exe, suite: 'unit')

exe = executable('test-net-tls', 'test_tls.c',
  include_directories: inc, link_with: [raft_net, common], dependencies: [cmocka, ssl])
test('net-tls', exe, suite: 'unit')
