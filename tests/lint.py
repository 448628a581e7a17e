#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""lint.py [--analyzer] BUILD [FILE...] - runs clang-format on all C, and the linters on new files.

The linters are clang-tidy, shellcheck, flake8 and, for Python tools, mypy. A tool is any Python
file but a test (test_*.py, conftest.py) and the support code of tests/e2e. clang-tidy runs its static
analyzer, which takes four times as long as everything else, only with --analyzer.

The first release is older than the linters, and its files are left as they are. tests/lint.old
lists their paths, because a checkout may lack the history. When such a file moves, change its line
there. A line whose file is gone is ignored.

BUILD is a meson build directory. Nothing in it needs to be built: clang-tidy only reads its
compile_commands.json. With FILEs (or directories), only those are checked; a header is checked
through the new C files that include it. Findings go to standard output, and the exit status is 1 if
there are any.
"""
import argparse
import concurrent.futures
import fnmatch
import json
import os
import re
import subprocess
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[1]
SUFFIXES = {".c": "c", ".h": "c", ".py": "python", ".sh": "shell", ".bash": "shell"}

TIDY_COMMANDS = 64  # enough to keep all processors busy; each start of clang-tidy costs a tenth of a file

Command = list[str | Path]
Check = list[Command]  # they run one after another


def language(path: Path) -> str | None:
    """By its name or, for a program without a suffix, by its first line."""
    if path.suffix:
        return SUFFIXES.get(path.suffix)
    with open(path, "rb") as f:
        program = re.match(rb"#!.*\b(python|(?:ba|da)?sh)", f.readline())
    if not program:
        return None
    return "python" if program[1] == b"python" else "shell"


def sources() -> dict[Path, str]:
    """The language of each source file that git does not ignore, by its path from the top."""
    ignored = [".git", *(line.strip("/") for line in (TOP / ".gitignore").read_text().split())]
    found = {}
    for folder, folders, names in os.walk(TOP):
        folders[:] = [f for f in folders if not any(fnmatch.fnmatch(f, i) for i in ignored)]
        for path in (Path(folder, name) for name in sorted(names)):
            if path.is_file() and (kind := language(path)):
                found[path.relative_to(TOP)] = kind
    return found


def old_paths() -> set[Path]:
    lines = (TOP / "tests/lint.old").read_text().splitlines()
    return {Path(line) for line in lines if line and not line.startswith("#")}


def is_tool(path: Path) -> bool:
    return not (path.match("test_*.py") or path.name == "conftest.py"
                or path.is_relative_to("tests/e2e"))


def includes_any(path: Path, headers: list[Path]) -> bool:
    included = re.findall(r'^#include "(.*)"', (TOP / path).read_text(), re.MULTILINE)
    return any(header.match(name) for name in included for header in headers)


def each_file_once(build: Path) -> Path:
    """
    A directory with one compile command a file: clang-tidy would read the file for each.
    It cannot read GCC's precompiled header, which would also hide a missing include.
    """
    commands = json.loads((build / "compile_commands.json").read_text())
    once = build / "lint"
    once.mkdir(exist_ok=True)
    for command in commands:
        command["command"] = re.sub(r" -include(-pch)? \S*precompiled\.h\S*", "", command["command"])
    by_file = {command["file"]: command for command in commands}
    (once / "compile_commands.json").write_text(json.dumps(list(by_file.values())))
    return once


def clang_tidy(build: Path, new: list[Path], chosen: list[Path], analyzer: bool) -> list[Command]:
    """The files are dealt out by size, so that all processors finish together."""
    database = each_file_once(build)
    reported = "|".join(re.escape(str(p)) for p in new if p.suffix == ".h")
    headers = [p for p in chosen if p.suffix == ".h"]
    files = [p for p in new if p.suffix == ".c" and (p in chosen or includes_any(p, headers))]
    files.sort(key=lambda p: (TOP / p).stat().st_size, reverse=True)
    # Without the analyzer, the build's -Werror makes errors of the warnings that .clang-tidy turns off.
    checks = [] if analyzer else ["--checks=-clang-analyzer-*", "--extra-arg=-Wno-error"]
    return [["clang-tidy-22", "--quiet", *checks, "-p", database, f"--header-filter=/({reported})$",
             *files[first::TIDY_COMMANDS]] for first in range(min(len(files), TIDY_COMMANDS))]


def mypy(build: Path, tools: list[Path]) -> Check:
    """
    One command a directory: tools import their neighbours, and module names repeat. Installed
    packages are ignored, or one could be taken for a module of the tests, such as watchdog.
    The commands share a cache, since most of the work is for the standard library.
    """
    return [["mypy", "--disallow-untyped-defs", "--follow-imports=silent", "--scripts-are-modules",
             "--ignore-missing-imports", "--no-site-packages", "--cache-dir", build / "lint/mypy",
             *(p for p in tools if p.parent == folder)]
            for folder in sorted({p.parent for p in tools})]


def checks_for(build: Path, found: dict[Path, str], chosen: list[Path], analyzer: bool) -> list[Check]:
    old = old_paths()

    def new(kind: str) -> list[Path]:
        return [p for p in chosen if found[p] == kind and p not in old]

    over_all: list[tuple[Command, list[Path]]] = [
        (["clang-format", "--dry-run", "-Werror"], [p for p in chosen if found[p] == "c"]),
        (["shellcheck"], new("shell")),
        (["flake8"], new("python")),
    ]
    single = [*([*program, *files] for program, files in over_all if files),
              *clang_tidy(build, [p for p in found if p not in old], new("c"), analyzer)]
    return [mypy(build, [p for p in new("python") if is_tool(p)]), *([command] for command in single)]


def passes(argv: Command) -> bool:
    try:
        done = subprocess.run(argv, cwd=TOP, capture_output=True, text=True, errors="replace")
    except FileNotFoundError:
        print(f"lint.py: {argv[0]} is not installed: apt-get install {argv[0]}", flush=True)
        return False
    if done.returncode:
        print(done.stdout or done.stderr or f"{argv[0]} exited {done.returncode}", flush=True)
    return done.returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(description="Checks formatting and runs the linters.")
    parser.add_argument("build", type=Path, help="a meson build directory, such as build/none")
    parser.add_argument("files", type=Path, nargs="*", default=[TOP],
                        help="files or directories to check (default: all)")
    parser.add_argument("--analyzer", action="store_true", help="also run clang's static analyzer")
    args = parser.parse_args()
    if not (args.build / "compile_commands.json").exists():
        parser.error(f"{args.build} is not a build directory: run meson setup build/none, "
                     "and give that as the first argument")
    if absent := [str(path) for path in args.files if not path.exists()]:
        parser.error(f"no such file: {', '.join(absent)}")
    found = sources()
    wanted = [path.resolve() for path in args.files]
    chosen = [p for p in found if any((TOP / p).is_relative_to(w) for w in wanted)]
    checks = checks_for(args.build.resolve(), found, chosen, args.analyzer)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        by_check = pool.map(lambda check: [passes(command) for command in check], checks)
        results = [result for each in by_check for result in each]
    failed = results.count(False)
    print(f"lint.py: {len(chosen)} source files, {len(set(chosen) - old_paths())} of them new: "
          f"{failed} of {len(results)} checks failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
