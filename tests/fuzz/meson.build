# Each decoder is compiled once more, so that it tells what code an input reaches (fuzz.h).
traced = '-fsanitize-coverage=trace-pc'
if cc.has_argument(traced)
  fuzz = static_library('fuzz', 'fuzz.c', include_directories: [inc, include_directories('..')])
  source = '../../src'
  net = source / 'raft/net'
  wire = files(net / 'handshake.c', net / 'names.c', net / 'wire.c')
  fuzzed = { # name: the decoder, rounds of the test, what the decoder needs besides
    'entries': [files(source / 'store/apply/acl.c', source / 'store/apply/command.c',
      source / 'raft/core/config.c', source / 'raft/core/votes.c'), 1000000, [store_lib]],
    'feed': [files(source / 'feed/protocol.c', source / 'feed/sessions.c', net / 'names.c'), 300000, []],
    'fleet': [files(source / 'fuse/special/fleet_text.c'), 200000, [store_lib]],
    'frames': [wire, 1000000, []],
    'handshake': [wire, 1000000, []],
    'http': [files(source / 'access/base64.c', source / 'http/key.c', source / 'http/tokens.c',
        source / 'http/token_text.c'),
      30000, []],
    'keys': [files(net / 'keys.c'), 500000, []],
    'log': [files(source / 'raft/log/format.c', source / 'raft/log/recovery.c'), 30000, []],
    'options': [options_sources, 200000, [raft_net, store_lib]],
    'member_spec': [files(net / 'names.c', source / 'node/admin/member_spec.c'), 1000000, []],
    'txn': [files(source / 'base/escape.c', source / 'fuse/special/txn/text.c',
      source / 'store/transaction/steps.c'), 100000, []],
  }
  foreach name, what : fuzzed
    decoder = static_library('fuzzed-' + name, what[0], c_args: traced,
      include_directories: inc, dependencies: [ssl, uv])
    exe = executable('fuzz-' + name, 'fuzz_' + name + '.c',
      include_directories: inc, link_whole: fuzz, link_with: [decoder, what[2], common],
      dependencies: [isal, sqlite, ssl, threads, uv, xxhash])
    corpus = files('corpus' / name + '.hex')
    # Under sanitizers, CI runs a fifth of the rounds.
    test('fuzz-' + name, exe, args: [corpus, (what[1] / (sanitized ? 5 : 1)).to_string()], suite: 'unit')
    if sanitized
      test('fuzz-' + name + '-release', exe, args: [corpus, what[1].to_string()], suite: 'fuzz-release')
    endif
  endforeach
endif
