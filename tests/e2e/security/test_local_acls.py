# SPDX-License-Identifier: MIT
"""With consistency=local the daemon checks requests after a revocation. What an ACL grants must pass."""
import os
import subprocess

import pytest

pytestmark = pytest.mark.long
NOBODY = 65534


@pytest.fixture
def as_guest(cluster):
    """Runs a script in a directory with root's file `f`, which only an ACL opens to it."""
    cluster.start(1, ["-o", "consistency=local"])
    node = cluster.nodes[0]
    node.wait_level()
    os.chmod(os.path.dirname(node.mount), 0o755)
    os.mkdir(node.path("d"))
    subprocess.run(["setfacl", "-m", f"u:{NOBODY}:rwx,d:u:{NOBODY}:rwx,d:o::-", node.path("d")], check=True)
    node.write("d/f", "a\n")
    return lambda script: subprocess.check_output(["bash", "-ec", script], cwd=node.path("d"), text=True,
                                                  user=NOBODY, group=NOBODY, extra_groups=[])


def test_a_removed_file_keeps_its_acl(as_guest):
    assert as_guest("exec 3< f; rm f; mkdir own; test -d own; chmod 700 own; cat /dev/fd/3") == "a\n"


def test_a_creation_revokes_nothing(as_guest):
    assert as_guest("exec 3< f; mkdir new; echo b >> f; cat <&3") == "a\nb\n"
