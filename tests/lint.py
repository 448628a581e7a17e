#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""lint.py BUILD - clang-format on all C, and linters on the files that are new.

The first release is older than the linters, and its files are left as they are: tests/lint.old has
their names. It has no paths, so that a file which moves stays an old one; one that gets another
name is given it there, too. History, which a checkout may lack, is not asked.

BUILD is a directory of meson's in which everything is built: clang-tidy needs its
compile_commands.json. Findings go to standard output, and the exit status is 1 if there are any.
"""
import concurrent.futures
import fnmatch
import json
import os
import pathlib
import re
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[1]
SUFFIXES = {".c": "c", ".h": "c", ".py": "python", ".sh": "shell", ".bash": "shell"}


def language(path: pathlib.Path) -> str | None:
    """By its name or, for a program without a suffix, by its first line."""
    if path.suffix:
        return SUFFIXES.get(path.suffix)
    with open(path, "rb") as f:
        program = re.match(rb"#!.*\b(python|(?:ba|da)?sh)", f.readline())
    return program and ("python" if program[1] == b"python" else "shell")


def sources() -> dict[str, list[pathlib.Path]]:
    """All files by language, but for what git ignores."""
    ignored = [".git", *(line.strip("/") for line in (TOP / ".gitignore").read_text().split())]
    found: dict[str, list[pathlib.Path]] = {"c": [], "python": [], "shell": []}
    for folder, folders, names in os.walk(TOP):
        folders[:] = [f for f in folders if not any(fnmatch.fnmatch(f, i) for i in ignored)]
        for path in (pathlib.Path(folder, name) for name in sorted(names)):
            if path.is_file() and (kind := language(path)):
                found[kind].append(path.relative_to(TOP))
    return found


def old_names() -> set[str]:
    lines = (TOP / "tests/lint.old").read_text().splitlines()
    return {name for line in lines if not line.startswith("#") for name in line.split()}


def passes(*argv: str | pathlib.Path) -> bool:
    done = subprocess.run(argv, cwd=TOP, capture_output=True, text=True)
    if done.returncode:
        print(done.stdout or done.stderr, end="", flush=True)
    return done.returncode == 0


def each_file_once(build: pathlib.Path) -> pathlib.Path:
    """A directory with one compile command a file: clang-tidy would read the file for each."""
    commands = json.loads((build / "compile_commands.json").read_text())
    once = build / "lint"
    once.mkdir(exist_ok=True)
    by_file = {command["file"]: command for command in commands}
    (once / "compile_commands.json").write_text(json.dumps(list(by_file.values())))
    return once


def main() -> int:
    build = each_file_once(pathlib.Path(sys.argv[1]).resolve())
    old = old_names()
    found = sources()
    new = {kind: [p for p in paths if p.name not in old] for kind, paths in found.items()}
    headers = "|".join(re.escape(str(p)) for p in new["c"] if p.suffix == ".h")
    runs: list[list[str | pathlib.Path]] = [["clang-format", "--dry-run", "-Werror", *found["c"]]]
    runs += [["clang-tidy", "--quiet", "-p", build, f"--header-filter=/({headers})$", path]
             for path in new["c"] if path.suffix == ".c"]
    runs += [["shellcheck", *new["shell"]]] if new["shell"] else []
    runs += [["flake8", *new["python"]]] if new["python"] else []
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        clean = all(list(pool.map(lambda argv: passes(*argv), runs)))
    print(f"{sum(map(len, new.values()))} new files of {sum(map(len, found.values()))} are linted")
    return 0 if clean else 1


if __name__ == "__main__":
    sys.exit(main())
