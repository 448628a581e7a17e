# SPDX-License-Identifier: MIT
# Three identical nodes, the status page, and an application that uses the files.
# docs/containers.md has the commands that build the image, create /srv/raft and start this.
#
# Each node mounts on `mnt` in its working directory. That is a directory of the host with shared
# propagation, so the mount appears on the host and in the containers that bind the same directory,
# also after the node was restarted. While a node is stopped, protect=on makes writes to its mount
# point fail; the next mount would hide them.
#
# To fence a process that has lost a lock, a node needs the host's processes and /dev/shm. There it
# finds its record of locks by its mount path, so each node has another. podman-compose 1.0 ignores
# `pid` and `ipc`: if one application then loses a lock, all on that node get EIO until it has closed it.

x-node: &node
  image: localhost/raftfs
  command: >-
    raftfs -f -key /etc/raftfs/key -addr 0.0.0.0:8001 -join node1:8001,node2:8001,node3:8001
    -bootstrap -o voters=3 -o protect=on mnt
  pid: host
  ipc: host
  devices: [/dev/fuse]
  cap_add: [SYS_ADMIN, SYS_PTRACE, LINUX_IMMUTABLE]
  security_opt: ["apparmor=unconfined"]
  restart: unless-stopped
  stop_grace_period: 90s
  # Not /health, which fails on every node while one member is stopped.
  healthcheck:
    test: raftfsctl -m mnt -t 5 wait
    interval: 10s
    timeout: 10s

services:
  node1:
    <<: *node
    hostname: node1 # the node's name
    working_dir: /srv/raft/node1
    volumes:
      - /srv/raft/key:/etc/raftfs/key:ro
      - /srv/raft/node1:/srv/raft/node1:rshared
      - data1:/var/lib/raftfs

  node2:
    <<: *node
    hostname: node2
    working_dir: /srv/raft/node2
    volumes:
      - /srv/raft/key:/etc/raftfs/key:ro
      - /srv/raft/node2:/srv/raft/node2:rshared
      - data2:/var/lib/raftfs

  node3:
    <<: *node
    hostname: node3
    working_dir: /srv/raft/node3
    volumes:
      - /srv/raft/key:/etc/raftfs/key:ro
      - /srv/raft/node3:/srv/raft/node3:rshared
      - data3:/var/lib/raftfs

  page:
    image: localhost/raftfs
    command: raftfs-http -m /raft/mnt -listen 0.0.0.0:8500
    user: nobody
    restart: unless-stopped
    ports: ["127.0.0.1:8500:8500"]
    volumes:
      - /srv/raft/node1:/raft:rslave

  # It needs no privileges.
  app:
    image: localhost/raftfs
    command:
      - sh
      - -c
      - |
        trap exit TERM
        until raftfsctl -m /raft/mnt -t 2 wait; do sleep 1; done
        mkdir -p /raft/mnt/app
        while :; do date > /raft/mnt/app/heartbeat; sleep 1; done
    restart: unless-stopped
    volumes:
      - /srv/raft/node2:/raft:rslave

volumes:
  data1:
  data2:
  data3:
