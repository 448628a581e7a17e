#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The fault matrix: each half failure of network, disk, DNS and clock, in each place, on real mounts.

A cell is one fault that lasts for 20 s in one place, or 40 s if it only slows it down, while every mount
is probed. It is named

    PLACE:FAULT[:FILE]        for example  leader:large-packets  or  follower:stall:wal

matrix_cells.py lists them, matrix_probes.py has the probes, and matrix_oracle.py what is required.
Needs root, /dev/fuse, network namespaces, nft and tc. RAFTFS names the daemon, which may have sanitizers.
"""
import argparse
import collections
import fnmatch
import multiprocessing
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import traceback
from typing import NamedTuple, TextIO

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import network  # noqa: E402
import slices  # noqa: E402
from cluster import PATIENCE_S, STRETCH  # noqa: E402
from commands import CTL  # noqa: E402
from injector import MODULE, SMALL  # noqa: E402
from matrix_cells import Cell, cells  # noqa: E402
from matrix_oracle import Run  # noqa: E402
from watchdog import watchdog  # noqa: E402

PASSED = "survived", "exited"


class Result(NamedTuple):
    cell: Cell
    outcome: str
    failures: list[str]
    report: str


def isolate() -> None:
    """Bridges and packet filters exist only in the worker's own network namespace."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)  # an idle worker may never run a Python handler
    network.isolate()


def run_cell(cell: Cell) -> Result:
    with tempfile.TemporaryDirectory(prefix="raftfs-matrix-") as top:
        run = Run(os.path.realpath(top), cell)
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        try:
            with watchdog(run.fleet, 10 * PATIENCE_S, "the cell"):
                try:
                    run.run()
                except Exception as e:
                    run.failures.append(f"{str(e) or repr(e)}\n{traceback.format_exc()}")
                run.failures += [f"safety: {text}" for text in run.probes.violations + run.chores.violations]
                report = run.describe()
        except AssertionError as e:
            run.failures.append(f"hang: {e}")
            report = run.describe()
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            run.close()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    outcome = "failed" if run.failures else "exited" if run.exits else "survived"
    return Result(cell, outcome, run.failures, report)


def read_journal(journal: TextIO) -> dict[str, str]:
    """The outcomes of the cells that need not run again."""
    journal.seek(0)
    outcomes = {words[0]: words[1] for line in journal if len(words := line.split()) > 1}
    return {cell: outcome for cell, outcome in outcomes.items() if outcome in PASSED}


def run_cells(chosen: list[Cell], args: argparse.Namespace) -> int:
    with (open(args.journal, "a+") as journal,
          multiprocessing.Pool(args.jobs, isolate, maxtasksperchild=1) as pool):
        done = read_journal(journal)
        outcomes = collections.Counter(done[str(cell)] for cell in chosen if str(cell) in done)
        for result in pool.imap_unordered(run_cell, [cell for cell in chosen if str(cell) not in done]):
            reasons = " | ".join(failure.partition("\n")[0][:300] for failure in result.failures)
            line = f"{result.cell} {result.outcome} {reasons}".rstrip()
            if result.failures or args.verbose:
                print(f"==== {result.cell}", result.report, *result.failures, sep="\n")
            print(line, flush=True)
            print(line, file=journal, flush=True)
            outcomes[result.outcome] += 1
        pool.close()  # a worker that is just starting would miss the SIGTERM of terminate(), and hang
        pool.join()
    print(f"ran {outcomes.total()} cells: {', '.join(f'{n} {what}' for what, n in outcomes.items())}")
    return 1 if outcomes["failed"] else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="CELL",
                        help="only these cells; * matches anything")
    parser.add_argument("--list", action="store_true", help="print the cells instead of running them")
    parser.add_argument("--slice", **slices.OPTION)
    parser.add_argument("--jobs", type=int, default=4 * (os.cpu_count() or 1),
                        help="cells at once; they mostly wait (default: %(default)s)")
    parser.add_argument("--journal", default=os.devnull, metavar="FILE",
                        help="append each outcome there, and skip the cells that it shows as passed")
    parser.add_argument("--verbose", action="store_true", help="print the logs of cells that pass, too")
    args = parser.parse_args()
    matching: dict[Cell, None] = {}
    for pattern in args.patterns:
        if not (found := [cell for cell in cells() if fnmatch.fnmatchcase(str(cell), pattern)]):
            parser.error(f"no cell matches {pattern}; see --list")
        matching |= dict.fromkeys(found)
    chosen = [cell for i, cell in enumerate(matching) if args.slice.has(i)]
    if args.list:
        print(*chosen, sep="\n")
        return 0
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    for path in CTL, SMALL, MODULE:
        if not os.path.exists(path):
            parser.error(f"{path} is missing; build it, or set RAFTFS to the daemon")
    if not shutil.which("nft"):
        parser.error("nft is missing; install nftables")
    if args.jobs < 1:
        parser.error("--jobs must be positive")
    os.environ.pop(STRETCH, None)  # the oracle's 20 s are for the real deadlines
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    return run_cells(chosen, args)


if __name__ == "__main__":
    sys.exit(main())
