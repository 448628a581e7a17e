# SPDX-License-Identifier: MIT
"""raftfs-bench measures what it says: every command once, tiny, on a cluster of one or of three."""
import json
import os
import pathlib
import select
import shutil
import signal
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS
from waiting import eventually

pytestmark = pytest.mark.long

BENCH = os.path.join(os.path.dirname(os.path.abspath(RAFTFS)), "../tests/bench/raftfs-bench")


def bench(*argv, status=0):
    r = subprocess.run([BENCH, "--json", *map(str, argv)], capture_output=True, text=True,
                       timeout=PATIENCE_S)
    assert r.returncode == status, (argv, r.stdout, r.stderr)
    return json.loads(r.stdout) if status == 0 else r.stderr


def stop(pid):
    """SIGTERM for a process that is not ours, and its end."""
    fd = os.pidfd_open(pid)
    os.kill(pid, signal.SIGTERM)
    poll = select.poll()
    poll.register(fd, select.POLLIN)
    assert poll.poll(PATIENCE_S * 1000), f"{pid} does not end"
    os.close(fd)


@pytest.fixture
def one(cluster):
    cluster.start(1)
    return cluster.nodes[0]


def check_times(figure, count):
    assert (figure["ops"], figure["errors"]) == (count, 0)
    assert 0 < figure["p50_us"] <= figure["p95_us"] <= figure["p99_us"] <= figure["max_us"]
    assert 0 < figure["mean_us"] <= figure["max_us"]
    assert figure["seconds"] * 1e6 >= figure["max_us"]


@pytest.mark.common_paths
def test_operations_on_files(one, top):
    mount = one.mount
    samples = f"{top}/samples"
    figure = bench("put", mount, "-n", 50, "-c", 4, "-w", 2, "-b", 10, "--name", "a name",
                   "--pids", one.process.pid, "--disk", top, "--samples", samples)
    check_times(figure, 50)
    assert (figure["name"], figure["clients"], figure["value_bytes"]) == ("a name", 4, 10)
    assert figure["processes"][0]["cpu_us_per_op"] > 0
    assert figure["processes"][0]["rss_bytes"] > 1e6
    with open(samples) as f:
        assert len(f.readlines()) == 50
    assert [one.read(f"own-{i}") for i in (0, 3)] == ["14........", "13........"]

    check_times(bench("put", "--new", mount, "-n", 20, "-w", 0), 20)
    assert sum(name.startswith("new-") for name in os.listdir(mount)) == 20
    check_times(bench("fill", "--keys", 30, "-c", 4, mount), 30)
    assert sum(name.startswith("k") for name in os.listdir(mount)) == 30
    for command in "get", "stat":
        check_times(bench(command, mount, "-n", 20, "--keys", 30), 20)
    check_times(bench("get", "--local", "--keys", 30, mount, "-n", 20), 20)
    for i in range(2):
        os.mkdir(f"{mount}/d{i}")
    check_times(bench("fill", "--keys", 9, "--from", 4, "--dirs", 2, mount), 5)
    assert sorted(os.listdir(f"{mount}/d0")) == ["k0000004", "k0000006", "k0000008"]
    assert sorted(os.listdir(f"{mount}/d1")) == ["k0000005", "k0000007"]
    check_times(bench("list", "--dirs", 2, mount, "-n", 2, "-w", 0), 2)
    bench("list", "--dirs", 3, mount, "-n", 2, status=1)
    for command in "list", "create", "rename", "remove":
        check_times(bench(command, mount, "-n", 10, "-w", 1), 10)
    figure = bench("file-write", mount, "-b", 4096, "--file-bytes", 100000)
    assert figure["ops"] == 25 and os.path.getsize(f"{mount}/large") == 100000
    assert bench("file-read", mount, "-b", 100000, "--file-bytes", 100000)["mib_per_s"] > 0
    # The time may be over before a client gets a processor.
    eventually("a timed put", lambda: bench("put", mount, "-t", 0.2, "-c", 2)["ops"] > 0)


@pytest.mark.common_paths
@pytest.mark.parametrize("way", [[], ["--kept"]], ids=["path", "kept"])
def test_transactions(one, way):
    one.wait_level()
    check_times(bench("cas", one.mount, "-n", 20, "-c", 2, "-w", 0, "-b", 3, *way), 20)
    check_times(bench("txn", one.mount, "-n", 5, "-w", 0, "-b", 3, *way), 5)
    assert [one.read(key) for key in ("own-1", "own-0-0", "own-0-99")] == ["9..", "4..", "4.."]
    check_times(bench("txn", one.mount, "-n", 1, "-w", 0, "--keys", 1000, *way), 1)
    assert sorted(int(name[1:]) // 10 for name in os.listdir(one.mount) if name[0] == "k") == [*range(100)]


@pytest.mark.common_paths
def test_what_happens_to_a_cluster(three):
    first, second, third = three.nodes
    check_times(bench("lag", first.mount, second.mount, "-n", 10), 10)
    leader = three.leader()
    figure = bench("failover", "--kill", leader.process.pid,
                   *[n.mount for n in three.others(leader)])
    assert figure["ops"] == 1 and figure["seconds"] > 0
    assert leader.reap() == -signal.SIGKILL
    figure = bench("restart", leader.mount, "--", *leader.start_argv)
    try:
        assert figure["ops"] == 1
        leader.wait_quorum(3)
    finally:
        stop(figure["started_pid"])


def test_the_limits_of_the_machine(top):
    for target in f"disk:{top}", "tcp:":
        check_times(bench("put", target, "-n", 20, "-c", 2), 20)


def test_what_cannot_be_measured_is_an_error(top):
    assert "no-such" in bench("put", f"{top}/no-such", status=1)
    assert "has no list" in bench("list", "tcp:", status=1)
    assert "--keys" in bench("fill", top, status=2)
    assert "--keys" in bench("txn", top, "--keys", 99, status=2)
    assert "targets" in bench("put", status=2)
    for number in "x", "-1", "":
        assert "number" in bench("put", top, "-n", number, status=2)


def measured(us, **fields):
    figure = dict.fromkeys(("mean_us", "p50_us", "p99_us", "max_us"), us)
    processes = [{"cpu_us_per_op": 9, "cpu_percent": 0.1, "rss_bytes": 3e7}] * 3
    return figure | {"ops": 100, "ops_per_s": 1e6 / us, "seconds": 0.1, "processes": processes} | fields


FIGURES = {
    "2-raftfs-get-follower": measured(100), "2-etcd-get-follower": measured(1000),
    "stopped-holder-first-s": {"value": 0.2}, "far-idle": measured(900), "far-reading": measured(1000),
    "slow-overhead": {"value": 1.3}, "slow-s": {"value": 2}, "false-elections": {"value": 0},
    "change overwrite, 1": measured(100, p99_us=300), "change rename, 1": measured(150),
    "lock handover": measured(300), "lock write": measured(100),
    **{f"{system}-{name}": measured(100) for system in ("raftfs", "etcd")
       for name in ("cas", "txn", "failover", "pulled", "restart", "idle")},
}


def write_figures(top, changed):
    """`changed` has the rounds of figures that differ from FIGURES."""
    with open(f"{top}/docs/reference/performance/figures.jsonl", "w") as f:
        f.write('{"name":"machine","date":"2000-01-01","cores":2,"cpu":"abacus","linux":"6.1",'
                '"memory_bytes":4e9,"disk":"/dev/sda (ext4)","commit":"abc","raftfs":"1.0",'
                '"peers":"etcd 3"}\n')
        for name, rounds in ({name: [figure] for name, figure in FIGURES.items()} | changed).items():
            f.writelines(json.dumps({"name": name, **figure}) + "\n" for figure in rounds)


BENCH_SCRIPTS = os.path.join(os.path.dirname(__file__), "../../bench")


def run_script(name, *argv, **options):
    return subprocess.run([f"{BENCH_SCRIPTS}/{name}", *argv], capture_output=True, text=True,
                          timeout=PATIENCE_S, **options)


@pytest.fixture
def no_plots(top):
    """An environment in which gnuplot draws nothing: it is not among what the tests install."""
    os.mkdir(f"{top}/bin")
    with open(f"{top}/bin/gnuplot", "w") as f:
        f.write("#!/bin/sh\ncat >/dev/null\n")
    os.chmod(f"{top}/bin/gnuplot", 0o755)
    return dict(os.environ, PATH=f"{top}/bin:{os.environ['PATH']}")


def page(top, env):
    r = run_script("performance.py", top, env=env)
    assert r.returncode == 0, r.stderr
    return pathlib.Path(top, "docs/reference/performance.md").read_text()


@pytest.mark.needs_no_mount
def test_the_page_is_made_of_what_was_measured(top, no_plots):
    os.makedirs(f"{top}/docs/reference/performance")
    readme = pathlib.Path(shutil.copy(f"{BENCH_SCRIPTS}/../../README.md", top))
    text = page(top, no_plots)
    for part in ("links", "work", "reads", "writes", "keys", "values", "members", "writers", "snapshots",
                 "size", "http"):
        assert f"`tests/bench/publish.sh {part}` does it" in text
    assert "| memory with 10,000 keys | - | - |" in readme.read_text()
    assert "multiple of bindfs" not in readme.read_text().split("| memory with")[1].split("\n\n")[0]

    write_figures(top, {"raftfs-txn": [measured(us) for us in (9000, 1000, 2000)],  # the median counts
                        "raftfs-txn-16": [measured(2000)], "raftfs-kept-txn-16": [measured(1250)],
                        "reads, cached": [{"value": 1.25}], "writes, buffered": [{"value": 2.5}],
                        "writes, glusterfs": [{"value": 12}],
                        "writers-new-raftfs": [measured(500)],
                        **{f"writers-{n}-raftfs": [measured(n * 100)] for n in (64, 4, 8)}})
    text = page(top, no_plots)
    assert "2 cores of abacus" in text
    assert "| transaction of 100 keys, 1 ms apart | 2.0 ms | 0.10 ms |" in readme.read_text()
    assert "| programs that write: default / buffered volume | - / 2.5 | 12 |" in readme.read_text()
    assert "| read, follower | 2 | 0.1 | 0.1 | 0.1 | 1 | 1 | 1 |" in text
    assert "| as a multiple of bindfs | - | - | - | 1.25 |" in text
    assert "| as a multiple of bindfs | - | 12.00 | - | 2.50 | - |" in text
    assert "| 100 keys | raftfs, by path | 2 | 2 | 2 | 500 | 27 |" in text
    assert "| 100 keys | raftfs, by a kept descriptor | - | - | - | 800 |" in text
    assert "| rename | 1.50 | 1.50 | 1.50 |" in text
    rows = [line.split(" | ")[:2] for line in text.split("## Writers")[1].split("##")[0].splitlines()
            if line.startswith("|")][2:]
    assert rows == [["| 4", "2,500"], ["| 8", "1,250"], ["| 64", "156"],  # however they were measured
                    ["| 64, new keys", "2,000"]]
