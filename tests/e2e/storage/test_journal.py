# SPDX-License-Identifier: MIT
"""A node runs on ext4 without a journal, and says that a power cut can destroy its data there."""
import os

import pytest

from cluster import run
from disks import IMAGE_MIB, mount_image


@pytest.mark.each_parameter
@pytest.mark.parametrize("feature, is_missing", [("^has_journal", True), ("has_journal", False)])
def test_ext4_without_a_journal_is_reported(cluster, feature, is_missing):
    node = cluster.add()
    os.makedirs(node.data, exist_ok=True)
    mount_image(node.data, "ext4", IMAGE_MIB, options=["-O", feature])
    try:
        cluster.start_all()
        node.write("key", "value")
        assert node.metric("disk_journal_missing") == is_missing
        node.stop()
        assert any(f"warning: ext4 has no journal under {node.data}" in line
                   for line in node.lines) == is_missing
    finally:
        run("umount", "-l", node.data, check=False)
