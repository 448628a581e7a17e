# SPDX-License-Identifier: MIT
"""A restart in place that cannot succeed leaves the old daemon serving, and says why."""
import errno
import os
import shutil
import signal
import subprocess
import sys

import pytest

from cluster import PATIENCE_S, RAFTFS
from commands import CTL, fails
from restarts import children, install, proc_text, restart, try_restart
from waiting import eventually


@pytest.fixture
def node(cluster, top):
    """Started through a symbolic link, and with a key."""
    node = cluster.add()
    node.real, node.program, node.key = os.path.abspath(node.program), f"{top}/raftfs", f"{top}/key"
    install(node.program, node.real)
    with open(os.open(node.key, os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
        subprocess.run([RAFTFS, "--new-key"], stdout=f, check=True)
    node.start(options=["-key", node.key, "-o", "timeout=30"])
    node.wait_level()
    return node


def refused(node, *words):
    before = node.status()
    said = fails([CTL, "-m", node.mount, "restart"], 1, "was not restarted, and keeps serving", *words)
    after = node.status()
    assert after["restarts"] == before["restarts"]
    assert int(after["restart_failures"]) == int(before["restart_failures"]) + 1
    assert said.endswith(f": {after['restart_error']}\n")
    node.hear(f"error: not restarted: {after['restart_error']}")


@pytest.mark.long
def test_binaries_that_cannot_take_over(node, held):
    fd = held.open(node.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.unlink(node.program)
    refused(node, node.program, "No such file")
    for replacement, words in (({"script": "exit 0", "mode": 0o644}, ["Permission denied"]),
                               ({"script": "kill -KILL $$"}, ["signal"]),
                               ({"script": "echo 'lib.so: not found' >&2; exit 127"}, ["lib.so: not found"]),
                               ({"program": "/bin/true"}, ["does not answer like raftfs"])):
        install(node.program, **replacement)
        refused(node, *words)
        os.write(fd, b"x")
    install(node.program, node.real)
    restart(node)
    os.write(fd, b"x")
    assert node.read("log") == "xxxxx" and node.status()["restart_error"] == "-"


def test_a_binary_that_vanishes_after_the_preflight(node, held):
    """The daemon has given everything up by then, and executes its own image."""
    fd = held.open(node.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(fd, b"x")
    install(node.program, script=f'rm "$0"; exec {node.real} "$@"')
    refused(node, node.program, "No such file")
    os.write(fd, b"x")
    install(node.program, node.real)
    restart(node)
    os.write(fd, b"x")
    assert node.read("log") == "xxx"


@pytest.mark.long
def test_a_request_that_does_not_finish(cluster, held):
    cluster.start(2, ["-o", "timeout=300"])
    one, two = cluster.nodes
    fd = held.open(one.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(fd, b"1\n")
    two.kill()
    # Not echo, whose fstat(2) waits for a quorum once the leader lease has expired.
    argv = [sys.executable, "-S", "-c", f"import os; os.write({fd}, b'2\\n')"]
    with subprocess.Popen(argv, pass_fds=[fd]) as writer:
        try:
            eventually("the write", lambda: proc_text(f"/proc/{writer.pid}/syscall").split()[1:4:2]
                       == [hex(fd), "0x2"])
            refused(one, "still in progress")
        finally:
            two.restart()
    assert writer.returncode == 0 and two.read("log") == "1\n2\n"
    restart(one)


@pytest.mark.long
def test_a_binary_that_hangs(node, top):
    install(node.program, script=f"echo $$ >{top}/pid.new; mv {top}/pid.new {top}/pid; exec sleep 600")
    fails([CTL, "-m", node.mount, "restart", "-t", "0.1"], 4, "may still take effect")
    eventually("the preflight", lambda: os.path.exists(f"{top}/pid"))
    node.write("key", "served meanwhile")
    node.wait("the time limit", lambda s: s["restart_failures"] == "1")
    with open(f"{top}/pid") as f:
        assert int(f.read()) not in children(node.process.pid)
    assert node.read("key") == "served meanwhile"


@pytest.mark.long
def test_a_stop_during_the_preflight(node, top):
    install(node.program, script=f"touch {top}/started; exec sleep 600")
    node.process.send_signal(signal.SIGUSR2)
    eventually("the preflight", lambda: os.path.exists(f"{top}/started"))
    others = children(node.process.pid)
    node.stop()
    assert not os.path.ismount(node.mount)
    for pid in others:
        eventually("the exit of its children", lambda: not os.path.exists(f"/proc/{pid}/fd/2"))


def test_a_key_file_that_the_new_binary_would_refuse(node):
    os.chmod(node.key, 0o644)
    refused(node, node.key)
    os.chmod(node.key, 0o600)
    os.rename(node.key, f"{node.key}.away")
    refused(node, node.key, "No such file")
    access = node.status()["access"]
    with open(f"{node.key}.away", "a") as f:
        subprocess.run([RAFTFS, "--new-key"], stdout=f, check=True)
    os.rename(f"{node.key}.away", node.key)
    restart(node)
    assert node.status()["access"] != access


@pytest.mark.parametrize("death", ["exit 1", "kill -KILL $$"])
def test_a_binary_that_dies_after_the_preflight(node, held, death):
    node.write("key", "value")
    fd = held.open(node.path("key"), os.O_RDWR)
    reader = held.start("cat", node.path(".raft/events@1"))
    assert reader.stdout.readline()
    install(node.program, script=f'[ "$1" != --preflight ] || exec {node.real} "$@"\n{death}')
    fails([CTL, "-m", node.mount, "restart"], 1, "the daemon has exited")
    assert node.reap() != 0
    reader.communicate(timeout=PATIENCE_S)
    with pytest.raises(OSError) as failed:
        os.write(fd, b"lost")
    assert failed.value.errno == errno.ENOTCONN
    install(node.program, node.real)
    node.restart()
    assert node.read("key") == "value"
    restart(node)


def test_the_time_limit_holds_while_requests_are_paused(node, top):
    os.mkfifo(f"{top}/go")
    install(node.program, script=f'[ "$1" = --preflight ] || read line <{top}/go\n'
                                 f'exec {node.real} "$@"')
    r = try_restart(node.mount, "-t", "2")
    with open(f"{top}/go", "w") as f:
        f.write("\n")
    assert r.returncode == 4 and "may still take effect" in r.stderr, r
    node.wait("the restart", lambda s: s["restarts"] == "1")


def test_another_user_may_not(lone, top):
    os.chmod(top, 0o755)
    nobody = ["setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups"]
    fails([*nobody, shutil.copy(CTL, top), "-m", lone.mount, "restart"], 1, "only root and the user")


def test_a_pid_of_another_process_gets_no_signal(lone, top, held):
    """With a copy of .status, as a -nomount node that was killed leaves it."""
    bystander = held.start("cat")
    with open(f"{top}/.status", "w") as f:
        f.write(f"id: node1\nversion: {lone.status()['version']}\n"
                f"pid: {bystander.pid}\npid_start_ticks: 1\nrestarts: 0\n")
    fails([CTL, "-m", top, "restart"], 1, f"is not process {bystander.pid}", "no signal was sent")
    assert bystander.communicate("alive", PATIENCE_S)[0] == "alive"
    fails([CTL, "-m", top, "restart"], 1, "has exited")
    for proc in [], ["--mount-proc"]:
        fails(["unshare", "--pid", "--fork", *proc, CTL, "-m", lone.mount, "restart"], 1, "PID namespace")
    assert lone.status()["restarts"] == "0"
