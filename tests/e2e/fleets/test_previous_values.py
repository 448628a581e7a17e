# SPDX-License-Identifier: MIT
"""With consistency=local, a client shows the previous value of a file that is being rewritten."""
import contextlib
import errno
import fcntl
import os
import random
import stat
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from clients import Client, Fleet, forget_records, tree
from cluster import RAFTFS, STRETCH, Node, run
from commands import CTL, fails_with
from disks import MIB, scatter, small_disks
from inotify import Watcher, exchange
from released import PREVIOUS, released
from restarts import install, restart
from transactions import commit, revision

LOCAL = ["-o", "consistency=local"]
ENDLESS = "1000"  # no rewrite ends by time
WHOLE = "half and the rest"


class Scene:
    """One member, and its volume v with the files a and b."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.member: Node = fleet.add()
        self.member.environment[STRETCH] = ENDLESS
        fleet.start_all()
        fleet.ctl("volume", "create", "v")
        self.put(a="old a", b="old b")
        self.fds: dict[str, int] = {}

    def path(self, name: str) -> str:
        return str(self.member.path(f"v/{name}"))

    def put(self, **values: str) -> None:
        commit(self.member.mount, *(f"put v/{name} {value}" for name, value in values.items()))

    def new_client(self, access: str = "ro") -> Client:
        name = f"client{len(self.fleet.clients) + 1}"
        client: Client = self.fleet.new_client(self.fleet.credential(name, "v", access))
        client.environment[STRETCH] = ENDLESS
        return client

    def client(self, access: str = "ro") -> Client:
        client = self.new_client(access)
        client.start(options=LOCAL)
        client.wait_healthy()
        return client

    def begin(self, name: str) -> None:
        self.fds[name] = os.open(self.path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
        os.write(self.fds[name], b"half")

    def finish(self, name: str) -> None:
        """A transaction waits for the end, which follows the close."""
        os.write(self.fds[name], b" and the rest")
        os.close(self.fds.pop(name))
        commit(self.member.mount, *(f"get v/{entry}" for entry in os.listdir(self.path(""))
                                    if self.is_finished(entry)), "if v exists")

    def is_finished(self, name: str) -> bool:
        st = os.stat(self.path(name))
        return stat.S_ISREG(st.st_mode) and all(os.fstat(fd).st_ino != st.st_ino for fd in self.fds.values())

    def close_all(self) -> None:
        while self.fds:
            with contextlib.suppress(OSError):  # the member may be dead
                os.close(self.fds.popitem()[1])


@pytest.fixture
def scene(fleet: Fleet) -> Iterator[Scene]:
    scene = Scene(fleet)
    yield scene
    scene.close_all()


def catch_up(client: Client) -> None:
    os.getxattr(client.path(".status"), "trusted.raftfs.current")


def values(client: Client) -> dict[str, str]:
    found = {name: client.read(name) for name in os.listdir(client.mount)}
    assert all(os.stat(client.path(name)).st_size == len(value) for name, value in found.items())
    return found


def current_values(client: Client) -> dict[str, str]:
    catch_up(client)
    return values(client)


def check_equal(scene: Scene, client: Client) -> None:
    catch_up(client)
    assert tree(client.mount) == tree(scene.path(""))


def test_overlapping_rewrites_delay_no_other_key_and_freeze_no_half(scene: Scene) -> None:
    client = scene.client()
    scene.begin("a")
    scene.begin("b")
    scene.finish("a")
    scene.begin("a")
    scene.begin("new")
    scene.put(other="unrelated")
    client.wait_value("other", "unrelated")
    expected = {"a": WHOLE, "b": "old b", "other": "unrelated"}
    assert values(client) == expected

    scene.member.kill()
    client.wait_health("Serving the last known state")
    assert values(client) == expected
    fails_with(errno.ENOENT, os.stat, client.path("new"))

    scene.close_all()
    scene.member.restart()  # a writer that dies leaves what it wrote
    client.wait_value("new", "half")
    client.wait_healthy()
    check_equal(scene, client)
    assert client.count("copies") == 1


@pytest.mark.long
def test_previous_values_outlast_a_restart_and_a_kill(scene: Scene) -> None:
    client = scene.client()
    old_revision = revision(client.path("a"))
    scene.begin("a")
    scene.begin("new")
    catch_up(client)
    restart(client)
    assert values(client) == {"a": "old a", "b": "old b"}

    client.kill()
    client.start(options=LOCAL)
    assert values(client) == {"a": "old a", "b": "old b"} and revision(client.path("a")) == old_revision
    scene.finish("a")
    assert current_values(client) == {"a": WHOLE, "b": "old b"} and client.count("copies") == 0

    client.kill()
    scene.member.kill()
    scene.close_all()
    client.start(options=[*LOCAL, "-o", "timeout=1"])
    assert values(client) == {"a": WHOLE, "b": "old b"}
    scene.member.restart()
    client.wait_value("new", "half")


def test_names_and_modes_change_during_a_rewrite(scene: Scene) -> None:
    client = scene.client()
    scene.begin("a")
    os.rename(scene.path("a"), scene.path("moved"))
    os.link(scene.path("moved"), scene.path("link"))
    assert current_values(client) == {"moved": "old a", "link": "old a", "b": "old b"}
    assert os.stat(client.path("link")).st_nlink == 2

    os.unlink(scene.path("moved"))
    os.chmod(scene.path("link"), 0o600)
    assert current_values(client) == {"link": "old a", "b": "old b"}
    assert os.stat(client.path("link")).st_mode == stat.S_IFREG | 0o600
    os.chmod(scene.path("link"), 0o666)  # may be meant for the new value only
    catch_up(client)
    assert os.stat(client.path("link")).st_mode == stat.S_IFREG | 0o600
    scene.finish("a")
    check_equal(scene, client)


def test_a_lost_permission_is_lost_in_the_acl_too(scene: Scene) -> None:
    """Linux checks the ACL, if there is one, instead of the mode."""
    def is_readable() -> bool:
        catch_up(client)
        return subprocess.run(["cat", "a"], cwd=client.mount, user=1000, group=1000, extra_groups=[],
                              capture_output=True).returncode == 0

    os.chmod(scene.path("a"), 0o644)
    run("setfacl", "-m", "u:7:r", scene.path("a"))
    client = scene.client()
    scene.begin("a")
    assert is_readable()
    os.chmod(scene.path("a"), 0o640)
    assert not is_readable() and client.read("a") == "old a"
    os.chmod(scene.path("a"), 0o644)
    assert not is_readable()
    scene.finish("a")
    assert is_readable()
    check_equal(scene, client)


@pytest.mark.parametrize("how", ["rename", "mktemp", "exchange"])
def test_a_name_keeps_its_value_until_its_replacement_is_whole(scene: Scene, how: str) -> None:
    if how == "mktemp":
        scene.put(tmp="")
    client = scene.client()
    scene.begin("tmp")
    (exchange if how == "exchange" else os.rename)(scene.path("tmp"), scene.path("a"))
    if how == "exchange":
        os.unlink(scene.path("tmp"))
    assert current_values(client) == {"a": "old a", "b": "old b"}
    with open(client.path("a")) as replaced:
        scene.finish("tmp")
        assert current_values(client) == {"a": WHOLE, "b": "old b"} and replaced.read() == "old a"
    check_equal(scene, client)


def test_watchers_are_told_when_the_value_shows(scene: Scene) -> None:
    client = scene.client()
    with Watcher(client.mount) as watcher:
        while not watcher.take(0.1):  # until the mount has found the watch
            os.utime(scene.path("b"))
        for name in "a", "new", "tmp":
            scene.begin(name)
        os.rename(scene.path("tmp"), scene.path("b"))
        os.mkdir(scene.path("mark"))
        assert {what for what, _, _ in watcher.wait(("create dir", "mark"))} <= {"attrib", "create dir"}

        scene.finish("a")
        watcher.wait(("modify", "a"), ("close_write", "a"))
        assert client.read("a") == WHOLE
        catch_up(client)
        listed_at = os.stat(client.mount).st_mtime_ns
        scene.finish("new")
        watcher.wait(("create", "new"), ("close_write", "new"))
        assert client.read("new") == WHOLE
        catch_up(client)
        assert os.stat(client.mount).st_mtime_ns > listed_at
        scene.finish("tmp")
        watcher.wait(("moved_to", "b"), ("close_write", "b"))
        catch_up(client)
        assert client.read("b") == WHOLE


@pytest.fixture
def pool(scene: Scene) -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(4) as threads:
        yield threads
        scene.close_all()


def test_a_transaction_waits_for_the_new_value(scene: Scene, pool: ThreadPoolExecutor) -> None:
    """Their writers may have closed the files already. Plain readers do not wait with it."""
    client = scene.client("rw")
    scene.put(c="old c")
    for name in "a", "c", "new", "newer":
        scene.begin(name)
    lines = "get a", "get new", "put c put", "put newer put"
    waiting = [pool.submit(commit, client.mount, line) for line in lines]
    assert commit(client.mount, "get b").values() == {"b": b"old b"}
    assert commit(client.mount, "stale", "get a", "get new").values() == {"a": b"old a", "new": None}
    assert not wait(waiting, timeout=0.2).done
    assert values(client) == {"a": "old a", "b": "old b", "c": "old c"}
    for name in "a", "c", "new", "newer":
        scene.finish(name)
    results = [one.result().values() for one in waiting]
    assert results == [{"a": WHOLE.encode()}, {"new": WHOLE.encode()}, {}, {}]
    assert current_values(client) == {"a": WHOLE, "b": "old b", "c": "put", "new": WHOLE, "newer": "put"}


@pytest.mark.long
def test_an_outage_ends_the_wait_of_a_transaction(scene: Scene) -> None:
    client = scene.new_client()
    client.start(options=["-o", "timeout=1"])
    client.wait_healthy()
    scene.begin("a")
    scene.put(other="unrelated")
    client.wait_value("other", "unrelated")
    with subprocess.Popen([CTL, "-m", client.mount, "get", "a"], stderr=subprocess.PIPE, text=True) as get:
        with contextlib.suppress(subprocess.TimeoutExpired):
            get.wait(0.2)
        scene.member.kill()
        assert "quorum" in get.communicate()[1] and get.returncode != 0
    assert client.read("a") == "old a"


@pytest.mark.long
def test_a_disk_that_fills_during_a_rewrite(scene: Scene) -> None:
    client = scene.new_client()
    rest = random.Random(1).randbytes(400_000).hex()
    with small_disks(scene.fleet, [client], 16) as (disk,):
        client.start()
        scene.begin("a")
        os.write(scene.fds["a"], rest.encode())
        catch_up(client)
        with contextlib.suppress(OSError), open(f"{disk.path}/filler", "wb", buffering=0) as filler:
            while True:
                filler.write(bytes(4096))
        scene.finish("a")
        scene.put(b=rest)
        for number in range(8):  # beyond what the write-ahead log has in reserve
            scene.put(**{f"more{number}": rest})
        client.wait_health("cannot update the replica")
        assert client.read("a") in ("old a", f"half{rest} and the rest")
        run("mount", "-o", "remount,size=64m", disk.path)
        client.wait_healthy()
        check_equal(scene, client)


@pytest.mark.long
@pytest.mark.parametrize("mib", [12, 20])
def test_withheld_changes_that_do_not_fit_the_disk(scene: Scene, mib: int) -> None:
    """They take their space all at once. The smaller size would fit the write-ahead log alone."""
    client = scene.new_client()
    with small_disks(scene.fleet, [client], 16):
        client.start()
        scene.begin("a")
        scatter(scene.path("a"), mib * MIB)
        os.close(scene.fds.pop("a"))
        client.wait_health("cannot update the replica")
        assert client.read("a") == "old a"
        os.unlink(scene.path("a"))
        client.wait_healthy()
        check_equal(scene, client)


def test_a_client_sees_its_own_changes(scene: Scene) -> None:
    """It reads through .raft/local, which does not wait for the rewrites."""
    client = scene.client("rw")
    scene.begin("a")
    scene.begin("b")
    with open(client.path("own"), "w+b", buffering=0) as own:
        own.write(b"mine")
        assert client.read("own") == "mine"
    assert current_values(client) == {"a": "old a", "b": "old b", "own": "mine"}

    with open(client.path("a"), "ab", buffering=0) as appended:
        appended.write(b"+")
    assert client.read(".raft/local/a") == "half+" and client.read("b") == "old b"

    scene.begin("new")
    with open(client.path("new"), "a+b", buffering=0) as found:  # it does not show, but exists
        assert os.fstat(found.fileno()).st_ino == os.stat(scene.path("new")).st_ino
        assert client.read(".raft/local/new") == "half" and client.read("b") == "old b"


def test_a_lock_holder_sees_what_was_written_under_the_lock(scene: Scene) -> None:
    client = scene.client("rw")
    with open(scene.path("b")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        scene.begin("a")
    with open(client.path("b")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert client.read(".raft/local/a") == "half"


def test_a_client_that_returns_as_linearizable_withholds_nothing(scene: Scene) -> None:
    client = scene.client()
    scene.begin("a")
    scene.begin("new")
    catch_up(client)
    client.stop()
    client.start(options=["-o", "consistency=linearizable"])
    assert os.stat(client.path("a")).st_size == os.stat(client.path("new")).st_size == len("half")
    scene.finish("a")
    assert client.read("a") == WHOLE and client.count("copies") == 0


def test_a_first_copy_waits_only_for_its_own_rewrites(scene: Scene) -> None:
    client = scene.new_client()
    scene.begin("a")
    client.spawn(options=LOCAL)
    client.hear("waits for their rewrites")
    scene.begin("b")
    scene.begin("new")
    scene.finish("a")
    client.hear("serves")
    assert values(client) == {"a": WHOLE, "b": "old b"}
    scene.finish("b")
    scene.finish("new")
    check_equal(scene, client)
    assert client.count("copies") == 1


@pytest.mark.long
def test_an_outage_leaves_a_copy_with_half_a_value_uninstalled(scene: Scene) -> None:
    client = scene.client()
    client.stop()
    scene.put(b="missed")
    forget_records(scene.member)
    scene.begin("a")
    client.spawn(options=[*LOCAL, "-o", "timeout=1"])
    client.hear("waits for their rewrites")
    scene.member.kill()
    client.hear("serves")
    assert values(client) == {"a": "old a", "b": "old b"}
    scene.close_all()
    scene.member.restart()
    client.wait_value("b", "missed")
    client.wait_value("a", "half")


@pytest.mark.release
def test_a_client_is_upgraded_and_downgraded_during_rewrites(scene: Scene) -> None:
    client = scene.new_client()
    client.program = f"{scene.fleet.top}/client.raftfs"
    install(client.program, released(PREVIOUS))
    client.start(options=LOCAL)
    scene.begin("a")
    install(client.program, RAFTFS)
    restart(client)
    scene.begin("b")
    os.write(scene.fds["b"], b"!")  # with the previous size, the totals alone would fit
    scene.finish("a")
    assert current_values(client) == {"a": WHOLE, "b": "old b"} and client.count("copies") == 0

    install(client.program, released(PREVIOUS))
    restart(client)
    scene.close_all()
    client.wait_value("b", "half!")
    assert client.read("a") == WHOLE


def test_a_new_file_is_absent_before_its_first_write(scene: Scene) -> None:
    client = scene.client()
    scene.fds["new"] = os.open(scene.path("new"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    assert "new" not in current_values(client)
    scene.finish("new")
    assert current_values(client)["new"] == " and the rest"
