# SPDX-License-Identifier: MIT
"""trial.py - one point of the sweep: a cluster, the files that it must hold, and the checks.

The victim is node1. A trial has these steps:

  1. The scenario's action runs, and the fault strikes. The action may fail.
  2. While the fault lasts, the victim serves the right data, or gives an error and says why in
     `health:`, or has exited with a message. The other two nodes accept writes.
  3. The fault ends, and a victim that has exited is started again, as the manual says. Nothing else
     is done for it. The action must now succeed, and every node hold the right data, pass a scrub
     and be healthy. An I/O error must not have been taken for corruption. The victim's history may
     have gaps, but nothing wrong.
  4. Another node is killed, so the victim's vote and log are needed.
  5. The victim is killed too, and must find everything on its disk.
"""
import contextlib
import errno
import os
import pathlib
import random
import re
import signal
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

from cluster import PATIENCE_S, Cluster, Node, Timeout
from commands import CTL
from injector import LASTING, PLAIN_SMALL, SMALL, Injector, Point
from soak_worker import OUTAGE, root_of

OPTIONS = "timeout=1,snapshot=0,scrub=off"
REFUSALS = OUTAGE | {errno.EIO, errno.EUCLEAN, errno.ENOSPC, errno.ESTALE}
VOLUME, EDITED = "volume", "edited"
ALARM = re.compile("(?<!no )corrupt(?! or unreadable)|quarantined|rolled back")
GRACE_S = 1.2  # how long an action may go on under a lasting fault
VERIFY_S = PATIENCE_S // 4  # under a lasting fault it waits in vain

Files = dict[str, set[bytes | None]]  # the values that each may have; None: it is absent


class Contents(NamedTuple):
    """What prepared data directories hold."""
    files: Files
    listings: dict[str, str]  # the text of special files
    past: dict[int, bytes]  # the values of EDITED in the victim's history, by log index


class Interrupted(Exception):
    """The fault keeps an action from completing."""


def value(seed: str, size: int) -> bytes:
    return random.Random(seed).randbytes(size)


class Trial:
    more_effects: list[str] = []  # than those of each kind of call

    def __init__(self, top: str, point: Point, contents: Contents) -> None:
        self.point = point
        self.files = {name: set(values) for name, values in contents.files.items()}
        self.listings, self.past = contents.listings, contents.past
        self.cluster = Cluster(top)
        self.nodes: list[Node] = []
        self.injectors: list[Injector] = []
        self.victim, *self.others = self.add_nodes()
        for node in self.nodes:  # sanitizers are costly, and the others take no error paths
            node.program = SMALL if node is self.victim else PLAIN_SMALL
        self.injector = self.injectors[self.nodes.index(self.victim)]
        self.plan = self.injector.plan
        self.options = OPTIONS
        self.log: list[str] = []  # of the victim's earlier processes
        self.exits = 0
        self.cancelled = False
        self.removed: set[str] = set()  # members
        self.fired_at: float | None = None

    def add_nodes(self) -> list[Node]:
        """The victim comes first."""
        return [self.add_node(self.point), *(self.add_node(Point(self.point.scenario)) for _ in range(2))]

    def add_node(self, point: Point) -> Node:
        """Ports are fixed, because each trial has a network namespace to itself."""
        number = len(self.nodes) + 1
        node = self.cluster.add(address=f"host{number}.test:{8000 + number}")
        self.nodes.append(node)
        self.injectors.append(Injector(node, point))
        return node

    def close(self) -> None:
        """Once no node runs."""

    # ---- Processes ----

    def spawn(self, node: Node, join: Node | None = None) -> None:
        node.spawn(join.address if join else None, ["-o", self.options])

    def start(self, *nodes: Node) -> None:
        for node in nodes:
            if not node.process:
                self.spawn(node)
        for node in nodes:
            self.until(f"the start of {node.name}", lambda: self.serves(node))

    def end(self, node: Node, how: Callable[[Node], object] = Node.kill) -> None:
        how(node)
        if node is self.victim:
            self.log += node.lines
            node.lines = []

    @staticmethod
    def has_said(node: Node, text: str) -> bool:
        return any(text in line for line in node.lines)

    def serves(self, node: Node) -> bool:
        return self.has_said(node, f"serves {node.mount}")

    def victim_has_exited(self) -> bool:
        return self.victim.process is not None and self.victim.process.poll() is not None

    def revive(self) -> None:
        """Checks that the victim had a reason to exit, and starts it again."""
        status, served = self.victim.process.returncode, self.serves(self.victim)
        if self.has_said(self.victim, "restarting in place") and self.point.scenario.endswith("-restart"):
            served = self.has_said(self.victim, "restarted in place")  # a successor may fail as a start may
        self.end(self.victim, Node.reap)
        self.exits += 1
        assert self.plan.fired and self.exits == 1, "the victim has exited without a fault"
        if self.point.scenario == "stop" and status == 0:
            pass
        elif self.point.effect in ("kill", "power-cut"):
            assert status == -signal.SIGKILL, f"the victim has exited with {status}"
        else:
            assert status == 1, f"the victim has exited with {status}"
            assert any(re.search("error: |fatal: |^raftfs: ", line) for line in self.log), "a silent exit"
            assert self.point.effect not in ("restart", "short", "slow", "cut", "lag"), (
                "an exit, although nothing failed")
            assert not served or self.point.call == "sync", "the victim has exited instead of trying again"
        self.victim.respawn()

    # ---- Waiting ----

    def until(self, what: str, condition: Callable[[], object], patient: bool = False) -> None:
        """Tries again after a refusal. Unless `patient`, gives up if the fault is in the way."""
        end, pause_s, refusal = time.monotonic() + PATIENCE_S, 0.01, None
        while True:
            if self.cancelled:
                raise SystemExit(1)
            try:
                if condition():
                    return
            except OSError as e:
                if e.errno not in REFUSALS:
                    raise
                refusal = e
            if not patient and (self.victim_has_exited() or self.has_lasted()):
                raise Interrupted(what)
            if time.monotonic() > end:
                raise Timeout(f"{what} does not happen; the last error was {refusal}")
            time.sleep(pause_s)
            pause_s = min(1.5 * pause_s, 0.3)

    def has_lasted(self) -> bool:
        if not (self.plan.armed and self.plan.fired and self.point.effect in LASTING):
            return False
        self.fired_at = self.fired_at or time.monotonic()
        return time.monotonic() > self.fired_at + GRACE_S

    def do(self, what: str, action: Callable[[], object], patient: bool = False) -> None:
        self.until(what, lambda: [action()], patient)

    @staticmethod
    def status(node: Node) -> dict[str, str]:
        try:
            return dict(node.status())
        except FileNotFoundError:
            raise OSError(errno.ENOTCONN, "not mounted") from None

    def is_healthy(self, node: Node) -> bool:
        """The host may withhold a feature, which is the least urgent message."""
        harmless = r"ok$|degraded: |\S+ resolves to a loopback"  # as the trials' names do
        return re.match(harmless, self.status(node)["health"]) is not None

    def recalls_fault(self, node: Node) -> bool:
        """A failed read is reported for a minute."""
        return (node is self.victim and self.point.call == "read" and self.point.effect != "short"
                and "cannot be read" in self.status(node)["health"])

    def wait_voters(self, count: int = 3) -> None:
        def whole(status: dict[str, str]) -> bool:
            roles = [text.split()[1] for key, text in status.items() if key.startswith("member.")]
            return status["quorum"] == f"yes {count}/{count}" and roles == ["voter"] * count

        for node in self.nodes[:count]:
            self.until(f"{count} voters on {node.name}", lambda: whole(self.status(node)))

    # ---- Files ----

    @staticmethod
    def request(node: Node, name: str, text: str) -> None:
        with root_of(node) as root, open(f"{root}/{name}", "wb", buffering=0) as f:
            f.write(text.encode())

    def put(self, node: Node, name: str, data: bytes) -> None:
        """In one write and so in one command; but a deferred creation may be committed before it."""
        assert len(data) <= 128 * 1024
        self.files.setdefault(name, {None}).update((data, b""))
        with root_of(node) as root, open(f"{root}/{name}", "wb", buffering=0) as f:
            assert f.write(data) == len(data)
        self.files[name] = {data}

    def remove(self, node: Node, name: str) -> None:
        self.files[name].add(None)
        with root_of(node) as root:
            try:
                os.unlink(f"{root}/{name}")
            except FileNotFoundError:
                assert self.plan.fired, f"{name} is missing"
        self.files[name] = {None}

    def check_files(self, node: Node) -> None:
        with root_of(node) as root:
            listed = set(os.listdir(root)) - {".status", ".leader"}  # the first release lists them
            assert listed <= {*self.files, VOLUME}, f"{node.name} lists {listed}"
            for name, values in self.files.items():
                data = None
                with contextlib.suppress(FileNotFoundError), open(f"{root}/{name}", "rb") as f:
                    data = f.read()
                assert data in values, f"{node.name} has a wrong {name}: {data!r:.60}"
                assert name in listed or None in values, f"{node.name} does not list {name}"

    def check_metadata(self) -> None:
        with root_of(self.victim) as root:
            for name, text in self.listings.items():
                assert (found := pathlib.Path(root, name).read_text()) == text, f"{name} has {found!r}"
            assert not self.listings or os.getxattr(f"{root}/{EDITED}", "user.note") == b"kept"

    def check_history(self) -> bool:
        """The victim gives each earlier value, or says that it cannot. Returns whether it gave all."""
        try:
            with root_of(self.victim) as root:
                path = pathlib.Path(root, ".raft/history", EDITED)
                lines = [line.split() for line in (path / "@log").read_text().splitlines()]
                for index, data in self.past.items():
                    assert any(int(line[0]) - int(line[6]) < index <= int(line[0]) for line in lines), (
                        f"neither a change nor a gap at index {index}: {lines}")
                    assert (path / f"@{index}").read_bytes() == data, f"a wrong value at index {index}"
        except OSError as e:
            if e.errno not in (errno.ENODATA, errno.ENOMEDIUM):
                raise
            return False
        return True

    def verify(self) -> bool:
        done = subprocess.run([CTL, "-m", self.others[0].mount, "-t", str(VERIFY_S), "verify", "--deep"],
                              capture_output=True, text=True)
        self.log += ["verify: " + line for line in (done.stdout + done.stderr).splitlines()]
        return done.returncode == 0

    # ---- The steps ----

    def check_during_fault(self) -> None:
        def serves_or_says_why() -> bool:
            if not self.victim.process or self.victim_has_exited():
                return True
            if not self.serves(self.victim):  # it is still starting
                return self.point.effect in LASTING
            if self.point.effect in LASTING and not self.is_healthy(self.victim):
                try:
                    self.check_files(self.victim)
                    self.check_metadata()
                except OSError as e:
                    if e.errno not in REFUSALS:
                        raise
                return True
            self.check_files(self.victim)
            self.check_metadata()
            self.put(self.victim, "during", b"through the victim")
            return True

        if self.point.scenario == "restore":  # no node runs yet
            return
        self.do("a write beside the victim", lambda: self.put(self.others[0], "beside", b"1"), patient=True)
        self.until("service or a true health:", serves_or_says_why, patient=True)

    def check_healed(self, corrupted: bool) -> None:
        self.start(*self.nodes[:3])
        self.wait_voters()
        for node in self.nodes[:3]:
            self.do(f"reading on {node.name}", lambda: self.check_files(node))
        self.do("reading metadata", self.check_metadata)
        if self.past:
            self.do("reading the history", self.check_history)
        self.until("a clean scrub", self.verify)
        for node in self.nodes[:3]:
            self.until(f"health on {node.name}", lambda: self.is_healthy(node) or self.recalls_fault(node))
        if self.point.effect == "restart" and self.plan.fired:
            self.until("the restart in place", lambda: self.has_said(self.victim, "restarted in place"))
        said = [line for node in self.nodes for line in node.lines] + self.log
        alarms = [line for line in said if ALARM.search(line)]
        assert corrupted or not alarms, f"a false alarm: {alarms[0]}"

    def check_survival(self) -> None:
        lost, last = sorted(self.others, key=lambda node: self.status(node)["state"] != "leader")
        lost.kill()
        self.do("a write without " + lost.name, lambda: self.put(self.victim, "after", b"2"))
        self.do("reading without " + lost.name, lambda: self.check_files(last))
        if self.point.call in ("read", "lookup"):
            return
        self.end(self.victim)
        self.start(self.victim)
        self.do("reading after a kill", lambda: self.check_files(self.victim))
        assert self.point.call == "flip" or not any(map(ALARM.search, self.victim.lines)), "a corrupt disk"
