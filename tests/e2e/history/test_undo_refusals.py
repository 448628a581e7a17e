# SPDX-License-Identifier: MIT
"""What diff, undo and forget say before anything is lost: changed attributes, and their refusals."""
import os

import pytest

from cluster import write_until_done
from commands import ctl, ctl_json
from histories import index


def test_diff_names_each_attribute_that_undo_then_restores(pair):
    node = pair[0]
    path = node.path("f")
    node.write("f", "v")
    then = {"user.kept": b"1", "user.changed": b"1", "user.removed": b"1"}
    for name, value in then.items():
        os.setxattr(path, name, value)
    moment = index(node)
    os.setxattr(path, "user.changed", b"2")
    os.removexattr(path, "user.removed")
    os.setxattr(path, "user.added", b"2")
    shown = ctl(node, "diff", path, "--to", moment, status=None).stdout
    assert sorted(line.partition(": ")[2] for line in shown.splitlines()) == [
        f"attribute user.{what} was {what}" for what in ("added", "changed", "removed")]
    result = ctl_json(node, "undo", path, "--to", moment)
    assert (result["to"], result["index"], result["dry_run"]) == (moment, index(node), False)
    assert {name: os.getxattr(path, name) for name in os.listxattr(path)} == then


def test_undo_removes_nothing_unasked(pair):
    node = pair[0]
    moment = index(node)
    os.mkdir(node.path("d"))
    node.write("d/f", "v")
    assert "a directory needs --to" in ctl(node, "undo", node.path("d"), status=2).stderr
    assert "--delete removes it" in ctl(node, "undo", node.path("d"), "--to", moment, status=1).stderr
    assert node.read("d/f") == "v"


@pytest.mark.long
def test_forget_does_not_claim_success_without_a_quorum(cluster):
    cluster.start(2, ["-o", "timeout=1"])
    node, other = cluster.nodes
    node.wait_level()
    write_until_done(node, "secret", "old")
    moment = index(node)
    write_until_done(node, "secret", "new")
    other.kill()
    node.wait("the loss of the quorum", lambda s: s["quorum"] == "no 1/2" and s["leader"] == "-")
    assert "nothing was forgotten" in ctl(node, "forget", node.path("secret"), status=4).stderr
    other.restart()
    cluster.wait_whole()
    assert "-old" in ctl(node, "diff", node.path("secret"), "--to", moment, status=None).stdout
