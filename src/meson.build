# What every part may use. Each part adds its own sources.
daemon_sources = files('base/buf.c', 'base/crc32c.c', 'base/duration.c', 'base/escape.c',
  'base/inbox.c', 'base/map.c', 'base/memory.c', 'base/multimap.c', 'base/overdue.c', 'base/rare.c',
  'base/report.c',
  'base/report_sink.c', 'base/shrink.c', 'base/spare_blocks.c', 'base/spelling.c', 'base/stretch.c',
  'base/text.c', 'base/thread.c', 'disk/disk_error.c', 'disk/disk_watch.c', 'disk/file.c',
  'disk/journal.c',
  'disk/pace.c', 'disk/keep_free.c', 'disk/space.c', 'formats/handover.c', 'host/degraded.c',
  'host/env_file.c', 'host/misconfig.c', 'host/mountinfo.c', 'host/service.c', 'host/unit_conf.c',
  'load/admission.c')
common = static_library('common', daemon_sources, build_by_default: false, c_pch: precompiled,
  include_directories: inc, dependencies: [isal, uv])
subdir('raft')
subdir('store')
subdir('fuse')
subdir('feed')
subdir('daemon')
subdir('node')
subdir('client')

root = meson.project_source_root()
archived = '$Format:%h$' # git archive puts the commit here (.gitattributes)
build_c = vcs_tag(input: 'build.c.in', output: 'build.c', replace_string: '@COMMIT@',
  command: ['git', '--git-dir=' + root / '.git', '--work-tree=' + root,
    'describe', '--always', '--dirty', '--exclude=*'],
  fallback: archived.startswith('$') ? 'not built from git' : archived)

subdir('access')
subdir('ctl')
subdir('http')
subdir('csi')

daemon_libraries = [client_lib, node_lib, daemon_lib, feed_lib, mount_lib, store_lib, raft_driver,
  raft_core, raft_log, raft_net, common]

options_sources = files('host/absolute.c', 'options/changes.c', 'options/checks.c',
  'options/kinds.c', 'options/message.c', 'options/options.c', 'options/paths.c',
  'options/suggestion.c', 'options/table.c', 'options/usage.c', 'options/values.c')
daemon_main = files('background.c', 'main.c', 'host/host.c', 'host/privileges.c') + options_sources
daemon_main += files('base/assertion.c')
daemon_dependencies = [uv, sqlite, fuse, isal, ssl, xxhash, threads]

# The daemon is optimized as a whole, which saves 3 % of a write's processor time. The libraries
# are not, so that the many test programs link quickly; they are built only for what links them.
# A test build has the libraries anyway, and makes the optimized daemon only on request.
# Without optimization, as in the quickstart, that would only take longer.
from_libraries = {'link_with': daemon_libraries}
optimized = from_libraries
if cc.has_link_argument('-flto=auto')
  optimized = {'sources': daemon_sources, 'c_args': ['-flto', '-fno-plt'], 'link_args': '-flto=auto'}
endif

raftfs = executable('raftfs', daemon_main, build_c,
  kwargs: test_build or get_option('optimization') == '0' ? from_libraries : optimized,
  include_directories: inc, dependencies: daemon_dependencies, install: true)
if test_build and get_option('b_sanitize') == 'none'
  executable('raftfs-lto', daemon_main, build_c, kwargs: optimized, override_options: 'optimization=2',
    include_directories: inc, dependencies: daemon_dependencies, build_by_default: false)
endif

subdir('system')
