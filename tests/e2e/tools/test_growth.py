# SPDX-License-Identifier: MIT
"""tests/bench/growth.py has a row for all that users call, and no count grows more than its row allows."""
import pathlib
import re
import subprocess
import sys

import pytest

from cluster import PATIENCE_S
from commands import ctl

ROOT = pathlib.Path(__file__).resolve().parents[3]
GROWTH = [sys.executable, ROOT / "tests/bench/growth.py"]


@pytest.fixture(scope="module")
def rows():
    listed = subprocess.run([*GROWTH, "--list"], capture_output=True, text=True, check=True).stdout
    return [line.split() for line in listed.splitlines()]


@pytest.mark.needs_no_mount
def test_each_form_of_a_command_has_a_row(rows):
    usages = re.findall(r"(?m)^  ([a-z]\S*(?: \S+)*)", ctl(None, "help").stdout)
    assert {"get", "volume", "help"} <= {usage.split()[0] for usage in usages}
    for usage in usages:
        name, *words = re.sub(r"\[.*?\]", "", usage.replace("[list]", "list")).split()
        action = [word for word in words[:1] if word.isalpha() and word.islower()]
        flags = {word for word in words if re.fullmatch(r"--[a-z-]+", word)}
        assert any(row[:2 + len(action)] == ["raftfsctl", name, *action] and flags <= set(row)
                   for row in rows), f"growth_rows.py lacks {usage}"


@pytest.mark.needs_no_mount
def test_each_route_has_a_row(rows):
    source = (ROOT / "src/http/routes.c").read_text()
    table = source.partition("routes[] = {")[2].partition("};")[0]
    routes = re.findall(r'\{"(/\S*)",\s+(\w+|"[^"]*"),\s+([^,]*),', table)
    assert len(routes) == table.count("{") > 0
    for path, methods, flags in routes:
        pattern = re.escape(path) + (r"([/?].*)?" if "SUBTREE" in flags else r"(\?.*)?")
        for method in re.findall(r"\w+", methods) if '"' in methods else ["GET"]:
            has_row = any(row[0] == method and re.fullmatch(pattern, row[1]) for row in rows)
            assert has_row or method == "HEAD", f"growth_rows.py lacks {method} {path}"


@pytest.mark.long
@pytest.mark.common_paths
def test_no_count_grows_more_than_its_row_allows():
    done = subprocess.run([*GROWTH, "--size", "50"], capture_output=True, text=True, timeout=9 * PATIENCE_S)
    assert done.returncode == 0, done.stdout + done.stderr
