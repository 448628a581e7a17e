# SPDX-License-Identifier: MIT
"""buffered_oracle.py - judges the journals of one round of the phase `buffered`.

A writer's *position* is the number of its changes that a state has. Those that returned, and lie
beyond the final position, are *lost*. All writers of a node in a volume have a file open there, so
they share one *queue*, and have at most one loss.

The oracle does not assume that only the injected fault silences a node: on a busy machine any
process may stand still. A loss needs a crash without linger, or a *silence*: 4 s with a quorum,
in which the node's witness has proved no contact, and before whose end another node wanted the volume.
"""
import itertools
import math
from collections.abc import Iterator
from typing import NamedTuple

from buffered_actors import Call, Journal, State
from data import Violation

SILENCE_S = 3.9  # the leader measures in milliseconds, by its loop's time
LOOKS = "listing", "content", "size"
UNMOUNTED = {"ENOTCONN", "ECONNABORTED", "EROFS", "ETIMEDOUT"}


class Harm(NamedTuple):
    """What the round's fault did. Nodes are numbers."""
    began: float
    ended: float
    killed: set[int]
    unmounted: set[int]
    fills_disks: bool
    ends_quorum: tuple[float, float] | None  # certainly from then until then


class Queue(NamedTuple):
    node: int
    volume: str

    def __str__(self) -> str:
        return f"node{self.node + 1} in {self.volume}"


def queue_of(journal: Journal) -> Queue:
    return Queue(journal.node, journal.volume)


class Oracle:
    def __init__(self, journals: list[Journal], finals: dict[str, State], harm: Harm,
                 span: tuple[float, float], is_local: bool) -> None:
        """`finals` are by writer. `span` is the time in which all calls were made."""
        self.journals, self.harm, self.span, self.is_local = journals, harm, span, is_local
        self.writers = {journal.name: journal for journal in journals if journal.states}
        self.positions = {name: self._position(self.writers[name], finals[name]) for name in self.writers}
        self.lost: dict[Queue, list[Call]] = {}
        for name, writer in self.writers.items():
            if lost := [c for c in writer.changes[int(self.positions[name]):] if not c.error]:
                self.lost.setdefault(queue_of(writer), []).extend(lost)

    def check(self) -> None:
        for queue in self.lost:
            self._check_cause(queue)
            self._check_gaps(queue)
            self._check_promises(queue)
        for writer in self.writers.values():
            self._check_looks(writer)
        for journal in self.journals:
            self._check_errors(journal)

    def _tell(self, journal: Journal, call: Call) -> str:
        start, end = (time - self.harm.began for time in (call.start, call.end))
        return f"the {call.kind} of {journal.name} on node{journal.node + 1} at {start:.3f} to {end:.3f} s"

    def _calls(self) -> Iterator[tuple[Journal, Call]]:
        return ((journal, call) for journal in self.journals for call in journal.calls)

    @staticmethod
    def _position(writer: Journal, final: State) -> float:
        for position, state in writer.states.items():
            if state == final:
                return position
        raise Violation(f"what remains of {writer.name}'s changes is no prefix of them: {final!r:.600}")

    # ---- Losses ----

    def _silences(self, node: int) -> Iterator[tuple[float, float]]:
        proofs = [(call.start, call.end) for journal, call in self._calls()
                  if journal.node == node and call.kind == "commit" and not call.error]
        down, up = self.harm.ends_quorum or (math.inf, math.inf)
        for (start, _), (_, end) in itertools.pairwise([(self.span[0],) * 2, *proofs, (self.span[1],) * 2]):
            for part in (start, min(end, down)), (max(start, up), end):
                if part[1] - part[0] >= SILENCE_S:
                    yield part

    def _rivals(self, queue: Queue) -> Iterator[tuple[Journal, Call]]:
        """Other nodes' calls in the volume."""
        return ((j, call) for j, call in self._calls() if j.volume == queue.volume and j.node != queue.node)

    def earliest_loss(self, queue: Queue) -> float:
        """When the contract first allows one; perhaps never."""
        wanted = min((call.start for _, call in self._rivals(queue)), default=math.inf)
        times = [start + SILENCE_S for start, end in self._silences(queue.node) if wanted < end]
        if queue.node in self.harm.killed & self.harm.unmounted:
            times.append(self.harm.began)
        return min(times, default=math.inf)

    def _check_cause(self, queue: Queue) -> None:
        if self.earliest_loss(queue) == math.inf:
            raise Violation(f"a loss without a cause: {len(self.lost[queue])} changes of {queue}")
        soonest = max(self.earliest_loss(queue), *(call.start for call in self.lost[queue]))
        for journal, call in self._proofs_of_loss(queue):
            if call.end < soonest:
                raise Violation(f"another node has not waited for the changes of {queue}: "
                                f"{self._tell(journal, call)}")

    def _first_lost(self, queue: Queue) -> float:
        """When it returned."""
        return min(call.end for call in self.lost[queue])

    def _proofs_of_loss(self, queue: Queue) -> Iterator[tuple[Journal, Call]]:
        """Other nodes' calls that could only succeed after it."""
        first, kinds = self._first_lost(queue), ("change", "lock", *(() if self.is_local else LOOKS))
        return ((journal, call) for journal, call in self._rivals(queue)
                if call.kind in kinds and call.start > first and not call.error)

    def _check_gaps(self, queue: Queue) -> None:
        for name, writer in self.writers.items():
            kept = writer.changes[:math.ceil(self.positions[name])]
            if queue_of(writer) == queue and kept and kept[-1].start > self._first_lost(queue):
                raise Violation(f"a gap: {self._tell(writer, kept[-1])} remains, and an earlier one is lost")

    def _check_promises(self, queue: Queue) -> None:
        """A loss that has already happened fails no unlock in another volume."""
        first, earliest = self._first_lost(queue), self.earliest_loss(queue)
        for journal, call in self._calls():
            covers = (call.kind in ("fsync", "unlock") if journal.volume == queue.volume
                      else call.kind == "unlock" and call.end < earliest)
            if covers and journal.node == queue.node and call.start > first and not call.error:
                raise Violation(f"a change of {queue} is lost, yet {self._tell(journal, call)} has succeeded")

    # ---- Reads ----

    def _check_looks(self, writer: Journal) -> None:
        """The holder itself may see changes that are then lost, but only until others have gone on."""
        final, queue = self.positions[writer.name], queue_of(writer)
        proofs = self._proofs_of_loss(queue) if queue in self.lost else ()
        proved = min((call.end for _, call in proofs), default=math.inf)
        looks = [(j, call) for j, call in self._calls() if call.target == writer.name and not call.error]
        # When each position was certainly reached.
        reached = [(call.end, float(i + 1)) for i, call in enumerate(writer.changes) if not call.error]
        for journal, call in sorted(looks, key=lambda look: look[1].end):
            is_own = journal.node == writer.node
            least = min(final, max((position for time, position in reached if time < call.start), default=0))
            least = 0 if self.is_local and not is_own else least
            begun = sum(change.start < call.end for change in writer.changes)
            most = begun if is_own and call.start < proved else min(begun, final)
            matches = [p for p, state in writer.states.items() if state.aspect(call.kind) == call.seen]
            if not (allowed := [position for position in matches if least <= position <= most]):
                raise Violation(f"a read is not linearizable, or what it saw is lost: "
                                f"{self._tell(journal, call)} finds {writer.name} at {matches}, not at "
                                f"{least} to {most}: {call.seen!r:.200}")
            if call.kind != "listing" or not is_own:  # its own node also lists a deferred creation
                reached.append((call.end, min(allowed)))

    # ---- Errors ----

    def _check_errors(self, journal: Journal) -> None:
        harm, node = self.harm, journal.node
        for call in journal.calls:
            allowed = {""}
            if call.end >= harm.began:
                allowed |= UNMOUNTED if node in harm.unmounted else set()
                allowed |= {"ENOSPC"} if harm.fills_disks and call.kind not in (*LOOKS, "fsync") else set()
                if node in harm.killed - harm.unmounted:
                    allowed |= {"ETIMEDOUT", "ESTALE"} if call.start <= harm.ended else set()
                    allowed |= {"EIO"} if journal.locks else set()
            # The queue may have had only what no caller waited for, such as the end of a rewrite.
            if journal.states and call.kind not in LOOKS:
                allowed |= {"EIO"} if call.end >= self.earliest_loss(queue_of(journal)) else set()
            if queue_of(journal) in self.lost and "EIO" in allowed and call.kind == "change":
                allowed.add("ENOENT")  # the kernel has looked up a name that is lost, and asks for no change
            if call.error not in allowed:
                raise Violation(f"unexpected error: {call.error} from {self._tell(journal, call)}")
