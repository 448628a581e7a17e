# SPDX-License-Identifier: MIT
"""transfers.py - transactions are atomic and linearizable, beside plain readers and rewriters.

Each account holds "SERIAL BALANCE", padded. A transfer takes the next serial of the accounts it has
read, on condition that none has changed. The accounts also trade names, and a doomed transaction
empties them before it fails. Another file is rewritten in pieces, and must be whole in each view.
"""
import errno
import math
import os
from collections.abc import Sequence

from client import Client
from data import Violation, pick_size
from partial_values import PartialValues
from syscalls import opened, read_file, write_all
from transactions import Outcome, commit
from workloads import History, Job, Setting, Workload, highest_before

OPENING = 100
PIECES = 3


def directory_name() -> str:
    try:
        return os.path.basename(os.getcwd())
    except FileNotFoundError:
        os.statvfs(".")  # ENOTCONN if a killed node's mount was detached; on a live one it is a violation
        raise


def run(*lines: str) -> Outcome:
    """@ stands for the working directory, which is in the root of its mount."""
    return commit("..", *(line.replace("@", directory_name()) for line in lines))


def parse(value: bytes | None) -> tuple[int, int]:
    words = (value or b"").rstrip(b".").split()
    if len(words) != 2:
        raise Violation(f"an account is not whole: {(value or b'')[:40]!r}")
    return int(words[0]), int(words[1])


class Transfers(Workload):
    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.accounts = rng.choice((2, 3, 8))
        self.size = pick_size(rng, 70000, 20)
        self.swaps = rng.random() < 0.5
        self.tellers = rng.choice((2, 4))
        self.rewriters = rng.choice((0, 1, 2))

    def _value(self, serial: int, balance: int) -> str:
        return f"{serial} {balance}".ljust(self.size, ".")

    def prepare(self, directory: str) -> None:
        texts = {"memo": "0" * PIECES} | {str(i): self._value(0, OPENING) for i in range(self.accounts)}
        for name, text in texts.items():
            with opened(f"{directory}/{name}", "WRONLY|CREAT") as fd:
                write_all(fd, text.encode())

    def jobs(self) -> Sequence[Job]:
        return [self.transfer] * self.tellers + [self.rewrite] * self.rewriters + [self.doomed, self.read]

    def _view(self, c: Client) -> tuple[list[tuple[int, int]], list[int]]:
        with c.event("view") as event:
            seen = run(*(f"get @/{i}" for i in range(self.accounts)), "get @/memo")
            *values, memo = seen.values().values()
            accounts = [parse(value) for value in values]
            event.value = max(serial for serial, _ in accounts), memo
        if sum(balance for _, balance in accounts) != OPENING * self.accounts:
            raise Violation(f"a part of a transaction is visible: node{c.node + 1} read {accounts}")
        return accounts, seen.revisions()

    def transfer(self, c: Client) -> None:
        while c.running():
            accounts, revisions = self._view(c)
            serial = max(serial for serial, _ in accounts) + 1
            a, b = c.rng.sample(range(self.accounts), 2)
            lines = [f"if @/{i} revision {revisions[i]}" for i in range(self.accounts)]
            lines += [f"put @/{i} {self._value(serial, accounts[i][1] + by)}" for i, by in ((a, -7), (b, 7))]
            if self.swaps:
                lines += [f"rename @/{a} @/spare", f"rename @/{b} @/{a}", f"rename @/spare @/{b}"]
            try:
                with c.event("transfer", serial):
                    run(*lines)
            except OSError as e:
                if e.errno != errno.ECANCELED:
                    raise
                c.events.pop()

    def doomed(self, c: Client) -> None:
        while c.running():
            try:
                run("put @/0", "delete @/1", "mkdir @/1", "delete @/none")
            except FileNotFoundError as e:
                if "error 4 " not in str(e):
                    raise
            else:
                raise Violation("a transaction has deleted a file that does not exist")

    def read(self, c: Client) -> None:
        while c.running():
            parse(read_file(str(c.rng.randrange(self.accounts))))

    def rewrite(self, c: Client) -> None:
        while c.running():
            digit = b"%d" % ((c.number + c.iterations) % 10)
            with c.event("write") as event, opened("memo", "WRONLY|TRUNC") as fd:
                event.written = digit * PIECES
                for size in range(1, PIECES + 1):
                    event.sizes += (size,)
                    write_all(fd, digit)

    def check(self, history: History) -> None:
        done = history.returned("transfer")
        if len({e.value for e in done}) != len(done):
            raise Violation("two transactions succeeded on the same revisions")
        known = highest_before([*((e.end, e.value) for e in done),
                                *((e.end, e.value[0]) for e in history.returned("view"))])
        partial = PartialValues(history.attempted("write"), stretched=history.setting.stretched)
        for e in history.returned("view"):
            serial, memo = e.value
            if serial < known(e.start):
                raise Violation(f"a stale view: node{e.node + 1} read {serial} after {known(e.start)}")
            if (not memo or memo != memo[:1] * PIECES) and not partial.allows(memo, e):
                raise Violation(f"a transaction did not wait for a rewrite: it read {memo!r}")
        final = [parse(history.final(str(i))) for i in range(self.accounts)]
        last = max(serial for serial, _ in final)
        if not max(len(done), known(math.inf)) <= last <= len(history.attempted("transfer")):
            raise Violation(f"a wrong count: serial {last} after {len(done)} transfers")
