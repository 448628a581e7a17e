#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The model test: seeded workloads on three real mounts, checked against docs/reference/consistency.md.

Phases:
  turns            processes take turns; each result is compared with a model and a local file system
  concurrent       processes run at once; their histories are checked afterwards
  faults           the same while nodes are killed and paused
  lingering        the same with -o linger: the mounts outlive each kill -9
  fencing          a holder loses its lock with its node, and then tries every kind of change
  lapses           a holder's node is paused or stopped, and keeps each lock that has no successor
  buffered         writers in buffered volumes lose only what they may, and hear of it: 13 faults a seed
  watchers         one node changes names and files; inotify on another must report the same
  restarts         concurrent, while the nodes restart in place: 10 times for each workload
  restarted-turns  turns, while they restart 10 times

A request that does not return is a failure. Needs root and /dev/fuse. RAFTFS names the daemon.

The phases that check whole values stretch the writers' deadlines (src/base/stretch.h), so that time
excuses no partial value. That needs a test build: one with -Dhooks=true or a sanitizer.

A test build is also made to take rare paths at random. Each cluster's seed for that is its first
workload's, unless RAFTFS_RARE_SEED gives one; an empty value turns this off.
"""
import argparse
import collections
import functools
import itertools
import os
import pathlib
import random
import signal
import sys
import time
from collections.abc import Callable, Iterable
from typing import NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import async_io  # noqa: E402
import buffered_phase  # noqa: E402
import cluster  # noqa: E402
import concurrent_phase  # noqa: E402
import fencing_phase  # noqa: E402
import lapse_phase  # noqa: E402
import restart_phase  # noqa: E402
import sequential_phase  # noqa: E402
import watcher_phase  # noqa: E402
from buffered_faults import FAULTS, BufferedRig  # noqa: E402
from rig import Rig  # noqa: E402


class Phase(NamedTuple):
    run_seed: Callable[[Rig, int], None]
    options: str
    stretched: bool
    seeds_per_cluster: int = 40  # then other rare paths get their turn


# Without injected faults no error is allowed, so a slow machine must not cause a timeout.
CALM = "timeout=60,lock_lease=60"
# Processes in turns wait for each other's idle rewrites, and a successor for a dead holder's: those
# phases need real deadlines, and their checks hold whenever one expires. In `faults` every node comes
# back, which ends its rewrites long before the leader would.
PHASES = {
    "turns": Phase(sequential_phase.run_seed, CALM, stretched=False),
    "concurrent": Phase(concurrent_phase.run_seed, CALM, stretched=True),
    "faults": Phase(concurrent_phase.run_seed_with_faults, "timeout=2,lock_lease=3,snapshot=300",
                    stretched=True),
    "lingering": Phase(concurrent_phase.run_seed_with_faults,
                       "timeout=2,lock_lease=3,snapshot=300,linger=1h", stretched=True),
    "fencing": Phase(fencing_phase.run_seed, "timeout=2,lock_lease=3", stretched=False),
    "lapses": Phase(lapse_phase.run_seed, "timeout=60,lock_lease=3,linger=1h,stop=linger", stretched=False),
    # With a longer lock lease, the leader would wait longer for a silent writer.
    "buffered": Phase(buffered_phase.run_seed, "timeout=60,lock_lease=4,snapshot=40", stretched=False,
                      seeds_per_cluster=2),
    "watchers": Phase(watcher_phase.run_seed, CALM, stretched=True),
    "restarts": Phase(restart_phase.run_seed, CALM, stretched=True),
    "restarted-turns": Phase(restart_phase.run_seed_in_turns, CALM, stretched=False),
}
# The other phases lose buffered changes, or make volumes of their own.
IN_VOLUMES = "turns", "concurrent", "lingering", "watchers", "restarts", "restarted-turns"
BUFFERED_STRETCH = 4  # in turns a writer may then pause for 1 s, and a delegation's holder for 16 s


def obeys(program: str, variable: str) -> bool:
    return variable.encode() in pathlib.Path(program).read_bytes()


def rare_seed(seed: int) -> int | None:
    given = os.environ.get(cluster.RARE, str(seed))
    return int(given) if given and obeys(cluster.RAFTFS, cluster.RARE) else None


def can_stretch() -> bool:
    return all(obeys(program, cluster.STRETCH) for program in (cluster.RAFTFS, cluster.PLAIN))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, help="the first seed (default: random)")
    parser.add_argument("--count", type=int, default=1, help="seeds per phase (default: 1)")
    parser.add_argument("--seconds", type=float, help="instead of --count: run for this long in all")
    parser.add_argument("--phase", nargs="+", choices=PHASES, help="default: all")
    parser.add_argument("--workload", choices=sorted(set(concurrent_phase.WORKLOAD_NAMES)),
                        help="in the concurrent phases, use only this workload")
    parser.add_argument("--restarts", type=int, default=restart_phase.RESTARTS_PER_WORKLOAD,
                        help="in the phase 'restarts', so many for each workload (default: %(default)s)")
    parser.add_argument("--fault", choices=sorted({fault.action for fault in FAULTS}),
                        help="in the phase 'buffered', inject only this one")
    for flag, more in ("--buffered", ", which is delegated at every change"), ("--cached", ""):
        parser.add_argument(flag, dest="volume_flags", action="append_const", const=flag, default=[],
                            help=f"run each workload in a {flag[2:]} volume{more}")
    parser.add_argument("--local", action="store_true", help="mount with -o consistency=local")
    parser.add_argument("--real-deadlines", action="store_true",
                        help="do not stretch them in the concurrent phases, so that rewrites end by time")
    parser.add_argument("--replay", type=argparse.FileType(), metavar="FILE",
                        help="run a reproducer that the phase 'turns' has printed")
    parser.add_argument("--keep-going", action="store_true", help="continue after a failure")
    parser.add_argument("--patience", type=float, default=cluster.PATIENCE_S, metavar="SECONDS",
                        help="when a request counts as hung (default: %(default)s)")
    args = parser.parse_args()
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    if not os.access(cluster.RAFTFS, os.X_OK):
        parser.error(f"{cluster.RAFTFS} is not executable; build it, or set RAFTFS to the daemon")
    if args.count < 1 or (args.seconds is not None and args.seconds <= 0):
        parser.error("--count and --seconds must be positive")
    possible = [phase for phase in PHASES if phase in IN_VOLUMES or not args.volume_flags]
    args.phase = args.phase or possible
    if not set(args.phase) <= set(possible):
        parser.error(f"--buffered and --cached suit only these phases: {' '.join(possible)}")
    if "--buffered" in args.volume_flags and (args.real_deadlines or not can_stretch()):
        parser.error("--buffered needs a test build (-Dhooks=true), and excludes --real-deadlines")
    return args


def run_phase(phase: str, seeds: Iterable[int], args: argparse.Namespace) -> int:
    """Returns the number of failures. After each, the cluster is replaced."""
    run_seed, options, stretched, seeds_per_cluster = PHASES[phase]
    if phase == "restarts":
        run_seed = functools.partial(restart_phase.run_seed, workload=args.workload, restarts=args.restarts)
    elif phase == "buffered":
        run_seed = functools.partial(buffered_phase.run_seed, only=args.fault)
    stretched = stretched and can_stretch() and (phase == "watchers" or not args.real_deadlines)
    least_stretch = BUFFERED_STRETCH if "--buffered" in args.volume_flags else 1
    os.environ[cluster.STRETCH] = str(cluster.STRETCH_FACTOR if stretched else least_stretch)
    options += ",consistency=local" if args.local else ""
    counts: collections.Counter[str] = collections.Counter()
    rig = None
    try:
        for seed in seeds:
            if rig and counts["seeds"] % seeds_per_cluster == 0 and rig.rare_seed != rare_seed(seed):
                used, rig = rig, None
                used.close()
            rig = rig or (BufferedRig if phase == "buffered" else Rig)(
                options, args.patience, rare_seed(seed), stretched, args.volume_flags)
            rig.counts = counts
            counts["seeds"] += 1
            try:
                if args.replay:
                    sequential_phase.replay(rig, args.replay.read())
                else:
                    run_seed(rig, seed)
            except (AssertionError, OSError) as e:
                counts["failed"] += 1
                rare = "" if rig.rare_seed is None else f" with {cluster.RARE}={rig.rare_seed}"
                flags = " --local" * args.local + " --real-deadlines" * args.real_deadlines
                flags += "".join(f" {flag}" for flag in args.volume_flags)
                print(f"FAILED: --phase {phase} --seed {seed}{flags}{rare}\n  {e}")
                for node in rig.cluster.nodes:
                    if node.process and node.process.poll():
                        print(f"  {node.name} exited:", *node.lines[-40:], sep="\n    ")
                    elif phase == "buffered":
                        print(f"  {node.name} said:", *buffered_phase.telling_lines(node), sep="\n    ")
                sys.stdout.flush()
                rig.discard()
                rig = None
                if not args.keep_going:
                    break
    except BaseException:
        if rig:
            rig.discard()
        raise
    if rig:
        rig.close()
    print(f"{phase}: {', '.join(f'{n} {what}' for what, n in counts.items())}", flush=True)
    return counts["failed"]


def seeds_for(phase: str, first: int, args: argparse.Namespace) -> Iterable[int]:
    names = concurrent_phase.WORKLOAD_NAMES
    seeds = (seed for seed in itertools.count(first)
             if phase not in ("concurrent", "faults", "lingering")
             or args.workload in (None, names[seed % len(names)]))
    if not args.seconds:
        return itertools.islice(seeds, args.count)
    end = time.monotonic() + args.seconds / len(args.phase)
    return itertools.takewhile(lambda _: time.monotonic() < end, seeds)


def main() -> int:
    args = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # unmount on the way out
    cluster.PATIENCE_S = 3 * args.patience  # the watchdog must expire first: it can clean up
    for queue, reason in async_io.unavailable().items():
        print(f"skipped: operations by {queue}: {reason}", flush=True)
    if args.replay:
        return run_phase("turns", [0], args)
    first = random.randrange(10 ** 6) if args.seed is None else args.seed
    print(f"first seed: {first}; rare paths are {'not ' * (rare_seed(first) is None)}forced", flush=True)
    if not can_stretch():
        print("the daemon has no hooks (-Dhooks=true), so deadlines are not stretched: a slow writer "
              "excuses a partial value, and may fail the phase `watchers`", flush=True)
    failures = 0
    for phase in args.phase:
        failures += run_phase(phase, seeds_for(phase, first, args), args)
        if failures and not args.keep_going:
            break
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
