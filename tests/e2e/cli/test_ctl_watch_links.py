# SPDX-License-Identifier: MIT
"""raftfsctl watch follows what its path leads to now."""
import contextlib
import os
import shlex
import signal
import subprocess

import pytest

from cluster import PATIENCE_S, readable
from commands import CTL, ctl


@pytest.fixture
def node(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.wait_level()
    ctl(node, "txn", input="".join(f"mkdirs app/{v}\nput app/{v}/conf {v}\n" for v in ("v1", "v2")) +
        "symlink app/current v1\nsymlink live app/current\ncommit\n")
    return node


@contextlib.contextmanager
def watch(node, *args):
    """Yields a function that returns the lines up to the next one with that ending."""
    with subprocess.Popen([CTL, "-m", node.mount, "watch", *args], stdout=subprocess.PIPE, bufsize=0,
                          stderr=subprocess.STDOUT, start_new_session=True) as process:
        def lines_until(ending, meanwhile=None):
            while meanwhile and not readable(process.stdout, 0.1):
                meanwhile()
            lines = []
            while not lines or not lines[-1].endswith(ending):
                assert readable(process.stdout, PATIENCE_S), (ending, lines)
                lines.append(process.stdout.readline().decode().rstrip("\n"))
                assert process.poll() is None, lines
            return lines

        try:
            yield lines_until
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def switch(node, link, target):
    os.symlink(target, node.path("next"))
    os.rename(node.path("next"), node.path(link))


@pytest.mark.each_parameter
@pytest.mark.parametrize("path", ["app/current", "live/conf"])
def test_the_command_follows_a_switched_link(node, path):
    with watch(node, path, "--exec", f"cat {shlex.quote(node.path('live/conf'))}; echo") as lines_until:
        lines_until("v1")
        switch(node, "app/current", "v2")
        lines_until("v2")
        node.write("app/v2/conf", "edited")
        lines_until("edited")


def test_the_command_follows_links_below_its_path(node):
    ctl(node, "txn", input="mkdirs shared/d\nput shared/s first\nput shared/d/t other\n"
        "symlink app/v1/site ../../shared/s\nsymlink shared/d/up ../../app/v1\n"
        "symlink app/v1/loop loop\ncommit\n")
    with watch(node, "live", "--exec", f"cat {shlex.quote(node.path('live/site'))}; echo") as lines_until:
        lines_until("first")
        node.write("shared/s", "edited")
        lines_until("edited")
        switch(node, "shared/s", "d/t")
        lines_until("other")
        node.write("shared/d/t", "chained")
        lines_until("chained")
        os.rename(node.path("shared"), node.path("moved"))
        lines_until("No such file or directory")
        os.unlink(node.path("app/v1/site"))
        os.symlink("../../moved/d", node.path("app/v1/dir"))
        os.symlink("dir/far", node.path("app/v1/site"))
        node.write("moved/d/far", "plain")
        lines_until("plain")
        ctl(node, "txn", input="rmtree moved/d/far\nsymlink moved/d/far ../../app/v2/conf\ncommit\n")
        lines_until("v2")
        node.write("app/v2/conf", "last")
        lines_until("last")


def test_events_are_those_of_the_present_route(node, top):
    os.symlink(node.path("app/v1"), f"{top}/outside")
    with watch(node, "live") as lines_until:
        lines_until("/app/v1/conf", meanwhile=lambda: os.utime(node.path("app/v1/conf")))
        for k, (target, reached, left) in enumerate([
                ("../app/v2", "v2", "v1"), (f"{top}/outside", "v1", "v2"),
                (node.path("app/v2"), "v2", "v1")]):
            switch(node, "app/current", target)
            lines_until(" /app/current")
            os.mkdir(node.path(f"app/{left}/old{k}"))
            os.mkdir(node.path(f"app/{reached}/new{k}"))
            assert "old" not in "".join(lines_until(f"/app/{reached}/new{k}/"))
        switch(node, "app/current", "current")
        lines_until("Too many levels of symbolic links")
        switch(node, "app/current", top)
        lines_until(" /app/current")
        switch(node, "app/current", "later")
        lines_until(" /app/current")
        os.symlink("v1", node.path("app/later"))
        lines_until(" /app/later")
        os.mkdir(node.path("app/v1/last"))
        lines_until("/app/v1/last/")
