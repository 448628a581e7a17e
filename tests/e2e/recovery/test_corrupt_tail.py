# SPDX-License-Identifier: MIT
"""Garbage at the end of the log: only --recover --cut-log cuts it, and says what may be lost."""
import contextlib
import glob
import os
import pathlib
import random
import re
import shutil
import subprocess

import pytest

from cluster import RAFTFS, Cluster, Node, close_of_gone, until_done, write_until_done
from corruption import damage_log, scrub
from faults import FaultyDisk
from snapshots import match

BLOCK = 4096


def recover(node: Node, *options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([RAFTFS, "--recover", "-data", node.data, *options],
                          capture_output=True, text=True)


def segment(node: Node) -> pathlib.Path:
    return pathlib.Path(max(glob.glob(f"{node.data}/log/*.seg")))


def log_end(node: Node) -> int:
    return -(-len(segment(node).read_bytes().rstrip(b"\0")) // BLOCK) * BLOCK


def destroy(node: Node, start: int, end: int) -> None:
    with open(segment(node), "r+b") as f:
        f.seek(start)
        f.write(random.Random(start).randbytes(end - start))


def destroy_next_block(node: Node) -> None:
    """As a power cut does to the block that is being written."""
    end = log_end(node)
    destroy(node, end, end + BLOCK)


def log_and_cluster(node: Node) -> tuple[bytes, str]:
    identity = pathlib.Path(node.data, "identity").read_text()
    (cluster,) = re.findall(r"^cluster.*", identity, re.M)
    return segment(node).read_bytes(), cluster


def refusal(node: Node) -> str:
    assert node.reap() == 1
    (line,) = (line for line in node.lines if "Nothing was changed" in line)
    return str(line)


def cut(node: Node) -> int:
    """Cuts the log and starts the node; the last entry that was said to be kept."""
    r = recover(node, "--cut-log")
    said = re.search(r"after entry (\d+) or after term \d+ is lost, even an acknowledged one", r.stderr)
    assert r.returncode == 0 and said, r
    node.spawn()
    node.hear("serves")
    node.wait("to lead alone", lambda s: s["state"] == "leader" and s["quorum"] == "yes 1/1")
    return int(said[1])


def test_a_single_node_is_cut_only_on_request(cluster: Cluster) -> None:
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "v")
    status = node.status()
    node.kill()
    destroy_next_block(node)
    before = log_and_cluster(node)

    node.respawn()
    line = refusal(node)
    said = re.search(r"intact up to entry (\d+) of term (\d+)", line)
    assert said and int(said[1]) >= int(status["commit_index"]) and said[2] == status["term"], line
    assert "--recover --cut-log" in line and "--restore" not in line
    for options in [], ["--force"]:
        r = recover(node, *options)
        assert r.returncode == 1 and f"{BLOCK} corrupt bytes after entry {said[1]} " in r.stderr, r
        assert "even an acknowledged one" in r.stderr and "add --cut-log" in r.stderr
    r = subprocess.run([RAFTFS, "--cut-log", "-data", node.data, node.mount], capture_output=True, text=True)
    assert r.returncode == 2 and "only to --recover" in r.stderr
    assert log_and_cluster(node) == before

    assert cut(node) == int(said[1])
    assert node.status()["cluster"] != status["cluster"]
    assert node.read("k") == "v"
    node.write("k", "new")
    node.kill()
    r = recover(node, "--cut-log")
    assert r.returncode == 0 and "corrupt" not in r.stderr, r
    node.restart()
    assert node.read("k") == "new"


@pytest.mark.long
@pytest.mark.parametrize("applied", [False, True])
def test_an_acknowledged_write_survives_only_in_the_store(cluster: Cluster, applied: bool) -> None:
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "old")
    node.stop()
    shutil.copy(f"{node.data}/store.db", f"{cluster.top}/store.db")
    start = log_end(node)
    node.restart()
    node.write("k", "new")
    acknowledged = int(node.status()["commit_index"])
    node.stop()
    destroy(node, start, log_end(node))
    if not applied:
        shutil.copy(f"{cluster.top}/store.db", f"{node.data}/store.db")
    assert (cut(node) >= acknowledged) == applied
    assert node.read("k") == ("new" if applied else "old")
    scrub(node)


def die_with_uncommitted_entries(cluster: Cluster, count: int) -> int:
    """The first node leads while the others' disks stall, and all are killed. Returns its term."""
    leader, *others = (cluster.add() for _ in range(3))
    disks = [FaultyDisk(node, "log/") for node in others]
    cluster.start_all()
    leader.wait_level()
    leader.shell(f"touch $(seq {count})").check_returncode()
    cluster.wait_equal()
    leader.write(".leader", leader.name)
    with contextlib.ExitStack() as stack:
        fds = [os.open(leader.path(str(i + 1)), os.O_WRONLY) for i in range(count)]
        for fd in fds:
            stack.callback(close_of_gone, fd)
        for disk in disks:
            stack.enter_context(disk.stall())
        last = int(leader.status()["last_index"])
        for fd in fds:
            stack.callback(subprocess.Popen(["echo"], stdout=fd, stderr=subprocess.DEVNULL).wait)
            for disk in disks:
                disk.wait_stalled()  # later entries stay in memory
        status = leader.wait("the appends", lambda s: match(s, leader) >= last + count)
        for node in cluster.nodes:
            node.kill()
    return int(status["term"])


@pytest.mark.long
def test_a_tail_that_replaced_a_deposed_leaders_entries(cluster: Cluster) -> None:
    """A cut brings those back. Their indexes exceed later ones, so an index does not say what is lost."""
    old_term = die_with_uncommitted_entries(cluster, 12)
    node, *others = cluster.nodes
    start = log_end(node)
    old_store = {path: path.read_bytes() for path in pathlib.Path(node.data).glob("store.db*")}
    for other in others:
        other.restart()
    write_until_done(others[0], "k", "v")
    node.restart()
    assert until_done(lambda: node.read("k")) == "v"
    node.stop()
    for other in others:
        other.kill()
    destroy(node, start, log_end(node))

    r = recover(node)
    said = re.search(r"store.db is at entry (\d+)\. .* after entry \1 or after term (\d+),", r.stderr)
    assert said and int(said[2]) > old_term, r
    for path, content in old_store.items():
        path.write_bytes(content)
    assert f"or after term {old_term}," in recover(node).stderr
    cut(node)
    assert not os.path.exists(node.path("k"))


@pytest.mark.long
def test_corruption_in_the_middle_is_not_cut(cluster: Cluster) -> None:
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "v")
    node.write(".raft/snapshot", "\n")
    node.stop()
    damage_log(node)
    destroy_next_block(node)
    before = log_and_cluster(node)
    r = recover(node, "--cut-log", "--force")
    assert r.returncode == 1 and "nothing was cut" in r.stderr and "is corrupt at byte" in r.stderr, r
    assert log_and_cluster(node) == before
    node.respawn()
    line = refusal(node)
    (snapshot,) = glob.glob(f"{node.data}/snapshots/*.db")
    assert line.endswith(f"raftfs --restore {snapshot}") and "--cut-log" not in line


@pytest.mark.long
def test_nothing_is_cut_if_the_store_is_corrupt_too(cluster: Cluster) -> None:
    cluster.start(1)
    node = cluster.nodes[0]
    node.stop()
    destroy_next_block(node)
    with open(f"{node.data}/store.db", "r+b") as f:
        f.write(b"x" * BLOCK)
    before = log_and_cluster(node)
    r = recover(node, "--cut-log")
    assert r.returncode == 1 and "store.db" in r.stderr, r
    assert log_and_cluster(node) == before


@pytest.mark.long
def test_a_majority_with_corrupt_tails(three: Cluster) -> None:
    """The intact member is behind: only the corrupt ones have the last acknowledged write."""
    one = three.leader()
    two, behind = three.others(one)
    behind.kill()
    one.write("k", "v")
    for node in one, two:
        node.kill()
    for node in one, two:
        destroy_next_block(node)
    for node in one, two:
        node.respawn()
    for node in one, two:
        line = refusal(node)
        assert "--recover --cut-log" in line and "another cluster" not in line and "--restore" not in line
    cut(one)
    for node in two, behind:
        node.data += ".new"
        node.start(join=one.address)
    three.wait_whole()
    assert behind.read("k") == "v"
    three.wait_equal()
    scrub(one)


@pytest.mark.long
def test_a_peer_without_a_cluster_is_not_called_another_cluster(cluster: Cluster) -> None:
    """A corrupt peer has none either, but only for the seconds before it gives up."""
    cluster.start(2)
    node, peer = cluster.nodes
    node.kill()
    peer.kill()
    destroy_next_block(node)
    peer.data += ".new"
    peer.spawn(join=node.address)
    peer.hear("cannot be reached")
    node.respawn()
    assert f"{peer.address} is itself waiting to join or to be readmitted" in refusal(node)


@pytest.mark.long
def test_nothing_is_cut_while_the_others_have_a_leader(three: Cluster) -> None:
    node = three.others(three.leader())[0]
    node.kill()
    destroy_next_block(node)
    before = log_and_cluster(node)
    r = recover(node, "--cut-log")
    assert r.returncode == 1 and "has a leader" in r.stderr, r
    assert log_and_cluster(node) == before
    node.restart()
    node.hear("quarantined in")
    three.wait_whole()
