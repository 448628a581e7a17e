# SPDX-License-Identifier: MIT
"""A restart in place, however the daemon was started and whatever state its cluster is in."""
import fcntl
import os
import shutil
import signal
import socket

import pytest

from cluster import PATIENCE_S, free_port, until_done
from locking import is_free
from machine import run_on_machine
from released import PREVIOUS, released
from restarts import await_request, children, descriptors, proc_text, restart, restart_twice, try_restart
from waiting import eventually

# `survives COMMAND…` runs it while a file in $mnt is open, unlinked and locked.
SURVIVES = """
survives() {
    exec 8>"$mnt/lock" 9<>"$mnt/unlinked"
    flock 8
    rm "$mnt/unlinked"
    echo before >&9
    "$@" 8>&- 9>&-
    echo after >&9
    [ "$(xargs </proc/self/fd/9)" = "before after" ]
    if flock -n "$mnt/lock" true; then return 1; fi
    exec 8>&- 9>&-
}
"""


def process_state(pid):
    lines = proc_text(f"/proc/{pid}/status").splitlines()
    return [proc_text(f"/proc/{pid}/{name}") for name in ("cmdline", "comm", "limits")] + [
        line for line in lines if line.startswith(("Umask", "Cap", "NoNewPrivs", "SigIgn"))]


def test_the_new_binary_runs_in_the_same_process(cluster, top):
    node = cluster.add()
    real, node.program = node.program, shutil.copy(node.program, f"{top}/raftfs")
    node.start(options=["-o", "timeout=30"])
    node.write("key", "value")
    pid, before, state = node.process.pid, node.status(), process_state(node.process.pid)
    os.rename(shutil.copy(real, f"{top}/new"), node.program)

    r = try_restart(node.mount)

    versions = f"raftfs {before['version']} to {before['version']}"
    assert (r.returncode, r.stdout, r.stderr) == (0, f"restarted {node.name}: {versions}\n", "")
    node.hear(f"restarting in place: {versions}")
    node.hear("restarted in place")
    assert os.path.samefile(f"/proc/{pid}/exe", node.program) and process_state(pid) == state
    after = node.status()
    assert [after[key] for key in ("pid", "pid_start_ticks", "restarts", "restart_error")] == [
        str(pid), before["pid_start_ticks"], "1", "-"]
    assert node.read("key") == "value"
    node.wait("health", lambda s: s["health"] == "ok")
    node.stop()
    assert not os.path.ismount(node.mount)


def test_only_the_daemon_has_the_connection(lone):
    restart_twice(lone)
    assert descriptors(lone.process.pid).count("/dev/fuse") == 2  # the session's and the replier's
    pid = lone.process.pid
    eventually("the guard's start", lambda: [proc_text(f"/proc/{child}/cmdline").startswith("fuse-guard")
                                             for child in children(pid)] == [True])
    eventually("close-on-exec", lambda: "/dev/fuse" not in descriptors(children(pid)[0]))


def test_signals_at_any_moment(lone):
    """Between two binaries there are no handlers, and each of these signals would kill."""
    def signalled():
        for number in signal.SIGUSR2, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR1:
            lone.process.send_signal(number)
        assert lone.process.poll() is None
        return sum("restarted in place" in line for line in lone.lines) >= 5

    eventually("five restarts", signalled)
    lone.write("key", "value")
    lone.process.send_signal(signal.SIGUSR2)
    lone.stop()
    assert not os.path.ismount(lone.mount)


def test_a_stop_just_after_it_has_begun(lone):
    lone.process.send_signal(signal.SIGUSR2)
    lone.hear("restarting in place")
    lone.stop()
    assert not os.path.ismount(lone.mount)


def test_without_a_quorum(cluster, held):
    cluster.start(2, ["-o", "timeout=1,lock_lease=60"])
    node, other = cluster.nodes
    node.wait_level()
    until_done(lambda: node.write("key", "value"))
    fd = until_done(lambda: held.open(node.path("key"), os.O_RDWR))
    until_done(lambda: fcntl.flock(fd, fcntl.LOCK_EX))
    other.kill()
    node.wait("the loss of its quorum", lambda s: s["quorum"].startswith("no"))
    restart_twice(node)
    assert os.pread(fd, 10, 0) == b"value"
    other.restart()
    cluster.wait_whole()
    until_done(lambda: os.pwrite(fd, b"V", 0))
    assert until_done(lambda: other.read("key")) == "Value"
    assert not until_done(lambda: is_free(held.open(other.path("key"))))


def test_all_nodes_at_once(pair, cluster, held):
    fds = [held.open(node.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND) for node in cluster.nodes]
    for node in cluster.nodes:
        node.process.send_signal(signal.SIGUSR2)
    for node, fd in zip(cluster.nodes, fds):
        node.hear("restarting in place")
        os.write(fd, b"x")
    for node in cluster.nodes:
        node.hear("restarted in place")
        assert node.read("log") == "xxx"


@pytest.mark.long
def test_in_a_cluster_with_the_previous_release(cluster, held):
    old, node = cluster.add(), cluster.add()
    old.program = released(PREVIOUS)
    cluster.start_all(["-o", "timeout=30"])
    fds = [held.open(node.path("key"), os.O_RDWR | os.O_CREAT) for _ in range(2)]
    fcntl.flock(fds[0], fcntl.LOCK_EX)
    waiter = held.start("flock", node.path("key"), "cat", node.path("key"))
    await_request(waiter, node.path("key"))
    restart_twice(node)
    assert not is_free(fds[1])
    os.write(fds[0], b"value")
    fcntl.flock(fds[0], fcntl.LOCK_UN)
    assert waiter.communicate(timeout=PATIENCE_S)[0] == old.read("key") == "value"


def test_a_node_that_is_waiting_to_join(cluster, lone):
    node = cluster.add()
    node.start(join=f"127.0.0.1:{free_port()}", options=["-o", "timeout=30"])
    restart(node)
    lone.write(f".raft/members/{node.name}", node.address)
    cluster.wait_whole()
    node.write("key", "value")
    assert lone.read("key") == "value"


def test_a_crash_after_a_restart_loses_nothing(pair):
    node, other = pair
    restart(node)
    node.write("key", "value")
    node.kill()
    node.restart()
    node.write("more", "value")
    assert node.read("key") == other.read("more") == "value" and node.status()["restarts"] == "0"
    node.wait("health", lambda s: s["health"] == "ok")


def test_without_a_mount(lone, cluster):
    node = cluster.add()
    node.start_argv = node.argv(join=lone.address, options=["-nomount"])[:-1]
    node.restart()
    lone.wait_quorum(2)
    for _ in range(2):
        r = try_restart(node.data)
        assert r.returncode == 0 and r.stdout.startswith(f"restarted {node.name}: "), r
    assert "\nrestarts: 2\n" in proc_text(f"{node.data}/.status")
    lone.write("key", "this needs its vote")
    lone.stop()  # while it has a quorum for the end of that rewrite


def test_the_service_manager_is_still_notified(cluster, top):
    node = cluster.add()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
        notified.settimeout(PATIENCE_S)
        notified.bind(f"{top}/notify")
        node.environment = {"NOTIFY_SOCKET": f"{top}/notify", "WATCHDOG_USEC": "200000"}
        node.spawn()
        heard = iter(lambda: notified.recv(4096).decode(), None)
        assert "READY=1" in heard
        node.process.send_signal(signal.SIGUSR2)
        assert "READY=1" in heard and "WATCHDOG=1" in heard
        node.wait("the restart", lambda s: s["restarts"] == "1")


def test_in_the_background_with_relative_paths():
    run_on_machine(SURVIVES + """
        mkdir -p here/mnt
        cd here
        cp /run/bin/raftfs .
        ./raftfs --new-key >key
        ./raftfs -id node1 -addr 127.0.0.1:8001 -data data -key key mnt
        cd /
        mnt=/tmp/here/mnt
        survives raftfsctl restart
        survives raftfsctl restart
        umount $mnt
        flock /tmp/here/data/lock true
        [ ! -e /data ]
    """)


def test_from_fstab_and_under_the_unit():
    run_on_machine(SURVIVES + """
        mkdir /mnt/node1 /mnt/node2
        echo "raftfs /mnt/node1 raftfs id=node1,addr=127.0.0.1:8001,timeout=30 0 0" >>/etc/fstab
        mount /mnt/node1
        printf 'MOUNTPOINT=/mnt/node2\\nOPTIONS=%s\\n' \\
            "-addr 127.0.0.1:8002 -join 127.0.0.1:8001 -o timeout=30" >/etc/raftfs/node2.conf
        systemctl start raftfs@node2
        for mnt in /mnt/node1 /mnt/node2; do
            survives raftfsctl -m $mnt restart
            survives raftfsctl -m $mnt restart
        done
        systemctl stop raftfs@node2
        [ ! -e /mnt/node2/.status ]
    """)


def test_an_ordinary_users_daemon():
    run_on_machine(SURVIVES + """
        mknod /tmp/fuse c 10 229
        chmod 666 /tmp/fuse
        mount --bind /tmp/fuse /dev/fuse
        install -d -o nobody /tmp/home /tmp/home/mnt
        export -f survives
        HOME=/tmp/home mnt=/tmp/home/mnt setpriv --reuid nobody --regid nogroup --clear-groups bash -exc '
            raftfs -id node1 -addr 127.0.0.1:8001 -data ~/data "$mnt"
            survives raftfsctl restart
            survives raftfsctl restart
            kill "$(sed -n "s/^pid: //p" "$mnt/.status")"
            flock ~/data/lock true
            ls "$mnt"
            [ ! -e "$mnt/.status" ]'
    """)


def test_a_daemon_in_a_container():
    run_on_machine(SURVIVES + """
        mnt=/mnt/raft
        mkdir $mnt
        mount --make-shared /mnt
        unshare --mount --propagation unchanged --pid --fork --kill-child --mount-proc \\
            raftfs -f -id node1 -addr 127.0.0.1:8001 $mnt &
        until grep -qs 'feature_level: [1-9]' $mnt/.status; do sleep 0.1; done
        if raftfsctl restart 2>said; then exit 1; fi
        grep "PID namespace" said
        survives nsenter --mount=/proc/$!/ns/mnt --pid=/proc/$!/ns/pid_for_children raftfsctl restart
    """)


def test_which_mounts_of_a_container_recover_from_a_crash():
    """As docs/containers.md says: those of the directory above the mount point, with rslave."""
    run_on_machine("""
        mkdir -p /mnt/srv/raft /mnt/direct /mnt/above
        mount --bind /mnt/srv /mnt/srv
        mount --make-shared /mnt/srv
        start() { raftfs -id node1 -addr 127.0.0.1:8001 /mnt/srv/raft; }
        start
        echo value >/mnt/srv/raft/key
        unshare --mount --propagation slave sh -ec '
            mount --bind /mnt/srv/raft /mnt/direct
            mount --rbind /mnt/srv /mnt/above
            touch /tmp/ready
            exec sleep 600' &
        container=$!
        until [ -e /tmp/ready ]; do sleep 0.01; done
        reads() { nsenter --mount --target $container grep value "$1/key"; }

        raftfsctl -m /mnt/srv/raft restart
        reads /mnt/direct
        reads /mnt/above/raft

        kill -9 "$(sed -n 's/^pid: //p' /mnt/srv/raft/.status)"
        flock /var/lib/raftfs/node1/lock true
        start
        reads /mnt/above/raft
        if reads /mnt/direct 2>said; then exit 1; fi
        grep "not connected" said

        kill "$(sed -n 's/^pid: //p' /mnt/srv/raft/.status)"
        flock /var/lib/raftfs/node1/lock true
        start
        reads /mnt/above/raft
    """)
