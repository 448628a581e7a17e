# SPDX-License-Identifier: MIT
"""buffered_phase.py - writers in buffered volumes, under one fault after another.

A seed has a *round* for each fault of buffered_faults.py, with two new volumes. The fault's victim
writes in the first, and often in the second. Other nodes read or write there too, or leave the
volume alone, in which case no silence may cost anything. buffered_oracle.py judges the calls.
After a loss on a mount that survives, the round also checks which processes get EIO.
Shell scripts (buffered_scripts.py) run beside the victim's writers.

A fault may find the queue empty. So a seed goes on until it has had such a loss, and fails if it
cannot bring one about.
"""
import contextlib
import itertools
import math
import os
import random
import shutil
import tempfile
import time

import buffered_actors as actors
from buffered_actors import Journal, Setting, State, Writer, as_writer
from buffered_faults import FAULTS, LINGERING, ROBBERY, BufferedRig, Fault, Nemesis
from buffered_oracle import LOOKS, Harm, Oracle, Queue, queue_of
from buffered_scripts import JOBS, Scripts
from cluster import Node
from commands import ctl_ok
from data import Violation
from lapse_phase import expect
from rig import NODES, Rig
from waiting import eventually
from workers import Worker

MOST_ROBBERIES = 20
CLOCK_TICK_S = 0.02  # a process that starts in the tick of a loss counts as older than that


def told_losses(node: Node) -> tuple[int, int]:
    return sum("may be lost, because" in line for line in node.lines), node.metric("buffered_losses_total")


def telling_lines(node: Node) -> list[str]:
    """For a failure: the last ones, and the earlier ones that say who has caused a revocation or a loss."""
    return [line for line in node.lines[:-8] if "in .raft/volumes" in line] + node.lines[-8:]


class Round:
    def __init__(self, rig: BufferedRig, fault: Fault, seed: str) -> None:
        self.rig, self.fault, self.seed = rig, fault, seed
        self.rng = rng = random.Random(seed)
        self.nodes = rig.cluster.nodes
        self.victim = rng.choice(fault.victims)
        self.name = f"run{next(rig.numbers)}"
        self.cached = {f"{self.name}{letter}": rng.random() < 0.3 for letter in "ab"}  # by volume
        self.writers: list[Journal] = []
        self.readers: list[Journal] = []
        first, second = self.cached
        self._populate(first, self.victim, 2, rng.choice((0, 1, 1, 2)))
        self._populate(second, rng.choice((self.victim, rng.randrange(NODES))), 1, rng.choice((0, 0, 1, 2)))
        self.witnesses = [Journal(f"witness{node}", node, "") for node in {w.node for w in self.writers}]
        self.robber = Journal("robber", rng.choice([n for n in range(NODES) if n != self.victim]), first)
        self.control = tempfile.mkdtemp(dir=rig.top)
        self.processes: dict[str, Worker] = {}
        self.cleanups = contextlib.ExitStack()

    def _populate(self, volume: str, home: int, writers: int, company: int) -> None:
        """`company`: none, a reader on another node, or also a writer on one."""
        others = [node for node in range(NODES) if node != home]
        for node in [home] * writers + [self.rng.choice(others)] * (company == 2):
            self.writers.append(Journal(f"writer{len(self.writers)}", node, volume,
                                        locks=self.rng.random() < 0.3))
        if company:
            self.readers.append(Journal(f"reader{len(self.readers)}", self.rng.choice(others), volume))

    def __str__(self) -> str:
        actors = (f"{j.name}{' with a lock' * j.locks}: {queue_of(j)}{', cached' * self.cached[j.volume]}"
                  for j in self.writers + self.readers)
        return "\n    ".join(["", f"round {self.seed}: node{self.victim + 1}, {self.fault}", *actors])

    def _setting(self, journal: Journal) -> Setting:
        aspects = [look for look in LOOKS if look != "size" or not self.cached.get(journal.volume)]
        return Setting(f"{self.seed} {journal.name}", self.nodes[journal.node].mount, self.control, self.name,
                       [w.name for w in self.writers if w.volume == journal.volume], aspects)

    def _announce(self, stage: str) -> None:
        self.scripts.announce(stage)
        if stage != "injected":  # the actors are still quick
            open(f"{self.control}/stages/{stage}", "x").close()

    def _prepare(self) -> None:
        for directory in "stages", "ready":
            os.mkdir(f"{self.control}/{directory}")
        node = self.nodes[self.victim]
        os.mkdir(node.path(self.name))
        for volume, is_cached in self.cached.items():
            ctl_ok(node, "volume", "create", volume, "--buffered", *["--cached"] * is_cached)
        self._catch_up()
        lasting = self.witnesses + self.readers
        self.processes = dict(zip((j.name for j in lasting), self.rig.workers(len(lasting))))
        for journal in self.writers:
            self.processes[journal.name] = self.rig.guest()
            self.processes[journal.name].call(actors.become_writer, journal, self._setting(journal))
        self.scripts = Scripts(self.control, node.path(self.robber.volume), node.path(self.name))
        self.cleanups.callback(self.scripts.close)
        self._catch_up()
        for number in LINGERING:
            self.nodes[number].wait("its keeper", lambda status: status["keeper"] == "own")
        self.told_before = {node.process: told_losses(node) for node in self.nodes}

    def _catch_up(self) -> None:
        """It wants no volume."""
        if self.rig.local:
            for node in self.nodes:
                os.utime(node.path(self.name))

    def _act(self) -> Harm:
        for journal in self.witnesses + self.readers:
            job = actors.read if journal.volume else actors.witness
            self.processes[journal.name].submit(job, journal, self._setting(journal))
        for journal in self.writers:
            self.processes[journal.name].submit(as_writer, Writer.write)
        eventually("the actors' start", lambda: {*os.listdir(f"{self.control}/ready")} == {*self.processes})
        time.sleep(self.rng.uniform(0, 0.06))
        harm = Nemesis(self.rig, self.fault, self.victim, self.rng).inject(self._announce, self._rob)
        time.sleep(0.1)
        self._announce("stop")
        self.scripts.finish(*JOBS)
        for journal in self.writers:
            self.processes[journal.name].result()
        self.writers = [self.processes[journal.name].call(as_writer, Writer.end) for journal in self.writers]
        self.witnesses, self.readers = ([self.processes[journal.name].result() for journal in journals]
                                        for journals in (self.witnesses, self.readers))
        return harm

    def _rob(self) -> None:
        volume = self.nodes[self.robber.node].path(self.robber.volume)
        if self.rig.local or self.rng.random() < 0.5:
            with self.robber.record("change"):
                os.utime(volume)
        else:
            actors.look(self.robber, volume, self.writers[0].name, "content")

    def _final(self, writer: Journal) -> State:
        """As another node has it, and its own."""
        states = []
        for node in (writer.node + 1) % NODES, writer.node:
            home = self.nodes[node].path(f"{writer.volume}/{writer.name}")
            if self.rig.local:
                actors.put(f"{home}/../marker", "CREAT|TRUNC", b"x")
            states.append(actors.read_state(home))
        if states[0] != states[1]:
            raise Violation(f"nodes differ on {writer.name}'s directory: {states!r:.900}")
        return states[0]

    def _check_log_and_metric(self, node: Node) -> None:
        before = self.told_before.get(node.process, (0, 0))
        eventually("a line in the log, and a count in the metric", lambda: told_losses(node),
                   lambda now: now[0] > before[0] and now[1] > before[1])

    def _check_report(self, queue: Queue, harm: Harm, earliest: float) -> None:
        """The oracle has found EIO at each writer's last fsync."""
        node = self.nodes[queue.node]
        volume = node.path(queue.volume)
        node.wait("a health that tells of the loss", lambda status: "may be lost" in status["health"])
        time.sleep(CLOCK_TICK_S)
        newcomer = self.rig.guest()
        results = newcomer.call(actors.visit, volume, "new")
        # After a crash, a lock's holder gets EIO from the fence. That reports no loss, so this fsync may.
        are_fenced = queue.node in harm.killed and all(w.locks for w in self.writers if queue_of(w) == queue)
        if not (are_fenced and results == ["", "EIO", ""]):
            expect("a new process's mkdir and two fsyncs", results, [""] * 3)
        bystander = self.processes[f"witness{queue.node}"]
        expect("a bystander's mkdir and two fsyncs", bystander.call(actors.visit, volume, "old"),
               ["", "EIO", ""])
        for writer in (w for w in self.writers if queue_of(w) == queue):
            # A lock that is granted after the loss stays.
            if writer.locks and all(call.end < earliest for call in writer.calls if call.kind == "lock"):
                eventually(f"the end of {writer.name}'s lock", pause_s=0.05,
                           probe=lambda: newcomer.call(actors.try_lock, f"{volume}/{writer.name}/log"))
            for call, error in self.processes[writer.name].call(as_writer, Writer.go_on_after_a_loss).items():
                expect(f"after the loss, {writer.name}'s {call}", error, "EIO")

    def _check_scripts(self, oracle: Oracle, harm: Harm) -> None:
        """After the writers' last fsync, so the victim knows of any loss."""
        queue = Queue(self.victim, self.robber.volume)
        self.scripts.announce("settled")
        self.scripts.finish("stranger")
        may_fail = self.victim in harm.killed or harm.fills_disks or oracle.earliest_loss(queue) < math.inf
        for name, said in self.scripts.errors.items():
            if self.victim not in harm.unmounted and (name == "stranger" or not may_fail):
                raise Violation(f"the script {name} has failed without a cause: {said}")
        volume = self.nodes[(self.victim + 1) % NODES].path(queue.volume)
        if self.rig.local:
            actors.put(f"{volume}/marker", "CREAT|TRUNC", b"x")
        incomplete = self.scripts.check(volume)
        if queue in oracle.lost and self.victim not in harm.unmounted:
            self.rig.counts["scripts stopped by a loss"] += incomplete

    def play(self) -> None:
        rig = self.rig
        installs = self._installs()
        began = time.monotonic()
        with rig.guard("preparing the volumes"):
            self._prepare()
        with rig.guard("a call, or the end of the fault", extra=rig.patience):
            harm = self._act()
        with rig.guard("reading the result"):
            journals = [*self.writers, *self.readers, *self.witnesses, self.robber]
            span = began, time.monotonic()
            oracle = Oracle(journals, {w.name: self._final(w) for w in self.writers}, harm, span, rig.local)
            oracle.check()
            reported = [queue for queue in oracle.lost if queue.node not in harm.unmounted]
            for queue in reported:
                earliest = oracle.earliest_loss(queue)
                if earliest >= harm.began:  # otherwise a daemon that has ended may have told
                    self._check_log_and_metric(self.nodes[queue.node])
                self._check_report(queue, harm, earliest)
            self._check_scripts(oracle, harm)
            rig.dismiss_guests()
        shutil.rmtree(self.control)
        rig.counts.update({
            "faults": 1,
            "changes": sum(not call.error for writer in self.writers for call in writer.changes),
            "appends seen buffered": sum(writer.buffered for writer in self.writers),
            "reads": sum(call.kind in LOOKS and not call.error for j in journals for call in j.calls),
            "fsyncs and unlocks": sum(call.kind in ("fsync", "unlock") and not call.error
                                      for writer in self.writers for call in writer.calls),
            "losses": len(oracle.lost), "losses reported": len(reported),
            "changes lost": sum(map(len, oracle.lost.values())),
            "snapshots installed": max(self._installs() - installs, 0)})

    def _installs(self) -> int:
        return sum(line.endswith("is installed") for line in self.nodes[self.victim].lines)


def run_seed(rig: Rig, seed: int, only: str | None = None) -> None:
    """With `only`, the faults of that action; they need not lose anything."""
    assert isinstance(rig, BufferedRig)
    before = rig.counts.copy()
    faults = [fault for fault in FAULTS if only in (None, fault.action)]
    random.Random(seed).shuffle(faults)
    needed = ["appends seen buffered"] + ["losses reported"] * (only is None)

    def lacking() -> list[str]:
        return [what for what in needed if rig.counts[what] == before[what]]

    further = itertools.takewhile(lambda _: lacking(), [ROBBERY] * MOST_ROBBERIES)
    for number, fault in enumerate(itertools.chain(faults, further)):
        round = Round(rig, fault, f"{seed}.{number}")
        try:
            with round.cleanups:
                round.play()
        except (AssertionError, OSError, RuntimeError) as e:
            raise Violation(f"{e}{round}") from e
    if lacking():
        raise Violation(f"the seed has had no {' and no '.join(lacking())}")
