#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""performance.py TOP - writes TOP/docs/reference/performance.md from the figures in performance/ beside it.

It also writes the plots, and replaces the table of figures in TOP/README.md. Each figure appears once in the
page; what was not measured is said to be missing. Sentences with measured numbers are made from the
figures; the others hold whatever the figures are.
"""
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import textwrap

import figures
from figures import number, ratio

HERE = os.path.dirname(os.path.abspath(__file__))

HEAD = """# Performance

This page compares raftfs with etcd over delayed links and with other file systems on real programs, and shows
how costs grow with writers, values, members and keys. `tests/bench/publish.sh` took the measurements and generated
the page; the raw data is in [performance/](performance/), as JSON lines.

## Method

{machines}

A cluster has three nodes. They reach each other through a proxy that delays TCP, with a round trip of 1 ms
unless a section says otherwise. A writer or reader runs on its node's machine, uses the leader unless a row says
follower, and performs one operation at a time. Values have 16 bytes. A write is open, write, close, and a read
is open, read, close; all reads are linearizable. etcd is driven through gRPC by a C program, over the same
kind of links. A figure that was measured in several rounds is the median of the rounds.

All nodes, proxies, writers and readers share one machine's cores and disk. Times that consist mostly of round
trips will be similar on other hardware. For all other figures, expect only the ratio between the systems to be
similar. Each figure of one writer at 1 and 2 ms rests on 10,000 writes. The other runs last seconds, so their p99
may rest on a few samples, and at 40 ms it may be the maximum."""

HOW = """## How to repeat it

    tests/bench/publish.sh                 # measure everything: at most 75 minutes, on a quiet machine
    tests/bench/publish.sh writers         # measure one part and regenerate this page
    tests/bench/publish.sh page            # only regenerate this page
    tests/bench/publish.sh -s /tmp/trial   # try the scripts with tiny sizes

The parts are {parts}; `report` writes [docs/report/](../report/report.md). They need root, /dev/fuse and the
Debian packages bindfs, glusterfs-server, git, inotify-tools and gnuplot-nox; `reads` needs nginx and php-cli,
`writes` rsync, sqlite3 and nodejs, `http` `consul` in PATH, and
`size` 50 GB of disk. etcd 3.5 is unpacked from Debian 13's
packages into `build/etcd`, also on Debian 12; to use another 3.5, set `RAFTFS_ETCD` to a directory with `bin/etcd` and
`bin/etcdctl`. Each part
runs in a temporary directory and cleans up; one that fails keeps its earlier figures. publish.sh shows the script behind each part. These take any
builds of the daemon, and measure them in turns:

    tests/bench/work.py OLD NEW            # tar, git, ls, cp and others
    tests/bench/writes.py NEW --old OLD    # programs that write; --help has larger and concurrent runs
    tests/bench/counts.py OLD NEW          # commands, calls, bytes and instructions per write
    tests/bench/changes.py OLD NEW         # each kind of small change
    tests/bench/pairs.py OLD NEW           # writes, reads and locks, with their CPU time
    tests/bench/pairs.py etcd NEW          # the same beside etcd
    tests/bench/catch_up.py OLD NEW        # a backup, and catching up by snapshot and by log
    tests/bench/delays.py reach OLD NEW    # a change to one client; or watch: a new watch's first event

`tests/bench/growth.py` measures each raftfsctl command, HTTP route and file operation at two sizes.

`raftfs-bench` (see its `--help`) measures any directory or etcd, and prints text or JSON."""

PARTS = ("links", "work", "reads", "writes", "changes", "transactions", "locks", "watching", "fleet", "killed",
         "pulled", "ten-thousand", "busy", "writers", "values", "members", "keys", "snapshots", "size", "history",
         "sync", "http", "scrub", "restart")
ROUND_TRIPS_MS = (1, 2, 40)


def missing(part):
    return f"Not measured here: `tests/bench/publish.sh {part}` does it."


def whole(n):
    return "-" if n is None else f"{n:,.0f}"


def digits(n, unit=1.0, places=2):
    return "-" if n is None else f"{n / unit:.{places}f}"


def table(head, rows, alignment="---:"):
    """The first column names the row; the others are numbers by default."""
    lines = [head, ["---"] + [alignment] * (len(head) - 1), *rows]
    return "\n".join("| " + " | ".join(map(str, line)) + " |" for line in lines)


def ms(f, name, field):
    return number(ratio(f.get(name, field), 1000))


def latency(f, name):
    return [ms(f, name, field) for field in ("mean_us", "p50_us", "p99_us")]


def rate(f, name):
    """Of a figure that was measured with the leader's process alone."""
    return [whole(f.get(name, field)) for field in ("ops_per_s", "cpu_us_per_op")]


def series(f, part, marker):
    """The sizes that a part has figures of: those of names PART-SIZE-marker."""
    pattern = re.compile(rf"{part}-(\d+){marker}$")
    return sorted(int(m[1]) for m in map(pattern.match, f.rounds) if m)


def plot_rows(before, rows, after):
    """A function of plots.sh, with a file of the rows among its arguments."""
    with tempfile.NamedTemporaryFile("w", suffix=".tsv") as data:
        for row in rows:
            data.write("\t".join("nan" if cell is None else str(cell) for cell in row) + "\n")
        data.flush()
        subprocess.run([os.path.join(HERE, "plots.sh"), *before, data.name, *after], check=True)


def plot(path, title, x, y, rows, curves):
    """Rows' first column against those of `curves` (number: name)."""
    plot_rows(["plot_curves", path, title, x, y], rows,
              [f"{column}:{name}" for column, name in curves.items()])


def machines(f):
    """One sentence, or one for each day, version and processor that parts were measured with."""
    by_run = {}
    for part, m in f.machines.items():
        by_run.setdefault((m["date"], m["raftfs"], m["cpu"]), (m, []))[1].append(part)
    texts = []
    for (date, version, _), (m, parts) in sorted(by_run.items(), reverse=True):
        which = f"Measured ({', '.join(parts)})"
        if len(texts) == len(by_run) - 1:
            which = "The other parts were measured" if texts else "Measured"
        texts.append(f"{which} on {date} with raftfs {version}: {m['cores']} cores "
                     f"of {m['cpu']}, {m['memory_bytes'] / 1e9:.0f} GB of memory, Linux {m['linux']}, "
                     f"disk {m['disk']}. Compared with {m['peers']}."
                     + (" raftfs and etcd use TLS between their nodes." if m.get("encrypted") else ""))
    steal = f.get("steal-percent")
    noise = "" if not steal else \
        f" It is a virtual machine, whose host took {steal:.1f} % of the CPU time in the median part " \
        f"of the run and {f.worst('steal-percent'):.1f} % in the worst; that inflates means and tails."
    return "\n\n".join(texts) + noise


# ---- Over links ---------------------------------------------------------------------------------

OPERATIONS = (("write", "put-leader"), ("write, follower", "put-follower"), ("read", "get-leader"),
              ("read, follower", "get-follower"))
COMMANDS = (("`cat a/b/c/file`", "cat"), ("`ls -l`, 20 files", "ls"), ("`echo v > key`", "echo"))


def links(f, folder):
    def beside_reader(node):
        return digits(ratio(*(f.get(f"{node}-{state}", "ops_per_s") for state in ("reading", "idle"))))
    rows = [[what, trip, *latency(f, f"{trip}-raftfs-{name}"), *latency(f, f"{trip}-etcd-{name}"),
             whole(min(f.get(f"{trip}-{system}-{name}", "ops") or 0 for system in ("raftfs", "etcd")))]
            for what, name in OPERATIONS for trip in ROUND_TRIPS_MS]
    plot_rows(["plot_bars", f"{folder}/peers.svg", "One writer or reader, round trip 2 ms, mean", "microseconds"],
              [[what, *(f.get(f"2-{system}-{name}", "mean_us") for system in ("raftfs", "etcd"))]
               for what, name in OPERATIONS], ["raftfs", "etcd"])
    commands = [[what, trip, *(number(ratio(f.get(f"{trip}-{name}-{when}-s"), 0.001))
                               for when in ("after-idling", "again")),
                 *(digits(f.get(f"{trip}-{name}-again-{count}"), 1, 1)
                   for count in ("read-requests", "commands", "fuse-requests"))]
                for what, name in COMMANDS for trip in ROUND_TRIPS_MS[1:]]
    return f"""Times are in milliseconds. The last column is the size of the smaller of the two samples.

{table(["", "round trip", "raftfs mean", "median", "p99", "etcd mean", "median", "p99", "operations"], rows)}

![Latency of one writer or reader, raftfs and etcd](performance/peers.svg)

In both systems a write takes one round trip on the leader and two on a follower. So does a read in etcd;
raftfs reads under a [lease](../design/leases.md#how-a-read-is-made-current), without a round trip. A follower that has
not read for a second has no lease, and its first request asks the leader. The next table shows single runs of
commands on a follower, including the start of the program, and the counts per repeated run.

{table(["", "round trip", "after idling, ms", "again, ms", "reads sent to the leader", "Raft commands",
        "FUSE requests"], commands)}

A commit waits for every follower that holds a lease. At 2 ms, a writer reached {beside_reader("follower")} times
its usual rate beside a reading follower, and {beside_reader("far")} times beside a reading nonvoter 40 ms away. When a
follower was suspended while it held a lease, one write waited for {digits(f.get("stopped-holder-first-s"))} s; the slowest of the next
100 took {ms(f, "stopped-holder-next", "max_us")} ms. Over links of 1 MB/s, two writes of 1 MB reached both followers
in {digits(f.get("slow-s"), 1, 1)} s, with {digits(f.get("slow-overhead"))} bytes sent for each byte of data."""


# ---- Real work ----------------------------------------------------------------------------------

# Target, heading, and what it is.
FILE_SYSTEMS = (
    ("bindfs", "bindfs", "passes each request to the local disk, and neither syncs nor replicates"),
    ("glusterfs", "GlusterFS", "three replicas and default options, so it syncs only when a program asks and caches "
                               "attributes; mounted on one server, 1 ms from the other two"),
    ("1 leader", "leader", "raftfs with default options, on the leader"),
    ("1 follower", "follower", "the same cluster, on a follower"),
    ("1 local", "local", "raftfs with `-o consistency=local`, on the leader"),
)
COUNTS = (("1 leader", "Raft commands", "commands"), ("1 leader", "FUSE requests", "requests"),
          ("1 local", "requests, local", "requests"))


def work(f, _):
    names = [rounds[0]["work"] for name, rounds in f.rounds.items() if name.endswith(", 1 leader")]
    systems, counts = ([row for row in rows if f"work untar, {row[0]}" in f.rounds]
                       for rows in (FILE_SYSTEMS, COUNTS))
    rows = [[name, *(digits(f.get(f"work {name}, {target}", "median_s")) for target, _, _ in systems),
             *(whole(f.get(f"work {name}, {target}", field)) for target, _, field in counts)]
            for name in names]
    legend = table(["column", "what it measures"], [row[1:] for row in systems], "---")
    return f"""The tree has 84 source files in 73 directories; `touch` and `ls -l` work on 200 files, and `cp` and `cat`
on one of 25 MiB (`work.py --scale 0.1`). "cp inside" copies within the mount. Times are in seconds, the median
of three rounds.

{table(["", *(heading for _, heading, _ in systems + counts)], rows)}

{legend}

These programs make one change at a time, and on raftfs each change is durable on a majority before its system
call returns. So each Raft command costs them the time of a write. By default the kernel caches no
names, so each step of a path is a FUSE request. The counts do not depend on the machine, and a test limits them."""


READERS = {"python": "Python's imports", "php": "PHP, 100 classes", "nginx": "nginx, 200 GETs",
           "git": "`git status`", "ls": "`ls -l`, 100 files"}
READ_TARGETS = {"bindfs": "bindfs", "glusterfs": "GlusterFS", "ordinary": "ordinary directory",
                "cached": "cached volume"}


def reads(f, _):
    def rows(cell):
        return [[what, *(cell(f"reads {reader}, {target}") for target in READ_TARGETS)]
                for reader, what in READERS.items()]
    times = rows(lambda name: " / ".join(number(f.get(name, f"{which}_ms")) for which in ("mean", "median", "max")))
    means = ["as a multiple of bindfs", *(digits(f.get(f"reads, {target}")) for target in READ_TARGETS)]
    return f"""The programs run without privileges and reach the tree through a bind mount, as in a container. Each run
directly follows another, as on a busy server. The last two columns are raftfs on a follower; the volume was made with
`raftfsctl volume create --cached`. The file systems took turns for {whole(f.get("reads ls, cached", "rounds"))} rounds. The last
row is the geometric mean, over the programs, of the median of the rounds' ratios.

{table(["mean / median / slowest, ms", *READ_TARGETS.values()], [*times, means])}

{table(["FUSE requests, median", *READ_TARGETS.values()], rows(lambda name: whole(f.get(name, "requests"))))}"""


WRITERS = {"tar": "`tar -x`", "cp": "`cp -a`", "rsync": "`rsync -a`", "clone": "`git clone`",
           "checkout": "`git checkout`", "rm": "`rm -r`", "stream": "1,000 writes of 4 KiB",
           "echo": "100 rewrites of one file", "insert": "SQLite, 100 INSERTs", "select": "SQLite, 1,000 SELECTs",
           "gcc": "`gcc`, 30 files and a link", "node": "200 of Node's `copyFileSync`"}
WRITE_TARGETS = {"bindfs": "bindfs", "glusterfs": "GlusterFS", "plain": "plain volume", "buffered": "`--buffered`",
                 "cached": "`--buffered --cached`"}


def writes(f, _):
    def rows(cell, targets):
        return [[what, *(cell(f"writes {writer}, {target}") for target in targets)]
                for writer, what in WRITERS.items()]

    def counts(heading, field, targets):
        return table([heading, *map(WRITE_TARGETS.get, targets)],
                     rows(lambda name: whole(f.get(name, field)), targets))
    times = rows(lambda name: " / ".join(number(f.get(name, f"{which}_ms")) for which in ("mean", "median")),
                 WRITE_TARGETS)
    means = ["as a multiple of bindfs",
             *(digits(f.get(f"writes, {target}")) for target in WRITE_TARGETS)]
    return f"""The tree has 200 files, ten to a directory, and SQLite is in WAL mode. The last three columns are raftfs on a
follower, where each program is followed by an fsync, so its time includes its last commit. The file systems took turns
for {whole(f.get("writes tar, buffered", "rounds"))} rounds. The last row is the geometric mean, over the programs, of the median of
the rounds' ratios.

{table(["mean / median, ms", *WRITE_TARGETS.values()], [*times, means])}

{counts("commits, median", "commits", ("plain", "buffered", "cached"))}

{counts("FUSE requests, median", "requests", WRITE_TARGETS)}"""


def changes(f, _):
    multiples = figures.changes(f)
    slowest = max(multiples, key=multiples.get)
    rows = [[name, *(digits(ratio(f.get(f"change {name}, 1", field), f.get("change overwrite, 1", "mean_us")))
                     for field in ("mean_us", "p50_us", "p99_us"))] for name in multiples]
    return f"""Each change was made {whole(f.get(f"change {slowest}, 1", "ops"))} times. Times are multiples of the mean
of a 16-byte overwrite.

{table(["", "mean", "median", "p99"], rows)}"""


def transactions(f, _):
    ways = {"raftfs": "raftfs, by path", "raftfs-kept": "raftfs, by a kept descriptor", "etcd": "etcd"}
    rows = [[what, way, *latency(f, f"{system}-{name}"), *rate(f, f"{system}-{name}-16")]
            for what, name in (("compare-and-set", "cas"), ("100 keys", "txn"), ("100 random keys", "random"))
            if f"raftfs-{name}" in f.rounds for system, way in ways.items()]
    return f"""One request to `.raft/txn`, or one Txn of etcd. A writer opens `.raft/txn` by its path each time, or by a
[kept descriptor](transactions.md#many-transactions-at-once). Each of etcd's writers keeps its connection. Times are
those of one writer, in milliseconds. A writer sets its own keys again and again, or random ones out of 100,000.

{table(["", "", "mean", "median", "p99", "16 writers, per second", "leader's CPU for each, µs"], rows)}"""


def locks(f, _):
    mean, median, p99 = latency(f, "lock handover")
    return f"""Six processes on three nodes take turns at one flock. From one grant to the next took {mean} ms (median
{median}, p99 {p99})."""


def watching(f, _):
    first, median, slowest = (number(f.get("watch-event", f"{which}_ms")) for which in ("first", "median", "max"))
    few, many = series(f, "watch", "-cpu-ms")
    return f"""An event on a follower arrived {median} ms after the write began on the leader (the median of 100; the
slowest after {slowest} ms, a new watch's first after {first} ms). With that directory watched on every node, 64
writers elsewhere in the tree reached {digits(f.get("watch-writers"))} times their unwatched rate. Watching {few:,}
directories and reporting a write in each took a follower {whole(f.get(f"watch-{few}-cpu-ms"))} ms of CPU, and {many:,}
took {whole(f.get(f"watch-{many}-cpu-ms"))} ms."""


def fleet(f, folder):
    sizes = series(f, "fleet", "-reach-ms")
    rows = [[what, *(digits(f.get(f"fleet-{n}-{name}", field), unit, places) for n in sizes)]
            for what, name, field, unit, places in (
                ("a change reaches all clients: median, ms", "reach-ms", "value", 1, 1),
                ("the same: slowest, ms", "reach-ms", "max", 1, 1),
                ("a writer in another volume, as a multiple of its rate without clients", "writes-ratio", "value", 1, 2),
                ("all simulated clients reconnect at once, s", "reconnect-s", "value", 1, 2),
                ("elections during the run", "elections", "value", 1, 0),
                ("the members' CPU for an idle client, microseconds per second", "idle-us", "value", 1, 1),
                ("their CPU for each client and change, microseconds", "change-us", "value", 1, 1),
                ("growth of the members' memory for each client, kB", "member-kb", "value", 1, 0),
                ("a client's resident memory, MB", "client-kb", "value", 1000, 1),
                ("its part that is not shared, MB", "client-private-kb", "value", 1000, 1))]
    fan_out = [[f"{system}: {what}, ms", *(digits(f.get(f"fleet-{n}-{system}-fan-out-ms", field), 1, 1) for n in sizes)]
               for system in ("raftfs", "etcd") for what, field in (("median", "value"), ("slowest", "max"))]
    compared = table(["clients", *map(whole, sizes)], fan_out) if series(f, "fleet", "-etcd-fan-out-ms") else missing("fleet")
    estimate = "\n\n[performance/fleets.md](performance/fleets.md) estimates what larger fleets cost." \
        if os.path.exists(f"{folder}/fleets.md") else ""
    return f"""Three members serve one volume to read-only [clients](../fleets.md), without added delay. 30 clients are real
mounts. The others are simulated by one Python process, whose time for reading a change is included. Each has a TLS connection of its own, and one in ten is stopped. CPU time is that of
the threads that serve clients.

{table(["clients", *map(whole, sizes)], rows)}{estimate}

Those real mounts share the members' cores, and etcd has nothing like them. So the time until a change has reached
all clients is compared with etcd's watchers in a run without mounts, in which the same loop reads both systems'
connections (`tests/bench/fan_out.py`).

{compared}"""


# ---- Failures -----------------------------------------------------------------------------------

def failures(f, _):
    def count(name):
        return len(f.rounds.get(name, []))
    rows = [[what, *(number(f.get(f"{system}-{name}", field)) for system in ("raftfs", "etcd"))]
            for what, name, field in (
                ("kill -9 of the leader to the next write, s", "failover", "seconds"),
                ("partition of the leader to the next write, s", "pulled", "seconds"),
                ("restart with 10,000 keys, s", "restart", "seconds"),
                ("resident memory with 10,000 keys, largest node, MB", "idle", "rss_mb"),
                ("idle CPU with 10,000 keys, busiest node, %", "idle", "cpu_percent"))]
    return f"""These were measured without added delay.

{table(["", "raftfs", "etcd"], rows)}

The raftfs leader was killed {count("raftfs-failover")} times (slowest {number(f.worst("raftfs-failover", "seconds"))} s)
and partitioned {count("raftfs-pulled")} times (slowest {number(f.worst("raftfs-pulled", "seconds"))} s). Each
partition heals after that write. The etcd leader was killed {count("etcd-failover")} times; its figure includes the start of etcdctl. A restart is complete
when the mount serves requests, or when etcd answers a local read. With 64 writers on all mounts and a busy loop on
each core, there were {whole(f.get("false-elections"))} elections in {number(ratio(f.get("busy-minutes"), 1 / 60))} s."""


# ---- As things grow -----------------------------------------------------------------------------

def writers(f, folder):
    sizes, systems = series(f, "writers", "-raftfs"), ("raftfs", "etcd")
    labels = {n: whole(n) for n in sizes} | {"new": "64, new keys", "random": "64, random keys out of 100,000"}
    rows = [[label, *(cell for system in systems for cell in (
        *rate(f, f"writers-{n}-{system}"), *latency(f, f"writers-{n}-{system}")[1:]))]
            for n, label in labels.items() if f"writers-{n}-raftfs" in f.rounds]
    columns = [column for system in systems for column in (f"{system}, writes/s", "CPU, µs", "median, ms", "p99")]
    plot(f"{folder}/writers.svg", "Throughput as writers grow", "writers", "writes/s",
         [[n, *(f.get(f"writers-{n}-{system}", "ops_per_s") for system in systems)] for n in sizes],
         {2: "raftfs", 3: "etcd"})
    return f"""Each writer overwrites its own key, unless the row names others. Writes that arrive during one sync share the next
(group commit). CPU time is the leader's for each write, which limits a cluster on three machines. The new keys
share a directory, in which the kernel creates one file at a time.

{table(["writers", *columns], rows)}

![Throughput as writers grow](performance/writers.svg)"""


def values(f, _):
    rows = [[whole(n), *latency(f, f"values-{n}-put"), ms(f, f"values-{n}-get", "mean_us"),
             digits(f.get(f"values-{n}-put", "disk_bytes_per_op"), n, 1)] for n in series(f, "values", "-get")]
    aged = [[f"{whole(n)}, after 140,000 small files", *latency(f, f"aged-{n}-put"), "-",
             digits(f.get(f"aged-{n}-put", "disk_bytes_per_op"), n, 1)] for n in series(f, "aged", "-put")]
    return f"""Times are in milliseconds. The last column counts all three nodes. Each writes a value to its log, to
SQLite's write-ahead log and to the database, unless it is overwritten before that. With
[history](../history.md), it also keeps the value that was replaced.

{table(["bytes", "write, mean", "median", "p99", "read on a follower, mean", "bytes to disk per byte"], rows + aged)}"""


def members(f, _):
    rows = [[n, *latency(f, f"members-{n}-put"), ms(f, f"members-{n}-put", "cpu_us_per_op")]
            for n in series(f, "members", "-put")]
    return f"""All members vote. A single member needs no network. With more, a write waits for one round trip and for
the slowest disk of the fastest majority. Times are in milliseconds.

{table(["members", "write, mean", "median", "p99", "CPU of all nodes"], rows)}"""


def keys(f, _):
    rows = [[whole(n), *(whole(f.get(f"keys-{n}-{name}", "p50_us")) for name in ("put", "new", "get", "stat")),
             *(whole(f.get(f"keys-{n}-use", field)) for field in ("rss_mb", "least_rss_mb")),
             *(digits(f.get(f"keys-{n}-{name}", "seconds")) for name in ("list", "snapshot", "restart"))]
            for n in series(f, "keys", "-restart")]
    return f"""This section and the next measure the store, without added delay. The keys are spread over eight
directories. One process overwrites random keys, and reads them on a follower; those times are medians in
microseconds. Memory is that of the node through which the keys were made, and of the smallest one.

{table(["keys", "overwrite", "new key", "read", "stat", "memory, MB", "smallest", "list all, s", "snapshot, s",
        "restart, s"], rows)}

The state is on disk, and its caches have fixed sizes. On Linux before 6.18 or with `consistency=local`, memory also
grows with the [files that the kernel has cached](limits.md). A listing and a snapshot visit every key. A
restart visits none: it opens the database and replays the rest of the log."""


# ---- Operating ----------------------------------------------------------------------------------

def size(f, _):
    sizes = series(f, "size", "-elections")
    rows = [[what, *(digits(f.get(f"size-{n}-{name}", field), unit, places) for n in sizes)]
            for what, name, field, unit, places in (
                ("size of a backup, GiB", "backup-s", "bytes", 2 ** 30, 2),
                ("`raftfsctl backup`, s", "backup-s", "value", 1, 1),
                ("`raftfs --check-backup`, s", "check-s", "value", 1, 1),
                ("`raftfs --restore`, s", "restore-s", "value", 1, 1),
                ("an empty node catches up by the log and votes, s", "by-log-s", "value", 1, 1),
                ("the same by a snapshot, s", "by-snapshot-s", "value", 1, 1),
                ("`raftfsctl verify --deep`, s", "verify-s", "value", 1, 1),
                ("most resident memory of a node, MB", "peak-mb", "value", 1, 0),
                ("elections during the run", "elections", "value", 1, 0))]
    return f"""Files have 4,300 bytes, and a directory has 200. Each time is of one run, without added delay and without
writers. A node that catches up receives the whole tree, so on a real network add the time to send a backup.

{table(["files", *map(whole, sizes)], rows)}

The smaller tree still fits into the leader's log, and the empty node catches up from that. Otherwise the leader takes a
snapshot, and the node receives it, writes it to SQLite's write-ahead log, and checkpoints that. Each of these four steps
leaves the disk to writers for part of the time, if its node is writing its own log. The run includes filling all three
nodes at full speed on one disk. If that stalls the leader's log for a second, it
[transfers leadership](health.md#disks), which counts as an election."""


def history(f, _):
    few, many = series(f, "history", "-log-ms")
    rows = [[n, *(digits(f.get(f"history-{n}-writers", field)) for field in ("rate", "p99"))] for n in (1, 64)]
    return f"""This section and the following ones were measured without added delay. The table compares the default with
`history=off`, in {len(f.rounds["history-1-writers"])} pairs of rounds.

{table(["writers", "rate, as a multiple", "p99, as a multiple"], rows)}

`raftfsctl log PATH` took {number(f.get(f"history-{few}-log-ms"))} ms beside the changes of {few:,} files, and
{number(f.get(f"history-{many}-log-ms"))} ms beside those of {many:,}."""


def sync(f, _):
    tree, unchanged, tar, few, many = (digits(f.get(name)) for name in (
        "sync-tree", "sync-unchanged", "tar-onto-bindfs", "sync-few", "sync-many"))
    return f"""`raftfsctl sync` of this project's tree took {tree} s, and {unchanged} s if nothing had changed; `tar -x` onto
bindfs took {tar} s. {whole(f.get("sync-files"))} small files took {few} s, and ten times as many {many} s. These are
medians of {len(f.rounds["sync-tree"])} rounds."""


def http(f, _):
    def cell(n):
        return whole(n) if n >= 100 else digits(n)
    rows = [[name.removeprefix("http "), *(cell(f.get(name, system)) for system in ("raftfs", "consul"))]
            for name in f.rounds if name.startswith("http ")]
    return f"""Three servers of each system, one system after the other, in one run. Values have 100 bytes. CPU time
includes the node behind `raftfs-http`.

{table(["", "raftfs-http", "Consul"], rows)}"""


def scrub(f, _):
    sizes = series(f, "scrub", "-64-writers")
    rows = [[whole(n), *(digits(f.get(f"scrub-{n}", field)) for field in ("seconds", "cpu_s", "mb")),
             *(digits(f.get(f"scrub-{n}-{writers}-writers")) for writers in (1, 64))] for n in sizes]
    return f"""The first figures are of a scrub at full speed, on each node. The last two are the rates of writers beside a
background scrub, as multiples of their usual rates, in {len(f.rounds[f"scrub-{sizes[0]}-1-writers"])} pairs of rounds.

{table(["keys", "time, s", "CPU, s", "memory, MB", "1 writer", "64 writers"], rows)}"""


def in_place(f, _):
    roles = {"leader": "leader", "follower": "follower", "single": "single node"}
    rows = [[whole(n), *(digits(f.get(f"in-place-{n}-{role}", "pause_s")) for role in roles)]
            for n in series(f, "in-place", "-single")]
    return f"""The longest that a reader or a writer on the node waited during `raftfsctl restart`, in seconds.

{table(["open files", *roles.values()], rows)}"""


# Heading, text, and for each part that it needs a pattern for one of the part's figures.
SECTIONS = (
    ("Writes and reads over a network", links, {"links": "2-raftfs-get-follower"}),
    ("Real programs", work, {"work": "work untar, 1 leader"}),
    ("Reading trees of small files", reads, {"reads": "reads, cached"}),
    ("Writing trees of small files", writes, {"writes": "writes, buffered"}),
    ("Small changes", changes, {"changes": "change overwrite, 1"}),
    ("Transactions", transactions, {"transactions": "raftfs-txn-16"}),
    ("Locks", locks, {"locks": "lock handover"}),
    ("inotify", watching, {"watching": "watch-event"}),
    ("Fleets", fleet, {"fleet": r"fleet-\d+-reach-ms"}),
    ("Failover, restart and memory", failures, {"killed": "raftfs-failover", "pulled": "raftfs-pulled"}),
    ("Writers", writers, {"writers": "writers-4-raftfs"}),
    ("Large values", values, {"values": "values-65536-get"}),
    ("Members", members, {"members": "members-1-put"}),
    ("Keys", keys, {"keys": r"keys-\d+-restart"}),
)
FEATURES = (
    ("A large tree", size, {"size": r"size-\d+-elections"}),
    ("History", history, {"history": "history-1-writers"}),
    ("Deploying a directory", sync, {"sync": "sync-tree"}),
    ("HTTP", http, {"http": "http .*"}),
    ("Scrubs", scrub, {"scrub": r"scrub-\d+-64-writers"}),
    ("Restart in place", in_place, {"restart": r"in-place-\d+-single"}),
)


def section(f, folder, heading, text, needs):
    absent = [part for part, name in needs.items() if not any(re.fullmatch(name, n) for n in f.rounds)]
    return f"## {heading}\n\n{missing(' '.join(absent)) if absent else text(f, folder)}"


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


def page(f, folder):
    text = "\n\n".join((
        HEAD.format(machines=machines(f)), *(section(f, folder, *row) for row in SECTIONS),
        snapshots(folder), *(section(f, folder, *row) for row in FEATURES),
        HOW.format(parts=", ".join(f"`{part}`" for part in PARTS))))
    return wrapped(re.sub("\n\n\n+", "\n\n", text))


# Row, figure with {} for the system, field, divisor, unit.
HEADLINES = (
    ("write, nodes 2 ms apart", "2-{}-put-leader", "p50_us", 1000, " ms"),
    ("linearizable read on a follower, 2 ms apart", "2-{}-get-follower", "p50_us", 1000, " ms"),
    ("linearizable read on a follower, 40 ms apart", "40-{}-get-follower", "p50_us", 1000, " ms"),
    ("writes per second, 64 writers, 1 ms apart", "writers-64-{}", "ops_per_s", 1, ""),
    ("transaction of 100 keys, 1 ms apart", "{}-txn", "p50_us", 1000, " ms"),
    ("transactions of 100 keys per second, 16 writers, 1 ms apart", "{}-txn-16", "ops_per_s", 1, ""),
    ("`kill -9` of the leader to the next write", "{}-failover", "seconds", 1, " s"),
    ("memory with 10,000 keys", "{}-idle", "rss_mb", 1, " MB"),
)
# Row, part, and its two targets on raftfs. A row appears once its part is measured.
PROGRAMS = (
    ("programs that read: default / cached volume", "reads", ("ordinary", "cached")),
    ("programs that write: default / buffered volume", "writes", ("plain", "buffered")),
)


def rounded(n, unit=""):
    return "-" if n is None else (whole(n) if n >= 9.95 else f"{n:#.2g}") + unit


def with_release(f, what, figure, version):
    """A row that was not measured with `version` names its own release."""
    own = f.machines.get(f.parts.get(figure), {}).get("raftfs", version)
    return what if own == version else f"{what} ({own})"


def program_rows(f, version):
    """Beneath a heading of their own."""
    rows = []
    for what, part, targets in PROGRAMS:
        if f"{part}, {targets[-1]}" in f.rounds:
            rows.append([with_release(f, what, f"{part}, {targets[-1]}", version),
                         " / ".join(rounded(f.get(f"{part}, {target}")) for target in targets),
                         rounded(f.get(f"{part}, glusterfs"))])
    return rows and [["**time as a multiple of bindfs, 1 ms apart**", "**raftfs**", "**GlusterFS**"], *rows]


def readme(f, text):
    """With the current figures in its table, and the versions in the sentence above it."""
    version = None
    for m in f.machines.values():
        if etcd := re.search(r"etcd [\d.]+", m["peers"]):
            version = m["raftfs"]
            text = re.sub(r"raftfs [\d.]+ with etcd [\d.]*\d", f"raftfs {version} with {etcd[0]}", text)
            break
    rows = [[with_release(f, what, name.format("raftfs"), version),
             *(rounded(ratio(f.get(name.format(system), field), divisor), unit) for system in ("raftfs", "etcd"))]
            for what, name, field, divisor, unit in HEADLINES] + program_rows(f, version)
    text, count = re.subn(r"(?m)^\| *\| raftfs \| etcd.*\n(\|.*\n)+", table(["", "raftfs", "etcd"], rows) + "\n", text)
    if count != 1:
        sys.exit("performance.py: README.md lacks the table with the columns raftfs and etcd")
    return text


def main(argv):
    if len(argv) != 2:
        sys.stderr.write(__doc__)
        return 2
    top = pathlib.Path(argv[1])
    folder = str(top / "docs/reference/performance")
    f = figures.Figures(folder)
    (top / "docs/reference/performance.md").write_text(page(f, folder) + "\n")
    (top / "README.md").write_text(readme(f, (top / "README.md").read_text()))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
