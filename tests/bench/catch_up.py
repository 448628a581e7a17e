#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""What a backup and catching up cost, for one build of raftfs or for two in turns.

One voter has FILES files of 4,300 bytes. It is started afresh for each figure:

    copy       reading store.db, writing it to a new file, and one fsync
    backup     `raftfsctl backup`, which first takes a snapshot
    snapshot   from the start of an empty standby until it has caught up; the voter first takes a snapshot
    log        the same from a voter that has its whole log, which limits FILES to about 200,000

Those are seconds without a writer. A figure that ends in +writer also gives the 99th percentile of a small
write on the voter, of which one starts 2 ms after the other. Printed are the median of each build, and that
of the rounds' ratios. A million files keep 10 GB, and take 20 GB more during a run.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

FIGURES = ["copy", "backup", "snapshot", "log", "backup+writer", "snapshot+writer", "log+writer"]
FILE_BYTES = 4300
PER_DIRECTORY = 200  # and for each transaction, which holds 1 MiB

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("programs", nargs="+", metavar="RAFTFS",
                    help="the older one first; each has ctl/raftfsctl beside it")
parser.add_argument("--files", type=int, default=100000)
parser.add_argument("--rounds", type=int, default=3, help="0 only fills")
parser.add_argument("--figures", nargs="+", choices=FIGURES, default=FIGURES)
parser.add_argument("--keep", metavar="DIR", help="keep the voter's data in DIR/FILES, or reuse it")
parser.add_argument("--standby-in", metavar="DIR", help="another disk for the standby than the voter's")
args = parser.parse_args()
args.programs = [os.path.abspath(program) for program in args.programs]
os.environ.update(RAFTFS=args.programs[0], RAFTFS_PATIENCE_S="900")
sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

from cluster import Cluster, Node  # noqa: E402
from snapshots import first_index  # noqa: E402
from transactions import commit  # noqa: E402


@contextlib.contextmanager
def node_of(program: str, name: str, data: pathlib.Path) -> Iterator[Node]:
    """Not started yet. It holds the level of the kept data, so that the older build can return."""
    with tempfile.TemporaryDirectory(prefix="raftfs-catch-up-") as top, \
            contextlib.closing(Cluster(top)) as cluster:
        node = cluster.add(name)
        node.program, node.data = program, str(data)
        node.own_options = ["-o", "voters=1,snapshot=0,scrub=off,timeout=120"]
        level = data.with_name("level")
        if level.exists():
            node.own_options += ["-o", f"max_level={level.read_text()}"]
        yield node


def run_its_ctl(node: Node, *words: str) -> None:
    """Each build that is compared has its own raftfsctl."""
    subprocess.run([f"{os.path.dirname(node.program)}/ctl/raftfsctl", "-m", node.mount, *words],
                   check=True, stdout=subprocess.DEVNULL)


def fill(kept: pathlib.Path) -> None:
    """Makes the data directories `whole` and `cut`, named for their logs, and last the file `level`."""
    kept.mkdir(parents=True, exist_ok=True)
    with node_of(args.programs[0], "voter", kept / "whole") as voter:
        voter.start(options=["-o", "history=off"])
        voter.wait_serving_level()
        filled = len(os.listdir(voter.mount)) * PER_DIRECTORY  # by an interrupted run
        for first in range(filled, args.files, PER_DIRECTORY):
            commit(voter.mount, f"mkdir d{first}", *(f"put d{first}/f{i} {os.urandom(FILE_BYTES // 2).hex()}"
                                                     for i in range(min(PER_DIRECTORY, args.files - first))))
    shutil.rmtree(kept / "cut", ignore_errors=True)
    shutil.copytree(kept / "whole", kept / "cut")
    with node_of(args.programs[0], "voter", kept / "cut") as voter:
        voter.start(options=["-o", "snapshot=1"])
        voter.write("key", "value")
        run_its_ctl(voter, "snapshot")
        level = voter.wait("a cut log", lambda _: first_index(voter) > 1)["feature_level"]
    (kept / "level").write_text(level)


def write_until(voter: Node, stop: threading.Event) -> float:
    took_ms: list[float] = []
    while not stop.wait(0.002) or not took_ms:
        start = time.monotonic()
        voter.write("key", "value")
        took_ms.append((time.monotonic() - start) * 1000)
    return sorted(took_ms)[len(took_ms) * 99 // 100]


@contextlib.contextmanager
def timed(voter: Node, writes: bool) -> Iterator[dict[str, float]]:
    """Yields what will hold the results, by their units."""
    result: dict[str, float] = {}
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write_until, voter, stop) if writes else None
        start = time.monotonic()
        try:
            yield result
        finally:
            stop.set()
        result["s"] = time.monotonic() - start
        if writer:
            result["p99_ms"] = writer.result()


def copy(source: pathlib.Path, target: str) -> None:
    with open(source, "rb") as a, open(target, "wb") as b:
        shutil.copyfileobj(a, b, 1 << 20)
        b.flush()
        os.fsync(b.fileno())


def catch_up(voter: Node, by: str, writes: bool, work: str) -> dict[str, float]:
    committed = int(voter.status()["commit_index"])
    with tempfile.TemporaryDirectory(dir=args.standby_in or work) as top, \
            node_of(voter.program, "standby", pathlib.Path(top, "data")) as standby:
        with timed(voter, writes) as result:
            standby.start(join=voter.address)
            standby.wait("catching up", lambda s: int(s["applied_index"]) > committed)
            if by == "snapshot":
                standby.hear("is installed")
            os.stat(standby.path("key"))  # a barrier
        if by == "log" and any("is installed" in line for line in standby.lines):
            sys.exit("the voter has cut its log, which holds at most 1 GiB: use fewer files")
        standby.kill()
    run_its_ctl(voter, "members", "remove", "standby")
    return result


def measure(program: str, kept: pathlib.Path, figure: str) -> dict[str, float]:
    what, _, writer = figure.partition("+")
    data = kept / ("whole" if what == "log" else "cut")
    for snapshot in data.glob("snapshots/*.db"):
        snapshot.unlink()
    sources = data.glob("log/*" if what == "log" else "store.db")
    subprocess.run(["cat", *sources], check=True, stdout=subprocess.DEVNULL)  # both builds find it cached
    with tempfile.TemporaryDirectory(dir=kept) as work, node_of(program, "voter", data) as voter:
        voter.start()
        voter.write("key", "value")
        os.sync()
        time.sleep(1)  # until its log counts as idle
        if what in ("snapshot", "log"):
            return catch_up(voter, what, bool(writer), work)
        with timed(voter, bool(writer)) as result:
            if what == "copy":
                copy(data / "store.db", f"{work}/copy")
            else:
                run_its_ctl(voter, "backup", f"{work}/backup")
        return result


def compare(kept: pathlib.Path, figure: str) -> None:
    taken: dict[str, list[list[float]]] = collections.defaultdict(lambda: [[] for _ in args.programs])
    for n in range(args.rounds):
        for k, program in sorted(enumerate(args.programs), reverse=n % 2 == 1):
            for unit, value in measure(program, kept, figure).items():
                taken[unit][k].append(value)
    for unit, builds in taken.items():
        ratios = [[b / a for a, b in zip(builds[0], build)] for build in builds[1:]]
        print(f"{figure:17}{unit:7}", *(f"{statistics.median(c):9.2f}" for c in builds + ratios), flush=True)


def main() -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="raftfs-catch-up-") as top:
        kept = pathlib.Path(args.keep or top, str(args.files)).resolve()
        if not (kept / "level").exists():
            fill(kept)
        for figure in args.figures:
            compare(kept, figure)


if __name__ == "__main__":
    main()
