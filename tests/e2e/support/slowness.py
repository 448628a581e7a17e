# SPDX-License-Identifier: MIT
"""slowness.py - a node's disk, link or resolver that works, but is slow while a test says so."""
import contextlib
import os
import pathlib
from collections.abc import Iterator

from cluster import Node, run
from preload import preload


class SlowDisk:
    """Of a node that has not been started yet (tests/faults/slow_disk.c). It is fast at first."""

    def __init__(self, node: Node, slow_reads: bool = False) -> None:
        """With `slow_reads`, store.db is not in the page cache."""
        self.link = f"{node.data}.rate"
        preload(node, "slow_disk", SLOW_DISK=self.link,
                SLOW_DISK_UNCACHED=f"{node.data}/store.db" if slow_reads else "")

    def set(self, mb_per_s: int, seek_ms: int = 0) -> None:
        """0 is no limit. With a seek time, the pages of store.db that have been read stay cached."""
        for link, value in (self.link, mb_per_s), (f"{self.link}.seek", seek_ms):
            os.symlink(str(value), f"{link}.new")
            os.rename(f"{link}.new", link)

    @contextlib.contextmanager
    def limited(self, mb_per_s: int, seek_ms: int = 0) -> Iterator[None]:
        self.set(mb_per_s, seek_ms)
        try:
            yield
        finally:
            self.set(0)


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
