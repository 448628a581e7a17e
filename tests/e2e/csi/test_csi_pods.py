# SPDX-License-Identifier: MIT
"""test_csi_pods.py - fsGroup, and the record of each volume's claim."""
import os
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS, run
from commands import CTL, SOURCE, ctl
from csi_driver import MIB, capability, creation, mounts_below, refused
from protobuf_wire import encode

pytestmark = pytest.mark.long


def test_fs_group(csi, top):
    csi.kill()
    csi.start(options=["-fs-group"])
    assert encode({1: {1: 6}}) in csi.call("Node/NodeGetCapabilities")[1]
    volume, _ = csi.create("pvc")

    def shell(script):
        return csi.node.shell(f"cd {volume}; umask 077; {script}").stdout.split()

    shell(f"mkdir d; touch d/file program {top}/host; chmod 6755 program; mkfifo fifo; ln -s {top}/host link")
    look = f"stat -c %g:%a . d d/file program fifo link {top}/host"
    before = shell(look)
    csi.publish(volume, "reader", readonly=True, group="2000")
    for wrong in "staff", "-1", "4294967295", "1 ":
        with refused("INVALID_ARGUMENT", "not a group ID"):
            csi.publish(volume, group=wrong)
    assert shell(look) == before

    shell("mkdir -p " + "n/" * 257)
    with refused("UNAVAILABLE", "nested too deeply"):
        csi.publish(volume, group="2000")
    assert shell(look)[0] == before[0] and len(mounts_below(csi.pods)) == 1
    shell("rmdir " + "n/" * 257)
    csi.publish(volume, group="2000")
    assert shell(look) == ["2000:2777", "2000:2770", "2000:660", "2000:775", "2000:660", "2000:777", "0:600"]
    shell("chmod 600 d/file")
    csi.publish(volume, "second", group="2000")
    assert shell(look)[2] == "2000:600"


def test_fs_group_passes_names_that_vanish(csi):
    volume, _ = csi.create("pvc")
    csi.node.shell(f"cd {volume}; mkdir d{{1..100}}; touch f{{1..100}}")
    paths = [entry.path for entry in os.scandir(csi.node.path(volume))]
    call = csi.begin("Node/NodePublishVolume", {1: volume, 4: f"{csi.pods}/pod", 5: capability(group="7")})
    run("rm", "-r", *reversed(paths[1:-1]))
    call.result()
    assert {os.stat(path).st_gid for path in (paths[0], paths[-1], f"{csi.pods}/pod")} == {7}


def claims(node, *arguments, text="", status=0):
    done = subprocess.run([f"{SOURCE}/examples/claims.sh", "-m", node.mount, *arguments], input=text,
                          env={"PATH": f"{os.path.dirname(CTL)}:{os.environ['PATH']}"}, capture_output=True,
                          text=True, timeout=PATIENCE_S)
    assert done.returncode == status, done
    return done


def test_a_backup_has_the_claims(csi, cluster, top):
    import yaml  # the short run lacks it

    def create(volume, claim, **how):
        names = [{1: f"csi.storage.k8s.io/pvc/{key}", 2: value}
                 for key, value in (("namespace", "no"), ("name", claim))]
        csi.call("Controller/CreateVolume", {**creation(volume), 3: capability(**how), 4: names})

    node = csi.node
    assert claims(node, "print").stdout == ""
    csi.create("old")  # as by 0.6.0
    assert claims(node, "list").stdout == "kubernetes/old -\n"
    create("retained", "db")
    node.write("kubernetes/retained/secret", "")
    create("current", "db", mode=6, flags=["noexec", "noatime"])
    assert os.listdir(csi.publish("kubernetes/current", mode=6)) == []
    csi.expand("kubernetes/current", 2 * MIB)
    for name in "deleted", "released":
        create(name, name)
    csi.delete("kubernetes/deleted")
    for wrong in "", 'kubernetes/old Bound a" b ReadWriteMany':
        assert "raftfs-csi(8)" in claims(node, "record", text=wrong, status=1).stderr
    claims(node, "record", text="<none>   Bound   a   b   ReadWriteOnce   <none>\n"
           "kubernetes/released   Released   no   released   ReadWriteMany   <none>\n"
           "kubernetes/old   Bound   web   123   ReadWriteMany,ReadOnlyMany   <none>\n")
    assert sorted(os.listdir(node.path("kubernetes/.owners"))) == ["current", "old", "retained"]

    ctl(node, "backup", f"{top}/backup.db")
    new = cluster.add()
    run(RAFTFS, "--restore", f"{top}/backup.db", "-data", new.data, "-id", new.name, "-addr", new.address)
    new.start()
    printed = claims(new, "print", "fast")
    assert "retained: no/db has a later" in printed.stderr and "released: no claim" in printed.stderr
    specs = {pv["metadata"]["name"]: pv["spec"] for pv in yaml.safe_load_all(printed.stdout)}
    old = specs.pop("old")
    assert old["claimRef"]["name"] == "123" and old["accessModes"] == ["ReadWriteMany", "ReadOnlyMany"]
    assert specs == {"current": {
        "claimRef": {"namespace": "no", "name": "db"}, "capacity": {"storage": str(2 * MIB)},
        "accessModes": ["ReadWriteOncePod"], "mountOptions": ["noexec", "noatime"],
        "storageClassName": "fast", "persistentVolumeReclaimPolicy": "Retain",
        "csi": {"driver": "raftfs.csi", "volumeHandle": "kubernetes/current"}}}
