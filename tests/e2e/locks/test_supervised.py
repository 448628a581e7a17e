# SPDX-License-Identifier: MIT
"""raftfsctl lock: the command never runs beside the next holder's."""
import contextlib
import fcntl
import os
import pty
import shutil
import signal
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS, readable, until_done
from commands import CTL
from locking import applied, holder, is_free, opened
from preload import ASAN_OPTIONS, built_with
from waiting import eventually

LOST, BUSY = 125, 124

# Processes in two groups that ignore SIGTERM; the output ends when the last of them has gone.
STUBBORN = ("trap 'echo term' TERM; (trap '' TERM; setsid sleep 300 & echo ready; sleep 300) &"
            "while :; do wait; done")


@contextlib.contextmanager
def locked(node, script, *options, name="job", **popen):
    job = subprocess.Popen([CTL, "-m", node.mount, *options, "lock", name, "--", "sh", "-c", script],
                           text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **popen)
    try:
        assert job.stdout.readline() == "ready\n"
        yield job
    finally:
        job.kill()
        job.wait()


def prioritize(job):
    """A supervisor has a quarter of a lease to kill. Other load must not use that up."""
    with contextlib.suppress(PermissionError):  # a control group may forbid it
        os.sched_setscheduler(job.pid, os.SCHED_FIFO, os.sched_param(1))


def is_doomed(pid):
    """A killed process may stay in close(2) of the lock, but runs no more code."""
    try:
        with open(f"/proc/{pid}/stat") as f:
            fields = f.read().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return True
    exiting = 0x4
    return bool(int(fields[6]) & exiting or int(fields[28]) & 1 << (signal.SIGKILL - 1))


def descendants(pid):
    with open(f"/proc/{pid}/task/{pid}/children") as f:
        children = [int(child) for child in f.read().split()]
    return children + [p for child in children for p in descendants(child)]


@pytest.mark.long
@pytest.mark.parametrize("fault, consistency", [
    ("partition", "linearizable"), ("partition", "local"), ("partition-leader", "linearizable"),
    ("pause", "linearizable"), ("stop", "linearizable"), ("kill", "linearizable"),
    ("removal", "linearizable")])
def test_the_command_is_gone_before_another_node_has_the_lock(cluster, fault, consistency):
    cluster.add_namespaces(3)
    cluster.start_all(("-o", f"lock_lease=6,consistency={consistency}"))
    leader = cluster.leader()
    lost = leader if fault == "partition-leader" else cluster.others(leader)[0]
    other = cluster.others(lost)[0]
    lost.wait_level()
    with opened(other.path("job")) as fd, locked(lost, STUBBORN) as job:
        prioritize(job)
        group = descendants(job.pid)
        assert len(group) >= 2
        stopper = {"pause": lost.pause, "stop": lost.process.terminate, "kill": lost.kill}
        stopper.get(fault, lambda: cluster.cut(lost))()
        if fault == "removal":
            os.unlink(other.path(f".raft/members/{lost.name}"))
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert all(map(is_doomed, group))
        if fault == "pause":
            lost.resume()
        out, err = job.communicate(timeout=PATIENCE_S)
        assert job.returncode == LOST and "lost the lock" in err and out in ("term\n", ""), (out, err)
    if fault == "stop":
        assert lost.reap() == 0


@pytest.mark.long
def test_a_clients_command_is_gone_before_another_client_has_the_lock(fleet):
    """The lease is shorter than the default. A plain flock(1) runs on, but is fenced."""
    fleet.add_namespaces(3)
    fleet.start_all(("-o", "lock_lease=5"))
    fleet.ctl("volume", "create", "v")
    cut, paused, other = (fleet.client(fleet.credential(name, "v", "rw")) for name in ("a", "b", "c"))
    with contextlib.ExitStack() as stack:
        # In doubt the write fails, later the open. Unlike dash, bash names the error of either.
        script = stack.enter_context(subprocess.Popen(
            ["flock", "plain", "bash", "-c", "echo ready; read line; echo stale >data"], cwd=cut.mount,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        assert script.stdout.readline() == "ready\n"
        jobs = {name: stack.enter_context(locked(client, STUBBORN, name=name))
                for name, client in (("paused", paused), ("cut", cut))}
        for job in jobs.values():
            prioritize(job)
        groups = {name: descendants(job.pid) for name, job in jobs.items()}
        paused.pause()
        stack.callback(paused.resume)
        fleet.cut(cut)
        for name in "paused", "cut", "plain":
            with opened(other.path(name)) as fd:
                fcntl.flock(fd, fcntl.LOCK_EX)
                assert all(map(is_doomed, groups.get(name, []))), name
        other.write("data", "newer")
        paused.resume()
        fleet.mend(cut)
        for job in jobs.values():
            assert "lost the lock" in job.communicate(timeout=PATIENCE_S)[1] and job.returncode == LOST
        cut.wait_healthy()
        assert "Input/output error" in script.communicate("\n", PATIENCE_S)[1]
    assert until_done(lambda: cut.read("data")) == "newer"


def test_what_the_command_leaves_running_is_supervised_too(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    with locked(node, "sleep 300 & echo ready") as job:
        assert job.wait(PATIENCE_S) == 0
        with opened(node.path("job")) as fd:
            assert not is_free(fd)
        node.kill()
        assert job.communicate(timeout=PATIENCE_S) == ("", "")


def test_the_command_outlives_an_election(three):
    leader = three.leader()
    node = three.others(leader)[0]
    with locked(node, "trap 'exit 7' USR1; echo ready; while :; do sleep 0.05; done") as job:
        leader.kill()
        node.wait("a new leader", lambda s: s["leader"] not in ("-", leader.name))
        job.send_signal(signal.SIGUSR1)
        assert job.wait(PATIENCE_S) == 7


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGKILL])
def test_a_signal_ends_the_command_too(cluster, number):
    cluster.start(1)
    with locked(cluster.nodes[0], "echo ready; exec env --default-signal sleep 300") as job:
        job.send_signal(number)
        assert job.communicate(timeout=PATIENCE_S) == ("", "")
        assert job.returncode == -number


def test_the_command_can_read_the_terminal(cluster):
    cluster.start(1)
    master, slave = pty.openpty()
    script = '"$0" -m "$1" lock job -- sh -c "read x; echo got \\$x"; read y; echo then $y'
    shell = subprocess.Popen(["setsid", "-cw", "sh", "-c", script, CTL, cluster.nodes[0].mount],
                             stdin=slave, stdout=slave, stderr=slave)
    os.write(master, b"one\ntwo\n")
    shown = b""
    while b"then two" not in shown:
        assert readable(master), shown
        shown += os.read(master, 4096)
    assert b"got one" in shown and shell.wait(PATIENCE_S) == 0
    os.close(master)
    os.close(slave)


def test_a_time_limit_and_locks_that_would_not_exclude(cluster, tmp_path):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("job", "")

    def lock(mount, name, *options):
        r = subprocess.run([CTL, "-m", mount, *options, "lock", name, "--", "echo", "ran"],
                           capture_output=True, text=True, timeout=PATIENCE_S)
        return r.returncode, r.stdout, r.stderr

    with holder(node.path("job")):
        for limit in "0", "2.5":  # if the first answer takes longer, the message blames the quorum
            status, out, err = lock(node.mount, "job", "-t", limit)
            assert (status, out) == (BUSY, "") and "still locked" in err
    assert lock(node.mount, "job", "-t", "30") == (0, "ran\n", "")

    (tmp_path / ".status").write_text(node.status_text())  # as a node without a mount keeps it
    status, out, err = lock(str(tmp_path), "job")
    assert (status, out) == (3, "") and "data directory" in err and not (tmp_path / "job").exists()
    os.symlink(tmp_path / ".status", node.path("link"))
    for name in "link", ".status":
        status, out, err = lock(node.mount, name)
        assert (status, out) == (1, "") and "exclude no other node" in err


def test_the_time_limit_holds_without_a_quorum(cluster):
    cluster.start(3, ("-o", f"timeout={2 * PATIENCE_S},lease=off"))
    node = cluster.others(cluster.leader())[0]
    node.write("job", "")
    for other in cluster.others(node):
        other.kill()
    for name in "job", "new", "dir/new":
        r = subprocess.run([CTL, "-m", node.mount, "-t", "0.1", "lock", name, "--", "echo", "ran"],
                           capture_output=True, text=True, timeout=PATIENCE_S)
        assert (r.returncode, r.stdout) == (BUSY, "") and "no answer from a quorum" in r.stderr, r
    node.kill()


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_waiter_whose_daemon_exits_has_lost_nothing(cluster, end):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    with locked(node, "echo ready; exec sleep 300") as job:
        before = applied(node)
        waiter = subprocess.Popen([CTL, "-m", node.mount, "lock", "job", "--", "echo", "ran"],
                                  text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        node.wait("its try, then its place", lambda s: int(s["applied_index"]) >= before + 2)
        getattr(node, end)()
        out, err = waiter.communicate(timeout=PATIENCE_S)
        assert (waiter.returncode, out) == (3, "") and "has exited; the command was not run" in err, err
        assert job.wait(PATIENCE_S) == LOST


def test_a_supervisor_that_cannot_fork_stays_in_the_foreground(cluster, top):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("job", "")
    # The supervisor unblocks its signals in sigtimedwait(2), once it has started its thread.
    script = ("until grep -q '^SigBlk:.0*$' /proc/$PPID/status; do sleep 0.01; done;"
              "sleep 300 & exec prlimit --pid $PPID --nproc=0")
    os.chmod(top, 0o755)
    no_leak_check = os.environ | {"ASAN_OPTIONS": "detect_leaks=0"}  # which forks
    as_nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", shutil.copy(CTL, top)]
    with subprocess.Popen([*as_nobody, "-m", node.mount, "lock", "job", "--", "sh", "-c", script],
                          env=no_leak_check, text=True, cwd="/", stderr=subprocess.PIPE) as job:
        assert "cannot fork" in job.stderr.readline()
        node.kill()
        assert "lost the lock" in job.communicate(timeout=PATIENCE_S)[1] and job.returncode == LOST


@pytest.fixture
def stuck_search(tmp_path):
    """The environment of a supervisor whose searches never get past init. It cannot end by itself."""
    (tmp_path / "proc/1").mkdir(parents=True)
    (tmp_path / "proc/1/status").touch()
    yield os.environ | {"LD_PRELOAD": built_with(RAFTFS, "stuck_open.so"), "STUCK_OPENS": str(tmp_path),
                        "ASAN_OPTIONS": ASAN_OPTIONS}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{pid}/cwd") == str(tmp_path):
                os.kill(int(pid), signal.SIGKILL)


@pytest.mark.long
@pytest.mark.parametrize("ending", ["while :; do wait; done", "exit"], ids=["command", "rest"])
def test_a_search_of_proc_delays_no_kill(cluster, tmp_path, stuck_search, ending):
    """What the command has left behind is found only by its group."""
    cluster.start(1)
    node = cluster.nodes[0]
    second = "sleep" if ending == "exit" else "setsid sleep"
    script = f"trap '' TERM; sleep 300 & a=$!; {second} 300 & echo ready; echo $a $!; {ending}"
    with locked(node, script, env=stuck_search, cwd=tmp_path) as job:
        left = job.stdout.readline().split()
        assert len(left) == 2
        if ending == "exit":
            assert job.wait(PATIENCE_S) == 0
        node.kill()
        eventually("the end of the command", lambda: all(map(is_doomed, left)))
