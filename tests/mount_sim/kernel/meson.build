kernel_sources = files(
  'attributes.c', 'content.c', 'dentries.c', 'device.c', 'inodes.c', 'kernel.c', 'listing.c',
  'locks.c', 'names.c', 'notifications.c', 'open.c', 'open_files.c', 'path_walk.c', 'proc_files.c',
  'proc_text.c', 'process_calls.c', 'ranges.c', 'request_text.c', 'requests.c', 'rw_lock.c', 'signals.c',
  'task.c', 'watchers.c')
