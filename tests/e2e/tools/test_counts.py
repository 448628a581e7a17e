# SPDX-License-Identifier: MIT
"""What writes cost, in counts that no load can raise above these bounds.

tests/bench/counts.py prints the actual figures. Unit tests bound what depends on batching: SQL statements
(store/test_rewrites.c), saves (node/test_applier.c) and ends of rewrites (fuse/test_rewrite_ends.c).
"""
import os
import pathlib
import re
import statistics
import subprocess

import pytest

import costs
from cluster import PATIENCE_S, PLAIN, Cluster, Node
from costs import MIB
from transactions import commit
from waiting import eventually

pytestmark = pytest.mark.common_paths


@pytest.fixture
def node(cluster: Cluster) -> Node:
    """Alone, so that it sends no heartbeats and sees no elections."""
    cluster.start(1, ["-o", f"timeout={PATIENCE_S}"])
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


def test_cp_takes_a_command_for_each_mib(node: Node, top: str) -> None:
    source = pathlib.Path(top, "source")
    source.write_bytes(os.urandom(25 * MIB))
    before = costs.commands(node)
    subprocess.run(["cp", source, node.path("copy")], check=True)
    assert costs.commands(node) - before <= 30
    assert pathlib.Path(node.path("copy")).read_bytes() == source.read_bytes()


def test_a_transaction_of_root_opens_only_its_status_in_proc(node: Node) -> None:
    """Once for the open, and once for `commit`."""
    log = pathlib.Path(f"{node.data}.strace")
    argv = ["strace", "-f", "-e", "trace=openat", "-o", str(log), f"-p{node.process.pid}"]
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert strace.stderr and "attached" in strace.stderr.readline()
            commit(node.mount, "put key value")
        finally:
            strace.terminate()
    assert re.findall(rf'/proc/{os.getpid()}/(status|.id_map)"', log.read_text()) == ["status"] * 2


def test_only_the_writer_of_an_exclusive_file_is_told_to_use_a_large_buffer(node: Node) -> None:
    """Python allocates st_blksize for each open file, and loses that much output when it is killed."""
    def block_bytes(key: str, flags: int) -> int:
        fd = os.open(node.path(key), flags)
        try:
            return os.fstat(fd).st_blksize
        finally:
            os.close(fd)

    for key in "old", "kept":
        node.write(key, "value")
    assert block_bytes("new", os.O_WRONLY | os.O_CREAT | os.O_EXCL) == MIB
    assert block_bytes("old", os.O_WRONLY | os.O_TRUNC) == 65536
    assert block_bytes("log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC) == 65536
    os.truncate(node.path("log"), 2 * MIB)
    assert block_bytes("log", os.O_WRONLY | os.O_APPEND) == 65536
    assert block_bytes("log", os.O_RDONLY) == MIB
    assert block_bytes("kept", os.O_WRONLY) == 65536
    for number, flags in enumerate((os.O_RDONLY, os.O_RDWR, os.O_WRONLY | os.O_APPEND)):
        assert block_bytes(f"empty{number}", flags | os.O_CREAT) == 65536


@pytest.mark.long
def test_write_calls_for_a_value_of_1_mib(node: Node) -> None:
    def calls_after(values: int) -> int:
        for _ in range(values):
            costs.put(node.path("key"), os.urandom(MIB))
        costs.flush_history(node, "key")
        return costs.io(node, "syscw")

    before = calls_after(1)
    assert (calls_after(8) - before) / 8 <= 700


@pytest.mark.long
def test_disk_bytes_and_page_faults_for_a_value_of_1_mib(cluster: Cluster) -> None:
    """On three nodes. Each writes it to its log, its store's WAL and its history, and some to store.db."""
    for _ in range(3):
        cluster.add().program = PLAIN  # a sanitizer reuses no memory
    cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
    for node in cluster.nodes:
        node.wait_level()
    leader, value = cluster.leader(), os.urandom(MIB)
    idle_bytes = sum(map(costs.anonymous_bytes, cluster.nodes))

    def totals() -> tuple[int, int]:
        """After one more value. No node may lag, or its queues would take new memory."""
        costs.put(leader.path("key"), value)
        for node in cluster.nodes:
            os.stat(node.path("key"))
            costs.flush_history(node, "key")
        return (sum(costs.io(node, "wchar", *costs.DISK_THREADS) for node in cluster.nodes),
                sum(map(costs.page_faults, cluster.nodes)))

    written, faults = zip(*[totals() for _ in range(65)][20:])  # the first fill caches and a zeroed segment
    assert 9 <= (written[-1] - written[0]) / (len(written) - 1) / MIB <= 11
    # After a stall of two seconds, a node has returned its spare memory.
    assert statistics.median(after - before for before, after in zip(faults, faults[1:])) <= 200
    eventually("the return of memory",
               lambda: sum(map(costs.anonymous_bytes, cluster.nodes)) < idle_bytes + 3 * 16 * MIB)


@pytest.mark.long
def test_requests_and_system_calls_of_a_small_write(node: Node) -> None:
    def put() -> None:
        costs.put(node.path("key"), b"value")

    put()
    assert statistics.median(costs.requests_of(node, put).total() for _ in range(5)) <= 5
    # 19 if the end is a command of its own, and 2 for a look at the free space.
    assert statistics.quantiles(costs.system_calls(node, put, 50))[0] <= 21


@pytest.mark.long
def test_ls_pays_for_labels_since_it_shows_them(node: Node) -> None:
    """After one EOPNOTSUPP for a file without a label, ls would ask for no other label of the mount."""
    files, label = 50, "system_u:object_r:etc_t:s0"
    node.shell(f"mkdir flat && cd flat && touch $(seq {files})").check_returncode()
    asked = costs.requests_of(node, lambda: node.shell("ls -l flat").check_returncode())
    assert asked.total() < 13 * files, asked
    os.setxattr(node.path("flat/25"), "security.selinux", label.encode())
    assert label in node.shell("ls -Z flat/1 flat/25").stdout
