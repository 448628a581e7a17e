# SPDX-License-Identifier: MIT
"""After a crash: who is named, and what goes on beside a fenced process or a store that is behind."""
import os

import pytest

from cluster import run
from commands import CTL, ctl_json
from inotify import children
from lingering import crash, take_over
from restarts import eventually, proc_text, restart

pytestmark = pytest.mark.long


def lock(name):
    return f"fd = open({name!r}, O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)"


def named(node):
    health = node.status()["health"]
    return set(map(int, health.split("process ")[1].split(", "))) if health.startswith("fenced") else set()


@pytest.mark.on_clients
def test_each_service_that_keeps_being_refused_is_named(lone, program):
    changes = {"own": "write(fd, b'x') and 0", "other": "mkdir('dir')",
               "children": "set_inheritable(fd, True) or system('mkdir dir 2>/dev/null')"}
    services = {name: program(lone.mount, lock(name)) for name in changes}
    program(lone.mount, lock("idle"))
    pids = {p.process.pid for p in services.values()}
    crash(lone)
    eventually("their names", lambda: all(services[name](change) for name, change in changes.items())
               and named(lone) == pids)
    assert lone.metric("fenced_processes") == 3
    for pid in pids:
        lone.hear(f"process {pid} is fenced")
    run(CTL, "-m", lone.mount, "wait")
    if lone.member is lone:
        listed = ctl_json(lone.mount, "locks")
        assert {(row["path"], row["pid"], row["node"]) for row in listed if row["state"] == "lost"} == {
            (f"/{name}", p.process.pid, lone.name) for name, p in services.items()}
    services["own"].process.kill()
    services["other"]("close(fd)")
    eventually("one name", lambda: named(lone) == {services["children"].process.pid})
    services["children"].process.kill()
    lone.wait("health", lambda status: status["health"] == "ok")
    assert lone.metric("fenced_processes") == 0


def test_a_service_that_has_outlived_its_mount_is_named(lone, program):
    p = program("/", lock(lone.path("lock")))
    lone.stop()
    lone.restart()
    eventually("its name", lambda: p(f"mkdir({lone.path('dir')!r})") and named(lone) == {p.process.pid})
    p("close(fd)")
    eventually("its recovery", lambda: not named(lone))
