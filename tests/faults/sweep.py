#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The sweep: every single fault at every step of short scenarios, on one of three real nodes.

Each scenario (scenarios.py) first runs without a fault, and node1's calls are counted by kind and file.
Each of those calls, with each effect that its kind can have (injector.py), is a point. So is a flipped
bit in each page of store.db and history.db, while the node is stopped and while it runs. A point is named

    SCENARIO:CALL:FILE:K:EFFECT        for example  install:sync:store.db:2:once

Points run tier by tier, so that a partial sweep covers the most code. Tier 1 has the flipped bits and the
first call with each distinct call stack, tier 2 the first such call in each later scenario, tier 3 the rest.

The scenarios client-* and server-* (client_scenarios.py) have a client. The faults hit it, or the member
that serves it, and also include a cut connection and a lagging member.

trial.py and client_trial.py have what is checked.
Timing moves the calls a little, so a point may not be reached, and one
that failed may need several runs. Needs root, /dev/fuse and network namespaces. RAFTFS names the
victim's daemon, which may have sanitizers. RAFTFS_PLAIN may name a cheaper one for the other nodes.
"""
import argparse
import collections
import contextlib
import ctypes
import fnmatch
import itertools
import multiprocessing.pool
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
import zlib
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, TextIO

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import client_scenarios  # noqa: E402
import network  # noqa: E402
import scenarios  # noqa: E402
import slices  # noqa: E402
from cluster import PATIENCE_S  # noqa: E402
from commands import CTL  # noqa: E402
from injector import EFFECTS_OF, MODULE, PLAIN_SMALL, SMALL, Call, Point  # noqa: E402
from trial import Contents, Interrupted, Trial  # noqa: E402
from watchdog import abort_mounts, watchdog  # noqa: E402

GROUPS = {"members": scenarios.SCENARIOS, "clients": client_scenarios.SCENARIOS}
SCENARIOS = scenarios.SCENARIOS | client_scenarios.SCENARIOS
TEMPLATES: dict[str, Callable[[Any], None]] = {**scenarios.TEMPLATES, **client_scenarios.TEMPLATES}
MNT_DETACH = 2
PASSED = "survived", "exited", "not reached"
libc = ctypes.CDLL(None, use_errno=True)


class Job(NamedTuple):
    top: str
    point: Point
    contents: Contents


class Result(NamedTuple):
    point: Point
    outcome: str
    report: str
    calls: list[Call]


def isolate() -> None:
    """Copies of one cluster run at the same addresses, and must not meet."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)  # an idle worker may never run a Python handler
    network.isolate()


@contextlib.contextmanager
def running(t: Trial) -> Iterator[None]:
    """SIGTERM takes effect where the trial waits, since it then knows all of its processes."""
    signal.signal(signal.SIGTERM, lambda *_: setattr(t, "cancelled", True))
    try:
        with watchdog(t.cluster, 5 * PATIENCE_S, "the trial"):
            yield
    finally:
        t.plan.armed = False
        for node in t.nodes:
            if node.process:
                node.process.kill()
        abort_mounts(t.cluster)
        for node in t.nodes:
            if node.process:
                node.process.wait()
            libc.umount2(node.mount.encode(), MNT_DETACH)
        t.close()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        if t.cancelled:
            sys.exit(1)
    for node in t.nodes:
        if node.process:
            node.reap()  # checks its output, such as for a sanitizer's report


def prepare(path: str) -> Contents:
    os.mkdir(path)
    template = os.path.basename(path)
    name = next(name for name, scenario in SCENARIOS.items() if scenario.template == template)
    t = SCENARIOS[name].trial(path, Point(name), Contents({}, {}, {}))
    with running(t):
        TEMPLATES[template](t)
    for segment in pathlib.Path(path).glob("*/log/*.seg"):  # holes cost nothing to copy
        subprocess.run(["fallocate", "--dig-holes", segment], check=True)
    return Contents(t.files, t.listings, t.past)


def run_fault(t: Trial) -> None:
    scenario = SCENARIOS[t.point.scenario]
    scenario.before(t)
    t.plan.armed = True
    try:
        scenario.action(t)
        completed = True
    except Interrupted:
        completed = False
    if t.plan.fired:
        t.check_during_fault()
    t.plan.armed = False
    while True:  # revive() allows one exit
        try:
            if not completed:
                scenario.action(t)
                completed = True
            t.check_healed(scenario.corrupts)
            break
        except Interrupted:
            t.revive()
    t.check_survival()


def run_flip(t: Trial) -> None:
    """A page of the store must be repaired, or rewritten, without more help than a scrub."""
    database, _, table = t.point.file.partition("/")
    path = pathlib.Path(t.victim.data, database)
    page = scenarios.pages(str(path))[table][t.point.k - 1]

    def content() -> bytes:
        return path.read_bytes()[(page - 1) * scenarios.PAGE_BYTES:][:scenarios.PAGE_BYTES]

    if t.point.effect == "running":
        scenarios.as_leader(t)
    else:
        scenarios.start_others(t)
    scenarios.flip_page(str(path), page)
    flipped, t.plan.fired = content(), True
    t.start(t.victim)
    t.check_during_fault()
    t.check_healed(corrupted=True)
    t.check_survival()
    if database == "store.db":  # the history is not scrubbed
        t.victim.stop()
        assert content() != flipped, "the bit is still flipped"


def run_point(job: Job) -> Result:
    top = f"{job.top}/{os.getpid()}"
    subprocess.run(["cp", "-a", f"{job.top}/{SCENARIOS[job.point.scenario].template}", top], check=True)
    t = SCENARIOS[job.point.scenario].trial(top, job.point, job.contents)
    report = []
    try:
        with running(t):
            try:
                run_flip(t) if job.point.call == "flip" else run_fault(t)
            except Exception:
                report = [f"---- {t.victim.name}, earlier:", *t.log, t.cluster.describe()]
                raise
        outcome = "not reached" if not t.plan.fired else "exited" if t.exits else "survived"
    except Exception as e:
        report += [traceback.format_exc(), f"FAILED: {job.point}: {str(e)[:300]}"]
        outcome = "failed"
    calls = t.injector.traced()
    shutil.rmtree(top)
    return Result(job.point, outcome, "\n".join(report), calls)


def tiers_of(traces: list[Result]) -> dict[Point, int]:
    tiers = {}
    first_in: dict[Call, list[str]] = collections.defaultdict(list)
    for trace in sorted(traces, key=lambda trace: list(SCENARIOS).index(trace.point.scenario)):
        scenario = trace.point.scenario
        counts: collections.Counter[tuple[str, str]] = collections.Counter()
        for call in trace.calls:
            counts[call[:2]] += 1
            tier = 3 if scenario in first_in[call] else 2 if first_in[call] else 1
            first_in[call].append(scenario)
            for effect in EFFECTS_OF[call.kind] + SCENARIOS[scenario].trial.more_effects:
                if effect != "restart" or scenario not in ("stop", "restore"):  # no daemon stays
                    tiers[Point(scenario, call.kind, call.file, counts[call[:2]], effect)] = tier
    return tiers


def flips(top: str) -> Iterator[Point]:
    for database in "store.db", "history.db":
        for table, pages in scenarios.pages(f"{top}/plain/node1.data/{database}").items():
            for k, when in itertools.product(range(len(pages)), ("stopped", "running")):
                yield Point("scrub", "flip", f"{database}/{table}", k + 1, when)


def read_journal(journal: TextIO) -> dict[str, str]:
    """The outcomes of the points that need not run again."""
    journal.seek(0)
    outcomes = dict(line.rstrip("\n").partition(" ")[::2] for line in journal)
    return {point: outcome for point, outcome in outcomes.items() if outcome in PASSED}


def sweep(top: str, pool: multiprocessing.pool.Pool, args: argparse.Namespace) -> int:
    names = [name for name in GROUPS.get(args.only, SCENARIOS)
             if any(fnmatch.fnmatchcase(name, pattern.partition(":")[0]) for pattern in args.patterns)]
    templates = sorted({SCENARIOS[name].template for name in names})
    contents = dict(zip(templates, pool.map(prepare, [f"{top}/{name}" for name in templates], 1)))

    def run(points: list[Point]) -> Iterator[Result]:
        jobs = [Job(top, point, contents[SCENARIOS[point.scenario].template]) for point in points]
        for result in pool.imap_unordered(run_point, jobs):
            if result.report or args.verbose:
                print(result.report or f"{result.outcome}: {result.point}", flush=True)
            yield result

    traces = list(run([Point(name) for name in names]))
    if any(trace.report for trace in traces):
        return 1
    tiers = tiers_of(traces) | dict.fromkeys(flips(top) if "scrub" in names else [], 1)
    points = [point for point in sorted(tiers) if tiers[point] in args.tiers
              and any(fnmatch.fnmatchcase(str(point), f"{pattern}*") for pattern in args.patterns)]
    found = len(points)
    # Each point has its own rank and slice, so these change little when the counts do.
    points.sort(key=lambda point: (tiers[point], random.Random(f"{args.seed} {point}").random()))
    points = [point for point in points[:args.sample] if args.slice.has(zlib.crc32(str(point).encode()))]
    if args.list:
        print(*(f"{point} (tier {tiers[point]})" for point in sorted(points)), sep="\n")
        return 0
    print(f"{found} points; seed: {args.seed}", flush=True)
    with open(args.journal, "a+") as journal:
        done = read_journal(journal)
        outcomes = collections.Counter(done[str(point)] for point in points if str(point) in done)
        for result in run([point for point in points if str(point) not in done]):
            print(result.point, result.outcome, file=journal, flush=True)
            outcomes[result.outcome] += 1
    print(f"swept {outcomes.total()} points: {', '.join(f'{n} {what}' for what, n in outcomes.items())}")
    return 1 if outcomes["failed"] or not found else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="POINT",
                        help="only the points whose name begins so; * matches anything")
    parser.add_argument("--only", choices=GROUPS, help="only the scenarios without, or with, a client")
    parser.add_argument("--list", action="store_true", help="print the points instead of running them")
    parser.add_argument("--tiers", type=int, nargs="+", choices=(1, 2, 3), default=(1, 2, 3),
                        help="only the points of these tiers")
    parser.add_argument("--sample", type=int, metavar="COUNT", help="run only the first so many")
    parser.add_argument("--slice", **slices.OPTION)
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6),
                        help="of the order within a tier (default: random)")
    parser.add_argument("--jobs", type=int, default=4 * (os.cpu_count() or 1),
                        help="points at once; they mostly wait (default: %(default)s)")
    parser.add_argument("--journal", default=os.devnull, metavar="FILE",
                        help="append each outcome there, and skip the points that it shows as passed")
    parser.add_argument("--verbose", action="store_true", help="print the outcome of each point")
    args = parser.parse_args()
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    for path in CTL, SMALL, PLAIN_SMALL, MODULE:
        if not os.path.exists(path):
            parser.error(f"{path} is missing; build it, or set RAFTFS to the daemon")
    if args.jobs < 1 or (args.sample is not None and args.sample < 1):
        parser.error("--jobs and --sample must be positive")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="raftfs-sweep-") as top:
        with multiprocessing.Pool(args.jobs, isolate) as pool:
            return sweep(os.path.realpath(top), pool, args)


if __name__ == "__main__":
    sys.exit(main())
