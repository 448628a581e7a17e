# The mount over a store that this process changes by itself: no Raft, but a real kernel.
solo = static_library('solo', 'solo.c', 'solo_apply.c', 'solo_backend.c', 'solo_child.c',
  'rewrite_fixture.c', include_directories: inc, dependencies: [cmocka, fuse, uv, threads])
foreach name : ['cache', 'command_delivery', 'deferred', 'loop', 'read', 'rewrite_ends',
                'rewrite_readers', 'rewrite_writers', 'special']
  exe = executable('test-fuse-' + name, 'test_' + name + '.c', override_options: unoptimized,
    include_directories: inc, link_with: [solo, mount_lib, store_lib, common],
    link_args: name == 'loop' ? '-Wl,--wrap=store_read' : [],
    dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
  test('fuse-' + name, exe, timeout: 120, is_parallel: false,
    suite: name in ['rewrite_ends', 'rewrite_readers'] ? ['unit', 'slow', 'slow-asan'] : 'unit')
endforeach

exe = executable('test-fuse-watchdog', 'test_watchdog.c', override_options: unoptimized,
  include_directories: inc, link_with: [solo, mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=inquiry_start', '-Wl,--wrap=fuse_lowlevel_notify_inval_inode',
              '-Wl,--wrap=store_orphan_apply', '-Wl,--wrap=store_getattr',
              '-Wl,--wrap=caller_init', '-Wl,--wrap=store_has_buffered_volumes', '-Wl,--wrap=statx'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-watchdog', exe, suite: 'unit', timeout: 120, is_parallel: false)

exe = executable('test-fuse-leaving-inodes', 'test_leaving_inodes.c', override_options: unoptimized,
  include_directories: inc, link_with: [solo, mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=mount_changes_pending', '-Wl,--wrap=leaving_inodes_has', '-Wl,--wrap=request_delay',
              '-Wl,--wrap=request_reply_open'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-leaving-inodes', exe, suite: 'unit', timeout: 120, is_parallel: false)

exe = executable('test-fuse-late-names', 'test_late_names.c', override_options: unoptimized,
  include_directories: inc, link_with: [solo, mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=mount_changes_pending', '-Wl,--wrap=watchdog_notify_begin',
              '-Wl,--wrap=stretched', '-Wl,--wrap=rename_race_check', '-Wl,--wrap=fuse_req_ctx',
              '-Wl,--wrap=cached_name_timeout'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-late-names', exe, suite: 'unit', timeout: 120, is_parallel: false)

foreach name : ['backlog', 'byte_overlay', 'byte_ranges', 'event_ring', 'pins', 'walk']
  exe = executable('test-fuse-' + name, 'test_' + name + '.c', include_directories: inc,
    link_with: [mount_lib, common], dependencies: [cmocka],
    link_args: name == 'walk' ? '-Wl,--wrap=clock_gettime' : [])
  test('fuse-' + name, exe, suite: 'unit')
endforeach

exe = executable('test-fuse-buffer', 'test_buffer.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common], dependencies: [cmocka, isal, sqlite, xxhash, threads])
test('fuse-buffer', exe, suite: 'unit')

exe = executable('test-fuse-ledger', 'test_ledger.c', include_directories: inc,
  link_with: [mount_lib, common], dependencies: [cmocka, threads])
test('fuse-ledger', exe, suite: 'unit')

exe = executable('test-fuse-rewalk-record', 'test_rewalk_record.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-rewalk-record', exe, suite: 'unit')

exe = executable('test-fuse-loss-record', 'test_loss_record.c', include_directories: inc,
  link_with: [mount_lib, common], link_args: '-Wl,--wrap=process_has_exited',
  dependencies: [cmocka])
test('fuse-loss-record', exe, suite: 'unit')

exe = executable('test-fuse-process-rules', 'test_process_rules.c', 'made_up_processes.c',
  include_directories: inc, link_with: [mount_lib, store_lib, common],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-process-rules', exe, suite: 'unit', timeout: 120)

exe = executable('test-fuse-epoch', 'test_epoch.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-epoch', exe, suite: 'unit')

exe = executable('test-fuse-recheck', 'test_recheck.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-recheck', exe, suite: 'unit')

exe = executable('test-fuse-said', 'test_said.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-said', exe, suite: 'unit')

exe = executable('test-fuse-mappings', 'test_mappings.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=notify_drop_pages', '-Wl,--wrap=request_reply',
    '-Wl,--wrap=flow_resume'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-mappings', exe, suite: 'unit')

exe = executable('test-fuse-open-pages', 'test_open_pages.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=notify_run', '-Wl,--wrap=fuse_lowlevel_notify_inval_inode',
    '-Wl,--wrap=request_await_kernel', '-Wl,--wrap=flow_resume', '-Wl,--wrap=epoch_kernel_id'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-open-pages', exe, suite: 'unit')

exe = executable('test-fuse-cached-volumes', 'test_cached_volumes.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=fuse_session_fd'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-cached-volumes', exe, suite: 'unit')

exe = executable('test-fuse-planned-stop', 'test_planned_stop.c', include_directories: inc,
  link_with: [mount_lib, store_lib, common],
  link_args: ['-Wl,--wrap=keeper_ask', '-Wl,--wrap=takeover_finds_mount'],
  dependencies: [cmocka, fuse, uv, isal, sqlite, xxhash, threads])
test('fuse-planned-stop', exe, suite: 'unit')

exe = executable('test-fuse-timer', 'test_timer.c', include_directories: inc,
  link_with: [mount_lib, common], dependencies: [cmocka, uv, threads])
test('fuse-timer', exe, suite: 'unit')

exe = executable('test-fuse-inquiry', 'test_inquiry.c', include_directories: inc,
  link_with: [mount_lib, common], dependencies: [cmocka, uv, threads])
test('fuse-inquiry', exe, suite: 'unit', timeout: 120)

if not sanitized
  test('fuse-cycles', find_program('../cycles.py'), suite: 'unit',
    args: [meson.project_source_root() / 'src/fuse', '5', mount_lib])
  test('fuse-include-cycles', find_program('../cycles.py'), suite: 'unit',
    args: [meson.project_source_root() / 'src/fuse', '25'])
endif
