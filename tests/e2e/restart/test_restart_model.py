# SPDX-License-Identifier: MIT
"""A hundred restarts in place under load: tests/model/restart_phase.py describes it."""
import subprocess
import sys

import pytest

from commands import SOURCE


@pytest.mark.rare_paths
def test_no_program_notices_a_hundred_restarts():
    argv = [sys.executable, f"{SOURCE}/tests/model/run.py", "--phase", "restarts", "--seed", "1"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0 and " 100 restarts" in output, output
