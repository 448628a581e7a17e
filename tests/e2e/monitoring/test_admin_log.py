# SPDX-License-Identifier: MIT
"""Each administrative act leaves one line, with its user, in the log of the node where it was asked."""
import re

from commands import ctl


def test_each_act_has_one_line(cluster, top):
    cluster.start(2, ["-o", "timeout=30"])
    other, node = cluster.nodes
    node.wait_level()
    ctl(node, "volume", "create", "app")
    node.write("app/key", "1")
    key = ctl(node, "client", "add", "web", "app", "ro").stdout
    ctl(node, "client", "remove", "web", "--yes")
    ctl(node, "backup", f"{top}/a\nb.db")
    for flags in ["--dry-run"], []:
        ctl(node, "restore", f"{top}/a\nb.db", node.path("copy"), "--from", node.path("app/key"), *flags)
    ctl(node, "volume", "remove", "app", "--yes")
    ctl(node, "forget", "--values", "/app")
    assert node.shell("echo nobody >.leader").returncode
    assert node.shell(f"echo nonvoter >.raft/members/{node.name}").returncode == 0
    node.hear("change the member")
    acts = re.findall(r"(?m)audit: uid 0, pid \d+: (.*)$", "\n".join(node.lines))
    assert re.fullmatch(r"volume /app: create( \w+=\w+)*: done", acts[0])
    assert acts[1:] == [
        "add the credential web for the volume /app: done", "remove the credential web: done",
        "take a snapshot: done", f"backup to {top}/a\\012b.db: announced",
        f"restore /copy from /app/key of {top}/a\\012b.db: announced", "volume /app: remove: done",
        "forget the values of /app: done", "make nobody the leader: Invalid argument",
        f"change the member {node.name} to nonvoter: done"]
    assert re.search("[0-9a-f]{64}", key)[0] not in "".join(node.lines)
    assert "audit:" not in "".join(other.lines)
