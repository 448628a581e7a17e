#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""size.py RAFTFS [FILES...] - how long an operator waits for a large tree.

Three nodes with default options are filled to each number of FILES (100000 and 1000000), of FILE_BYTES
each. A million take about 50 GB under TMPDIR. Prints a line of JSON for each figure, named size-FILES-:

    backup-s      `raftfsctl backup`, which first takes a snapshot; `bytes` is the size of the backup
    check-s       `raftfs --check-backup`
    restore-s     `raftfs --restore`
    by-log-s      from the start of a follower that has lost its data until it votes again
    by-snapshot-s the same, instead, if the leader has compacted its log
    verify-s      `raftfsctl verify --deep`, after that
    peak-mb       the most resident memory that a node has had
    elections     since the cluster started; after one, the nodes' logs go to stderr
"""
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

if len(sys.argv) < 2 or not os.access(sys.argv[1], os.X_OK) or not all(map(str.isdigit, sys.argv[2:])):
    sys.exit(__doc__)
os.environ["RAFTFS"] = os.environ["RAFTFS_PLAIN"] = sys.argv[1]
os.environ["RAFTFS_PATIENCE_S"] = "900"

from figures import tell  # noqa: E402
from three_nodes import ThreeNodes  # noqa: E402

from cluster import RAFTFS, free_port  # noqa: E402
from commands import CTL  # noqa: E402
from snapshots import first_index  # noqa: E402
from transactions import commit  # noqa: E402

FILE_BYTES = 4300  # a million are just over 4 GiB
PER_DIRECTORY = 200  # and for each transaction, which holds 1 MiB
WRITERS = 2


@contextlib.contextmanager
def timed(name: str) -> Iterator[dict[str, float]]:
    """Yields further fields of the figure."""
    fields: dict[str, float] = {}
    start = time.monotonic()
    yield fields
    tell(name, value=time.monotonic() - start, **fields)


def run(*argv: str | pathlib.Path) -> None:
    subprocess.run(argv, check=True, stdout=sys.stderr)


def add_directory(mount: pathlib.Path, first: int) -> None:
    puts = (f"put d{first}/f{i} {os.urandom(FILE_BYTES // 2).hex()}" for i in range(PER_DIRECTORY))
    commit(str(mount), f"mkdir d{first}", *puts)


def back_up(three: ThreeNodes, work: pathlib.Path, prefix: str) -> None:
    backup, restored = work / "backup.db", work / "restored"
    with timed(f"{prefix}-backup-s") as fields:
        run(CTL, "-m", three.follower, "backup", backup)
        fields["bytes"] = backup.stat().st_size
    with timed(f"{prefix}-check-s"):
        run(RAFTFS, "--check-backup", backup)
    with timed(f"{prefix}-restore-s"):
        run(RAFTFS, "--restore", backup, "-id", "restored", "-addr", f"127.0.0.1:{free_port()}",
            "-data", restored)
    backup.unlink()
    shutil.rmtree(restored)


def replace_follower(three: ThreeNodes, prefix: str) -> None:
    leader = three.cluster.leader()
    node = three.nodes[three.mounts.index(three.follower)]
    node.kill()
    shutil.rmtree(node.data)
    os.sync()
    committed = int(leader.status()["commit_index"])
    with timed(f"{prefix}-by-{'snapshot' if first_index(leader) > 1 else 'log'}-s"):
        node.start(join=leader.address)
        node.wait("its vote", lambda s: int(s["applied_index"]) >= committed and s["quorum"] == "yes 3/3")
    with timed(f"{prefix}-verify-s"):
        run(CTL, "-m", three.leader, "verify", "--deep")


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="raftfs-size-") as work, \
            contextlib.closing(ThreeNodes(RAFTFS, pathlib.Path(work))) as three:
        three.nodes[0].wait_level()
        filled, first_term = 0, int(three.nodes[0].status()["term"])
        for files in sorted(set(map(int, sys.argv[2:]))) or [100000, 1000000]:
            with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
                list(pool.map(functools.partial(add_directory, three.leader),
                              range(filled, files, PER_DIRECTORY)))
            filled = files
            three.cluster.wait_equal()
            os.sync()
            back_up(three, pathlib.Path(work), f"size-{files}")
            peaks_mb = three.memory_mb("VmHWM")
            replace_follower(three, f"size-{files}")
            tell(f"size-{files}-peak-mb", value=max(peaks_mb + three.memory_mb("VmHWM")))
            elections = int(three.nodes[0].status()["term"]) - first_term
            tell(f"size-{files}-elections", value=elections)
            if elections:
                print(*sorted(line for node in three.nodes for line in node.lines), sep="\n", file=sys.stderr)


if __name__ == "__main__":
    main()
