# SPDX-License-Identifier: MIT
"""sendfile(2) gets all of a file that grows, while local writes make the kernel discard answers."""
import os

import pytest

from cluster import PATIENCE_S
from lingering import LINGER, Programs, resume
from restarts import restart

pytestmark = pytest.mark.release

ROUNDS = 300
OPEN = "fd = open('log', O_WRONLY | O_APPEND)"


@pytest.fixture
def program(cluster):
    programs = Programs()
    yield programs
    programs.close(cluster.nodes)


def sent_bytes(path):
    """As BusyBox's cat does: without the fstat(2) of open(), which would settle the size."""
    source, sink = os.open(path, os.O_RDONLY), os.open(os.devnull, os.O_WRONLY)
    try:
        return os.sendfile(sink, source, 0, 1 << 24)
    finally:
        os.close(source)
        os.close(sink)


def stop_and_resume(node):
    node.stop()
    resume(node)


@pytest.mark.parametrize("event", [None, restart, stop_and_resume])
def test_sendfile_gets_all_earlier_appends(cluster, program, tmp_path, event):
    there, here = cluster.add(), cluster.add()
    cluster.start_all(["-o", f"{LINGER},stop=linger,timeout={PATIENCE_S}"])
    there.write("log", "-")
    writers = [program(node.mount, OPEN) for node in (here, here, there)]
    assert sent_bytes(here.path("log")) == 1
    if event:
        event(here)
    end = tmp_path / "end"
    for writer in writers:
        writer.start(f"all(write(fd, b'a') for _ in iter(lambda: access({str(end)!r}, F_OK), True))")
    try:
        sizes = [(os.stat(there.path("log")).st_size, sent_bytes(here.path("log"))) for _ in range(ROUNDS)]
    finally:
        end.touch()
    assert [writer.result() for writer in writers] == [True, True, True]
    assert [(least, sent) for least, sent in sizes if sent < least] == []
