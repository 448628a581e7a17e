# SPDX-License-Identifier: MIT
"""A copied data directory that runs beside its original: one of the two runs, and all else goes on."""
import os
import shutil
import subprocess
import time

import pytest

from cluster import PATIENCE_S, Node, free_port, run, until_done
from corruption import damage_log
from waiting import eventually


def copy_of(node, top, netns=None, address=None):
    """A copy of its directory, taken while it is down or paused, which will listen elsewhere."""
    copy = Node(f"{top}/copy", node.name, address or f"127.0.0.1:{free_port()}", netns)
    shutil.copytree(node.data, copy.data)
    return copy


def is_told(copy, original):
    """It ends, never serves, and says why in one line with what to do."""
    assert copy.reap() == 1
    lines = [line for line in copy.lines if "is already running" in line]
    assert len(lines) == 1, copy.lines
    assert f"{original.name} is already running at {original.address}" in lines[0]
    assert copy.data in lines[0] and "-join" in lines[0]


def is_told_by_the_only_node(copy, original):
    """The original has half a second to answer. If it is later, the copy exits with another message."""
    copy.spawn()
    while not copy.hear_either("is already running", "does not respond"):
        assert copy.reap() == 1
        copy.respawn()
    is_told(copy, original)


def entries(node):
    return int(node.status()["commit_index"])


@pytest.mark.parametrize("who", ["follower", "leader"])
@pytest.mark.parametrize("joins", [False, True])
def test_the_original_is_not_harmed(three, who, joins):
    original = three.leader() if who == "leader" else three.others(three.leader())[0]
    original.stop()
    copy = copy_of(original, three.top)
    image = shutil.copytree(copy.data, f"{copy.data}.image")
    original.restart()
    three.wait_whole()
    os.mkdir(original.path("d"))  # one entry, which no end of a rewrite follows
    before = entries(original)

    def is_told_before_it_serves():
        """False if the original took over half a second to answer: then the members refuse the copy."""
        shutil.rmtree(copy.data)
        shutil.copytree(image, copy.data)
        copy.spawn(join=three.others(original)[0].address if joins else None)
        is_told(copy, original)
        return not any("serves" in line for line in copy.lines)

    eventually("a refusal before the mount", is_told_before_it_serves)
    assert entries(original) == before
    original.write("k", "w")
    assert three.others(original)[0].read("k") == "w"
    assert three.leader().status()[f"member.{original.name}"].startswith(original.address)


def test_the_only_node(cluster):
    cluster.start(1)
    original = cluster.nodes[0]
    original.stop()
    copy = copy_of(original, cluster.top)
    original.restart()
    is_told_by_the_only_node(copy, original)
    original.write("k", "v")


def test_the_only_node_is_stalled(cluster):
    """The copy is refused: no other member could tell the two apart once the original resumes."""
    cluster.start(1)
    original = cluster.nodes[0]
    original.write("k", "v")
    original.pause()
    copy = copy_of(original, cluster.top)
    copy.spawn()
    assert copy.reap() == 1
    assert any(f"last ran at {original.address}" in line and "Terminate that" in line
               for line in copy.lines), copy.lines
    original.resume()
    original.write("k", "w")
    is_told_by_the_only_node(copy, original)
    original.kill()
    copy.restart()
    assert copy.read("k") == "v"
    copy.stop()


def corrupt_data(node):
    with open(f"{node.data}/store.db", "r+b") as f:
        f.write(b"\0" * 4096)


@pytest.mark.parametrize("corrupt", [False, True])
def test_members_refuse_a_copy_that_cannot_reach_its_original(cluster, corrupt):
    """A corrupt one would have the original's place taken by a new member."""
    cluster.add_namespaces(4)
    spare = cluster.nodes.pop()
    cluster.start_all()
    original = cluster.nodes[2]
    original.stop()
    copy = copy_of(original, cluster.top, spare.netns, spare.address)
    original.restart()
    cluster.wait_whole()
    os.mkdir(original.path("d"))  # one entry, which no end of a rewrite follows
    before = entries(original)
    run("ip", "-n", spare.netns, "route", "add", "blackhole", original.address.split(":")[0])
    if corrupt:
        corrupt_data(copy)
    copy.spawn(join=cluster.nodes[0].address)
    assert copy.reap() == 1
    assert any("is already running at" in line for line in copy.lines), copy.lines
    assert entries(original) == before
    original.write("k", "w")
    cluster.wait_whole()


def test_both_start_with_the_cluster(three):
    """Neither is known to the others yet: all of them admit the same one of the two."""
    original = three.nodes[2]
    original.stop()
    copy = copy_of(original, three.top)
    for node in three.nodes[:2]:
        node.stop()
    copy.spawn()
    for node in three.nodes:
        node.respawn()
    three.nodes.append(copy)
    end = time.monotonic() + PATIENCE_S
    while all(n.process.poll() is None for n in (original, copy)) and time.monotonic() < end:
        time.sleep(0.01)
    loser = original if original.process.poll() is not None else copy
    assert loser.reap() == 1
    assert any("is already running at" in line for line in loser.lines), loser.lines
    three.nodes.remove(loser)
    for node in three.nodes:
        node.hear("serves")
    three.wait_whole()
    three.nodes[0].write("k", "v")


@pytest.mark.long
@pytest.mark.parametrize("who", ["follower", "leader"])
def test_a_briefly_stalled_instance_is_not_displaced(cluster, who):
    """
    The original goes on while the copy, which has taken its place, is stalled for a second: it
    must not get in again, or each of the two would be refused by some members.
    """
    cluster.start(3)
    leader = cluster.leader()
    original = leader if who == "leader" else cluster.others(leader)[0]
    original.pause()
    copy = copy_of(original, cluster.top)
    copy.start()
    copy.wait_quorum(3)
    copy.pause()
    original.resume()
    time.sleep(1)
    copy.resume()
    assert original.reap() == 1
    assert any(f"is already running at {copy.address}" in line for line in original.lines)
    until_done(lambda: copy.write("k", "v"))
    assert cluster.others(original)[0].read("k") == "v"
    copy.stop()


# Writes one file after the other until the mount is gone, and says which were acknowledged.
NUMBERS = """
i=0
while [ -e .status ]; do
    i=$((i + 1))
    { echo $i >n$i; } 2>/dev/null && echo $i
done
"""


@pytest.mark.long
@pytest.mark.parametrize("who, count", [("follower", 3), ("leader", 3), ("follower", 2)])
def test_a_moved_member_rejoins_while_its_old_host_is_down(cluster, who, count):
    """
    The old machine is stalled: nothing there answers, and its connections do not break. When it
    goes on, it acknowledges nothing more that the others lack, says where it runs now, and ends.
    """
    cluster.start(count)
    leader = cluster.leader()
    original = leader if who == "leader" else cluster.others(leader)[0]
    # A process of its own: what this one had open there, its children could not close.
    numbers = subprocess.Popen(["bash", "-c", NUMBERS], cwd=original.mount, text=True,
                               stdout=subprocess.PIPE)
    acknowledged = [numbers.stdout.readline() for _ in range(20)]
    original.pause()
    copy = copy_of(original, cluster.top)
    copy.start()
    others = cluster.others(original)
    others[0].wait("the new address",
                   lambda s: s[f"member.{copy.name}"].startswith(f"{copy.address} voter"))
    copy.wait_quorum(count)
    copy.write("k", "v")
    original.resume()
    assert original.reap() == 1
    assert any(f"is already running at {copy.address}" in line for line in original.lines)
    acknowledged += numbers.stdout.readlines()
    numbers.wait(PATIENCE_S)
    assert others[0].read("k") == "v"
    for line in acknowledged:
        assert until_done(lambda line=line: copy.read(f"n{line.strip()}")) == line
    copy.stop()


def copy_beside_its_original(three):
    original = three.others(three.leader())[0]
    original.stop()
    copy = copy_of(original, three.top)
    original.restart()
    three.wait_whole()
    return copy, original


def test_a_copy_is_not_recovered_beside_its_original(three):
    copy, original = copy_beside_its_original(three)
    done = run(copy.program, "--recover", "-data", copy.data, check=False)
    assert done.returncode == 1, done
    assert f"already running at {original.address}" in done.stderr and "Stop that instance" in done.stderr


def test_a_corrupt_copy_does_not_take_the_place_of_its_original(three):
    copy, original = copy_beside_its_original(three)
    damage_log(copy)
    copy.spawn()
    assert copy.reap() == 1
    assert any(f"already running at {original.address}" in line for line in copy.lines), copy.lines
    assert not os.path.exists(f"{copy.data}/corrupt-1")
    original.write("k", "v")
    assert three.leader().status()[f"member.{original.name}"].startswith(original.address)
