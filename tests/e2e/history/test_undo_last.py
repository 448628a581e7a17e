# SPDX-License-Identifier: MIT
"""undo --last loses no renamed file unnoticed, and says when it takes back only a part."""
import re
import time

import pytest

from cluster import STRETCH
from histories import ctl, describe, on_a_terminal, shell


@pytest.mark.long
def test_a_young_file_is_no_temporary_one(pair, monkeypatch):
    a, b = pair
    shell(a, "mkdir young; cd young; echo old >conf; echo 1 >draft; echo 2 >report.txt")
    before = describe(a.path("young"))
    time.sleep(1.1)
    monkeypatch.setenv(STRETCH, "1")
    for script in "mv draft conf", "mv report.txt report":
        shell(a, f"cd young; {script}")
        assert ctl(b, "undo", "young", "--last").stderr == ""
        assert describe(a.path("young")) == before


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, earlier, last", [
    ("chmod", ":", "mv draft conf; chmod 600 conf"),
    ("edited", "rm conf; echo more >>draft", "mv draft conf"),
    ("reused", "mv draft conf; echo 2 >draft", "chmod 600 conf"),
    ("aside", ":", "mv conf ../aside.old; mv draft conf"),
])
def test_a_renamed_file_comes_back_as_it_was(pair, name, earlier, last):
    a, b = pair
    shell(b, f"mkdir {name}; cd {name}; echo old >conf; echo 1 >draft")
    shell(a, f"cd {name}; {earlier}")
    before = describe(a.path(name))
    shell(a, f"cd {name}; {last}")
    ctl(b, "undo", name, "--last")
    assert describe(a.path(name)) == before


def test_a_temporary_file_is_named(pair):
    a, b = pair
    shell(a, "mkdir quick; cd quick; echo old >conf; echo 1 >draft; mv draft conf")
    assert "/quick/draft counts as the temporary file" in ctl(b, "undo", "quick", "--last").stderr
    ctl(b, "undo", "/quick/draft")
    assert (a.read("quick/conf"), a.read("quick/draft")) == ("old\n", "1\n")


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, moved", [("file", "d/f"), ("tree", "d")])
def test_it_asks_before_removing_what_was_moved_in(pair, name, moved):
    a, b = pair
    shell(b, f"mkdir -p {name}/from/d {name}/to; echo 1 >{name}/from/d/f; echo 2 >{name}/to/other")
    before = describe(a.path(name))
    shell(a, f"mv {name}/from/{moved} {name}/to")
    after = describe(a.path(name))
    status, shown = on_a_terminal(b, "n", "undo", f"{name}/to", "--last")
    assert status == 1 and f"/{name}/from/{moved}" in shown and describe(a.path(name)) == after
    ctl(b, "undo", name, "--last")
    assert describe(a.path(name)) == before


def test_it_names_the_index_before_a_series_of_deletions(pair):
    a, b = pair
    shell(a, "mkdir -p series/d; echo 1 >series/f; echo 2 >series/d/g")
    before = describe(a.path("series"))
    shell(a, "rm -r series")
    advice = re.search(r"4 deletions.* --to (\d+)", ctl(b, "undo", "series", "--last").stderr)
    assert advice
    ctl(b, "undo", "series", "--to", advice[1])
    assert describe(a.path("series")) == before
