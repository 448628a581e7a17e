# SPDX-License-Identifier: MIT
"""test_imports.py - the programs avoid library functions with races too rare for a test to meet."""
import os

import pytest

from cluster import RAFTFS, run


@pytest.mark.needs_no_mount
def test_no_program_detaches_a_running_thread():
    """See src/base/thread.h."""
    for program in "raftfs", "ctl/raftfsctl", "http/raftfs-http", "csi/raftfs-csi":
        imports = run("nm", "--dynamic", "--undefined-only", f"{os.path.dirname(RAFTFS)}/{program}").stdout
        assert "pthread_create" in imports and "pthread_detach" not in imports, program
