drift_sources = files('cases.c', 'simulated_side.c')

# Without sanitizers in every build: they would add requests, and plain daemons load the library too.
executable('real_side', 'cases.c', 'real_side.c', include_directories: [inc, '..'],
  dependencies: threads, override_options: 'b_sanitize=none')
shared_module('log_requests', 'log_requests.c', '../kernel/request_text.c', name_prefix: '',
  include_directories: [inc, '..'], override_options: 'b_sanitize=none')
