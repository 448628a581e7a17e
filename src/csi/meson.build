if not nghttp2.found() or not protobuf_c.found() or not protoc_c.found()
  message('raftfs-csi is not built: it needs nghttp2, protobuf-c and protoc-c')
  subdir_done()
endif

# Also writes csi.pb-c.h. It runs at setup, since the linters read that header without a build.
messages_c = configure_file(input: 'csi.proto', output: 'csi.pb-c.c',
  command: [protoc_c, '--proto_path=' + meson.current_source_dir(),
    '--c_out=' + meson.current_build_dir(), '@INPUT@'])

raftfs_csi = executable('raftfs-csi', 'arguments.c', 'busy.c', 'claim.c', 'controller.c', 'flush.c', 'group.c',
  'identity.c', 'in_use.c', 'main.c', 'mount_records.c', 'node.c', 'removal.c', 'reply.c', 'server.c',
  'target.c', 'volume.c', messages_c, build_c, '../base/assertion.c', '../base/spelling.c',
  link_with: access, include_directories: inc, dependencies: [nghttp2, protobuf_c, threads],
  c_pch: precompiled, install: true)
