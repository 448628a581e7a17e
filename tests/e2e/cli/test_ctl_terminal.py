# SPDX-License-Identifier: MIT
"""No command of raftfsctl prints a name that could steer a terminal."""
import fcntl
import json
import os
import subprocess

from cluster import readable
from commands import CTL, ctl
from histories import on_a_terminal

NAME = b"a\x1b[1m\xc2\x9b\x9b\xe2\x80\xae\xc3\xa9"
SHOWN = "a\\033[1m\\302\\233\\233\\342\\200\\256é"


def test_names_are_escaped(fleet, top):
    fleet.start(1)
    (node,) = fleet.nodes
    node.wait_level()
    os.mkdir(f"{top}/empty")
    os.mkdir(node.path("app"))
    ctl(node, "backup", f"{top}/backup.db")
    key = b"app/" + NAME
    ctl(node, "volume", "create", key)
    ctl(node, "client", "add", "web1", key, "ro")
    ctl(node, "put", key + b"/f", "v")
    for args, options in [
            (["log"], {}), (["volume", "list"], {}), (["client", "list"], {}),
            (["txn"], {"input": "tree app\ncommit\n"}), (["get", "--prefix", "app/"], {}),
            (["sync", f"{top}/empty", key, "--delete", "--dry-run"], {}),
            (["restore", f"{top}/backup.db", "app", "--merge", "--dry-run"], {}),
            (["get", key + b"/absent"], {}), (["rm", key], {}), (["volume", "create", key], {}),
            (["sync", f"{top}/empty", key + b"/f"], {})]:
        r = ctl(node, *args, status=None, **options)
        said = r.stdout + r.stderr
        assert SHOWN in said and said.replace("\n", "").isprintable(), r

    with open(node.path(os.fsdecode(key) + "/f")) as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        _, shown = on_a_terminal(node, "", "-t", "1", "lock", held.name, "--", "true")
    assert f"{SHOWN}/f …" in shown and shown.replace("\r\033[K", "").strip("\r\n\0").isprintable()

    ctl(node, "put", "\x9b\u202e", "v")
    text = ctl(node, "-o", "json", "get", "\x9b\u202e").stdout
    assert text.isascii() and json.loads(text)["keys"][0]["key"] == "\x9b\u202e"

    with subprocess.Popen([CTL, "-m", node.mount, "watch", "app"], stdout=subprocess.PIPE) as watch:
        try:
            while not readable(watch.stdout, 0.1):
                assert watch.poll() is None
                ctl(node, "put", key + b"/f", "v")
            assert watch.stdout.readline().decode().endswith(f" /app/{SHOWN}/f\n")
        finally:
            watch.kill()
