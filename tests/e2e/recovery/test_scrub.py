# SPDX-License-Identifier: MIT
"""Corruption that page checksums miss is found, never served afterwards, and repaired."""
import errno
import fcntl
import os
import re
import subprocess
import time

import pytest

from cluster import RAFTFS, until_done
from commands import CTL, ctl, fails, fails_with
from corruption import flip, scrub
from faults import FaultyDisk
from writers import Writers

PAGE = 4096


def value(key, age):
    """Most of it lies in pages of its own."""
    return f"{key}-{age} " * 5000


def page_with(node, text):
    """The offset and content of a page of store.db that holds nothing else."""
    with open(f"{node.data}/store.db", "rb") as f:
        pages = enumerate(iter(lambda: f.read(PAGE), b""))
        return next((PAGE * k, page) for k, page in pages if text[:4000].encode() in page)


def swap_page(node, offset, page):
    with open(f"{node.data}/store.db", "r+b") as f:
        before = os.pread(f.fileno(), PAGE, offset)
        os.pwrite(f.fileno(), page, offset)
    return offset, before


def overwrite(node, key, text):
    with open(node.path(key), "r+") as f:
        f.write(text)


def lose_a_write(node, key):
    """One page keeps its old content, and with it a valid checksum. Leaves the node stopped."""
    until_done(lambda: node.write(key, value(key, "old")))
    node.stop()
    old = page_with(node, value(key, "old"))
    node.restart()
    until_done(lambda: overwrite(node, key, value(key, "new")))
    node.stop()
    return swap_page(node, *old)


def diverge(cluster, node):
    """A write to the same chunk rehashes it: the store is consistent in itself, and wrong."""
    lose_a_write(node, "k")
    node.restart()
    cluster.wait_whole()
    for each in cluster.nodes:
        each.never_said.remove("different trees")
    return lambda: until_done(lambda: overwrite(node, "k", "k"))


def lead(cluster, node):
    until_done(lambda: node.write(".leader", node.name))
    for each in cluster.nodes:
        each.wait("its leadership", lambda s: s["leader"] == node.name)


def wait_healthy(cluster):
    for node in cluster.nodes:
        node.wait("health", lambda s: s["health"] == "ok")


def test_verify_deep_finds_a_lost_write_on_another_node(three):
    one, _, bad = three.nodes
    lose_a_write(bad, "k")
    bad.restart()
    three.wait_whole()
    assert until_done(lambda: bad.read("k")) != value("k", "new")
    assert one.status()["scrub_result"] == "never"
    with open(bad.path("k")) as held:
        fails([CTL, "-m", one.mount, "verify", "--deep"], 5, "corruption on node3")
        bad.hear("store.db is repaired")
        assert held.read() == bad.read("k") == value("k", "new")
    assert bad.status()["scrub_result"] == "repaired"
    wait_healthy(three)
    scrub(bad)
    assert [node.status()["scrub_result"] for node in three.nodes] == ["ok"] * 3


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_member_that_restarts_still_counts_as_scrubbed(three):
    """Or a verify --deep that has not seen its result yet would wait for ever."""
    asked, _, other = three.nodes
    scrub(asked)
    other.stop()
    until_done(lambda: asked.write("key", "value"))
    written = int(asked.status()["applied_index"])
    other.restart()
    line = f"replica.{other.name}"
    status = asked.wait("its report",
                        lambda s: int(re.search(r"tree_index=(\d+)|$", s[line])[1] or 0) >= written)
    assert "scrub=ok" in status[line]

    other.stop()
    asked.wait("its absence", lambda s: "up=no" in s[line])
    fails([CTL, "-m", asked.mount, "verify", "--deep"], 1, "not all nodes could be compared")
    assert "scrub=" not in asked.status()[line], "a progress, or the result of an earlier scrub"


@pytest.mark.long
def test_background_scrubs_beside_writers(cluster):
    cluster.start(3, options=["-o", "scrub=1s"])
    node = cluster.nodes[1]
    node.wait_level()
    assert node.shell("mkdir d; truncate -s 1G d/hole; head -c 3M /dev/zero > d/big; rm d/big;"
                      "echo v > d/ttl; ln d/ttl link; ln -s d s; mkfifo p").returncode == 0
    os.setxattr(node.path("d/ttl"), "user.raftfs.ttl", b"1h")
    with Writers(cluster) as writers, open(node.path("link")) as locked:
        fcntl.flock(locked, fcntl.LOCK_EX)
        writers.wait_progress()
        for each in cluster.nodes:
            before = each.status()["scrub_time"]
            each.wait("a scrub", lambda s: s["scrub_time"] != before)
        scrub(node)
    assert not [line for each in cluster.nodes for line in each.lines if "error: scrub" in line]
    metrics = node.read(".raft/metrics")
    assert re.search(r'^raftfs_scrub_result{.*result="ok"} 1$', metrics, re.M)
    assert re.search(r"^raftfs_scrub_timestamp_seconds{.*} [1-9]", metrics, re.M)


def test_a_lone_node_stops_serving_and_discards_nothing(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("other", "v")
    node.write(".raft/snapshot", "now")
    lost = lose_a_write(node, "k")
    node.restart()
    snapshots = os.listdir(f"{node.data}/snapshots")
    with open(node.path("other"), "r+b", buffering=0) as held, open(node.path("k"), "rb") as source:
        fails([CTL, "-m", node.mount, "verify", "--deep"], 5, "corruption on node1")
        node.wait("the verdict", lambda s: "no other member" in s["health"])
        fails_with(errno.EUCLEAN, held.read)
        fails_with(errno.EROFS, held.write, b"x")
        fails_with(errno.EUCLEAN, os.copy_file_range, source.fileno(), held.fileno(), 1, 1, 0)
    for _ in "before a restart", "after it":
        fails_with(errno.EUCLEAN, node.read, "k")
        fails_with(errno.EUCLEAN, os.listdir, node.mount)
        fails_with(errno.EUCLEAN, node.write, ".raft/snapshot", "now")
        assert node.read(".raft/local/other") == "v"
        assert node.read(".raft/scrub").startswith("scrub_result: mismatch\n")
        node.stop()
        node.restart()
    assert os.listdir(f"{node.data}/snapshots") == snapshots
    node.stop()
    swap_page(node, *lost)
    node.restart()
    scrub(node)  # which withdraws the verdict
    assert node.read("k") == value("k", "new")
    assert node.status()["health"] == "ok"


def test_restoring_a_corrupt_backup_needs_force(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    lose_a_write(node, "k")
    node.restart()
    backup, new = f"{cluster.top}/backup.db", cluster.add()
    subprocess.run([CTL, "-m", node.mount, "backup", backup], check=True)
    restore = [RAFTFS, "--restore", backup, "-id", new.name, "-addr", new.address, "-data", new.data]
    fails(restore, 1, "or add --force")
    r = subprocess.run([*restore, "--force"], capture_output=True, text=True)
    assert r.returncode == 0 and "rows do not match its fingerprint" in r.stderr, r
    fails([RAFTFS, "--check-backup", backup], 1, "rows do not match its fingerprint")


def test_a_scrub_finds_a_bad_page_that_no_query_reads(three):
    bad = three.nodes[2]
    bad.write("k", value("k", "new"))
    bad.stop()
    flip(f"{bad.data}/store.db", page_with(bad, value("k", "new"))[0] + 2000)
    bad.start(options=["-o", "scrub=1"])
    bad.hear("has a corrupt page")
    bad.hear("store.db is repaired")
    assert bad.read("k") == value("k", "new")


@pytest.mark.parametrize("size", [1, 3])
def test_a_truncated_store_is_never_served(cluster, size):
    cluster.start(size)
    bad = cluster.nodes[-1]
    bad.write("k", value("k", "new"))
    bad.stop()
    with open(f"{bad.data}/store.db", "r+b") as f:
        f.seek(-512, os.SEEK_END)
        assert b"k-new" in f.read()
        f.truncate(f.tell() - 512)
    bad.restart()
    cluster.wait_whole()
    if size == 1:
        fails_with(errno.EUCLEAN, bad.read, "k")
        bad.wait("the bad page", lambda s: "is corrupt" in s["health"])
    else:
        assert until_done(lambda: bad.read("k")) == value("k", "new")
        bad.hear("store.db is repaired")


@pytest.mark.long
def test_a_corrupt_snapshot_repairs_nothing(three):
    """The only member that can be reached has lost another write, and does not know yet."""
    first, second, sound = three.nodes
    lose_a_write(second, "b")
    second.restart()
    three.wait_whole()
    lose_a_write(first, "a")
    sound.stop()
    first.start(options=["-o", "scrub=1"])
    first.hear("rejected the snapshot")
    for node in first, second:
        node.wait("the verdict", lambda s: "Waiting for a verified snapshot" in s["health"])
        assert not any("replaces the store" in line for line in node.lines)
    assert first.read(".raft/local/b") == value("b", "new")
    sound.restart()
    for node in first, second:
        node.hear("store.db is repaired")
        assert until_done(lambda node=node: node.read("a")) == value("a", "new")
        assert until_done(lambda node=node: node.read("b")) == value("b", "new")


@pytest.mark.parametrize("role", ["follower under load", "idle leader"])
def test_a_node_that_a_majority_contradicts_repairs_itself(three, role):
    one, two, odd = three.nodes
    make_it_differ = diverge(three, odd)
    lead(three, odd if "leader" in role else one)
    make_it_differ()
    try:
        odd.write(".raft/snapshot", "now")  # which is as wrong as its store
    except OSError as e:
        assert e.errno == errno.EUCLEAN  # it has been outvoted already
    if "load" in role:
        with Writers(three, [one, two]) as writers:
            writers.wait_progress(1)
            odd.hear("store.db is repaired")
    odd.hear("has diverged")
    odd.hear("store.db is repaired")
    assert until_done(lambda: odd.read("k")) == value("k", "new")
    wait_healthy(three)
    assert not any("is corrupt" in line for line in one.lines + two.lines)


@pytest.mark.long
def test_the_verdict_of_a_majority_survives_kill(cluster):
    one, two, odd = [cluster.add() for _ in range(3)]
    disk = FaultyDisk(odd, "snapshots/")
    cluster.start_all(["-o", "consistency=local"])
    make_it_differ = diverge(cluster, odd)
    with disk.stall():  # no repair can finish
        make_it_differ()
        odd.hear("has diverged")
        odd.kill()
    for node in one, two:
        node.stop()
    odd.restart()
    with pytest.raises(OSError) as refusal:
        odd.read("k")
    assert refusal.value.errno in (errno.EUCLEAN, errno.ETIMEDOUT)
    for node in one, two:
        node.restart()
    odd.hear("store.db is repaired")
    odd.stop()
    odd.restart()
    assert odd.read("k") == value("k", "new")
    assert not any("has diverged" in line for line in odd.lines)


def test_without_a_majority_a_difference_is_only_reported(cluster):
    cluster.start(2)
    one, odd = cluster.nodes
    diverge(cluster, odd)()
    for node in cluster.nodes:
        node.wait("the difference", lambda s: "different trees" in s["health"])
    fails([CTL, "-m", one.mount, "verify", "--deep"], 5, "different trees")
    assert one.read("k") == value("k", "new") != odd.read("k")


@pytest.mark.parametrize("third", ["voter", "nonvoter"])
def test_the_only_sound_member_repairs_two_others(cluster, third):
    cluster.start(3, options=["-o", "timeout=50"])  # a read waits for the repair
    first, second, sound = cluster.nodes
    sound.write(f".raft/members/{sound.name}", third)
    for node, key in (first, "a"), (second, "b"):
        until_done(lambda node=node, key=key: node.write(key, value(key, "new")))
        node.stop()
        flip(f"{node.data}/store.db", page_with(node, value(key, "new"))[0] + 2000)
        node.restart()
    lead(cluster, first)
    term = int(first.status()["term"])
    # Whichever of the two copies its store for the other finds its own flipped bit.
    assert first.read("a") == value("a", "new")
    assert second.read("b") == value("b", "new")
    wait_healthy(cluster)
    assert int(sound.status()["term"]) - term <= 10


def flip_in_value(node, key):
    node.stop()
    offset = page_with(node, value(key, "new"))[0] + 2000
    flip(f"{node.data}/store.db", offset)
    node.restart()
    return offset


@pytest.mark.long
@pytest.mark.parametrize("size, finder", [(2, "scrub"), (3, "scrub"), (2, "reader")])
def test_a_bad_page_on_every_node_leaves_the_rest_served(cluster, size, finder):
    started = time.monotonic()
    cluster.start(size)
    first = cluster.nodes[0]
    for node in cluster.nodes:
        first.write(node.name, value(node.name, "new"))
    cluster.wait_equal()
    offsets = [flip_in_value(node, node.name) for node in cluster.nodes]
    cluster.wait_whole()
    if finder == "scrub":
        r = ctl(first, "verify", "--deep", status=None)
        found = [row[0] for row in map(str.split, r.stdout.splitlines())
                 if row[-1] in ("corrupt", "mismatch", "repaired")]
        assert r.returncode == 5 and f"corruption on {', '.join(found)}." in r.stderr, r
    else:
        fails_with(errno.EUCLEAN, first.read, first.name)  # the other finds its own by copying
    for node in cluster.nodes:
        node.wait("the verdict", lambda s: "the rest is served" in s["health"])
    for node, other in zip(cluster.nodes, cluster.nodes[1:] + [first]):
        until_done(lambda node=node: node.write("k", node.name))
        assert until_done(lambda other=other: other.read("k")) == node.name
        assert other.read(node.name) == value(node.name, "new")
        fails_with(errno.EUCLEAN, node.read, node.name)
        logged = sum("does not match its checksum" in line for line in node.lines)
        assert logged <= 1 + (time.monotonic() - started) // 60
    # One sound member is enough for all the others.
    first.stop()
    flip(f"{first.data}/store.db", offsets[0])
    first.restart()
    cluster.wait_whole()
    subprocess.run([CTL, "-m", first.mount, "verify", "--deep"], capture_output=True)
    wait_healthy(cluster)
    for node in cluster.nodes:
        assert until_done(lambda node=node: node.read(node.name)) == value(node.name, "new")


def lone_node_with_a_bad_page(cluster, padding=0):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("bad", value("bad", "new") + "x" * padding)
    node.write("good", value("good", "new"))
    flip_in_value(node, "bad")
    return node


@pytest.mark.parametrize("command, padding", [("rm bad", 0), ("rm bad", 2 << 20),
                                              ("mv other bad", 0), ("echo v > bad", 0)])
def test_a_lone_node_drops_content_with_a_bad_page(cluster, command, padding):
    node = lone_node_with_a_bad_page(cluster, padding)
    node.write("other", "v")
    assert node.shell(command).returncode == 0
    for when in "before a restart", "after it":
        node.wait("the bad page", lambda s: "the rest is served" in s["health"])
        node.write("k", when)
        assert node.read("k") == when
        assert node.read("good") == value("good", "new")
        assert os.path.exists(node.path("bad")) == (command != "rm bad")
        node.stop()
        node.restart()
    scrub(node)
    node.write(".raft/snapshot", "now")


@pytest.mark.long
def test_a_lone_node_that_cannot_apply_lets_its_files_be_copied(cluster):
    node = lone_node_with_a_bad_page(cluster)
    node.shell("printf x | dd of=bad bs=1 seek=20000 conv=notrunc")
    for restarts in False, True:
        if restarts:
            node.stop()
            node.restart()
        node.wait("the advice", lambda s: "a change needs a bad page" in s["health"])
        assert sorted(os.listdir(node.path(".raft/local"))) == ["bad", "good"]
        assert node.read(".raft/local/good") == value("good", "new")


@pytest.mark.long
def test_the_advice_frees_a_node_that_cannot_apply_while_no_member_is_sound(cluster):
    cluster.start(2)
    stuck, other = cluster.nodes
    for node in cluster.nodes:
        stuck.write(node.name, value(node.name, "new"))
    cluster.wait_equal()
    for node in cluster.nodes:
        flip_in_value(node, node.name)
    cluster.wait_whole()
    fails([CTL, "-m", other.mount, "verify", "--deep"], 5, "corruption on")
    for node in cluster.nodes:
        node.wait("the verdict", lambda s: "the rest is served" in s["health"])
    assert other.shell(f"printf x | dd of={stuck.name} bs=1 seek=20000 conv=notrunc").returncode == 0
    stuck.wait("the advice", lambda s: "a change needs a bad page" in s["health"]
               and "remove the files that cannot be read" in s["health"])
    fails_with(errno.EUCLEAN, other.read, other.name)
    saved = stuck.read(f".raft/local/{other.name}")
    os.unlink(other.path(other.name))
    while not any("store.db is repaired" in line for line in stuck.lines):
        other.write(".raft/scrub", "now")  # again if freeing that file's space met the page later
        time.sleep(0.5)
    until_done(lambda: stuck.write(other.name, saved))
    wait_healthy(cluster)
    assert until_done(lambda: other.read(other.name)) == value(other.name, "new")
    assert stuck.read(stuck.name)[20000] == "x"
