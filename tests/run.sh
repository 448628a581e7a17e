#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# run.sh [short|long|all|quick|lint|unit|sim|e2e|shipped|kernel|release [PART...]] - installs what is
# missing, builds, tests and counts.
#
# `short`, the default, tests each feature once, in one build. `long` adds every other kind of test,
# and `all`, which CI runs, is both. `release` has what takes too long for CI. The other runs are
# parts of the first two (CONTRIBUTING.md).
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
    rsync busybox-static python3-lmdb lsyncd inotify-tools strace vim nano e2fsprogs groff-base
    libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler python3-grpcio)
long_packages=(chromium chromium-driver mmdebstrap clang-format clang-tidy flake8 mypy shellcheck
    dnsmasq-base nftables bindfs etcd-server etcd-client xfsprogs btrfs-progs qemu-system-x86 cpio kmod xz-utils
    python3-yaml
    libaio-dev) # for the releases before 0.3.0
quick_e2e=(tests/e2e/replication/test_cluster.py tests/e2e/files/test_{posix,shells}.py)
results=$PWD/build/results
at_once=$((2 * $(nproc))) # tests: they wait for disks and for each other more than they compute
light_at_once=$((5 * $(nproc)))
apt_get=(apt-get -q -o Acquire::Retries=5 -o DPkg::Lock::Timeout=300)

export QEMU_LIMIT_S=3600 # for a guest that hangs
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

finish_background() {
    end_idling $$
    wait
}

# configure SANITIZER: each has a build directory of its own, and all have the tests' hooks.
# Reports need only line numbers, and with less optimization a build takes two thirds of the
# time. A directory that a developer has set up keeps its other options.
configure() {
    local options=(-Doptimization=1 -Ddebug=false -Dc_args=-g1)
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
    configure none && tests/lint.py build/none "$@"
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

# as_root COMMAND...: other users skip the phase.
as_root() {
    [ "$(id -u)" = 0 ] || { echo "skipped: needs root" && return 77; }
    "$@"
}

# debian13: the store's unit tests with a newer SQLite. A root that cannot be made is a failure.
debian13() {
    local log=build/debian13/meson-logs/testlog.json status=0
    rm -f $log
    tests/debian13.sh || status=1
    cp $log "$report.json" && return $status
}

# conda DIRECTORY PACKAGE...: installs them there, from conda-forge.
conda() {
    hash micromamba || { echo "run.sh: install micromamba; it fetches ${*:2}" && return 1; }
    rm -rf "$1"
    (umask 022 && micromamba create -q -y -p "$1" --override-channels -c conda-forge "${@:2}")
}

# newest_sqlite: the plans of the store's statements, which change between SQLite's releases.
# meson's --wrapper would change the name of the log.
newest_sqlite() {
    local lib=$PWD/build/conda/sqlite/lib
    conda "${lib%/lib}" libsqlite && ls "$lib"/libsqlite3.so.0 &&
        LD_LIBRARY_PATH=$lib meson_test none store-plans store-scrub
}

# chart: the Helm chart as it is rendered.
chart() {
    conda "$PWD/build/conda/helm" kubernetes-helm &&
        PATH=$PWD/build/conda/helm/bin:$PATH PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 \
            /usr/bin/python3 -m pytest tests/kubernetes/test_chart.py --junitxml="$report.xml"
}

# on_kubernetes FILE: those tests of the chart. Each needs the ones before it.
on_kubernetes() {
    PATH=$PWD/build/conda/kubernetes/bin:$PATH PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 RAFTFS=$PWD/$plain \
        tests/kubernetes/isolate.sh /usr/bin/python3 -m pytest "$1" --verbose --exitfirst --junitxml="$report.xml"
}

# tarball: the newest that packaging/tarball.sh has built.
tarball() {
    find build/tarball -maxdepth 1 -name '*.tar.gz' | sort -V | tail -n 1
}

# build_with_clang: the commands of docs/reference/building.md. A warning is an error.
# clang's warnings do not depend on optimization.
build_with_clang() {
    rm -rf build/clang
    CC=clang meson setup build/clang --werror -Dtests=disabled -Doptimization=0 -Ddebug=false &&
        meson install -C build/clang --quiet --destdir root &&
        build/clang/root/usr/local/bin/raftfs --version
}

# on_kernel KERNEL MARKERS FILE...: those end-to-end tests, under QEMU. Each result is printed at once,
# since a guest that is stopped leaves no report.
on_kernel() {
    local log=build/kernels/results/${report##*/}.xml status=0
    rm -f "$log"
    "${apt_get[@]}" update || true # the archive drops old kernels
    tests/kernels.sh "$1" -- env PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 /usr/bin/python3 \
        -m pytest --verbose --tb=short -p xdist.plugin --numprocesses 2 --durations 20 \
        --junitxml="/results/${log##*/}" -m "$2" "${@:3}" || status=1
    cp "$log" "$report.xml" && return $status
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

# compile_tests: into Python's cache, once. Otherwise each worker does it. Errors show when the tests run.
compile_tests() {
    PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 PYTHONDONTWRITEBYTECODE='' /usr/bin/python3 -m pytest tests/e2e \
        --collect-only >/dev/null || true
}

# ---- Runs ----

plain=build/none/src/raftfs
shipped=build/package/bookworm/src/raftfs # it has no hooks, and is built with Debian's flags

short_unit() {
    phase build build none
    phase unit meson_test none --suite unit --no-suite slow --no-suite repeat
}

short_sim() {
    phase build build none
    phase sim compute none --suite sim
}

long_unit() {
    build_tsan
    phase unit-slow meson_test none --suite slow --no-suite slow-asan --no-suite slow-tsan
    phase unit-asan meson_test address,undefined --suite unit --no-suite sequential --no-suite slow-tsan
    phase unit-tsan meson_test thread --suite unit --no-suite slow-asan
}

long_sequential() {
    phase store-asan compute address,undefined --suite sequential
}

long_sim() {
    phase sim-long compute none --suite sim-long
    phase sim-asan compute address,undefined --suite sim
}

build_both() {
    phase build build none
    phase build-asan build address,undefined
}

# Only the unit tests: no daemon runs under ThreadSanitizer.
build_tsan() {
    phase build-tsan build thread meson-test-prereq
}

build_daemons() {
    phase build-lto build none src/raftfs-lto
    phase build-releases /usr/bin/python3 tests/e2e/support/released.py
}

# sanitized_e2e PHASE MARKERS [ARGUMENT...]
sanitized_e2e() {
    build_both
    build_daemons
    phase "$1" e2e build/address,undefined/src/raftfs $plain-lto tests/e2e -m "${@:2}"
}

run_lint() {
    phase lint lint
    phase chart chart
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
    at_once=$((3 * $(nproc))) sanitized_e2e e2e-long 'long and not release'
}

# The short run has tried every document's examples. Here, those that a new user tries are enough.
run_shipped() {
    phase packages as_root tests/package.sh --readme
    phase glibc as_root packaging/check-glibc.sh $shipped ${shipped%/*}/{ctl/raftfsctl,http/raftfs-http,csi/raftfs-csi}
    phase e2e-shipped e2e $shipped $shipped tests/e2e/docs/test_{docs,manual}.py \
        -k 'test_manual or README.md or setup.md or upgrading.md or http.md'
}

run_kernel() {
    local files # collecting all tests would take minutes there
    mapfile -t files < <(grep -rl --include 'test_*.py' old_kernel tests/e2e)
    phase build build none
    phase e2e-linux-6.1 as_root on_kernel 6.1 old_kernel "${files[@]}"
}

run_short() {
    phase build build none
    in_background compile_tests
    when_idle short_sim
    short_unit
    at_once=$light_at_once phase e2e e2e $plain $plain tests/e2e -m 'not long'
}

# While tests wait, the next ones are built. What nothing needs comes last, since the packages
# leave a processor idle.
run_long() {
    build_both
    when_idle build_daemons
    long_unit
    finish_background
    run_e2e
    when_idle run_lint
    when_idle long_sim
    when_idle long_sequential
    run_shipped
    finish_background
    run_kernel
}

run_all() {
    phase build build none
    when_idle build_both
    run_short
    finish_background
    run_long
}

# ---- The parts of the run before a release. None takes over an hour on 2 cores. ----

release_parts=(analyzer unit sim e2e repeats loads model lapses sequences sweep matrix soak kills services
    sqlite packages tarball download arm64-{store,files,cluster} containers kubernetes{,-cloud,-upgrade} clang consul
    kernel-{oldest,6.1,6.12}-{files,security})

# seeded COMMAND...: with this run's seed.
seeded() {
    echo "$* --seed $seed"
    "$@" --seed "$seed"
}

# sanitized COMMAND...: its nodes run the two daemons of the long run.
sanitized() {
    RAFTFS=$PWD/build/address,undefined/src/raftfs RAFTFS_PLAIN=$PWD/$plain-lto "$@"
}

release_analyzer() {
    phase analyzer lint --analyzer
}

release_unit() {
    build_both
    build_tsan
    phase slow-plain meson_test none --suite slow-asan --suite slow-tsan
    phase slow-asan meson_test address,undefined --suite slow-tsan
    phase slow-tsan meson_test thread --suite slow-asan
    phase fuzz-asan compute address,undefined --suite fuzz-release
}

release_sim() {
    build_both
    phase sim-long-asan compute address,undefined --suite sim-long
    phase sim-release compute none --suite sim-release
    phase sim-fresh build/none/tests/sim/raft-sim --seeds "$seed-$((seed + 9999))"
    phase sim-fresh-leases build/none/tests/sim/raft-sim --leases "$seed-$((seed + 1999))"
}

release_e2e() {
    sanitized_e2e e2e-release 'not long'
}

release_repeats() {
    sanitized_e2e e2e-repeats release -k 'not test_bulk_work.py and not test_load_counts.py'
}

# These have real deadlines, or count who gets the processor. Other tests beside them would starve them.
release_loads() {
    at_once=1 sanitized_e2e e2e-load-counts release -k test_load_counts.py
    at_once=$(nproc) sanitized_e2e e2e-bulk-work release -k test_bulk_work.py
}

release_model() {
    build_both
    build_daemons
    phase model sanitized seeded tests/model/run.py --seconds 1200
    phase model-local sanitized seeded tests/model/run.py --seconds 600 --local
    phase model-clients sanitized seeded tests/model/on_clients.py --seconds 600
    phase model-bugs tests/model/planted_bugs.py build/none
}

release_lapses() {
    phase build build none
    phase lapses seeded tests/model/run.py --phase lapses --count 500
}

release_sequences() {
    phase build build none
    phase sequences seeded tests/sequences/run.py --seconds 2700
}

release_sweep() {
    phase build build none
    phase sweep-members seeded tests/faults/sweep.py --only members --sample 400
    phase sweep-clients seeded tests/faults/sweep.py --only clients --sample 150
}

release_matrix() {
    phase build build none
    phase matrix tests/faults/matrix.py
}

release_soak() {
    phase build build none
    phase soak seeded tests/faults/soak.py --seconds 3000
}

release_kills() {
    phase build build none
    phase kills seeded tests/faults/kills.py --kills 50
    phase kills-linux-6.1 seeded tests/kernels.sh 6.1 -- tests/faults/kills.py --kills 10 leader client+local
}

# None of these packages has a system service.
release_services() {
    install_packages mariadb-{server,client}-core python3-pymysql php-cli
    get_program prometheus usr/bin/prometheus
    phase build build none
    phase services tests/faults/services.py --rounds 10
    phase services-upgrade tests/faults/services.py --rounds 3 --upgrade --on several
    phase services-client tests/faults/services.py --rounds 1 --on client
    phase services-unprivileged tests/faults/services.py --rounds 2 --unprivileged
}

release_sqlite() {
    phase build build none
    phase sqlite-debian13 debian13
    phase sqlite-newest newest_sqlite
}

release_packages() {
    install_packages systemd-container
    phase package-bookworm tests/package.sh bookworm
    phase e2e-packaged e2e $shipped $shipped tests/e2e/docs/test_{docs,manual}.py
    phase package-trixie tests/package.sh trixie
}

release_tarball() {
    phase tarball packaging/tarball.sh
    phase tarball-sysroot conda "$PWD/build/conda/sysroot" sysroot_linux-64=2.34
    phase tarball-glibc tests/tarball/old_glibc.sh "$(tarball)" build/conda/sysroot
}

# The command of a release, from the commit HEAD.
download() {
    rm -rf build/download
    PATH=$PWD/build/conda/download/bin:$PATH packaging/release.sh build/download registry.example.org/raftfs
}

build_download() {
    phase download-programs conda "$PWD/build/conda/download" kubernetes-helm actionlint
    phase download download
}

release_download() {
    build_download
    phase download-files tests/tarball/download.sh build/download
    phase workflow build/conda/download/bin/actionlint
}

# arm64_store: its unit tests, without the slow ones and the second runs named *-unsaved. Emulated, they
# take about thirty times as long.
arm64_store() {
    local programs
    programs=$(meson test -C build/arm64 --no-rebuild --list --no-suite slow |
        sed -n 's,.* store-,build/arm64/tests/unit/store/test-store-,p' | xargs ls 2>/dev/null)
    [ -n "$programs" ] && tests/kernels.sh arm64-16k -- bash -c "xargs -t -n 1 -P 2 env <<<'$programs'"
}

# release_arm64 store|files|cluster
release_arm64() {
    local files
    local -x RAFTFS=build/arm64/src/raftfs
    install_packages qemu-system-arm
    phase arm64-build tests/arm64.sh
    case $1 in
    store) phase arm64-store arm64_store ;;
    files)
        mapfile -t files < <(grep -rl --include 'test_*.py' old_kernel tests/e2e)
        phase arm64-16k on_kernel arm64-16k old_kernel "${files[@]}"
        phase arm64-4k on_kernel arm64 old_kernel "${files[@]}"
        ;;
    cluster) build_download && phase arm64-cluster tests/tarball/arm64.sh build/download ;;
    esac
}

release_containers() {
    install_packages podman podman-compose runc netavark aardvark-dns iptables
    phase tarball packaging/tarball.sh
    phase containers tests/tarball/containers.sh "$(tarball)"
}

# release_kubernetes [cloud|upgrade]
release_kubernetes() {
    local program
    install_packages runc containernetworking-plugins python3-grpcio
    for program in containerd containerd-shim-runc-v2 ctr; do get_program containerd usr/bin/$program; done
    phase build build none
    phase kubernetes-programs conda "$PWD/build/conda/kubernetes" kubernetes-{server,node,client}=1.34 \
        kubernetes-helm etcd coredns
    case ${1:-} in
    cloud) phase kubernetes-cloud on_kubernetes tests/kubernetes/test_cloud.py ;;
    upgrade)
        phase kubernetes-release /usr/bin/python3 tests/e2e/support/released.py cffb7522 \
            raftfs ctl/raftfsctl http/raftfs-http csi/raftfs-csi
        phase kubernetes-revisions on_kubernetes tests/kubernetes/test_revisions.py
        phase kubernetes-upgrades on_kubernetes tests/kubernetes/test_upgrades.py
        ;;
    *)
        phase kubernetes-four-hosts on_kubernetes tests/kubernetes/test_four_hosts.py
        phase kubernetes-one-host on_kubernetes tests/kubernetes/test_one_host.py
        ;;
    esac
}

release_clang() {
    install_packages clang
    phase clang build_with_clang
}

# The programs run as another user, who may not enter the clone. The comparison is with one version.
release_consul() {
    local top
    install_packages patroni postgresql
    top=$(mktemp -d -p /tmp)
    chmod 755 "$top"
    phase build build none
    phase consul-programs conda "$top/conda" consul=1.7.3 traefik vault opentofu
    PATH=$top/conda/bin:$PATH phase consul seeded tests/consul/run.py
    PATH=$top/conda/bin:$PATH phase consul-failover tests/consul/failover.py
    rm -rf "$top"
}

# release_kernel KERNEL files|security
release_kernel() {
    local tests=(tests/e2e/security)
    [ "$2" = security ] || tests=(tests/e2e/files/test_{rewrites,hangs,open_files,shells,posix,special_reads}.py
        tests/e2e/consistency/test_{barriers,coherence,reading}.py tests/e2e/locks/test_{locks,callers}.py
        tests/e2e/storage/test_stalls.py::test_the_event_loop_runs_while_a_real_disk_is_stopped
        tests/e2e/locks/test_fencing.py::test_a_job_that_outlives_its_daemon_changes_nothing)
    phase build build none
    build_daemons # a guest would build the earlier releases slowly, and again at each boot
    phase "linux-$1-$2" on_kernel "$1" '' "${tests[@]}"
    [ "$2" = security ] ||
        phase "linux-$1-model" seeded tests/kernels.sh "$1" -- /usr/bin/python3 tests/model/run.py --seconds 300
}

run_release() {
    local part seed=${RAFTFS_SEED:-$((SRANDOM % 1000000000))}
    echo "The fresh seeds begin at RAFTFS_SEED=$seed."
    [ $# -gt 0 ] || set -- "${release_parts[@]}"
    for part; do
        # shellcheck disable=SC2086 # the words after the first are its arguments
        release_${part//-/ }
    done
}

usage() {
    echo "run.sh: no such run or part: $1"
    echo "usage: tests/run.sh [short|long|all|quick|lint|unit|sim|e2e|shipped|kernel|release [PART...]]"
    echo "The parts of release: ${release_parts[*]}"
    exit 2
} >&2

run=${1:-short}
parts=("${@:2}")
[ "$(type -t "run_$run")" = function ] || usage "$run"
for part in "${parts[@]}"; do
    [[ $run = release && $part != *' '* && " ${release_parts[*]} " = *" $part "* ]] || usage "$part"
done
if [[ $run = release && $(id -u) != 0 ]]; then
    echo "run.sh: run this as root: it mounts, and makes root directories" >&2
    exit 1
fi
[[ $run = short || $run = quick ]] || packages+=("${long_packages[@]}")
install_packages "${packages[@]}"
rm -rf "$results"
mkdir -p "$results"
touch "$results/phases"
"run_$run" "${parts[@]}"
finish_background
find "$results" -name 'background.*' -exec cat {} +
exec /usr/bin/python3 tests/count.py "$results"
