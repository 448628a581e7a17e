# SPDX-License-Identifier: MIT
"""What fills up, on the page and in the API beneath it: volumes and disks. Also a held level."""
import os
import re
import shutil

import pytest

from browser import MARKUP, Browser
from cluster import LEVEL_OLDEST, run, write_until_done
from commands import ctl_ok
from transactions import commit
from web import APP_TOKEN, HTTP, TOKEN, until

NOBODY = 65534


def listed(server, token):
    reply = server.ask("/api/token/volumes", token)
    assert reply.status == 200 and reply.json["count"] == len(reply.json["volumes"]), reply
    return reply.json["volumes"]


def paths(server, token):
    return [volume["path"] for volume in listed(server, token)]


def test_a_token_sees_its_volumes_and_the_fullest_first(node, serve):
    server = serve(node.mount, tokens=f"{TOKEN} ro\n{APP_TOKEN} ro app\nin-a-volume-0123456789 ro apple/x\n")
    assert listed(server, TOKEN) == []
    ctl_ok(node, "volume", "create", "app/a b", "--files", "4", "--cached", "--buffered", "--symlinks", "any")
    ctl_ok(node, "volume", "create", "app/full", "--quota", "1000")
    ctl_ok(node, "volume", "create", "apple")
    node.write("app/a b/key", "value")
    node.write("app/full/key", "v" * 980)
    assert listed(server, APP_TOKEN) == [
        {"path": "app/full", "bytes": 980, "quota": 1000, "files": 1, "max_files": 100000, "flags": []},
        {"path": "app/a b", "bytes": 5, "quota": 1 << 30, "files": 1, "max_files": 4,
         "flags": ["symlinks=any", "cached", "buffered"]}]
    assert paths(server, TOKEN) == ["app/full", "app/a b", "apple"]
    assert paths(server, "in-a-volume-0123456789") == ["apple"]
    assert server.ask("/api/token/volumes").status == 403


def test_another_user_sees_only_the_volumes_that_it_can_find(node, serve, top):
    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    for path in "closed/open/v", "granted/v", "searchable/v", "v":
        ctl_ok(node, "volume", "create", path)
    for path, mode in ("closed", 0o700), ("granted", 0o700), ("searchable", 0o711):
        os.chmod(node.path(path), mode)
    run("setfacl", "-m", f"u:{NOBODY}:rx", node.path("granted"))
    assert paths(server, TOKEN) == ["granted/v", "v"]
    assert node.read(".raft/usage") == node.read(".raft/volumes")
    assert "usage" not in os.listdir(node.path(".raft"))
    with pytest.raises(PermissionError):
        node.write(".raft/usage", "remove 5")


@pytest.mark.release
def test_of_the_most_volumes_the_fullest_are_listed(node, serve, top):
    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    names = [f"claims/pvc-{i:036}" for i in range(10000)]
    for first in range(0, len(names), 500):
        commit(node.mount, *(f"mkdirs {name}" for name in names[first:first + 500]))
    with open(node.path(".raft/volumes"), "wb", buffering=0) as requests:
        for name in names:
            requests.write(b"create %d" % os.stat(node.path(name)).st_ino)
    node.write(f"{names[-1]}/key", "value")
    reply = server.ask("/api/token/volumes", TOKEN).json
    assert reply["count"] == len(names)
    assert [volume["path"] for volume in reply["volumes"]] == names[-1:] + names[:499]


@pytest.mark.long
def test_the_page_shows_what_fills_up(own_network, cluster, serve, top):
    with Browser(top) as browser:  # first, so that its start does not starve the nodes
        watched, holder = cluster.add(), cluster.add()
        watched.own_options = holder.own_options = ["-o", f"timeout=30,max_level={LEVEL_OLDEST}"]
        cluster.start_all()
        watched.wait_level(LEVEL_OLDEST)
        for name in "empty", MARKUP:
            ctl_ok(watched, "volume", "create", f"app/{name}", "--quota", "1000", "--symlinks", "any")
        write_until_done(watched, f"app/{MARKUP}/key", "v" * 985)
        server = serve(watched.mount)
        browser.open(f"http://127.0.0.1:{server.port}/")
        browser.wait("#level", f"held at {LEVEL_OLDEST}", f"{holder.name} has max_level set")
        until("both disks", lambda: browser.text("#members td:nth-child(6)"),
              lambda text: len(re.findall(r"iB of [\d.,]+ [MGT]iB", text)) == 2)
        disk = server.wait_status("its disk", lambda s: s["node"]["members"][1]["disk"])
        own = os.statvfs(holder.data)
        assert disk["node"]["members"][1]["disk"]["total_bytes"] == own.f_blocks * own.f_frsize
        assert browser.text("#quotas") == ""

        browser.type("#token", f"{APP_TOKEN}\n")
        browser.wait("#volumes li:first-child", "! 98 %", MARKUP, "symlinks=any", "985 B of 1,000 B")
        assert browser.count_injected() == 0
        browser.fit(360, 740)
        browser.click("#volumes button", "app/empty")
        browser.wait("#crumbs", "empty")

        holder.kill()
        browser.wait("#banner", "No quorum")
        browser.wait("#members tr:last-child td:nth-child(6)", "unknown")
        assert paths(server, APP_TOKEN) == [f"app/{MARKUP}", "app/empty"]
        browser.click("#logout")
        assert "app/empty" not in browser.run("return document.body.textContent")
        assert browser.errors() == []
