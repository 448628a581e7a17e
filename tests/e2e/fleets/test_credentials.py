# SPDX-License-Identifier: MIT
"""raftfsctl client add, list and remove."""
import errno
import json
import os
import re
import subprocess

import pytest

from commands import CTL, ctl_ok
from fleets import refused


def clients(node):
    rows = json.loads(ctl_ok(node, "-o", "json", "client", "list"))
    return [(row["name"], row["volume"], row["access"]) for row in rows]


def test_changes_answer_in_json(cluster):
    cluster.start(1)
    node, = cluster.nodes
    node.wait_level()

    def answer(*args):
        return json.loads(ctl_ok(node, "-o", "json", *args))

    assert answer("volume", "create", "apps/my web") == {"path": "apps/my web"}
    assert answer("volume", "set", node.path("apps/my web"), "--quota", "1M") == {"path": "apps/my web"}
    added = answer("client", "add", "web1", "apps/my web", "ro")
    assert added["name"] == "web1" and re.fullmatch("[0-9a-f]{64}", added["key"])
    assert answer("client", "remove", "web1") == {"name": "web1"}
    assert answer("volume", "remove", "apps/my web") == {"path": "apps/my web"}


def test_credentials(cluster, top):
    cluster.start(2, ("-o", "timeout=30"))
    one, two = cluster.nodes
    one.wait_level()
    ctl_ok(one, "volume", "create", "apps/my web")
    events = os.open(two.path(".raft/events"), os.O_RDONLY)
    with open(f"{top}/web1.key", "w") as f:
        subprocess.check_call([CTL, "-m", one.mount, "client", "add", "web1", "apps/my web", "ro"], stdout=f)
    assert os.stat(f"{top}/web1.key").st_mode & 0o007 == 0
    with open(f"{top}/web1.key") as f:
        key, = re.findall(r"^[0-9a-f]{64}$", f.read(), re.M)
    assert key not in ctl_ok(two, "client", "add", "db.1", two.path("apps/my web"), "RW")
    assert clients(two) == [("db.1", "apps/my web", "rw"), ("web1", "apps/my web", "ro")]
    assert re.search(r"^web1 +ro .*apps/my\\040web", ctl_ok(one, "client", "list"), re.M)

    one.write("done", "")
    shown = os.read(events, 65536).decode() + cluster.describe()
    os.close(events)
    shown += "".join(two.read(name) for name in (".raft/clients", ".raft/volumes", ".raft/metrics"))
    assert key not in shown
    for script in "cat .raft/clients", "echo remove web1 >.raft/clients":
        r = subprocess.run(script, shell=True, cwd=one.mount, user=1000, capture_output=True, text=True)
        assert "Permission denied" in r.stderr

    ctl_ok(one, "volume", "move", "apps/my web", "web")
    refused(one, "client add web1 web rw", 1, "has this name")
    refused(one, "client add web2 apps ro", 1, "not a volume")
    refused(one, "client add web2 missing ro", 1, "No such file")
    refused(one, "client add web/2 web ro", 1, "letters, digits")
    refused(one, "client add web2 web all", 2, "ro or rw")
    refused(one, "client add web2 web", 2, "usage")
    refused(one, "client remove web2", 1, "no client has this name")
    refused(one, "volume remove web", 1, "remove them first")
    ino = os.stat(one.path("web")).st_ino
    for line, error in ((f"add x {ino} ro {key}", errno.EKEYREJECTED), (f"add x {ino} ro 12", errno.EINVAL),
                        (f"add x {ino} ro {'0' * 64}", errno.EINVAL), ("remove web1 db.1", errno.EINVAL)):
        with pytest.raises(OSError) as e:
            one.write(".raft/clients", line)
        assert e.value.errno == error
    assert "busy" in one.shell("rmdir web").stderr

    ctl_ok(two, "client", "remove", "web1")
    assert clients(one) == [("db.1", "web", "rw")]
    ctl_ok(one, "verify", "--deep")
