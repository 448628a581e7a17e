# SPDX-License-Identifier: MIT
"""A node that is named after its host, and the host gets another name."""
import os

from cluster import Node, free_port


class HostNamed(Node):
    """On a host of this name, with its data in a directory called like it; at first without -id."""
    has_id = False

    def __init__(self, top, host):
        super().__init__(top, host, f"127.0.0.1:{free_port()}")
        self.data = f"{top}/state/{host}"

    def argv(self, join=None, options=()):
        command = super().argv(join, options)
        if not self.has_id:
            at = command.index("-id")
            del command[at:at + 2]
        return ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', self.name] + command


def test_it_asks_whether_the_host_was_renamed(cluster):
    old = HostNamed(cluster.top, "oldname")
    cluster.nodes.append(old)
    old.start()
    old.write("k", "v")
    old.stop()
    new = HostNamed(cluster.top, "newname")
    for join in (None, old.address):
        new.spawn(join=join)
        assert new.reap() == 1
        assert any("oldname has one" in line and "with -id oldname" in line and "-id newname" in line
                   for line in new.lines), new.lines
        assert not os.path.exists(new.data)
    # It is another node, as -id says; and the old one is what it was.
    cluster.nodes.append(new)
    new.has_id = True
    new.start()
    new.stop()
    old.start()
    assert old.read("k") == "v"
