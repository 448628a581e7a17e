# SPDX-License-Identifier: MIT
"""raftfs-csi publishes a volume with a single-node access mode on one host at a time."""
import os

import pytest

import released
from cluster import run
from commands import ctl
from csi_driver import (MIB, ONE_HOST, ONE_HOST_READER, ONE_HOST_WRITER, ONE_POD, ONE_WRITER, Driver,
                        capability, mounts_below, refused)
from disks import small_disks

pytestmark = pytest.mark.long


@pytest.fixture
def hosts(cluster):
    cluster.start(2)
    with Driver(cluster.nodes[0]) as old, Driver(cluster.nodes[1]) as new:
        yield old, new


def held_by(driver, text=""):
    return refused("FAILED_PRECONDITION", text or f"{driver.node.name} has it mounted at {driver.pods}/")


def begin_publish(driver, volume, mode=ONE_HOST):
    return driver.begin("Node/NodePublishVolume", {1: volume, 4: f"{driver.pods}/pod", 5: capability(mode)})


def test_a_claim_passes_on_when_the_last_pod_has_ended(hosts):
    old, new = hosts
    volume, _ = old.create("pvc")
    for pod in "first", "second":
        old.publish(volume, pod, mode=ONE_HOST, group="2000")
    old.unpublish(volume, "first")
    with held_by(old, "Recreate"):
        new.publish(volume, mode=ONE_HOST, group="3000")
    assert os.listdir(new.pods) == ["socket"] and os.stat(f"{old.pods}/second").st_gid == 2000
    old.unpublish(volume, "second")
    old.await_records()
    new.publish(volume, mode=ONE_HOST)
    with held_by(new):
        old.publish(volume, mode=ONE_HOST)


def test_each_single_node_mode_is_refused_also_to_readers_and_for_static_volumes(hosts):
    old, new = hosts
    for volume in "apps/web", "apps%2Fweb":
        ctl(old.node, "volume", "create", volume)
    claim, _ = old.create("pvc")
    old.publish("apps/web", "static", mode=ONE_HOST_WRITER)
    old.publish(claim, mode=ONE_HOST_READER)
    with held_by(old):
        new.publish("apps/web", mode=ONE_HOST_WRITER)
    for mode in ONE_HOST_READER, ONE_POD:
        with held_by(old):
            new.publish(claim, readonly=True, mode=mode)
    new.publish("apps%2Fweb", "other", mode=ONE_HOST)
    new.publish(claim, "shared")  # as after its PersistentVolume was made ReadWriteMany


def test_a_single_writer_has_readers_on_other_hosts(hosts):
    old, new = hosts
    volume, _ = old.create("pvc")
    new.publish(volume, "reader", readonly=True, mode=ONE_WRITER)
    old.publish(volume, "writer", mode=ONE_WRITER)
    old.publish(volume, "reader", readonly=True, mode=ONE_WRITER)
    with held_by(old):
        new.publish(volume, "writer", mode=ONE_WRITER)
    old.unpublish(volume, "writer")
    old.await_records(pvc="reader (read-only)")
    new.publish(volume, "writer", mode=ONE_WRITER)


def test_of_two_hosts_that_ask_at_once_one_gets_the_claim(hosts):
    """In turn with and without a directory of records, which another condition guards."""
    volume, _ = hosts[0].create("pvc")
    other, _ = hosts[0].create("other")
    for has_directory in False, True:
        for driver in hosts if has_directory else ():
            driver.publish(other, "other")
        calls = [begin_publish(driver, volume) for driver in hosts]
        assert sorted(call.code().name for call in calls) == ["FAILED_PRECONDITION", "OK"]
        for driver in hosts:
            driver.unpublish(volume)
            driver.await_records(**{"other": "other"} if has_directory else {})


def test_a_lost_host_holds_its_claims_until_it_returns_or_is_removed(cluster):
    cluster.start(3)
    with Driver(cluster.others(cluster.leader())[0]) as old, Driver(cluster.leader()) as new:
        def lose_the_holder_of(name):
            old.publish(new.create(name)[0], name, mode=ONE_HOST)
            old.kill()
            old.node.kill()
            new.node.wait("the loss", lambda status: "up=no" in status[f"replica.{old.node.name}"])
            with held_by(old, f"raftfsctl members remove {old.node.name}"):
                new.publish(f"kubernetes/{name}", name, mode=ONE_HOST)

        lose_the_holder_of("rebooted")
        old.node.restart()
        old.start()
        old.await_records()
        new.publish("kubernetes/rebooted", "rebooted", mode=ONE_HOST)

        lose_the_holder_of("removed")
        ctl(new.node, "members", "remove", old.node.name)
        new.publish("kubernetes/removed", "removed", mode=ONE_HOST)


def test_a_driver_that_dies_before_the_bind_lets_go_when_it_is_back(hosts):
    old, new = hosts
    volume, _ = old.create("pvc")
    old.kill()
    old.wrapper = ["strace", "-f", "-o", "/dev/null", "-e", "trace=move_mount",
                   "-e", "inject=move_mount:error=EIO:signal=KILL"]
    old.start()
    assert begin_publish(old, volume).code().name == "UNAVAILABLE" and not mounts_below(old.pods)
    old.kill()
    with held_by(old):
        new.publish(volume, mode=ONE_HOST)
    old.wrapper = []
    old.start()
    old.await_records()
    new.publish(volume, mode=ONE_HOST)


def test_a_record_stays_while_its_bind_is_slow_to_appear(hosts):
    """A change of the mount table makes the driver compare it with the records."""
    old, new = hosts
    volume, other = (old.create(name)[0] for name in ("pvc", "other"))
    old.publish(other, "other")
    old.kill()
    old.wrapper = ["strace", "-f", "-o", "/dev/null", "-e", "trace=move_mount",
                   "-e", "inject=move_mount:delay_enter=3600s", "setpriv", "--pdeathsig", "KILL"]
    old.start()
    call = begin_publish(old, volume)
    old.await_records(pvc="pod", other="other")
    run("umount", "--lazy", f"{old.pods}/other")
    old.await_records(pvc="pod")
    with held_by(old):
        new.publish(volume, mode=ONE_HOST)
    assert not call.done()
    old.process.kill()  # strace, and with it the driver


def test_the_last_releases_driver_is_a_holder(cluster):
    cluster.start(2)
    program = released.released(released.PREVIOUS, released.CSI_PROGRAM)
    with Driver(cluster.nodes[0], program=program) as old, Driver(cluster.nodes[1]) as new:
        held, both = (old.create(name)[0] for name in ("held", "both"))
        new.publish(both, "both", mode=ONE_HOST)
        for volume, pod in (held, "held"), (both, "both"):
            old.publish(volume, pod, mode=ONE_HOST)
        old.await_records(held="held", both="both")
        with held_by(old):
            new.publish(held, mode=ONE_HOST)
        new.publish(both, "both", mode=ONE_HOST)  # a restarted kubelet repeats its calls
        with held_by(old):
            new.publish(both, "further", mode=ONE_HOST)


def test_a_claim_is_not_taken_without_room_for_its_record(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]) as (disk,):
        cluster.start_all()
        with Driver(node) as csi:
            held, late = (csi.create(name)[0] for name in ("held", "late"))
            csi.publish(held, "first", mode=ONE_HOST)
            disk.fill()
            with pytest.raises(OSError, match="No space left"):
                for _ in range(64):
                    node.write("big", "x" * MIB)
            csi.publish(held, "second", mode=ONE_HOST)
            with refused("RESOURCE_EXHAUSTED", "delete files"):
                csi.publish(late, mode=ONE_HOST)
            assert len(mounts_below(csi.pods)) == 2


def test_a_static_volume_among_the_claims_stays_on_one_host(hosts):
    """Its path looks like a pod's subPath. The unpublishing makes the driver compare its records."""
    old, new = hosts
    ctl(old.node, "volume", "create", "kubernetes/team/db")
    claim, _ = old.create("pvc")
    old.publish(claim, "other")
    old.publish("kubernetes/team/db", "db", mode=ONE_HOST)
    old.unpublish(claim, "other")
    old.await_records(**{".kubernetes%2Fteam%2Fdb": "db"})
    with held_by(old):
        new.publish("kubernetes/team/db", mode=ONE_HOST)
