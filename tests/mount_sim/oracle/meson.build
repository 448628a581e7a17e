oracle_sources = files(
  'actions.c',
  'deadlines.c',
  'errors.c',
  'excuses.c',
  'files.c',
  'model.c',
  'order_search.c',
  'precedence.c',
  'topics.c',
  'values.c',
)
