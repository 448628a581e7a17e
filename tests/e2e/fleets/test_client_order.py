# SPDX-License-Identifier: MIT
"""A client shows changes in their order, reports each, and neither loses one nor goes back."""
import concurrent.futures
import contextlib
import errno
import os
import threading

import pytest

from clients import forget_records, restore, return_to_image, save_image
from cluster import PATIENCE_S, STRETCH, until_done, write_until_done
from commands import fails_with
from corruption import flip
from costs import io
from inotify import Watcher
from transactions import commit
from waiting import eventually

LOCAL = ["-o", "consistency=local"]


def catch_up(client):
    os.getxattr(client.path(".status"), "trusted.raftfs.current")


def first_indexes(events):
    """Of the paths in the lines that an open .raft/events has."""
    text = b""
    with pytest.raises(BlockingIOError):
        while True:
            text += os.read(events, 1 << 16)
    return {words[-1].decode(): int(words[0]) for words in map(bytes.split, reversed(text.splitlines()))}


def await_watch(watcher, member, name):
    while ("close_write", name) not in watcher.told():
        member.write(f"v/{name}", "watched")
        watcher.take(0.1)
    os.mkdir(member.path("v/watching"))
    watcher.wait(("create dir", "watching"))


@pytest.mark.each_parameter
@pytest.mark.parametrize("writer", ["member", "client"])
def test_closed_files_show_before_the_link_to_them(shared, writer):
    reader = shared.client(shared.volume(writer))
    top = shared.nodes[0].path(writer)
    if writer == "client":
        top = shared.client(shared.credential("writer", writer, "rw"), options=LOCAL).mount
    events = os.open(reader.path(".raft/events"), os.O_RDONLY | os.O_NONBLOCK)
    try:
        for k in range(10):
            files = [os.open(f"{top}/{k}.{i}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC) for i in range(8)]
            for fd in files:
                os.write(fd, b"value")
            for fd in files:
                os.close(fd)
            os.symlink(f"{k}.7", f"{top}/{k}.link")
        catch_up(reader)
        shown = first_indexes(events)
    finally:
        os.close(events)
    assert [(k, i) for k in range(10) for i in range(8) if shown[f"/{k}.{i}"] > shown[f"/{k}.link"]] == []


@pytest.mark.parametrize("way", ["restore", "image"])
def test_watchers_are_notified_of_a_rolled_back_value(fleet, way):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v"))
    member.write("v/conf", "good")
    if way == "restore":
        fleet.ctl("backup", f"{fleet.top}/backup.db")
    else:
        save_image(member)
    with Watcher(client.mount) as watcher:
        await_watch(watcher, member, "conf")
        if way == "restore":
            restore(fleet, member)
        else:
            return_to_image(member)
        watcher.wait(("modify", "conf"), ("close_write", "conf"))
        assert client.read("conf") == "good"


@pytest.mark.parametrize("way", ["restore", "copy"])
def test_watchers_are_notified_of_names_that_a_copy_removes(fleet, way):
    """The client has not looked those names up. One of the files lives on under another name."""
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v"))
    commit(member.mount, "put v/kept value", "mkdir v/sub")
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    commit(member.mount, "rename v/kept v/moved", "put v/file bad", "put v/sub/inner bad", "mkdir v/dir")
    os.symlink("file", member.path("v/link"))
    catch_up(client)
    with Watcher(client.mount, client.path("sub")) as watcher:
        await_watch(watcher, member, "other")
        if way == "restore":
            restore(fleet, member)
        else:
            client.pause()
            forget_records(member)
            until_done(lambda: os.listdir(member.mount))
            names = "file", "sub/inner", "dir", "link", "other", "watching"
            commit(member.mount, "rename v/moved v/kept", *(f"delete v/{name}" for name in names))
            forget_records(member)
            client.resume()
        removed = {("delete", name) for name in ("moved", "file", "inner", "link", "other")}
        removed |= {("delete dir", "dir"), ("delete dir", "watching")}
        while not removed | {("close_write", "kept")} <= set(watcher.told()):
            assert watcher.take(PATIENCE_S), watcher.events
        assert {event for event in watcher.told() if "delete" in event[0]} == removed
        assert sorted(os.listdir(client.mount)) == ["kept", "sub"] and client.read("kept") == "value"
        assert not os.path.lexists(client.path("file"))


def test_a_restore_ends_watches_on_stale_inodes(fleet):
    """The directory is not carried over, since its mode differs."""
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v"))
    commit(member.mount, "put v/conf good", "mkdir v/dir")
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    commit(member.mount, "put v/conf bad", "chmod v/dir 700")
    catch_up(client)
    with Watcher(client.path("conf")) as of_file, Watcher(client.path("dir")) as of_directory:
        restore(fleet, member)
        for watcher in of_file, of_directory:
            watcher.wait(("delete_self", ""), ("ignored", ""))
        assert client.read("conf") == "good"
        of_file.add(client.path("conf"))
        write_until_done(member, "v/conf", "better")
        of_file.wait(("close_write", ""))


@pytest.mark.long
@pytest.mark.common_paths
def test_a_restore_fails_no_open_by_name(fleet):
    """The kernel has the old names until each is invalidated, and repeats a walk only once."""
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v"))
    names = [str(k) for k in range(2700)]
    for k in range(3):
        commit(member.mount, *(f"put v/{name} value" for name in names[k::3]))
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    member.write("v/later", "value")
    catch_up(client)
    done = threading.Event()

    def open_all():
        for name in names:
            os.close(os.open(client.path(name), os.O_RDONLY))

    def keep_opening():
        while not done.is_set():
            open_all()

    def replies_per_open():
        before = io(client, "syscw")
        open_all()
        return (io(client, "syscw") - before) / len(names)

    # Just after a copy every open walks twice. Its file could be replaced during the second walk.
    eventually("opening with one walk", lambda: replies_per_open() < 5)  # 3, or with two 6
    with concurrent.futures.ThreadPoolExecutor() as pool:
        openers = [pool.submit(keep_opening) for _ in range(3)]
        try:
            restore(fleet, member)
            client.wait("the restored tree", lambda _: not os.path.exists(client.path("later")))
            open_all()
        finally:
            done.set()
    assert [opener.exception() for opener in openers] == [None] * 3


def test_watchers_are_notified_of_old_versions_in_a_copy(fleet):
    """One value was withheld, and the other is renamed into place."""
    member = fleet.add()
    member.environment[STRETCH] = "1000"
    fleet.start_all()
    client = fleet.client(fleet.volume("v"))
    commit(member.mount, "put v/withheld old", "put v/renamed old", "put v/tmp new")
    with Watcher(client.mount) as watcher:
        fd = os.open(member.path("v/withheld"), os.O_WRONLY | os.O_TRUNC)
        try:
            os.write(fd, b"new")
            await_watch(watcher, member, "other")
            assert client.read("withheld") == "old"
            client.pause()
            member.kill()
        finally:
            with contextlib.suppress(OSError):  # the member is dead
                os.close(fd)
        member.restart()
        until_done(lambda: os.listdir(member.mount))
        os.rename(member.path("v/tmp"), member.path("v/renamed"))
        forget_records(member)
        client.resume()
        for name in "withheld", "renamed":
            while ("close_write", name) not in watcher.told():
                assert watcher.take(PATIENCE_S), watcher.events
            assert client.read(name) == "new"


def append(path):
    with open(path, "a") as f:
        f.write("+mine")


@pytest.mark.parametrize("has_link", [False, True])
def test_a_write_reaches_the_open_file_that_was_renamed_over_its_name(fleet, has_link):
    member = fleet.add()
    member.environment[STRETCH] = "1000"
    fleet.start_all()
    client = fleet.client(fleet.volume("v", "rw"), options=LOCAL)
    commit(member.mount, "put v/conf old")
    if has_link:
        os.link(member.path("v/conf"), member.path("v/link"))
    with open(member.path("v/tmp"), "wb", 0) as f:
        f.write(b"theirs")
        os.rename(member.path("v/tmp"), member.path("v/conf"))
        catch_up(client)
        assert client.read("conf") == "old"
        append(client.path("conf"))
    assert member.read("v/conf") == "theirs+mine"
    assert not has_link or member.read("v/link") == "old"


def test_a_change_of_mode_reaches_the_open_file_that_was_renamed_over_its_name(fleet):
    member = fleet.add()
    member.environment[STRETCH] = "1000"
    fleet.start_all()
    client = fleet.client(fleet.volume("v", "rw"), options=LOCAL)
    commit(member.mount, "put v/conf old")
    with open(member.path("v/tmp"), "wb", 0) as f:
        f.write(b"theirs")
        os.rename(member.path("v/tmp"), member.path("v/conf"))
        catch_up(client)
        os.chmod(client.path("conf"), 0o600)
    assert os.stat(member.path("v/conf")).st_mode & 0o777 == 0o600


@pytest.mark.long
@pytest.mark.parametrize("fault", ["page", "header"])
def test_a_repair_does_not_take_a_client_back(fleet, fault):
    fleet.start(3)
    *others, late = fleet.nodes
    key = fleet.volume("v")
    commit(others[0].mount, "put v/conf one", "put v/large " + "".join(f"line-{k}." for k in range(30000)))
    client = fleet.client(key, options=["-o", "timeout=1"])
    assert late.read("v/conf") == "one"
    late.stop()
    write_until_done(others[0], "v/conf", "two")
    client.wait_value("conf", "two")
    for node in client, *others:
        node.stop()
    with open(f"{client.data}/store.db", "rb") as f:
        flip(f.name, f.read().index(b"line-20000") if fault == "page" else 0)
    late.restart()
    client.restart()
    if fault == "page":
        fails_with(errno.EUCLEAN, client.read, "large")
    before = client.metric("client_connections_total")
    client.wait("a whole connection", lambda _: client.metric("client_connections_total") >= before + 2)
    assert client.count("copies") == 0
    if fault == "page":
        assert client.read("conf") == "two"
    for node in others:
        node.restart()
    client.wait_healthy()
    assert client.read("conf") == "two" and "line-20000" in client.read("large")
