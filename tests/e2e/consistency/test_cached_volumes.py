# SPDX-License-Identifier: MIT
"""In a cached volume a stat is free, and may be a second old. Opens and locks stay current."""
import contextlib
import json
import os
import time

import pytest

import costs
from cluster import readable
from fleets import ctl, refused
from inotify import Watcher, wait_applied
from lingering import LINGER, Programs, crash, resume, wait_keeper
from restarts import eventually, restart
from transactions import commit

EXPIRED_S = 1.2  # names and attributes, and the time in which opens walk again
TREE = "mkdir a b; printf old > a/file; printf newer > b/file; ln -s a link; ln -s b next"

# Each with what a user then reads as link/file.
CHANGES = {"printf longer > a/file": b"longer",
           "mv b/file a/file": b"newer",
           "mv -T next link": b"newer",
           "mv a/file a/file.1; printf fresh > a/file": b"fresh",
           "mv a c; mv b a": b"newer",
           "rm a/file": "ENOENT",
           "chmod 600 a/file": "EACCES",
           "chmod 700 a": "EACCES"}


@pytest.fixture
def user(cluster):
    """Starts a program of a user who owns no file."""
    programs = Programs()
    yield lambda directory: programs(directory, "setuid(65534)")
    programs.close(cluster.nodes)


def shell(node, directory, script):
    node.shell(f"set -e; cd {directory}; {script}").check_returncode()


def plant(node, volume, option="--cached"):
    ctl(node, "volume", "create", volume, option)
    shell(node, volume, TREE)


def start(cluster, options="timeout=30"):
    """The leader, which makes the changes, and a follower."""
    cluster.start(3, ["-o", options])
    there = cluster.leader()
    plant(there, "web")
    return there, cluster.others(there)[0]


def requests(node, program, path="link/file"):
    return costs.requests_of(node, lambda: program.do(f"stat('{path}')"))


def warm(node, program, path="link/file"):
    eventually("a stat without requests", lambda: not requests(node, program, path))


@contextlib.contextmanager
def paused(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def begin(program, line):
    """Returns once it waits for its node, or has not needed that."""
    program.start(line)
    eventually("a request or the result", lambda: program.waits() or readable(program.process.stdout, 0))


def test_the_flag_is_switched_under_a_program_in_a_subdirectory(cluster, user):
    cluster.start(1)
    (node,) = cluster.nodes
    plant(node, "web", "--cached=no")
    plant(node, "db", "--cached=no")
    program, neighbour = user(node.path("web/a")), user(node.path("db"))
    neighbour.do("stat('link/file')")
    uncached = requests(node, neighbour)
    assert uncached["lookup"] and not uncached["readlink"]
    for end in "set web --cached=OFF", "remove web":
        ctl(node, "volume", "set", "web", "--cached")
        ctl(node, "volume", "set", "web", "--symlinks", "any")
        assert [v["cached"] for v in json.loads(ctl(node, "-o", "json", "volume", "list"))] == [True, False]
        warm(node, program, "file")
        assert requests(node, neighbour)["lookup"] == uncached["lookup"]
        ctl(node, "volume", *end.split())
        time.sleep(EXPIRED_S)
        assert all(requests(node, program, "file")["lookup"] for _ in range(5))
    ctl(node, "volume", "create", "web")
    assert "cached=yes" not in node.read(".raft/volumes")
    refused(node, "volume set web --cached=perhaps", 2, "yes or no")
    refused(node, "volume remove web --cached", 2, "--cached")
    assert program("open('../../.raft/volumes', O_WRONLY)") == "EACCES"


@pytest.mark.long
def test_an_open_is_current_on_a_node_that_lags(cluster, user):
    there, here = start(cluster)
    for number in range(len(CHANGES)):
        plant(there, f"v{number}")
    for number, (change, value) in enumerate(CHANGES.items()):
        program = user(here.path(f"v{number}"))
        warm(here, program)
        with paused(here):
            shell(there, f"v{number}", change)
            begin(program, "cat('link/file')")
        assert program.result() == value, change


@pytest.mark.long
def test_a_walk_that_found_nothing_does_not_vouch_for_the_next(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    for path, change, value in (("a/file", "mv a/file a/gone", "ENOENT"),
                                ("next/file", "mv a/gone a/file; mv -T link next", b"old")):
        warm(here, program, path)
        if value != "ENOENT":  # so that the next walk asks for the file's attributes
            os.utime(here.path("web/b/file"))
        with paused(here):
            shell(there, "web", change)
            begin(program, f"cat('{path}')")
        assert program.result() == value


@pytest.mark.long
def test_a_refused_walk_does_not_vouch_for_the_next(cluster, user):
    there, here = start(cluster)
    plant(there, "app")
    for volume, refusal in ("web", "chmod 600 b/file; rm link; ln -s b link"), ("app", "chmod 700 ."):
        program = user(here.path(volume))
        for path, change, value in (("link/file", refusal, "EACCES"),
                                    ("a/file", "mv a/file a/old; printf fresh > a/file", b"fresh")):
            shell(there, volume, "chmod 755 .")
            wait_applied(here, there)
            warm(here, program, path)
            with paused(here):
                shell(there, volume, change)
                begin(program, f"cat('{path}')")
            assert program.result() == value, refusal


@pytest.mark.long
def test_an_open_walks_again_after_a_long_wait(cluster, user):
    """The node may have applied a change of the path at the start of that wait."""
    there, here = start(cluster)
    program = user(here.path("web"))
    warm(here, program)

    def read():
        with paused(there), paused(cluster.others(there)[1]):
            time.sleep(EXPIRED_S)
            program.put_in_flight(here, "cat('link/file')")  # the node times the wait from its read
            time.sleep(EXPIRED_S)
        assert program.result() == b"old"

    assert costs.requests_of(here, read)["open"] == 2


@pytest.mark.long
def test_sendfile_and_a_writers_seek_get_the_current_size(cluster, user):
    there, here = start(cluster)
    shell(there, "web", "chmod 666 b/file")
    sender, writer = user(here.path("web")), user(here.path("web"))
    warm(here, writer, "b/file")
    writer.do("fd = open('b/file', O_WRONLY); fstat(fd)")
    warm(here, sender)
    with paused(here):
        shell(there, "web", "truncate -s 9000 a/file b/file")
        begin(sender, "sendfile(memfd_create(''), open('link/file', O_RDONLY), 0, 20000)")
        begin(writer, "lseek(fd, 0, SEEK_END)")
    assert (sender.result(), writer.result()) == (9000, 9000)


@pytest.mark.long
def test_a_stat_is_old_for_a_second_and_a_neighbours_never(cluster, user):
    there, here = start(cluster)
    plant(there, "db", "--cached=no")
    programs = {volume: user(here.path(volume)) for volume in ("db", "web")}
    warm(here, programs["web"])
    programs["db"].do("[stat('link/file') for _ in range(5)]")
    with paused(here):
        for volume, wait_s in ("db", 0), ("web", EXPIRED_S):
            shell(there, volume, "mv -T next link")
            time.sleep(wait_s)
            begin(programs[volume], "stat('link/file').st_size")
    assert [program.result() for program in programs.values()] == [5, 5]


def stop_and_resume(node):
    node.stop()
    resume(node)


@pytest.mark.long
@pytest.mark.parametrize("event", [restart, crash, stop_and_resume])
def test_a_successor_goes_on_invalidating_and_caching(cluster, user, event):
    there, here = start(cluster, f"timeout=30,{LINGER},stop=linger")
    wait_keeper(here, "own")
    shell(there, ".", "touch lock")
    program = user(here.path("web/a"))
    program.do("lock = open('../../lock', O_RDONLY)")
    warm(here, program, "file")
    event(here)
    shell(there, "web", "mv a/file a/old; mv b/file a/file")
    assert program("fcntl.flock(lock, fcntl.LOCK_SH) or stat('file').st_size") == 5
    warm(here, program, "file")


@pytest.mark.long
def test_an_open_that_waited_for_the_successor_is_current(cluster, user):
    there, here = start(cluster, f"timeout=30,{LINGER}")
    wait_keeper(here, "own")
    program = user(here.path("web"))
    warm(here, program)
    here.kill()
    shell(there, "web", "mv -T next link")
    begin(program, "cat('link/file')")
    here.restart()
    assert program.result() == b"newer"


@pytest.mark.long
def test_a_lock_shows_all_earlier_changes(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    program.do("lock = open('a/file', O_RDONLY)")
    sizes = "{stat(str(i)).st_size for i in reversed(range(200))}"
    for size in range(1, 5):
        with paused(here):
            commit(there.mount, "\n".join(f"put web/new {'x' * size}\nrename web/new web/{i}"
                                          for i in range(200)))
            begin(program, f"fcntl.flock(lock, fcntl.LOCK_SH) or {sizes}")
        assert program.result() == {size}
        program.do(f"fcntl.flock(lock, fcntl.LOCK_UN); {sizes}")


@pytest.mark.long
def test_a_watcher_finds_what_it_is_told(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    with Watcher(here.path("web")) as watcher:
        eventually("the watch", lambda: there.write("web/first", "x") or watcher.take(0.2))
        warm(here, program)
        shell(there, "web", "mv -T next link")
        watcher.wait(("moved_from", "next"), ("moved_to", "link"))
        assert program("stat('link/file').st_size") == 5


@pytest.mark.long
def test_sync_and_undo_act_on_the_current_tree(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    warm(here, program)
    shell(there, "web", "printf longer > a/file")
    ctl(here, "sync", here.path("web/a"), "web/copy")
    warm(here, program)
    shell(there, "web", "rm a/file")
    ctl(here, "undo", here.path("web/a/file"))
    assert there.read("web/copy/file") == there.read("web/a/file") == "longer"


@pytest.mark.long
@pytest.mark.parametrize("consistency", ["local", "linearizable"])
def test_closing_another_directory_fails_no_read(cluster, user, consistency):
    there, here = start(cluster, f"timeout=30,consistency={consistency}")
    restart(here)  # the second after a start is no exception
    shell(there, "web", "touch later")
    wait_applied(here, there)
    program = user(here.path("web"))
    for change in "chmod 700 b", "mv b c":
        program.do("stat('b'); fd = open('a/file', O_RDONLY)")
        shell(there, "web", f"{change}; printf '{change}' > a/file")
        wait_applied(here, there)
        assert program("read(fd, 100)") == change.encode()
