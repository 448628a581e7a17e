# A room's unit tests live in unit/ROOM, each listed by its own meson.build. `tests/run.sh quick`
# leaves out those that are in the suite `slow` too.
if cmocka.found()
  foreach room : ['base', 'core', 'log', 'net', 'store', 'fuse', 'node', 'http']
    subdir(room)
  endforeach
else
  test('needs-libcmocka-dev', find_program('sh'), args: ['-c', 'exit 77'], suite: 'unit')
endif
