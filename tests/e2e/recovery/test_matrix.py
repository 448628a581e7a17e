# SPDX-License-Identifier: MIT
"""A sample of tests/faults/matrix.py, which describes it: each kind of fault, and most places."""
import subprocess
import sys

import pytest

from commands import SOURCE

pytestmark = [pytest.mark.long, pytest.mark.common_paths, pytest.mark.real_deadlines]

SAMPLE = ["leader:no-output", "leader:sync-error:log", "follower:stall:history", "follower:clock-behind",
          "single:write-error:log", "server:no-input"]


def test_a_sample():
    argv = [sys.executable, f"{SOURCE}/tests/faults/matrix.py", "--jobs", str(len(SAMPLE)), *SAMPLE]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0 and f"ran {len(SAMPLE)} cells" in output, output
