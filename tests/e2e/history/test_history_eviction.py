# SPDX-License-Identifier: MIT
"""What outlasts eviction and a small disk, and that undo is right or refuses afterwards."""
import os
import random
import re

import pytest

from commands import ctl
from disks import small_disks
from histories import change, describe, exchange, index, kinds, part_of, shell
from transactions import commit

MIB = 1024 * 1024


def start(cluster, count, size):
    cluster.start(count, options=["-o", f"history={size}"])
    for node in cluster.nodes:
        node.wait_level()
    return cluster.nodes


def churn(node, rounds):
    """Transient files, each round of which fills half of a history of 1 MiB."""
    for n in range(rounds):
        commit(node.mount, *(f"put t{n}.{i} {i:x>1000}\ndelete t{n}.{i}" for i in range(200)))


@pytest.mark.each_parameter
@pytest.mark.parametrize("script", [
    "put new/f 2; exchange new live; delete new/f",
    "put new/f 2; exchange new/f live/f; delete new/f",
    "put new/f 2; rename live/f new/f; delete new/f",
])
def test_a_deployment_by_exchange_is_undone_after_eviction(cluster, script):
    (node,) = start(cluster, 1, "1M")
    commit(node.mount, "mkdir live", "mkdir new", "put live/f " + "1" * 2000)
    then = index(node)
    for step in script.split("; "):
        if step.startswith("exchange"):
            exchange(*map(node.path, step.split()[1:]))
        else:
            commit(node.mount, step)
    churn(node, 4)
    ctl(node, "undo", "live/f", "--to", then)
    assert node.read("live/f") == "1" * 2000


def test_a_transient_file_is_known_under_its_directorys_other_name(cluster):
    """A trace of a/f would not say that b/f has existed."""
    (node,) = start(cluster, 1, "1M")
    commit(node.mount, "mkdir a", "put a/stays 1")
    commit(node.mount, "put a/f 2")
    commit(node.mount, "rename a b")
    then = index(node)
    commit(node.mount, "rename b a")
    commit(node.mount, "delete a/f")
    churn(node, 4)
    ctl(node, "undo", "b", "--to", then)
    assert {name: node.read(f"b/{name}") for name in os.listdir(node.path("b"))} == {"stays": "1", "f": "2"}


@pytest.mark.long
@pytest.mark.parametrize("count, size", [(24, 100000), (700, 1000)])  # as values, and within records
def test_other_changes_outlast_a_bulk_deletion(cluster, count, size):
    (node,) = start(cluster, 1, "off")
    commit(node.mount, "mkdirs d/bulk", "put d/conf old", "put d/deleted " + "x" * 5000)
    for first in range(4):
        commit(node.mount, *(f"put d/bulk/{i} {i:x>{size}}" for i in range(first, count, 4)))
    node.stop()
    node.start(options=["-o", "history=1M"])
    node.wait_quorum(1)
    commit(node.mount, "put d/conf new")
    then = index(node)
    for first in range(4):
        commit(node.mount, *(f"delete d/bulk/{i}" for i in range(first, count, 4)))
        if first == 0:
            os.unlink(node.path("d/deleted"))
    for path in "d/conf", "d/deleted":
        ctl(node, "undo", path)
    assert (node.read("d/conf"), node.read("d/deleted")) == ("old", "x" * 5000)
    assert "was not kept" in ctl(node, "undo", "d/bulk", "--to", then, status=1).stderr
    ctl(node, "undo", "d/bulk", "--to", then, "--skip-missing", "--yes")
    restored = os.listdir(node.path("d/bulk"))
    assert restored and all(node.read(f"d/bulk/{name}") == name.rjust(size, "x") for name in restored[:20])


def metric(node, name):
    return int(re.search(rf"^raftfs_{name}{{.*}} (\d+)$", node.read(".raft/metrics"), re.M)[1])


@pytest.mark.long
def test_history_shrinks_as_the_disk_fills_and_says_so(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], mib=256) as (disk,):
        node.start()
        node.wait_level()
        commit(node.mount, "put quiet old", "put busy 0")
        commit(node.mount, "put quiet new")
        for n in range(40):
            commit(node.mount, f"put busy {n:x>200000}")
        assert kinds(node, "quiet") and metric(node, "history_bytes") > 7 * MIB
        assert metric(node, "history_limit_bytes") == 64 * MIB
        free = os.statvfs(node.data)
        with open(f"{node.data}/filler", "wb") as f:
            os.posix_fallocate(f.fileno(), 0, free.f_bavail * free.f_frsize - 44 * MIB)
        node.wait("shrinking", lambda s: s["health"].startswith("history shrunk"))
        assert metric(node, "history_shrunk") == 1 and node.status()["history"] == "on"
        assert os.path.getsize(f"{node.data}/history.db") <= metric(node, "history_limit_bytes") < 8 * MIB
        ctl(node, "undo", "quiet")
        assert node.read("quiet") == "old"
        disk.make_room()
        node.wait("growing", lambda s: not s["health"].startswith("history"))


@pytest.mark.long
@pytest.mark.parametrize("disk_mib, least_mib", [(900, 64), (650, 8)])  # as disks.md advises, and as it did
def test_history_outlasts_snapshots(cluster, disk_mib, least_mib):
    node, tree_mib = cluster.add(), 100
    with small_disks(cluster, [node], mib=disk_mib):
        node.start()
        node.wait_level()
        commit(node.mount, "put quiet old")
        commit(node.mount, "put quiet new")
        shell(node, f"dd if=/dev/urandom of=large bs=1M count={tree_mib} status=none")
        for n in range(4):
            node.write("other", str(n))
            ctl(node, "snapshot")
        node.stop()  # a start looks at the disk
        node.restart()
        node.wait_quorum(1)
        ctl(node, "undo", "quiet")
        assert node.read("quiet") == "old" and not node.status()["health"].startswith("history")
        assert metric(node, "history_limit_bytes") >= least_mib * MIB


REASONS = "history starts after|not in this node's history|was not kept|its directory cannot be restored"


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("seed", range(int(os.environ.get("RAFTFS_HISTORY_SEEDS", "2"))))
def test_undo_is_right_or_refused_while_two_nodes_write_and_evict(cluster, seed):
    """Only eviction and appends are reasons to refuse, and then nothing changes."""
    nodes = start(cluster, 2, "1M")
    rng, trees, changed, restored = random.Random(seed), {}, 0, 0
    os.mkdir(nodes[0].path("top"))
    for _ in range(20):
        for _ in range(12):
            node = rng.choice(nodes)
            changed += change(rng, node, "top", appends=True)
            now = describe(node.path("top"))  # after which this node has applied all changes
            trees[index(node)] = now
        churn(node, rng.randrange(2))
        then = rng.choice(list(trees)[-rng.choice([6, 30, 1000]):])
        names = rng.choices("abc", k=rng.choice([0, 0, 1]))
        r = ctl(rng.choice(nodes), "undo", "/".join(["top", *names]), "--to", then, "--delete", "--yes",
                status=None)
        result = describe(node.path("top"))
        if r.returncode == 0:
            assert part_of(result, names) == part_of(trees[then], names), (then, names, r)
            restored += 1
        else:
            assert result == now and "nothing was changed" in r.stderr, r
            for line in r.stderr.splitlines():
                assert re.search(f"{REASONS}|undo: (nothing was changed|and \\d+ more)", line), r
    assert changed >= 20 and restored >= 3
