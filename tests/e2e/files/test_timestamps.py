# SPDX-License-Identifier: MIT
"""Timestamps beyond what the store can hold are clamped, and read back alike everywhere."""
import os

S = 10**9
LATEST, EARLIEST = 2**63 - 1, -2**63
YEAR_2300, YEAR_1600 = 10413792000 * S, -11676096000 * S
STORED = {
    YEAR_2300: LATEST, LATEST + 1: LATEST, 2**62 * S: LATEST, LATEST: LATEST, LATEST - 1: LATEST - 1,
    YEAR_1600: EARLIEST, EARLIEST - 1: EARLIEST, -2**62 * S: EARLIEST, EARLIEST + S: EARLIEST + S,
    -1: -1,
}


def times(path):
    stat = os.stat(path)
    return stat.st_atime_ns, stat.st_mtime_ns


def test_they_are_clamped_in_both_directions(three):
    one, two, _ = three.nodes
    for i, given in enumerate(STORED):
        one.write(f"f{i}", "value")
        os.utime(one.path(f"f{i}"), ns=(given, given))
    expected = [(stored, stored) for stored in STORED.values()]
    assert [times(two.path(f"f{i}")) for i in range(len(STORED))] == expected
    assert b" 2262-04-11T23:47:16.854775807Z " in os.getxattr(two.path("f0"), "user.raftfs.changed")
    assert b" 1677-09-21T00:12:43.145224192Z " in os.getxattr(two.path("f5"), "user.raftfs.changed")

    two.write(".raft/snapshot", "1\n")
    snapshot = two.path(".raft/snapshots/" + max(os.listdir(two.path(".raft/snapshots"))))
    assert [times(f"{snapshot}/f{i}") for i in range(len(STORED))] == expected
    two.stop()
    two.restart()
    three.wait_whole()
    assert [times(two.path(f"f{i}")) for i in range(len(STORED))] == expected

    two.write("f0", "new")
    assert 0 < times(one.path("f0"))[1] < LATEST // 2
    three.wait_equal()


def test_those_of_an_unlinked_file_too(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("f", "value")
    with open(node.path("f")) as f:
        os.unlink(node.path("f"))
        os.utime(f.fileno(), ns=(YEAR_1600, YEAR_2300))
        assert times(f.fileno()) == (EARLIEST, LATEST)
