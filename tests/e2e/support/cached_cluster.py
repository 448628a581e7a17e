# SPDX-License-Identifier: MIT
"""cached_cluster.py - runs a test inside a cached volume, or inside a buffered one.

Each node's `mount` is a bind mount of the volume, as a pod has it. The nodes must start together.
"""
import os
from collections.abc import Sequence

from cluster import DELEGATE, Cluster, Node, free_port, run
from commands import ctl

VOLUME = "tenant"


class Tenant(Node):
    def __init__(self, top: str, name: str) -> None:
        super().__init__(top, name, f"127.0.0.1:{free_port()}")
        self.root = f"{self.mount}.root"
        self.environment[DELEGATE] = "1"
        os.mkdir(self.root)

    def argv(self, join: str | None = None, options: Sequence[str] = ()) -> list[str]:
        return [*super().argv(join, options)[:-1], self.root]

    def path(self, key: str) -> str:
        return f"{self.root if key.startswith(('.status', '.leader', '.raft/')) else self.mount}/{key}"


class VolumeCluster(Cluster):
    flag: str

    def add(self, name: str | None = None, address: None = None, netns: None = None) -> Tenant:
        node = Tenant(self.top, name or f"node{len(self.nodes) + 1}")
        self.nodes.append(node)
        return node

    def start_all(self, options: Sequence[str] = ()) -> None:
        super().start_all(options)
        ctl(self.nodes[0].root, "volume", "create", VOLUME, self.flag)
        self.wait_equal()
        for node in self.nodes:
            run("mount", "--bind", f"{node.root}/{VOLUME}", node.mount)

    def close(self) -> None:
        try:
            super().close()
        finally:
            for node in self.nodes:
                run("umount", "-l", node.root, check=False)


class CachedCluster(VolumeCluster):
    flag = "--cached"


class BufferedCluster(VolumeCluster):
    flag = "--buffered"

    def wait_equal(self) -> None:
        """With consistency=local, a look waits for no other node's queue."""
        for node in self.nodes:
            run("sync", f"{node.root}/{VOLUME}")
        super().wait_equal()
