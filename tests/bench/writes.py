#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Programs that write: in a plain, a buffered, and a buffered and cached volume, on bindfs and on GlusterFS.

PROGRAM is a raftfs daemon, with options of its own if they stand in the same quotes, and with ctl/raftfsctl
beside it. It gets three nodes, and a follower is measured. The target `old` is a plain volume of --old. As in
a container, the programs reach their directory through a bind mount. On raftfs each ends with an fsync, so
its time includes its last commit.

In each round the targets take turns at each program. A ratio is the median of the rounds' ratios to the first
target. Commits are entries of the Raft log, and FUSE requests include FLUSH and RELEASE.
CPU time is that of the program and of bindfs or all three nodes. Needs root.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import random
import re
import resource
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

from figures import tell
from glusterfs import glusterfs
from reads import GIT_CONFIG, daemon_of, gluster_requests, raftfs_requests, run, system_calls
from three_nodes import ThreeNodes, cpu_s
from work import bindfs

# In order: each finds what the earlier ones have left. $SOURCE is on the local disk.
COMMANDS = {
    "tar": 'tar -xf "$SOURCE/tree.tar"',
    "cp": 'cp -a "$SOURCE/tree" copy',
    "rsync": 'rsync -a "$SOURCE/tree/" synced',
    "clone": 'git clone -q --template= "file://$SOURCE/git" clone',
    "checkout": "git -C clone checkout -q other",
    "rm": "rm -r tree",
    "stream": 'dd if="$SOURCE/stream" of=stream bs=4k status=none',
    "echo": 'for i in $(seq $((FILES / 2))); do echo "$i" >key; done',
    "insert": 'sqlite3 -bail db <"$SOURCE/insert.sql"',
    "select": 'sqlite3 -bail db <"$SOURCE/select.sql"',
    "gcc": 'mkdir objects; cd objects; gcc -g -c "$SOURCE"/units/*.c; gcc ./*.o -o program',
    "node": 'mkdir copies; node "$SOURCE/copy.js" "$SOURCE/units/0.c" "$FILES"',
}
NEEDS = {"checkout": "clone", "rm": "tar", "select": "insert"}
FLAGS: dict[str, list[str]] = {"plain": [], "old": [],
                               "buffered": ["--buffered"], "cached": ["--buffered", "--cached"]}
TARGETS = "bindfs", "glusterfs", "plain", "buffered", "cached"
IDLE_S = 0.3  # after which a node returns its delegation, so that each program has to take it


@dataclasses.dataclass
class Target:
    trees: list[pathlib.Path]  # one for each program that runs at once
    requests: Callable[[], int]  # so far
    pids: list[int]
    nodes: ThreeNodes | None = None
    used_s: float = 0

    def counts(self) -> tuple[int, int, float]:
        """Commits, requests and milliseconds of CPU time so far."""
        status = (self.nodes.follower / ".status").read_text() if self.nodes else "applied_index: 0"
        programs = resource.getrusage(resource.RUSAGE_CHILDREN)
        return (int(re.findall(r"applied_index: (\d+)", status)[0]), self.requests(),
                1000 * (programs.ru_utime + programs.ru_stime + cpu_s(self.pids)))


@dataclasses.dataclass
class Sample:
    ms: float
    commits: float
    requests: float
    cpu_ms: float


Samples = dict[tuple[int, str, str], list[Sample]]  # by files, target and program


def make_source(source: pathlib.Path, files: int, is_flat: bool) -> None:
    """Text files whose sizes are spread like a source tree's, with two branches that differ in each."""
    rng, tree = random.Random(9), source / "tree"
    words = ["".join(rng.choices("abcdefghijklmnop", k=rng.randint(2, 9))) for _ in range(2000)]
    for branch in "other", "main":
        for i in range(files):
            path = tree / ("" if is_flat else f"p{i // 50}/d{i // 10}") / f"f{i}.txt"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(" ".join(rng.choices(words, k=int(rng.lognormvariate(6.3, 1.2)) + 1)))
        for command in ("init -q --template=", f"checkout -qb {branch}", "add .",
                        "-c gc.auto=0 commit -qm tree"):
            run("git", f"--git-dir={source}/git", f"--work-tree={tree}", *command.split(), cwd=tree,
                stderr=subprocess.DEVNULL)
    run("git", f"--git-dir={source}/git", "gc", "-q")
    run("tar", "-cf", "tree.tar", "tree", cwd=source)
    (source / "units").mkdir()
    for i in range(max(1, files * 3 // 20)):
        (source / f"units/{i}.c").write_text(f"int {f'f{i}' if i else 'main'}(void) {{ return {i}; }}\n")
    (source / "copy.js").write_text("const [, , from, count] = process.argv;\n"
                                    "for (let i = 0; i < count; i++)\n"
                                    "    require('fs').copyFileSync(from, `copies/${i}`);\n")
    (source / "stream").write_bytes(rng.randbytes(5 * files * 4096))
    (source / "insert.sql").write_text("pragma journal_mode=wal; create table t(x);\n" +
                                       "insert into t values(randomblob(200));\n" * (files // 2))
    (source / "select.sql").write_text("select length(x) from t where rowid = 1;\n" * 5 * files)


def start_targets(args: argparse.Namespace, top: pathlib.Path,
                  end: contextlib.ExitStack) -> dict[str, Target]:
    def bind(directories: list[pathlib.Path]) -> list[pathlib.Path]:
        trees = [pathlib.Path(tempfile.mkdtemp(dir=top)) for _ in directories]
        for directory, tree in zip(directories, trees):
            directory.mkdir(exist_ok=True)
            run("mount", "--bind", directory, tree)
            end.callback(run, "umount", "-l", tree)
        return trees

    @functools.cache
    def cluster(is_old: bool) -> ThreeNodes:
        nodes = ThreeNodes(args.old if is_old else args.program, top / f"nodes{is_old:d}", args.round_trip_ms)
        end.callback(nodes.close)
        nodes.cluster.leader().wait_serving_level()
        return nodes

    def volumes(name: str) -> Target:
        nodes = cluster(name == "old")
        daemon = pathlib.Path(shlex.split(args.old if name == "old" else args.program)[0])
        mounts = nodes.mounts if args.all_nodes else [nodes.follower]
        for i in range(args.volumes):
            run(daemon.parent / "ctl/raftfsctl", "-m", nodes.leader, "volume", "create", f"{name}{i}",
                "--quota", "64G", "--files", "10000000", *FLAGS[name])
        trees = bind([mount / f"{name}{i}" for mount in mounts for i in range(args.volumes)])
        return Target(trees, lambda: sum(map(raftfs_requests, mounts)), nodes.pids(), nodes)

    targets = {}
    names = [str(i) for i in range(args.volumes * (3 if args.all_nodes else 1))]
    if "glusterfs" in args.on:  # first, or its mount namespace would hold copies of the other mounts
        mount = end.enter_context(glusterfs(top / "glusterfs", args.round_trip_ms))
        targets["glusterfs"] = Target(bind([mount / name for name in names]), gluster_requests(mount), [])
    if "bindfs" in args.on:
        mount = end.enter_context(bindfs(top))
        replies = functools.partial(system_calls, daemon_of(mount), "syscw")
        targets["bindfs"] = Target(bind([mount / name for name in names]), replies,
                                   [int(daemon_of(mount).name)])
    return {name: targets[name] if name in targets else volumes(name) for name in args.on}


def forget_cached_pages(nodes: ThreeNodes) -> None:
    """A restart in place empties the daemon's own caches."""
    [node] = (node for node in nodes.nodes if pathlib.Path(node.mount) == nodes.follower)
    run(pathlib.Path(node.program).parent / "ctl/raftfsctl", "-m", node.mount, "restart")
    run("sh", "-c", 'for f in "$0"/*.db*; do sync "$f"; dd if="$f" iflag=nocache count=0 status=none; done',
        node.data)


def measure(target: Target, directory: str, program: str, source: pathlib.Path, setsid: bool) -> Sample:
    def run_in(path: pathlib.Path) -> None:
        run("sh", "-ec", COMMANDS[program], cwd=path, start_new_session=setsid,
            env={**os.environ, "SOURCE": str(source), "FILES": source.name})
        if target.nodes:
            fd = os.open(path, os.O_RDONLY)
            os.fsync(fd)
            os.close(fd)

    time.sleep(max(0, target.used_s + IDLE_S - time.monotonic()) if target.nodes else 0)
    with concurrent.futures.ThreadPoolExecutor(len(target.trees)) as pool:
        before, began_s = target.counts(), time.monotonic()
        list(pool.map(run_in, (tree / f"{directory}.{i}" for i, tree in enumerate(target.trees))))
        target.used_s = time.monotonic()
    commits, requests, cpu_ms = (b - a for a, b in zip(before, target.counts()))
    return Sample((target.used_s - began_s) * 1000, commits, requests, cpu_ms)


def run_round(args: argparse.Namespace, targets: dict[str, Target], source: pathlib.Path, number: int,
              samples: Samples) -> None:
    directory = f"{source.name}.{number}"
    for target in targets.values():
        for i, tree in enumerate(target.trees):
            (tree / f"{directory}.{i}").mkdir()
    for program in COMMANDS:
        if program not in (*args.programs, *map(NEEDS.get, args.programs)):
            continue
        for name, target in list(targets.items())[::-1 if number % 2 else 1]:
            if args.cold and target.nodes and program in NEEDS:
                forget_cached_pages(target.nodes)
            sample = measure(target, directory, program, source, args.setsid)
            if program in args.programs:
                samples[int(source.name), name, program].append(sample)


def ratio(samples: list[Sample], others: list[Sample]) -> float:
    return statistics.median(a.ms / b.ms for a, b in zip(samples, others))


def report(args: argparse.Namespace, samples: Samples, files: int, peak_mb: float) -> None:
    """With several sizes, `growth` is the ratio to the first."""
    least = args.files[0]
    suffix = f", {files} files" * (files != least)
    if not args.json:
        print(f"{f'{files} files':21}{'mean ms':>9}{'median':>9}{'max':>9}{'commits':>9}{'requests':>9}"
              f"{'CPU ms':>9}{f'/ {args.on[0]}':>12}" + f"{f'/ {least}':>9}" * (files != least))
    for target in args.on:
        ratios = []
        for program in (program for program in COMMANDS if program in args.programs):
            taken = samples[files, target, program]
            ms = [sample.ms for sample in taken]
            f = {"mean_ms": statistics.mean(ms), "median_ms": statistics.median(ms), "max_ms": max(ms),
                 **{field: statistics.median(getattr(sample, field) for sample in taken)
                    for field in ("commits", "requests", "cpu_ms")},
                 "ratio": ratio(taken, samples[files, args.on[0], program]),
                 "growth": ratio(taken, samples[least, target, program])}
            ratios.append(f["ratio"])
            if args.json:
                tell(f"writes {program}, {target}{suffix}", rounds=len(taken), **f)
            else:
                print(("{:11}{:10}{:9.1f}{:9.1f}{:9.1f}{:9.0f}{:9.0f}{:9.0f}{:12.2f}" +
                       "{:9.1f}" * (files != least)).format(target, program, *f.values()))
        if args.json:
            tell(f"writes, {target}{suffix}", value=statistics.geometric_mean(ratios))
        else:
            print(f"{target:11}{'geometric mean':64}{statistics.geometric_mean(ratios):12.2f}")
    if args.json:
        tell(f"writes, peak MB{suffix}", value=peak_mb)
    else:
        memory = f"; after the first, the largest node had used {peak_mb:.0f} MB" if peak_mb else ""
        print(f"{len(taken)} rounds{memory}\n")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM")
    parser.add_argument("--old", metavar="PROGRAM", help="the previous release")
    parser.add_argument("--rounds", type=int, default=5, help="(5)")
    parser.add_argument("--on", nargs="+", choices=(*TARGETS, "old"), help="the targets (all)")
    parser.add_argument("--programs", nargs="+", choices=COMMANDS, default=list(COMMANDS), help="(all)")
    parser.add_argument("--files", nargs="+", type=int, default=[200],
                        help="in the tree (200), which also scales the other programs; several are compared")
    parser.add_argument("--flat", action="store_true", help="all files in one directory, not ten in each")
    parser.add_argument("--cold", action="store_true", help="checkout, rm and select find no cached rows")
    parser.add_argument("--volumes", type=int, default=1, help="each with a program, at once (1)")
    parser.add_argument("--setsid", action="store_true", help="each program in a session of its own")
    parser.add_argument("--all-nodes", action="store_true", help="each node runs a program in each volume")
    parser.add_argument("--round-trip-ms", type=float, default=0, help="between nodes")
    parser.add_argument("--json", action="store_true", help="a line for each figure")
    args = parser.parse_args()
    args.on = list(dict.fromkeys(args.on or [*TARGETS, *["old"] * bool(args.old)]))
    args.files = sorted(set(args.files))
    if not args.round_trip_ms >= 0:
        parser.error("--round-trip-ms must not be negative")
    if min(args.files[0], args.volumes, args.rounds) < 1:
        parser.error("--files, --volumes and --rounds must be at least 1")
    if "old" in args.on and not args.old:
        parser.error("the target `old` needs --old PROGRAM")
    needs = [("git", "git", True), ("bindfs", "bindfs", "bindfs" in args.on),
             ("glusterd", "glusterfs-server", "glusterfs" in args.on),
             ("rsync", "rsync", "rsync" in args.programs),
             ("gcc", "gcc", "gcc" in args.programs), ("node", "nodejs", "node" in args.programs),
             ("sqlite3", "sqlite3", {"insert", "select"} & set(args.programs))]
    if missing := [package for program, package, is_used in needs if is_used and not shutil.which(program)]:
        parser.error(f"install these packages first: {' '.join(missing)}")
    return args


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # to unmount
    args = parse_arguments()
    with tempfile.TemporaryDirectory(prefix="raftfs-writes-") as work, contextlib.ExitStack() as end:
        top = pathlib.Path(work)
        (top / ".gitconfig").write_text(GIT_CONFIG)
        os.environ.update(HOME=work, XDG_CONFIG_HOME=work, LC_ALL="C")
        for files in args.files:
            make_source(top / str(files), files, args.flat)
        targets = start_targets(args, top, end)
        samples: Samples = collections.defaultdict(list)
        peaks_mb: dict[int, float] = {}
        for number in range(args.rounds):
            for files in args.files:
                run_round(args, targets, top / str(files), number, samples)
                used_mb = [mb for t in targets.values() if t.nodes for mb in t.nodes.memory_mb("VmHWM")]
                peaks_mb.setdefault(files, max(used_mb, default=0))
        for files in args.files:
            report(args, samples, files, peaks_mb[files])
    return 0


if __name__ == "__main__":
    sys.exit(main())
