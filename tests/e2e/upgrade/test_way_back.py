# SPDX-License-Identifier: MIT
"""From the previous release to this one and back, under a lock holder and a writer in a buffered volume."""
import pathlib

import pytest

from buffering import buffer_one
from cluster import LEVEL_HIGHEST, RAFTFS
from commands import ctl
from lingering import LINGER, Programs, resume
from locking import is_free, opened
from released import LEVELS, PREVIOUS, VERSIONS, released
from rereads import CALM, Unit
from restarts import install, restart
from waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.common_paths]  # a miss in the cache sends the queue

FREE = f"{CALM} -o {LINGER},stop=linger"
HOLDING = f"{FREE},max_level={LEVELS[PREVIOUS]}"

APPEND = """
count = 0
while not path.exists(stop):
    write(fd, b'%d\\n' % count)
    count += 1
    select.select([], [], [], 0.002)
"""


def in_place(unit, options):
    """Both releases know the option, so it can be changed in a step of its own."""
    restart(unit.node)
    unit.reread(options)


def with_reread(unit, options):
    unit.reread(options)


def by_planned_stop(unit, options):
    node = unit.node
    node.stop()
    node.start_argv = node.argv(options=options.split())
    resume(node)


@pytest.mark.parametrize("replace", [in_place, with_reread, by_planned_stop])
def test_programs_notice_neither_the_upgrade_nor_the_way_back(cluster, top, replace):
    """Once the other node is upgraded too, only the option keeps the level from rising."""
    other, node = cluster.add(), cluster.add()
    for member in cluster.nodes:
        member.program = f"{member.data}.installed"
        install(member.program, released(PREVIOUS))
    other.start(options=CALM.split())
    at_release = HOLDING if replace is in_place else FREE
    unit = Unit(node, f"-nonvoter {at_release}", other.address)
    ctl(other, "volume", "create", "web", "--buffered")
    programs = Programs()

    def change_to(program, options, level):
        buffer_one(node, holder, f"round{len(rounds)}.")
        install(node.program, program)
        replace(unit, f"-nonvoter {options}")
        status = node.wait_level(level)
        assert status["version"].startswith(VERSIONS[PREVIOUS]) == (program != RAFTFS)
        rounds.append(holder("write(fd, b'x')"))
        size = holder("path.getsize('log')")
        eventually("further lines", lambda: holder("path.getsize('log')") > size)
        with opened(other.path("web/lock")) as fd:
            assert not is_free(fd)

    try:
        holder = programs(node.path("web"), "fd = open('lock', O_WRONLY | O_CREAT | O_APPEND); "
                                            "fcntl.flock(fd, fcntl.LOCK_EX)")
        writer = programs(node.path("web"), "fd = open('log', O_WRONLY | O_CREAT | O_APPEND)")
        stop = pathlib.Path(top, "stop")
        writer.do(f"stop = {str(stop)!r}")
        writer.start(f"exec({APPEND!r})")
        rounds = []
        change_to(RAFTFS, HOLDING, LEVELS[PREVIOUS])
        install(other.program, RAFTFS)
        restart(other)
        other.wait("the hold", lambda s: s.get("level_held_by") == f"{node.name}=max_level")
        change_to(released(PREVIOUS), at_release, LEVELS[PREVIOUS])
        change_to(RAFTFS, FREE, LEVEL_HIGHEST)
        stop.touch()
        assert writer.result() is None
        count = writer("fsync(fd) or count")
        assert other.read("web/log").split() == [str(n) for n in range(count)]
        assert rounds == [1] * 3 and other.read("web/lock") == "xxx"
        ctl(other, "verify", "--deep")
    finally:
        programs.close(cluster.nodes)
