# SPDX-License-Identifier: MIT
"""Random steps on a mapped file, compared with a model. A seed does not fix the programs' timing."""
import json
import random
import sys

import pytest

import mapped_file
from cluster import PATIENCE_S
from mapped_file import LEAST_BYTES, MOST_BYTES, tagged
from processes import processes


@pytest.mark.parametrize("seed", [1, 2, *(pytest.param(n, marks=pytest.mark.release) for n in range(3, 21))])
def test_two_nodes_share_a_mapped_file_under_a_lock(cluster, seed):
    turns = 15
    cluster.start(2, ["-o", f"timeout={PATIENCE_S},lock_lease={PATIENCE_S}"])
    rng = random.Random(seed)
    crowded, other = rng.sample(cluster.nodes, 2)
    for node in cluster.nodes:
        node.wait_level()
    for path, size in ((other.path("source"), MOST_BYTES), (other.path("f"), LEAST_BYTES)):
        with open(path, "wb") as f:
            f.write(content := tagged(rng, 0, size))
    with open(f"{cluster.top}/model", "wb") as f:
        f.write(content)
    locks = ["flock"] * 3 if seed % 2 else rng.sample(["POSIX", "POSIX", "OFD"], 3)

    with processes(cluster) as group:
        def start(node, program, *args):
            arguments = json.dumps([f"{seed}/{len(group.running)}", cluster.top, *args])
            group.start(node, sys.executable, "-S", mapped_file.__file__, program, arguments)

        # Only `refuse` spares a waiter's lock command.
        start(crowded, "holder", turns, locks[0], ["refuse"])
        start(crowded, "holder", turns, locks[1], ["refuse"])
        start(other, "holder", turns, locks[2], ["refuse", "lose", "land"])
        for node in cluster.nodes:
            start(node, "bystander")
        start(other, "owner", [node.mount for node in cluster.nodes])
        *failed_writebacks, _, _, allowed_opens = group.finish()
    assert sum(failed_writebacks) > 0 and allowed_opens > 0

    with open(f"{cluster.top}/model", "rb") as f:
        model = f.read()
    for node in cluster.nodes:
        for name in "f", ".raft/local/f":
            with open(node.path(name), "rb") as f:
                assert f.read() == model
