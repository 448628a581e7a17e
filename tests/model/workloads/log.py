# SPDX-License-Identifier: MIT
"""log.py - appends are atomic, ordered and applied once, also beside followers or `: > log`."""
import errno
import itertools
import math
import os
import time
import zlib
from collections.abc import Sequence

from callers import draw_way, write_by
from client import Client
from data import HEADER_BYTES, KIB, LARGEST, MIB, Record, Violation, describe, pick_size, record_at
from syscalls import KERNEL, opened, read_file, write_all
from workloads import History, Job, Setting, Workload

BYTES_PER_APPENDER = 2 * MIB


def parse(data: bytes) -> list[Record]:
    records, offset = [], 0
    while offset < len(data):
        record = record_at(data, offset)
        if not record:
            raise Violation(f"an append is torn: at offset {offset}, {describe(data[offset:offset + 400])}")
        records.append(record)
        offset += record.size
    return records


class Log(Workload):
    def __init__(self, setting: Setting) -> None:
        rng = setting.rng
        self.initial_bytes = rng.choice((100, pick_size(rng, LARGEST, HEADER_BYTES), MIB - 2000, LARGEST))
        self.flags = rng.choice(("WRONLY|APPEND", "RDWR|APPEND", "WRONLY|CREAT|APPEND"))
        self.largest = rng.choice((300, 300, 5 * KIB, 150 * KIB))
        self.appends_per_open = rng.choice((1, 10, 10 ** 6))
        self.appenders = rng.randint(1, 4)
        self.truncated = rng.random() < 0.4
        self.followers = rng.choice((3, 6))
        self.way = draw_way(rng)

    def prepare(self, directory: str) -> None:
        with opened(f"{directory}/log", "WRONLY|CREAT") as fd:
            write_all(fd, Record(99, 0, self.initial_bytes).encode())

    def jobs(self) -> Sequence[Job]:
        others: list[Job] = [self.truncate] if self.truncated else [self.follow] * self.followers
        return [self.append] * self.appenders + others

    def append(self, c: Client) -> None:
        while True:
            with opened("log", self.flags) as fd:
                for _ in range(self.appends_per_open):
                    if not c.running() or len(c.events) * self.largest > 4 * BYTES_PER_APPENDER:
                        return
                    record = c.record(pick_size(c.rng, self.largest, HEADER_BYTES))
                    with c.event("append", record):
                        write_by(self.way, fd, record.encode())

    def follow(self, c: Client) -> None:
        """As `tail -f`. An event's value is the length and checksum of all that was read."""
        flags = c.rng.choice(("RDONLY", "RDONLY", "RDWR"))
        with c.event("follow", (0, 0)) as event, opened("log", flags) as fd:
            if KERNEL < (6, 6) and (flags == "RDWR" or os.fstat(fd).st_size > MIB):
                return  # it reads through the page cache, which can show NUL bytes at the end
            length, checksum = event.value
            while c.running():
                data = os.read(fd, 128 * KIB)
                if 0 in data:
                    raise Violation(f"bytes that were never written: node{c.node + 1} read "
                                    f"{describe(data)} at offset {length}")
                event.value = length, checksum = length + len(data), zlib.crc32(data, checksum)

    def truncate(self, c: Client) -> None:
        while c.running():
            with c.event("truncate", []) as event, opened("log", "WRONLY|CREAT|TRUNC"):
                pass
            event.value = parse(read_file("log"))
            time.sleep(c.rng.random() / 50)

    def check(self, history: History) -> None:
        final = history.final("log")
        appends = {e.value: e for e in history.attempted("append")}
        for truncation in history.returned("truncate"):
            for record in truncation.value:
                if record not in appends or appends[record].end < truncation.start:
                    raise Violation(f"a truncation did nothing: {record} survived `: > log`")
        for follower in history.attempted("follow"):
            length, checksum = follower.value
            if zlib.crc32(final[:length]) != checksum:
                raise Violation(f"a follower read other bytes than the log has: node{follower.node + 1}")

        records = [record for record in parse(final) if record.writer != 99]
        for a, b in itertools.pairwise(sorted(records, key=lambda record: record.writer)):
            if a.writer == b.writer and a.sequence >= b.sequence:
                raise Violation(f"an append is repeated or late: {b} follows {a}")
        latest_start = -math.inf
        for record in records:
            if appends[record].error == errno.EROFS:
                raise Violation(f"an append that gave EROFS happened: {record}")
            if appends[record].end < latest_start:
                raise Violation(f"appends are out of order: {record} follows one that began later")
            latest_start = max(latest_start, appends[record].start)
        emptied = max((e.end for e in history.attempted("truncate")), default=-math.inf)
        lost = {e.value for e in history.returned("append") if e.start > emptied} - set(records)
        if lost:
            raise Violation(f"an append is lost: {min(lost)} and {len(lost) - 1} more")
