# SPDX-License-Identifier: MIT
"""raftfs-csi deletes no claim that a host has mounted, and old records keep none from being deleted."""
import os
import pathlib

import pytest

from cluster import PATIENCE_S, run
from commands import ctl
from csi_driver import MIB, Driver, refused, volumes
from disks import small_disks
from lingering import LINGER, take_over
from restores import back_up, restore
from waiting import eventually

pytestmark = pytest.mark.long
MOUNTS = "kubernetes/.mounts"


def forge(node, driver, claim):
    """A record as a backup or an earlier driver has left it."""
    node.write(".raft/txn", f"mkdirs {MOUNTS}/{driver}\nput {MOUNTS}/{driver}/{claim} /old\ncommit\n")


def await_member(node, other, up):
    node.wait(f"up={up}", lambda status: f"up={up}" in status[f"replica.{other.name}"])


def await_the_leaders_word(node, lost):
    def has_it(status):
        if status["leader"] in ("-", lost.name) or "up=no" not in status[f"replica.{lost.name}"]:
            return False
        return status["state"] == "leader" or ("lag=-1" in status[f"member.{lost.name}"]
                                               and "lag=-1" not in status[f"member.{status['leader']}"])

    node.wait(f"the leader's word on {lost.name}", has_it)


def test_a_claim_that_another_host_has_mounted(cluster):
    cluster.start(2)
    with Driver(cluster.nodes[0]) as here, Driver(cluster.nodes[1]) as there:
        volume, _ = here.create("pvc")
        file = pathlib.Path(there.publish(volume, "first pod"), "file")
        file.write_text("kept")
        there.publish(volume, "second", readonly=True)
        there.await_records(pvc="first pod")
        assert os.stat(here.node.path(MOUNTS)).st_mode & 0o777 == 0o700
        here.delete(here.create("pv")[0])

        there.kill()  # its pods go on
        await_member(here.node, there.node, "yes")
        with refused("FAILED_PRECONDITION", f"{there.node.name} has it mounted at {there.pods}/first pod."):
            here.delete(volume)
        assert file.read_text() == "kept" and volume in volumes(here.node)

        there.start()
        there.unpublish(volume, "first pod")
        there.await_records(pvc="second (read-only)")
        run("umount", "--lazy", f"{there.pods}/second")
        there.await_records()
        here.delete(volume)
        assert not volumes(here.node)


def test_its_own_host_counts_at_once(csi):
    for _ in range(10):
        volume, _ = csi.create("pvc")
        target = csi.publish(volume)
        with refused("FAILED_PRECONDITION", f"{csi.node.name} has it mounted at {target}."):
            csi.delete(volume)
        csi.unpublish(volume)
        csi.delete(volume)


def test_it_writes_only_what_differs(csi):
    ctl(csi.node, "volume", "create", "static")
    csi.publish("static", "static")
    for name in "a", "b":
        csi.publish(csi.create(name)[0], name)
    csi.await_records(a="a", b="b", **{".static": "static"})
    record = csi.node.path(f"{MOUNTS}/{csi.node.name}@{csi.node.name}/a")
    before = os.getxattr(record, "user.raftfs.revision")
    csi.kill()
    csi.start()
    csi.publish("kubernetes/a", "again")
    csi.unpublish("static", "static")
    csi.unpublish("kubernetes/b", "b")
    csi.await_records(a="a")
    csi.publish("kubernetes/b", "b")
    csi.await_records(a="a", b="b")
    assert os.getxattr(record, "user.raftfs.revision") == before


def test_a_restore_leaves_the_records_alone(csi, top):
    """The driver would undo its changes meanwhile, and so make it fail."""
    earlier, later = (csi.create(name)[0] for name in ("earlier", "later"))
    csi.publish(earlier)
    csi.await_records(earlier="pod")
    backup = back_up(csi.node, top)
    csi.unpublish(earlier)
    csi.await_records()
    assert restore(csi.node, backup, "/") == [f"attributes {MOUNTS}/"]
    csi.publish(later)
    csi.await_records(later="pod")
    assert restore(csi.node, backup, "/") == [f"attributes {MOUNTS}/"]


def test_records_from_a_backup_are_corrected(csi):
    used, unused = (csi.create(name)[0] for name in ("used", "unused"))
    csi.publish(used)
    csi.await_records(used="pod")
    own = f"{csi.node.name}@{csi.node.name}"
    csi.node.write(".raft/txn", f"rename {MOUNTS}/{own}/used {MOUNTS}/{own}/unused\ncommit\n")
    forge(csi.node, "former@host", "unused")
    csi.delete(unused)
    assert os.listdir(csi.node.path(MOUNTS)) == [own]
    csi.await_records(used="pod")


def test_the_record_of_a_driver_that_is_gone_is_named(csi):
    volume, _ = csi.create("pvc")
    record = f"{MOUNTS}/{csi.node.name}@renamed/pvc"
    forge(csi.node, f"{csi.node.name}@renamed", "pvc")
    with refused("FAILED_PRECONDITION", f"remove {record}"):
        csi.delete(volume)
    os.unlink(csi.node.path(record))
    csi.delete(volume)


@pytest.mark.parametrize("asked", ["follower", "leader"])
def test_a_member_that_is_down_and_its_dead_binds_do_not_count(cluster, asked):
    cluster.start(3)
    near, far = cluster.others(cluster.leader())
    with Driver(cluster.leader() if asked == "leader" else near) as here, Driver(far) as there:
        for name in "a", "b":
            there.publish(here.create(name)[0], name)
        there.await_records(a="a", b="b")
        there.node.kill()
        await_the_leaders_word(here.node, there.node)
        here.delete("kubernetes/a")
        there.node.restart()
        there.await_records()
        there.delete("kubernetes/b")


def test_a_host_that_only_the_leader_reaches_counts(cluster):
    cluster.add_namespaces(3)
    cluster.start_all()
    near, far = cluster.others(cluster.leader())
    with Driver(near) as here, Driver(far) as there:
        volume, _ = here.create("pvc")
        file = pathlib.Path(there.publish(volume), "file")
        for node in near, far:  # isolated ports of a bridge reach only its other ports
            run("bridge", "link", "set", "dev", node.outside, "isolated", "on")
        await_member(near, far, "no")
        file.write_text("kept")
        with refused("FAILED_PRECONDITION", f"{far.name} has it mounted"):
            here.delete(volume)
        assert file.read_text() == "kept"


def test_a_pod_counts_on_other_hosts_as_soon_as_it_starts(cluster):
    cluster.start(2)
    with Driver(cluster.nodes[0]) as here, Driver(cluster.nodes[1]) as there:
        volume, _ = here.create("pvc")
        there.publish(volume)
        there.kill()
        with refused("FAILED_PRECONDITION", f"{there.node.name} has it mounted"):
            here.delete(volume)


def test_a_half_deleted_claim_keeps_its_files_while_it_is_mounted(csi):
    """As if a pod had started between a deletion's check and its first step."""
    volume, _ = csi.create("pvc")
    file = pathlib.Path(csi.publish(volume), "file")
    file.write_text("kept")
    ctl(csi.node, "volume", "remove", volume)
    with refused("FAILED_PRECONDITION", "is in use"):
        csi.delete(volume)
    assert file.read_text() == "kept"
    csi.unpublish(volume)
    csi.delete(volume)


def test_a_pod_ends_without_a_quorum(cluster):
    cluster.start(2)
    one, two = cluster.nodes
    with Driver(one) as csi:
        volume, _ = csi.create("pvc")
        csi.publish(volume)
        csi.await_records(pvc="pod")
        two.kill()
        one.wait("the loss of the quorum", lambda status: not status["quorum"].startswith("yes"))
        csi.unpublish(volume)
        two.restart()
        csi.await_records()


def test_the_driver_can_exit_while_its_records_wait_for_a_daemon(cluster):
    """The kubelet starts the next daemon only once the old pod has no process left."""
    cluster.start(1, ["-o", f"{LINGER},timeout={PATIENCE_S}"])
    (node,) = cluster.nodes
    with Driver(node) as csi:
        target = csi.publish(csi.create("pvc")[0])
        csi.await_records(pvc="pod")

        def has_the_mount_open():
            return node.mount in run("ls", "-l", f"/proc/{csi.process.pid}/fd", check=False).stdout.split()

        csi.kill()
        node.kill()
        try:
            csi.start()
            run("umount", "--lazy", "--no-canonicalize", target)
            eventually("a comparison", has_the_mount_open)
            csi.process.terminate()
            assert csi.process.wait(PATIENCE_S) == 0
            csi.reap()
        finally:
            take_over(node)
        csi.start()
        csi.await_records()


def test_a_controller_with_the_hosts_name_keeps_no_records(csi):
    volume, _ = csi.create("pvc")
    controller = Driver(csi.node, "controller")
    controller.wrapper = ["setpriv", "--bounding-set", "-sys_admin"]
    with controller:
        csi.kill()
        forge(csi.node, f"{csi.node.name}@{csi.node.name}", "pvc")  # as of binds that it cannot see
        with refused("FAILED_PRECONDITION", "mounted at /old."):
            controller.delete(volume)


def test_a_record_goes_while_the_disk_is_full(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]) as (disk,):
        cluster.start_all()
        with Driver(node) as csi:
            ending, staying, late = (csi.create(name)[0] for name in ("ending", "staying", "late"))
            csi.publish(ending, "ending")
            csi.publish(staying, "staying")
            csi.await_records(ending="ending", staying="staying")
            disk.fill()
            with pytest.raises(OSError, match="No space left"):
                for _ in range(64):
                    node.write("big", "x" * MIB)
            csi.publish(late, "late")
            csi.hear("other hosts may not know")
            csi.unpublish(ending, "ending")
            csi.await_records(staying="staying")
