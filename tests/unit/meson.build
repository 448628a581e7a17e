# A part's unit tests live in unit/PART, each listed by its own meson.build. The short run
# leaves out the suite `slow`, and the run under ThreadSanitizer the suite `sequential`. The long
# run has the suites `slow-asan` and `slow-tsan` only in that build.
if cmocka.found()
  # The core has no threads for ThreadSanitizer to watch.
  if get_option('b_sanitize') != 'thread'
    subdir('core')
  endif
  foreach part : ['base', 'log', 'net', 'driver', 'store', 'fuse', 'daemon', 'node', 'http']
    subdir(part)
  endforeach
else
  test('needs-libcmocka-dev', find_program('sh'), args: ['-c', 'exit 77'], suite: 'unit')
endif

test('includes', find_program('includes.py'), suite: 'unit', args: meson.project_source_root() / 'src')
foreach part, target : {'ctl': raftfsctl, 'fuse': mount_lib, 'node': node_lib, 'store': store_lib}
  test(part + '-layers', find_program('layers.py'), suite: 'unit',
    args: [meson.project_source_root() / 'src' / part, target])
endforeach
