sources = files('accept.c', 'address.c', 'conn.c', 'greeting.c', 'invite.c', 'join.c', 'keyring.c',
  'keys.c', 'local.c', 'names.c', 'net.c', 'peers.c', 'question.c', 'route.c', 'start.c',
  'strangers.c', 'tls.c', 'twin.c', 'wire.c')
daemon_sources += sources
raft_net = static_library('raft_net', sources,
  include_directories: inc, dependencies: [uv, ssl])
