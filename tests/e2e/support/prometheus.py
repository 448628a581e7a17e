# SPDX-License-Identifier: MIT
"""prometheus.py - runs promtool."""
import shutil
import subprocess

import pytest


def promtool(*argv, text=None):
    if not shutil.which("promtool"):
        pytest.skip("promtool is not installed (package prometheus)")
    r = subprocess.run(["promtool", *argv], input=text, capture_output=True, text=True)
    assert r.returncode == 0 and not r.stderr, r.stdout + r.stderr
