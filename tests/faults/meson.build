# Without sanitizers in every build, because plain daemons and other programs load them too.
foreach library : ['disk_faults', 'kill_at_step', 'mock_resolver', 'nth_call', 'slow_disk',
  'stuck_open', 'wrong_checkpoint', 'wrong_clock']
  shared_module(library, library + '.c', name_prefix: '', dependencies: threads,
    override_options: 'b_sanitize=none')
endforeach

executable('raftfs-small', 'small_segments.c', daemon_main, build_c,
  link_with: daemon_libraries,
  link_args: '-Wl,--wrap=raft_log_open',
  include_directories: inc,
  dependencies: daemon_dependencies)
