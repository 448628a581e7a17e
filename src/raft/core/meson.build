sources = files('amnesia.c', 'config.c', 'disk.c', 'effects.c', 'election.c', 'follower.c',
  'grant.c', 'holder.c', 'invariant.c', 'lagging.c', 'leader.c', 'lease.c', 'logview.c', 'membership.c',
  'ack_latency.c', 'patience.c', 'progress.c', 'quorum.c', 'read.c', 'role.c', 'stall.c',
  'standby.c', 'step.c', 'votes.c')
daemon_sources += sources
raft_core = static_library('raft_core', sources, build_by_default: false,
  include_directories: inc)
