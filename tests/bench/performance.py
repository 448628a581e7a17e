#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""performance.py DIR - docs/performance.md, to standard output, from the figures in DIR/*.jsonl.

Tables, plots (SVG, into DIR) and what bounds each. What was not measured is said to be missing.
Sentences with numbers are made from the figures; those without hold whatever the figures are.
"""
import os
import re
import subprocess
import sys
import tempfile
import textwrap

import figures
from figures import number

HERE = os.path.dirname(os.path.abspath(__file__))

HEAD = """# Performance

This page compares raftfs with similar systems and with the limits of the machine, and shows how the cost of
an operation scales with keys, values, members and writers. `tests/bench/publish.sh` took the measurements
and generated the page; the raw data is in [performance/](performance/), as JSON lines.

{machines}

All nodes and clients share one machine, so only the ratios carry over to other hardware. Clients run in a
closed loop: each performs one operation at a time, as a shell script would. Percentiles are of single
operations, and a figure measured in several rounds is the median of the rounds. Times are in microseconds
unless a unit is given."""

HOW = """## How to repeat it

    tests/bench/publish.sh                 # measure everything: half an hour on a quiet machine
    tests/bench/publish.sh writers         # measure one part and regenerate this page
    tests/bench/publish.sh page            # only regenerate this page

The parts are {parts}. They need root, /dev/fuse and the Debian packages of the other systems. Each builds
what it needs, runs in a temporary directory, cleans up, and names any missing packages. The underlying
scripts also run on their own:

    tests/bench/compare.sh                 # against etcd, libraft, bindfs, ext4 and the machine's limits
    tests/bench/scale.sh                   # scaling with keys, values, members and writers
    tests/bench/snapshots.sh               # the effect of snapshots on writers
    tests/bench/transactions.sh            # compare-and-set and 100-key transactions, against etcd
    tests/bench/work.py RAFTFS…            # tar, git, ls, cp and others, beside bindfs
    tests/bench/locks.py RAFTFS            # a lock handover, beside a write
    tests/bench/links.sh                   # against etcd, with round trips of 1, 2 and 40 ms
    examples/poc-report.sh                 # the proof-of-concept report
    tests/bench/pairs.py OLD NEW           # two builds of raftfs, alternately
    tests/bench/watching.py RAFTFS         # inotify latency, and its cost to writers
    tests/bench/scrub.py RAFTFS            # a scrub's time and memory, and its cost to writers

All measurements are taken by `raftfs-bench` (see its `--help`), which can measure any directory, etcd, and
the limits of disk, network and FUSE, and prints text or JSON."""

PARTS = {
    "side-by-side": "comparison with other systems", "killed": "failover after kill -9",
    "pulled": "failover after a partition", "ten-thousand": "restart, memory, idle CPU",
    "busy": "spurious elections", "writers": "1 to 1,000", "members": "1 to 7",
    "values": "16 B to 1 MiB", "keys": "1,000 to 1,000,000", "snapshots": "their cost",
    "report": "docs/report/",
}


def missing(part):
    return f"Not measured here: `tests/bench/publish.sh {part}` does it."


def whole(n):
    return "-" if n is None else f"{n:,.0f}"


def digits(n, unit=1.0, places=2):
    return "-" if n is None else f"{n / unit:.{places}f}"


def table(head, rows, align=None):
    align = align or ["---:"] * len(head)
    lines = [head, align, *rows]
    return "\n".join("| " + " | ".join(map(str, line)) + " |" for line in lines)


def times(a, b):
    """a as a multiple of b."""
    return "-" if not a or not b else f"{a / b:.2g}" if a / b < 10 else f"{a / b:,.0f}"


def as_long(a, b):
    """Completes "takes ..."."""
    return "about as long" if times(a, b) == "1" else f"{times(a, b)} times as long"


def plot_rows(before, rows, after):
    """A function of plots.sh, with a file of the rows among its arguments."""
    with tempfile.NamedTemporaryFile("w", suffix=".tsv") as data:
        for row in rows:
            data.write("\t".join("nan" if cell is None else str(cell) for cell in row) + "\n")
        data.flush()
        subprocess.run([os.path.join(HERE, "plots.sh"), *before, data.name, *after], check=True)


def plot(path, title, x, y, rows, curves, log=False):
    """Rows' first column against those of `curves` (number: name)."""
    plot_rows(["plot_curves", *(["-y"] if log else []), path, title, x, y], rows,
              [f"{column}:{name}" for column, name in curves.items()])


def machines(f):
    """One sentence, or one for each tree that parts were measured with."""
    by_tree = {}
    for part, m in f.machines.items():
        by_tree.setdefault((m["date"], m["commit"]), (m, []))[1].append(part)
    texts = []
    for (date, commit), (m, parts) in sorted(by_tree.items()):
        which = "Measured" if len(by_tree) == 1 else f"Measured ({', '.join(parts)})"
        texts.append(f"{which} on {date}, raftfs {m['raftfs']}, commit {commit}: {m['cores']} cores "
                     f"of {m['cpu']}, {m['memory_bytes'] / 1e9:.0f} GB of memory, Linux {m['linux']}, "
                     f"disk {m['disk']}. Compared with {m['peers']}.")
    return "\n\n".join(texts)


# ---- Beside others ------------------------------------------------------------------------------

PEERS = (
    ("raftfs", "raftfs"), ("etcd", "etcd"), ("libraft, no FUSE, a map in memory", "libraft"),
    ("bindfs on ext4, one machine", "bindfs"), ("ext4, one machine", "ext4"),
)

PEER_FIGURES = (
    ("overwrite, p50, us", "put", "p50_us"), ("overwrite, p99, us", "put", "p99_us"),
    ("overwrite, CPU of all nodes, us", "put", "cpu_us_per_op"),
    ("new key, p50, us", "put-new", "p50_us"), ("new key, CPU, us", "put-new", "cpu_us_per_op"),
    ("overwrite through a follower, p50, us", "put-follower", "p50_us"),
    ("overwrite through a follower, CPU, us", "put-follower", "cpu_us_per_op"),
    ("64 writers, writes/s", "put-64", "ops_per_s"),
    ("64 writers, CPU per write, us", "put-64", "cpu_us_per_op"),
    ("linearizable read on a follower, p50, us", "get-follower", "p50_us"),
    ("linearizable read on a follower, CPU, us", "get-follower", "cpu_us_per_op"),
    ("replication lag, mean, us", "lag", "mean_us"),
    ("64 MiB file in 128 KiB writes, MiB/s", "file", "mib_per_s"),
    ("kill -9 of the leader to the next write, s", "failover", "seconds"),
    ("restart with 10,000 keys, s", "restart", "seconds"),
    ("resident memory with 10,000 keys, largest node, MB", "idle", "rss_mb"),
    ("idle CPU with 10,000 keys, busiest node, %", "idle", "cpu_percent"),
)

LIMITS = (
    ("fdatasync of 4 KiB, one writer", "fdatasync-1", "a write on one disk"),
    ("the same, three at once", "fdatasync-3", "three nodes on one disk"),
    ("a round trip of 64 B over loopback TCP", "tcp", "a request and its reply"),
    ("open, write, close on an empty FUSE filesystem", "fuse", "any filesystem in user space"),
    ("the same without FLUSH", "fuse-noflush", "a FUSE filesystem without locks"),
    ("open, write, close, with the same FUSE requests as raftfs", "fuse-uncached",
     "a filesystem that shows remote changes: LOOKUP, GETATTR, OPEN, GETXATTR, WRITE, FLUSH"),
    ("the same, each WRITE a libraft put", "fuse-libraft-put", "such a mount on a Raft cluster"),
    ("open, read, close, with the same FUSE requests as raftfs", "fuse-get", "a read without a round trip"),
    ("stat of a cached path on ext4", "ext4-stat", "the kernel alone"),
)


def peers(f):
    rows = [[what, *(number(f.get(f"{name}-{figure}", field)) for _, name in PEERS)]
            for what, figure, field in PEER_FIGURES]
    return table(["", *(who for who, _ in PEERS)], rows, ["---"] + ["---:"] * len(PEERS))


PLOTTED = (("overwrite", "put"), ("new key", "put-new"), ("overwrite, follower", "put-follower"),
           ("read, follower", "get-follower"))


def plot_peers(f, folder):
    """Against the one peer that does all of it."""
    rows = [[what, *(f.get(f"{name}-{figure}", "p50_us") for name in ("raftfs", "etcd"))]
            for what, figure in PLOTTED]
    if any(None in row for row in rows):
        return ""
    plot_rows(["plot_bars", f"{folder}/peers.svg", "One client, p50", "microseconds"], rows,
              ["raftfs", "etcd"])
    return "\n\n![Latency of one client, raftfs and etcd](performance/peers.svg)"


def limits(f):
    return table(["limit of this machine", "p50, us", "lower bound for"],
                 [[what, number(f.get(name, "p50_us")), of] for what, name, of in LIMITS],
                 ["---", "---:", "---"])


def verdict(bar):
    return "pass" if bar.passed() else "**missed**" if bar.measured() else "not measured"


def bar_row(bar):
    sign = "≥" if bar.least else "≤"
    is_fixed = bar.basis == "fixed"
    bar_is = f"{sign} {number(bar.factor)} {bar.unit if is_fixed else ''}".strip()
    return [bar.what, f"{number(bar.figure)} {bar.unit}".strip(),
            "" if is_fixed else f"{bar.basis}: {number(bar.peer)}",
            "" if is_fixed else digits(bar.ratio()), bar_is, verdict(bar)]


def floor(f, judged):
    """What the first bars ask for, beside the least that such a write can cost here."""
    floor_us, put = (f.get(name, "p50_us") for name in ("fuse-libraft-put", "raftfs-put"))
    limits_us = [bar.limit for bar in judged[:2]]
    if None in (floor_us, put, *limits_us):
        return ""
    return f""" An empty filesystem that turns each write into a libraft put takes {number(floor_us)} us; raftfs
takes {as_long(put, floor_us)}. The first two targets below correspond to
{times(limits_us[0], floor_us)} and {times(limits_us[1], floor_us)} times that figure."""


def parts_of_a_write(f, judged):
    put, libraft, fuse = (f.get(n, "p50_us") for n in ("raftfs-put", "libraft-put", "fuse-uncached"))
    if None in (put, libraft, fuse):
        return ""
    return f"""
A write consists of replication and FUSE overhead. libraft, which replicates to disk but has no filesystem,
takes {number(libraft)} us for a put. An empty filesystem that handles the same FUSE requests takes {number(fuse)} us. raftfs does
both in {number(put)} us, {as_long(put, libraft + fuse)} as the two together.{floor(f, judged)}
"""


def of_events(f):
    """How often what happens once was made to happen."""
    def count(name):
        return len(f.rounds.get(name, []))
    def slowest(name):
        return f"{number(f.worst(name, 'seconds'))} s"
    if not count("raftfs-failover") or not count("raftfs-pulled"):
        return ""
    minutes = f.get("busy-minutes")
    busy = "" if minutes is None else f" False elections were counted over {number(minutes)} minutes, " \
        "with 64 writers on all mounts and a busy loop on each core."
    return f"\n\nThe raftfs leader was killed {count('raftfs-failover')} times (slowest " \
           f"{slowest('raftfs-failover')}) and partitioned {count('raftfs-pulled')} " \
           f"times (slowest {slowest('raftfs-pulled')}); the etcd leader was killed " \
           f"{count('etcd-failover')} times.{busy}"


def beside(f, folder):
    judged = figures.bars(f)
    passed = sum(bar.passed() for bar in judged)
    rows = table(["figure", "measured", "reference", "ratio", "target", ""], map(bar_row, judged),
                 ["---", "---:", "---:", "---:", "---", "---"])
    return f"""## Comparison with other systems

The systems ran in turn on one machine (rounds: {len(f.rounds.get("raftfs-put", []))}). Clients use the leader unless a row says
follower, and values are 16 bytes. etcd is driven through gRPC by a C client with negligible overhead, one
connection per client; libraft by a small server written for this benchmark. On a filesystem, a write is
open, write, close, and a read is open, read, close; bindfs and ext4 also need an fsync to be as durable as
raftfs. A restart is complete when the mount serves requests, or when etcd answers a local read. etcd's
failover is measured with etcdctl and includes that program's startup.

{peers(f)}{plot_peers(f, folder)}

{limits(f)}
{parts_of_a_write(f, judged)}
### Targets

Of the project's performance targets, {passed} of {len(judged)} are met. The ratio is raftfs's figure divided by the
reference. A target with a unit is absolute; the others limit the ratio.

{rows}{of_events(f)}"""


# ---- As things grow -----------------------------------------------------------------------------

def series(f, part, marker):
    """The sizes that a part has figures of: those of names PART-SIZE-marker."""
    pattern = re.compile(rf"{part}-(\d+){marker}$")
    return sorted(int(m[1]) for m in map(pattern.match, f.rounds) if m)


def column(f, part, sizes, figure, field="value"):
    return [f.get(f"{part}-{n}{figure}", field) for n in sizes]


def by_keys(f, folder):
    sizes = series(f, "keys", "-restart")
    if not sizes:
        return missing("keys")
    def of(figure, field="value"):
        return column(f, "keys", sizes, figure, field)
    put, new, get, stat = (of(name, "p50_us") for name in ("-put", "-new", "-get", "-stat"))
    listing, restart, snapshot = of("-list", "seconds"), of("-restart", "seconds"), of("-snapshot")
    rss = of("-use", "rss_mb")
    rows = list(zip(map(whole, sizes), map(whole, put), map(whole, of("-put", "p99_us")),
                    map(whole, new), map(whole, get), map(whole, stat),
                    map(whole, of("-put", "cpu_us_per_op")),
                    (digits(n, 1000, 1) for n in of("-put", "disk_bytes_per_op")), map(whole, rss),
                    map(digits, listing), map(digits, snapshot), map(digits, restart)))
    plot(f"{folder}/keys.svg", "An operation as keys grow, p50", "keys", "microseconds",
         list(zip(sizes, put, new, get, stat)),
         {2: "overwrite", 3: "new key", 4: "read on a follower", 5: "stat on a follower"})
    few = "" if sizes[-1] >= 1000000 else \
        f"\nKey creation stopped at {whole(sizes[-1])}, at its time limit or the requested count.\n"
    head = ["keys", "overwrite", "p99", "new key", "read", "stat", "CPU", "disk, kB", "memory, MB",
            "list, s", "snapshot, s", "restart, s"]
    return f"""{table(head, rows)}

![An operation as keys grow](performance/keys.svg)
{few}
From {whole(sizes[0])} to {whole(sizes[-1])} keys ({times(sizes[-1], sizes[0])} times as
many), an overwrite takes {as_long(put[-1], put[0])}, creating a key {as_long(new[-1], new[0])}, and
a read {as_long(get[-1], get[0])}. Each operation walks SQLite's B-trees, whose depth is logarithmic in the
number of keys; once the state outgrows SQLite's cache, random access also rereads pages. Memory grew by a
factor of {times(rss[-1], rss[0])}: the state is on disk, and memory holds only SQLite's cache and a cache of
names and attributes, both of fixed size. A listing and a snapshot visit every key. A restart visits none: it
opens the database and replays the rest of the log."""


def by_values(f, folder):
    sizes = series(f, "values", "-ext4")
    if not sizes:
        return missing("values")
    def of(figure, field):
        return column(f, "values", sizes, figure, field)
    put, get, ext4 = (of(name, "p50_us") for name in ("-put", "-get", "-ext4"))
    disk, rate = of("-put", "disk_bytes_per_op"), of("-put-8", "mib_per_s")
    rows = list(zip(map(whole, sizes), map(whole, put), map(whole, of("-put", "p99_us")),
                    map(whole, of("-put", "cpu_us_per_op")), map(whole, get), map(digits, rate), (digits(n, 1000, 1) for n in disk),
                    map(whole, ext4)))
    plot(f"{folder}/values.svg", "An operation as values grow, p50", "bytes of a value",
         "microseconds", list(zip(sizes, put, get, ext4)),
         {2: "overwrite", 3: "read on a follower", 4: "ext4 with fsync"}, log=True)
    head = ["bytes", "overwrite", "p99", "CPU", "read", "8 writers, MiB/s", "disk, kB", "ext4+fsync"]
    return f"""{table(head, rows)}

![An operation as values grow](performance/values.svg)

The cost of a small value is dominated by round trips and fdatasync, that of a large one by its size. Here
three logs and three databases share one disk, and each stores the whole value. Overwriting
{whole(sizes[-1])} bytes therefore writes {times(disk[-1], sizes[-1])} times that much to disk, and
takes {as_long(put[-1], put[0])} as overwriting {whole(sizes[0])} bytes (on plain ext4,
{as_long(ext4[-1], ext4[0])}). A 1 MiB value takes two commands, because one carries at most 1,044,480 bytes."""


def by_members(f, folder):
    sizes = series(f, "members", "-put-64")
    if not sizes:
        return missing("members")
    def of(figure, field):
        return column(f, "members", sizes, figure, field)
    put, put99, cpu = (of("-put", name) for name in ("p50_us", "p99_us", "cpu_us_per_op"))
    rate, busy = of("-put-64", "ops_per_s"), of("-put-64", "busy_cores")
    rows = list(zip(sizes, map(whole, put), map(whole, put99), map(whole, cpu), map(whole, rate),
                    map(digits, busy), map(whole, of("-put-64", "rss_mb"))))
    plot(f"{folder}/members.svg", "A write as members grow", "members", "microseconds",
         list(zip(sizes, put, put99)), {2: "p50", 3: "p99"})
    head = ["members", "one writer", "p99", "CPU", "64 writers, /s", "cores busy", "memory, MB"]
    return f"""{table(head, rows)}

![A write as members grow](performance/members.svg)

A single member needs no network. With two or more, a write waits for one round trip and for the slowest
disk of the fastest majority, so on separate machines each further member costs the leader little more than
one message. Here all members share {cores(f)} cores and one disk: with {sizes[-1]} members
a write uses {times(cpu[-1], cpu[0])} times the CPU that it uses with {sizes[0]}, takes
{as_long(put[-1], put[0])}, and 64 writers get {times(rate[-1], rate[0])} times the throughput."""


def cores(f):
    return next((m["cores"] for m in f.machines.values()), "the same")


def what_is_full(f, sizes, rate, busy):
    best = max(range(len(sizes)), key=lambda i: rate[i])
    text = f"peak, {whole(rate[best])} writes/s, was reached with {whole(sizes[best])} writers, when " \
           f"{digits(busy[best])} of {cores(f)} cores were busy (nodes and clients together). "
    if busy[best] >= 0.85 * float(cores(f)):
        return text + "CPU is the bottleneck."
    return text + "CPU is not the bottleneck: writers wait for the disk and for each other."


def by_writers(f, folder):
    sizes = series(f, "writers", "")
    if not sizes:
        return missing("writers")
    def of(field):
        return column(f, "writers", sizes, "", field)
    rate, p50, p99, busy = (of(n) for n in ("ops_per_s", "p50_us", "p99_us", "busy_cores"))
    cpu, disk = of("cpu_us_per_op"), of("disk_bytes_per_op")
    rows = list(zip(map(whole, sizes), map(whole, rate), (digits(n, 1000) for n in p50),
                    (digits(n, 1000) for n in p99), map(whole, cpu), map(digits, busy),
                    (digits(n, 1000, 1) for n in disk)))
    plot(f"{folder}/writers.svg", "Throughput as writers grow", "writers", "writes/s",
         list(zip(sizes, rate)), {2: "writes/s"})
    plot(f"{folder}/latency.svg", "Latency as writers grow", "writers", "milliseconds",
         [(n, a / 1000, b / 1000) for n, a, b in zip(sizes, p50, p99)], {2: "p50", 3: "p99"},
         log=True)
    head = ["writers", "writes/s", "p50, ms", "p99, ms", "CPU", "cores busy", "disk, kB"]
    return f"""{table(head, rows)}

![Throughput as writers grow](performance/writers.svg)

![Latency as writers grow](performance/latency.svg)

A single writer waits for each fdatasync and round trip in turn. Writes that arrive during one sync share
the next (group commit). Disk traffic per write was {digits(disk[0], 1000, 1)} kB with the fewest writers and
{digits(disk[-1], 1000, 1)} kB with the most. The {what_is_full(f, sizes, rate, busy)} Beyond the peak, more
writers only add latency."""


SCALE = """## Keys

The keys are spread over eight directories and have 16-byte values. One client overwrites, reads and stats
random keys; reads and stats are linearizable and run on a follower. "CPU" is the sum over all nodes and
"disk" the bytes written, both per overwrite. "memory" is that of the largest node, and "list" reads every name.

{keys}

## Values

One client overwrites and reads one key; throughput is measured with eight. The last column is the same write
with fsync on the local ext4.

{values}

## Members

All members vote. One writer, or 64 on distinct keys, write through the leader's mount.

{members}

## Writers

Each writer has its own key and writes through the leader's mount.

{writers}"""


def snapshots(folder):
    path = os.path.join(folder, "snapshots.md")
    if not os.path.exists(path):
        return "## Snapshots\n\n" + missing("snapshots")
    with open(path) as file:
        return file.read().rstrip()


def wrapped(text):
    """Paragraphs with lines of equal length again, now that figures stand in them."""
    blocks = text.split("\n\n")
    return "\n\n".join(b if b[:1] in "|#! " else textwrap.fill(
        b, 105, break_long_words=False, break_on_hyphens=False) for b in blocks)


def page(folder):
    f = figures.Figures(folder)
    parts = ", ".join(f"`{part}` ({what})" for part, what in PARTS.items())
    text = "\n\n".join((
        HEAD.format(machines=machines(f)), beside(f, folder),
        SCALE.format(keys=by_keys(f, folder), values=by_values(f, folder),
                     members=by_members(f, folder), writers=by_writers(f, folder)),
        snapshots(folder), HOW.format(parts=parts)))
    return wrapped(re.sub("\n\n\n+", "\n\n", text))


def main(argv):
    if len(argv) != 2:
        sys.stderr.write(__doc__)
        return 2
    print(page(argv[1]))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
