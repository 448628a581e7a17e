# The explorer of the mount (explore.h). It needs no root and no /dev/fuse.
sources = files('cluster.c', 'fibers.c', 'kernel.c', 'main.c', 'oracle.c', 'proc.c', 'programs.c')

wrap_args = []
foreach name : run_command('sed', '-nE', 's/^WRAP(_REPORT\\(|\\([^,]*, )(\\w+).*/\\2/p', sources,
    check: true).stdout().split()
  wrap_args += '-Wl,--wrap=' + name
endforeach

mount_sim = executable('mount_sim', sources, include_directories: inc,
  link_with: [node_lib, daemon_lib, mount_lib, store_lib, raft_driver, raft_core, raft_log, raft_net,
              common],
  link_args: wrap_args + '-Wl,-z,now', dependencies: daemon_dependencies)
test('mount_sim', mount_sim, args: ['1', '50'], suite: 'sim', timeout: 600)
