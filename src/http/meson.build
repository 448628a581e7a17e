if not microhttpd.found() or not jansson.found()
  message('raftfs-http is not built: it needs libmicrohttpd and Jansson')
  subdir_done()
endif

page_c = custom_target('page.c', output: 'page.c', capture: true,
  input: ['page/index.html', 'page/page.css', 'page/page.js', 'page/icon.svg'],
  command: [find_program('embed.sh'), '@INPUT@'])

consul = files('consul/batch.c', 'consul/blocking.c', 'consul/feed.c', 'consul/kv.c',
  'consul/operations.c', 'consul/output.c', 'consul/parameters.c', 'consul/query.c',
  'consul/scope.c', 'consul/status.c', 'consul/txn.c', 'consul/view.c')

raftfs_http = executable('raftfs-http', 'base64.c', 'browse.c', 'changes.c', 'events.c', 'key.c',
  'listener.c', 'main.c', 'monitor.c', 'mount.c', 'probes.c', 'rates.c', 'reply.c', 'routes.c',
  'server.c', 'tokens.c', 'tree.c', consul, '../ctl/facts.c', '../ctl/txn_client.c',
  '../base/duration.c', '../base/escape.c', '../base/memory.c', '../base/report.c',
  '../base/service.c', '../base/stretch.c', '../base/thread.c', page_c, build_c,
  include_directories: inc, dependencies: [jansson, microhttpd, threads], install: true)
