#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# run.sh [short|long|all|quick|lint|unit|sim|e2e] - installs what is missing, builds, tests and counts.
#
# `short`, the default, tests each feature once, in one build. `long` is the rest, and `all` both.
# The other runs are parts of these (CONTRIBUTING.md).
#
# A run is a list of phases, at the end of this file. A phase that fails does not stop the others,
# and no test runs twice in one build: a failure is final. Each phase leaves its exit status, its
# times and its test report in build/results, from which count.py prints the summary. It names every
# failed and every skipped test (most need root and /dev/fuse), and its last line is the count.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=(gcc libc6-dev meson ninja-build pkg-config python3 python3-pytest python3-pytest-xdist fuse3
    libfuse3-dev libuv1-dev libsqlite3-dev libisal-dev libssl-dev libxxhash-dev libcmocka-dev
    libmicrohttpd-dev libjansson-dev iproute2 procps acl attr curl python3-consul openssl sqlite3 git
    rsync busybox-static python3-lmdb lsyncd inotify-tools strace vim nano e2fsprogs)
long_packages=(chromium chromium-driver mmdebstrap clang-format clang-tidy flake8 mypy shellcheck
    bindfs etcd-server etcd-client xfsprogs btrfs-progs
    libaio-dev) # for the releases before 0.3.0
quick_e2e=(tests/e2e/replication/test_cluster.py tests/e2e/files/test_{posix,shells}.py)
results=$PWD/build/results
at_once=$((2 * $(nproc))) # tests: they wait for disks and for each other more than they compute
light_at_once=$((3 * $(nproc)))
apt_get=(apt-get -q -o Acquire::Retries=5 -o DPkg::Lock::Timeout=300)

export ASAN_OPTIONS=abort_on_error=1 UBSAN_OPTIONS=halt_on_error=1 TSAN_OPTIONS=halt_on_error=1

install_packages() {
    local package missing=()
    for package; do
        [[ $(dpkg-query -W -f='${db:Status-Status} ' "$package" 2>/dev/null) == installed* ]] ||
            missing+=("$package")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    if [ "$(id -u)" != 0 ]; then
        echo "run.sh: install these Debian packages first: apt-get install ${missing[*]}" >&2
        exit 1
    fi
    "${apt_get[@]}" update || true # an unrelated source may be down; if ours is, install fails
    DEBIAN_FRONTEND=noninteractive "${apt_get[@]}" install -y --no-install-recommends "${missing[@]}"
}

# ---- Phases ----

# phase NAME COMMAND...: runs it and records the outcome, in count.py's format. The command may
# write $report.json or $report.xml. It runs without `set -e`: its last status is the phase's.
# Runs share phases, so one that has begun already is left out.
phase() {
    local name=$1 report=$results/$1 status=0 TIMEFORMAT=$'%R\t%U\t%S'
    shift
    ! grep -qx "$name" "$results/phases" || return 0
    echo "== $name"
    echo "$name" >>"$results/phases"
    ({ time "$@" 2>&3; } 3>&2 2>"$report.time") || status=$?
    printf '%s\t%s\t%s\n' "$name" "$status" "$(tail -n 1 "$report.time")" >>"$results/phases"
}

# in_background COMMAND...: runs it beside the next phases. Its output is printed at the end.
in_background() {
    "$@" >"$(mktemp "$results/background.XXXXXX")" 2>&1 &
}

# when_idle COMMAND...: in the background, on the processor time that other phases leave. It is for
# work that only computes, which must not delay the tests that have deadlines.
when_idle() {
    in_background at_idle_priority "$@"
}

at_idle_priority() {
    chrt --idle --pid 0 $BASHPID || true # a sandbox may refuse it; the phases must run all the same
    "$@"
}

# end_idling PID: its descendants get normal priority. Beside another busy program they would
# otherwise wait for hours. Parents come first, since children inherit it.
end_idling() {
    local child
    for child in $(pgrep -P "$1"); do
        chrt --all-tasks --other --pid 0 "$child" 2>/dev/null || true # it has ended, or this is not root
        end_idling "$child"
    done
}

# configure SANITIZER: each has a build directory of its own, and all have the tests' hooks.
# Reports need only line numbers, and with less optimization a sanitizer's build takes two thirds of
# the time. A directory that a developer has set up keeps its other options.
configure() {
    local options=(-Doptimization=1 -Ddebug=false -Dc_args=-g1)
    [ "$1" != none ] || options[0]=-Doptimization=2
    if [ ! -f "build/$1/build.ninja" ]; then
        meson setup "build/$1" --werror -Dhooks=true -Db_sanitize="$1" -Db_lundef=false "${options[@]}"
    elif ! grep -qix 'hooks = true' "build/$1/meson-private/cmd_line.txt"; then
        meson setup --reconfigure "build/$1" && meson configure "build/$1" -Dhooks=true
    fi
}

# build SANITIZER [TARGET...]: shows the compiler's messages, but no progress.
build() {
    configure "$1" && NINJA_STATUS='' ninja -C "build/$1" -k 0 "${@:2}" |
        sed -E '/^(Compiling|Linking|Generating) /d'
}

lint() {
    configure none && tests/lint.py build/none
}

# meson_test SANITIZER OPTION...: runs the selected tests of a build that has been made.
meson_test() {
    local log=build/$1/meson-logs/${report##*/} status=0
    rm -f "$log.json"
    meson test -C "build/$1" --no-rebuild --logbase "${log##*/}" --print-errorlogs \
        --timeout-multiplier 4 --num-processes "$at_once" "${@:2}" || status=1
    cp "$log.json" "$report.json" && return $status
}

# compute SANITIZER OPTION...: tests without deadlines. They may get little of the processor, so their
# limit is of that time.
compute() (
    ulimit -t 3600
    meson_test "$@" --timeout-multiplier 0 --num-processes "$(nproc)"
)

# debian13: the store's unit tests with a newer SQLite. A root that cannot be made is a failure.
debian13() {
    local log=build/debian13/meson-logs/testlog.json status=0
    if [ "$(id -u)" != 0 ]; then
        echo "skipped: only root can make a Debian 13 root directory"
        return 77
    fi
    rm -f $log
    tests/debian13.sh || status=1
    cp $log "$report.json" && return $status
}

# get_program PACKAGE PATH: one program of a package that would start a server if it were installed.
# Without it, the test that needs it is skipped.
get_program() {
    local dir=$PWD/build/${2##*/}
    if ! command -v "${2##*/}" >/dev/null && [ ! -x "$dir/$2" ]; then
        mkdir -p "$dir"
        (
            cd "$dir"
            "${apt_get[@]}" download "$1" || { "${apt_get[@]}" update && "${apt_get[@]}" download "$1"; }
            dpkg --fsys-tarfile "$1"_*.deb | tar -x "./$2"
            rm "$1"_*.deb
        ) || true
    fi
    PATH=$PATH:$dir/${2%/*}
}

# e2e DAEMON PLAIN ARGUMENT...: tests on real mounts, whose nodes run the two daemons by turns.
# conftest.py ends a test that hangs. The limit here is for a worker that not even that can end.
# Other plugins that are installed are not loaded: they could reorder or repeat tests.
e2e() {
    # fusermount3 needs it to unmount for a user, and a system that has never booted lacks it.
    [ -e /etc/mtab ] || [ "$(id -u)" != 0 ] || ln -sf ../proc/self/mounts /etc/mtab
    # A test of host names mounts its own over it, and a minimal root lacks it too.
    [ -e /etc/hosts ] || [ "$(id -u)" != 0 ] || (umask 022 && echo '127.0.0.1 localhost' >/etc/hosts)
    get_program prometheus usr/bin/promtool
    get_program nginx usr/sbin/nginx
    PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 RAFTFS=$PWD/$1 RAFTFS_PLAIN=$PWD/$2 \
        timeout --foreground --signal INT --kill-after 60 4200 /usr/bin/python3 -m pytest "${@:3}" \
        -p xdist.plugin --numprocesses "$at_once" --durations 20 --junitxml="$report.xml"
}

# ---- Runs ----

plain=build/none/src/raftfs

short_unit() {
    phase build build none
    phase unit meson_test none --suite unit --no-suite slow
}

short_sim() {
    phase build build none
    phase sim compute none --suite sim
}

long_unit() {
    in_background phase unit-debian13 debian13 # begins with a long download
    phase build-tsan build thread
    phase unit-slow meson_test none --suite slow --no-suite sequential
    phase unit-asan meson_test address,undefined --suite unit --no-suite sequential
    phase unit-tsan meson_test thread --suite unit --no-suite sequential
}

long_sequential() {
    phase store-slow compute none --suite slow-sequential
    phase store-asan compute address,undefined --suite sequential
}

long_sim() {
    phase sim-long compute none --suite sim-long
    phase sim-asan compute address,undefined --suite sim --suite sim-long
}

build_both() {
    phase build build none
    phase build-asan build address,undefined
}

run_lint() {
    phase lint lint
}

run_quick() {
    short_unit
    phase e2e e2e $plain $plain "${quick_e2e[@]}"
}

run_unit() {
    build_both
    short_unit
    long_unit
    long_sequential
}

run_sim() {
    build_both
    short_sim
    long_sim
}

run_e2e() {
    build_both
    phase build-lto build none src/raftfs-lto
    phase build-releases /usr/bin/python3 tests/e2e/support/released.py
    phase e2e-long e2e build/address,undefined/src/raftfs $plain-lto tests/e2e
}

run_short() {
    phase build build none
    when_idle short_sim
    short_unit
    at_once=$light_at_once phase e2e e2e $plain $plain tests/e2e -m 'not long'
}

run_long() {
    build_both
    when_idle run_lint
    when_idle long_sim
    when_idle long_sequential
    long_unit
    run_e2e
}

run_all() {
    phase build build none
    when_idle run_lint
    run_short
    run_long
}

run=${1:-short}
if [ $# -gt 1 ] || [ "$(type -t "run_$run")" != function ]; then
    echo "usage: tests/run.sh [short|long|all|quick|lint|unit|sim|e2e]" >&2
    exit 2
fi
[[ $run = short || $run = quick ]] || packages+=("${long_packages[@]}")
install_packages "${packages[@]}"
rm -rf "$results"
mkdir -p "$results"
touch "$results/phases"
"run_$run"
end_idling $$
wait
find "$results" -name 'background.*' -exec cat {} +
exec /usr/bin/python3 tests/count.py "$results"
