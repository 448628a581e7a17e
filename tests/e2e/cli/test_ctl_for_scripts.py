# SPDX-License-Identifier: MIT
"""raftfsctl as scripts use it: JSON from every command, and finding the node beside bind mounts."""
import base64
import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from cluster import PATIENCE_S, readable, run
from commands import CTL, ctl, ctl_json, fails
from machine import run_on_machine
from transactions import commit
from waiting import eventually


@pytest.mark.real_deadlines
def test_admin_commands_print_json(three, top):
    one, two, last = three.nodes
    assert ctl_json(one.mount, "wait")["id"] == one.name
    assert ctl_json(one.mount, "lead", one.name)["leader"] == one.name
    assert [m["role"] for m in ctl_json(one.mount, "members", "demote", last.name)][2] == "nonvoter"
    snapshot = ctl_json(one.mount, "snapshot")
    assert os.path.getsize(snapshot["file"]) == snapshot["bytes"] and snapshot["index"] > 0
    backup = ctl_json(one.mount, "backup", f'{top}/"a"\nb')
    assert os.path.getsize(backup["file"]) == backup["bytes"] and backup["may_be_stale"] is False
    for stream in "-", "/dev/stdout":
        piped = subprocess.run([CTL, "-m", one.mount, "-o", "json", "backup", stream], capture_output=True)
        assert piped.stdout.startswith(b"SQLite") and len(piped.stdout) == backup["bytes"]
    version = two.status()["version"]
    assert ctl_json(two.mount, "restart") == {"id": two.name, "old_version": version, "version": version,
                                              "conf_error": None}
    last.kill()
    one.wait("its loss", lambda s: "up=no" in s["replica.node3"] and "up=yes" in s["replica.node2"])
    rows = ctl_json(one.mount, "verify", "-t", str(PATIENCE_S), statuses=[1])
    assert [row["same_tree"] for row in rows] == [True, True, None]
    assert rows[0]["index"] > 0 and (rows[2]["index"], rows[2]["fingerprint"]) == (None, None)
    with open("/dev/full", "w") as full:
        r = subprocess.run([CTL, "-m", one.mount, "members"], stdout=full, stderr=subprocess.PIPE, text=True)
    assert r.returncode == 1 and "No space left" in r.stderr, r


def test_events_as_json(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    with subprocess.Popen([CTL, "-m", node.mount, "-o", "json", "watch", "."], stdout=subprocess.PIPE,
                          bufsize=0) as watch:
        try:
            while not readable(watch.stdout, 0.1):
                node.write("probe", "v")
            os.mkdir(node.path('a "b"'))
            os.symlink("x", node.path("\udcff"))
            events = [{}]
            while "path_base64" not in events[-1]:
                events.append(json.loads(watch.stdout.readline()))
            assert base64.b64decode(events[-1]["path_base64"]) == b"/\xff"
            assert events[-2] == {"index": events[-2]["index"], "kind": "create", "node": "node1",
                                  "path": '/a "b"', "is_directory": True}
            assert 0 < events[-2]["index"] < events[-1]["index"]
            watch.send_signal(signal.SIGSTOP)
            eventually("a stopped watcher",
                       lambda: set(run("ps", "-To", "s=", str(watch.pid)).stdout.split()) == {"T"})
            deep = "/".join(["x" * 250] * 15)
            os.makedirs(node.path(deep))
            for _ in range(6):  # over 4 MiB of events
                commit(node.mount, *[f"put {deep}/flood v"] * 250)
            watch.send_signal(signal.SIGCONT)
            lost = json.loads(watch.stdout.readline())
            assert (lost["kind"], lost["path"], type(lost["index"])) == ("compacted", None, int)
        finally:
            watch.kill()


def test_beside_another_users_mount():
    run_on_machine("""
        user() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
        mkdir -p /mnt/raft /mnt/home/mnt /mnt/dev
        chown -R 65534 /mnt/home
        mount -t tmpfs tmpfs /mnt/dev
        mknod -m 666 /mnt/dev/fuse c 10 229
        mount --bind /mnt/dev/fuse /dev/fuse
        cd /
        HOME=/mnt/home user raftfs -id own -addr 127.0.0.1:8002 -data /mnt/home/data /mnt/home/mnt
        if raftfsctl status 2>/tmp/said; then false; fi
        grep "/mnt/home/mnt: Permission denied" /tmp/said
        raftfs -id node1 /mnt/raft
        raftfsctl -o json wait | grep '"id":"node1"'
        if user raftfsctl status 2>/tmp/said; then false; fi
        grep several /tmp/said
    """)


def test_beside_bind_mounts():
    run_on_machine("""
        is() { test "$(raftfsctl "${@:2}" -o json wait | grep -o '"id":"[^"]*"')" = "\\"id\\":\\"$1\\""; }
        refused() { if raftfsctl "${@:2}" status 2>/tmp/said; then return 1; fi; grep -- "$1" /tmp/said; }
        mkdir -p /mnt/raft /mnt/two "/mnt/the app" /mnt/whole
        raftfs -id node1 /mnt/raft
        raftfsctl wait
        mkdir /mnt/raft/app
        touch /mnt/raft/app/file /mnt/file
        mount --bind /mnt/raft/app "/mnt/the app"
        mount --bind /mnt/raft/app/file /mnt/file
        mount --bind -o ro /mnt/raft /mnt/whole
        is node1
        raftfsctl snapshot
        (cd "/mnt/the app" && is node1 && raftfsctl snapshot)
        refused "use -m /mnt/raft" -m "/mnt/the app"
        raftfsctl watch "/mnt/the app" >events &
        until grep " /app/new" events; do touch /mnt/raft/app/new; sleep 0.1; done
        kill $!

        raftfs -id node2 -addr 127.0.0.1:8002 /mnt/two
        refused "several"
        test "$(grep -c -- '-m /' said)" = 2
        (cd "/mnt/the app" && is node1)
        mount -t tmpfs tmpfs /mnt/two
        is node1

        # In a container, which has only a part, no other node is taken for it.
        umount /mnt/two
        unshare --mount bash -euc "$(declare -f refused)
            umount --lazy /mnt/raft /mnt/whole
            cd '/mnt/the app'
            refused 'shows only the part /app'"
    """)


def test_paths_that_reach_the_mount_through_links(cluster, top):
    """As with /etc/app -> /mnt/raft/app: such a path was taken for the key etc/app."""
    cluster.start(1)
    node = cluster.nodes[0]
    node.shell(f"mkdir app {top}/etc {top}/source; echo new >{top}/source/synced; ln -s {top}/source out")
    os.symlink(node.path("app"), f"{top}/absolute")
    os.symlink(os.path.relpath(node.mount, f"{top}/etc"), f"{top}/etc/relative")
    os.symlink("etc/../etc/relative/app/", f"{top}/chain")
    os.symlink("loop", f"{top}/loop")
    for i, app in enumerate([f"{top}/absolute", f"{top}/etc/relative/app", f"{top}/chain",
                             f"/{top}/./etc/..//absolute"]):
        ctl(node, "put", "-p", f"{app}/dir{i}/key", app)
        assert node.read(f"app/dir{i}/key") == run(CTL, "get", f"{app}/dir{i}/key").stdout == app
    ctl(node, "sync", f"{top}/source", f"{top}/chain/new")
    ctl(node, "sync", "--delete", f"{top}/source", f"{top}/absolute")
    assert os.listdir(node.path("app")) == ["synced"]
    fails([CTL, "-m", node.mount, "put", f"{top}/etc/relative/out/key", "v"], 1, "links are not followed")
    fails([CTL, "-m", node.mount, "get", f"{top}/loop/key"], 1, "no such key")
    fails([CTL, "-m", node.mount, "watch", "/no-such-directory"], 1, "is not in the raftfs")
    for words in ["put", "-p", "./chain/key/synced", "v"], ["sync", "source", "./chain/key"]:
        assert "the key app/key" in run("env", "-C", top, CTL, "-m", node.mount, *words).stderr
    assert node.read("app/key/synced") == "new\n"
    assert sorted(os.listdir(node.mount)) == ["app", "out"]
    fails([CTL, "-m", node.data, "status"], 3, "stopped or has a mount")


def test_wait_does_not_end_before_the_node_has_joined(top):
    """The text is that of a node which is catching up, a state too short to wait for."""
    status = Path(top, ".status")
    of_0_9_0 = "not a member yet: it is catching up"
    for health in "catching up, in any words\nhealth_condition: not_a_member", of_0_9_0:
        status.write_text(f"id: two\nleader: one\nquorum: yes 1/1\nhealth: {health}\n")
        fails([CTL, "-m", top, "wait", "-t", "0"], 4, "catching up")
    status.write_text("id: two\nleader: one\nquorum: yes 2/3\nhealth: three cannot be reached\n")
    ctl(top, "wait", "-t", "0")


def test_a_read_only_mount_is_not_taken_for_an_outage(cluster):
    """A script retries after exit status 4."""
    node = cluster.add()
    node.start(options=["-o", "ro"])
    node.wait_quorum(1)
    fails([CTL, "-m", node.mount, "lock", "job", "--", "true"], 1, "the mount is read-only")
