# Not under sanitizers, whose own runtime must be the first library that is loaded.
if get_option('b_sanitize') == 'none'
  shared_module('disk_faults', 'disk_faults.c', name_prefix: '')
  shared_module('mock_resolver', 'mock_resolver.c', name_prefix: '')
  shared_module('nth_call', 'nth_call.c', name_prefix: '')
  shared_module('wrong_clock', 'wrong_clock.c', name_prefix: '')
  shared_module('slow_disk', 'slow_disk.c', name_prefix: '', dependencies: threads)
  executable('raftfs-small', 'small_segments.c', daemon_main, build_c,
    link_with: daemon_libraries,
    link_args: '-Wl,--wrap=raft_log_open',
    include_directories: inc,
    dependencies: daemon_dependencies)
endif
