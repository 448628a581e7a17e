# SPDX-License-Identifier: MIT
"""same_options.py - nodes that all run with one -join list, -bootstrap and -o voters."""
from cluster import RAFTFS

NO_CLUSTER = "0" * 16


def join_list(nodes):
    return ",".join(node.address for node in nodes)


def swap_soon(node):
    """As a leader it swaps a silent voter after 4 s, which needs a test build (src/base/shrink.h)."""
    node.program = RAFTFS
    node.environment["RAFTFS_SHRINK"] = "1"


def voters(status):
    return {key[7:] for key, value in status.items()
            if key.startswith("member.") and value.split()[1] == "voter"}


def wait_voters(node, expected):
    names = {n.name for n in expected}
    whole = f"yes {len(names)}/{len(names)}"
    return node.wait(f"the voters {sorted(names)}", lambda s: voters(s) == names and s["quorum"] == whole)


def stays_new(nodes):
    """For three times as long as the answers must be steady."""
    until_ms = int(nodes[0].status()["uptime_ms"]) + 3000
    nodes[0].wait("time to pass", lambda s: int(s["uptime_ms"]) > until_ms)
    assert [node.status()["cluster"] for node in nodes] == [NO_CLUSTER] * len(nodes)


def wait_health(node, *words):
    return node.wait(f"health with {words}", lambda s: all(word in s["health"] for word in words))
