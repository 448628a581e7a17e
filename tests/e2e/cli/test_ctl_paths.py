# SPDX-License-Identifier: MIT
"""Which key a path means to each command of raftfsctl, by working directory, and what it says or asks."""
import contextlib
import fcntl
import json
import os
import pty
import shutil
import subprocess
import termios
from collections.abc import Iterator
from typing import Any

import pytest

from clients import Fleet
from cluster import PATIENCE_S, Cluster, Node, readable
from commands import CTL, ctl

USER: dict[str, Any] = {"user": 1000, "group": 1000, "extra_groups": []}
QUESTION = "Continue? [y/N]"


def on_terminal(cwd: str, typed: str, *args: str, piped: str | None = None) -> tuple[int, str]:
    """The exit status, and what the terminal has shown."""
    master, slave = pty.openpty()
    try:
        os.write(master, typed.encode())
        r = subprocess.run([CTL, *args], cwd=cwd, stdin=None if piped else slave, input=piped, text=True,
                           stdout=slave, stderr=slave, timeout=PATIENCE_S, start_new_session=True,
                           preexec_fn=lambda: fcntl.ioctl(2, termios.TIOCSCTTY, 0))
        os.close(slave)
        shown = b""
        with contextlib.suppress(OSError):  # EIO is the end
            while piece := os.read(master, 65536):
                shown += piece
        return r.returncode, shown.decode()
    finally:
        os.close(master)


@contextlib.contextmanager
def bound(source: str, target: str) -> Iterator[str]:
    os.mkdir(target)
    subprocess.run(["mount", "--bind", source, target], check=True)
    try:
        yield target
    finally:
        subprocess.run(["umount", target], check=True)


@pytest.fixture
def node(cluster: Cluster) -> Node:
    os.chmod(cluster.top, 0o755)
    cluster.start(1, ["-o", "allow_other"])
    node: Node = cluster.nodes[0]
    node.wait_level()
    node.shell(f"mkdir -m 777 app staging; mkdir {cluster.top}/source; echo new >{cluster.top}/source/f")
    return node


def first_event(cwd: str, node: Node, path: str, key: str) -> tuple[str, str]:
    """The path of the first event that `watch PATH` prints while KEY changes, and its standard error."""
    with subprocess.Popen([CTL, "-m", node.mount, "-o", "json", "watch", path], cwd=cwd, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as watch:
        assert watch.stdout and watch.stderr
        try:
            node.wait("an event",
                      lambda _: os.utime(node.path(key)) or readable(watch.stdout, 0))
            line = watch.stdout.readline()
        finally:
            watch.terminate()
        return json.loads(line)["path"], watch.stderr.read()


def run_checked(node: Node, args: tuple[str, ...], says: list[str], **options: Any) -> str:
    """Standard error has `says`, or nothing. A change that is warned of is only made with --yes."""
    needs_yes = "warning" in says and args[0] != "get"
    r = ctl(node, *args, status=int(needs_yes), **options)
    assert all(words in r.stderr for words in says) and bool(r.stderr) == bool(says), r
    return ctl(node, "--yes", *args, **options).stdout if needs_yes else r.stdout


def check_file_commands(node: Node, cwd: str, path: str, key: str, says: list[str], **user: Any) -> None:
    """PATH, from CWD, is KEY to every command that needs no member. Standard error has `says`, or nothing."""
    def run(*args: str) -> str:
        return run_checked(node, args, says, cwd=cwd, **user)

    run("put", path, "v")
    assert node.read(key) == run("get", path) == "v"
    assert run("get", "--prefix", path) == f"{key}\nv\n"
    run("rm", path)
    assert not os.path.exists(node.path(key))
    run("lock", path, "--", "true")
    assert first_event(cwd, node, path, key)[0] == f"/{key}"
    os.unlink(node.path(key))
    run("sync", f"{os.path.dirname(node.mount)}/source", path)
    assert node.read(f"{key}/f") == "new\n"
    shutil.rmtree(node.path(key))


def check_fleet_commands(node: Node, cwd: str, path: str, key: str, says: list[str]) -> None:
    def run(*args: str) -> Any:
        return json.loads(run_checked(node, ("-o", "json", *args), says, cwd=cwd))

    assert run("volume", "create", path) == run("volume", "set", path, "--files", "9") == {"path": key}
    run("client", "add", "c", path, "ro")
    assert json.loads(ctl(node, "-o", "json", "client", "list", cwd="/").stdout)[0]["volume"] == key
    ctl(node, "client", "remove", "c", cwd="/")
    assert run("volume", "remove", path) == {"path": key}
    os.rmdir(node.path(key))


def check_history_commands(node: Node, cwd: str, path: str, key: str) -> None:
    def run(*args: str) -> str:
        return ctl(node, *args, cwd=cwd).stdout

    for value in "old\n", "new\n":
        run("put", "/" + key, value)
    assert json.loads(run("log", path, "-o", "json"))[0]["path"] == f"/{key}"
    assert "-old\n+new\n" in run("diff", path)
    run("undo", path)
    assert node.read(key) == "old\n"
    os.unlink(node.path(key))
    assert json.loads(run("forget", path, "-o", "json"))["path"] == f"/{key}"


def test_beside_the_mount(node: Node, top: str) -> None:
    check_file_commands(node, top, "node1/app/x", "app/x", [f"means {node.path('app/x')}"])
    assert sorted(os.listdir(node.mount)) == ["app", "staging"]


@pytest.mark.long
def test_every_command_from_everywhere(node: Node, top: str) -> None:
    os.symlink(node.path("app"), f"{top}/link")
    shell, both = ["leads into the mount"], ["warning", node.path("x"), node.path("staging/x")]
    with bound(node.path("app"), f"{top}/part") as part, bound(node.mount, f"{top}/whole") as whole:
        cases: list[tuple[str, str, str, list[str], str]] = [
            # working directory, path, its key, what is said, its key to the history commands
            (node.mount, "app/x", "app/x", [], "app/x"),
            (whole, "app/x", "app/x", [], "app/x"),
            (node.path("staging"), "x", "x", both, "staging/x"),
            (node.path("staging"), node.path("app/x"), "app/x", [], "app/x"),
            (part, "x", "x", ["warning", node.path("x"), f"{part}/x"], "app/x"),
            (top, "app/x", "app/x", [], "app/x"),
            (top, "./node1/app/x", "app/x", shell, "app/x"),
            (f"{top}/source", "../link/x", "app/x", shell, "app/x"),
            (top, "part/x", "app/x", shell, "app/x"),
            ("/", f"{top}/link/x", "app/x", [], "app/x"),
            ("/", f"{part}/x", "app/x", [], "app/x"),
        ]
        for cwd, path, key, says, history_key in cases:
            check_file_commands(node, cwd, path, key, says)
            check_fleet_commands(node, cwd, path, key, says)
            check_history_commands(node, cwd, path, history_key)
    assert sorted(os.listdir(node.mount)) == ["app", "staging"]


@pytest.mark.long
def test_unprivileged(node: Node, top: str) -> None:
    os.symlink(node.path("app"), f"{top}/link")
    check_file_commands(node, top, "link/x", "app/x", ["leads into the mount"], **USER)
    check_file_commands(node, node.path("staging"), "app/x", "app/x", ["warning", node.path("staging/app/x")],
                        **USER)


@pytest.mark.long
def test_on_a_client_and_between_mounts(fleet: Fleet, top: str) -> None:
    fleet.start(1)
    member = fleet.nodes[0]
    client = fleet.client(fleet.volume("web", "rw"))
    client.shell(f"mkdir app; mkdir {top}/source; echo new >{top}/source/f")
    check_file_commands(client, top, "client1/app/x", "app/x", ["leads into the mount"])
    check_file_commands(client, client.path("app"), "x", "x",
                        ["warning", client.path("x"), client.path("app/x")])
    ctl(None, "put", "client1/k", "v", cwd=top)  # the path chooses the mount
    assert member.read("web/k") == ctl(None, "get", "node1/web/k", cwd=top).stdout == "v"
    r = ctl(member, "get", "client1/k", cwd=top, status=1)
    assert f"means {member.path('client1/k')}, not {client.path('k')}" in r.stderr
    assert "is in the mount" in ctl(member, "put", "./client1/k", "w", cwd=top, status=2).stderr


def test_a_terminal_is_asked(node: Node, top: str) -> None:
    cwd = node.path("staging")
    node.shell("mkdir web; echo 1 >web/keep; echo 1 >cfg")
    ctl(node, "volume", "create", "vol", cwd="/")
    before = node.status()["fingerprint"]
    for path, args in [("cfg", ["put", "cfg", "2"]), ("cfg", ["rm", "cfg"]),
                       ("job", ["lock", "job", "--", "true"]),
                       ("web", ["sync", f"{top}/source", "web", "--delete"]),
                       ("new", ["volume", "create", "new"]), ("vol", ["volume", "remove", "vol"]),
                       ("vol", ["client", "add", "c", "vol", "ro"])]:
        status, shown = on_terminal(cwd, "n\n", *args)
        assert status == 1 and QUESTION in shown, shown
        assert node.path(path) in shown and f"{cwd}/{path}" in shown, shown
        said = ctl(None, *args, cwd=cwd, status=1).stderr
        assert node.path(path) in said and f"{cwd}/{path}" in said and "add --yes" in said, said
    assert "add --yes" in ctl(None, "txn", input="delete cfg\ncommit\n", cwd=cwd, status=1).stderr
    for refusal in "\n", "\x04", "yesterday\n":
        assert on_terminal(cwd, refusal, "put", "cfg", piped="2")[0] == 1
    for args in ["get", "cfg"], ["sync", f"{top}/source", "web", "--dry-run"]:
        status, shown = on_terminal(cwd, "", *args)
        assert status == 0 and "warning" in shown and QUESTION not in shown, shown
        assert "warning" in ctl(None, *args, cwd=cwd).stderr
    assert node.status()["fingerprint"] == before

    assert (on_terminal(cwd, " Yes\n", "put", "cfg", piped="2")[0], node.read("cfg")) == (0, "2")
    assert (on_terminal(cwd, "y\n3\n\x04", "put", "cfg")[0], node.read("cfg")) == (0, "3\n")
    assert (on_terminal(cwd, "", "put", "cfg", "--yes", piped="4"), node.read("cfg")) == ((0, ""), "4")
    assert ctl(None, "get", "--yes", "cfg", cwd=cwd).stderr == ""
    assert ctl(None, "put", "/cfg", "5", cwd=cwd).stderr == ""
    assert os.listdir(cwd) == []


@pytest.mark.long
def test_a_bind_mount_of_a_removed_directory(node: Node, top: str) -> None:
    """mountinfo appends //deleted to its root."""
    node.write("app/f", "old")
    with bound(node.path("app"), f"{top}/part") as part:
        shutil.rmtree(node.path("app"))
        ctl(None, "undo", f"{part}/f", cwd=top)
        ctl(None, "put", "-p", f"{part}/g", "new", cwd=top)
    assert sorted(os.listdir(node.path("app"))) == ["f", "g"]


@pytest.mark.long
def test_a_key_with_the_name_of_the_mount_point_is_asked_about(node: Node, top: str) -> None:
    """As with /srv/app and its key app, where --delete would reach the whole tree."""
    node.shell("mkdir node1")
    status, shown = on_terminal(top, "n\n", "sync", "source", "node1", "--delete")
    assert status == 1 and node.path("node1") in shown and QUESTION in shown, shown
    assert sorted(os.listdir(node.mount)) == ["app", "node1", "staging"]
    assert "warning" not in ctl(None, "sync", "source", "node1/app", "--delete", cwd=top).stderr


@pytest.mark.long
def test_watching_a_mount_that_mountinfo_does_not_list(node: Node) -> None:
    """As in a chroot without /proc."""
    script = 'mount --bind /dev/null /proc/$$/mountinfo; exec "$@"'
    hidden = "unshare", "-m", "sh", "-ec", script, "sh", CTL, "-m", node.mount
    r = subprocess.run([*hidden, "watch", "app", "--exec", "echo ran; kill $PPID"], capture_output=True,
                       text=True, timeout=PATIENCE_S)
    assert r.stdout == "ran\n", r


def test_sync_asks_whether_an_export_is_meant(node: Node, top: str) -> None:
    status, shown = on_terminal(top, "n\n", "-m", node.mount, "sync", node.path("app"), "today")
    assert status == 1 and QUESTION in shown and node.path("today") in shown
    assert not os.path.exists(node.path("today"))
    assert on_terminal(top, "", "-m", node.mount, "sync", node.path("app"), "staging/app")[0] == 0
