# SPDX-License-Identifier: MIT
"""Who gets EIO after buffered changes are lost, and what the mount shows then.

The hook `keep` holds batches back until a call waits for them, and `forfeit` loses them. A change
that is not predicted commits the earlier ones, so a test repeats its changes until all are queued.
"""
import errno
import fcntl
import glob
import os
import re
import signal
import time
from collections.abc import Callable

import pytest

from buffering import LONG, Start, buffer_one, control, is_applied, paused, stall
from cluster import LEVEL_HIGHEST, RAFTFS, STRETCH, Cluster, Node
from commands import ctl_json, ctl_ok
from inotify import Watcher
from lingering import (INTERPRETER, LINGER, Program, Programs, crash, drain_requests, resume, take_over,
                       wait_keeper, waits_for_mount)
from locking import is_free, opened, wait_free
from released import LEVELS, PREVIOUS, VERSIONS, released
from restarts import children, install, proc_text, restart
from waiting import eventually

SYNC = "fsync(open('.', O_RDONLY))"
DAEMONIZE = "fork() and _exit(0)"
MAP = "fd = open('file', O_RDWR); pages = mmap.mmap(fd, 0); closerange(3, 100)"


@pytest.fixture(autouse=True)
def delegate_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTFS_DELEGATE", "1")


def make_file(name: str, flags: str = "O_RDWR") -> str:
    return f"fd = open({name}, {flags} | O_CREAT); write(fd, b'old'); fsync(fd); close(fd)"


def prepare(node: Node, *flags: str, level: int = LEVEL_HIGHEST) -> None:
    node.wait_level(level)
    ctl_ok(node, "volume", "create", "web", "--buffered", *flags)
    os.mkdir(node.path("source"))
    for name in "web/file", "lock":
        with opened(node.path(name)) as fd:
            os.write(fd, b"old")
            os.fsync(fd)


def start(cluster: Cluster, options: str = LONG, *flags: str) -> Node:
    cluster.start(1, ["-o", options])
    prepare(cluster.nodes[0], *flags)
    return cluster.nodes[0]


def queue(node: Node, maker: Program, first: str = "mkdir(name)", then: str = "pass", setup: str = "pass",
          volume: str = "web") -> str:
    """Queues the directory `name`, which it returns, and the changes of `then`. Then it stalls."""
    def attempt() -> str:
        name = os.urandom(4).hex()
        control(node, "keep")
        maker.do(f"name = {name!r}; {setup}")
        drain_requests(node)
        control(node, "idle")  # the end of a closed file would otherwise come at any time
        maker.do(f"{first}; {then}")
        stall(node)
        return "" if is_applied(node, f"{volume}/{name}") else name
    return str(eventually("queued changes", attempt))


def pass_clock_tick() -> None:
    """A process that starts in the tick of a loss counts as older."""
    end = time.clock_gettime(time.CLOCK_BOOTTIME) + 2 / os.sysconf("SC_CLK_TCK")
    eventually("the next tick", lambda: time.clock_gettime(time.CLOCK_BOOTTIME) > end)


def forfeit(node: Node) -> None:
    """Returns once the victims are known, for which any change waits."""
    control(node, "forfeit")
    pass_clock_tick()
    os.utime(node.mount)


def lose(node: Node, maker: Program) -> None:
    queue(node, maker)
    forfeit(node)


def start_shell(node: Node, program: Start, lock: str) -> Program:
    """It holds that lock outside the volume, by way of flock(1)."""
    shell = program(node, f"import subprocess; fd = open('../{lock}', O_RDONLY | O_CREAT)")
    shell.do("flock = lambda how, **options: subprocess.Popen(['flock', how, str(fd)], pass_fds=[fd], "
             "cwd='/', stderr=subprocess.PIPE, **options)")
    assert shell("flock('--exclusive').wait()") == 0
    return shell


def waits_in_flock(pid: int) -> bool:
    return proc_text(f"/proc/{pid}/comm") == "flock\n" and waits_for_mount(pid)


def role(p: Program) -> str:
    """What three calls show, each made twice. A bystander is told by them."""
    p.do("new = urandom(4).hex(); mkdir(f'../{new}0'); mkdir(f'../{new}1')")
    calls = "mkdir(new + '{}')", "rmdir('../' + new + '{}')", SYNC
    results = [p(call.format(i)) for call in calls for i in range(2)]
    roles = {"victim": ["EIO"] * 6, "bystander": [None] * 4 + ["EIO", None], "none": [None] * 6}
    return next((name for name, expected in roles.items() if results == expected), str(results))


def test_readers_of_a_lost_change_are_told(cluster: Cluster, program: Start) -> None:
    """One is half way through the value at the loss, and gets the rest of that version."""
    node = start(cluster)
    maker, finished, halfway = program(node), program(node), program(node)
    queue(node, maker, then="fd = open('file', O_WRONLY); write(fd, b'new'); close(fd)")
    assert finished("cat('file')") == b"new"
    assert halfway("read(fd := open('file', O_RDONLY), 1)") == b"n"
    forfeit(node)
    assert halfway("read(fd, 9)") == b"ew"
    assert halfway("pread(fd, 9, 0)") == finished("cat('file')") == b"old"
    assert [role(p) for p in (maker, halfway, finished)] == ["victim", "victim", "bystander"]


def end(p: Program) -> None:
    p.process.kill()
    p.process.wait()


def waiting_threads(p: Program) -> int:
    return sum("request_wait" in proc_text(path) for path in glob.glob(f"/proc/{p.process.pid}/task/*/wchan"))


def wait_named(node: Node, *processes: int) -> None:
    def named(health: str) -> list[int]:
        return sorted(map(int, re.findall(r"\d+", health.partition("EIO: process")[2])))
    node.wait("the victims' IDs", lambda status: named(status["health"]) == sorted(processes))


def test_victims_and_bystanders(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    maker = program(node, "import threading")
    reader = program(node, "fd = open('file', O_RDONLY)")
    mapper = program(node, MAP)
    heir = program(node, f"fd = open('file', O_WRONLY); {DAEMONIZE}")
    bystander = program(node, "cat('file'); top = open('.', O_RDONLY); outside = open('../lock', O_RDWR)")
    queue(node, maker, "t = threading.Thread(target=mkdir, args=[name]); t.start(); t.join()")
    forfeit(node)
    victims = maker, reader, mapper, heir
    assert [role(p) for p in victims] == ["victim"] * 4
    assert [role(bystander), role(bystander), role(program(node))] == ["bystander", "none", "none"]
    calls = "open('file', O_WRONLY | O_TRUNC)", "open('new', O_WRONLY | O_CREAT)", "chmod('file', 0)"
    assert [maker(call) for call in (*calls, "unlink('../lock')", "rename('../lock', '../a')")] == ["EIO"] * 5
    assert maker("cat('file')") == b"old"

    node.hear("the volume with id=1 in .raft/volumes may be lost")
    assert node.metric("buffered_losses_total") == 1
    wait_named(node, *(p("getpid()") for p in victims))
    ctl_ok(node, "wait")
    heir.do(DAEMONIZE)
    assert [role(heir), heir("write(fd, b'x')"), heir("fsync(fd)")] == ["none", "EIO", "EIO"]
    for p in maker, reader, mapper:
        p.process.kill()
    node.wait("health", lambda status: status["health"] == "ok")


def test_the_next_fsync_reports_an_unheard_loss(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    maker = program(node)
    queue(node, maker)
    end(maker)
    forfeit(node)
    node.wait("the advice", lambda status: re.match(".*may be lost.*run sync", status["health"]))
    later = program(node, "fsync(open('..', O_RDONLY)); mkdir('a')")
    assert [later(SYNC), later(SYNC), role(program(node))] == ["EIO", None, "none"]
    assert node.status()["health"] == "ok"


def test_a_reused_id_is_no_victim(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    maker, parent = program(node), program(node, "import ctypes")
    lose(node, maker)
    assert maker(SYNC) == "EIO"
    end(maker)
    parent.do(f"wanted = ctypes.c_int({maker.process.pid}); words = ctypes.c_uint64 * 10")
    parent.do("args = words(0, 0, 0, 0, 17, 0, 0, 0, ctypes.addressof(wanted), 1)")
    parent.do("ctypes.PyDLL(None).syscall(435, args, ctypes.sizeof(args)) and _exit(0)")  # clone3(2)
    assert [parent("getpid()"), role(parent)] == [maker.process.pid, "none"]


def test_victims_lose_their_locks(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    hold = "fd = open({!r}, O_RDWR | O_CREAT); fcntl.{}(fd, fcntl.LOCK_EX)".format
    maker, inside = program(node, hold("../lock", "lockf")), program(node, hold("file", "flock"))
    bystander, shell = program(node, hold("../kept", "flock")), program(node, "import subprocess")
    shell.do("fd = open('../shared', O_RDWR | O_CREAT); reads = open('file', O_RDONLY)")
    shell.do("subprocess.run(['flock', str(fd)], pass_fds=[fd], check=True)")
    lose(node, maker)
    for name, lock in ("lock", fcntl.lockf), ("web/file", fcntl.flock), ("shared", fcntl.flock):
        with opened(node.path(name)) as fd:
            wait_free(fd, lock)
    with opened(node.path("kept")) as fd:
        assert not is_free(fd)
    unlock = "fcntl.{}(fd, fcntl.LOCK_UN)".format
    assert [maker(unlock("lockf")), inside(unlock("flock")), maker("mkdir('../a')")] == ["EIO"] * 3
    assert bystander(unlock("flock")) is None
    inside.do(f"close(fd); {hold('file', 'flock')}")
    assert inside(unlock("flock")) == "EIO"


def test_calls_that_wait_for_the_lost_changes_fail(cluster: Cluster, program: Start) -> None:
    """Each call runs in a thread of its own."""
    node = start(cluster)
    maker = program(node, "from concurrent.futures import ThreadPoolExecutor; pool = ThreadPoolExecutor(9)")
    bystander = program(node, "from concurrent.futures import *; pool = ThreadPoolExecutor(9)")
    maker.do("lock = open('../lock', O_RDWR); fcntl.flock(lock, fcntl.LOCK_EX); mkdir('../a')")
    maker.do("mkdir('../a/b')")
    bystander.do("mkdir('dir'); tops = [open(name, O_RDONLY) for name in ('.', 'dir')]; fsync(tops[0])")
    queue(node, maker)
    bystander.do("rmdir('../source'); calls = [pool.submit(fsync, top) for top in tops]")
    eventually("two waiting calls", lambda: control(node, "state") == 2)
    maker.do("calls = [pool.submit(rmdir, '../a/b'), pool.submit(fcntl.flock, lock, fcntl.LOCK_UN)]")
    eventually("two more", lambda: maker("sum(call.done() for call in calls)") + waiting_threads(maker) == 2)
    drain_requests(node)
    forfeit(node)
    for p in maker, bystander:
        assert p("[getattr(call.exception(), 'errno', 0) for call in calls]") == [errno.EIO] * 2
    assert os.path.isdir(node.path("a/b"))


@pytest.mark.parametrize("waits, is_subshell", [(False, False), (True, False), (False, True), (True, True)],
                         ids=["afterwards", "waiting", "subshell-afterwards", "subshell-waiting"])
def test_a_shell_learns_of_its_loss_from_an_unlock_elsewhere(cluster: Cluster, program: Start, waits: bool,
                                                             is_subshell: bool) -> None:
    node = start(cluster)
    shell, stranger = start_shell(node, program, "lock"), start_shell(node, program, "other")
    if is_subshell:
        shell.do("fork() and (wait(), _exit(0))")
    queue(node, shell)
    if not waits:
        forfeit(node)
    for p in shell, stranger:
        # In the subshell's session it would fail as one of its jobs, whoever has opened the file.
        p.do(f"helper = flock('--unlock', start_new_session={waits and is_subshell})")
        if waits:
            pid = p("helper.pid")
            eventually("a waiting unlock", lambda: waits_in_flock(pid))
    if waits:
        drain_requests(node)
        forfeit(node)
    assert [p("b'Input/output error' in helper.stderr.read(), helper.wait() != 0")
            for p in (shell, stranger)] == [(True, True), (False, False)]


def test_an_unlock_elsewhere_fails_while_the_victims_are_sought(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    maker = program(node, "lock = open('../lock', O_RDONLY); fcntl.flock(lock, fcntl.LOCK_EX)")
    queue(node, maker)
    maker.do("forfeit = lambda: getxattr('../.status', 'trusted.raftfs.forfeit')")
    assert maker("forfeit(); fcntl.flock(lock, fcntl.LOCK_UN)") == "EIO"


@pytest.mark.parametrize("options, flags", [(LONG, ["--cached"]), (LONG, []),
                                            (f"{LONG},consistency=local", [])],
                         ids=["cached", "plain", "local"])
def test_the_mount_shows_what_remains(cluster: Cluster, program: Start, options: str,
                                      flags: list[str]) -> None:
    node = start(cluster, options, *flags)
    maker = program(node)
    setup = "; ".join(["mkdir(name + '.d'); chdir(name + '.d')", *(make_file(repr(f)) for f in "abcd"),
                       "b = open('b', O_WRONLY | O_APPEND); chdir('..'); d = name + '.d/'"])
    changes = ("unlink(d + 'a'); write(b, b'er'); rename(d + 'c', d + 'e'); chmod(d + 'd', 0o600); "
               "new = open(d + 'new', O_RDWR | O_CREAT); write(new, b'new'); "
               "[stat(d + f) for f in ('b', 'd', 'e', 'new')]")
    name = queue(node, maker, then=changes, setup=setup)
    forfeit(node)
    look = "[(f, (s := stat(d + f)).st_size, s.st_mode, s.st_nlink) for f in sorted(listdir(d))]"
    mode = os.stat(node.path(f".raft/local/web/{name}.d/a")).st_mode
    eventually("the old files", lambda: maker(look), lambda seen: seen == [(f, 3, mode, 1) for f in "abcd"])
    eventually("no lost name", lambda: not maker("any(map(path.exists, [name, d + 'e', d + 'new']))"))
    assert [maker(call) for call in ("write(b, b'x')", "write(new, b'x')", "fsync(new)")] == ["EIO"] * 3
    assert maker("pread(new, 3, 0)") == "ESTALE"
    later = program(node, f"chdir('{name}.d'); mkdir('../{name}'); unlink('a'); {make_file(repr('new'))}")
    later.do("write(open('b', O_WRONLY | O_APPEND), b'!')")
    assert later("cat('b'), cat('new')") == (b"old!", b"old")


@pytest.mark.common_paths  # the rare ones predict no rmdir of a committed directory
def test_a_directory_whose_removal_is_lost_works_again(cluster: Cluster, program: Start) -> None:
    """The maker keeps the kernel's inode of it, which is dead."""
    node = start(cluster)
    name = queue(node, program(node), setup=f"mkdir(name + '.d'); open(name + '.d', O_RDONLY); {SYNC}",
                 then="rmdir(name + '.d')")
    forfeit(node)
    assert program(node, f"chdir('{name}.d')")("mkdir('new'), listdir()") == (None, ["new"])


def test_changes_without_a_caller_do_not_land(cluster: Cluster, program: Start) -> None:
    """The page is written back through the newest mapping's handle."""
    node = start(cluster)
    maker = program(node)
    mapper = program(node, f"{MAP}; pages[0]")
    name = queue(node, maker, then="fd = open(name + '/deferred', O_WRONLY | O_CREAT)")
    forfeit(node)
    later = program(node, f"{MAP}; pages[:1] = b'o'")
    mapper.do("pages[:3] = b'new'")
    assert mapper("pages.flush()") == "EIO"
    later("pages.flush()")
    maker("close(fd)")
    assert node.read(".raft/local/web/file") == "old"
    assert not os.path.exists(node.path(f"web/{name}"))


def test_a_deferred_truncation_and_a_rewrite_end_with_the_loss(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    maker, emptier = program(node), program(node)
    names: list[str] = []

    def attempt() -> bool:
        names.append(queue(node, maker, setup=make_file("name + '.key'", "O_WRONLY | O_TRUNC"),
                           then="fd = open(name + '.new', O_WRONLY | O_CREAT | O_EXCL); write(fd, b'half')"))
        control(node, "keep")
        emptier.do(f"fd = open('{names[-1]}.key', O_WRONLY | O_TRUNC)")
        stall(node)
        return not is_applied(node, f"web/{names[-1]}")
    eventually("a deferred truncation behind a queue", attempt)
    forfeit(node)
    assert [p("write(fd, b'x')") for p in (maker, emptier)] == ["EIO"] * 2
    for p in maker, emptier:
        p("close(fd)")
    assert node.read(f"web/{names[-1]}.key") == "old"
    later = program(node, f"fd = open('{names[-1]}.new', O_WRONLY | O_CREAT | O_EXCL); write(fd, b'whole')")
    later.do("close(fd)")
    assert node.read(f"web/{names[-1]}.new") == "whole"


def test_watchers_are_told(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    with Watcher(node.path("web")) as watcher:
        queue(node, program(node))
        while watcher.take():
            continue
        forfeit(node)
        eventually("an event", watcher.take)


def test_each_volume_and_each_loss_counts(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    ctl_ok(node, "volume", "create", "db", "--buffered")
    first, bystander = program(node), program(node)
    lose(node, first)
    assert role(bystander) == "bystander"
    commit = "write(open('../.raft/txn', O_WRONLY), b'{}\\ncommit\\n') > 0".format
    steps = "put web/key x", "delete source", "put db/key x", "put key x", "if web exists"
    assert [first(commit(step)) for step in steps] == ["EIO", "EIO", True, True, True]
    assert bystander(commit("put web/key x")) is True
    first.do(f"chdir('../db'); mkdir('a'); {SYNC}; chdir('../web')")

    second, in_db = program(node), program(node, "chdir('../db')")

    def queue_both() -> bool:
        name = queue(node, second)
        queue(node, in_db, volume="db")
        return not is_applied(node, f"web/{name}")
    eventually("two queues", queue_both)
    forfeit(node)
    assert node.metric("buffered_losses_total") == 3
    assert [role(p) for p in (first, second, in_db, bystander)] == ["victim"] * 3 + ["bystander"]
    bystander.do("chdir('../db')")
    assert role(bystander) == "bystander"
    second.do("mkdir('../db/b')")


def stop_and_resume(node: Node) -> None:
    node.stop()
    resume(node)


@pytest.mark.long
def test_later_daemons_remember(cluster: Cluster, program: Start) -> None:
    node = start(cluster, f"{LONG},{LINGER},stop=linger")
    events = restart, crash, crash, stop_and_resume
    maker, heir, told = program(node), program(node, "fd = open('file', O_WRONLY)"), program(node)
    bystanders = [program(node) for _ in events]
    lose(node, maker)
    heir.do(DAEMONIZE)
    assert role(told) == "bystander"
    for event, bystander in zip(events, bystanders):
        wait_keeper(node, "own")
        event(node)
        assert [role(p) for p in (maker, bystander, told, heir)] == ["victim", "bystander", "none", "none"]
        assert heir("write(fd, b'x')") == "EIO"
        wait_named(node, maker.process.pid)
    end(maker)
    node.wait("health", lambda status: status["health"] == "ok")


def test_an_fsync_of_status_tells_only_of_losses_since_its_open(cluster: Cluster, program: Start) -> None:
    """raftfsctl lock relies on that, also if the daemon is restarted during its command."""
    node, opening = start(cluster), "fd = open('../.status', O_RDONLY)"
    earlier = program(node, opening)
    lose(node, program(node))
    later = program(node, opening)
    assert [earlier("fsync(fd)"), later("fsync(fd)")] == ["EIO", None]
    restart(node)
    assert [earlier("fsync(fd)"), later("fsync(fd)")] == ["EIO", None]


@pytest.mark.long
def test_a_daemon_that_may_not_read_descriptors_goes_by_the_opener(cluster: Cluster, program: Start) -> None:
    node = cluster.add()
    node.start_argv = ["setpriv", "--bounding-set", "-sys_ptrace", *node.argv(), "-o", LONG]
    node.restart()
    prepare(node)
    reader, bystander = program(node, "fd = open('file', O_RDONLY)"), program(node, "cat('file')")
    lose(node, program(node))
    assert [role(reader), role(bystander)] == ["victim", "bystander"]


@pytest.mark.long
def test_callers_in_another_pid_namespace(cluster: Cluster) -> None:
    node, programs = cluster.add(), Programs()
    node.start_argv = ["unshare", "--pid", "--fork", "--kill-child", *node.argv(), "-o", LONG]
    node.restart()
    (daemon,) = children(node.process.pid)
    try:
        prepare(node)
        control(node, "keep")
        unseen = programs(node.path("web"), "fd = open('file', O_RDWR); fcntl.flock(fd, fcntl.LOCK_EX)")
        for i in range(10):
            unseen.do(f"mkdir('{i}')")
            assert is_applied(node, f"web/{i}")

        def queues() -> bool:
            name = os.urandom(4).hex()
            control(node, "keep")
            assert node.shell(f"nsenter --pid --target {daemon} mkdir web/{name}").returncode == 0
            stall(node)
            return not is_applied(node, f"web/{name}")
        eventually("a change by a process that the daemon sees", queues)
        control(node, "forfeit")
        node.hear("process 0 is fenced")
        eventually("the end of its lock",
                   lambda: [row["state"] for row in ctl_json(node.mount, "locks")] == ["lost"])
        calls = "write(fd, b'x')", "fcntl.flock(fd, fcntl.LOCK_UN)", "mkdir('../outside')"
        assert [unseen(call) for call in calls] == ["EIO"] * 3
        unseen.do("close(fd)")
        node.hear("process 0 is no longer fenced")
        assert [role(unseen), role(unseen)] == ["bystander", "none"]
    finally:
        programs.close([])
        os.kill(daemon, signal.SIGTERM)
        assert node.reap() == 0


def start_standbys(cluster: Cluster, count: int, *options: str) -> list[Node]:
    """The only voter comes first."""
    leader = start(cluster, f"{LONG},voters=1")
    for _ in range(count):
        cluster.add().start(leader.address, ["-o", ",".join([LONG, "voters=1", *options])])
        eventually("the volume", lambda: is_applied(cluster.nodes[-1], "lock"))
    return list(cluster.nodes)


@pytest.mark.long
def test_a_stalled_holder_reports_its_loss(cluster: Cluster, program: Start,
                                           monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "2")
    there, here = start_standbys(cluster, 1)
    maker, bystander = program(here), program(here)
    looker = program(there, r"write(open('/proc/self/comm', O_WRONLY), b'a %s\n')")
    name = queue(here, maker)
    here.pause()
    assert looker(f"stat({name!r})") == "ENOENT"
    there.hear(f"its writer, {here.name}, is silent, and {there.name} has recalled it")
    there.hear(rf"for the request getattr of process {looker.process.pid} (a\040%s\012)")
    here.resume()
    here.hear(f"this node was silent while {there.name} wanted the volume")
    control(here, "keep")
    assert [maker(SYNC), role(maker), role(bystander)] == ["EIO", "victim", "bystander"]
    wait_named(here, maker.process.pid)
    assert role(program(there)) == "none"


@pytest.mark.long
def test_a_loss_after_a_crash_knows_its_makers(cluster: Cluster, program: Start,
                                               monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "2")
    there, here = start_standbys(cluster, 1, LINGER)
    maker, reader, bystander = program(here), program(here, "fd = open('file', O_RDONLY)"), program(here)
    wait_keeper(here, "own")
    name = queue(here, maker)
    here.kill()
    assert not os.path.exists(there.path(f"web/{name}"))
    take_over(here)
    here.hear("may be lost")
    assert [role(p) for p in (maker, reader, bystander)] == ["victim", "victim", "bystander"]


@pytest.mark.long
@pytest.mark.parametrize("lock", ["flock", "lockf"])
@pytest.mark.parametrize("is_lost", [False, True], ids=["lands", "lost"])
def test_an_unlock_after_a_crash_waits_for_the_queue(cluster: Cluster, program: Start, is_lost: bool,
                                                     lock: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lock has ended with the daemon, but its holder cannot know that."""
    monkeypatch.setenv(STRETCH, "2")
    there, here = start_standbys(cluster, 1, LINGER)
    maker = program(here, f"fd = open('file', O_RDWR); fcntl.{lock}(fd, fcntl.LOCK_EX)")
    wait_keeper(here, "own")
    name = queue(here, maker)
    here.kill()
    if is_lost:
        assert not os.path.exists(there.path(f"web/{name}"))
    maker.block(f"fcntl.{lock}(fd, fcntl.LOCK_UN)")
    with paused(there):
        take_over(here)
        drain_requests(here)
        assert maker.waits()
    assert maker.result() == ("EIO" if is_lost else None)
    assert is_applied(here, f"web/{name}") != is_lost


@pytest.mark.long
@pytest.mark.parametrize("is_lost, then", [(False, None), (True, None), (True, restart), (True, crash)],
                         ids=["lands", "lost", "lost-restart", "lost-crash"])
def test_an_unlock_elsewhere_after_a_crash_tells_of_a_childs_loss(cluster: Cluster, program: Start,
                                                                  is_lost: bool, then: Callable | None,
                                                                  monkeypatch: pytest.MonkeyPatch) -> None:
    """The process that wrote has exited, as cp(1) in a script. An older loss makes no difference."""
    monkeypatch.setenv(STRETCH, "2")
    there, here = start_standbys(cluster, 1, LINGER)
    victim = program(here)
    lose(here, victim)
    assert victim(SYNC) == "EIO"
    shell, maker = start_shell(here, program, "lock"), program(here)
    wait_keeper(here, "own")
    name = queue(here, maker)
    maker.process.kill()
    maker.process.wait()
    here.kill()
    if is_lost:
        assert not os.path.exists(there.path(f"web/{name}"))
    take_over(here)
    if then:
        assert program(here)(SYNC) == "EIO"
        wait_keeper(here, "own")
        then(here)
    assert shell("flock('--unlock').wait() != 0") == is_lost
    assert os.path.exists(there.path(f"web/{name}")) != is_lost


@pytest.mark.long
def test_an_earlier_loss_fails_no_fsync_of_an_inherited_file(cluster: Cluster, program: Start,
                                                             monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "2")
    there, here = start_standbys(cluster, 1, LINGER)
    victim = program(here)
    lose(here, victim)
    assert victim(SYNC) == "EIO"
    maker = program(here)
    wait_keeper(here, "own")
    name = queue(here, maker, then="fd = open(name + '/new', O_RDWR | O_CREAT | O_APPEND); write(fd, b'new')")
    here.kill()
    maker.block("fsync(fd)")
    with paused(there):
        take_over(here)
        drain_requests(here)
    assert maker.result() is None
    assert there.read(f"web/{name}/new") == "new"


@pytest.mark.long
@pytest.mark.parametrize("call", ["cat('file')", "pread(fd, 100, 0)"], ids=["open", "read"])
def test_a_reader_gets_the_value_that_a_crashed_writer_has_finished(
        cluster: Cluster, program: Start, call: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The reader outwaits one delegation, and the rest of the value is in the queue of the next."""
    monkeypatch.setenv(STRETCH, "1000")
    there, here = start_standbys(cluster, 1, LINGER)
    writer, reader = program(here), program(there, "fd = open('file', O_RDONLY)")
    wait_keeper(here, "own")

    def delegate() -> str:
        """Not queue(), which ends rewrites."""
        name = os.urandom(4).hex()
        control(here, "keep")
        writer.do(f"mkdir({name!r})")
        stall(here)
        return "" if is_applied(here, f"web/{name}") else name

    def queue_the_rest() -> bool:
        """A waiting reader recalls every 250 ms, so a write to a stalled queue might never return."""
        writer.do("fd = open('file', O_WRONLY | O_TRUNC); write(fd, b'first,')")
        name = eventually("a delegation", delegate)
        reader.put_in_flight(there, call)
        control(here, "keep")
        eventually("the recall", lambda: is_applied(there, f"web/{name}"))
        buffer_one(here, writer, f"{name}-")
        writer.do("write(fd, b'second'); close(fd)")
        stall(here)
        if here.read(".raft/local/web/file") == "first,":
            return True
        control(here, "keep")
        assert reader.result() == b"first,second"
        return False
    eventually("half a value in the queue", queue_the_rest)
    assert reader.waits()
    crash(here)
    assert reader.result() == b"first,second"


@pytest.mark.long
def test_the_removal_of_a_member_recalls_only_its_delegations(cluster: Cluster, program: Start) -> None:
    leader, holder, other = start_standbys(cluster, 2)
    maker = program(holder)
    name = queue(holder, maker)
    holder.pause()
    os.unlink(leader.path(f".raft/members/{other.name}"))
    holder.resume()
    assert other.reap() == 1
    control(holder, "keep")
    os.unlink(leader.path(f".raft/members/{holder.name}"))
    assert holder.reap() == 1
    assert is_applied(leader, f"web/{name}")


@pytest.mark.long
@pytest.mark.real_deadlines
def test_the_leader_waits_for_a_silent_writer_as_long_as_its_callers_do(cluster: Cluster,
                                                                        program: Start) -> None:
    there = start(cluster, f"{LONG},voters=1,lock_lease=300")
    here = cluster.add()
    here.environment[STRETCH] = "2"  # for the hooks
    here.start(there.address, ["-o", f"{LONG},voters=1"])
    eventually("the volume", lambda: is_applied(here, "lock"))
    maker, looker = program(here), program(there)
    name = queue(here, maker)
    with paused(here):
        looker.put_in_flight(there, f"stat({name!r}).st_nlink > 0")
        time.sleep(5)  # beyond the least silence
        assert looker.waits()
    control(here, "keep")
    assert [looker.result(), maker(SYNC)] == [True, None]


# ---- Jobs ----

def start_script(node: Node, program: Start) -> Program:
    """Its run() returns the exit status of a command, as in a shell."""
    return program(node, "import subprocess; run = lambda command: subprocess.call(command, shell=True, "
                         "stderr=subprocess.DEVNULL)")


def queue_by_command(node: Node, script: Program) -> str:
    return queue(node, script, "assert run('mkdir ' + name) == 0")


def succeeds(script: Program, *commands: str) -> list[bool]:
    return [script(f"run({command!r})") == 0 for command in commands]


def test_a_loss_fails_its_job_and_no_other_session(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    script, stranger = start_script(node, program), start_script(node, program)
    queue_by_command(node, script)
    forfeit(node)
    node.wait("the job", lambda status: f"jobs of session {script.process.pid} " in status["health"])
    assert succeeds(stranger, "mkdir other", "echo x > new", "rm new", "rmdir ../source") == [True] * 4
    refused = ["mkdir a", "echo x > b", "sh -c 'sh -c \"touch file; exit\"; exit'", "rm ../lock",
               "unshare --pid --fork mv file c", "timeout 100 mkdir d",
               "exec 9< file; flock 9 && flock --unlock 9",
               "echo 'put web/e x\ncommit' > ../.raft/txn"]
    assert succeeds(script, *refused) == [False] * len(refused)
    assert succeeds(script, "cat file > ../copy", "setsid --wait mkdir own") == [True] * 2
    assert f"jobs of session {script.process.pid} " in node.status()["health"]
    wait_named(node, script.process.pid)
    assert succeeds(script, "sync .", "sync .", "mkdir a", "rm ../lock") == [False, True, True, True]
    node.wait("health", lambda status: status["health"] == "ok")


def test_each_job_of_a_session_is_told_separately(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    script = start_script(node, program)
    script.do("other = subprocess.Popen('read go; mkdir stamp; exit', shell=True, stdin=subprocess.PIPE)")
    queue_by_command(node, script)
    forfeit(node)
    script.do("orphan = subprocess.Popen('exec 3<&0; (read go <&3; mkdir late; echo $?) &', shell=True, "
              "stdin=subprocess.PIPE, stdout=subprocess.PIPE); orphan.wait()")
    assert script("orphan.communicate()[0]") == b"1\n"
    assert succeeds(script, "sync .", "mkdir a") == [False, True]
    assert script("other.communicate(), other.returncode")[1] == 1


def test_a_maker_that_has_got_the_error_still_fails_its_script(cluster: Cluster, program: Start) -> None:
    """It may have ignored the error, as curl does that of utimes(2)."""
    node = start(cluster)
    script = start_script(node, program)
    script.do("maker = subprocess.Popen([sys.executable, '-I', '-S', '-c', "
              f"{INTERPRETER!r}, '/'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)")
    script.do("ask = lambda line: (print(line, file=maker.stdin, flush=True), "
              "eval(maker.stdout.readline()))[1]")
    queue(node, script, "assert ask(f'mkdir({name!r})') is None")
    forfeit(node)
    assert script("ask('mkdir(\"a\")'), ask('system(\"mkdir b\") == 0')") == ("EIO", False)
    assert succeeds(script, "rm ../lock", "sync .", "rm ../lock") == [False, False, True]


@pytest.mark.long
@pytest.mark.common_paths  # after a miss in the cache, any file counts as older than the loss
def test_a_job_that_never_calls_fsync_recovers(cluster: Cluster, program: Start,
                                               monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "2")
    node = start(cluster)
    supervisor = start_script(node, program)
    queue_by_command(node, supervisor)
    forfeit(node)
    assert succeeds(supervisor, "mkdir a") == [False]
    heartbeat = "new=$(mktemp ../new.XXXXXX) && mv $new ../lock"
    eventually("the end of its errors", lambda: succeeds(supervisor, heartbeat) == [True], pause_s=0.5)
    assert node.status()["health"] == "ok"
    assert succeeds(supervisor, "mkdir a", "sync .", "sync .") == [True, False, True]


def test_a_removal_elsewhere_waits_for_its_session(cluster: Cluster, program: Start) -> None:
    """`cp x VOLUME && rm x` keeps one copy."""
    node = start(cluster)
    script, stranger = start_script(node, program), start_script(node, program)
    name = queue_by_command(node, script)
    assert succeeds(stranger, "rmdir ../source") == [True]
    control(node, "keep")
    assert succeeds(script, "rm ../lock") == [True]
    assert is_applied(node, f"web/{name}")


@pytest.mark.common_paths
def test_only_a_rename_that_replaces_a_file_waits_for_its_session(cluster: Cluster, program: Start) -> None:
    """mv(1) would first try RENAME_NOREPLACE. After a miss in the cache, any rename waits."""
    node = start(cluster)
    script = start_script(node, program)
    script.do("rename_in_child = lambda *names: subprocess.call("
              "[sys.executable, '-ISc', 'import os, sys; os.rename(*sys.argv[1:])', *names])")

    def overtake() -> str:
        name = queue_by_command(node, script)
        control(node, "keep")
        assert script("rename_in_child('../lock', '../moved'), run('mv ../moved ../lock')") == (0, 0)
        return "" if is_applied(node, f"web/{name}") else name
    node.write("old", "x")
    name = eventually("renames that do not wait", overtake)
    assert script("rename_in_child('../lock', '../old')") == 0
    assert is_applied(node, f"web/{name}")


def test_a_rename_elsewhere_waits_for_its_process(cluster: Cluster, program: Start) -> None:
    """Also if it replaces nothing, and another thread calls it."""
    node = start(cluster)
    maker = program(node, "from concurrent.futures import ThreadPoolExecutor; pool = ThreadPoolExecutor(1)")
    maker.do("import ctypes; renameat2 = ctypes.CDLL(None).renameat2; top = open('..', O_PATH)")
    name = queue(node, maker)
    control(node, "keep")
    assert maker("pool.submit(renameat2, top, b'lock', top, b'moved', 1).result()") == 0  # RENAME_NOREPLACE
    assert is_applied(node, f"web/{name}")


def test_a_removal_elsewhere_overtakes_its_sessions_removals(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    script = start_script(node, program)

    def queue_removal() -> str:
        name = os.urandom(4).hex()
        control(node, "keep")
        script.do(f"mkdir({name!r}); {SYNC}; assert run('rmdir {name}') == 0")
        stall(node)
        return name if is_applied(node, f"web/{name}") else ""
    name = eventually("a queued removal", queue_removal)
    assert succeeds(script, "rm ../lock") == [True]
    assert is_applied(node, f"web/{name}")
    control(node, "keep")


def test_health_forgets_a_job_that_has_exited(cluster: Cluster, program: Start) -> None:
    node = start(cluster)
    script = start_script(node, program)
    queue_by_command(node, script)
    forfeit(node)
    assert succeeds(script, "mkdir a") == [False]
    end(script)
    node.wait("health", lambda status: status["health"] == "ok")


@pytest.mark.long
def test_later_daemons_remember_jobs(cluster: Cluster, program: Start) -> None:
    node = start(cluster, f"{LONG},{LINGER},stop=linger")
    script = start_script(node, program)
    queue_by_command(node, script)
    forfeit(node)
    for command in "mkdir a", "sync .":
        assert succeeds(script, command) == [False]
        for event in restart, crash, stop_and_resume:
            wait_keeper(node, "own")
            event(node)
            assert succeeds(script, f"mkdir {event.__name__}") == [command == "sync ."]


@pytest.mark.long
@pytest.mark.common_paths
def test_a_loss_after_a_crash_fails_its_job_and_revives_its_directory(
        cluster: Cluster, program: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    """The script keeps the kernel's inode of the directory, which is dead."""
    monkeypatch.setenv(STRETCH, "2")
    there, here = start_standbys(cluster, 1, LINGER)
    script = start_script(here, program)
    wait_keeper(here, "own")
    name = queue(here, script, "assert run(f'mkdir {name} && rmdir {name}.d') == 0",
                 setup=f"mkdir(name + '.d'); open(name + '.d', O_PATH); {SYNC}")
    here.kill()
    assert os.path.exists(there.path(f"web/{name}.d"))
    take_over(here)
    here.hear("may be lost")
    assert succeeds(script, "mkdir stamp") == [False]
    for event in None, restart, crash:
        if event:
            wait_keeper(here, "own")
            event(here)
        assert program(here, f"chdir('{name}.d')")(f"mkdir(urandom(4).hex()), {SYNC}") == (None, None)


@pytest.mark.long
@pytest.mark.common_paths
def test_a_release_takes_the_record_of_jobs_and_returns_it(cluster: Cluster, program: Start) -> None:
    """The record has a victim, a session, a job and a directory."""
    node = cluster.add()
    node.program = f"{cluster.top}/raftfs"
    install(node.program, RAFTFS)
    node.start(options=["-o", f"{LONG},{LINGER},stop=linger,max_level={LEVELS[PREVIOUS]}"])
    prepare(node, level=LEVELS[PREVIOUS])
    script, victim = start_script(node, program), program(node)
    victim.do("fd = open('file', O_RDWR)")
    name = queue(node, script, "assert run(f'mkdir {name}') == 0; rmdir(name + '.d')",
                 setup=f"mkdir(name + '.d'); open(name + '.d', O_PATH); {SYNC}")
    other = start_script(node, program)
    forfeit(node)
    queue_by_command(node, other)
    forfeit(node)
    assert succeeds(other, "mkdir a") == [False]
    for event in restart, crash, stop_and_resume:
        for daemon in released(PREVIOUS), RAFTFS:
            wait_keeper(node, "own")
            install(node.program, daemon)
            event(node)
            assert node.status()["version"].startswith(VERSIONS[PREVIOUS]) == (daemon != RAFTFS)
            assert victim("mkdir('a')") == "EIO"
            assert program(node)(f"mkdir(urandom(4).hex()), {SYNC}") == (None, None)
        assert succeeds(other, "mkdir a") == [False]
        assert program(node, f"chdir('{name}.d')")("mkdir(urandom(4).hex())") is None
        assert program(node)(SYNC) is None
    assert succeeds(other, "sync .", "mkdir a") == [False, True]
