# SPDX-License-Identifier: MIT
"""`put` treats a running program as write(2) does."""
import contextlib
import errno
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from cluster import PATIENCE_S
from commands import CTL, fails
from transactions import attempt, commit, escape, revision


@contextlib.contextmanager
def running(path):
    with subprocess.Popen([path], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as cat:
        yield
        assert cat.communicate(b"alive", PATIENCE_S)[0] == b"alive" and cat.returncode == 0


def test_a_program_that_runs_on_this_node_is_not_overwritten(one):
    shutil.copy("/bin/cat", one.path("cat"))
    os.link(one.path("cat"), one.path("link"))
    with running(one.path("cat")), running(one.path("cat")):
        with pytest.raises(OSError) as e:
            one.write("cat", "x")
        assert e.value.errno == errno.ETXTBSY
        for lines in ["put cat x"], ["put link x"], ["put other 1", "rename cat moved", "put moved x"]:
            outcome = attempt(one.mount, *lines)
            assert outcome.text.startswith(f"error {len(lines)} ETXTBSY "), outcome
        fails([CTL, "-m", one.mount, "put", "cat", "x"], 1, "running on this node")
        assert sorted(name for name in os.listdir(one.mount) if name[0] != ".") == ["cat", "link"]
        commit(one.mount, "put new 1", "rename new cat", "put cat 2")
    commit(one.mount, "put link 3")
    assert (one.read("cat"), one.read("link")) == ("2", "3")


def test_a_program_that_runs_on_another_node_is_not_protected_from_either(three):
    here, there = three.nodes[:2]
    shutil.copy("/bin/cat", here.path("cat"))
    with subprocess.Popen([there.path("cat")], stdin=subprocess.PIPE) as cat:
        here.write("cat", "written")
        commit(here.mount, "put cat put")
        cat.kill()
    assert there.read("cat") == "put"


@pytest.mark.long
def test_a_program_that_starts_during_a_put_runs_one_version(one):
    versions = []
    for name in "true", "false":
        with open(f"/bin/{name}", "rb") as f:
            versions.append(f"put program {escape(f.read())}")
    commit(one.mount, versions[0])
    os.chmod(one.path("program"), 0o755)

    def overwrite():
        done = 0
        while done < 60:
            error = attempt(one.mount, versions[done % 2]).error
            assert error in (None, "ETXTBSY")
            done += error is None

    reading, writing = os.pipe2(os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True:  # a full pipe keeps the program running
            os.write(writing, bytes(4096))
    os.set_blocking(writing, True)
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(overwrite)
        while not wait([writer], timeout=0.005).done:
            with subprocess.Popen([one.path("program"), "--help"], stdout=writing) as program:
                at_start = revision(one.path("program"))
                later, = commit(one.mount, "get program").revisions()  # after all puts in flight
                program.kill()
            assert later == at_start and program.returncode == -signal.SIGKILL
        writer.result()
    os.close(reading)
    os.close(writing)
