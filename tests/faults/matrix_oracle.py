# SPDX-License-Identifier: MIT
"""matrix_oracle.py - runs one cell of the fault matrix, and judges it. The rules are the same for all cells.

  safety     No acknowledged write is lost, no read is stale, no lock has two holders (matrix_probes.py).
  service    If the sound voters are a majority, each probe that a sound mount begins 20 s after the
             fault has hit passes.
  health     By then each victim is named: its own `health:` is not ok, or another node's has its name,
             or it has exited with a reason.
  timeouts   No node says ok throughout 15 s in which its read probe has only timed out, or its small
             probe has and no other change of that node has succeeded.
  elections  There are at most three, from the start of the fault to the end of the recovery.
  recovery   After the fault all probes pass on all mounts, and all nodes are ok. A node that has exited
             with a reason is started again. Nothing else is done for any node.

Under packet loss only safety, timeouts and recovery are judged. A wrong clock excuses no mount from service,
and it must be named only if another member's differs: nothing else could reveal it. A client whose link
to one member is dead must serve through another, and then has nothing to report.

A slow victim need not be named while it serves, and a slow leader may slow all mounts down. Meanwhile a
large file is copied in through the leader. Under slow DNS a follower restarts, and yet all nodes must be
ok again and all members serve. A client may have lost the shared lock meanwhile, which fences the probes.
"""
import contextlib
import ctypes
import errno
import functools
import itertools
import re
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from clients import Fleet
from cluster import PATIENCE_S, Node, free_port, until_done
from matrix_cells import CLOCK, SLOW, Cell
from matrix_faults import BULK_MB, HOST_NAMES, Fault, chores, copy_in
from matrix_probes import Attempt, Mount, Probes, Repeater
from trial import VOLUME
from waiting import happens
from watchdog import abort_mounts

FAULT_S = 20
SLOW_FAULT_S = 40
SILENT_S = 15
RECOVERY_S = 60 + PATIENCE_S  # a failed read is reported for a minute
CHORE_PAUSE_S = 8
MOST_ELECTIONS = 3
OPTIONS = ["-o", "snapshot=0,scrub=off,history=2M"]  # a small history is synced soon
MNT_DETACH = 2
libc = ctypes.CDLL(None, use_errno=True)


def health(node: Node) -> str:
    try:
        text = str(node.status()["health"])
    except OSError as e:
        return f"(no .status: {e.strerror})"
    return "ok" if text.startswith("degraded: ") else text  # the host withholds a feature


def changes_done(mount: Mount) -> int:
    """Also those of a probe that fails later. 0 if that is unknown."""
    with contextlib.suppress(OSError):
        return 0 if mount.is_client else int(mount.node.metric("change_duration_seconds_count"))
    return 0


def has_exited(node: Node) -> bool:
    return node.process.poll() is not None


def timed_out(attempts: list[Attempt]) -> Iterator[tuple[float, float]]:
    """From the first to the last failure of each series of attempts that got no answer."""
    def got_none(attempt: Attempt) -> bool:
        return attempt.error is not None and attempt.error.errno in (errno.ETIMEDOUT, errno.EROFS)

    for failed, group in itertools.groupby(attempts, got_none):
        if failed:
            series = list(group)
            yield series[0].ended, series[-1].ended


class Sample(NamedTuple):
    at: float
    health: str
    changes_done: int


class Run:
    def __init__(self, top: str, cell: Cell) -> None:
        self.cell = cell
        self.fleet = Fleet(top)
        self.fault = Fault(cell)
        self.chores = Repeater()
        self.mounts: list[Mount] = []
        self.probes = Probes([])
        self.failures: list[str] = []  # each begins with the name of its rule
        self.notes: list[str] = []
        self.exits = 0
        self.samples: dict[Node, list[Sample]] = {}

    @property
    def nodes(self) -> list[Node]:
        return [*self.fleet.nodes, *self.fleet.clients]

    def wait(self, seconds: float, condition: Callable[[], object]) -> bool:
        return happens(condition, patience_s=seconds, pause_s=0.5)

    # ---- The cluster ----

    def start(self) -> None:
        if self.fault.needs_namespaces:
            self.fleet.add_namespaces(self.cell.voters)
        while len(self.fleet.nodes) < self.cell.voters:
            named = self.cell.fault == "slow-dns"
            self.fleet.add(address=f"{HOST_NAMES[len(self.fleet.nodes)]}:{free_port()}" if named else None)
        for node in self.fleet.nodes:
            self.fault.equip(node, node.address.partition(":")[0])
        self.fleet.start_all(OPTIONS)
        self.mounts = [Mount(node) for node in self.fleet.nodes]
        if self.cell.target in ("client", "server"):
            self.start_client()
        else:
            until_done(lambda: self.fleet.ctl("volume", "create", VOLUME))
        self.probes = Probes(self.mounts)
        self.probes.prepare()
        if self.cell.reads_log:  # empties the cache of entries
            for node in self.fleet.nodes:
                node.stop()
                node.restart()
            self.fleet.wait_whole()

    def start_client(self) -> None:
        client = self.fleet.new_client(self.fleet.volume(VOLUME, "rw"))
        self.fault.equip(client, f"10.231.77.{len(self.fleet.namespaces)}")
        client.start()
        self.mounts.append(Mount(client, is_client=True))
        server = self.fleet.member_of(client)
        if server is self.fleet.leader():
            server.write(".leader", self.fleet.others(server)[0].name)

    def join_nonvoter(self) -> None:
        """The leader reads its old entries for it, and members and clients record its address."""
        leader, node = self.fleet.leader(), self.fleet.add()
        self.fault.equip(node, "")
        node.spawn(leader.address, [*OPTIONS, "-nonvoter"])

    def restart_bystander(self, victims: list[Node], peer: Node) -> None:
        """The others look its name up to dial it again, and its client that of the next member."""
        followers = self.fleet.others(self.fleet.leader())
        node = peer if self.cell.target == "client" else next(n for n in followers if n is not victims[0])
        node.stop()
        node.restart()

    def choose_victims(self) -> tuple[list[Node], Node]:
        """Also the other end of a dead link. If that link is the leader's, the follower is the victim."""
        leader = self.fleet.leader()
        followers = self.fleet.others(leader)
        if self.cell.target in ("client", "server"):
            client = self.fleet.clients[0]
            server = self.fleet.member_of(client)
            return ([client], server) if self.cell.target == "client" else ([server], client)
        if self.cell.target == "all":
            return list(self.fleet.nodes), leader
        if self.cell.target == "follower":
            return followers[:1], followers[-1]
        return followers[:1] if self.cell.fault == "dead-link" else [leader], leader

    def term(self) -> int:
        return max(int(node.status()["term"]) for node in self.fleet.nodes[:self.cell.voters])

    def unhealthy(self) -> list[str]:
        return [f"{node.name}: {text}" for node in self.nodes if (text := health(node)) != "ok"]

    def close(self) -> None:
        for node in self.nodes:
            if node.process:
                node.process.kill()
        self.fleet.nodes, self.fleet.clients = self.nodes, []
        abort_mounts(self.fleet)
        for node in self.nodes:
            if node.process:
                node.process.wait()
                node.process = None
            libc.umount2(node.mount.encode(), MNT_DETACH)
        self.fleet.close()

    # ---- The steps ----

    def run(self) -> None:
        self.start()
        assert self.wait(PATIENCE_S, lambda: not self.unhealthy()), f"setup: {self.unhealthy()}"
        victims, peer = self.choose_victims()
        leader, first_term = self.fleet.leader(), self.term()
        self.notes.append(f"victims: {', '.join(node.name for node in victims)}")
        with self.fault.switch(victims, peer) as switch, self.probes.held_by(victims[0]):
            switch(True)
            try:
                if self.cell.file in ("identity", "notes") or self.cell.reads_log:
                    self.join_nonvoter()
                if self.cell.fault == "slow-dns":
                    self.restart_bystander(victims, peer)
                self.probes.start()
                self.start_chores(victims)
                if self.cell.fault in SLOW:
                    self.judge_slowness(victims, leader)
                else:
                    self.judge_fault(victims)
                self.judge_timeouts()
            finally:
                switch(False)
        if self.judge_recovery(victims):
            elections = self.term() - first_term
            self.notes.append(f"elections: {elections}")
            if elections > MOST_ELECTIONS and self.cell.fault != "loss":
                self.failures.append(f"elections: there were {elections}")

    def start_chores(self, victims: list[Node]) -> None:
        for mount in self.mounts:
            for chore in chores(self.cell) if mount.node in victims else []:
                self.chores.repeat(f"{chore.__name__} on {mount.node.name}", functools.partial(chore, mount),
                                   CHORE_PAUSE_S)

    def watch_health(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (left_s := end - time.monotonic()) > 0:
            for mount in self.mounts:
                sample = Sample(time.monotonic(), health(mount.node), changes_done(mount))
                self.samples.setdefault(mount.node, []).append(sample)
            time.sleep(min(left_s, 0.5))

    def judge_timeouts(self) -> None:
        for mount, kind in itertools.product(self.mounts, ("small", "read")):
            name = f"{kind} on {mount.node.name}"
            for start, end in timed_out(self.probes.attempts[name]):
                samples = [s for s in self.samples.get(mount.node, []) if start <= s.at <= end]
                for (text, _), group in itertools.groupby(
                        samples, lambda s: (s.health, kind == "small" and s.changes_done)):
                    times = [sample.at for sample in group]
                    if text == "ok" and times[-1] - times[0] >= SILENT_S:
                        self.failures.append(f"timeouts: {name} fails for {times[-1] - times[0]:.0f} s, "
                                             "with health: ok")

    def judge_slowness(self, victims: list[Node], leader: Node) -> None:
        if megabytes := BULK_MB.get(self.cell.fault):
            (mount,) = (mount for mount in self.mounts if mount.node is leader)
            copy = functools.partial(copy_in, mount, megabytes, self.chores.stopping)
            self.chores.repeat("the copy", copy, 1)
        self.watch_health(SLOW_FAULT_S)
        self.notes += [f"health of {node.name}: {said[-1].health}" for node, said in self.samples.items()]
        if not any(map(self.fault.has_hit, victims)):
            self.failures.append("setup: the fault has not hit")
        elif self.cell.fault == "slow-dns":
            self.failures += [f"health: {text}" for text in self.unhealthy()]
            self.judge_service(time.monotonic(), [mount for mount in self.mounts if not mount.is_client])
        elif leader not in victims:
            sound = [mount for mount in self.mounts if mount.node not in victims and not mount.is_client]
            if 2 * len(sound) > self.cell.voters:
                self.judge_service(time.monotonic(), sound)

    def judge_fault(self, victims: list[Node]) -> None:
        if not self.wait(PATIENCE_S, lambda: any(map(self.fault.has_hit, victims))):
            self.failures.append("setup: the fault has not hit")
            return
        self.watch_health(FAULT_S / 2)
        due = list(filter(self.fault.has_hit, victims))  # one that is hit later has had too little time
        self.watch_health(FAULT_S / 2)
        deadline = time.monotonic()
        said = {node: health(node) for node in self.nodes if not has_exited(node)}
        self.notes += [f"health of {node.name}: {text}" for node, text in said.items()]
        if self.cell.fault == "loss":
            return
        is_clock = self.cell.fault in CLOCK
        fails_over = (self.cell.target, self.cell.fault) == ("client", "dead-link")
        is_outlier = self.cell.target not in ("all", "client") and self.cell.voters > 1
        if is_outlier if is_clock else not fails_over:
            self.judge_health(due, said)
        sound = [mount for mount in self.mounts if is_clock or fails_over or mount.node not in victims]
        if 2 * sum(not mount.is_client for mount in sound) > self.cell.voters:
            self.judge_service(deadline, sound)

    def judge_health(self, victims: list[Node], said: dict[Node, str]) -> None:
        for victim in victims:
            if said.get(victim, "").startswith("(no .status") and not has_exited(victim):
                self.failures.append(f"health: {victim.name} has {said[victim]}")
            elif said.get(victim) == "ok" and not any(victim.name in text for text in said.values()):
                self.failures.append(f"health: no node names {victim.name}")

    def judge_service(self, deadline: float, sound: list[Mount]) -> None:
        def is_decided() -> bool:
            found = self.probes.since(deadline, sound).values()
            return all(found) or any(attempt.error for attempts in found for attempt in attempts)

        self.wait(PATIENCE_S, is_decided)
        found = self.probes.since(deadline, sound)
        problems = [f"{name}: {attempt.error.strerror}"
                    for name, attempts in found.items() for attempt in attempts if attempt.error]
        if problems := problems or [f"{name} is blocked" for name, attempts in found.items() if not attempts]:
            self.failures.append(f"service: {', '.join(problems)}")

    def revive(self) -> None:
        """While no probe runs."""
        for node in filter(has_exited, self.nodes):
            status = node.reap()
            self.notes += [f"---- {node.name}, before it exited:", *node.lines]
            assert status == 1, f"recovery: {node.name} has exited with {status}"
            assert any(re.search("error: |fatal: ", line) for line in node.lines), (
                f"recovery: {node.name} has exited without a reason")
            self.exits += 1
            node.restart()

    def judge_recovery(self, victims: list[Node]) -> bool:
        def failing() -> list[str]:
            return [name for name, attempts in self.probes.since(began, self.mounts).items()
                    if not attempts or attempts[-1].error]

        self.chores.stop()
        self.probes.stop()
        self.revive()
        began = time.monotonic()
        self.probes.start()
        self.start_chores(victims)
        if not self.wait(PATIENCE_S, lambda: not failing() or self.probes.violations):
            self.failures.append(f"recovery: these still fail: {', '.join(failing())}")
            return False
        self.probes.stop()
        self.chores.stop()
        if not self.wait(RECOVERY_S, lambda: not self.unhealthy()):
            self.failures.append(f"recovery: {'; '.join(self.unhealthy())}")
        for mount in self.mounts:
            try:
                self.probes.audit(mount)
            except (AssertionError, OSError) as e:
                self.failures.append(f"safety: on {mount.node.name}: {e}")
        for node in self.nodes:
            node.check_output()
        return True

    def describe(self) -> str:
        with contextlib.suppress(OSError):
            self.notes.append(self.fleet.describe())
        return "\n".join(self.notes)
