#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""planted_bugs.py BUILD [NAME...] - the phase `lapses` must catch each bug of mutants.txt.

The changed file is compiled as in that test build, and linked before the daemon's own objects.
"""
import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(1, str(HERE.parent / "sim"))

from mutate import Mutant, mutate, read_mutants  # noqa: E402

RUNS = 5


def build_daemon(build: Path, mutant: Mutant, out: Path) -> None:
    source = HERE.parents[1] / "src" / mutant.file
    out.with_suffix(".c").write_text(mutate(source.read_text(), mutant))
    command = next(entry["command"] for entry in json.loads((build / "compile_commands.json").read_text())
                   if (build / entry["file"]).resolve() == source and entry["output"].startswith("src/"))
    compiler = shlex.split(command.partition(" -MD ")[0])
    subprocess.run([*compiler, "-w", "-c", f"{out}.c", "-o", f"{out}.o"], cwd=build, check=True)
    link = shlex.split(subprocess.check_output(["ninja", "-t", "commands", "-s", "src/raftfs"], cwd=build,
                                               text=True))
    at = link.index("-o") + 1
    link[at:at + 1] = str(out), f"{out}.o", "-Wl,--allow-multiple-definition"
    subprocess.run(link, cwd=build, check=True)


def is_caught(build: Path, mutant: Mutant) -> bool:
    with tempfile.TemporaryDirectory() as directory:
        daemon = f"{directory}/raftfs"
        build_daemon(build, mutant, Path(daemon))
        argv = [sys.executable, str(HERE / "run.py"), "--phase", "lapses", "--seed",
                mutant.name.rpartition("-")[2]]
        for _ in range(RUNS):
            output = subprocess.run(argv, env={**os.environ, "RAFTFS": daemon, "RAFTFS_PLAIN": daemon},
                                    stdout=subprocess.PIPE, text=True).stdout
            if reasons := output.partition("FAILED: ")[2].splitlines()[1:2]:
                break
    print(f"{mutant.name}:", reasons[0].strip() if reasons else "NOT CAUGHT", flush=True)
    return bool(reasons)


def main() -> int:
    mutants = {mutant.name: mutant for mutant in read_mutants(HERE / "mutants.txt")}
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(mutants):
        sys.exit(__doc__)
    return int(not all([is_caught(Path(sys.argv[1]), mutants[name]) for name in sys.argv[2:] or mutants]))


if __name__ == "__main__":
    sys.exit(main())
