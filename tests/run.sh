#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# run.sh [unit|sim|e2e] - installs what is missing, builds, runs every test (or one kind) and counts.
#
# Linters read what is newer than the first release (lint.py). Unit tests run three times: as built
# for use, under ASan+UBSan, and under TSan; the store's run on Debian 13 too. The simulator runs its
# ten thousand seeds and its mutants in the optimized build. The end-to-end tests run real nodes on
# real mounts, in each test some as built for use and some under ASan+UBSan. What needs root or
# /dev/fuse is skipped without them, which is said with the reason. The last line is the count.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=(gcc meson ninja-build pkg-config python3 python3-pytest python3-pytest-xdist fuse3 iproute2
    libfuse3-dev libuv1-dev libsqlite3-dev libaio-dev libisal-dev libssl-dev libxxhash-dev
    libcmocka-dev sqlite3 mmdebstrap clang-format clang-tidy flake8 shellcheck git rsync attr
    e2fsprogs xfsprogs btrfs-progs)
missing=()
for package in "${packages[@]}"; do
    dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null | grep -qx installed ||
        missing+=("$package")
done
if [ ${#missing[@]} -gt 0 ]; then
    if [ "$(id -u)" != 0 ]; then
        echo "run.sh: install these Debian packages first: apt-get install ${missing[*]}" >&2
        exit 1
    fi
    export DEBIAN_FRONTEND=noninteractive
    apt-get update -q
    apt-get install -y -q --no-install-recommends "${missing[@]}"
fi

kind=${1:-all}
passed=0 failed=0 skipped=0
at_once=$((2 * $(nproc))) # tests: they wait for disks and for each other more than they compute

# count BUILD: adds up what meson's log of the last run says.
count() {
    local ok bad
    read -r ok bad < <(python3 - "$1/meson-logs/testlog.json" <<'PY'
import json, sys
results = [json.loads(line)['result'] for line in open(sys.argv[1])]
ok = sum(result == 'OK' for result in results)
print(ok, len(results) - ok)
PY
    )
    passed=$((passed + ok)) failed=$((failed + bad))
}

export ASAN_OPTIONS=abort_on_error=1 UBSAN_OPTIONS=halt_on_error=1 TSAN_OPTIONS=halt_on_error=1

# build_with SANITIZER: builds everything in a directory of its own.
build_with() {
    [ -f "build/$1/build.ninja" ] ||
        meson setup "build/$1" --werror -Db_sanitize="$1" -Db_lundef=false -Dbuildtype=debugoptimized
    ninja -C "build/$1"
}

# run SUITE SANITIZER: one suite of meson's.
run() {
    echo "== $1 tests, sanitizer: $2"
    build_with "$2"
    rm -f "build/$2/meson-logs/testlog.json"
    meson test -C "build/$2" --no-rebuild --print-errorlogs --timeout-multiplier 4 \
        --num-processes "$at_once" --suite "$1" || true
    count "build/$2"
}

# run_debian13: the store's unit tests with a newer SQLite. A root that cannot be made is a failure.
run_debian13() {
    echo "== the store's unit tests on Debian 13"
    if [ "$(id -u)" != 0 ]; then
        echo "left out: only root can make a Debian 13 root directory"
        skipped=$((skipped + 1))
        return
    fi
    rm -f build/debian13/meson-logs/testlog.json
    tests/debian13.sh || true
    if [ -f build/debian13/meson-logs/testlog.json ]; then
        count build/debian13
    else
        failed=$((failed + 1))
    fi
}

# get_promtool: it checks metrics and alerts. Its package would start a server, so nothing else is
# taken out of that.
get_promtool() {
    local dir=$PWD/build/promtool
    if ! command -v promtool >/dev/null && [ ! -x "$dir/usr/bin/promtool" ]; then
        mkdir -p "$dir"
        (
            cd "$dir"
            apt-get download -q prometheus || { apt-get update -q && apt-get download -q prometheus; }
            dpkg --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin/promtool
            rm prometheus_*.deb
        ) || true # the tests that need it say so
    fi
    PATH=$PATH:$dir/usr/bin
}

# run_e2e: the tests on real mounts, with pytest. Those that fail run once more, one at a time, when
# the machine has calmed down: they fail for good, or are named as unstable, to be looked into.
run_e2e() {
    local report=build/e2e ok bad left_out
    echo "== end-to-end tests"
    build_with none
    build_with address,undefined
    rm -f "$report".xml "$report"-again.xml
    export RAFTFS=$PWD/build/address,undefined/src/raftfs RAFTFS_PLAIN=$PWD/build/none/src/raftfs
    local pytest=(/usr/bin/python3 -m pytest tests/e2e -o "cache_dir=$PWD/build/pytest" --durations 20)
    "${pytest[@]}" --numprocesses "$at_once" --junitxml="$report.xml" ||
        "${pytest[@]}" --last-failed --last-failed-no-failures none --junitxml="$report-again.xml" || true
    read -r ok bad left_out < <(python3 - "$report" <<'PY'
import os, sys, xml.etree.ElementTree as tree
def outcomes(path):
    kinds = {}
    for case in tree.parse(path).iter('testcase'):
        bad = case.find('failure') is not None or case.find('error') is not None
        left_out = case.find('skipped') is not None
        name = f"{case.get('classname')}.{case.get('name')}"
        kinds[name] = 'bad' if bad else 'left out' if left_out else 'ok'
    return kinds
first = outcomes(sys.argv[1] + '.xml')
again = outcomes(sys.argv[1] + '-again.xml') if os.path.exists(sys.argv[1] + '-again.xml') else {}
for name, kind in again.items():
    if first.get(name) == 'bad' and kind == 'ok':
        print(f'unstable: {name} failed, and passed when it ran again', file=sys.stderr)
        first[name] = 'ok'
print(*(list(first.values()).count(kind) for kind in ('ok', 'bad', 'left out')))
PY
    )
    passed=$((passed + ok)) failed=$((failed + bad)) skipped=$((skipped + left_out))
}

check_sources() {
    echo "== formatting and linters"
    build_with none
    if tests/lint.py build/none; then
        passed=$((passed + 1))
    else
        echo "run.sh: mend what is named above; clang-format -i does so with formatting" >&2
        failed=$((failed + 1))
    fi
}

if [ "$kind" = all ] || [ "$kind" = unit ]; then
    check_sources
    run unit none
    run unit address,undefined
    run unit thread
    run_debian13
fi
if [ "$kind" = all ] || [ "$kind" = sim ]; then
    run sim none
    run sim address,undefined
fi
if [ "$kind" = all ] || [ "$kind" = e2e ]; then
    get_promtool
    run_e2e
fi

[ "$skipped" = 0 ] || echo "$skipped tests were left out; the reasons stand above"
echo "$passed passed, $failed failed"
[ "$failed" = 0 ] && [ "$passed" -gt 0 ]
