# SPDX-License-Identifier: MIT
"""What people type first: help, members list, rm, get --prefix and put --ttl."""
import json
import os
import subprocess
import tempfile

import pytest

from cluster import RAFTFS, Cluster, Node
from commands import ctl


@pytest.fixture
def node(cluster: Cluster) -> Node:
    os.chmod(cluster.top, 0o755)
    cluster.start(1, ["-o", "allow_other"])
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.mark.needs_no_mount
@pytest.mark.each_parameter
@pytest.mark.parametrize("line, said", [
    ("stauts", "did you mean status?"), ("gte key", "did you mean get?"), ("PUT k v", "did you mean put?"),
    ("hlep", "did you mean help?"), ("xyzzy", "unknown command xyzzy (see"), ("x" * 99, "x (see"),
    ("list app", "raftfsctl ls"), ("del key", "raftfsctl rm KEY"), ("member list", "raftfsctl members"),
    ("snapshot save f.db", "raftfsctl backup FILE"), ("snapshot now", "argument 'now' (see"),
    ("snapshot restore f.db", "raftfs --restore FILE"),
    ("set k v", "raftfsctl put KEY"), ("cat k", "raftfsctl get KEY"), ("list", "get --prefix"),
    ("kv get k", "get, put or rm"), ("remove k", "raftfsctl rm KEY"), ("history k", "raftfsctl log"),
    ("health", "raftfsctl status"), ("endpoint health", "raftfsctl status"), ("leader", "lead NAME"),
    ("move-leader n", "lead NAME"),
    ("version", "raftfsctl --version"), ("lead", "missing argument NAME"),
    ("volume create", "create PATH [--if-absent] [--quota"), ("volume set", "set PATH [--quota"),
    ("sync", "missing argument SRC DEST"), ("sync conf", "missing argument DEST")])
def test_a_wrong_command_is_answered_with_the_right_one(line: str, said: str) -> None:
    assert said in ctl(None, *line.split(), status=2).stderr


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("word, meant", [("status", "raftfsctl status"), ("version", "raftfs --version")])
def test_a_command_given_to_the_daemon_is_answered_with_the_right_one(word: str, meant: str) -> None:
    with tempfile.TemporaryDirectory() as empty:
        r = subprocess.run([RAFTFS, word], cwd=empty, capture_output=True, text=True)
    assert r.returncode == 1 and f"run {meant}" in r.stderr and "mkdir" not in r.stderr


def test_put_into_a_missing_directory_mentions_its_option(node: Node) -> None:
    assert "-p creates missing directories" in ctl(node, "put", "a/b", "c", status=1).stderr
    ctl(node, "put", "-p", "a/b", "c")


def test_what_is_in_the_way_of_a_key_is_named(node: Node) -> None:
    def said(line: str) -> str:
        return ctl(node, *line.split(), status=1).stderr

    node.shell("mkdir d; echo 1 >d/file; echo 1 >other; ln -s . d/link")
    for line in "put -p {} v", "put -p {} v --if-absent --ttl 1h", "put {} v", "rm {}", "rm other {}":
        start = f"raftfsctl: {line.split()[0]}"
        for path, why in ("d/file", "Not a directory"), ("d/link", "symbolic links are not followed"):
            for key in f"{path}/b", f"{path}/b/c":
                assert said(line.format(key)) == f"{start}: {path}: {why}\n"
    assert "get: d/link: symbolic links" in said("get other d/link/file")
    assert "no such key" in said("get d/file/b")
    assert node.read("d/file") == node.read("other") == "1\n"


def test_a_script_can_repeat_volume_create(node: Node) -> None:
    def volume(*args: str, status: int = 0) -> "subprocess.CompletedProcess[str]":
        return ctl(node, "-o", "json", "volume", *args, status=status)

    for quota in "1M", "2M":
        created = volume("create", "a b/web", "--if-absent", "--quota", quota)
        assert json.loads(created.stdout) == {"path": "a b/web"}
        assert ("keeps --quota 1048576;" in created.stderr) == (quota == "2M")
    again = "create", "a b/web", "--if-absent"
    assert "keeps --symlinks inside --cached=no;" in volume(*again, "--cached", "--symlinks", "any").stderr
    assert not volume(*again, "--cached=off", "--symlinks", "Inside", "--quota", "1024K").stderr
    assert [(v["path"], v["quota"]) for v in json.loads(volume("list").stdout)] == [("a b/web", 1 << 20)]
    assert "a volume already; --if-absent" in volume("create", "a b/web", status=1).stderr
    for path in "a b/web/inner", "a b":
        assert "do not nest" in volume("create", path, "--if-absent", status=1).stderr
    assert os.listdir(node.path("a b/web")) == []
    assert "only to put and volume create" in volume("remove", "a b/web", "--if-absent", status=2).stderr


def test_each_command_has_its_own_help() -> None:
    usage = ctl(None, "--help").stdout
    assert ctl(None, "help").stdout == ctl(None, "--help", "--no-such-option").stdout == usage
    commands = {line.split()[0] for line in usage.splitlines() if line[:2] == "  " and line[2:3].isalpha()}
    topics = json.loads(ctl(None, "help", "-o", "json").stdout)
    assert {topic["command"] for topic in topics} == commands
    for topic in topics:
        name = topic["command"]
        text = ctl(None, name, "--help").stdout
        assert text == ctl(None, "help", name).stdout
        assert topic["usage"] in text and topic["example"] in text
        assert {line.split()[0] for line in topic["usage"].splitlines() if line[2] != " "} == {name}
        assert topic["example"].split()[:2] == ["raftfsctl", name]
    assert json.loads(ctl(None, "get", "--help", "-o", "json").stdout) == topics[0]
    assert "unknown command gte" in ctl(None, "help", "gte", status=2).stderr


def test_rm_and_members_list(node: Node) -> None:
    assert ctl(node, "members", "list").stdout == ctl(node, "members").stdout != ""
    assert json.loads(ctl(node, "members", "list", "-o", "json").stdout)[0]["name"] == node.name
    ctl(node, "members", "list", "all", status=2)
    node.shell("mkdir full empty; echo 1 >full/a; echo 2 >'b c'; ln -s full link")
    assert "absent" in ctl(node, "rm", "b c", "absent", status=1).stderr
    for refused in "full", "/", "", ".status", "link/a":
        ctl(node, "rm", refused, status=1)
    ctl(node, "rm", "b c", "--if-revision", "1", status=6)
    ctl(node, "rm", "b c", "link", "--if-revision", "1", status=2)
    ctl(node, "rm", "b c", "--if-revision", os.getxattr(node.path("b c"), "user.raftfs.revision").decode())
    result = json.loads(ctl(node, "rm", "link", node.path("empty"), "-o", "json").stdout)
    assert result["deleted"] == 2 and result["index"] > 0
    assert os.listdir(node.mount) == ["full"] and node.read("full/a") == "1\n"


@pytest.mark.long
def test_get_by_prefix(node: Node) -> None:
    get = node, "get", "--prefix"
    node.shell("mkdir -p app/sub/empty; echo 1 >app/a; printf 2 >'app/sub/b c'; : >apple; echo 3 >other;"
               "ln -s app link; ln -s a app/link; mkfifo app/fifo")
    tree = "app/a\n1\napp/sub/b\\040c\n2\n"
    for prefix, text in [("app/", tree), (node.path("app") + "/", tree), ("/app", tree + "apple\n\n"),
                         ("", tree + "apple\n\nother\n3\n"), ("app/a", "app/a\n1\n"),
                         ("none", ""), ("none/", ""), ("other/", ""), ("app/sub/empty/", "")]:
        assert ctl(*get, prefix).stdout == text, prefix
    assert "not followed" in ctl(*get, "link/", status=1).stderr
    ctl(*get, "a", "b", status=2)

    node.write("app/big", "x\n" * 2**20)
    by_name = json.loads(ctl(*get[:-1], "app/a", "app/big", "app/sub/b c", "-o", "json").stdout)
    assert json.loads(ctl(*get, "app/", "-o", "json").stdout)["keys"] == by_name["keys"]

    node.shell("chmod 600 app/big; chmod 700 app/sub")
    r = ctl(*get, "app/", status=1, user=1000, group=1000, extra_groups=[])
    assert r.stdout == "app/a\n1\n"
    assert "app/big: Permission denied" in r.stderr and "app/sub: Permission denied" in r.stderr
    r = ctl(*get, "app/sub/", status=1, user=1000, group=1000, extra_groups=[])
    assert "Permission denied" in r.stderr


@pytest.mark.long
def test_put_with_a_ttl(node: Node) -> None:
    for i, (ttl, *args) in enumerate([["1h", "v", "--ttl", "1h"], ["60 min", "--ttl", "60 min", "v"],
                                      ["3600", "--ttl=3600", "v"], ["2h", "--ttl", "2h"],
                                      ["3h", "--ttl=3h", "--yes"]]):
        result = json.loads(ctl(node, "put", "-p", f"d/{i}", *args, "-o", "json", input="v").stdout)
        assert node.read(f"d/{i}") == "v"
        assert result["revision"] == int(os.getxattr(node.path(f"d/{i}"), "user.raftfs.revision"))
        assert os.getxattr(node.path(f"d/{i}"), "user.raftfs.ttl") == ttl.encode()
    for ttl in "0", "soon", "", "40000d":
        assert "give a duration" in ctl(node, "put", "bad", "v", "--ttl", ttl, status=2).stderr
    for value in "--ttl", "--ttl=5", "--yes", "--prefix":  # as before they were options
        assert ("taken for the value" in ctl(node, "put", "k", value).stderr) == (value != "--prefix")
        assert node.read("k") == value
    ctl(node, "put", "brief", "v", "--ttl", "1s")
    node.wait("the key to expire", lambda _: sorted(os.listdir(node.mount)) == ["d", "k"])
