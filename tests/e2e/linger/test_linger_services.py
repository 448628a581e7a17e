# SPDX-License-Identifier: MIT
"""A sample of tests/faults/services.py, which describes it."""
import subprocess
import sys

import pytest

from commands import SOURCE


@pytest.mark.long
@pytest.mark.real_deadlines
def test_databases_notice_no_upgrade_or_outage():
    argv = [sys.executable, f"{SOURCE}/tests/faults/services.py", "--rounds", "1",
            "--services", "sqlite", "lmdb"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0 and "passed: sqlite lmdb" in output, output
