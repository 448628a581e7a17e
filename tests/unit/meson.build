# A part's unit tests live in unit/PART, each listed by its own meson.build. The short run
# leaves out the suites `slow` and `repeat`, and the build with ThreadSanitizer the suite
# `sequential`. Each slow test is also in `slow-plain`, `slow-asan` or `slow-tsan`, which names the
# one build in which CI runs it. CI runs `repeat` only without a sanitizer, and only if it is not slow.
if cmocka.found()
  # For a test's own file, which takes longer to optimize than to run.
  unoptimized = ['optimization=0']
  parts = ['base', 'disk', 'formats', 'load', 'log', 'net', 'store', 'fuse', 'daemon', 'node']
  foreach part : parts + (only_threaded ? [] : ['core', 'driver', 'http'])
    subdir(part)
  endforeach
else
  test('needs-libcmocka-dev', find_program('sh'), args: ['-c', 'exit 77'], suite: 'unit')
endif

# These run none of the build's code, so one build is enough.
if not sanitized
  test('includes', find_program('includes.py'), suite: 'unit', args: meson.project_source_root() / 'src')
  test('health-names', find_program('health_names.py'), suite: 'unit', args: meson.project_source_root())
  test('pages', find_program('pages.py'), suite: 'unit', args: meson.project_source_root() / 'src')
  layered = {'ctl': raftfsctl, 'fuse': mount_lib, 'node': node_lib, 'store': store_lib}
  if is_variable('raftfs_csi')
    layered += {'csi': raftfs_csi}
  endif
  foreach part, target : layered
    test(part + '-layers', find_program('layers.py'), suite: 'unit',
      args: [meson.project_source_root() / 'src' / part, target])
  endforeach
endif
