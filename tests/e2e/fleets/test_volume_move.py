# SPDX-License-Identifier: MIT
"""A volume that has a client credential, or a directory above it, is renamed only by `volume move`."""
import errno
import os
import struct
import subprocess

import pytest

from cluster import LEVEL_OLDEST, PATIENCE_S
from commands import ctl, ctl_json, ctl_ok, fails_with
from fleets import refused, volumes
from histories import exchange
from inotify import Watcher
from mock_client import COMMAND, MockClient, command, message
from transactions import attempt

MOVE_VOLUME_OP = 38


@pytest.mark.each_parameter
@pytest.mark.parametrize("kind", ["plain", "cached", "buffered"])
def test_only_volume_move_renames_it(shared, kind):
    (node,) = shared.nodes
    above, volume = f"{kind}-apps", f"{kind}-apps/web"
    ctl_ok(node, "volume", "create", volume, *([] if kind == "plain" else [f"--{kind}"]))
    node.write(f"{volume}/conf", "old")
    os.rename(node.path(above), node.path(f"{kind}-free"))
    os.rename(node.path(f"{kind}-free"), node.path(above))
    client = shared.client(shared.credential(kind, volume))
    os.mkdir(node.path(f"{kind}-new"))
    for key in volume, above:
        fails_with(errno.EBUSY, os.rename, node.path(key), node.path(f"{kind}-old"))
        fails_with(errno.EBUSY, exchange, node.path(key), node.path(f"{kind}-new"))
        fails_with(errno.EBUSY, exchange, node.path(f"{kind}-new"), node.path(key))
        outcome = attempt(node.mount, f"rename {key} {kind}-old")
        assert outcome.error == "EBUSY" and "volume move" in outcome.text

    assert ctl_json(node, "volume", "move", f"{volume}/", f"{above}/a/b c\\") == {"path": f"{above}/a/b c\\"}
    assert not os.path.exists(node.path(volume))
    assert ctl_ok(node, "volume", "move", node.path(above), node.path(f"{kind}-moved")) == ""
    assert not os.path.exists(node.path(above))
    node.write(f"{kind}-moved/a/b c\\/conf", "new")
    client.wait_value("conf", "new")
    fails_with(errno.EBUSY, os.rename, node.path(f"{kind}-moved/a"), node.path(f"{kind}-old"))

    ctl_ok(node, "client", "remove", kind)
    os.rename(node.path(f"{kind}-moved"), node.path(above))


def test_mv_into_another_volume_does_not_empty_it(shared):
    (node,) = shared.nodes
    shared.volume("archive")
    ctl_ok(node, "volume", "create", "live/web")
    shared.credential("live", "live/web")
    node.write("live/web/conf", "value")
    for key in "live/web", "live":
        mv = subprocess.run(["mv", key, "archive"], cwd=node.mount, capture_output=True, timeout=PATIENCE_S)
        assert mv.returncode == 1 and os.listdir(node.path("live/web")) == ["conf"]
        refused(node, f"volume move {key} archive/made/old", 1, "into or out of a volume")
    assert os.listdir(node.path("archive")) == []


def test_watchers_on_each_member_see_the_move(fleet):
    fleet.start(2)
    fleet.ctl("volume", "create", "apps/web")
    fleet.credential("web", "apps/web")
    here, there = fleet.nodes
    with Watcher(here.path("apps")) as own, Watcher(there.path("apps")) as other:
        ctl_ok(here, "volume", "move", "apps/web", "apps/site")
        for watcher in own, other:
            watcher.wait(("moved_from dir", "web"), ("moved_to dir", "site"))
    fails_with(errno.EBUSY, os.rename, there.path("apps"), there.path("old"))
    fleet.wait_equal()


def test_a_refused_move_changes_nothing(shared):
    (node,) = shared.nodes
    shared.volume("stays")
    shared.volume("other")
    node.write("file", "")
    before = sorted(os.listdir(node.mount))
    refused(node, "volume move stays other", 1, "exists")
    refused(node, "volume move stays .raft", 1)
    refused(node, "volume move stays other/made/inside", 1, "into or out of a volume")
    refused(node, "volume move missing made/new", 1, "No such file")
    refused(node, "volume move file new", 1, "not a directory")
    refused(node, "volume move stays .", 2, "below the mount point")
    for local in "/tmp/elsewhere", "/tmp", "./elsewhere":
        refused(node, f"volume move stays {local}", 2, "is not in the mount")
    with open(node.path(".raft/volumes"), "wb", buffering=0) as f:
        for names in b"stays 1", b"stays 1 a/b", b"stays 1 ..", b"stays 1 a\\0", b"stays 1 " + b"n" * 256:
            fails_with(errno.EINVAL, f.write, b"move 1 " + names)
    assert sorted(os.listdir(node.mount)) == before and os.listdir(node.path("other")) == []
    ctl_ok(node, "volume", "move", "stays", "\n" * 255)
    assert "\n" * 255 in volumes(node)


def test_undo_and_sync_leave_it_in_place(shared, tmp_path):
    (node,) = shared.nodes
    ctl_ok(node, "volume", "create", "site/first")
    shared.credential("site", "site/first")
    node.write("site/first/conf", "value")
    ctl_ok(node, "volume", "move", "site/first", "site/second")
    (tmp_path / "second").write_text("a file instead")
    for args in ("undo", node.path("site"), "--last"), ("sync", tmp_path, "site", "--delete"):
        assert "volume move" in ctl(node, *args, "--yes", status=1).stderr
        assert os.listdir(node.path("site")) == ["second"] and node.read("site/second/conf") == "value"


def test_a_held_level_keeps_its_rules_and_logs_no_newer_command(fleet):
    node = fleet.add()
    fleet.start_all(["-o", f"max_level={LEVEL_OLDEST}"], LEVEL_OLDEST)
    key = fleet.volume("web", "rw")
    os.rename(node.path("web"), node.path("a"))
    ctl_ok(node, "volume", "move", "a", "b")
    with open(node.path(".raft/volumes"), "wb", buffering=0) as f:
        fails_with(errno.EOPNOTSUPP, f.write, b"move 1 b 1 c")
    with MockClient(node.client_address, key) as liar:
        liar.handshake()
        fields = struct.pack("<QBcQBc", 1, 1, b"x", 1, 1, b"y")
        liar.send(message(COMMAND, command(MOVE_VOLUME_OP, liar.open_session(1)[0], 1, fields)))
        assert "it sent a" in liar.refusal()
    node.write("b/key", "the node still serves")
