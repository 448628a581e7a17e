# SPDX-License-Identifier: MIT
"""client_trial.py - a point of the sweep with a client, and the checks of what docs/fleets.md promises.

The *leader* is the only voter, and has no fault. The *server* is a nonvoter, and the only member that
serves clients, so the client cannot evade it. The victim is the client or the server.

The leader changes the volume by *generations*: one transaction that gives each file a value with the
same number. So every read tells which state the client shows. The steps are those of trial.py:

  - At any time, the client shows whole values of one generation after the other, never an earlier
    one than before or than its age implies. A local read fails only by the client's own disk.
  - While the fault lasts, the leader commits, and the client catches up or says why not in `health:`.
  - Afterwards it is healthy and equals the leader. Each of its appends was applied once if it
    returned, and else at most once. Its lock is held, or its holder fenced. Its disk has nothing from
    outside the volume, and the directory beneath its mount was not written to.
  - Then it is killed with the server, and must serve its last state alone.
"""
import contextlib
import errno
import fcntl
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from clients import Client, tree
from cluster import PATIENCE_S, STRETCH, STRETCH_FACTOR, Node
from injector import FEED_EFFECTS, LASTING, Injector, Point
from trial import ALARM, OPTIONS, REFUSALS, VOLUME, Contents, Trial, value

SIZES = {"first": 10, "large": 9000, "last": 10}
CONSTANT = value("constant", 10000)
HALVES = b"first half, ", b"second half"
SECRET = b"outside the volume"
CLIENT_ADDRESS = "host2.test:8102"
MEMBER_OPTIONS = "lock_lease=600"  # no lock is lost by time
HOLDER = 'exec 3>>"$0" && flock 3 && echo locked && { read line; echo not fenced >&3; }'


class State(NamedTuple):
    generation: int
    since: float  # when its commit had returned, at the latest


def content(name: str, generation: int) -> str:
    return f"{generation}-{value(f'{name}{generation}', SIZES[name] // 2).hex()}"


def read_once(path: str) -> bytes:
    """One read(2) gives one value."""
    with open(path, "rb", buffering=0) as f:
        return f.read(65536)


class ClientTrial(Trial):
    more_effects = FEED_EFFECTS

    def __init__(self, top: str, point: Point, contents: Contents) -> None:
        super().__init__(top, point, contents)
        self.server.environment["NTH_CALL_LAG"] = self.injector.path
        self.writes = self.client_key.with_suffix(".rw").exists()
        self.local = not self.writes
        self.states = [State(0, 0.0)]  # the volume's, in order; that of the template comes first
        self.seen = 0  # the earliest of them that the client may still show
        self.has_served = False  # so it has a replica
        self.corrupted = False
        self.appends: dict[bytes, bool] = {}  # whether each has returned
        self.holder: subprocess.Popen[str] | None = None  # of a lock
        self.steps: set[str] = set()

    def add_nodes(self) -> list[Node]:
        on_client = self.point.scenario.startswith("client-")
        no_fault = Point(self.point.scenario)
        self.leader = self.add_node(no_fault)
        self.server = self.add_node(no_fault if on_client else self.point)
        self.cluster_key = pathlib.Path(self.cluster.top, "cluster.key")
        self.leader.own_options = ["-key", str(self.cluster_key)]
        self.server.own_options = [*self.leader.own_options, "-nonvoter", "-client-addr", CLIENT_ADDRESS]
        self.client_key = pathlib.Path(self.cluster.top, "client.data.key")
        key = self.client_key.read_text() if self.client_key.exists() else ""
        self.client = Client(self.cluster.top, "client", key, [CLIENT_ADDRESS])
        self.cluster.nodes.append(self.client)
        self.nodes.append(self.client)
        self.injectors.append(Injector(self.client, self.point if on_client else no_fault))
        for node in self.nodes:
            node.environment[STRETCH] = str(STRETCH_FACTOR)
        victim_first = [self.client, self.leader, self.server]
        return victim_first if on_client else victim_first[::-1]

    def spawn(self, node: Node, join: Node | None = None) -> None:
        if node is self.client:
            options = f"timeout=1,consistency={'local' if self.local else 'linearizable'}"
        else:
            options = f"{OPTIONS},{MEMBER_OPTIONS},timeout={PATIENCE_S if node is self.leader else 1}"
        node.spawn(join.address if join else None, ["-o", options])

    def once(self, step: str, action: Callable[[], object]) -> None:
        """For the parts of an action that cannot be repeated."""
        if step not in self.steps:
            self.steps.add(step)
            action()

    def client_runs(self) -> bool:
        return bool(self.client.process and self.client.process.poll() is None and self.serves(self.client))

    # ---- Changes ----

    def set_generation(self, generation: int) -> None:
        puts = "".join(f"put {VOLUME}/{name} {content(name, generation)}\n" for name in SIZES)
        self.request(self.leader, ".raft/txn", puts + "commit\n")

    def advance(self) -> None:
        generation = len(self.states)
        self.set_generation(generation)
        self.states.append(State(generation, time.monotonic()))

    def rewrite(self) -> None:
        with open(self.leader.path(f"{VOLUME}/rewritten"), "wb", buffering=0) as f:
            for half in HALVES:
                f.write(half)

    def append(self) -> None:
        """By the plain path, which leads beneath the mount whenever there is none."""
        line = b"%d" % len(self.appends)
        with open(self.client.path("appended"), "ab", buffering=0) as f:
            if os.fstat(f.fileno()).st_dev == os.stat(self.cluster.top).st_dev:
                os.unlink(self.client.path("appended"))
                self.until("the exit of a client whose mount is gone", self.victim_has_exited, patient=True)
                raise OSError(errno.ENOTCONN, "not mounted")
            self.appends[line] = False
            f.write(line + b"\n")
            self.appends[line] = True

    def take_lock(self) -> bool:
        """In a process of its own: here, each fork would send a FLUSH to a client that may be paused."""
        self.close()
        self.holder = subprocess.Popen(["sh", "-c", HOLDER, self.client.path("lock")], text=True,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                       stderr=subprocess.STDOUT)
        return self.holder.stdout is not None and self.holder.stdout.readline() == "locked\n"

    def close(self) -> None:
        if self.holder:
            self.holder.communicate()
        self.holder = None

    # ---- What the client shows ----

    @contextlib.contextmanager
    def client_root(self) -> Iterator[str]:
        """As root_of(), but it needs no member."""
        fd = os.open(self.client.mount, os.O_PATH)
        try:
            if not os.access(".status", os.F_OK, dir_fd=fd):
                raise OSError(errno.ENOTCONN, "not mounted")
            yield f"/proc/self/fd/{fd}"
        finally:
            os.close(fd)

    def may_have_lost_its_disk(self) -> bool:
        """A failed sync drops what was not synced, as a power cut does."""
        lost = self.point.call == "sync" and self.point.effect in ("once", "persistent", "power-cut")
        return self.corrupted or (self.victim is self.client and bool(self.plan.fired) and lost)

    def check_view(self, root: str, earliest: int) -> int:
        """Returns the index of the state that the last file shows."""
        for name in SIZES:
            found = read_once(f"{root}/{name}").decode()
            matches = [i for i, state in enumerate(self.states) if found == content(name, state.generation)]
            assert matches, f"a wrong {name}: {found:.60}"
            assert matches[-1] >= earliest, f"{name} is of state {matches[-1]}, not {earliest} or later"
            earliest = min(i for i in matches if i >= earliest)
        assert read_once(f"{root}/constant") == CONSTANT, "a wrong constant"
        assert (found_value := read_once(f"{root}/rewritten")) in (b"old", b"".join(HALVES)), found_value
        assert set(os.listdir(root)) == {*SIZES, "constant", "rewritten", "appended", "lock"}
        return earliest

    def check_local_view(self) -> None:
        asked_at = time.monotonic()
        age_ms = int(self.status(self.client)["age_ms"])
        current_at = asked_at - (age_ms + 2) / 1000 if age_ms >= 0 else 0  # it is rounded twice
        by_age = max(i for i, state in enumerate(self.states) if state.since <= max(current_at, 0))
        earliest = by_age if self.may_have_lost_its_disk() else max(by_age, self.seen)
        with self.client_root() as root:
            self.seen = self.check_view(root if self.local else f"{root}/.raft/local", earliest)
            if not self.writes:
                with open(f"{root}/lock") as f:
                    fcntl.flock(f, fcntl.LOCK_SH)
        self.has_served = True

    def is_current(self) -> bool:
        """Checks what it shows on the way."""
        try:
            self.check_local_view()
        except OSError as e:
            own_fault = self.victim is self.client and self.plan.fired and self.point.effect not in (
                "short", "restart", *FEED_EFFECTS)
            replaced = e.errno == errno.ESTALE and self.point.scenario.endswith("-restore")
            assert not self.has_served or own_fault or replaced or self.corrupted, f"a local read: {e}"
            raise
        if not self.local:
            with self.client_root() as root:
                self.check_view(root, len(self.states) - 1)
        return self.seen == len(self.states) - 1

    def catch_up(self) -> None:
        self.until("catching up", self.is_current)
        if self.writes:
            self.do("an append", self.append)

    # ---- The steps ----

    def check_during_fault(self) -> None:
        def serves_or_says_why() -> bool:
            if not self.client_runs():  # or it is still starting
                return self.victim_has_exited() or self.point.effect in LASTING
            try:
                if self.is_current():
                    if self.writes:
                        self.append()
                    return True
            except OSError as e:
                if e.errno not in REFUSALS:
                    raise
            return not self.is_healthy(self.client)

        self.advance()
        self.until("service or a true health:", serves_or_says_why, patient=True)

    def check_appends(self) -> None:
        lines = read_once(self.leader.path(f"{VOLUME}/appended")).split()
        assert lines == [line for line, returned in self.appends.items() if returned or line in lines], (
            f"appended {self.appends}, but found {lines}")

    def check_lock(self) -> None:
        """The cluster may still have a lock that the client has given up."""
        with open(self.leader.path(f"{VOLUME}/lock")) as f:
            try:
                fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
                is_free = True
            except BlockingIOError:
                is_free = False
        if self.victim is self.client and (self.exits or self.may_have_lost_its_disk()):
            self.close()
            assert not is_free or not read_once(self.leader.path(f"{VOLUME}/lock"))
        else:
            assert not is_free and not self.has_said(self.client, "lock lease ended"), "a lost lock"

    def check_healed(self, corrupted: bool) -> None:
        self.start(*self.nodes)
        self.advance()
        self.catch_up()
        if self.point.effect == "restart" and self.plan.fired:
            self.until("the restart in place", lambda: self.has_said(self.victim, "restarted in place"))
        if self.holder:  # first, since `health:` names a fenced holder until it has exited
            self.check_lock()
        self.until("the client's health",
                   lambda: self.is_healthy(self.client) or self.recalls_fault(self.client))
        self.until("the leader's tree", lambda: tree(self.client.mount) == tree(self.leader.path(VOLUME)))
        self.check_appends()
        for path in pathlib.Path(self.client.data).rglob("*"):
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                assert SECRET not in path.read_bytes(), f"{path} has data from outside the volume"
        said = [line for node in self.nodes for line in node.lines] + self.log
        alarms = [line for line in said if ALARM.search(line)]
        assert corrupted or not alarms, f"a false alarm: {alarms[0]}"

    def check_survival(self) -> None:
        self.until("the last state", self.is_current)
        self.end(self.server)
        self.end(self.client)
        self.start(self.client)
        self.check_local_view()
        assert self.seen == len(self.states) - 1, "a kill has lost the last state"
        assert not self.is_healthy(self.client), "it is healthy without a member"
        assert not any(map(ALARM.search, self.client.lines)), "a corrupt disk"
