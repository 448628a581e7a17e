# SPDX-License-Identifier: MIT
"""test_csi_faults.py - raftfs-csi while it is killed, and while its mount is missing, dead or hangs."""
import contextlib
import itertools
import os
import signal

import grpc
import pytest

from cluster import PATIENCE_S, run
from commands import ctl
from csi_driver import MIB, Driver, capability, creation, mounts_below, refused, volumes
from disks import small_disks
from lingering import LINGER, take_over
from web import until

pytestmark = pytest.mark.long


def calls_about(csi, volume):
    return (lambda: csi.create("new"), lambda: csi.delete(volume), lambda: csi.delete("kubernetes/missing"),
            lambda: csi.expand(volume, 2 * MIB), lambda: csi.publish(volume, "new"),
            lambda: csi.usage(volume))


def test_a_missing_mount_is_an_error(csi):
    volume, _ = csi.create("pvc")
    assert csi.is_ready()
    csi.node.stop()
    os.makedirs(csi.node.path(volume))
    assert not csi.is_ready()
    for call in calls_about(csi, volume):
        with refused("UNAVAILABLE", "no raftfs is mounted"):
            call()
    assert os.listdir(csi.pods) == ["socket"] and os.listdir(csi.node.path("kubernetes")) == ["pvc"]
    os.rmdir(csi.node.path(volume))
    os.rmdir(csi.node.path("kubernetes"))
    csi.node.restart()
    csi.node.wait_quorum(1)
    assert csi.is_ready() and csi.expand(volume, 2 * MIB) == 2 * MIB


def test_binds_of_a_dead_mount(csi):
    volume, _ = csi.create("pvc")
    csi.node.write(f"{volume}/file", "kept")
    target = csi.publish(volume)
    csi.publish(volume, "ending")
    csi.node.kill()
    for call in calls_about(csi, volume):
        with refused("UNAVAILABLE"):
            call()
    csi.unpublish(volume, "ending")
    csi.node.restart()
    csi.node.wait_quorum(1)
    with refused("NOT_FOUND", "that mount is dead"):
        csi.usage(volume)
    csi.publish(volume)
    assert os.listdir(target) == ["file"] and len(mounts_below(csi.pods)) == 1


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_binds_of_a_lingering_mount(cluster, consistency):
    cluster.start(1, ["-o", f"{LINGER},timeout={PATIENCE_S},consistency={consistency}"])
    (node,) = cluster.nodes
    with Driver(node) as csi:
        volume, _ = csi.create("pvc")
        node.write(f"{volume}/file", "kept")
        target = csi.publish(volume)
        csi.publish(volume, "ending")
        node.kill()
        try:
            waiting = csi.begin("Node/NodePublishVolume", {1: volume, 4: f"{csi.pods}/new", 5: capability()})
            csi.unpublish(volume, "ending")
            assert csi.is_ready() and not waiting.done()
        finally:
            take_over(node)
        waiting.result()

        # With no call of the driver since: its lookup would put a dropped name back.
        node.kill()
        take_over(node)
        assert os.listdir(target) == ["file"]
        with open("/proc/self/mountinfo") as f:
            assert [line[3] for line in map(str.split, f) if line[4] == target] == [f"/{volume}"]
        run("mount", "--mkdir", "--rbind", target, f"{csi.pods}/container")
        assert os.listdir(f"{csi.pods}/container") == os.listdir(f"{csi.pods}/new") == ["file"]


def test_calls_that_wait_for_the_mount_delay_no_others(csi):
    threads = f"/proc/{csi.process.pid}/task"
    idle = len(os.listdir(threads))
    volume, _ = csi.create("pvc")
    csi.publish(volume)
    csi.node.pause()
    try:
        twins = [csi.begin("Controller/CreateVolume", creation("twin")) for _ in range(2)]
        (second,) = until("a refusal", lambda: [call for call in twins if call.done()])
        with refused("ABORTED", "an earlier call"):
            second.result()
        with refused("ABORTED"):
            csi.delete("kubernetes/twin")
        twins.remove(second)
        twins[0].cancel()  # as a sidecar does after its timeout

        missing = [csi.begin("Node/NodePublishVolume", {1: "missing", 4: f"{csi.pods}/{i}", 5: capability()})
                   for i in range(128)]
        until("a thread for each", lambda: len(os.listdir(threads)) == idle + 1 + 128)
        with refused("UNAVAILABLE", "128 such calls are waiting"):
            csi.publish(volume, "further")
        assert csi.is_ready() and csi.call("Registration/GetInfo")[2] == [b"raftfs.csi"]
        csi.unpublish(volume)
        assert os.listdir(csi.pods) == ["socket"]
    finally:
        csi.node.resume()
    assert {call.code().name for call in missing} == {"NOT_FOUND"}
    until("the end of the calls", lambda: len(os.listdir(threads)) == idle)
    assert csi.create("twin") == ("kubernetes/twin", MIB)


def test_without_a_quorum_nothing_counts_as_missing(cluster):
    cluster.start(2, options=["-o", "consistency=local,timeout=0.5"])
    one, two = cluster.nodes
    with Driver(one) as csi:
        def create():
            with contextlib.suppress(grpc.RpcError):  # the timeout is short
                return csi.create("pvc")

        volume, _ = until("the creation", create)
        two.kill()
        one.wait("the loss of the quorum", lambda status: status["quorum"] != "yes")
        for call in calls_about(csi, volume):
            with refused("UNAVAILABLE", "raftfsctl status"):
                call()
        assert csi.is_ready() and os.listdir(csi.pods) == ["socket"]


def test_a_long_timeout_does_not_prolong_a_call(cluster):
    cluster.start(2, options=["-o", "timeout=3600"])
    one, two = cluster.nodes
    with Driver(one) as csi:
        two.kill()
        with refused("UNAVAILABLE", "raftfsctl status"):
            csi.create("pvc")
        with refused("ABORTED", "an earlier call"):
            csi.create("pvc")
        two.restart()

        def create():
            with contextlib.suppress(grpc.RpcError):
                return csi.create("pvc")

        assert until("the creation", create) == ("kubernetes/pvc", MIB)


def test_a_part_of_the_tree_or_a_read_only_mount_is_not_enough(csi):
    volume, _ = csi.create("pvc")
    view = Driver(csi.node, "view")
    view.argv = lambda *_: [*Driver.argv(view), "-m", f"{view.pods}/mount"]
    run("mount", "--mkdir", "--bind", csi.node.path("kubernetes"), f"{view.pods}/mount")
    with view:
        with refused("UNAVAILABLE", "no raftfs is mounted"):
            view.delete(volume)
        run("mount", "--bind", "-o", "ro", csi.node.mount, f"{view.pods}/mount")
        with refused("FAILED_PRECONDITION", "read-only"):
            view.publish(volume)
        view.publish(volume, readonly=True)


def test_the_mount_of_a_client_is_not_enough(fleet):
    fleet.start(1)
    client = fleet.client(fleet.volume("web", "rw"))
    with Driver(client) as csi:
        for call in calls_about(csi, "web"):
            with refused("FAILED_PRECONDITION", "the mount of a member"):
                call()
    assert os.listdir(client.mount) == []


def test_a_claim_is_deleted_while_the_disk_is_full(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]) as (disk,):
        cluster.start_all()
        with Driver(node) as csi:
            volume, _ = csi.create("pvc")
            folder = volume + f"/{'d' * 100}" * 20
            puts = "".join(f"put {folder}/{i} x\n" for i in range(100))
            node.write(".raft/txn", f"mkdirs {folder}\n{puts}mkdirs {volume}{'/e' * 70}\ncommit\n")
            disk.fill()
            with pytest.raises(OSError, match="No space left"):
                for _ in range(64):
                    node.write("big", "x" * MIB)
            with refused("RESOURCE_EXHAUSTED", "No space left"):
                csi.create("more")
            csi.delete(volume)
            assert os.listdir(node.path("kubernetes")) == [".claims"]


def failure(csi, fault, step, call):
    """The status after a fault in place of that request to the cluster; None if the call has fewer."""
    faulty = Driver(csi.node, "faulty")
    faulty.wrapper = ["strace", "-f", "-o", "/dev/null", "-e", "trace=write",
                      "-e", f"inject=write:{fault}:when={step}",
                      "-P", csi.node.path(".raft/txn"), "-P", csi.node.path(".raft/volumes")]
    with faulty:
        try:
            call(faulty)
            return None
        except grpc.RpcError as error:
            return error.code().name


def interrupted(csi, fault, step, call):
    code = failure(csi, fault, step, call)
    assert code in (None, "UNAVAILABLE")
    return code


@pytest.mark.parametrize("fault", ["error=EIO:signal=KILL", "error=ETIMEDOUT"])
def test_each_step_can_be_the_last(csi, fault):
    node, volume = csi.node, "kubernetes/pvc"

    def check_deletion():
        csi.delete(volume)
        assert not volumes(node) and not os.path.exists(node.path(volume))
        assert not os.path.exists(node.path("kubernetes/.claims/pvc"))

    for step in itertools.count(1):
        if not interrupted(csi, fault, step, lambda driver: driver.create("pvc")):
            break
        assert csi.create("pvc") == (volume, MIB) and volumes(node)[volume]["quota"] == str(MIB)
        assert os.stat(node.path(volume)).st_mode & 0o777 == 0o777
        check_deletion()
        assert interrupted(csi, fault, step, lambda driver: driver.create("pvc"))
        check_deletion()
    assert step > 6

    half_deleted = 0
    for step in itertools.count(1):
        csi.create("pvc")
        node.write(".raft/txn", "".join(f"put {volume}/{i} x\n" for i in range(300)) + "commit\n")
        if not interrupted(csi, fault, step, lambda driver: driver.delete(volume)):
            break
        if volume in volumes(node):
            assert len(os.listdir(node.path(volume))) == 300
        else:
            half_deleted += 1
            with refused("NOT_FOUND"):
                csi.publish(volume)
            with refused("NOT_FOUND"):
                csi.expand(volume, 2 * MIB)
            with refused("ABORTED", "until its deletion is complete"):
                csi.create("pvc")
        check_deletion()
    assert half_deleted == 4


def test_a_creation_that_is_refused_for_good_leaves_nothing(csi):
    """The provisioner then forgets a deleted claim, without a DeleteVolume."""
    path, codes = csi.node.path("kubernetes/pvc"), set()
    for step in itertools.count(1):
        code = failure(csi, "error=ENOSPC", step, lambda driver: driver.create("pvc"))
        if not code:
            break
        assert code == ("UNAVAILABLE" if os.path.exists(path) else "RESOURCE_EXHAUSTED"), step
        codes.add(code)
        csi.delete("kubernetes/pvc")
    assert len(codes) == 2


def test_a_creation_removes_no_files(csi):
    """The record is empty, as after a crash, and the directory cannot become a volume."""
    csi.node.shell("mkdir -p kubernetes/.claims kubernetes/pvc; : > kubernetes/.claims/pvc")
    csi.node.write("kubernetes/pvc/.status", "kept")
    with refused("UNAVAILABLE", "rename it"):
        csi.create("pvc")
    assert csi.node.read("kubernetes/pvc/.status") == "kept"


def test_a_stalled_deletion_delays_no_other_call_and_spares_a_later_claim(csi):
    volume, _ = csi.create("pvc")
    csi.node.write(f"{volume}/file", "old")
    slow = Driver(csi.node, "slow")
    # It waits before its fourth transaction, which removes the file, until the tracer is killed.
    slow.wrapper = ["strace", "-DD", "-f", "-o", "/dev/null", "-e", "trace=write",
                    "-P", csi.node.path(".raft/txn"),
                    "-e", "inject=write:delay_enter=1000s:when=4"]
    with slow:
        deletion = slow.begin("Controller/DeleteVolume", {1: volume})
        with open(f"/proc/{slow.process.pid}/status") as f:
            (tracer,) = (int(line.split()[1]) for line in f if line.startswith("TracerPid:"))
        try:
            until("the deletion", lambda: volume not in volumes(csi.node))
            with refused("ABORTED"):
                slow.delete(volume)
            ctl(csi.node, "volume", "create", "other")
            slow.publish("other")

            csi.delete(volume)
            csi.create("pvc")
            csi.node.write(f"{volume}/file", "new")
        finally:
            os.kill(tracer, signal.SIGKILL)
        assert deletion.code().name in ("ABORTED", "UNAVAILABLE")
    assert csi.node.read(f"{volume}/file") == "new"
