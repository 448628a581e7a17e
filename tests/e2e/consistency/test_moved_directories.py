# SPDX-License-Identifier: MIT
"""A directory that another node has moved to a new parent opens, however busy the old parent is."""
import contextlib
import os
import subprocess

import pytest

from cluster import PATIENCE_S, STRETCH
from commands import ctl_ok
from lingering import Programs
from name_races import unseeing_pair

pytestmark = pytest.mark.common_paths  # pruning would take the old names away

JOBS = 15
UNTIL_NEXT_LINE = "while not select.select([0], [], [], 0)[0]: "
# Each keeps one of the two locks that the kernel tries.
BUSY = {"mkdir": "mkdir('{0}next'); rmdir('{0}next')",
        "rename": "rename('a/file', 'b/file'); rename('b/file', 'a/file')"}


@pytest.fixture
def program(cluster):
    programs = Programs()
    yield programs
    programs.close(cluster.nodes)


def start(cluster, mode):
    cluster.start(2, ["-o", f"timeout={PATIENCE_S}" + ",consistency=local" * (mode == "local")])
    cluster.leader().wait_level()
    ctl_ok(cluster.leader(), "volume", "create", "v", f"--cached={mode == 'cached'}")
    cluster.wait_equal()
    return cluster.nodes


def check_jobs(program, there, here, busy="mkdir", new="new/", done="done/", lists=False):
    """`new` and `done` are prefixes of paths in the directories `there` and `here`."""
    for directory in filter(None, (new, done, "a", "b")):
        os.mkdir(f"{here}/{directory}")
    os.mknod(f"{here}/a/file")
    reader = program(here)
    neighbour = program(here)
    neighbour.start(f"exec({UNTIL_NEXT_LINE + BUSY[busy].format(new)!r})")
    results = []
    for job in range(JOBS):
        os.mkdir(f"{here}/{new}{job}")
        os.mknod(f"{here}/{new}{job}/result")
        os.symlink("ready", f"{there}/{job}.mover")  # so that a local reader has caught up
        os.rename(f"{there}/{new}{job}", f"{there}/{done}{job}")
        os.symlink("ready", f"{here}/{job}.reader")
        if lists:
            reader.do(f"listdir('./{done}')")
        results.append(reader(f"cat('{done}{job}/result')"))
    assert neighbour("pass") is None
    assert results == [b""] * JOBS


@pytest.mark.parametrize("options", [{}, {"busy": "rename"}, {"lists": True}, {"new": ""}, {"done": ""}],
                         ids=["mkdir", "rename", "listed", "from the root", "to the root"])
def test_a_moved_directory_opens(cluster, program, options):
    there, here = start(cluster, "plain")
    check_jobs(program, there.mount, here.mount, **options)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cached", "local"])
def test_it_opens_where_names_are_cached(cluster, program, mode):
    there, here = start(cluster, mode)
    check_jobs(program, there.path("v"), here.path("v"))


@pytest.mark.long
def test_it_opens_while_a_creation_waits_for_its_old_name_to_expire(cluster, program, monkeypatch):
    """That creation holds the old parent's lock, so each job may take two seconds."""
    monkeypatch.setenv(STRETCH, "4")  # with more, a walk's waits for an idle parent would outlast the name
    there, here = start(cluster, "cached")
    os.mkdir(here.path("v/new"))
    os.mkdir(here.path("v/done"))
    reader = program(here.path("v"))
    neighbours = [program(here.path("v")) for _ in range(3)]  # one is always ahead of the invalidation
    loop = UNTIL_NEXT_LINE + "mkdir('new/' + urandom(8).hex())"
    for neighbour in neighbours:
        neighbour.start(f"exec({loop!r})")
    results = []
    for job in range(3):
        os.mkdir(here.path(f"v/new/{job}"))
        os.mknod(here.path(f"v/new/{job}/result"))
        os.rename(there.path(f"v/new/{job}"), there.path(f"v/done/{job}"))
        results.append(reader(f"cat('done/{job}/result')"))
    assert [neighbour("pass") for neighbour in neighbours] == [None] * 3
    assert results == [b""] * 3


@pytest.mark.long
def test_it_opens_for_an_unseen_caller(cluster, program):
    with unseeing_pair(cluster, "plain") as (there, here):
        check_jobs(program, there.path("v"), here.path("v"))


@pytest.mark.long
def test_its_mounts_move_with_it_while_the_old_parent_is_idle(cluster):
    there, here = start(cluster, "plain")
    os.makedirs(here.path("new/job/mounted"))
    os.mkdir(here.path("done"))
    subprocess.run(["mount", "-t", "tmpfs", "none", here.path("new/job/mounted")], check=True)
    try:
        os.rename(there.path("new/job"), there.path("done/job"))
        assert [os.path.ismount(here.path("done/job/mounted")) for _ in range(3)] == [True] * 3
    finally:
        subprocess.run(["umount", here.path("done/job/mounted")], check=False)


@pytest.mark.long
@pytest.mark.parametrize("through", ["the tree", "a bind mount"])
def test_its_mounts_move_with_it_while_the_old_parent_is_busy(cluster, program, tmp_path, through):
    there, here = start(cluster, "plain")
    os.mkdir(here.path("done"))
    with contextlib.ExitStack() as mounts:
        def mount(*words, at, later_at):
            subprocess.run(["mount", *words, at], check=True)
            mounts.callback(subprocess.run, ["umount", "--lazy", later_at], check=False)

        points = []
        for job in range(JOBS):
            old, new = here.path(f"new/job{job}"), here.path(f"done/job{job}")
            os.makedirs(f"{old}/mounted")
            if through == "a bind mount":
                bound = tmp_path / f"bound{job}"
                bound.mkdir()
                mount("--bind", "--make-private", old, at=bound, later_at=bound)
                old = new = bound
            mount("-t", "tmpfs", "none", at=f"{old}/mounted", later_at=f"{new}/mounted")
            points.append(f"{new}/mounted")
        neighbour = program(here.mount)
        neighbour.start(f"exec({UNTIL_NEXT_LINE + BUSY['mkdir'].format('new/')!r})")
        for job in range(JOBS):
            os.rename(there.path(f"new/job{job}"), there.path(f"done/job{job}"))
            os.path.exists(here.path(f"done/job{job}"))  # which may meet ESTALE
        assert neighbour("pass") is None
        assert [os.path.ismount(point) for point in points] == [True] * JOBS
