#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# containers.sh TARBALL [CASE...] - runs the tarball in Podman's containers, by the manual's commands.
#
# No registry is used: mmdebstrap makes the base images from the Debian mirror that apt uses here,
# and they stay in build/containers. The rest runs in namespaces without a network, in which /etc,
# /usr and /var are overlays in memory. So Podman's storage, networks and firewall rules, and the
# installed tarball, end with this script. Needs root, /dev/fuse and the packages that
# `tests/run.sh release containers` installs.
[ $# -gt 0 ] || { echo "usage: containers.sh TARBALL [CASE...]" >&2 && exit 2; }
tarball=$(realpath "$1")
shift
cd "$(dirname "$0")/../.." || exit
# shellcheck source=tests/tarball/lib.sh
. tests/tarball/lib.sh

make_base bookworm bookworm
make_base trixie-systemd trixie --include=systemd-sysv
isolate "$tarball" "$@"

set_up_host() {
    local dir
    mkdir "$top/home"
    cp -r "$tarball" docs examples "$top/home"
    cp -L build/containers/{bookworm,trixie-systemd}.tar "$top"
    cd "$top/home"
    for dir in etc usr var; do
        mkdir "$top/$dir".{upper,work}
        mount -t overlay overlay /$dir -o "lowerdir=/$dir,upperdir=$top/$dir.upper,workdir=$top/$dir.work"
    done
    for dir in /run /srv /dev/shm /etc/raftfs /var/lib/{cni,containers,raftfs}; do
        mkdir -p "$dir"
        mount -t tmpfs -o mode=755 tmpfs "$dir"
    done
    mount --make-rshared / # as systemd does; these mounts have no peers outside
    rm -f /usr/bin/raftfs  # an installed package, in the overlay
    ip address add 10.0.0.1/32 dev lo
    export CONTAINERS_CONF=$top/containers.conf
    printf '%s\n' '[containers]' 'log_driver = "k8s-file"' '[network]' 'network_backend = "netavark"' \
        '[engine]' 'runtime = "runc"' 'cgroup_manager = "cgroupfs"' 'events_logger = "file"' \
        'pull_policy = "never"' >"$CONTAINERS_CONF"
    export DISABLE_HC_SYSTEMD=true # no systemd runs the health checks here; the cases do
    trap clean_up EXIT
    podman import --quiet "$top/bookworm.tar" docker.io/library/debian:12-slim
    podman import --quiet "$top/trixie-systemd.tar" localhost/bare
    rm "$top"/*.tar
}

# The containers' cgroups are not in a namespace.
clean_up() {
    local status=$? name
    for name in $(podman ps --all --format '{{.Names}}'); do
        [ $status = 0 ] || { echo "== $name" && podman logs --tail 30 "$name"; } || true
    done
    podman rm --all --force --time 0 >/dev/null || true
}

# manual PAGE TITLE [N]: runs those commands. A build must not ask a registry for a newer base.
manual() {
    local script
    script=$(commands "$@")
    timeout 600 bash -euo pipefail -c "${script//podman build/podman build --pull=never}"
}

has_state() { [ "$(podman inspect --format "$2" "$1")" = "$3" ]; }
is_unmounted() { ! grep -q " fuse.raftfs " /proc/self/mountinfo; }

stops_cleanly() {
    podman stop --time 90 "$1"
    has_state "$1" '{{.State.ExitCode}}' 0
}

# ---- Three machines with systemd and nothing else ----

node_has() { podman exec "$1" grep -qs "^$2" /mnt/raft/.status; }

# shellcheck disable=SC2016 # the containers' shells expand them
the_same_conf_file_makes_a_cluster() {
    local node
    printf '%s\n' MOUNTPOINT=/mnt/raft \
        'OPTIONS=-key /etc/raftfs/key -addr 0.0.0.0:8001 -join a:8001,b:8001,c:8001 -bootstrap -o voters=3' >conf
    podman network create machines
    for node in c b a; do # the founder last: the others start before its name resolves
        podman run --detach --name $node --hostname $node --network machines --systemd always \
            --device /dev/fuse --cap-add SYS_ADMIN,SYS_PTRACE,LINUX_IMMUTABLE --tmpfs /var/log \
            --security-opt apparmor=unconfined --volume "$PWD:/media:ro" localhost/bare /sbin/init
        await podman exec $node systemctl is-active --quiet multi-user.target 2>/dev/null
        podman exec $node sh -ec "cd /root; cp /media/${tarball##*/} .; $(commands installing.md 'The tarball' 2)"
        [ -f key ] || (umask 077 && podman exec $node raftfs --new-key >key)
        podman exec $node sh -ec 'cp -p /media/key /etc/raftfs; cp /media/conf "/etc/raftfs/$1.conf"
            mkdir /mnt/raft; systemctl enable --now --no-block "raftfs@$1"' sh $node
    done
    for node in a b c; do
        await node_has $node 'quorum: yes 3/3'
        await node_has $node 'health: ok'
    done
    podman exec a sh -c 'echo value >/mnt/raft/key'
    podman exec c grep -qx value /mnt/raft/key
    podman exec b raftfsctl status

    podman exec b sh -ec '/root/raftfs-*/install.sh; raftfsctl restart; raftfsctl -t 120 wait
        echo MOUNTPOINT=/mnt/raft >/etc/raftfs-http/b.conf; systemctl start raftfs-http@b
        grep -qx value /mnt/raft/key'
    for node in a b c; do
        podman exec $node sh -ec 'systemctl stop "raftfs@$1"
            test "$(systemctl show --value --property Result "raftfs@$1")" = success' sh $node
    done
    podman rm --force --time 0 a b c
}

# ---- compose ----

# await_heartbeat NODE: the application writes again, and that node shows it.
await_heartbeat() {
    local file=/srv/raft/$1/mnt/app/heartbeat
    await rm "$file" 2>/dev/null
    await test -s "$file"
}

await_compose() {
    local node
    for node in node1 node2 node3; do
        await status_has /srv/raft/$node/mnt 'quorum: yes 3/3'
        await status_has /srv/raft/$node/mnt 'health: ok'
        podman healthcheck run "raft_${node}_1"
    done
    await curl -fs http://127.0.0.1:8500/health
    await_heartbeat node3
}

the_compose_file_runs() {
    local name
    manual containers.md 'A cluster with compose' 1
    await_compose
    [[ $(curl -fsS http://127.0.0.1:8500/) == *'<title>'* ]]
    echo value >/srv/raft/node1/mnt/key

    # One member stops: the others stay ready, though /health fails. The application follows its node.
    stops_cleanly raft_node2_1
    fails grep -q /srv/raft/node2/mnt /proc/self/mountinfo
    await podman healthcheck run raft_node1_1
    await fails curl -fs http://127.0.0.1:8500/health
    fails touch /srv/raft/node2/mnt/lost
    [ -z "$(ls -A /srv/raft/node2/mnt)" ]
    podman start raft_node2_1
    await_compose

    # A crash leaves a dead mount on the host. The restart policy starts the node, which recovers it.
    kill -KILL "$(podman inspect --format '{{.State.Pid}}' raft_node1_1)"
    await has_state raft_node1_1 '{{.RestartCount}} {{.State.Status}}' '1 running'
    await_compose

    # New containers have new addresses.
    manual containers.md 'A cluster with compose' 2
    is_unmounted
    podman-compose -f examples/compose.yaml -p raft up -d
    await_compose
    grep -qx value /srv/raft/node3/mnt/key

    # Without a quorum, a node is not ready, and still stops cleanly.
    for name in app page node3 node2; do stops_cleanly "raft_${name}_1"; done
    await fails podman healthcheck run raft_node1_1
    stops_cleanly raft_node1_1
    is_unmounted
    manual containers.md 'A cluster with compose' 2
}

# ---- One node, and volumes ----

write_as_this_process() { echo stale >>"$1"; }

a_node_that_waits_for_its_peers_stops_cleanly() {
    podman run --detach --name alone --network none --device /dev/fuse --cap-add SYS_ADMIN \
        --security-opt apparmor=unconfined localhost/raftfs \
        raftfs -f -join 127.0.0.1:8001,127.0.0.1:8002 -bootstrap /mnt/raft
    await podman exec alone grep -qs '^health: .*127.0.0.1:8002' /mnt/raft/.status
    fails podman exec alone raftfsctl -t 1 wait
    stops_cleanly alone
    podman rm alone
}

volumes_need_no_plugin() {
    local lock web=/srv/raft/mnt/apps/web
    manual installing.md 'The tarball' 2
    (umask 077 && raftfs --new-key >/etc/raftfs/key)
    manual containers.md 'Running a node in a container'
    await status_has /srv/raft/mnt 'health: ok'
    raftfsctl volume create apps/web
    echo one >$web/config
    (umask 077 && raftfsctl client add web1 apps/web ro >/etc/raftfs/web1.key &&
        raftfsctl client add web2 apps/web rw >/etc/raftfs/web2.key)

    [ "$(manual reference/nodes.md 'Named volumes' 1 | tail -n 1)" = config ]
    fails podman run --rm -v web:/etc/web localhost/raftfs touch /etc/web/config
    [ "$(manual reference/nodes.md 'Named volumes' 2 | tail -n 1)" = config ]

    podman volume create -o type=raftfs -o device=web -o o=id=web2,key=/etc/raftfs/web2.key,connect=10.0.0.1:8100 rw
    podman run --rm --user 33 -v rw:/etc/web localhost/raftfs sh -c 'echo two >/etc/web/new'
    [ "$(stat -c %u $web)" = 33 ] # the manual warns of it

    # The advice for a daemon that has crashed.
    podman run --detach --name reader -v web:/etc/web localhost/raftfs sleep infinity
    kill -KILL "$(podman exec reader sed -n "s/^pid: //p" /etc/web/.status)"
    await fails podman exec reader cat /etc/web/config
    podman stop --time 0 reader
    podman start reader
    podman exec reader grep -qx one /etc/web/config
    podman rm --force --time 0 reader

    # A lock holder outlives the node's container, and so does a container with a bind volume.
    exec {lock}<$web/config
    flock "$lock"
    podman run --detach --name reader -v web-files:/etc/web localhost/raftfs sleep infinity {lock}<&-
    stops_cleanly raftfs {lock}<&-
    podman start raftfs {lock}<&-
    await podman healthcheck run raftfs
    fails write_as_this_process $web/config
    exec {lock}<&-
    podman stop --time 0 reader
    podman start reader
    podman exec reader grep -qx one /etc/web/config
    podman rm --force --time 0 reader

    podman volume rm web web-files rw
    [ "$(cat $web/config $web/new)" = $'one\ntwo' ]
    stops_cleanly raftfs
    is_unmounted
}

set_up_host
manual containers.md 'The image' 2 # image.sh runs the first, which needs a network
[ $# -gt 0 ] || set -- the_same_conf_file_makes_a_cluster the_compose_file_runs \
    a_node_that_waits_for_its_peers_stops_cleanly volumes_need_no_plugin
run_cases "$@"
echo "${tarball##*/} is good in containers, with $(podman --version) on Linux $(uname -r)"
