#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""figures.py - what figures mean: read from raftfs-bench's lines of JSON, compared, told.

  figures.py short         one line from standard input, in short
  figures.py compare DIR   the figures of DIR/*.jsonl with their targets. Exit status 1 when one is
                           missed or was not measured.

A figure that was measured in several rounds counts with the median of them.
"""
import glob
import json
import os
import statistics
import sys


def short(f):
    if "value" in f:
        return f"{f['name']:28} {f['value']}"
    text = f"{f['name']:28}"
    if f["ops"] > 1:
        text += f" {f['ops_per_s']:9.0f}/s  mean {f['mean_us']:8.0f}  p50 {f['p50_us']:8.0f}" \
                f"  p99 {f['p99_us']:8.0f} us"
    elif f["ops"] == 1:
        text += f" {f['seconds']:9.3f} s"
    if f["command"].startswith("file"):
        text += f"  {f['mib_per_s']:.0f} MiB/s"
    for p in f.get("processes", []):
        text += f"\n{'':28} pid {p['pid']:7}: "
        if f["ops"] > 1:
            text += f"{p['cpu_us_per_op']:.0f} us of CPU an operation, "
        text += f"{p['cpu_percent']:.2f} % of a core, {p['rss_bytes'] / 1e6:.1f} MB"
    if "disk_bytes_per_op" in f:
        text += f"\n{'':28} disk: {f['disk_bytes_per_op']:.0f} bytes written an operation"
    if f["errors"] and f["command"] != "failover":
        text += f"  {f['errors']} FAILED"
    return text


# Of all processes of a run: of the largest or busiest one, or added up.
OF_PROCESSES = {
    "rss_mb": lambda all: max(p["rss_bytes"] for p in all) / 1e6,
    "least_rss_mb": lambda all: min(p["rss_bytes"] for p in all) / 1e6,
    "cpu_percent": lambda all: max(p["cpu_percent"] for p in all),
    "cpu_us_per_op": lambda all: sum(p["cpu_us_per_op"] for p in all),
}


def field_of(figure, field):
    """None: it was measured without processes."""
    if field in OF_PROCESSES:
        return OF_PROCESSES[field](figure["processes"]) if "processes" in figure else None
    return figure["value"] if "value" in figure else figure[field]


class Figures:
    """All rounds of all figures, by name, from every .jsonl file of a folder."""

    def __init__(self, folder):
        self.rounds, self.machines = {}, {}
        for path in sorted(glob.glob(os.path.join(folder, "*.jsonl"))):
            with open(path) as lines:
                for figure in map(json.loads, lines):
                    if figure["name"] == "machine":
                        self.machines[os.path.basename(path)[:-len(".jsonl")]] = figure
                    else:
                        self.rounds.setdefault(figure["name"], []).append(figure)

    def get(self, name, field="value"):
        """The median of the rounds; None when there are none."""
        found = [field_of(f, field) for f in self.rounds.get(name, ())]
        return statistics.median(found) if found and None not in found else None

    def worst(self, name, field="value"):
        return max(field_of(f, field) for f in self.rounds[name])


def ratio(a, b):
    return None if a is None or not b else a / b


class Target:
    """A figure (None: not measured), and what it must not exceed, or with `least` fall below."""

    def __init__(self, what, figure, limit, unit="", least=False, above=False):
        self.what, self.figure, self.limit, self.unit, self.least = what, figure, limit, unit, least
        self.above = above  # the page shows this figure in another section

    def passed(self):
        if self.figure is None:
            return False
        return self.figure >= self.limit if self.least else self.figure <= self.limit

    def as_text(self):
        verdict = "pass" if self.passed() else "----" if self.figure is None else "MISS"
        return f"{verdict}  {self.what:72} {number(self.figure):>7} {'>=' if self.least else '<='} " \
               f"{number(self.limit)} {self.unit}"


def number(n):
    if n is None:
        return "-"
    return f"{n:.0f}" if n >= 100 or n == int(n) else f"{n:.3g}"


def changes(f):
    """Each small change's mean as a multiple of an overwrite's."""
    overwrite = f.get("change overwrite, 1", "mean_us")
    return {name.removeprefix("change ").removesuffix(", 1"): ratio(f.get(name, "mean_us"), overwrite)
            for name in f.rounds if name.startswith("change ")}


def targets(f):
    def of(a, b, field):
        return ratio(f.get(a, field), f.get(b, field))
    tail = ratio(*(f.get("change overwrite, 1", field) for field in ("p99_us", "p50_us")))
    return [
        Target("reads per second on a follower at 2 ms, divided by etcd's",
               of("2-raftfs-get-follower", "2-etcd-get-follower", "ops_per_s"), 10, least=True),
        Target("the write that a stopped lease holder stalls", f.get("stopped-holder-first-s"), 0.2, "s"),
        Target("a writer's rate while a nonvoter 40 ms away reads, divided by its usual rate",
               of("far-reading", "far-idle", "ops_per_s"), 0.9, least=True),
        Target("bytes sent at 1 MB/s, divided by those necessary", f.get("slow-overhead"), 1.3),
        Target("the slowest small change, divided by an overwrite (means)",
               max(changes(f).values(), default=None), 1.5,
               above=True),
        Target("an overwrite's p99, divided by its median", tail, 3),
        Target("compare-and-set, divided by etcd's (medians)", of("raftfs-cas", "etcd-cas", "p50_us"), 1),
        Target("a transaction of 100 keys, divided by etcd's (medians)",
               of("raftfs-txn", "etcd-txn", "p50_us"), 1),
        Target("a lock handover, divided by a write (means)", of("lock handover", "lock write", "mean_us"), 3),
        Target("from kill -9 of the leader to the next write", f.get("raftfs-failover", "seconds"), 0.3, "s",
               above=True),
        Target("from a partition of the leader to the next write", f.get("raftfs-pulled", "seconds"), 1.5, "s",
               above=True),
        Target("spurious elections under load", f.get("false-elections"), 0,
               above=True),
        Target("restart with 10,000 keys", f.get("raftfs-restart", "seconds"), 0.5, "s",
               above=True),
        Target("resident memory with 10,000 keys", f.get("raftfs-idle", "rss_mb"), 40, "MB",
               above=True),
        Target("idle CPU", f.get("raftfs-idle", "cpu_percent"), 0.5, "%",
               above=True),
    ]


def compare(folder):
    judged = targets(Figures(folder))
    for target in judged:
        print(target.as_text())
    passed = sum(target.passed() for target in judged)
    unknown = sum(target.figure is None for target in judged)
    print(f"{passed} of {len(judged)} targets met" + (f", {unknown} not measured" if unknown else ""))
    return 0 if passed == len(judged) else 1


def main(argv):
    if argv[1:] == ["short"]:
        print(short(json.loads(sys.stdin.readline())))
        return 0
    if len(argv) == 3 and argv[1] == "compare":
        return compare(argv[2])
    sys.stderr.write(__doc__)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv))
