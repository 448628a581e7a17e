raftfsctl = executable('raftfsctl', 'backup.c', 'facts.c', 'find.c', 'locked.c', 'members.c',
  'order.c', 'raftfsctl.c', 'show.c', 'supervisor.c',
  'verify.c', 'watch.c', '../base/duration.c', build_c,
  include_directories: inc, dependencies: threads, install: true)
