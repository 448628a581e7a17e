# SPDX-License-Identifier: MIT
"""matrix_probes.py - what the fault matrix does on every mount, and the safety checks of the results.

Each probe has a thread on each mount, so one that is blocked holds up no other:

  small   appends a numbered line to the mount's own file
  large   writes a new file of 64 KiB
  read    reads what each mount has written, which must include all that was acknowledged before
  lock    takes a lock of its own. Then it tries the shared lock, and appends two lines under it
  ttl     creates a file with a TTL, which must expire, but not early

An attempt *fails* with one of the errors that consistency.md allows in an outage; the oracle decides
whether it had to pass. A wrong result or any other error is a *violation*, whatever the fault.

A victim holds the shared lock from before the fault until after it. It may keep it while it is in contact,
so that lock need not be granted meanwhile.

Start no process while probes run: it would inherit their descriptors, and block in closing them.
"""
import contextlib
import errno
import fcntl
import itertools
import os
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from typing import NamedTuple

from cluster import PATIENCE_S, Node
from soak_worker import root_of
from trial import REFUSALS, VOLUME, value

LARGE_BYTES = 64 * 1024
PAUSE_S = 4  # between attempts
HOLD_S = 0.5  # the shared lock is held for so long
TTL_S = 1
EXPIRY_S = 8  # the leader looks once a second, and a new leader starts the TTL again


class Mount(NamedTuple):
    node: Node
    is_client: bool = False

    @contextlib.contextmanager
    def volume(self) -> Iterator[str]:
        with root_of(self.node) as root:
            yield root if self.is_client else f"{root}/{VOLUME}"


class Attempt(NamedTuple):
    began: float
    ended: float
    error: OSError | None


def write(path: str, data: bytes, mode: str = "wb") -> None:
    with open(path, mode, buffering=0) as f:
        assert f.write(data) == len(data), f"a short write of {path}"


def read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as f:
        return f.read()


class Repeater:
    """Threads that each repeat one action until stop()."""

    def __init__(self) -> None:
        self.threads: list[threading.Thread] = []
        self.stopping = threading.Event()
        self.attempts: dict[str, list[Attempt]] = {}
        self.violations: list[str] = []

    def repeat(self, name: str, action: Callable[[], object], pause_s: float) -> None:
        def loop() -> None:
            while not self.stopping.is_set():
                began, error = time.monotonic(), None
                try:
                    action()
                except Exception as e:
                    if not isinstance(e, OSError) or e.errno not in REFUSALS:
                        self.violations.append(f"{name}: {e!r}\n{traceback.format_exc()}")
                        return
                    error = e
                attempts.append(Attempt(began, time.monotonic(), error))
                self.stopping.wait(pause_s)

        attempts = self.attempts.setdefault(name, [])
        self.threads.append(threading.Thread(target=loop, name=name, daemon=True))
        self.threads[-1].start()

    def stop(self) -> None:
        self.stopping.set()
        end = time.monotonic() + PATIENCE_S
        for thread in self.threads:
            thread.join(max(0, end - time.monotonic()))
            assert not thread.is_alive(), f"recovery: {thread.name} does not return"
        self.threads = []
        self.stopping.clear()


class Probes(Repeater):
    KINDS = "small", "large", "read", "lock", "ttl"

    def __init__(self, mounts: list[Mount]) -> None:
        super().__init__()
        self.mounts = mounts
        self.numbers = itertools.count()
        # What has been acknowledged, by the writer's name.
        self.lines: dict[str, list[bytes]] = {m.node.name: [] for m in mounts}
        self.files: dict[str, list[str]] = {m.node.name: [] for m in mounts}

    def prepare(self) -> None:
        """A blocked creation holds the kernel's lock of its directory, so each probe has its own."""
        with self.mounts[0].volume() as top:
            for name in self.lines:
                os.mkdir(f"{top}/{name}.large")
                os.mkdir(f"{top}/{name}.ttl")
                os.setxattr(f"{top}/{name}.ttl", "user.raftfs.ttl", f"{TTL_S}s".encode())
                write(f"{top}/{name}.small", b"")
                write(f"{top}/{name}.lock", b"")
            write(f"{top}/shared.lock", b"")

    def start(self) -> None:
        def attempt(mount: Mount, kind: str) -> Callable[[], None]:
            def action() -> None:
                with mount.volume() as top:
                    getattr(self, f"probe_{kind}")(top, mount.node.name)
            return action

        for mount, kind in itertools.product(self.mounts, self.KINDS):
            self.repeat(f"{kind} on {mount.node.name}", attempt(mount, kind), PAUSE_S)

    def since(self, moment: float, mounts: list[Mount]) -> dict[str, list[Attempt]]:
        """The finished attempts that began after that moment, of each probe of those mounts."""
        names = [f"{kind} on {mount.node.name}" for mount in mounts for kind in self.KINDS]
        return {name: [a for a in self.attempts[name] if a.began >= moment] for name in names}

    @contextlib.contextmanager
    def shared_lock(self, top: str, name: str) -> Iterator[None]:
        with open(f"{top}/shared.lock", "ab", buffering=0) as shared:
            fcntl.flock(shared, fcntl.LOCK_EX | fcntl.LOCK_NB)
            number = next(self.numbers)
            shared.write(f"begin {name} {number}\n".encode())
            yield
            shared.write(f"end {name} {number}\n".encode())

    @contextlib.contextmanager
    def held_by(self, node: Node) -> Iterator[None]:
        """The node may lose the shared lock during the block."""
        (mount,) = (mount for mount in self.mounts if mount.node is node)
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.shared_lock(stack.enter_context(mount.volume()), node.name))
            yield
            try:
                stack.close()
            except OSError as e:
                if e.errno not in REFUSALS:
                    raise

    # ---- The probes ----

    def probe_small(self, top: str, name: str) -> None:
        line = str(next(self.numbers)).encode()
        write(f"{top}/{name}.small", line + b"\n", "ab")
        self.lines[name].append(line)

    def probe_large(self, top: str, name: str) -> None:
        file = f"{name}.large/{next(self.numbers)}"
        write(f"{top}/{file}", value(file, LARGE_BYTES))
        self.files[name].append(file)

    def probe_read(self, top: str, _: str) -> None:
        self.check_writes(top, slice(-1, None))

    def probe_lock(self, top: str, name: str) -> None:
        with open(f"{top}/{name}.lock", "rb") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
        with contextlib.suppress(BlockingIOError), self.shared_lock(top, name):
            time.sleep(HOLD_S)

    def probe_ttl(self, top: str, name: str) -> None:
        path, began = f"{top}/{name}.ttl/{next(self.numbers)}", time.monotonic()
        open(path, "xb").close()  # on a slow machine, it could expire before a write
        end = time.monotonic() + EXPIRY_S
        with contextlib.suppress(FileNotFoundError):
            while os.stat(path):
                if time.monotonic() > end:
                    raise OSError(errno.ETIMEDOUT, "the file does not expire")
                time.sleep(0.4)
        assert time.monotonic() >= began + TTL_S, "a file has expired early"

    # ---- Safety ----

    def check_writes(self, top: str, which_files: slice) -> None:
        for name in self.lines:
            acknowledged = set(self.lines[name])
            found = read(f"{top}/{name}.small").split()
            assert acknowledged <= set(found), f"{name}.small lacks {acknowledged - set(found)}"
            assert found == sorted(set(found), key=int), f"{name}.small is out of order: {found}"
            for file in self.files[name][which_files]:
                assert read(f"{top}/{file}") == value(file, LARGE_BYTES), f"{file} has a wrong value"

    def audit(self, mount: Mount) -> None:
        """Once the probes have stopped. A holder that lost the lock must not have written its `end`."""
        with mount.volume() as top:
            self.check_writes(top, slice(None))
            with open(f"{top}/shared.lock") as shared:
                fcntl.flock(shared, fcntl.LOCK_EX)
                lines = shared.read().splitlines()
        for before, line in itertools.pairwise(["", *lines]):
            assert line.startswith("begin") or before == line.replace("end", "begin", 1), (
                f"the lock had two holders: {before!r}, then {line!r}")
