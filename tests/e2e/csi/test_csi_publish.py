# SPDX-License-Identifier: MIT
"""test_csi_publish.py - raftfs-csi's bind mounts."""
import errno
import os
import pathlib

import pytest

from cluster import run
from commands import as_user, ctl
from csi_driver import MANY_READERS, ONE_HOST, ONE_POD, Driver, capability, mounts_below, refused, volumes
from waiting import eventually

pytestmark = pytest.mark.long


def delete_by_hand(csi, volume):
    """The driver refuses while it is published."""
    ctl(csi.node, "volume", "remove", volume)
    csi.node.write(".raft/txn", f"rmtree {volume}\ncommit\n")
    csi.delete(volume)


def test_flags_and_repetition(csi):
    volume, _ = csi.create("pvc")
    for pod, wanted, options in (("plain", {"rw"}, {}), ("readonly", {"ro"}, {"readonly": True}),
                                 ("mode", {"ro"}, {"mode": MANY_READERS}),
                                 ("wins", {"ro"}, {"readonly": True, "flags": ["rw"]}),
                                 ("flags", {"ro", "noexec", "noatime"}, {"flags": ["ro,noexec", "noatime"]})):
        target = csi.publish(volume, pod, **options)
        csi.publish(volume, pod, **options)
        (flags,) = (flags for path, flags in mounts_below(csi.pods) if path == target)
        assert flags == wanted | {"nosuid", "nodev", "noatime"}
    with pytest.raises(OSError) as error:
        os.mkdir(f"{csi.pods}/readonly/new")
    assert error.value.errno == errno.EROFS
    os.mkdir(f"{csi.pods}/plain/new")

    for pod, options in ("plain", {"readonly": True}), ("readonly", {}), ("plain", {"flags": ["noexec"]}):
        with refused("ALREADY_EXISTS", "other mount options"):
            csi.publish(volume, pod, **options)
    with refused("ALREADY_EXISTS", "another mount"):
        csi.publish(csi.create("other")[0], "plain")
    for flag, quoted in ("suid", "'suid'"), ("ro,dev", "'dev'"), ("password=secret", "'password'"):
        with refused("INVALID_ARGUMENT", quoted):
            csi.publish(volume, flags=[flag])
    assert len(mounts_below(csi.pods)) == 5


def test_a_claim_for_one_pod_is_published_once(csi):
    volume, _ = csi.create("pvc")
    first = csi.publish(volume, "first", mode=ONE_POD, group="2000")
    csi.publish(csi.create("pvc2")[0], "neighbour", mode=ONE_POD)
    csi.kill()
    csi.start()
    for readonly in False, True:
        with refused("FAILED_PRECONDITION", f"still mounted at {first}"):
            csi.publish(volume, "second", readonly, mode=ONE_POD, group="3000")
    assert os.stat(first).st_gid == 2000 and not os.path.exists(f"{csi.pods}/second")
    run("mount", "--mkdir", "--bind", first, f"{csi.pods}/twin")
    csi.publish(volume, "first", mode=ONE_POD)
    for pod in "first", "twin":
        csi.unpublish(volume, pod)
    csi.publish(volume, "second", mode=ONE_POD)

    shared, _ = csi.create("shared")
    for pod in "one", "two":
        csi.publish(shared, pod, mode=ONE_HOST)


def test_of_two_pods_that_start_at_once_one_gets_the_claim(csi):
    volume, _ = csi.create("pvc")
    csi.node.pause()
    try:
        calls = [csi.begin("Node/NodePublishVolume",
                           {1: volume, 4: f"{csi.pods}/{pod}", 5: capability(ONE_POD)}) for pod in "ab"]
        eventually("a refusal", lambda: any(call.done() for call in calls))
    finally:
        csi.node.resume()
    assert sorted(call.code().name for call in calls) == ["ABORTED", "OK"]
    assert len(mounts_below(csi.pods)) == 1


def test_a_dead_bind_does_not_keep_a_claim_from_the_next_pod(csi):
    volume, _ = csi.create("pvc")
    csi.publish(volume, "deleted", mode=ONE_POD)
    delete_by_hand(csi, volume)
    csi.create("pvc")
    csi.publish(volume, "crashed", mode=ONE_POD)
    csi.node.kill()
    csi.node.restart()
    csi.node.wait_quorum(1)
    assert os.listdir(csi.publish(volume, "next", mode=ONE_POD)) == []


def test_a_bind_reaches_the_host_with_its_flags(csi):
    """In a container, with Bidirectional propagation."""
    volume, _ = csi.create("pvc")
    contained = Driver(csi.node, "contained")
    contained.wrapper = ["unshare", "--mount", "--propagation", "unchanged"]
    run("mount", "--mkdir", "--make-shared", "-t", "tmpfs", "tmpfs", f"{contained.pods}/kubelet")
    with contained:
        target = contained.publish(volume, "kubelet/pod", readonly=True)
        assert dict(mounts_below(contained.pods))[target] >= {"ro", "nosuid", "nodev"}
        contained.unpublish(volume, "kubelet/pod")
        assert os.listdir(f"{contained.pods}/kubelet") == []


def test_a_kubelet_directory_that_is_bound_upon_itself(csi):
    """Propagation gives each bind a hidden twin with the same path, and one unmount removes both."""
    volume, _ = csi.create("pvc")
    top = f"{csi.pods}/shared"
    run("sh", "-ec", f"""mount --mkdir --make-shared -t tmpfs tmpfs {top}; mkdir {top}/kubelet
        mount --bind {top}/kubelet {top}/kubelet""")
    try:
        csi.publish(volume, "shared/kubelet/pod")
        assert len(mounts_below(f"{top}/kubelet")) == 2
        csi.unpublish(volume, "shared/kubelet/pod")
        assert os.listdir(f"{top}/kubelet") == [] and not mounts_below(f"{top}/kubelet")
    finally:
        run("umount", "--lazy", top)


def test_pods_of_any_user_with_fsgroup_and_subpath(csi):
    volume, _ = csi.create("pvc")
    target = csi.publish(volume)
    # The kubelet's directories are closed to these users, so they start in the volume.
    assert as_user(1001, "sh", "-ec", "echo one > file; ln -s /absent link; ln -s ../.. up",
                   cwd=target).returncode == 0
    assert "denied" in as_user(1001, "sh", "-ec", f"cat {volume}/file", cwd=csi.node.mount).stderr

    # What the kubelet does.
    run("sh", "-ec", f"""cd {target}; chgrp -hR 2000 .; chmod -R g+rwX .; chmod g+s .; mkdir -m 2770 sub
        mkdir ../subpath; mount --bind sub ../subpath""")
    assert as_user(1002, "sh", "-ec", "echo two >> file", groups=[2000], cwd=target).returncode == 0
    assert as_user(1002, "sh", "-ec", "echo three > file", groups=[2000],
                   cwd=f"{csi.pods}/subpath").returncode == 0
    assert os.stat(csi.node.path(f"{volume}/sub/file")).st_gid == 2000

    assert csi.create("pvc")[0] == volume
    csi.publish(volume, "second")
    assert (os.stat(target).st_mode & 0o7777, os.stat(target).st_gid) == (0o2777, 2000)


def test_a_static_volume_and_ids_that_name_none(csi, top):
    node = csi.node
    ctl(node, "volume", "create", "apps/web")
    node.shell(f"echo shared > apps/web/file; mkdir apps/web/sub; ln -s apps alias; ln -s {top} apps/web/out;"
               "ln -s web apps/link")
    assert pathlib.Path(csi.publish("apps/web", "web"), "file").read_text() == "shared\n"
    assert csi.usage("apps/web", "web")[1] == (99997, 100000, 3)

    for code, ids in {
        "NOT_FOUND": ["missing", "apps/missing/x", "apps", "apps/web/sub", "apps/web/file",
                      "apps/link", "apps/we"],
        "FAILED_PRECONDITION": ["alias/web", "apps/web/out/node1"],
        "PERMISSION_DENIED": [".raft/local/apps/web"],
        "INVALID_ARGUMENT": ["", ".", "..", "/apps/web", "apps/web/", "apps//web", "apps/./web",
                             "apps/web/../web",
                             "apps/web\0x", "apps/web\ncommit", "n" * 256, "n/" * 3000 + "n"],
    }.items():
        for volume in ids:
            with refused(code):
                csi.publish(volume)
            if volume:
                csi.unpublish(volume)
    with refused("INVALID_ARGUMENT", "attribute 'subdir'"):
        csi.call("Node/NodePublishVolume",
                 {1: "apps/web", 4: f"{csi.pods}/pod", 5: capability(), 8: {1: "subdir"}})
    assert sorted(os.listdir(csi.pods)) == ["socket", "web"] and list(volumes(node)) == ["apps/web"]
    with refused("NOT_FOUND", "not published"):
        csi.usage("apps/web", ".")


def test_targets(csi):
    volume, _ = csi.create("pvc")
    run("sh", "-ec", f"""cd {csi.pods}; mkdir real full tmpfs whole; touch file full/file; ln -s real link
        mount -t tmpfs tmpfs tmpfs; mount --bind {csi.node.mount} whole""")
    for pod in "link", "file", "tmpfs", "whole":
        with refused("ALREADY_EXISTS"):
            csi.publish(volume, pod)
    for pod in "link", "file", "tmpfs", "whole", "full":
        with refused("FAILED_PRECONDITION", "cannot remove"):
            csi.unpublish(volume, pod)
    for pod in "link/", "link/.", "real/..":
        with refused("INVALID_ARGUMENT"):
            csi.publish(volume, pod)
    assert len(mounts_below(csi.pods)) == 2 and os.path.exists(f"{csi.pods}/full/file")

    # The kubelet's directory may be a link. An open file does not keep a pod from ending.
    with open(f"{csi.publish(volume, 'link/pod')}/open", "w"):
        csi.unpublish(volume, "link/pod")
    csi.unpublish(volume, "gone/pod")
    assert os.listdir(f"{csi.pods}/real") == [] and os.listdir(csi.node.path(volume)) == ["open"]


def test_the_bind_of_a_deleted_volume_is_replaced(csi):
    volume, _ = csi.create("pvc")
    target = csi.publish(volume)
    delete_by_hand(csi, volume)
    with refused("NOT_FOUND"):
        csi.publish(volume)
    csi.create("pvc")
    csi.node.write(f"{volume}/file", "new")
    csi.publish(volume)
    assert os.listdir(target) == ["file"] and len(mounts_below(csi.pods)) == 1


def test_a_report_of_usage_repairs_a_bind_whose_name_was_dropped(csi):
    """After a failed lookup the kernel refuses to bind the target, so no container could restart."""
    volume, _ = csi.create("pvc")
    target = csi.publish(volume)
    csi.node.write(".raft/txn", f"rename {volume} away\ncommit\n")
    assert not os.path.exists(csi.node.path(volume))
    csi.node.write(".raft/txn", f"rename away {volume}\ncommit\n")
    csi.usage(volume)
    run("mount", "--mkdir", "--rbind", target, f"{csi.pods}/container")
