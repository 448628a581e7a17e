# SPDX-License-Identifier: MIT
"""client_cluster.py - runs a test that was written for members on rw clients instead.

The test's `nodes` are clients of one volume, and a single member stands behind them. It starts with
the first client, and takes those of its options that only members have.
"""
import functools
import os
from collections.abc import Sequence

from clients import Client, Fleet
from cluster import LEVEL_HIGHEST, Cluster, Node, until_done
from key_files import put_keys

VOLUME = "volume"
MEMBER_OPTIONS = "lock_lease=", "snapshot="


def pick(options: Sequence[str], of_member: bool) -> list[str]:
    assert set(options[::2]) <= {"-o"}, f"a client has no {options}"
    picked = [option for text in options[1::2] for option in text.split(",")
              if option.startswith(MEMBER_OPTIONS) == of_member]
    return ["-o", ",".join(picked)] if picked else []


class StandIn(Client):
    """A client in a member's place."""

    def __init__(self, fleet: Fleet, name: str) -> None:
        super().__init__(fleet.top, name, "", [fleet.nodes[0].client_address])
        self.fleet = fleet
        self.author = "-"  # a client does not know the names of the others

    @property
    def member(self) -> Node:
        node: Node = self.fleet.nodes[0]
        return node

    def member_path(self, key: str) -> str:
        return f"{self.member.mount}/{VOLUME}/{key}"

    def spawn(self, join: str | None = None, options: Sequence[str] = ()) -> None:
        options = [*self.own_options, *options]
        if not self.member.process:
            self.fleet.start_all(pick(options, of_member=True))
            self.fleet.ctl("volume", "create", VOLUME, "--symlinks", "any")
        if not os.path.exists(self.data):
            put_keys(self, self.fleet.credential(self.name, VOLUME, "rw"))
        super().spawn(None, pick(options, of_member=False))

    def wait_level(self, level: int = LEVEL_HIGHEST) -> None:
        self.member.wait_level(level)


class ClientCluster(Cluster):
    def __init__(self, top: str) -> None:
        super().__init__(top)
        self.fleet = Fleet(top)
        self.fleet.add("member")
        self.nodes = self.fleet.clients

    def add(self, name: str | None = None, address: None = None, netns: None = None) -> StandIn:
        node = StandIn(self.fleet, name or f"node{len(self.nodes) + 1}")
        self.nodes.append(node)
        return node

    def wait_whole(self) -> None:
        for node in self.nodes:
            node.wait_healthy()

    def leader(self) -> Node:
        """Tests ask for it to choose a node that they do not disturb."""
        node: Node = self.nodes[0]
        return node

    def wait_equal(self) -> None:
        """A transaction that only reads passes a barrier, also with consistency=local."""
        for node in self.nodes:
            until_done(functools.partial(node.write, ".raft/txn", "get none\ncommit\n"))

    def describe(self) -> str:
        return str(self.fleet.describe())

    def close(self) -> None:
        self.fleet.close()
