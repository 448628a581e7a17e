# SPDX-License-Identifier: MIT
"""A queue passes from a release to this daemon and back: the ledger's spools are a released format."""
import os

import pytest

from buffering import LONG, is_applied
from cluster import DELEGATE, PATIENCE_S, RAFTFS, readable
from commands import ctl_ok
from lingering import LINGER, crash, resume, standalone_keeper, wait_keeper
from released import LEVELS, PREVIOUS, VERSIONS, released
from restarts import install, restart
from waiting import eventually

# A miss in the cache sends the queue, and a release stretches no deadline.
pytestmark = [pytest.mark.long, pytest.mark.common_paths, pytest.mark.real_deadlines]
OPTIONS = ["-o", f"{LONG},lock_lease={PATIENCE_S}"]

# Each round has a new one, since writes to a file that was open at a takeover are not buffered.
APPENDER = """
name = f'log{getpid()}'
log, lines = open(name, O_WRONLY | O_CREAT | O_APPEND), 0
def append(count):
    global lines
    for lines in range(lines + 1, lines + 1 + count):
        write(log, b'%d\\n' % lines)
def append_until_told():
    while not select.select([0], [], [], 0.001)[0]:
        append(1)
    sys.stdin.readline()
"""


@pytest.fixture
def pair(cluster):
    """Two voters of the release. The first lingers, with the release's keeper."""
    node, other = cluster.add(), cluster.add()
    node.program, other.program = f"{cluster.top}/raftfs", released(PREVIOUS)
    node.environment[DELEGATE] = "1"
    install(node.program, other.program)
    other.start(options=OPTIONS)
    with standalone_keeper(node, program=other.program):
        node.start(other.address, [*OPTIONS, "-o", f"{LINGER},stop=linger"])
        cluster.wait_whole()
        node.wait_level(LEVELS[PREVIOUS])
        ctl_ok(node, "volume", "create", "web", "--buffered")
        wait_keeper(node, "standalone")
        yield node, other


def queue_without_quorum(node, other, writer):
    """A release has no hook that keeps a queue, so this pauses the other voter. Returns a queued name."""
    names = []

    def is_queued():
        other.resume()
        names.append(os.urandom(4).hex())
        writer.do("append(200)")
        other.pause()
        writer.start(f"append(3) or mkdir('{names[-1]}')")
        is_buffered = readable(writer.process.stdout, 1)
        if not is_buffered:
            other.resume()
        assert writer.result() is None
        return is_buffered and not is_applied(node, f"web/{names[-1]}")
    eventually("buffered changes", is_queued)
    return names[-1]


def check_log(writer, other):
    assert writer("fsync(log)") is None
    assert other.read(f"web/{writer('name')}").split() == [str(i + 1) for i in range(writer("lines"))]


def check_version(node, daemon):
    assert node.status()["version"].startswith(VERSIONS[PREVIOUS]) == (daemon != RAFTFS)


def test_a_ledger_is_taken_over_with_a_queue_in_it(pair, program):
    node, other = pair
    for daemon in RAFTFS, released(PREVIOUS):
        writer = program(node, f"exec({APPENDER!r})")
        wait_keeper(node, "standalone")
        name = queue_without_quorum(node, other, writer)
        install(node.program, daemon)
        crash(node)
        other.resume()
        check_version(node, daemon)
        check_log(writer, other)
        assert os.path.isdir(other.path(f"web/{name}"))


def test_a_writer_goes_on_through_restarts_in_place_and_planned_stops(pair, program):
    def stop_and_start(node):
        wait_keeper(node, "standalone")
        node.stop()
        resume(node)

    node, other = pair
    for replace in restart, stop_and_start:
        for daemon in RAFTFS, released(PREVIOUS):
            install(node.program, daemon)
            writer = program(node, f"exec({APPENDER!r}); append(200)")
            assert writer("print(0, flush=True) or append_until_told()") == 0
            replace(node)
            assert writer("enough") is None
            check_version(node, daemon)
            check_log(writer, other)
