# SPDX-License-Identifier: MIT
"""Two users on two nodes: no race between them grants what the permissions refuse."""
import os
import pathlib
import subprocess
import sys
import time

import pytest

import syscall_abi
from cluster import PATIENCE_S, readable, run, until_done, write_until_done
from waiting import eventually
from watchdog import connections, fusectl

USER = 65534
TIMES = 200

# Opens names one after the other, writes where it can, and says whose files it has got.
OPENER = """
import errno, os, sys
flags = os.O_CREAT | int(sys.argv[1])
sys.stdin.readline()
for i in range(int(sys.argv[2])):
    try:
        fd = os.open(str(i), flags, 0o666)
        if flags & os.O_ACCMODE != os.O_RDONLY:
            os.write(fd, b"user")
        print(os.fstat(fd).st_uid)
        os.close(fd)
    except OSError as e:
        print(errno.errorcode[e.errno])
"""


class User:
    """A process of an ordinary user, in a directory to which no path of his leads."""

    def __init__(self, directory, script, *args):
        self.process = subprocess.Popen(
            ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", sys.executable,
             "-c", script, *map(str, args)], cwd=directory, text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE)

    def say(self, line):
        self.process.stdin.write(f"{line}\n")
        self.process.stdin.flush()

    def hear(self):
        return self.process.stdout.readline().strip()

    def wait_for_answer(self):
        """Returns once its system call waits for the node."""
        reading = str(syscall_abi.number("read"))  # its next line
        eventually("its call", lambda: syscall_abi.state(self.process.pid)[0] not in ("running", reading),
                   pause_s=0.001)

    def end(self):
        self.process.stdin.close()
        assert self.process.wait(PATIENCE_S) == 0


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_a_racing_creator_cannot_open_another_users_secret(three):
    """The first caller creates the file; the second is refused, or gets EEXIST."""
    for flags in os.O_RDONLY, os.O_RDWR, os.O_WRONLY, os.O_WRONLY | os.O_TRUNC:
        directory = f"shared{flags}"
        os.mkdir(three.nodes[0].path(directory))
        os.chmod(three.nodes[0].path(directory), 0o1777)  # as /tmp
        create_together(*three.nodes[:2], directory, flags)


def create_together(a, b, directory, flags):
    user = User(b.path(directory), OPENER, flags, TIMES)
    mine = set()
    user.say("go")
    for i in range(TIMES):
        try:
            fd = os.open(a.path(f"{directory}/{i}"), os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600)
        except FileExistsError:
            continue
        mine.add(i)
        os.write(fd, b"secret")
        os.close(fd)
    for i in range(TIMES):
        assert user.hear() == ("EACCES" if i in mine else str(USER)), i
        assert i not in mine or a.read(f"{directory}/{i}") == "secret"
    user.end()


READER = """
import errno, os, sys
for line in sys.stdin:
    try:
        text = open("dir/file").read()
        os.listdir(".")
        print(text, flush=True)
    except OSError as e:
        print(errno.errorcode[e.errno], flush=True)
"""


@pytest.mark.parametrize("mode", ["linearizable", "local"])
@pytest.mark.in_cached_volume(run="long")
@pytest.mark.in_buffered_volume
def test_revoked_access_hides_later_writes_despite_cached_modes(cluster, mode):
    """The user's node was paused meanwhile, and its kernel knows the old permissions."""
    cluster.start(3, options=["-o", f"consistency={mode}"])
    a = cluster.leader()
    b = cluster.others(a)[0]
    os.mkdir(a.path("dir"))
    a.write("dir/file", "public")
    user = User(b.mount, READER)
    for closed in [".", "dir", "dir/file"] * 2:
        cluster.wait_equal()
        # A late invalidation would void the answer that brings the wider mode.
        until_done(lambda: os.getxattr(b.path(".status"), "trusted.raftfs.current"))
        user.say("read")
        assert user.hear() == "public"
        b.pause()
        was = os.stat(a.path(closed)).st_mode
        os.chmod(a.path(closed), 0o700)
        a.write("dir/file", "secret")
        user.say("read")
        user.wait_for_answer()
        b.resume()
        # A replica that has not heard of it yet opens the file, but shows nothing newer by that.
        assert user.hear() in (["EACCES", "public", "ESTALE"] if mode == "local" else ["EACCES"])
        a.write("dir/file", "public")
        os.chmod(a.path(closed), was)
    user.end()
    cluster.wait_equal()  # the last node stops without a quorum, and would drop buffered changes


LATE_READER = """
import errno, sys
for line in sys.stdin:
    with open("dir/file", "rb", buffering=0) as f:
        print("open", flush=True)
        sys.stdin.readline()
        try:
            print(f.read().decode(), flush=True)
        except OSError as e:
            print(errno.errorcode[e.errno], flush=True)
"""


@pytest.mark.each_parameter
@pytest.mark.parametrize("closed", ["dir", "dir/file"])
@pytest.mark.in_buffered_volume
def test_a_file_opened_just_before_a_revocation_shows_nothing_newer(cluster, closed):
    """With consistency=local the replica may have been late: then that open should have failed."""
    cluster.start(2, options=["-o", "consistency=local"])
    a, b = cluster.nodes
    os.mkdir(a.path("dir"))
    user = User(b.mount, LATE_READER)
    while True:
        a.write("dir/file", "public")
        os.chmod(a.path(closed), 0o755)
        cluster.wait_equal()
        begun = time.monotonic()
        user.say("open")
        assert user.hear() == "open"
        os.chmod(a.path(closed), 0o700)
        a.write("dir/file", "secret")
        cluster.wait_equal()
        user.say("read")
        answer = user.hear()
        if time.monotonic() < begun + 1:  # later it is a descriptor like any other
            assert answer == "ESTALE"
            break
        assert answer in ("ESTALE", "secret")
    user.end()


@pytest.mark.on_clients
@pytest.mark.in_buffered_volume
def test_a_change_that_takes_no_access_away_fails_no_read(cluster):
    cluster.start(2, options=["-o", "consistency=local"])
    a, b = cluster.nodes
    a.wait_level()
    a.shell("mkdir dir; touch dir/file other").check_returncode()
    eventually("the files", lambda: os.path.exists(b.path("other")))
    user = User(b.mount, LATE_READER)
    changes = ["chmod 600 other", "setfacl -m u:1:r other", "chmod 664 dir/file", "chmod 711 dir"]
    with open(b.path("other")):
        for node in a, b:
            for script in changes:
                for path in "dir", "dir/file", "other":
                    os.stat(b.path(path))
                user.say("open")
                assert user.hear() == "open"
                node.shell(script).check_returncode()
                node.write("dir/file", script)
                eventually("the value", lambda: b.read("dir/file") == script)
                user.say("read")
                assert user.hear() == script
            node.shell("setfacl -b other; chmod 644 other dir/file; chmod 755 dir").check_returncode()
    user.end()


def test_a_walk_that_a_revocation_overtakes_shows_nothing_newer(cluster):
    """The walk that the kernel repeats after ESTALE has passed `dir`, and waits in a mount below it."""
    a, b, c = (cluster.add() for _ in range(3))
    b.own_options = ["-o", "consistency=local"]
    cluster.start_all()
    os.makedirs(a.path("dir/sub/detour"))
    os.mkdir(a.path("other"))
    os.chmod(a.mount, 0o705)  # or the kernel asks for the root's ACL in every walk
    cluster.wait_equal()
    script = READER.replace("dir/file", "dir/sub/detour/other/../../file")
    user = User(b.mount, script.replace('os.listdir(".")', ""))  # a listing expires cached attributes

    def requests(node):
        with fusectl() as top:
            return int(pathlib.Path(top, connections(cluster)[node.mount], "waiting").read_text())

    def wait_blocked_in(node):
        """Or until the user has an answer: over a second after the last chmod, no walk is repeated."""
        eventually("a request", lambda: requests(node) or readable(user.process.stdout, 0))

    run("mount", "--bind", c.mount, b.path("dir/sub/detour"))
    try:
        for _ in range(3):
            a.write("dir/sub/file", "public")
            os.chmod(a.path("dir"), 0o755)
            cluster.wait_equal()
            b.wait("the chmod", lambda _: os.stat(b.path("dir")).st_mode & 0o777 == 0o755)
            for _ in range(2):  # until the kernel has cached the whole path
                user.say("read")
                assert user.hear() == "public"
            eventually("the releases", lambda: not requests(b))
            b.pause()
            user.say("read")
            wait_blocked_in(b)
            c.pause()
            b.resume()
            wait_blocked_in(c)
            until_done(lambda: os.chmod(a.path("dir"), 0o700))
            write_until_done(a, "dir/sub/file", "secret")
            b.wait("the secret", lambda _: b.read("dir/sub/file") == "secret")
            c.resume()
            assert user.hear() in ["ESTALE", "EACCES", "public"]
            cluster.wait_whole()
    finally:
        b.resume()
        c.resume()
        run("umount", "--lazy", "--no-canonicalize", b.path("dir/sub/detour"))
    user.end()


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_a_write_by_another_user_clears_set_id_bits(three):
    """The kernel asks for it in the writer's name, who may not chmod, and is not in the group."""
    a, b = three.nodes[:2]
    for how in os.O_WRONLY, os.O_RDWR:
        for mode in 0o4777, 0o6777, 0o6767:
            a.write("program", "old")
            os.chmod(a.member_path("program"), mode)  # a client may not
            user = User(b.mount, "import os, sys; os.write(os.open('program', int(sys.argv[1])), b'N')",
                        how)
            user.end()
            assert a.read("program") == "Nld"
            assert os.stat(a.path("program")).st_mode & 0o7777 == mode & ~0o6000


@pytest.mark.on_clients
@pytest.mark.in_buffered_volume
def test_a_directory_that_may_be_read_but_not_searched_opens_after_a_revocation(cluster):
    cluster.start(1, ["-o", "allow_other,consistency=local"])
    node = cluster.nodes[0]
    os.chmod(cluster.top, 0o755)
    for name in map(str, range(5)):
        os.mkdir(node.path(name))
        node.write(f"{name}/file", "secret")
        os.stat(node.path(name))
        os.chmod(node.path(name), 0o744)
        r = subprocess.run(["sh", "-c", f"echo {name}/*; cat {name}/file"], cwd=node.mount, user=USER,
                           group=USER, capture_output=True, text=True, timeout=PATIENCE_S)
        assert r.stdout == f"{name}/file\n" and "Permission denied" in r.stderr
