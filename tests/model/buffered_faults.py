# SPDX-License-Identifier: MIT
"""buffered_faults.py - the nodes of the phase `buffered`, and its faults.

Two nodes linger, and the third does not. The second takes delegations by the ordinary policy, and
the others at every change. Each has a network namespace, a clock and a disk in memory of its own.
"""
import contextlib
import os
import random
import signal
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from buffered_actors import outcome, put
from buffered_oracle import Harm
from cluster import DELEGATE, Node, run
from data import KIB, MIB, fill
from faults import WrongClock
from lingering import wait_keeper
from restarts import restart
from rig import NODES, Rig
from waiting import eventually

LINGERING, NOT_LINGERING, ANY = (0, 1), (2,), (0, 1, 2)
DISK_MIB = 512
LONG_S = 4.3  # the leader revokes after 4 s
DAYS_S = 3 * 24 * 3600


class BufferedRig(Rig):
    def add_nodes(self) -> None:
        self.cluster.add_namespaces(NODES)
        self.clocks = [WrongClock(node) for node in self.cluster.nodes]
        for number, node in enumerate(self.cluster.nodes):
            os.mkdir(node.data)
            run("mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", node.data)
            self.cleanups.callback(run, "umount", "--lazy", node.data)
            node.own_options = ["-o", "linger=1h,stop=linger"] * (number in LINGERING)
            node.environment |= {DELEGATE: "" if number == 1 else "1", "RAFTFS_SHRINK": "1"}


class Fault(NamedTuple):
    """A method of Nemesis, and how long it lasts. Its victim is a node that writes."""
    action: str
    until: str  # "soon"; "long": beyond the silence; "robbed": another node has the volume; "snapshot"
    victims: tuple[int, ...] = ANY  # to choose from

    def __str__(self) -> str:
        return f"{self.action} until {self.until}"


ROBBERY = Fault("partition", "robbed")
FAULTS = [
    Fault("kill", "soon", NOT_LINGERING), Fault("kill", "soon", LINGERING), Fault("kill", "robbed"),
    Fault("pause", "soon"), Fault("pause", "robbed"), Fault("partition", "soon"), ROBBERY,
    Fault("stop", "soon"), Fault("restart", "soon"), Fault("fill", "soon"), Fault("shift", "soon"),
    Fault("partition", "snapshot"), Fault("outage", "long")]


def resize(node: Node, left_bytes: int) -> bool:
    """False: the node has just taken more."""
    s = os.statvfs(node.data)
    size = (s.f_blocks - s.f_bfree) * s.f_frsize + left_bytes
    return not run("mount", "-o", f"remount,size={size}", node.data, check=False).returncode


class Nemesis:
    """Injects one fault. Each action is a context, in which the fault lasts."""

    def __init__(self, rig: BufferedRig, fault: Fault, victim: int, rng: random.Random) -> None:
        self.rig, self.fault, self.rng = rig, fault, rng
        self.cluster, self.nodes = rig.cluster, rig.cluster.nodes
        self.victim = self.nodes[victim]
        self.killed: set[int] = set()
        self.unmounted: set[int] = set()
        self.ends_quorum: tuple[float, float] | None = None

    def inject(self, announce: Callable[[str], None], rob: Callable[[], None]) -> Harm:
        """`rob` returns once another node has looked into the victim's volume."""
        began = time.monotonic()
        announce("fault")
        with getattr(self, self.fault.action)([self.victim]):
            announce("injected")
            if self.fault.until == "robbed":
                rob()
            elif self.fault.until == "snapshot":
                self._outrun()
            else:
                time.sleep(LONG_S if self.fault.until == "long" else self.rng.choice((0.05, 0.3, 1.2)))
        self.cluster.wait_whole()
        announce("healed")
        return Harm(began, time.monotonic(), self.killed, self.unmounted, self.fault.action == "fill",
                    self.ends_quorum)

    def _outrun(self) -> None:
        """Until the others' logs have lost the victim's next entry."""
        others = self.cluster.others(self.victim)
        put(others[0].path("busy"), "CREAT|TRUNC", b"x")
        needed = int(others[0].status()["applied_index"]) + 1

        def is_cut() -> bool:
            for _ in range(40):  # a log is cut by entries, and then by segments
                put(others[0].path("busy"), "CREAT", fill(0, 8 * KIB))
            return all(node.metric("first_index") > needed for node in others)
        eventually("the compaction of the logs", is_cut)

    @contextlib.contextmanager
    def _down(self, nodes: list[Node], end: Callable[[Node], None]) -> Iterator[None]:
        numbers = set(map(self.nodes.index, nodes))
        self.unmounted |= numbers - set(LINGERING)
        for node in nodes:
            end(node)
        yield
        for node in nodes:
            node.respawn()
        for node in nodes:
            node.hear("serves")
        for number in numbers - self.unmounted:
            self.nodes[number].hear("took over the lingering mount")
            wait_keeper(self.nodes[number], "own")

    def kill(self, nodes: list[Node]) -> contextlib.AbstractContextManager[None]:
        self.killed |= set(map(self.nodes.index, nodes))
        return self._down(nodes, Node.kill)

    def stop(self, nodes: list[Node]) -> contextlib.AbstractContextManager[None]:
        return self._down(nodes, Node.stop)

    @contextlib.contextmanager
    def restart(self, nodes: list[Node]) -> Iterator[None]:
        for node in nodes:
            restart(node)
        yield

    @contextlib.contextmanager
    def pause(self, nodes: list[Node]) -> Iterator[None]:
        for node in nodes:  # not Node.pause(): a thread that waits for a page stops only after the pause
            node.process.send_signal(signal.SIGSTOP)
        for node in nodes:
            eventually("a standstill", lambda: ("loop", "T") in node.threads())
        yield
        for node in nodes:
            node.resume()

    @contextlib.contextmanager
    def partition(self, nodes: list[Node]) -> Iterator[None]:
        for node in nodes:
            self.cluster.cut(node)
        yield
        for node in nodes:
            self.cluster.mend(node)

    @contextlib.contextmanager
    def outage(self, nodes: list[Node]) -> Iterator[None]:
        nodes = self.rng.choice((self.nodes, self.cluster.others(nodes[0])))
        with self.rng.choice((self.kill, self.pause, self.partition))(nodes):
            down = time.monotonic()
            yield
            self.ends_quorum = down, time.monotonic()

    @contextlib.contextmanager
    def fill(self, nodes: list[Node]) -> Iterator[None]:
        nodes = self.rng.choice((self.nodes, self.nodes, nodes))
        left_bytes = self.rng.choice((4 * KIB, MIB))
        for node in nodes:
            eventually("a smaller disk", lambda: resize(node, left_bytes))
        yield
        for node in nodes:
            run("mount", "-o", f"remount,size={DISK_MIB}m", node.data)
        for node in self.nodes:
            eventually("room", lambda: not outcome(put, node.path("room"), "CREAT|TRUNC", b"x"), pause_s=0.1)

    @contextlib.contextmanager
    def shift(self, nodes: list[Node]) -> Iterator[None]:
        """The clock stays wrong for the following rounds."""
        for node in nodes:
            self.rig.clocks[self.nodes.index(node)].set(self.rng.choice((-DAYS_S, -5, 5, DAYS_S)))
        yield
