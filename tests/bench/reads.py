#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Programs that read trees of small files: in an ordinary directory, a cached volume, bindfs and GlusterFS.

PROGRAM is a raftfs daemon, with options of its own if they stand in the same quotes, and with ctl/raftfsctl
beside it. It gets three nodes, and a follower is measured. As in a container, the programs run without
privileges and reach the tree through a bind mount. As on a busy server, each run directly follows another.

In each round the targets take turns at each program. A ratio is the median of the rounds' ratios to bindfs.
FUSE requests include FLUSH and RELEASE. Needs root.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import random
import re
import shlex
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from figures import tell
from glusterfs import glusterfs
from three_nodes import ThreeNodes
from work import bindfs

USER = 65534
FILES = 100
GETS = 200
TIMEOUT_S = 60
TARGETS = "glusterfs", "ordinary", "cached"
PACKAGES = "asyncio collections concurrent email http json logging re unittest urllib xml".split()
IMPORTS = ("import sys; sys.path.insert(0, '{}/venv/lib/site-packages'); import asyncio, email.policy, "
           "email.mime.multipart, http.server, json, logging.handlers, unittest, urllib.request, "
           "xml.dom.minidom")
# {} is the tree.
COMMANDS = {
    "python": [sys.executable, "-SEBc", IMPORTS],
    "php": ["php", "-n", "{}/current/index.php"],
    "git": ["git", "-C", "{}", "--no-optional-locks", "status", "--short"],
    "ls": ["ls", "-ln", "{}/releases/1/public/static"],
}
READERS = "python", "php", "nginx", "git", "ls"
AUTOLOADER = """<?php
spl_autoload_register(function ($class) {
    foreach (["src", "vendor/acme/p" . intdiv(substr($class, 1), 10) . "/src"] as $directory)
        if (file_exists($file = __DIR__ . "/$directory/$class.php"))
            require $file;
});
"""
GIT_CONFIG = "[safe]\ndirectory=*\n[user]\nname=bench\nemail=bench@example.org\n"
UNPRIVILEGED: dict[str, Any] = {"user": USER, "group": USER, "extra_groups": [], "cwd": "/"}


@dataclasses.dataclass
class Target:
    tree: pathlib.Path
    nginx: pathlib.Path  # its socket
    requests: Callable[[], int]  # so far


@dataclasses.dataclass
class Sample:
    ms: float
    requests: int


def run(*argv: str | pathlib.Path, **options: Any) -> None:
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, **options)


def make_tree(tree: pathlib.Path) -> None:
    for name in PACKAGES:
        shutil.copytree(pathlib.Path(os.__file__).parent / name, tree / "venv/lib/site-packages" / name,
                        ignore=shutil.ignore_patterns("test", "__pycache__"))
    run(sys.executable, "-SEc", IMPORTS.format(tree))  # compiles them
    methods = "".join(f"function f{k}($x) {{ return $x + {k}; }} // {'-' * 150}\n" for k in range(20))
    files = {".gitignore": "__pycache__\n",
             "releases/1/index.php": AUTOLOADER + "".join(f"new C{i};\n" for i in range(FILES))}
    for i in range(FILES):
        files[f"releases/1/public/static/{i}.css"] = "a{}\n" * 50 * (i + 1)
        files[f"releases/1/vendor/acme/p{i // 10}/src/C{i}.php"] = f"<?php class C{i} {{\n{methods}}}"
    for name, text in files.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_text(text)
    (tree / "current").symlink_to("releases/1")
    for command in "init -qb main --template=", "add .", "commit -qm tree", "gc -q":
        run("git", "-C", tree, *command.split())


def copy_tree(source: pathlib.Path, to: pathlib.Path) -> None:
    copies: list[concurrent.futures.Future[Any]] = []
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        shutil.copytree(source, to, symlinks=True, dirs_exist_ok=True,
                        copy_function=lambda a, b: copies.append(pool.submit(shutil.copy2, a, b)))
    for copy in copies:
        copy.result()


@contextlib.contextmanager
def nginx(home: pathlib.Path, tree: pathlib.Path) -> Iterator[pathlib.Path]:
    home.mkdir()
    os.chown(home, USER, USER)
    paths = "".join(f"{kind}_temp_path {home};" for kind in "client_body proxy fastcgi uwsgi scgi".split())
    (home / "conf").write_text(f"""daemon off; master_process off; pid {home}/pid; events {{}}
        http {{ access_log off; sendfile on; {paths} server {{
            listen unix:{home}/socket; root {tree}/current/public; location / {{ try_files $uri =404; }}
        }} }}""")
    with subprocess.Popen(["nginx", "-e", "stderr", "-c", home / "conf"], **UNPRIVILEGED) as server:
        try:
            while not (home / "pid").exists():
                if server.poll() is not None:
                    raise RuntimeError("nginx did not start")
                time.sleep(0.02)
            yield home / "socket"
        finally:
            server.kill()


def get_files(address: pathlib.Path) -> None:
    heads = (f"GET /static/{i % FILES}.css HTTP/1.1\r\nHost: bench\r\n" for i in range(GETS))
    with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
        s.settimeout(TIMEOUT_S)
        s.connect(str(address))
        s.sendall(("\r\n".join(heads) + "Connection: close\r\n\r\n").encode())
        if replies.read().count(b" 200 OK") != GETS:
            raise RuntimeError(f"nginx at {address} has not served all files")


def raftfs_requests(mount: pathlib.Path) -> int:
    """The metrics leave out the FLUSH and RELEASE of each OPEN, and the RELEASEDIR of each OPENDIR."""
    found = re.findall(r'fuse_duration_seconds_count\{.*operation="(\w+)"\} (\d+)',
                       (mount / ".raft/metrics").read_text())
    return sum(int(count) * {"open": 3, "opendir": 2, "flush": 0}.get(name, 1) for name, count in found)


def daemon_of(mount: pathlib.Path) -> pathlib.Path:
    """Its directory in /proc."""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if bytes(mount) in (process / "cmdline").read_bytes().split(b"\0"):
                return process
    raise ProcessLookupError(f"no process serves {mount}")


def system_calls(task: pathlib.Path, field: str) -> int:
    return int(re.findall(rf"{field}: (\d+)", (task / "io").read_text())[0])


def gluster_requests(mount: pathlib.Path) -> Callable[[], int]:
    tasks = (daemon_of(mount) / "task").iterdir()
    [reader] = (task for task in tasks if "fuseproc" in (task / "comm").read_text())
    return functools.partial(system_calls, reader, "syscr")


@contextlib.contextmanager
def renaming(volume: pathlib.Path) -> Iterator[None]:
    """Of a directory that no reader needs, once a second."""
    ended = threading.Event()

    def rename() -> None:
        path = volume / "spare"
        path.mkdir()
        while not ended.wait(1):
            path = path.rename(volume / f"spare{time.monotonic_ns()}")

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        renames = pool.submit(rename)
        try:
            yield
        finally:
            ended.set()
        renames.result()


def start_targets(args: argparse.Namespace, top: pathlib.Path,
                  end: contextlib.ExitStack) -> dict[str, Target]:
    targets = {}

    def add(name: str, mount: pathlib.Path, requests: Callable[[], int]) -> None:
        tree = top / f"{name}.tree"
        tree.mkdir()
        copy_tree(top / "source", mount / name)
        run("mount", "--bind", mount / name, tree)
        end.callback(run, "umount", "-l", tree)
        targets[name] = Target(tree, end.enter_context(nginx(top / f"{name}.nginx", tree)), requests)

    # First, or its mount namespace would hold copies of the other mounts.
    if "glusterfs" in args.on:
        mount = end.enter_context(glusterfs(top / "glusterfs", args.round_trip_ms))
        add("glusterfs", mount, gluster_requests(mount))
    mount = end.enter_context(bindfs(top))
    add("bindfs", mount, functools.partial(system_calls, daemon_of(mount), "syscw"))  # each is a reply
    nodes = end.enter_context(contextlib.closing(ThreeNodes(args.program, top / "nodes", args.round_trip_ms)))
    if "ordinary" in args.on:
        add("ordinary", nodes.follower, functools.partial(raftfs_requests, nodes.follower))
    if "cached" in args.on:
        nodes.cluster.leader().wait_serving_level()
        run(pathlib.Path(shlex.split(args.program)[0]).parent / "ctl/raftfsctl", "-m", nodes.leader,
            "volume", "create", "cached", "--cached")
        add("cached", nodes.follower, functools.partial(raftfs_requests, nodes.follower))
        if args.rename:
            end.enter_context(renaming(nodes.leader / "cached"))
    time.sleep(2.5)  # git reads files that are as new as its index, and caches distrust new ones
    for target in targets.values():
        run("git", "-C", target.tree, "status")
    return targets


def measure(target: Target, reader: str) -> Sample:
    before, began_s = target.requests(), time.monotonic()
    if reader == "nginx":
        get_files(target.nginx)
    else:
        run(*(word.format(target.tree) for word in COMMANDS[reader]), **UNPRIVILEGED)
    return Sample((time.monotonic() - began_s) * 1000, target.requests() - before)


def report(samples: dict[str, dict[str, list[Sample]]], as_json: bool) -> None:
    if not as_json:
        print(f"{'':26}{'mean ms':>9}{'median':>9}{'max':>9}{'requests':>9}{'/ bindfs':>9}")
    for target, readers in samples.items():
        ratios = []
        for reader, taken in readers.items():
            ratios.append(statistics.median(a.ms / b.ms for a, b in zip(taken, samples["bindfs"][reader])))
            ms = [sample.ms for sample in taken]
            f = {"mean_ms": statistics.mean(ms), "median_ms": statistics.median(ms), "max_ms": max(ms),
                 "requests": statistics.median(sample.requests for sample in taken), "ratio": ratios[-1]}
            if as_json:
                tell(f"reads {reader}, {target}", rounds=len(taken), **f)
            else:
                print("{:11}{:15}{:9.1f}{:9.1f}{:9.1f}{:9.0f}{:9.2f}".format(target, reader, *f.values()))
        if as_json:
            tell(f"reads, {target}", value=statistics.geometric_mean(ratios))
        else:
            print(f"{target:11}{'geometric mean':51}{statistics.geometric_mean(ratios):9.2f}")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM")
    parser.add_argument("--seconds", type=float, default=120, help="after which no round begins (120)")
    parser.add_argument("--on", nargs="+", choices=TARGETS, default=TARGETS, help="beside bindfs")
    parser.add_argument("--round-trip-ms", type=float, default=0, help="between nodes")
    parser.add_argument("--rename", action="store_true",
                        help="the leader renames a directory in the cached volume each second")
    parser.add_argument("--json", action="store_true", help="a line for each figure")
    args = parser.parse_args()
    if not (args.seconds >= 0 and args.round_trip_ms >= 0):
        parser.error("--seconds and --round-trip-ms must not be negative")
    needs = {"bindfs": "bindfs", "git": "git", "nginx": "nginx", "php": "php-cli"}
    if "glusterfs" in args.on:
        needs["glusterd"] = "glusterfs-server"
    if missing := [package for program, package in needs.items() if not shutil.which(program)]:
        parser.error(f"install these packages first: {' '.join(missing)}")
    return args


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # to unmount
    args = parse_arguments()
    os.umask(0o22)
    with tempfile.TemporaryDirectory(prefix="raftfs-reads-") as work, contextlib.ExitStack() as end:
        top = pathlib.Path(work)
        top.chmod(0o755)
        (top / ".gitconfig").write_text(GIT_CONFIG)
        os.environ.update(HOME=work, XDG_CONFIG_HOME=work, LC_ALL="C")
        make_tree(top / "source")
        targets = start_targets(args, top, end)
        samples: dict[str, dict[str, list[Sample]]] = {name: {} for name in targets}
        end_s = time.monotonic() + args.seconds
        while not samples["bindfs"] or time.monotonic() < end_s:
            for reader in READERS:
                for name in random.sample(list(targets), len(targets)):
                    measure(targets[name], reader)  # warms the caches
                    samples[name].setdefault(reader, []).append(measure(targets[name], reader))
        report(samples, args.json)
    return 0


if __name__ == "__main__":
    sys.exit(main())
