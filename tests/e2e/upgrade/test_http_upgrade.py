# SPDX-License-Identifier: MIT
"""Servers are upgraded one at a time, so a released raftfs-http and this one share keys and sessions."""
import os

import pytest

from cluster import PATIENCE_S
from released import FIFTH, HTTP_PROGRAM, released, since
from stored import describe_consul, fill_consul
from web import Server

pytestmark = pytest.mark.long


@pytest.mark.parametrize("release", since(FIFTH))
def test_each_server_takes_over_what_the_other_has_written(cluster, release):
    cluster.start(1, ["-o", f"timeout={PATIENCE_S}"])
    (node,) = cluster.nodes
    node.wait_level()
    with Server(cluster.top, node.mount, program=released(release, HTTP_PROGRAM)) as old, \
            Server(cluster.top, node.mount) as new:
        for writer, other in (old, new), (new, old):
            answers = fill_consul(writer)
            assert describe_consul(other) == answers
            successor = other.new_session()
            assert other.put(f"app/locks/prefix?acquire={successor}").json is False
            assert other.session(f"destroy/{answers['sessions']['lasting']['ID']}").json is True
            assert other.put(f"app/locks/prefix?acquire={successor}").json is True
            assert writer.holder("app/locks/prefix") == successor
            assert other.delete("app?recurse").json is True
            for session in writer.session("list").json:
                assert other.session(f"destroy/{session['ID']}").json is True
            assert os.listdir(node.mount) == [".#sessions"] and writer.session("list").json == []
