# SPDX-License-Identifier: MIT
"""listings.py - a listing ends, and has each lasting name once, whatever changes beside it.

The listers make changes themselves, as `find -exec sed -i` does. And a sweeper removes a directory
whenever it is empty, beside processes that create files in it: none of those may be lost.
"""
import collections
import contextlib
import errno
import os
from collections.abc import Sequence

from client import Client
from data import Violation
from syscalls import getdents, opened, write_all
from workloads import History, Job, Setting, Workload


class Listings(Workload):
    ITERATIONS = 2

    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.names = rng.choice((3, 12))
        self.name_bytes = rng.choice((3, 200))
        self.names_per_call = rng.choice((1, 2, 8))
        self.each = rng.choice(("replace", "replace", "copy"))
        self.listers = rng.randint(1, 2)
        self.creators = rng.choice((0, 2))
        self.writes = rng.random() < 0.5

    def _lasting(self) -> list[str]:
        return [f"{i:0{self.name_bytes}}" for i in range(self.names)]

    @staticmethod
    def _put(path: str) -> None:
        with opened(path, "WRONLY|CREAT") as fd:
            write_all(fd, b"value")

    def prepare(self, directory: str) -> None:
        os.mkdir(f"{directory}/listed")
        for name in self._lasting():
            self._put(f"{directory}/listed/{name}")

    def jobs(self) -> Sequence[Job]:
        sweepers: list[Job] = [self.sweep] * bool(self.creators)
        return [self.list_names] * self.listers + [self.churn] + [self.create] * self.creators + sweepers

    def contested_paths(self) -> list[str]:
        return ["listed", *(f"listed/{name}" for name in os.listdir("listed"))]

    def _act_on(self, c: Client, name: str, own: list[str]) -> None:
        """A copy is copied in turn if the listing shows it."""
        new = f"listed/c{c.number}.{c.iterations}.{len(own)}"
        self._put(new)
        if self.each == "replace":
            os.rename(new, f"listed/{name}")
        else:
            own.append(new)

    def _list_once(self, c: Client, own: list[str]) -> None:
        lasting = self._lasting()
        seen: collections.Counter[str] = collections.Counter()
        with opened("listed", "RDONLY|DIRECTORY") as fd:
            while names := getdents(fd, self.names_per_call * (self.name_bytes + 40)):
                for name in names:
                    seen[name] += 1
                    if name in lasting and seen[name] > 1:
                        raise Violation(f"a listing repeats a name: node{c.node + 1}")
                    if name in lasting or (self.each == "copy" and f"listed/{name}" in own):
                        self._act_on(c, name, own)
                if len(own) > 3 * self.names:
                    raise Violation(f"a listing does not end: node{c.node + 1} lists the names that it makes")
        if missing := [name for name in lasting if name not in seen]:
            raise Violation(f"a listing misses a name: node{c.node + 1} misses number {int(missing[0])}")

    def list_names(self, c: Client) -> None:
        while c.running():
            own: list[str] = []
            with c.event("list"):
                self._list_once(c, own)
            for path in own:
                os.unlink(path)

    def churn(self, c: Client) -> None:
        while c.running():
            with c.event("churn"):
                new = f"listed/n{c.iterations}"
                self._put(new)
                if c.rng.random() < 0.5:
                    os.rename(new, f"listed/{c.rng.choice(self._lasting())}")
                else:
                    os.unlink(new)

    def create(self, c: Client) -> None:
        while c.running():
            path = f"swept/{c.number}.{c.iterations}"
            with contextlib.suppress(FileExistsError):
                os.mkdir("swept")
            try:
                fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
            except FileNotFoundError:
                continue
            try:
                with c.event("create"), open(fd, "wb", buffering=0) as f:
                    if self.writes:
                        f.write(b"value")
            except OSError as e:
                if e.errno not in (errno.ENOENT, errno.ESTALE):
                    raise
                continue
            try:
                os.unlink(path)
            except FileNotFoundError:
                raise Violation(f"a creation is lost: close(2) succeeded on node{c.node + 1}") from None

    def sweep(self, c: Client) -> None:
        while c.running():
            with c.event("sweep"):
                try:
                    os.rmdir("swept")
                except OSError as e:
                    if e.errno not in (errno.ENOENT, errno.ENOTEMPTY):
                        raise

    def check(self, history: History) -> None:
        """Only another node can remove the directory of a file that is open."""
        if history.setting.faults:  # a creation whose commit has failed is waited for no longer
            return
        sweeping = {e.node for e in history.attempted("sweep")}
        for e in history.attempted("create"):
            if e.error and sweeping == {e.node}:
                raise Violation(f"a directory was removed under an open file: on node{e.node + 1}")
