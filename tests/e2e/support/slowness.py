# SPDX-License-Identifier: MIT
"""slowness.py - a node's disk, link or resolver that works, but is slow while a test says so."""
import os
import pathlib

from cluster import PLAIN, Node, run


def preload(node: Node, module: str, **variables: str) -> None:
    """Of tests/faults/, into a node that has not been started yet."""
    path = os.path.abspath(f"{os.path.dirname(PLAIN)}/../tests/faults/{module}.so")
    assert os.path.exists(path), f"{path} is not built"
    node.program = PLAIN  # nothing can be loaded before ASan's runtime
    node.environment = {**node.environment, "LD_PRELOAD": path, **variables}


class SlowDisk:
    def __init__(self, node: Node, mb_per_s: int) -> None:
        self.link, self.mb_per_s = f"{node.data}.rate", mb_per_s
        preload(node, "slow_disk", SLOW_DISK=self.link)

    def set(self, slow: bool) -> None:
        os.symlink(str(self.mb_per_s if slow else 0), f"{self.link}.new")
        os.rename(f"{self.link}.new", self.link)


class SlowResolver:
    """Each of `names` is 127.0.0.1."""

    def __init__(self, node: Node, names: list[str]) -> None:
        self.dir = pathlib.Path(f"{node.data}.names")
        self.dir.mkdir()
        for name in names:
            (self.dir / name).write_text("127.0.0.1")
        preload(node, "mock_resolver", MOCK_RESOLVER=str(self.dir))

    def set(self, slow: bool) -> None:
        if slow:
            (self.dir / "slow").touch()
        else:
            (self.dir / "slow").unlink()

    def has_delayed(self) -> bool:
        return (self.dir / "slowed").exists()


class SlowLink:
    """Both directions of a node that is in a network namespace of Cluster.add_namespace()."""

    def __init__(self, node: Node, rate: str = "1mbit") -> None:
        self.ends = {("tc", "-n", node.netns): "eth0", ("tc",): node.outside}
        self.rate = rate
        run("ip", "-n", node.netns, "link", "set", "eth0", "gso_max_segs", "1")

    def commands(self, slow: bool) -> list[tuple[tuple[str, ...], str]]:
        """For each end, how to run tc, and its command."""
        return [(tc, f"qdisc add dev {device} root tbf rate {self.rate} burst 16k latency 50ms" if slow
                 else f"qdisc del dev {device} root") for tc, device in self.ends.items()]

    def set(self, slow: bool) -> None:
        for tc, command in self.commands(slow):
            run(*tc, *command.split())
