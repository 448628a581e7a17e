#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""figures.py - reads raftfs-bench's lines of JSON.

  figures.py short   prints one line from standard input, in short

A figure that was measured in several rounds counts with the median of them.
"""
import glob
import json
import os
import statistics
import sys

MISSED = 4  # exit status: all was measured, but a target is missed


def tell(name: str, **fields: float) -> None:
    """Prints a figure, for the scripts that measure without raftfs-bench."""
    print(json.dumps({"name": name, **fields}), flush=True)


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
    return figure[field] if field in figure else figure["value"]


class Figures:
    """All rounds of all figures, by name, from every .jsonl file of a folder."""

    def __init__(self, folder):
        self.rounds, self.machines, self.parts = {}, {}, {}
        for path in sorted(glob.glob(os.path.join(folder, "*.jsonl"))):
            part = os.path.basename(path)[:-len(".jsonl")]
            with open(path) as lines:
                for figure in map(json.loads, lines):
                    if figure["name"] == "machine":
                        self.machines[part] = figure
                    else:
                        self.rounds.setdefault(figure["name"], []).append(figure)
                        self.parts[figure["name"]] = part

    def get(self, name, field="value"):
        """The median of the rounds; None when there are none."""
        found = [field_of(f, field) for f in self.rounds.get(name, ())]
        return statistics.median(found) if found and None not in found else None

    def worst(self, name, field="value"):
        return max(field_of(f, field) for f in self.rounds[name])


def ratio(a, b):
    return None if a is None or not b else a / b


def number(n):
    if n is None:
        return "-"
    return f"{n:.0f}" if n >= 100 or n == int(n) else f"{n:.3g}"


def changes(f):
    """Each small change's mean as a multiple of an overwrite's."""
    overwrite = f.get("change overwrite, 1", "mean_us")
    return {name.removeprefix("change ").removesuffix(", 1"): ratio(f.get(name, "mean_us"), overwrite)
            for name in f.rounds if name.startswith("change ")}


def main(argv):
    if argv[1:] == ["short"]:
        print(short(json.loads(sys.stdin.readline())))
        return 0
    sys.stderr.write(__doc__)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv))
