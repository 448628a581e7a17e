# SPDX-License-Identifier: MIT
# Three identical nodes, the status page, and an application that uses the files.
# docs/containers.md has the commands that build the image, create /srv/raft and start this.
#
# Each node mounts on /raft/mnt. /raft is a directory of the host with shared propagation, so the
# mount appears on the host and in the containers that bind the same directory, also after the node
# was restarted. While a node is stopped, protect=on makes writes to its /raft/mnt fail; the next
# mount would hide them.

x-node: &node
  image: localhost/raftfs
  command: >-
    raftfs -f -key /etc/raftfs/key -addr 0.0.0.0:8001 -join node1:8001,node2:8001,node3:8001
    -bootstrap -o voters=3 -o protect=on /raft/mnt
  devices: [/dev/fuse]
  cap_add: [SYS_ADMIN, SYS_PTRACE, LINUX_IMMUTABLE]
  security_opt: ["apparmor=unconfined"]
  restart: unless-stopped
  stop_grace_period: 90s
  # Not /health, which fails on every node while one member is stopped.
  healthcheck:
    test: raftfsctl -m /raft/mnt -t 5 wait
    interval: 10s
    timeout: 10s

services:
  node1:
    <<: *node
    hostname: node1 # the node's name
    volumes:
      - /srv/raft/key:/etc/raftfs/key:ro
      - /srv/raft/node1:/raft:rshared
      - data1:/var/lib/raftfs

  node2:
    <<: *node
    hostname: node2
    volumes:
      - /srv/raft/key:/etc/raftfs/key:ro
      - /srv/raft/node2:/raft:rshared
      - data2:/var/lib/raftfs

  node3:
    <<: *node
    hostname: node3
    volumes:
      - /srv/raft/key:/etc/raftfs/key:ro
      - /srv/raft/node3:/raft:rshared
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
