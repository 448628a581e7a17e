# SPDX-License-Identifier: MIT
"""planting.py - builds programs with one mutant, beside a build that stays unchanged."""
import functools
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(1, str(TOP / "tests/sim"))

from mutate import Mutant as Mutant, mutate, read_mutants  # noqa: E402


class NoVerdict(Exception):
    """The test has neither passed nor failed by an assertion."""


def all_mutants() -> list[Mutant]:
    return list(read_mutants(TOP / "tests/mutants/mutants.txt"))


def changed_source(mutant: Mutant) -> str:
    """Exits if the mutant no longer fits."""
    return str(mutate((TOP / "src" / mutant.file).read_text(), mutant))


def link_copy(build: Path, copy: Path) -> None:
    """Tests find the other programs and the fault libraries beside the daemon."""
    for folder in "src", "tests":
        shutil.copytree(build / folder, copy / folder, copy_function=os.symlink,
                        ignore=shutil.ignore_patterns("*.p"))


@functools.cache
def commands_of(build: Path, *programs: str) -> list[str]:
    return subprocess.check_output(["ninja", "-t", "commands", *programs], cwd=build, text=True).splitlines()


def plant(mutant: Mutant, build: Path, programs: list[str], copy: Path) -> None:
    """Repeats those of ninja's commands that depend on the file, with their outputs in `copy`."""
    source = TOP / "src" / mutant.file
    changed = copy / source.name
    changed.write_text(changed_source(mutant))
    replaced = {os.path.relpath(source, build): str(changed)}
    for line in commands_of(build, *programs):
        if replaced.keys().isdisjoint(line.split()):
            continue
        words = shlex.split(re.sub(r" -MD -MQ \S+ -MF \S+", " -w", line.rpartition(" && ")[2]))
        if "-o" in words:
            output = words[words.index("-o") + 1]
        else:  # an archive, which must not be thin: its other members are elsewhere
            words[1], output = "csrD", words[2]
        replaced[output] = str(copy / output)
        (copy / output).parent.mkdir(parents=True, exist_ok=True)
        (copy / output).unlink(missing_ok=True)
        if subprocess.run([replaced.get(word, word) for word in words], cwd=build).returncode:
            raise NoVerdict(f"{output} cannot be built")
    if replaced.keys().isdisjoint(programs):
        raise NoVerdict(f"the test's programs are not built from {mutant.file}")
