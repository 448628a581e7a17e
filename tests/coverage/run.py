#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""run.py COMMAND - measures which functions and lines of src/ the tests run.

    build               makes build/coverage
    unit                runs the unit tests, fuzzers and scripts
    e2e I/N [ARGUMENT]  runs the Ith of N slices of CI's end-to-end test files; pytest gets the arguments
    report N            adds up `unit` and the N slices in build/results/coverage
    simulator [SEEDS]   builds and runs the mount's simulator; prints its share of each folder of src/fuse

A part fails if one of its tests fails. It replaces only its own result, so parts can run side by side.
The report demands no percentage. counters.c says how a killed daemon is counted.
"""
import argparse
import collections
import contextlib
import json
import os
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[1]
BUILD = TOP / "build/coverage"
PARTS = BUILD / "parts"
RESULTS = TOP / "build/results/coverage"
SIMULATOR = "tests/mount_sim/mount_sim"
SEEDS = 10000
WORKERS = 2 * (os.cpu_count() or 1)
# One forbids the core to import libgcov, and the other links without it. Neither runs this build.
NOT_WITH_GCOV = {"core-is-pure", "script-mutants"}
# It takes values byte by byte. With counters, a reply of 32 MiB could miss raftfs-http's deadline.
UNCOUNTED = "src/base/escape.c"
ARCS = 0x01a10000  # the tag of a function's counters in a .gcda file


def run(*argv: str | Path) -> str:
    done = subprocess.run(argv, cwd=TOP, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(f"{done.stdout}run.py: {argv[0]} failed")
    return done.stdout


# ---- The build ----

def build(*targets: str) -> int:
    """Without optimization, since gcov does not count the calls of a function that is inlined."""
    source, script = HERE / "counters.c", HERE / "counters.ld"
    # Ninja does not know these files, but links again when the object's name changes.
    runtime = BUILD / f"counters-{zlib.crc32(source.read_bytes() + script.read_bytes()):x}.o"
    BUILD.mkdir(parents=True, exist_ok=True)
    compiler = os.environ.get("CC", "cc")
    if "clang" in compiler:
        sys.exit("run.py: the counters need GCC 16, and do not work with clang")
    run(*compiler.split(), "-D_GNU_SOURCE", "-fPIC", "-c", source, "-o", runtime)
    link_args = [str(runtime), "-lgcov", f"-T{script}",
                 "-Wl,--build-id=sha1,--wrap=__gcov_init,--wrap=posix_spawn"]
    run("meson", "configure" if (BUILD / "build.ninja").exists() else "setup", BUILD,
        "-Dtests=enabled", "-Dhooks=true", "-Db_coverage=true", "-Doptimization=0", "-Ddebug=false",
        f"-Dc_args=-fdata-sections -fprofile-update=atomic -fprofile-exclude-files={UNCOUNTED}",
        f"-Dc_link_args={link_args}")
    run("ninja", "-C", BUILD, *targets)
    return 0


# ---- From the counters of a part to its result ----

def programs() -> dict[str, Path]:
    """By build ID."""
    targets = json.loads((BUILD / "meson-info/intro-targets.json").read_text())
    paths = [Path(target["filename"][0]) for target in targets if target["type"] == "executable"]
    return {re.findall(r"Build ID: (\w+)", run("readelf", "--notes", path))[0]: path
            for path in paths if path.exists()}


def dump(program: Path, counters: Path, directory: Path) -> None:
    """Adds them to the .gcda files in a directory that is laid out like the build's."""
    subprocess.run([program], check=True, env={
        "RAFTFS_COVERAGE_DUMP": str(counters), "GCOV_PREFIX": str(directory),
        "GCOV_PREFIX_STRIP": str(len(BUILD.parts) - 1)})


def has_run(gcda: Path) -> bool:
    """After a header, its records have a tag and a length. That of counters is negative if all are 0."""
    data, offset = gcda.read_bytes(), 16
    while offset + 8 <= len(data):
        tag, length = struct.unpack_from("Ii", data, offset)
        if tag == ARCS and length > 0:
            return True
        offset += 8 + max(length, 0)
    return False


def sources() -> dict[Path, str]:
    """Those in src/, by the path of an object's .gcda file in the build."""
    commands = json.loads((BUILD / "compile_commands.json").read_text())
    # gcovr fails on a function with two definitions, and each hook has one for builds without hooks.
    paths = {Path(c["output"]).with_suffix(".gcda"): (BUILD / c["file"]).resolve()
             for c in commands if "-URAFTFS_HOOKS" not in c["command"]}
    return {gcda: str(path.relative_to(TOP))
            for gcda, path in paths.items() if path.is_relative_to(TOP / "src") and path != TOP / UNCOUNTED}


def evaluate(recorded: Path, part: str) -> None:
    """Writes the part's result: gcovr's JSON, and the tests that reach each source file."""
    known, source_of = programs(), sources()
    reach = collections.defaultdict(set)
    # Beside the build, so that the relative paths in the .gcno files hold.
    with tempfile.TemporaryDirectory(dir=BUILD.parent, prefix="coverage-") as total:
        for counters in recorded.iterdir():
            build_id, _, test = counters.name.partition(".")
            if program := known.get(build_id):  # else it is a preloaded library
                dump(program, counters, Path(total))
                with tempfile.TemporaryDirectory() as own:
                    dump(program, counters, Path(own))
                    for gcda in Path(own).rglob("*.gcda"):
                        if (source := source_of.get(gcda.relative_to(own))) and has_run(gcda):
                            reach[source].add(test or program.name)
        for gcda in Path(total).rglob("*.gcda"):
            if gcda.relative_to(total) not in source_of:
                gcda.unlink()
        for gcno in (gcda.with_suffix(".gcno") for gcda in source_of):
            if (BUILD / gcno).exists():
                (total / gcno).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(BUILD / gcno, total / gcno)
        PARTS.mkdir(exist_ok=True)
        run("gcovr", "--root", TOP, "--filter", "src/", "--object-directory", total, total,
            "--gcov-ignore-parse-errors",  # a kill between two counters can leave a count negative
            "--json", PARTS / f"{part}.json")
    (PARTS / f"{part}.reach").write_text(json.dumps(reach, default=list))


@contextlib.contextmanager
def measured(part: str) -> Iterator[dict[str, str]]:
    """The environment in which programs count for that part."""
    for old in PARTS.glob(f"{part}.*"):
        old.unlink()
    # Some tests mount over /tmp.
    with tempfile.TemporaryDirectory(dir="/var/tmp", prefix="raftfs-coverage-") as recorded:
        os.chmod(recorded, 0o777)  # tests run programs as other users
        yield {**os.environ, "RAFTFS_COVERAGE": recorded}
        evaluate(Path(recorded), part)


# ---- The parts ----

def unit() -> int:
    tests = json.loads((BUILD / "meson-info/intro-tests.json").read_text())
    names = {test["name"] for test in tests if "raftfs:unit" in test["suite"]} - NOT_WITH_GCOV
    with measured("unit") as environment:
        return subprocess.call(["meson", "test", "-C", BUILD, "--no-rebuild", "--print-errorlogs",
                                "--timeout-multiplier", "10", *sorted(names)], env=environment)


def e2e(index: int, count: int, arguments: list[str]) -> int:
    files = sorted(TOP.glob("tests/e2e/*/test_*.py"))[index - 1::count]
    daemon = str(BUILD / "src/raftfs")
    with measured(f"e2e-{index}-of-{count}") as environment:
        environment.update(RAFTFS=daemon, RAFTFS_PLAIN=daemon, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
        return subprocess.call([sys.executable, "-m", "pytest", "-p", "xdist.plugin", f"-n{WORKERS}",
                                "-m", "not release", *files, *arguments], env=environment)


def simulator(seeds: int) -> int:
    build(SIMULATOR)
    with measured("simulator") as environment:
        statuses = [subprocess.call([BUILD / SIMULATOR, "--brief", f"--jobs={os.cpu_count() or 1}", *runs],
                                    cwd=TOP, env=environment)
                    for runs in (["tests/mount_sim/scripts"], [f"--failures={seeds}", "1", str(seeds)])]
    print_shares(json.loads((PARTS / "simulator.json").read_text())["files"])
    return max(statuses)


# ---- The report ----

def print_shares(files: list[dict[str, Any]]) -> None:
    """Of the folders of src/fuse."""
    counts: dict[str, list[int]] = collections.defaultdict(list)
    missed = []
    for file in sorted(files, key=lambda file: os.path.dirname(file["file"])):
        if file["file"].startswith("src/fuse/"):
            lines = [line for line in file["lines"] if not line["gcovr/noncode"]]
            counts[str(Path(file["file"]).parent)] += [line["count"] for line in lines]
            if numbers := [str(line["line_number"]) for line in lines if not line["count"]]:
                missed.append(f"{file['file']}: {' '.join(numbers)}\n")
    counts["src/fuse/**"] = [count for own in counts.values() for count in own]
    for folder, own in counts.items():
        reached = len(own) - own.count(0)
        print(f"{folder:20} {reached:6} of {len(own):6} lines {reached / len(own):5.0%}")
    (BUILD / "simulator-misses.txt").write_text("".join(missed))
    print(f"{BUILD.relative_to(TOP)}/simulator-misses.txt has the others.")


def write_reach(parts: list[str]) -> None:
    reach: dict[str, list[str]] = {source: [] for source in sorted(sources().values())}
    for part in parts:
        for source, tests in json.loads((PARTS / f"{part}.reach").read_text()).items():
            reach.setdefault(source, []).extend(tests)
    (RESULTS / "reach.txt").write_text("".join(f"{source}: {' '.join(sorted(tests)) or 'none'}\n"
                                               for source, tests in reach.items()))


def report(count: int) -> int:
    parts = ["unit", *(f"e2e-{index + 1}-of-{count}" for index in range(count))]
    shutil.rmtree(RESULTS, ignore_errors=True)
    if missing := [part for part in parts if not (PARTS / f"{part}.reach").exists()]:
        sys.exit(f"run.py: these parts have not run: {' '.join(missing)}")
    (RESULTS / "html").mkdir(parents=True)
    run("gcovr", "--root", TOP, *(f"--add-tracefile={PARTS / part}.json" for part in parts),
        "--json", RESULTS / "coverage.json", "--html-details", RESULTS / "html/index.html")
    write_reach(parts)
    files = json.loads((RESULTS / "coverage.json").read_text())["files"]
    functions = sorted((file["file"], function["lineno"], function["name"], function["execution_count"])
                       for file in files for function in file["functions"])
    never = [f"{file}:{line}: {name}\n" for file, line, name, calls in functions if not calls]
    (RESULTS / "never-run.txt").write_text("".join(never))
    lines = [line["count"] for file in files for line in file["lines"] if not line["gcovr/noncode"]]
    print(f"{len(never)} of {len(functions)} functions and {lines.count(0)} of {len(lines)} lines never ran.")
    print(f"See never-run.txt, reach.txt and html/index.html in {RESULTS.relative_to(TOP)}.")
    return 0


def parse_slice(text: str) -> tuple[int, int]:
    index, count = map(int, text.split("/"))
    if not 1 <= index <= count:
        raise ValueError(text)
    return index, count


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    commands = parser.add_subparsers(dest="command", required=True, prog="run.py")
    commands.add_parser("build")
    commands.add_parser("unit")
    sliced = commands.add_parser("e2e")
    sliced.add_argument("slice", type=parse_slice, metavar="I/N")
    sliced.add_argument("arguments", nargs=argparse.REMAINDER, help="for pytest, such as --junitxml PATH")
    commands.add_parser("report").add_argument("count", type=int, metavar="N")
    simulated = commands.add_parser("simulator")
    simulated.add_argument("seeds", type=int, nargs="?", default=SEEDS, metavar="SEEDS")
    args = parser.parse_args()
    if args.command == "simulator":
        return simulator(args.seeds)
    if args.command == "build":
        return build()
    if args.command == "report":
        return report(args.count)
    if not (BUILD / "src/raftfs").exists():
        sys.exit("run.py: run `tests/coverage/run.py build` first")
    return unit() if args.command == "unit" else e2e(args.slice[0], args.slice[1], args.arguments)


if __name__ == "__main__":
    sys.exit(main())
