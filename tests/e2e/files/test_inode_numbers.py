# SPDX-License-Identifier: MIT
"""Programs that keep only a part of an inode number still tell files apart."""
import os
import subprocess

from commands import ctl
from transactions import commit


def take_snapshot(node):
    ctl(node, "snapshot")
    return node.path(f".raft/snapshots/{max(os.listdir(node.path('.raft/snapshots')))}")


def test_cpio_keeps_the_hard_links_of_three_nodes_apart(cluster, tmp_path):
    cluster.start(3)
    first = cluster.nodes[0]
    commit(first.mount, "mkdir d", "put d/txn txn")
    for node in cluster.nodes:
        node.write(f"d/{node.name}", node.name)
    names = os.listdir(first.path("d"))
    for name in names:
        os.link(first.path(f"d/{name}"), first.path(f"d/{name}.link"))
    for k, tree in enumerate([first.mount, first.path(".raft/local"), take_snapshot(first)]):
        for form in "bin", "newc":
            (copy := tmp_path / f"{k}-{form}").mkdir()
            script = f'set -o pipefail; ls | cpio -o -H {form} | (cd "$0" && cpio -i)'
            subprocess.run(["bash", "-c", script, copy], cwd=f"{tree}/d", check=True)
            for name in names:
                assert (copy / name).read_text() == name, (tree, form)
                assert (copy / name).samefile(copy / f"{name}.link")


def test_numbers_differ_as_doubles_in_every_tree(cluster):
    """JavaScript's stat gives doubles, and its tree walkers skip a number that they have seen."""
    cluster.start(1)
    (node,) = cluster.nodes
    os.mkdir(node.path("d"))
    commit(node.mount, *(f"put d/txn{i} v" for i in range(5)))
    for i in range(5):
        node.write(f"d/{i}", "v")
    trees = [node.mount, node.path(".raft/local"), take_snapshot(node)]
    node.write("d/0", "for another snapshot")
    trees.append(take_snapshot(node))
    assert trees[2] != trees[3]
    numbers = [os.stat(node.path(name)).st_ino for name in (".status", ".leader", ".raft")]
    directories = [node.path(f".raft/{name}") for name in ("", "members", "snapshots")]
    for directory in [*directories, *(f"{tree}/d" for tree in trees)]:
        for entry in os.scandir(directory):
            assert entry.inode() == os.lstat(entry.path).st_ino, entry.path
            numbers.append(entry.inode())
    assert len({float(number) for number in numbers}) == len(numbers) > 40
