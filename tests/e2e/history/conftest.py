# SPDX-License-Identifier: MIT
import os
import shutil
import tempfile

import pytest

from cluster import Cluster


@pytest.fixture(scope="module")
def pair():
    """Two nodes with default options, for the tests of one file. Each uses paths of its own."""
    top = tempfile.mkdtemp(prefix="raftfs-e2e-")
    os.chmod(top, 0o755)
    cluster = Cluster(top)
    try:
        cluster.start(2, options=["-o", "allow_other"])
        for node in cluster.nodes:
            node.wait_level()
        yield cluster.nodes
    finally:
        cluster.close()
        shutil.rmtree(top)
