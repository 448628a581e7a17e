# SPDX-License-Identifier: MIT
"""A seeded sample of tests/faults/sweep.py, which describes it, and the points that have failed."""
import re
import subprocess
import sys

import pytest

from commands import SOURCE

pytestmark = [pytest.mark.long, pytest.mark.common_paths]  # it counts calls


def sweep(*arguments):
    """How many points there were."""
    argv = [sys.executable, f"{SOURCE}/tests/faults/sweep.py", "--jobs", "4", "--verbose", *arguments]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0, output
    return int(re.search(r"^swept (\d+) points", output, re.MULTILINE)[1])


@pytest.mark.repeats
@pytest.mark.parametrize("points, scenarios", [(8, "[!u]*"), (16, "*")], ids=["8", "16"])
def test_a_sample(points, scenarios):
    """CI leaves out `upgrade`, which starts the first release."""
    assert sweep(scenarios, "--only", "members", "--seed", "1", "--sample", str(points)) == points


def test_a_sample_of_a_client():
    assert sweep("*-copy:*:feed", "*-restart:*:feed", "--seed", "1", "--sample", "4") == 4


@pytest.mark.sanitized
def test_points_that_have_failed():
    assert sweep("start:read:identity:1:short", "start:write:identity.new:1:short",
                 "restore:allocate:log/first.new:1:once", "start:rename:identity:1:persistent") == 4


@pytest.mark.sanitized
def test_points_of_a_client_that_have_failed():
    assert sweep("client-restart:read:client:1:once", "client-follow:read:client:1:short",
                 "client-follow:read:store.db:38:persistent") == 3
