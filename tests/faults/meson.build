# Not under sanitizers, whose own runtime must be the first library that is loaded.
if get_option('b_sanitize') == 'none'
  shared_module('disk_faults', 'disk_faults.c', name_prefix: '')
  shared_module('mock_resolver', 'mock_resolver.c', name_prefix: '')
endif
