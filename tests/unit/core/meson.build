# The core is pure when its object files import nothing but these (assert() and the compiler's own
# calls included). A sanitizer adds imports of its own, so its builds leave the check out.
if get_option('b_sanitize') == 'none'
  test('core-is-pure', find_program('pure.sh'), args: raft_core, suite: 'unit')
endif

foreach name : ['config', 'disk', 'grant', 'holder', 'hostile', 'lease', 'logview', 'membership', 'patience', 'progress', 'quorum', 'rollback', 'snapshot', 'stalled']
  exe = executable('test-core-' + name, 'test_' + name + '.c', override_options: unoptimized,
    include_directories: inc, link_with: [raft_core, common], dependencies: cmocka)
  test('core-' + name, exe, suite: 'unit')
endforeach
