if not microhttpd.found() or not jansson.found()
  message('raftfs-http is not built: it needs libmicrohttpd and Jansson')
  subdir_done()
endif

page_c = custom_target('page.c', output: 'page.c', capture: true,
  input: ['page/index.html', 'page/page.css', 'page/page.js', 'page/icon.svg'],
  command: [find_program('embed.sh'), '@INPUT@'])

raftfs_http = executable('raftfs-http', 'browse.c', 'changes.c', 'key.c', 'listener.c', 'main.c',
  'monitor.c', 'mount.c', 'probes.c', 'rates.c', 'reply.c', 'routes.c', 'server.c', 'tokens.c',
  'tree.c', '../ctl/facts.c', '../base/escape.c', '../base/memory.c', '../base/report.c',
  '../base/service.c', '../base/thread.c', page_c, build_c,
  include_directories: inc, dependencies: [jansson, microhttpd, threads], install: true)
