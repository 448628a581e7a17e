sources = files('accept.c', 'address.c', 'conn.c', 'details.c', 'handshake.c', 'invite.c', 'join.c', 'keyring.c',
  'keys.c', 'local.c', 'names.c', 'net.c', 'peers.c', 'question.c', 'resolver.c', 'route.c',
  'duplicate_rules.c', 'unauthenticated.c', 'tls.c', 'duplicate.c', 'wire.c', 'choice.c', 'interfaces.c')
daemon_sources += sources
raft_net = static_library('raft_net', sources, build_by_default: false, c_pch: precompiled,
  include_directories: inc, dependencies: [uv, ssl, threads])
