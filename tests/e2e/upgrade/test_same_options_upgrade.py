# SPDX-License-Identifier: MIT
"""-bootstrap and -o voters beside members that know neither."""
import pytest

from released import V0_4, released
from same_options import join_list, wait_health, wait_voters

pytestmark = pytest.mark.release


def test_an_earlier_release_confirms_no_empty_directory(cluster):
    new, old = nodes = [cluster.add(), cluster.add()]
    old.program = released(V0_4)
    old.start(join_list(nodes))
    new.start(join_list(nodes), ["-bootstrap"])
    assert int(wait_health(new, f"{old.address} does not confirm an empty directory")["cluster"], 16) == 0


def test_the_voter_limit_waits_for_the_last_upgrade(cluster):
    old, new = nodes = [cluster.add(), cluster.add()]
    old.program = released(V0_4)
    old.start()
    new.start(join_list(nodes[::-1]), ["-bootstrap", "-o", "voters=1"])
    assert "voter_limit" not in wait_voters(new, nodes)
    old.stop()
    old.program = new.program
    old.start()
    old.wait("the limit", lambda s: s.get("voter_limit") == "1")
    wait_voters(old, nodes)
