# SPDX-License-Identifier: MIT
"""A change that waits in the mount, behind another program's rewrite, while its caller loses a lock."""
import os

import pytest

from cluster import PATIENCE_S, STRETCH, until_done
from lingering import Programs, waits_for_mount
from locking import opened, wait_free
from restarts import proc_text, restart, try_restart
from waiting import eventually

pytestmark = pytest.mark.long

HOLD = "fd = open('lock', O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)"
FILES = {"holder-now": "O_RDWR", "holder-deferred": "O_WRONLY", "stranger": "O_WRONLY"}
ONLY_THE_STRANGERS = {"holder-now": ("EIO", "old"), "holder-deferred": ("EIO", "old"), "stranger": (None, "")}


@pytest.fixture
def programs(fleet, monkeypatch):
    monkeypatch.setenv(STRETCH, "1000")  # the rewrites outlast the test
    started = Programs()
    yield started
    started.close([*fleet.nodes, *fleet.clients])


def count_parked(node):
    return int(os.getxattr(node.path(".status"), "trusted.raftfs.state").split()[1])


class Truncations:
    """Two of a lock's holder and one of a stranger, each in an open(2) that waits for its turn."""

    def __init__(self, node, programs):
        self.node = node
        pool = "import concurrent.futures; pool = concurrent.futures.ThreadPoolExecutor(2); calls = {}"
        self.holder, stranger = programs(node.mount, f"{pool}; {HOLD}"), programs(node.mount, pool)
        self.callers = {name: stranger if name == "stranger" else self.holder for name in FILES}
        self.rewriter = programs(node.mount, "fds = [open(name, O_WRONLY | O_CREAT | O_TRUNC)"
                                 f" for name in {list(FILES)}]; [write(fd, b'old') for fd in fds]")
        for name, mode in FILES.items():
            self.callers[name].do(
                f"calls[{name!r}] = pool.submit(lambda: close(open({name!r}, {mode} | O_TRUNC)))")
        eventually("their waits", lambda: count_parked(node) == len(FILES))

    def finish(self):
        self.node.hear("lock lease ended")
        until_done(lambda: self.node.write("unrelated", "this process has lost nothing"))
        eventually("their waits", lambda: count_parked(self.node) == len(FILES))  # a successor serves them
        self.rewriter.do("[close(fd) for fd in fds]")
        return {name: (caller(f"calls[{name!r}].result()"), self.node.read(name))
                for name, caller in self.callers.items()}


def start_client(fleet):
    fleet.start(1, ["-o", "lock_lease=3"])
    (member,) = fleet.nodes
    member.wait_level()
    return member, fleet.client(fleet.volume("v", "rw"), [member], ["-o", f"timeout={10 * PATIENCE_S}"])


def take_lock(member, node):
    node.pause()
    with opened(member.path("v/lock")) as fd:
        wait_free(fd)
    node.resume()
    node.hear("lock lease ended")


@pytest.mark.parametrize("restarts", [0, 2])
def test_it_fails_although_the_lost_lock_is_closed(fleet, programs, restarts):
    member, node = start_client(fleet)
    waiting = Truncations(node, programs)
    take_lock(member, node)
    waiting.holder.do("close(fd)")
    for _ in range(restarts):
        assert try_restart(node.mount).returncode == 0
    assert waiting.finish() == ONLY_THE_STRANGERS


@pytest.mark.parametrize("name, result", [("lock.mdb", None), ("other", "EIO")])
def test_a_close_in_its_session_spares_only_shared_memory_whose_lock_is_kept(fleet, programs, name, result):
    """As after `nohup a & nohup b &`, if a command of `a` exits during the silence."""
    member, node = start_client(fleet)
    node.write(name, "old")
    program = programs(node.mount, f"import mmap, subprocess; data = open({name!r}, O_RDWR);"
                       "fcntl.lockf(data, fcntl.LOCK_SH, 1); m = mmap.mmap(data, 0)")
    script = "exec 9> lock; flock 9; echo; read go; exec 9>&-"
    program.do(f"a = subprocess.Popen(['sh', '-c', {script!r}], stdin=-1, stdout=-1); a.stdout.readline()")
    sibling = program("m.write(b'new') and a.pid")
    node.pause()
    program.do("a.stdin.close()")
    eventually("its close", lambda: waits_for_mount(sibling))
    program.start("m.flush()")
    eventually("the writeback", lambda: "State:\tD" in proc_text(f"/proc/{program.process.pid}/status")
               or program.waits())
    with opened(member.path("v/lock")) as fd:
        wait_free(fd)
    node.resume()
    assert (program.result(), member.read(f"v/{name}")) == (result, "old" if result else "new")
    node.hear("lock lease ended")


def test_it_fails_for_a_descendant_in_another_session_but_not_for_an_orphan(fleet, programs):
    member, node = start_client(fleet)
    holder = programs(node.mount, f"from subprocess import PIPE, Popen; children = []; {HOLD}")
    names = ["descendant", "orphan"]
    rewriter = programs(node.mount, f"fds = [open(name, O_WRONLY | O_CREAT | O_TRUNC) for name in {names}];"
                        " [write(fd, b'old') for fd in fds]")
    for name, setsid in zip(names, (["setsid"], ["setsid", "--fork"])):
        argv = [*setsid, "sh", "-c", f"read go; : > {name}"]
        holder.do(f"children.append(Popen({argv}, stdin=PIPE, stderr=PIPE, text=True))")
    holder.do("children[1].wait(); [child.stdin.close() for child in children]")
    eventually("their waits", lambda: count_parked(node) == len(names))
    take_lock(member, node)
    holder.do("close(fd)")
    until_done(lambda: node.write("unrelated", "this process has lost nothing"))
    rewriter.do("[close(fd) for fd in fds]")
    errors = holder("[child.stderr.read() for child in children]")
    assert "Input/output error" in errors[0] and errors[1] == ""
    assert [node.read(name) for name in names] == ["old", ""]


def test_an_unlock_that_is_handed_over_fails_only_its_own_session(fleet, programs):
    fleet.add_namespaces(3)
    _, node, other = fleet.nodes
    for each in fleet.nodes:
        each.own_options += ["-o", f"timeout={2 if each is node else 10 * PATIENCE_S}"]
    fleet.start_all(["-o", "lock_lease=3"])
    node.wait_level()
    waiting = Truncations(node, programs)
    fleet.cut(node)
    waiting.holder.do("close(fd)")
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    restart(node)
    fleet.mend(node)
    assert waiting.finish() == ONLY_THE_STRANGERS
