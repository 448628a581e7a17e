# SPDX-License-Identifier: MIT
"""Fixed seeds of the model test in tests/model, which describes it."""
import pathlib
import re
import subprocess
import sys

import pytest

RUN = pathlib.Path(__file__).resolve().parents[2] / "model/run.py"
ON_CLIENTS = RUN.with_name("on_clients.py")

pytestmark = pytest.mark.rare_paths

# While a holder closes a lost lock, the fence suspects each session that has a blocked exit, and its
# descendants. Other tests block exits in this session, so the phase `lapses` must not see them.
ISOLATED = ["unshare", "--pid", "--kill-child", "--mount-proc", "setsid", "sh", "-c", '"$@"; exit $?', "sh"]


def run_model(*arguments, program=RUN):
    prefix = ISOLATED if "lapses" in arguments else []
    argv = [*prefix, sys.executable, program, *arguments]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.kill() if prefix else run.terminate()  # either unmounts
    assert run.returncode == 0, output
    return output


def check_seeds(phase, first, count, *options, program=RUN):
    output = run_model("--phase", phase, "--seed", str(first), "--count", str(count), *options,
                       program=program)
    assert f"{phase}: {count} seeds" in output


@pytest.mark.each_parameter
@pytest.mark.parametrize("phase, first", [
    ("turns", 1), ("concurrent", 16), ("faults", 8), ("fencing", 1), ("watchers", 1)])
def test_the_mounts_keep_the_contract(phase, first):
    check_seeds(phase, first, 2)


def in_release(*parameters):
    return pytest.param(*parameters, marks=pytest.mark.release)


@pytest.mark.long
@pytest.mark.parametrize("phase, first, count, options", [
    in_release("turns", 3, 2, ""),
    in_release("turns", 5, 6, ""),
    ("turns", 101, 1, "--local"),
    in_release("turns", 102, 3, "--local"),
    in_release("concurrent", 18, 7, ""),
    in_release("concurrent", 25, 6, ""),
    ("concurrent", 31, 1, ""),  # moving directories
    in_release("concurrent", 104, 6, "--local"),
    in_release("faults", 10, 5, ""),
    ("faults", 16, 1, ""),  # transactions
    ("faults", 1242, 1, "--real-deadlines"),  # a writer's node is paused for longer than they are
    in_release("faults", 1358, 1, "--local"),
    ("faults", 521, 2, "--local"),  # rewrites are read without a leader
    ("lingering", 1, 2, ""),
    in_release("lingering", 3, 7, ""),
    in_release("lingering", 101, 9, "--local"),
    in_release("fencing", 3, 1, ""),
    in_release("lapses", 0, 5, ""),
    in_release("lapses", 5, 16, ""),
    ("lapses", 21, 2, ""),  # planned stops
    in_release("lapses", 23, 19, ""),
    in_release("watchers", 3, 1, ""),
    ("buffered", 1, 1, ""),
    ("turns", 4, 1, "--buffered"),
    ("concurrent", 9, 2, "--buffered"),
    ("watchers", 4, 1, "--buffered --cached"),
    in_release("watchers", 101, 2, "--local"),
])
def test_they_keep_it_with_more_seeds(phase, first, count, options):
    check_seeds(phase, first, count, *options.split())


@pytest.mark.long
def test_clients_keep_it_too():
    check_seeds("turns", 1, 2, program=ON_CLIENTS)


@pytest.mark.long
@pytest.mark.parametrize("phase, first, count", [
    in_release("turns", 3, 1), in_release("concurrent", 1, 4), ("faults", 1, 1), in_release("faults", 2, 2),
    in_release("lingering", 1, 9), ("watchers", 1, 1)])
def test_clients_keep_it_with_more_seeds(phase, first, count):
    check_seeds(phase, first, count, program=ON_CLIENTS)


@pytest.mark.long
def test_a_client_locks_a_deleted_file(tmp_path):
    (tmp_path / "program").write_text("""
        p0@node2 put('a', 30, 1)
        p1@node1 open(0, 'a', 'RDWR')
        p0@node2 unlink('a')
        p1@node1 lock(0, 'flock', 'exclusive', 0, 1)""")
    assert " 4 operations checked" in run_model("--replay", tmp_path / "program", program=ON_CLIENTS)


# What few seeds reach, in the form of the reproducers that the phase `turns` prints.
PROGRAMS = {
    "holes, listings and handles": """
        p0@node1 put('a', 5000, 1)
        p0@node1 truncate('a', 1048576)
        p1@node2 evict()
        p1@node2 cat('a', 'sparse')
        p1@node2 remember(0, 'a')
        p1@node2 forget()
        p1@node2 recall(0)
        p0@node1 touch('c')
        p1@node2 thread_open(0, '.', 'RDONLY|DIRECTORY')
        p1@node2 readdir(0, 3)
        p0@node1 txn_rename('c', 'a')
        p1@node2 readdir(0, 3)
        p1@node2 readdir(0, 3)
        p1@node2 recall(0)
        p0@node1 chmod('a', '444')
        p0@node1 become('root without capabilities')
        p0@node1 txn_put('a', 29, 2)""",
    "aio": """
        p0@node1 put('a', 30, 1)
        p0@node1 open(0, 'a', 'RDWR')
        p0@node1 aio_pwrite(0, 20, 30, 2)
        p0@node1 aio_pread(0, 0, 200)
        p1@node2 become('nobody')
        p1@node2 aiotxn_put('a', 30, 3)
        p1@node2 aiotxn_put('b', 30, 4)
        p0@node1 stat('b')""",
    "uring": """
        p0@node1 uring_touch('c')
        p0@node1 uring_put('a', 30, 1)
        p0@node1 open(0, 'a', 'RDWR')
        p0@node1 uring_pread(0, 0, 200)
        p1@node2 become('nobody')
        p1@node2 uringtxn_put('a', 30, 2)
        p1@node2 uringtxn_put('b', 30, 3)
        p0@node1 stat('b')""",
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_gives_the_results_of_a_local_file_system(tmp_path, name):
    (tmp_path / "program").write_text(PROGRAMS[name])
    output = run_model("--replay", tmp_path / "program")
    if lacking := re.search(f"^skipped: (operations by {name}: .*)", output, re.MULTILINE):
        pytest.skip(lacking[1])
    if "file handles refused" in output:
        pytest.skip("the local file system has no file handles to compare with")
    calls = [line for line in PROGRAMS[name].split("\n")[1:] if not line.endswith(("evict()", "forget()"))]
    assert f" {len(calls)} operations checked" in output
