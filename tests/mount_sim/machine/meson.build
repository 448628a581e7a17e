machine_sources = files('clock.c', 'daemon.c', 'descriptor.c', 'fiber.c', 'loop.c', 'random.c',
  'reports.c', 'stack.c', 'system.c', 'threads.c', 'timerfd.c')
machine_sources += files('memory_file.c', 'special_file.c', 'unix_socket.c')
machine_link_depends = files('globals.ld')
machine_link_args = ['-Wl,-T,' + meson.current_source_dir() / 'globals.ld', '-Wl,-z,now']

# loop.c replaces libuv.
machine_dependencies = [uv.partial_dependency(compile_args: true, includes: true), sqlite, fuse, isal,
  xxhash, threads]
