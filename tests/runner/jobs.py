# SPDX-License-Identifier: MIT
"""jobs.py - the table of jobs. job.py explains its columns, and README.md the runs.

Jobs start in this order, as far as their needs and loads allow. No test runs twice in one build.
A killed run loses its running jobs, so one of `release` or `deep` should take at most about ten minutes:
a search is cut into slices, and counts work instead of seconds.
"""
import shlex
from collections.abc import Callable

from job import Job, Load

COMPUTES, WAITS, ALONE = Load.COMPUTES, Load.WAITS, Load.ALONE
ENVIRONMENT = {
    "ASAN_OPTIONS": "abort_on_error=1", "UBSAN_OPTIONS": "halt_on_error=1", "TSAN_OPTIONS": "halt_on_error=1",
    "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",  # other plugins could reorder or repeat tests
    "QEMU_LIMIT_S": "3600"}  # for a guest that hangs

# If a command of `release` or `deep` has the text, the check must pass before the run starts.
PRECONDITIONS = [("micromamba", "hash micromamba", "install micromamba"),
                 ("packaging/release.sh", "git diff --quiet HEAD", "commit your changes")]

# ---- Debian's packages (packages.py). A job names only those that it needs besides. ----

SHORT_PACKAGES = """gcc libc6-dev meson ninja-build pkg-config python3-pytest python3-pytest-xdist fuse3
    libfuse3-dev libuv1-dev libsqlite3-dev libisal-dev libssl-dev libxxhash-dev libcmocka-dev
    libmicrohttpd-dev libjansson-dev iproute2 procps acl attr curl python3-consul openssl sqlite3 git
    rsync busybox-static python3-lmdb lsyncd inotify-tools strace vim nano e2fsprogs groff-base age
    cpio python3-bsddb3 libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler python3-grpcio
    prometheus:usr/bin/promtool nginx:usr/sbin/nginx """
LONG_PACKAGES = SHORT_PACKAGES + """chromium chromium-driver mmdebstrap clang-format clang-tidy-22 flake8
    mypy shellcheck dnsmasq-base nftables bindfs etcd-server etcd-client xfsprogs btrfs-progs qemu-system-x86
    kmod xz-utils python3-yaml make valgrind """

# ---- Inputs ----

SOURCE = "src meson.build meson_options.txt tests/precompiled.h "
HARNESS = "tests/e2e/support "
SHIPPED = SOURCE + "README.md CONTRIBUTING.md LICENSE debian docs examples packaging "
E2E = SHIPPED + ("tests/e2e tests/bench tests/consul tests/faults tests/model tests/sequences "
                 "tests/mount_sim/drift tests/mount_sim/kernel ")
UNIT = "tests/meson.build tests/unit tests/fuzz tests/scripts tests/sim "
MOUNT_SIM = "tests/meson.build tests/mount_sim docs/reference "
EVERYTHING = SHIPPED + "tests .clang-format .clang-tidy .flake8 .github "

# ---- Commands ----

ASAN = "address,undefined"
PYTHON = "/usr/bin/python3"
PLAIN = "build/none/src/raftfs"
SANITIZED = f"build/{ASAN}/src/raftfs"
PACKAGED = "build/package/bookworm/src/raftfs"  # it has no hooks, and is built with Debian's flags
TARBALL = '''"$(find build/tarball -maxdepth 1 -name '*.tar.gz' | sort -V | tail -n 1)"'''
# A minimal root lacks them. fusermount3 needs the first, and a test mounts its own over the second.
SYSTEM_FILES = """if [ $EUID = 0 ]; then
    [ -e /etc/mtab ] || ln -sf ../proc/self/mounts /etc/mtab
    [ -e /etc/hosts ] || (umask 022 && echo '127.0.0.1 localhost' >/etc/hosts)
fi\n"""
# Collecting all tests would take minutes under emulation.
OLD_KERNEL = "-m old_kernel $(grep -rl --include 'test_*.py' old_kernel tests/e2e)"
OTHER_PLACES = "[clients or [cached or [buffered"  # of tests that also run on members
FILE_TESTS = """tests/e2e/files/test_{rewrites,hangs,open_files,shells,posix,special_reads}.py \\
    tests/e2e/consistency/test_{barriers,coherence,reading}.py tests/e2e/locks/test_{locks,callers}.py \\
    tests/e2e/tools/test_simulated_kernel.py \\
    tests/e2e/storage/test_stalls.py::test_the_event_loop_runs_while_a_real_disk_is_stopped \\
    tests/e2e/locks/test_fencing.py::test_a_job_that_outlives_its_daemon_changes_nothing"""


def configure(sanitizer: str) -> str:
    """
    Reports need only line numbers, and with less optimization a build takes two thirds of the time.
    Code that goes on after a report of UBSan would take another fifth, and never run.
    A directory that a developer has set up keeps its other options.
    """
    c_args = "-g1 -fno-sanitize-recover=all" if sanitizer == ASAN else "-g1"
    return f"""if [ ! -f build/{sanitizer}/build.ninja ]; then
        meson setup build/{sanitizer} --werror -Dhooks=true -Db_sanitize={sanitizer} -Db_lundef=false \\
            -Doptimization=1 -Ddebug=false -Dprecompiled=true -Dc_args={shlex.quote(c_args)}
    elif ! grep -qix 'hooks = true' build/{sanitizer}/meson-private/cmd_line.txt; then
        meson setup --reconfigure build/{sanitizer}; meson configure build/{sanitizer} -Dhooks=true
    fi\n"""


def build(sanitizer: str, target: str = "") -> str:
    """Shows the compiler's messages, but no progress."""
    return (f"{configure(sanitizer)}NINJA_STATUS= ninja -C build/{sanitizer} -k 0 {target} | "
            "sed -E '/^(Compiling|Linking|Generating) /d'")


def meson_test(sanitizer: str, selection: str) -> str:
    """Tests wait for disks and for each other, so more run than there are processors."""
    return (f'meson test -C build/{sanitizer} --no-rebuild --logbase "$report" --print-errorlogs '
            f"--timeout-multiplier 4 --num-processes $((2 * $(nproc))) {selection}")


def compute(sanitizer: str, suite: str) -> str:
    """
    Tests without deadlines. They may get little of the processor, so their limit is of that time. meson
    gives each a session, and with the kernel's autogroups a session has a niceness of its own.
    """
    wrapper = shlex.quote("""sh -c '{ nice >/proc/self/autogroup; } 2>/dev/null; exec "$0" "$@"' """)
    return "ulimit -t 3600; " + meson_test(
        sanitizer, f"--suite {suite} --timeout-multiplier 0 --num-processes $(nproc) --wrapper {wrapper}")


def mount_seeds(sanitizer: str, skipped: int, count: int) -> str:
    """Fresh ones, for the mount's simulator. One rare failure must not hide the others."""
    return (f"build/{sanitizer}/tests/mount_sim/mount_sim --jobs $(nproc) --failures 20 "
            f"$((seed + {skipped})) {count}")


def daemons(first: str, second: str) -> str:
    """Nodes run the two by turns."""
    return f'RAFTFS="$PWD/{first}" RAFTFS_PLAIN="$PWD/{second}"'


def e2e(programs: str, selection: str, workers: str = "2 * $(nproc)") -> str:
    """conftest.py ends a test that hangs. The limit here is for a worker that not even that can end."""
    return (f"{SYSTEM_FILES}{programs} timeout --foreground --signal INT --kill-after 60 4200 {PYTHON} "
            f"-m pytest {selection} -p xdist.plugin --numprocesses $(({workers})) --durations 20 "
            '--junitxml="$report.xml"')


def with_report(path: str, command: str) -> str:
    """For a command that can leave its report only there."""
    return f"""rm -f {path}; status=0
    {command} || status=$?
    cp {path} "$report.{path.rpartition(".")[2]}"; exit $status"""


def in_guest(kernel: str, command: str) -> str:
    """The archive drops old kernels, so apt's lists must be current."""
    return f"{{ apt-get -q -o Acquire::Retries=5 update || true; tests/kernels.sh {kernel} -- {command}; }}"


def guest_e2e(kernel: str, selection: str) -> str:
    """Each result is printed at once, since a guest that is stopped leaves no report."""
    return with_report("build/kernels/results/report.xml", in_guest(
        kernel, f"env PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {PYTHON} -m pytest {selection} --verbose --tb=short "
                "-p xdist.plugin --numprocesses 2 --durations 20 --junitxml=/results/report.xml"))


def conda(name: str, packages: str, top: str = "$PWD/build/conda") -> str:
    """Installs them from conda-forge, for the rest of the command."""
    return f"""hash micromamba || {{ echo "run.sh: install micromamba; it fetches {packages}"; exit 1; }}
    rm -rf "{top}/{name}"
    (umask 022 && micromamba create -q -y -p "{top}/{name}" --override-channels -c conda-forge {packages})
    PATH={top}/{name}/bin:$PATH\n"""


def slices(count: int, row: Callable[[int, str], Job]) -> list[Job]:
    """The row gets the slice's number, from 1, and the option that selects it."""
    return [row(number, f"--slice {number}/{count}") for number in range(1, count + 1)]


# ---- Preparations ----

BUILD = Job("build", build("none"), load=COMPUTES, inputs=SOURCE)
BUILD_ASAN = Job("build-asan", build(ASAN), load=COMPUTES, inputs=SOURCE)
# Only the unit tests: no daemon runs under ThreadSanitizer.
BUILD_TSAN = Job("build-tsan", build("thread", "meson-test-prereq"), load=COMPUTES, inputs=SOURCE)
BUILD_LTO = Job("build-lto", build("none", "src/raftfs-lto"), load=COMPUTES, needs=(BUILD,))
RECENT_RELEASES = Job("build-recent-releases", f"{PYTHON} tests/e2e/support/released.py", load=COMPUTES)
ALL_RELEASES = Job("build-all-releases", f"{PYTHON} tests/e2e/support/released.py --all", load=COMPUTES,
                   packages="libaio-dev")
# Otherwise each worker compiles the tests. Errors show when they run.
PYTHON_CACHE = Job("python-cache", f"PYTHONDONTWRITEBYTECODE= {PYTHON} -m pytest tests/e2e --collect-only -q "
                   ">/dev/null || true")

# ---- The short and the long run ----

ON_PLAIN = daemons(PLAIN, PLAIN)
ON_SANITIZED = daemons(SANITIZED, PLAIN)
ON_PACKAGED = daemons(PACKAGED, PACKAGED)
NEIGHBOURS = "tests/e2e/tools/test_neighbours.py"
LONG_SANITIZED = f"-m 'long and sanitized and not release' --ignore {NEIGHBOURS}"
LONG_UNSANITIZED = f"-m 'long and not sanitized and not release' --ignore {NEIGHBOURS}"
NOT_UNDER_ASAN = "--no-suite slow-plain --no-suite slow-tsan --no-suite repeat"
PACKAGES = Job("packages", "tests/package.sh --build-only", "long shipped",
               inputs=SHIPPED + "tests/package.sh", mounts=True)

CI = [
    Job("unit", meson_test("none", "--suite unit --no-suite slow --no-suite repeat"), "short quick unit",
        needs=(BUILD,), inputs=UNIT),
    Job("e2e", e2e(ON_PLAIN, "tests/e2e -m 'not long'", "5 * $(nproc)"), "short",
        needs=(BUILD, PYTHON_CACHE), inputs=E2E),
    Job("e2e-quick",
        e2e(ON_PLAIN, "tests/e2e/replication/test_cluster.py tests/e2e/files/test_{posix,shells}.py"),
        "quick", needs=(BUILD,), inputs=E2E),
    Job("sim", compute("none", "sim"), "short sim", COMPUTES, (BUILD,), UNIT),
    Job("mount-sim", compute("none", "mount-sim"), "short sim", COMPUTES, (BUILD,), MOUNT_SIM),

    PACKAGES,
    Job("glibc", f"packaging/check-glibc.sh {PACKAGED} "
        "build/package/bookworm/src/{ctl/raftfsctl,http/raftfs-http,csi/raftfs-csi}",
        "long shipped", needs=(PACKAGES,), mounts=True),
    # The short run has tried every document's examples. Here, those that a new user tries are enough.
    Job("e2e-shipped", e2e(ON_PACKAGED, "tests/e2e/docs/test_{docs,manual}.py "
                           "-k 'test_manual or README.md or setup.md or upgrading.md or http.md'"),
        "long shipped", needs=(PACKAGES,), inputs=E2E, mounts=True),
    # These two leave the most time to the jobs that compute, so they come before the unit tests.
    Job("e2e-long", e2e(ON_PLAIN, f"tests/e2e {LONG_UNSANITIZED}", "4 * $(nproc)"), "long e2e",
        needs=(BUILD, RECENT_RELEASES), inputs=E2E),
    Job("e2e-asan", e2e(ON_SANITIZED, f"tests/e2e {LONG_SANITIZED}", "3 * $(nproc)"), "long e2e",
        needs=(BUILD, BUILD_ASAN, RECENT_RELEASES), inputs=E2E),
    Job("unit-asan", meson_test(ASAN, f"--suite unit --no-suite sequential {NOT_UNDER_ASAN}"), "long unit",
        needs=(BUILD_ASAN,), inputs=UNIT),
    # Under load, periodic work lands in more of the counted calls, and they take ten times as long.
    Job("e2e-neighbours", e2e(ON_PLAIN, f"{NEIGHBOURS} -m 'not release'", "$(nproc)"),
        "long e2e", ALONE, (BUILD,), E2E),
    Job("unit-tsan",
        meson_test("thread", "--suite unit --no-suite slow-plain --no-suite slow-asan --no-suite repeat"),
        "long unit", needs=(BUILD_TSAN,), inputs=UNIT),
    Job("unit-slow", meson_test("none", "--suite slow-plain --no-suite repeat"), "long unit",
        needs=(BUILD,), inputs=UNIT),
    Job("unit-repeat", meson_test("none", "--suite repeat --no-suite slow"), "long unit",
        needs=(BUILD,), inputs=UNIT),
    Job("lint", configure("none") + "tests/lint.py build/none", "long lint", COMPUTES, inputs=EVERYTHING),
    Job("chart", conda("helm", "kubernetes-helm")
        + f'{PYTHON} -m pytest tests/kubernetes/test_chart.py --junitxml="$report.xml"',
        "long lint", COMPUTES, inputs=SHIPPED + "tests/kubernetes"),
    Job("store-asan", compute(ASAN, f"sequential {NOT_UNDER_ASAN}"), "long unit", COMPUTES,
        (BUILD_ASAN,), UNIT),
    Job("sim-long", compute("none", "sim-long"), "long sim", COMPUTES, (BUILD,), UNIT),
    Job("sim-asan", compute(ASAN, "sim"), "long sim", COMPUTES, (BUILD_ASAN,), UNIT),
    Job("mount-sim-long", compute("none", "mount-sim-long"), "long sim", COMPUTES, (BUILD,), MOUNT_SIM),
    Job("mount-sim-asan", compute(ASAN, "mount-sim"), "long sim", COMPUTES, (BUILD_ASAN,), MOUNT_SIM),
    Job("e2e-linux-6.1", guest_e2e("6.1", f"{OLD_KERNEL} -k 'not ({OTHER_PLACES})'"), "long kernel", ALONE,
        (BUILD,), E2E + "tests/kernels.sh", mounts=True),
]

# ---- The release run and the deep run: code ----

CODE = [
    Job("analyzer", configure("none") + "tests/lint.py build/none --analyzer", "deep/analyzer", COMPUTES,
        inputs=EVERYTHING),
    Job("slow-plain", meson_test("none", "--suite slow-asan --suite slow-tsan --suite repeat"),
        "deep/unit", needs=(BUILD,), inputs=UNIT),
    Job("slow-asan", meson_test(ASAN, "--suite slow-plain --suite slow-tsan --no-suite repeat"),
        "release/unit", needs=(BUILD_ASAN,), inputs=UNIT),
    Job("repeat-asan", meson_test(ASAN, "--suite repeat"), "deep/unit", needs=(BUILD_ASAN,), inputs=UNIT),
    Job("slow-tsan", meson_test("thread", "--suite slow-plain --suite slow-asan --suite repeat"), "deep/unit",
        needs=(BUILD_TSAN,), inputs=UNIT),
    Job("fuzz-asan", compute(ASAN, "fuzz-release"), "deep/unit", COMPUTES, (BUILD_ASAN,), UNIT),
    Job("sim-long-asan", compute(ASAN, "sim-long"), "deep/sim", COMPUTES, (BUILD_ASAN,), UNIT),
    Job("sim-release", compute("none", "sim-release"), "deep/sim", COMPUTES, (BUILD,), UNIT),
    Job("sim-fresh", "build/none/tests/sim/raft-sim --seeds $seed-$((seed + 9999))", "deep/sim", COMPUTES,
        (BUILD,), UNIT),
    Job("sim-fresh-leases", "build/none/tests/sim/raft-sim --leases $seed-$((seed + 1999))", "deep/sim",
        COMPUTES, (BUILD,), UNIT),
    Job("mount-sim-long-asan", compute(ASAN, "mount-sim-long"), "deep/mount-sim", COMPUTES, (BUILD_ASAN,),
        MOUNT_SIM),
    Job("mount-sim-release", compute("none", "mount-sim-release"), "release/mount-sim", COMPUTES, (BUILD,),
        MOUNT_SIM),
    *slices(6, lambda n, _: Job(f"mount-sim-fresh-{n}", mount_seeds("none", (n - 1) * 50000, 50000),
                                "deep/mount-sim", COMPUTES, (BUILD,), MOUNT_SIM)),
    Job("mount-sim-fresh-asan", mount_seeds(ASAN, 300000, 10000), "deep/mount-sim", COMPUTES, (BUILD_ASAN,),
        MOUNT_SIM),
    Job("mount-sim-mutants", "tests/mutants/run.py build/none --simulator --seeds 0 '*'", "deep/mount-sim",
        COMPUTES, (BUILD,), MOUNT_SIM + "tests/mutants"),
    Job("sqlite-debian13", with_report("build/debian13/meson-logs/testlog.json", "tests/debian13.sh"),
        "deep/sqlite", inputs=SOURCE + UNIT + "tests/debian13.sh"),
    # The plans of the store's statements change between SQLite's releases.
    Job("sqlite-newest", conda("sqlite", "libsqlite") + "ls build/conda/sqlite/lib/libsqlite3.so.0\n"
        "LD_LIBRARY_PATH=$PWD/build/conda/sqlite/lib " + meson_test("none", "store-plans store-scrub"),
        "deep/sqlite", needs=(BUILD,), inputs=UNIT),
    # The commands of docs/reference/building.md. clang's warnings do not depend on optimization.
    Job("clang", """rm -rf build/clang
        CC=clang-22 meson setup build/clang --werror -Dtests=disabled -Doptimization=0 -Ddebug=false
        meson install -C build/clang --quiet --destdir root
        build/clang/root/usr/local/bin/raftfs --version""", "deep/clang", COMPUTES, inputs=SHIPPED,
        packages="clang-22"),
]

# ---- Real mounts ----

ON_BOTH = daemons(SANITIZED, PLAIN + "-lto")
BOTH = BUILD_ASAN, BUILD_LTO


def release_e2e(name: str, part: str, selection: str, load: Load = WAITS,
                workers: str = "2 * $(nproc)") -> Job:
    return Job(name, e2e(ON_BOTH, f"tests/e2e {selection}", workers), f"deep/{part}", load,
               (*BOTH, ALL_RELEASES), E2E)


def search(name: str, part: str, command: str, needs: tuple[Job, ...] = (BUILD,), load: Load = WAITS,
           packages: str = "", run: str = "deep") -> Job:
    """A program that starts nodes."""
    return Job(name, command, f"{run}/{part}", load, needs,
               HARNESS + "tests/faults tests/model tests/sequences", packages)


def model(name: str, options: str, counts: dict[str, int]) -> list[Job]:
    """A seed of one phase can cost thirty times one of another."""
    command = f"{ON_BOTH} tests/model/run.py {options} --seed $seed"
    return [search(f"{name}-{phases.split()[0]}", "model", f"{command} --phase {phases} --count {n}", BOTH)
            for phases, n in counts.items()]


def sweep(name: str, options: str) -> Job:
    return search(name, "sweep", f"{ON_SANITIZED} tests/faults/sweep.py {options} --seed $seed",
                  (BUILD, BUILD_ASAN, ALL_RELEASES))


def services(name: str, options: str, needs: tuple[Job, ...] = (BUILD,), run: str = "deep") -> Job:
    """
    All jobs share a session. Another's slowly exiting process could pass for a lost lock's holder, and the
    services' waiting changes would then fail, as docs/reference/locks.md allows.
    """
    return search(name, "services", f"tests/faults/services.py {options}", needs, ALONE, run=run, packages=(
        "mariadb-server-core mariadb-client-core python3-pymysql php-cli prometheus:usr/bin/prometheus"))


def consul(name: str, command: str) -> Job:
    """The programs run as another user, who may not enter the clone. The comparison is with one version."""
    return Job(name, """top=$(mktemp -d -p /tmp); trap 'rm -rf "$top"' EXIT; chmod 755 "$top"\n"""
               + conda("conda", "consul=1.7.3 traefik vault opentofu", "$top") + command, "deep/consul",
               needs=(BUILD,), inputs=HARNESS + "tests/consul", packages="patroni postgresql")


QUICK_PHASES, FAULT_PHASES = "turns concurrent watchers", "faults lingering fencing lapses"
MOUNTS = [
    *slices(2, lambda n, s: release_e2e(f"e2e-release-{n}", "e2e", f"-m 'not long' {s}")),
    *slices(5, lambda n, s: release_e2e(f"e2e-long-asan-{n}", "e2e", f"{LONG_UNSANITIZED} {s}")),
    *slices(11, lambda n, s: release_e2e(f"e2e-repeats-{n}", "repeats", f"-m release {s} "
                                         "-k 'not test_bulk_work.py and not test_load_counts.py "
                                         "and not test_reftables.py'")),
    Job("e2e-stored", e2e(ON_PLAIN, "tests/e2e/upgrade/test_stored.py -m release"), "release/repeats",
        needs=(BUILD,), inputs=E2E),
    Job("reftables", conda("git", "git") + "export RAFTFS_GIT=$PWD/build/conda/git/bin/git\n"
        + e2e(ON_BOTH, "tests/e2e/consistency/test_reftables.py", "1"),
        "deep/reftables", needs=BOTH, inputs=E2E),
    # These have real deadlines, or count who gets the processor.
    release_e2e("e2e-load-counts", "loads", "-m release -k test_load_counts.py", ALONE, "1"),
    *slices(3, lambda n, s: release_e2e(f"e2e-bulk-work-{n}", "loads", f"-m release -k test_bulk_work.py {s}",
                                        ALONE, "$(nproc)")),
    *model("model", "", {QUICK_PHASES: 63, FAULT_PHASES: 27, "restarted-turns": 14, "restarts": 3}),
    *model("model-local", "--local",
           {QUICK_PHASES: 36, FAULT_PHASES: 18, "restarted-turns": 7, "restarts": 2}),
    *model("model-buffered", "--buffered", {QUICK_PHASES: 36, "lingering": 27, "restarted-turns": 7}),
    *model("model-fast", "--buffered --cached", {QUICK_PHASES: 18, "restarts": 2}),
    *model("model-local", "--local", {"buffered": 4}),
    *slices(4, lambda n, _: search(f"losses-{n}", "losses", f"{ON_BOTH} tests/model/run.py --phase buffered "
                                   f"--count 10 --seed $((seed + {(n - 1) * 10}))", BOTH)),
    search("model-clients", "model", f"{ON_BOTH} tests/model/on_clients.py --count 36 --seed $seed", BOTH),
    *slices(5, lambda n, _: search(f"lapses-{n}", "lapses", "tests/model/run.py --phase lapses --count 100 "
                                   f"--seed $((seed + {(n - 1) * 100}))")),
    *slices(5, lambda n, _: search(f"sequences-{n}", "sequences", "tests/sequences/run.py --count 11000 "
                                   f"--skip {(n - 1) * 11000} --seed $seed")),
    *slices(2, lambda n, s: sweep(f"sweep-members-{n}", f"--only members --sample 400 {s}")),
    sweep("sweep-clients", "--only clients --sample 150"),
    # Its nodes have their real deadlines.
    *slices(6, lambda n, s: search(f"matrix-{n}", "matrix", f"{ON_SANITIZED} tests/faults/matrix.py {s}",
                                   (BUILD, BUILD_ASAN), ALONE)),
    search("soak", "soak", "tests/faults/soak.py --seconds 3000 --seed $seed"),
    *slices(5, lambda n, s: search(f"kills-{n}", "kills",
                                   f"tests/faults/kills.py --kills 50 {s} --seed $seed")),
    services("services-rounds", "--rounds 10"),
    services("services-upgrade", "--rounds 3 --upgrade --on several", (BUILD, RECENT_RELEASES), "release"),
    services("services-upgrade-buffered", "--rounds 1 --upgrade --buffered", (BUILD, RECENT_RELEASES)),
    services("services-outage", "--rounds 2 --outage 120"),
    services("services-buffered", "--rounds 2 --buffered"),
    services("services-client", "--rounds 1 --on client"),
    services("services-unprivileged", "--rounds 2 --unprivileged"),
    consul("consul-compare", "tests/consul/run.py --seed $seed"),
    consul("consul-failover", "tests/consul/failover.py"),
]

# ---- What the tests cannot see ----

BUILD_COVERAGE = Job("build-coverage", "tests/coverage/run.py build", load=COMPUTES,
                     inputs=SOURCE + "tests/coverage", packages="gcovr")
COUNTED = [
    Job("coverage-unit", with_report("build/coverage/meson-logs/testlog.json", "tests/coverage/run.py unit"),
        "deep/coverage", needs=(BUILD_COVERAGE,), inputs=UNIT),
    *slices(6, lambda n, _: Job(
        f"coverage-e2e-{n}", f'{SYSTEM_FILES}tests/coverage/run.py e2e {n}/6 --junitxml "$report.xml"',
        "deep/coverage", needs=(BUILD_COVERAGE, RECENT_RELEASES), inputs=E2E)),
]
BLIND_SPOTS = [
    *slices(2, lambda n, _: Job(
        f"mutants-{n}", f"tests/mutants/run.py build/none $(tests/mutants/run.py --list | sed -n {n}~2p)",
        "deep/mutants deep/model", needs=(BUILD,), inputs=E2E + UNIT + MOUNT_SIM + "tests/mutants")),
    *COUNTED,
    Job("coverage-simulator", "tests/coverage/run.py simulator", "deep/coverage", COMPUTES, (BUILD_COVERAGE,),
        MOUNT_SIM),
    Job("coverage-report", "tests/coverage/run.py report 6", "deep/coverage", COMPUTES, tuple(COUNTED)),
]

# ---- The release run's sample of each search. Their seeds lie beyond those of the deep run. ----


def sample(part: str, command: str, needs: tuple[Job, ...] = (BUILD,), load: Load = WAITS) -> Job:
    return search(f"{part}-sample", part, command, needs, load, run="release")


FRESH = "--seed $((seed + 100000))"
SAMPLES = [
    Job("sim-sample", """build/none/tests/sim/raft-sim --seeds $((seed + 100000))-$((seed + 100999))
        build/none/tests/sim/raft-sim --leases $((seed + 100000))-$((seed + 100199))""",
        "release/sim", COMPUTES, (BUILD,), UNIT),
    Job("mount-sim-sample", mount_seeds("none", 400000, 10000), "release/mount-sim", COMPUTES, (BUILD,),
        MOUNT_SIM),
    sample("lapses", f"tests/model/run.py --phase lapses --count 10 {FRESH}"),
    sample("kills", f"tests/faults/kills.py --kills 3 {FRESH}"),
    sample("soak", f"tests/faults/soak.py --seconds 90 {FRESH}"),
    sample("sequences", f"tests/sequences/run.py --count 1000 {FRESH}"),
    sample("model", f"{ON_BOTH} tests/model/run.py --count 2 {FRESH} "
           f"--phase {QUICK_PHASES} faults lingering fencing restarted-turns\n"
           f"{ON_BOTH} tests/model/on_clients.py --count 1 {FRESH}", BOTH),
    sample("losses", f"{ON_BOTH} tests/model/run.py --phase buffered --count 1 {FRESH}", BOTH),
    sample("sweep", f"{ON_SANITIZED} tests/faults/sweep.py --sample 50 {FRESH}",
           (BUILD, BUILD_ASAN, ALL_RELEASES)),
    sample("matrix", f"{ON_SANITIZED} tests/faults/matrix.py --slice $((seed % 32 + 1))/32",
           (BUILD, BUILD_ASAN), ALONE),
    Job("mutants-sample",
        "tests/mutants/run.py build/none $(tests/mutants/run.py --list | sed -n $((seed % 10 + 1))~10p)",
        "release/mutants", needs=(BUILD,), inputs=E2E + UNIT + MOUNT_SIM + "tests/mutants"),
]

# ---- What users install ----

PACKAGE_INPUTS = SHIPPED + HARNESS + "tests/faults tests/package tests/package.sh"
BOOKWORM = Job("package-bookworm", "tests/package.sh bookworm", "release/packages", inputs=PACKAGE_INPUTS,
               packages="systemd-container")
TARBALL_JOB = Job("tarball-build", "packaging/tarball.sh", "deep/tarball", COMPUTES, inputs=SHIPPED)
# The command of a release, from the commit HEAD.
DOWNLOAD = Job("download-build", conda("download", "kubernetes-helm actionlint") + """rm -rf build/download
    packaging/release.sh build/download registry.example.org/raftfs""", "deep/download", COMPUTES,
               inputs=SHIPPED)
KUBERNETES = Job("kubernetes-programs", conda(
    "kubernetes", "kubernetes-{server,node,client}=1.34 kubernetes-helm etcd coredns"), load=COMPUTES,
    packages="runc containernetworking-plugins containerd:usr/bin/containerd "
             "containerd:usr/bin/containerd-shim-runc-v2 containerd:usr/bin/ctr")
RELEASED_IMAGE = Job("kubernetes-release", f"""{PYTHON} tests/e2e/support/released.py 96721230 \\
    raftfs ctl/raftfsctl http/raftfs-http csi/raftfs-csi""", load=COMPUTES)


def kubernetes(name: str, part: str, *needs: Job, run: str = "deep") -> Job:
    """In each of these files, a test needs the ones before it."""
    return Job(f"kubernetes-{name}", f"""PATH=$PWD/build/conda/kubernetes/bin:$PATH RAFTFS=$PWD/{PLAIN} \\
        tests/kubernetes/isolate.sh {PYTHON} -m pytest tests/kubernetes/test_{name.replace('-', '_')}.py \\
        --verbose --exitfirst --junitxml="$report.xml" """, f"{run}/{part}", ALONE,
               (BUILD, KUBERNETES, *needs), SHIPPED + HARNESS + "tests/kubernetes")


INSTALLED = [
    BOOKWORM,
    Job("e2e-packaged", f"ls {PACKAGED}\n" + e2e(ON_PACKAGED, "tests/e2e/docs/test_{docs,manual}.py"),
        "release/packages", needs=(BOOKWORM,), inputs=E2E),
    Job("package-trixie", "tests/package.sh trixie", "deep/packages", inputs=PACKAGE_INPUTS,
        packages=BOOKWORM.packages),
    TARBALL_JOB,
    Job("tarball-glibc", conda("sysroot", "sysroot_linux-64=2.34")
        + f"tests/tarball/old_glibc.sh {TARBALL} build/conda/sysroot", "deep/tarball",
        needs=(TARBALL_JOB,), inputs="tests/tarball"),
    Job("containers", f"tests/tarball/containers.sh {TARBALL}", "deep/containers", needs=(TARBALL_JOB,),
        inputs="tests/tarball", packages="podman podman-compose runc netavark aardvark-dns iptables"),
    Job("image", conda("image", "kubernetes-helm") + "tests/tarball/image.sh", "deep/containers", COMPUTES,
        inputs=SHIPPED + "tests/tarball",
        packages="podman runc netavark docker-registry:usr/bin/docker-registry"),
    DOWNLOAD,
    Job("download-files", "tests/tarball/download.sh build/download", "deep/download", needs=(DOWNLOAD,),
        inputs="tests/tarball"),
    Job("workflow", conda("workflow", "actionlint") + "actionlint", "deep/download", COMPUTES,
        inputs=".github"),
    kubernetes("four-hosts", "kubernetes", run="release"),
    kubernetes("one-host", "kubernetes"),
    kubernetes("moving-claim", "kubernetes"),
    kubernetes("cloud", "kubernetes-cloud"),
    kubernetes("revisions", "kubernetes-upgrade", RECENT_RELEASES),
    kubernetes("upgrades", "kubernetes-upgrade", RELEASED_IMAGE),
    kubernetes("last-release", "kubernetes-upgrade", RELEASED_IMAGE),
    kubernetes("rollbacks", "kubernetes-upgrade"),
    Job("nomad", conda("nomad", "nomad=1.11.3") + f"RAFTFS=$PWD/{PLAIN} tests/kubernetes/isolate.sh {PYTHON} "
        '-m pytest tests/nomad --verbose --exitfirst --junitxml="$report.xml"', "deep/nomad",
        needs=(BUILD,), inputs=HARNESS + "docs/reference/nomad.md tests/nomad tests/kubernetes"),
]

# ---- Other kernels and processors, under QEMU ----

BUILD_ARM64 = Job("build-arm64", "tests/arm64.sh", load=COMPUTES, inputs=SOURCE + "tests/arm64.sh packaging",
                  packages="qemu-system-arm")
ON_ARM64 = "export RAFTFS=build/arm64/src/raftfs\n"


def guest(name: str, part: str, command: str, needs: tuple[Job, ...] = (BUILD,), inputs: str = E2E,
          run: str = "deep") -> Job:
    return Job(name, command, f"{run}/{part}", ALONE, needs, inputs + "tests/kernels.sh")


def on_kernel(kernel: str) -> list[Job]:
    needs = BUILD, ALL_RELEASES  # a guest would build them slowly, and again at each boot
    files, security = f"kernel-{kernel}-files", f"kernel-{kernel}-security"
    return [
        *slices(3, lambda n, s: guest(
            f"linux-{kernel}-files-{n}", files, guest_e2e(kernel, f"{FILE_TESTS} {s}"), needs,
            run="release" if kernel == "6.1" else "deep")),
        *(guest(f"linux-{kernel}-model-{phases.split()[0]}", files,
                in_guest(kernel, f"{PYTHON} tests/model/run.py --phase {phases} --count 2 --seed $seed"))
          for phases in (f"{QUICK_PHASES} {FAULT_PHASES}", "buffered", "restarts restarted-turns")),
        *slices(3, lambda n, s: guest(
            f"linux-{kernel}-security-{n}", security, guest_e2e(kernel, f"tests/e2e/security {s}"), needs))]


GUESTS = [
    guest("linux-6.1-places", "kernel-6.1-files", guest_e2e("6.1", f"{OLD_KERNEL} -k '{OTHER_PLACES}'"),
          run="release"),
    guest("kills-linux-6.1", "kills",
          in_guest("6.1", "tests/faults/kills.py --kills 10 leader client+local --seed $seed")),
    *(job for kernel in ("oldest", "6.1", "6.12") for job in on_kernel(kernel)),
    # Without the slow tests, and the second runs named *-unsaved. Emulated, they take thirty times as long.
    guest("arm64-store", "arm64-store", ON_ARM64 + """programs=$(
        meson test -C build/arm64 --no-rebuild --list --no-suite slow |
        sed -n 's,.* store-,build/arm64/tests/unit/store/test-store-,p' | xargs ls 2>/dev/null || true)
        [ -n "$programs" ]
        tests/kernels.sh arm64-16k -- bash -c "xargs -t -n 1 -P 2 env <<<'$programs'" """,
          (BUILD_ARM64,), UNIT),
    guest("arm64-16k", "arm64-files", ON_ARM64 + guest_e2e("arm64-16k", OLD_KERNEL), (BUILD_ARM64,)),
    guest("arm64-4k", "arm64-files", ON_ARM64 + guest_e2e("arm64", OLD_KERNEL), (BUILD_ARM64,)),
    guest("arm64-cluster", "arm64-cluster", ON_ARM64 + "tests/tarball/arm64.sh build/download",
          (BUILD_ARM64, DOWNLOAD), "tests/tarball "),
]

JOBS = [*CI, *CODE, *MOUNTS, *BLIND_SPOTS, *SAMPLES, *INSTALLED, *GUESTS]
