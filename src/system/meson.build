# What a system needs besides the programs.
foreach unit : ['raftfs@.service', 'raftfs-keeper@.service', 'raftfs-backup.service']
  configure_file(input: unit + '.in', output: unit,
    configuration: {'bindir': get_option('prefix') / get_option('bindir')},
    install_dir: get_option('prefix') / 'lib/systemd/system')
endforeach
install_data('raftfs-keeper@.socket', 'raftfs-backup.timer',
  install_dir: get_option('prefix') / 'lib/systemd/system')
# Not into /usr/local/sbin: users may have an edited copy there.
install_data('../../examples/backup.sh', rename: 'raftfs-backup', install_dir: get_option('bindir'),
  install_mode: 'rwxr-xr-x')
install_man('../../docs/man/raftfs-backup.8')
# mount(8) looks for its helpers only in /sbin, and the unit for its conf files in /etc. Any other
# prefix than the system's gets nothing outside it.
helper_dir = get_option('sbindir')
if get_option('prefix') == '/usr/local'
  helper_dir = import('fs').is_symlink('/sbin') ? '/usr/sbin' : '/sbin'
endif
if get_option('prefix') in ['/usr', '/usr/local']
  install_emptydir('/etc/raftfs')
  install_data('needrestart/raftfs.conf', install_dir: '/etc/needrestart/conf.d')
endif
install_data('mount.raftfs', install_dir: helper_dir, install_mode: 'rwxr-xr-x')
install_symlink('mount.fuse.raftfs', pointing_to: 'mount.raftfs', install_dir: helper_dir)
install_data('completion/raftfsctl.bash', rename: 'raftfsctl',
  install_dir: get_option('datadir') / 'bash-completion/completions')
install_data('completion/_raftfsctl',
  install_dir: get_option('datadir') / 'zsh/vendor-completions')
install_man('../../docs/man/raftfs.8', '../../docs/man/raftfsctl.1', '../../docs/man/raftfs-files.7')
docdir = get_option('datadir') / 'doc/raftfs'
install_data('../../README.md', '../../CONTRIBUTING.md', install_dir: docdir)
install_subdir('../../docs', install_dir: docdir)
install_subdir('../../examples', install_dir: docdir,
  exclude_files: ['poc-report.sh']) # it builds from the source tree
foreach alias : ['mount.raftfs.8', 'mount.fuse.raftfs.8']
  install_symlink(alias, pointing_to: 'raftfs.8', install_dir: get_option('mandir') / 'man8')
endforeach

if is_variable('raftfs_csi')
  install_man('../../docs/man/raftfs-csi.8')
endif

if is_variable('raftfs_http')
  configure_file(input: 'raftfs-http@.service.in', output: 'raftfs-http@.service',
    configuration: {'bindir': get_option('prefix') / get_option('bindir')},
    install_dir: get_option('prefix') / 'lib/systemd/system')
  install_data('raftfs-http.sysusers', rename: 'raftfs-http.conf',
    install_dir: get_option('prefix') / 'lib/sysusers.d')
  install_man('../../docs/man/raftfs-http.8')
endif
