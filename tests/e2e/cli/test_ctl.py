# SPDX-License-Identifier: MIT
"""raftfsctl: the special files as commands."""
import contextlib
import fcntl
import json
import os
import pty
import resource
import shlex
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from cluster import PATIENCE_S, RAFTFS, free_port, readable
from commands import CTL, ctl, ctl_ok

COMPLETION = os.path.abspath(f"{__file__}/../../../../src/system/completion")


def test_the_whole_cluster(three):
    one, two, three_ = three.nodes
    leader = three.leader()
    rows = [line.split() for line in ctl_ok(two, "status").splitlines()]
    assert rows[0] == ["health:", "ok"]
    for node in three.nodes:
        role = "leader" if node is leader else "voter"
        assert any(row[:4] == [node.name, node.address, role, "yes"] for row in rows), rows
    seen = json.loads(ctl_ok(one, "status", "-o", "json"))
    assert seen["id"] == one.name and seen["health"] == "ok" and isinstance(seen["term"], int)
    assert [m["name"] for m in seen["members"]] == [n.name for n in three.nodes]
    assert all(m["up"] == "yes" for m in seen["members"]), seen
    (key_id,) = seen["members"][0]["key_ids"]
    assert seen["access"] == f"nodes with a key ({key_id})"
    assert all(m["lag"] >= 0 for m in json.loads(ctl_ok(leader, "members", "-o", "json")))
    members = "".join(f"{n.name} {n.address} voter\n" for n in three.nodes)
    assert ctl_ok(three_, "members") == members
    listed = json.loads(ctl_ok(one, "-o", "json", "members"))
    assert [m["address"] for m in listed] == [n.address for n in three.nodes]

    other = three.others(leader)[0]
    ctl_ok(leader, "lead", other.name)
    assert other.leader() == other.name
    r = ctl(leader, "lead", "nobody", status=None)
    assert r.returncode == 1 and "no voter has this name" in r.stderr, r

    other.kill()
    leader.wait("a member that is down", lambda s: s["health"] != "ok")
    r = ctl(leader, "status", status=None)
    row = next(line for line in r.stdout.splitlines() if line.startswith(other.name)).split()
    assert r.returncode == 5 and row[3] == "no", r


def roles(node):
    return {line.split()[0]: line.split()[2] for line in ctl_ok(node, "members").splitlines()}


def test_changing_members(cluster):
    cluster.start(1, ["-o", "timeout=60"])
    one, new = cluster.nodes[0], cluster.add()
    new.start(join=f"127.0.0.1:{free_port()}")  # nobody is there, so it waits to be added
    ctl_ok(one, "members", "add", new.name, new.address, "nonvoter")
    assert roles(one) == {"node1": "voter", "node2": "nonvoter"}
    ctl_ok(one, "members", "promote", new.name)
    assert roles(one) == {"node1": "voter", "node2": "voter"}
    ctl_ok(one, "members", "demote", new.name)
    assert roles(one) == {"node1": "voter", "node2": "nonvoter"}
    ctl_ok(one, "members", "remove", new.name)
    assert roles(one) == {"node1": "voter"}
    assert new.reap() == 1


def test_refused_member_changes_say_why(cluster):
    cluster.start(1, ["-o", "timeout=2"])
    one, other = cluster.nodes[0], cluster.add()
    one.write("key", "value")

    def refused(reason, *args, status=1):
        r = ctl(one, "members", *args, status=None)
        assert r.returncode == status and reason in r.stderr, r
        assert len(r.stderr.splitlines()) == 1 and r.stdout == "", r
        assert ctl_ok(one, "members") == f"node1 {one.address} voter\n"

    refused(f"add node2: {other.address} ", "add", "node2", other.address)  # nobody listens
    refused("it is already a member", "add", "node1", other.address)
    refused("a name of letters", "add", "node 2", other.address)
    for action in "remove", "promote", "demote":
        refused(f"{action} node2: no member has this name", action, "node2")
    for action in "remove", "demote":
        refused("would no longer be a majority", action, "node1")
    refused("is not a node name", "remove", "../../key", status=2)
    assert one.read("key") == "value"
    other.start()
    other.wait_quorum(1)
    refused("node2 already belongs to another cluster", "add", "node2", other.address)
    refused("the node at that address is node2, not node3", "add", "node3", other.address)


@pytest.mark.real_deadlines
def test_fingerprints_of_all(three):
    one = three.nodes[0]
    one.write("key", "value")
    rows = [line.split() for line in ctl_ok(one, "verify").splitlines()]
    assert [row[0] for row in rows[1:]] == [n.name for n in three.nodes]
    assert {row[3] for row in rows[1:]} == {"yes"}
    last = three.others(three.leader())[0]
    last.kill()
    rest = three.others(last)[0]
    rest.wait("a member that is down", lambda s: last.name in s["health"])
    r = ctl(rest, "verify", status=None)
    assert r.returncode == 1 and f"{last.name} " in r.stdout and "down" in r.stdout, r


@pytest.mark.long
def test_verify_waits_for_the_first_connections(three):
    one, *others = three.nodes
    one.kill()
    for node in others:
        node.pause()
    one.restart()
    ours, terminal = pty.openpty()  # where it shows that it waits
    argv = [CTL, "-m", one.mount, "verify", "-t", str(PATIENCE_S)]
    with open(ours, "rb", buffering=0) as screen, \
            subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=terminal, text=True) as verifying:
        os.close(terminal)
        shown = b""
        with contextlib.suppress(OSError):  # EIO: it has exited
            while shown.count(b"still to be compared") < 3:
                shown += screen.read(1)
        for node in others:
            node.resume()
        with contextlib.suppress(OSError):
            while True:
                shown += screen.read(4096)
        rows = [line.split() for line in verifying.stdout]
    assert verifying.returncode == 0 and [row[3] for row in rows[1:]] == ["yes"] * 3, (rows, shown)


@pytest.mark.long
def test_verify_covers_the_last_change_while_more_trickle_in(three):
    one = three.nodes[0]
    one.wait_level()
    ctl_ok(one, "verify")
    one.write("key", "value")
    written = int(one.status()["applied_index"])
    with ThreadPoolExecutor(1) as pool:
        verifying = pool.submit(ctl_ok, one, "verify", "-t", str(PATIENCE_S))
        while not wait([verifying], timeout=0.5).done:
            one.write("other", "value")
    rows = [line.split() for line in verifying.result().splitlines()[1:]]
    assert len(rows) == 3 and all(int(row[1]) >= written for row in rows), (written, rows)


def test_a_backup_makes_a_new_cluster(cluster, top):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("key", "value")
    assert "index: " in ctl_ok(node, "snapshot")
    ctl_ok(node, "backup", f"{top}/backup.db")
    assert os.stat(f"{top}/backup.db").st_mode & 0o777 == 0o600
    with open(f"{top}/piped.db", "wb") as out:
        subprocess.run([CTL, "-m", node.mount, "backup", "-"], stdout=out, check=True)
    r = ctl(node, "backup", f"{top}/nowhere/backup.db", status=None)
    assert r.returncode == 1 and "No such file or directory" in r.stderr, r
    assert sorted(os.listdir(top)) == ["backup.db", "node1", "node1.data", "piped.db"]
    for name in ("backup", "piped"):
        new = cluster.add(name)
        subprocess.run([RAFTFS, "--restore", f"{top}/{name}.db", "-data", new.data, "-id", name],
                       check=True)
        new.start()
        assert new.read("key") == "value"


def test_no_backup_goes_into_a_file_that_others_can_read(cluster, top):
    cluster.start(1)
    with open(f"{top}/theirs.db", "wb") as out:
        os.fchmod(out.fileno(), 0o644)
        os.fchown(out.fileno(), 65534, 65534)
        r = subprocess.run(["setpriv", "--bounding-set=-fowner", "--inh-caps=-fowner", CTL, "-m",
                            cluster.nodes[0].mount, "backup", "-"], stdout=out, stderr=subprocess.PIPE)
        assert (r.returncode, os.fstat(out.fileno()).st_size) == (1, 0) and b"umask 077" in r.stderr, r


def test_progress_on_a_terminal(cluster, top):
    cluster.start(1)
    ours, theirs = os.openpty()
    subprocess.run([CTL, "-m", cluster.nodes[0].mount, "backup", f"{top}/backup.db"], stderr=theirs,
                   check=True)
    os.close(theirs)
    shown = ""
    with open(ours, "rb", buffering=0) as terminal, contextlib.suppress(OSError):  # EIO: its end
        while True:
            shown += terminal.read(4096).decode()
    assert "take a snapshot" in shown and "copied 0 of 0 MiB" in shown, shown
    assert shown.endswith("\r\033[K"), shown


def test_an_interrupted_backup_leaves_no_file(cluster, top):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("key", "value")
    os.mkdir(backups := f"{top}/backups")
    args = ["backup", f"{backups}/backup.db"]
    r = ctl(node, *args, status=None,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096)))
    assert r.returncode == 1 and "File too large" in r.stderr and os.listdir(backups) == [], r

    # With F_NOTIFY, the signal comes from the very call that creates the temporary file.
    for number in signal.SIGINT, signal.SIGTERM:
        def signal_on_creation():
            signal.signal(number, signal.SIG_DFL)
            os.set_inheritable(fd := os.open(backups, os.O_RDONLY), True)
            fcntl.fcntl(fd, fcntl.F_SETSIG, number)
            fcntl.fcntl(fd, fcntl.F_NOTIFY, fcntl.DN_CREATE)
        r = ctl(node, *args, preexec_fn=signal_on_creation, close_fds=False, status=None)
        assert r.returncode == -number and "interrupted" in r.stderr and os.listdir(backups) == [], r


def test_one_at_a_time(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    first = subprocess.Popen([CTL, "-m", node.mount, "lock", "job", "--", "sh", "-c",
                              "echo has it; read line; echo done >order"], cwd=node.mount,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert first.stdout.readline() == "has it\n"
    second = subprocess.Popen([CTL, "lock", node.path("job"), "--", "cat", node.path("order")],
                              stdout=subprocess.PIPE, text=True)
    first.communicate("\n", PATIENCE_S)
    assert second.communicate(timeout=PATIENCE_S)[0] == "done\n"
    ctl(node, "lock", "job", "--", "sh", "-c", "exit 7", status=7)
    ctl(node, "lock", "job", "--", "no-such-command", status=127)
    r = ctl(node, "lock", "/tmp/job", "--", "true", status=None)
    assert r.returncode == 1 and not os.path.exists("/tmp/job"), r


def test_which_mount(three):
    one, two, _ = three.nodes
    assert json.loads(ctl_ok(None, "status", "-o", "json", cwd=two.mount))["id"] == two.name
    r = ctl(None, "status", cwd="/", status=None)
    assert r.returncode == 3 and f"-m {one.mount}" in r.stderr and f"-m {two.mount}" in r.stderr
    r = ctl(three.top, "status", status=None)
    assert r.returncode == 3 and "no raftfs is mounted at" in r.stderr, r
    two.kill()
    r = ctl(two, "status", status=None)
    assert r.returncode == 3 and "start it again" in r.stderr, r


def test_without_a_quorum(three):
    leader = three.leader()
    others = three.others(leader)
    ctl_ok(leader, "wait")
    for node in others:
        node.kill()
    leader.wait("no quorum", lambda s: s["quorum"].startswith("no"))
    r = ctl(leader, "wait", "-t", "0", status=None)
    assert r.returncode == 4 and "no quorum for" in r.stderr, r
    waits = subprocess.Popen([CTL, "-m", leader.mount, "wait"])
    others[0].restart()
    assert waits.wait(PATIENCE_S) == 0


def test_watching(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    watch = subprocess.Popen([CTL, "-m", node.mount, "watch", "-o", "json"],
                             stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert len(json.loads(watch.stdout.readline())["members"]) == 1
    other = cluster.add()
    other.start(join=node.address)
    while len(json.loads(watch.stdout.readline())["members"]) == 1:
        pass
    other.stop()
    node.stop()
    assert watch.wait(PATIENCE_S) == 1


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("args, why", [
    ([], "missing command"),
    (["stat"], "unknown command stat"),
    (["lead"], "lead: missing argument"),
    (["status", "now"], "unexpected argument 'now'"),
    (["-o", "xml", "status"], "the only format is json"),
    (["members", "delete", "node1"], "use list, add, remove, promote or demote"),
    (["members", "add", "node4"], "members add NAME HOST:PORT"),
    (["members", "add", "node4", "voter"], "give HOST:PORT"),
    (["members", "add", "node4", "host:1", "leader"], "give voter or nonvoter"),
    (["members", "remove", "node1", "node2"], "members remove NAME"),
    (["members", "remove", ""], "not a node name"),
    (["status", "-x"], "unknown option -x"),
    (["wait", "-t", "soon"], "give seconds"),
    (["status", "-m"], "-m needs a value"),
])
def test_wrong_usage(args, why):
    r = ctl(None, *args, status=None)
    assert r.returncode == 2 and why in r.stderr and len(r.stderr.splitlines()) == 1, r


def complete(shell_line, path):
    words = shell_line.split(" ")
    script = f"""
        source {shlex.quote(COMPLETION)}/raftfsctl.bash
        COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
        _raftfsctl
        printf '%s\\n' "${{COMPREPLY[@]}}"
    """
    r = subprocess.run(["bash", "-c", script, "bash", *words], capture_output=True, text=True,
                       env={**os.environ, "PATH": f"{path}:{os.environ['PATH']}"})
    assert r.returncode == 0 and r.stderr == "", r
    return r.stdout.split()


def test_completion_in_bash(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    path = os.path.dirname(CTL)
    assert complete("raftfsctl st", path) == ["status"]
    assert complete(f"raftfsctl -m {node.mount} lead ", path) == [node.name]
    assert complete("raftfsctl members pro", path) == ["promote"]
    assert complete(f"raftfsctl -m {node.mount} members remove ", path) == [node.name]
    assert complete("raftfsctl members add node4 host:8004 non", path) == ["nonvoter"]
    node.write("key", "v")
    assert complete(f"raftfsctl -m {node.mount} get k", path) == ["key"]
    assert complete("raftfsctl put key --if-a", path) == ["--if-absent"]
    assert complete("raftfsctl status -o ", path) == ["json"]
    listed = {w for w in complete("raftfsctl ", path) if not w.startswith("-")}
    usage = ctl_ok(None, "--help").splitlines()
    assert listed == {line.split()[0] for line in usage if line[:2] == "  " and line[2:3].isalpha()}


@contextlib.contextmanager
def watch(*args):
    process = subprocess.Popen([CTL, "watch", *args], stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, text=True,
                               bufsize=0, start_new_session=True)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.communicate()


def test_changes_of_a_path(three):
    one, two = three.nodes[:2]
    os.makedirs(one.path("conf d/sites"))
    with watch(one.path("conf d")) as lines:
        while not readable(lines.stdout, 0.1):
            one.shell("echo v > 'conf d/probe'")
        two.shell("echo v > other; : > 'conf d/sites/a'; rm other; mv 'conf d' gone")
        seen = [""]
        while not seen[-1].startswith("moved_from"):
            seen.append(lines.stdout.readline().split(" ", 1)[1])
        assert seen[-2:] == ["create node2 /conf\\040d/sites/a\n", "moved_from node2 /conf\\040d/\n"]
        one.stop()
        assert lines.wait(PATIENCE_S) == 1
    r = ctl(two, "watch", "/tmp", status=None)
    assert r.returncode == 1 and "/tmp is not in the raftfs at" in r.stderr, r


def test_a_command_after_changes(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("conf", "old\n")
    os.mkdir(node.path("ended"))  # follows the end of that rewrite, which would run the command again
    show = f"cat {shlex.quote(node.path('conf'))}"
    with watch("-m", node.mount, "conf", "--exec", show) as runs:
        assert runs.stdout.readline() == "old\n"
        node.write("conf", "new\n")
        assert runs.stdout.readline() == "new\n"
    with watch("-m", node.mount, "./later/key") as lines:
        assert lines.stdout.readline() == f"raftfsctl: {node.path('later/key')} does not exist yet\n"
    with watch("-m", node.mount, "--exec", "echo begun; exec sleep 1000") as runs:
        assert runs.stdout.readline() == "begun\n"
        os.killpg(runs.pid, signal.SIGINT)  # as a terminal does
        assert runs.wait(PATIENCE_S) == -signal.SIGINT


def test_verify_before_the_node_is_a_member(cluster):
    node = cluster.add()
    node.start(join=f"127.0.0.1:{free_port()}")
    r = ctl(node, "verify", status=None)
    assert r.returncode == 1 and "not a member yet" in r.stderr and r.stdout == "", r
