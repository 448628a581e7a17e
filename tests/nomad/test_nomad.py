# SPDX-License-Identifier: MIT
"""The files and commands of docs/reference/nomad.md, as they stand there, with a real Nomad.

Each test needs the ones before it. Run them under tests/kubernetes/isolate.sh, with --exitfirst, with
nomad in the PATH, and with $RAFTFS naming the daemon in a build directory.
"""
import os
import re
import textwrap
from pathlib import Path

import pytest

from hosts import Host, api, install
from waiting import PATIENCE_S, eventually

PAGE = (Path(__file__).parents[2] / "docs/reference/nomad.md").read_text().partition("\n## Swarm\n")[0]
FILE = re.compile(r"^```hcl\n(.*?)^```\n", re.M | re.S)
AGENT, PLUGIN, VOLUME, APP = FILE.findall(PAGE)
RUN_PLUGIN, CREATE, EXPAND, DELETE = map(
    textwrap.dedent, re.findall(r"(?:^    .*\n)+", FILE.sub("", PAGE), re.M))
SHARED = "kubernetes/shared"
FLAGS = {"buffered=yes", "cached=yes"}


@pytest.fixture(scope="module")
def hosts(tmp_path_factory):
    """raftfs does not run on the second yet."""
    install(Path(os.environ["RAFTFS"]).parent)
    top = tmp_path_factory.mktemp("hosts")
    hosts = Host(1, top), Host(2, top)
    hosts[0].start_raftfs()
    for host in hosts:
        host.start_nomad(AGENT)
    for name, text in ("plugin.nomad.hcl", PLUGIN), ("volume.hcl", VOLUME), ("app.nomad.hcl", APP):
        assert f"`{name}`" in PAGE
        (hosts[0].home / name).write_text(text)
    return hosts


@pytest.fixture(autouse=True)
def logs(hosts):
    """pytest shows them after a failure."""
    yield
    for host in hosts:
        print(host.attempt("tail -n 30 *.log /opt/nomad/data/alloc/*/alloc/logs/*.stderr.0").stdout)


def wait(what, probe, condition=bool):
    return eventually(what, probe, condition, patience_s=180, pause_s=0.5)


def allocations(job, host):
    return [each for each in api(f"job/{job}/allocations") if each["NodeName"] == host.name]


def running(host):
    return [each["ID"] for each in allocations("app", host) if each["ClientStatus"] == "running"]


def volume(host):
    """The words of its line in the list."""
    return set(host.run(f"grep '^{SHARED} ' /mnt/raft/.raft/volumes").split())


def await_writes(hosts):
    """Each task's next line, on the other host."""
    for writer, reader in hosts, reversed(hosts):
        file = reader.mount / SHARED / writer.name
        wait(f"the file of {writer.name}", file.exists)
        before = file.read_text()
        wait(f"a line from {writer.name}", lambda: len(file.read_text()) > len(before))


def await_unmounts(hosts):
    wait("the end of the claims", lambda: api("volumes?type=csi")[0], lambda v: not v["CurrentWriters"])
    for host in hosts:
        wait("the unmount", lambda: SHARED not in host.run("cat /proc/self/mountinfo"))


def test_the_plugin_waits_for_the_mount(hosts):
    run, status = RUN_PLUGIN.splitlines()
    hosts[0].run(run)
    wait("a restart", lambda: allocations("raftfs-csi", hosts[1]),
         lambda found: found and found[0]["TaskStates"] and found[0]["TaskStates"]["plugin"]["Restarts"])
    assert api("plugin/csi/raftfs")["NodesHealthy"] == 1
    hosts[1].start_raftfs()
    wait("two plugins", lambda: api("plugin/csi/raftfs"),
         lambda plugin: plugin["NodesHealthy"] == plugin["ControllersHealthy"] == 2)
    assert re.search(r"Nodes Healthy += 2", hosts[0].run(status))


def test_tasks_on_two_hosts_share_a_volume(hosts):
    assert hosts[0].run(CREATE).endswith("host1\nhost2\n")
    assert volume(hosts[1]) & {f"quota={100 << 20}", *FLAGS} == {f"quota={100 << 20}"}
    await_writes(hosts)


def test_it_expands_while_in_use(hosts):
    hosts[0].run(EXPAND)
    assert f"quota={1 << 30}" in volume(hosts[1])
    assert api("volume/csi/shared")["Capacity"] == 1 << 30
    await_writes(hosts)


@pytest.mark.parametrize("how", ["terminate", "kill"])
def test_a_task_outlives_the_daemon(hosts, how):
    before = running(hosts[1])
    getattr(hosts[1].raftfs, how)()
    hosts[1].raftfs.wait(PATIENCE_S)
    hosts[1].start_raftfs()
    await_writes(hosts)
    (after,) = allocations("app", hosts[1])
    assert [after["ID"]] == before and after["TaskStates"]["app"]["Restarts"] == 0


def test_a_new_allocation_gets_the_new_mount(hosts):
    (old,) = running(hosts[1])
    hosts[1].run("umount --force --lazy /mnt/raft")
    hosts[1].raftfs.wait(PATIENCE_S)
    hosts[1].start_raftfs()
    errors = f"/opt/nomad/data/alloc/{old}/alloc/logs/app.stderr.0"
    before = hosts[1].run(f"cat {errors}").count("not connected")
    wait("ENOTCONN", lambda: hosts[1].run(f"cat {errors}").count("not connected") > before + 1)
    hosts[0].run(f"nomad alloc stop -detach {old}")
    wait("a new allocation", lambda: set(running(hosts[1])) - {old})
    await_writes(hosts)


def test_deleting_removes_the_files(hosts):
    stop, status, delete = DELETE.splitlines()
    hosts[0].run(stop)
    wait("the tasks' end", lambda: hosts[0].run(status), lambda said: "running" not in said)
    await_unmounts(hosts)
    hosts[0].run(delete)
    assert not (hosts[1].mount / SHARED).exists()
    assert api("volumes?type=csi") == []


def test_the_parameters_make_it_buffered_and_cached(hosts):
    (hosts[0].home / "volume.hcl").write_text(VOLUME.replace('"false"', '"true"'))
    hosts[0].run(CREATE)
    assert FLAGS <= volume(hosts[1])
    await_writes(hosts)


def test_a_volume_that_is_in_use_is_not_deleted(hosts):
    """Nomad asks the driver before it checks its own claims."""
    refusal = hosts[0].attempt("nomad volume delete shared")
    assert refusal.returncode != 0 and "has it mounted at /opt/nomad/data/" in refusal.stdout, refusal.stdout
    await_writes(hosts)
    hosts[0].run("nomad job stop -detach app")
    await_unmounts(hosts)
    hosts[0].run("nomad volume delete shared")
    assert not (hosts[1].mount / SHARED).exists()


def test_a_name_is_one_directory_in_all_namespaces(hosts):
    """The page warns of it."""
    hosts[0].run("""nomad namespace apply other
        nomad volume create volume.hcl
        nomad volume create -namespace other volume.hcl""")
    assert [each["ExternalID"] for each in api("volumes?type=csi&namespace=*")] == [SHARED, SHARED]
