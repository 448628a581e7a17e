oracle_sources = files(
  'actions.c',
  'deadlines.c',
  'errors.c',
  'excuses.c',
  'files.c',
  'model.c',
  'order_search.c',
  'precedence.c',
  'restart_errors.c',
  'restart_gaps.c',
  'topics.c',
  'values.c',
)
