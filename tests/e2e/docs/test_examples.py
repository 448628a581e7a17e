# SPDX-License-Identifier: MIT
"""The examples, as users run them: beside a mount whose path has spaces, while leaders change."""
import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from cluster import PATIENCE_S
from commands import CTL, SOURCE
from listings import wait_names


@pytest.fixture
def top(top):
    path = f"{top}/my cluster"
    os.mkdir(path)
    return path


@pytest.fixture
def three(cluster):
    """With time for elections on a busy machine."""
    cluster.start(3, ("-o", "timeout=20"))
    return cluster


@pytest.fixture
def start(top):
    """Starts an example, with programs of the test's own in front of the system's."""
    started = []
    os.mkdir(f"{top}/bin")

    def start(name, *args, **environment):
        process = subprocess.Popen([f"{SOURCE}/examples/{name}", *args], text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                   start_new_session=True,
                                   env={**os.environ, "PATH": f"{top}/bin:{os.environ['PATH']}",
                                        **environment})
        started.append(process)
        return process
    yield start
    for process in started:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.communicate()


def kill(node):
    node.kill()
    subprocess.run(["umount", "-l", node.mount], check=True)


def program(path, text):
    with open(path, "w") as f:
        f.write(f"#!/bin/sh\n{text}\n")
    os.chmod(path, 0o755)


def test_counter(three, start):
    leader = three.leader()
    counted = [int(start("counter.sh", node.mount, "page views").communicate()[0])
               for node in three.nodes]
    assert counted == [1, 2, 3]
    waiting = [start("counter.sh", node.mount, "page views")
               for node in three.others(leader) for _ in range(8)]
    kill(leader)
    counted = [int(process.communicate(timeout=PATIENCE_S)[0]) for process in waiting]
    assert sorted(counted) == list(range(4, 20))
    leader.restart()


def test_certificate(three, start, top):
    leader = three.leader()
    followers = three.others(leader)
    followers[0].wait_level()

    def replace(node, number):
        for name in "cert", "key":
            with open(f"{top}/{name} {number}", "w") as f:
                f.write(f"{name} {number}\n")
        return start("certificate.sh", node.mount, "my site", f"{top}/cert {number}", f"{top}/key {number}")

    def check(node):
        words = subprocess.check_output([CTL, "-m", node.mount, "get", "my site/cert.pem", "my site/key.pem"],
                                        text=True).split()
        assert words == ["cert", words[1], "key", words[1]]
        return int(words[1])

    assert replace(leader, 0).wait(PATIENCE_S) == 0
    running = [replace(followers[number % 2], number) for number in range(1, 9)]
    kill(leader)
    while any(process.poll() is None for process in running):
        check(followers[0])
    assert [process.returncode for process in running] == [0] * 8 and check(followers[1]) > 0
    modes = followers[0].shell("cd 'my site'; stat -c '%n %a' $(ls -A)").stdout
    assert modes == "cert.pem 644\nkey.pem 600\n"
    leader.restart()


def go_on(process):
    """Its job, which waits for a line; what it has said since."""
    return process.communicate("\n", timeout=PATIENCE_S)[0]


def test_cron(three, start, top):
    """The leader's node gets the job, and another one takes over when that is lost."""
    program(f"{top}/bin/date", "echo 2026-12-21T03:00")
    program(f"{top}/bin/make report", 'echo "run $FENCE, $*"; read line; echo "$FENCE" >report')
    leader = three.leader()

    def begin(node):
        return start("cron.sh", node.mount, "daily report", "make report", "--for", "all of us")
    lost = begin(leader)
    assert lost.stdout.readline() == "run 1, --for all of us\n"
    others = [begin(node) for node in three.others(leader)]
    kill(leader)
    leader.restart()
    for process in others:  # whichever is next
        process.stdin.write("\n")
        process.stdin.flush()
    assert sorted(map(go_on, others)) == ["", "run 2, --for all of us\n"]
    go_on(lost)
    assert [process.returncode == 0 for process in (lost, *others)] == [False, True, True]
    assert leader.read("report") == "2\n"
    assert go_on(begin(leader)) == ""
    program(f"{top}/bin/date", "echo 2026-12-22T03:00")
    assert go_on(begin(leader)) == "run 3, --for all of us\n"


def test_discovery(cluster, start, top):
    cluster.start(3, ("-o", "lock_lease=3"))
    dead = cluster.leader()
    sick, other = cluster.others(dead)
    works = {node: f"{top}/{node.name} works" for node in cluster.nodes}
    beside = {}
    os.makedirs(other.path("services/web shop"))
    for node in cluster.nodes:
        open(works[node], "w").close()
        beside[node] = start("discovery.sh", node.mount, "web shop", node.address,
                             "test", "-e", works[node], EVERY_S="1")

    def wait_found(*nodes):
        wait_names(other, "services/web shop", sorted(node.address for node in nodes))
    wait_found(dead, sick, other)
    os.unlink(works[sick])
    wait_found(dead, other)
    open(works[sick], "w").close()
    kill(dead)
    wait_found(sick, other)
    dead.restart()
    wait_found(dead, sick, other)
    beside[sick].terminate()
    beside[sick].wait(PATIENCE_S)
    assert sick.address not in os.listdir(other.path("services/web shop"))


def test_proxy(three, start, top):
    """With an nginx that says what it reads."""
    program(f"{top}/bin/nginx", 'echo "$*:"; cat "$PROXY/site 1.conf"')
    os.symlink(CTL, f"{top}/bin/raftfsctl")
    leader = three.leader()
    other = three.others(leader)[0]
    os.mkdir(other.path("proxy"))
    other.write("proxy/site 1.conf", "first\n")
    proxies = {node: start("proxy.sh", node.mount, PROXY=node.path("proxy"))
               for node in three.nodes}

    def wait_read(node, text):
        assert any(line == text for line in proxies[node].stdout)
    for node in three.nodes:
        wait_read(node, "-s reload:\n")
        wait_read(node, "first\n")
    kill(leader)
    other.write("proxy/site 1.conf", "second\n")
    for node in three.others(leader):
        wait_read(node, "second\n")
    leader.restart()
    wait_read(leader, "second\n")
    proxies[leader].terminate()
    proxies[leader].communicate(timeout=PATIENCE_S)  # what it has started has ended, too


def test_undo(three):
    leader = three.leader()
    node, other = three.others(leader)
    os.mkdir(node.path("my notes"))
    node.write("my notes/a file", "good\n")
    node.write(".raft/snapshot", "now\n")

    def undo():
        r = subprocess.run([f"{SOURCE}/examples/undo.sh", node.mount, "my notes/a file"],
                           capture_output=True, text=True)
        return r.stdout + r.stderr
    assert undo() == "undo.sh: no snapshot has another version of my notes/a file\n"
    other.write("my notes/a file", "bad\n")
    kill(leader)
    assert undo().startswith("my notes/a file is as it was at 2")
    assert other.read("my notes/a file") == "good\n"
    assert other.read("my notes/a file~") == "bad\n"
    shutil.rmtree(other.path("my notes"))
    undo()
    assert other.read("my notes/a file") == "good\n"
    leader.restart()


@pytest.mark.parametrize("name", ["counter.sh", "cron.sh", "discovery.sh", "proxy.sh", "undo.sh"])
@pytest.mark.needs_no_mount
def test_nothing_is_done_beneath_a_mount_point(name, top):
    count = {"counter.sh": 2, "undo.sh": 2, "proxy.sh": 1}.get(name, 4)
    for args in [], [top, "x", "y", "true"][:count]:
        r = subprocess.run([f"{SOURCE}/examples/{name}", *args], capture_output=True, text=True)
        assert r.returncode == 1 and r.stderr.startswith(f"{name}: ")
    assert os.listdir(top) == []
