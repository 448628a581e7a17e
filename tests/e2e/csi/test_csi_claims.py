# SPDX-License-Identifier: MIT
"""test_csi_claims.py - raftfs-csi creates, expands and deletes volumes, and only its own."""
import errno
import itertools
import os
import pathlib

import pytest

from commands import ctl
from csi_driver import MIB, Driver, capability, creation, decode, encode, mounts_below, refused, volumes
from restores import back_up, is_killed_at, restore


def leftovers(node):
    paths = pathlib.Path(node.path("kubernetes")).rglob("*")
    return sorted(str(path.relative_to(node.mount)) for path in paths if path.name != ".mounts")


def test_a_claim_from_creation_to_deletion(cluster):
    cluster.start(2)
    with Driver(cluster.nodes[0]) as one, Driver(cluster.nodes[1]) as two:
        assert one.create("pvc-1") == two.create("pvc-1") == ("kubernetes/pvc-1", MIB)
        volume = "kubernetes/pvc-1"
        here, there = (pathlib.Path(driver.publish(volume)) for driver in (one, two))
        (here / "file").write_bytes(b"x" * 1000)
        assert (there / "file").read_bytes() == b"x" * 1000
        assert two.usage(volume) == ((MIB - 4096, MIB, 1000), (9999, 10000, 1))

        with pytest.raises(OSError) as error:
            os.truncate(there / "file", 2 * MIB)
        assert error.value.errno == errno.EDQUOT
        assert one.expand(volume, 1024 * MIB) == one.expand(volume, 1024 * MIB) == 1024 * MIB
        os.truncate(there / "file", 2 * MIB)
        assert volumes(two.node)[volume]["max_files"] == "131072"

        for driver in one, two:
            driver.await_records(**{"pvc-1": "pod"})
        for driver in one, two, two:
            driver.unpublish(volume)
            driver.await_records()
            assert os.listdir(driver.pods) == ["socket"] and not mounts_below(driver.pods)
        two.delete(volume)
        one.delete(volume)
        assert not volumes(one.node) and leftovers(one.node) == ["kubernetes/.claims"]


@pytest.mark.long
@pytest.mark.parametrize("path", ["/", "kubernetes/pvc-1"])
def test_a_restored_claim_is_still_the_drivers(csi, top, path):
    node, (volume, _) = csi.node, csi.create("pvc-1")
    node.write(f"{volume}/key", "value")
    ctl(node, "volume", "create", "kubernetes/manual")
    node.write("kubernetes/.claims/manual", "1\n")  # of an earlier directory
    backup = back_up(node, top)
    for step in itertools.count(1):
        csi.delete(volume)
        was_killed = is_killed_at(step, node, backup, path)
        restore(node, backup, path)
        assert node.read("kubernetes/.claims/pvc-1") == f"{os.stat(node.path(volume)).st_ino}\n"
        assert restore(node, backup, path) == [] and node.read(f"{volume}/key") == "value"
        assert csi.expand(volume, 2 * MIB) == 2 * MIB
        if not was_killed:
            break
    with refused("FAILED_PRECONDITION", "did not create"):
        csi.delete("kubernetes/manual")


@pytest.mark.long
def test_sizes(csi):
    assert csi.create("default", 0)[1] == 1024 * MIB
    assert csi.create("limited", 0, limit=5000)[1] == 5000
    assert csi.create("largest", 1 << 60, limit=(1 << 63) - 1)[1] == 1 << 60
    volume, size = csi.create("odd", 1001, limit=2000)
    assert size == csi.create("odd", 500)[1] == 1001
    for size, limit in (1002, 0), (10, 1000):
        with refused("ALREADY_EXISTS", "another size, 1001 bytes"):
            csi.create("odd", size, limit)
    for code, size, limit in (("OUT_OF_RANGE", 2, 1), ("OUT_OF_RANGE", (1 << 60) + 1, 0),
                              ("INVALID_ARGUMENT", -1, 0)):
        with refused(code):
            csi.create("bad", size, limit)
        with refused(code):
            csi.expand(volume, size, limit)

    assert csi.expand(volume, 10) == 1001
    with refused("OUT_OF_RANGE", "shrinks no volume"):
        csi.expand(volume, 10, limit=10)
    ctl(csi.node, "volume", "set", volume, "--files", "77777")
    assert csi.expand(volume, MIB) == MIB
    assert volumes(csi.node)[volume]["max_files"] == "77777"
    with refused("NOT_FOUND"):
        csi.expand("kubernetes/bad", MIB)


@pytest.mark.long
def test_a_class_asks_for_a_cached_volume(csi):
    for value, shown in ("true", "yes"), ("false", "no"):
        csi.call("Controller/CreateVolume", creation(value) | {4: {1: "cached", 2: value}})
        csi.expand(f"kubernetes/{value}", 2 * MIB)
        assert volumes(csi.node)[f"kubernetes/{value}"].get("cached", "no") == shown


@pytest.mark.long
def test_what_a_claim_cannot_ask_for(csi):
    block = {1: {}, 3: {1: 1}}
    names = "", "..", ".claims", "../x", "a/b", "a\0b", "n" * 256
    for text, fields in (("no block volumes", {3: [capability(), block]}),
                         ("capabilities are missing", {3: None}),
                         ("incomplete", {3: {2: {}}}), ("access mode 99", {3: capability(99)}),
                         ("leave fsType out", {3: capability(fs_type="ext4")}),
                         ("dataSource", {6: {2: {1: "other"}}}),
                         ("parameter 'replicas'", {4: {1: "replicas", 2: "1"}}),
                         ("'cached' must be", {4: {1: "cached", 2: "perhaps"}}),
                         ("'buffered' must be", {4: {1: "buffered", 2: "yes"}}),
                         ("'iops'", {8: {1: "iops", 2: "1"}}),
                         *(("name", {1: name}) for name in names)):
        with refused("INVALID_ARGUMENT", text):
            csi.call("Controller/CreateVolume", creation("pvc") | fields)
    assert os.listdir(csi.node.mount) == []

    csi.call("Controller/CreateVolume", creation("pvc") | {4: {1: "csi.storage.k8s.io/pvc/name", 2: "data"}})
    validate = "Controller/ValidateVolumeCapabilities"
    confirmed = decode(csi.call(validate, {1: "kubernetes/pvc", 3: capability()})[1][0])
    assert confirmed[2] == [encode(capability())]
    answer = csi.call(validate, {1: "kubernetes/pvc", 3: block})
    assert not answer[1] and b"no block volumes" in answer[2][0]
    with refused("NOT_FOUND"):
        csi.call(validate, {1: "kubernetes/other", 3: capability()})

    for name in "n" * 255, "é %41 \\040 #x":
        volume, _ = csi.create(name)
        assert os.path.samefile(csi.publish(volume, name), csi.node.path(f"kubernetes/{name}"))
        csi.unpublish(volume, name)
        csi.delete(volume)
        with refused("NOT_FOUND", name):
            csi.publish(volume)
    assert list(volumes(csi.node)) == ["kubernetes/pvc"]


@pytest.mark.long
def test_it_deletes_and_expands_only_what_it_created(csi):
    node = csi.node
    for name in "replaced", "removed":
        csi.create(name)
        ctl(node, "volume", "remove", f"kubernetes/{name}")
        os.rmdir(node.path(f"kubernetes/{name}"))
    foreign = "apps/web", "kubernetes/by-hand", "kubernetes/replaced"
    for volume in foreign:
        ctl(node, "volume", "create", volume, "--quota", "1M")
        node.write(f"{volume}/file", "kept")
    os.mkdir(node.path("kubernetes/plain"))
    os.symlink("../apps/web", node.path("kubernetes/link"))

    for volume in *foreign, "apps", "apps/web/file", "kubernetes", "kubernetes/.claims", "kubernetes/plain", \
            "kubernetes/link":
        with refused("FAILED_PRECONDITION", "did not create"):
            csi.delete(volume)
    for name in "by-hand", "replaced", "plain", "link":
        with refused("ALREADY_EXISTS", "did not create"):
            csi.create(name)
    for volume in foreign:
        with refused("FAILED_PRECONDITION", f"raftfsctl volume set {volume} --quota {2 * MIB}"):
            csi.expand(volume, 2 * MIB)
        assert node.read(f"{volume}/file") == "kept" and volumes(node)[volume]["quota"] == str(MIB)
    ctl(node, "volume", "set", "apps/web", "--quota", "3M")
    assert csi.expand("apps/web", 2 * MIB) == 3 * MIB

    csi.delete("kubernetes/removed")
    node.shell("stat -c %i kubernetes/replaced > kubernetes/.claims/replaced")  # as raftfs-csi(8) says
    csi.delete("kubernetes/replaced")
    assert os.listdir(node.path("kubernetes/.claims")) == []


@pytest.mark.long
def test_records_that_a_pod_could_write_count_for_nothing(csi):
    ctl(csi.node, "volume", "create", "kubernetes")
    csi.node.shell("cd kubernetes; mkdir .claims forged; stat -c %i forged > .claims/forged")
    with refused("FAILED_PRECONDITION", "did not create"):
        csi.delete("kubernetes/forged")
    with refused("FAILED_PRECONDITION", "inside a volume"):
        csi.create("pvc")
    assert sorted(os.listdir(csi.node.path("kubernetes"))) == [".claims", "forged"]


@pytest.mark.long
def test_a_volume_with_credentials_is_not_deleted(csi):
    volume, _ = csi.create("pvc")
    csi.node.write(f"{volume}/file", "kept")
    ctl(csi.node, "client", "add", "web1", volume, "ro")
    with refused("FAILED_PRECONDITION", "clients have credentials"):
        csi.delete(volume)
    assert pathlib.Path(csi.publish(volume), "file").read_bytes() == b"kept"
    csi.await_records(pvc="pod")
    csi.unpublish(volume)
    csi.await_records()
    ctl(csi.node, "client", "remove", "web1")
    csi.delete(volume)
    assert leftovers(csi.node) == ["kubernetes/.claims"]


@pytest.mark.long
def test_deletion_takes_any_tree_and_follows_no_link(csi, top):
    node = csi.node
    volume, _ = csi.create("n" * 255)
    other, _ = csi.create("other")
    node.write(f"{other}/file", "kept")
    pathlib.Path(top, "outside").mkdir()
    pathlib.Path(top, "outside/file").write_text("kept")
    node.shell(f"""cd {volume}; ln -s ../other up; ln -s {top}/outside out; ln -s loop loop; mkfifo fifo
        mkdir -m 0 closed; touch closed/file $'new\\nline' 'a b\\' $'\\xff'; ln closed/file hard""")
    node.write(".raft/txn", f"mkdirs {volume}{'/d' * 200}\ncommit\n")
    for first in 244, 245:  # a path reaches the 4,095 bytes of a transaction, or exceeds them by one
        fd = os.open(node.path(volume), os.O_PATH)
        for name in "d" * first, *["d" * 255] * 35:
            os.mkdir(name, dir_fd=fd)
            fd, parent = os.open(name, os.O_PATH, dir_fd=fd), fd
            os.close(parent)
        os.close(fd)
    csi.delete(volume)
    assert leftovers(node) == ["kubernetes/.claims", "kubernetes/.claims/other", other, f"{other}/file"]
    assert pathlib.Path(top, "outside/file").read_text() == "kept"


@pytest.mark.long
def test_deletion_of_more_than_a_transaction_holds(csi):
    node = csi.node
    volume, _ = csi.create("large", 1024 * MIB)
    for batch in range(11):
        node.write(".raft/txn", "".join(f"put {volume}/{batch}-{i} x\n" for i in range(950)) + "commit\n")
    before = int(node.status()["applied_index"])
    csi.delete(volume)
    assert int(node.status()["applied_index"]) - before < 100, "a commit for each file"
    assert leftovers(node) == ["kubernetes/.claims"]


@pytest.mark.long
def test_a_claims_owner_is_recorded_for_root_alone_until_its_deletion(csi):
    """examples/claims.sh restores claims from these records."""
    metadata = [{1: f"csi.storage.k8s.io/pvc/{key}", 2: value}
                for key, value in (("namespace", "shop"), ("name", "data"))]
    csi.call("Controller/CreateVolume", creation("pvc") | {3: capability(flags=["noexec"]), 4: metadata})
    owners = pathlib.Path(csi.node.path("kubernetes/.owners"))
    assert (owners / "pvc").read_text() == "shop data ReadWriteMany noexec\n"
    assert (owners.stat().st_uid, owners.stat().st_mode & 0o777) == (0, 0o700)
    csi.call("Controller/DeleteVolume", {1: "kubernetes/pvc"})
    assert not (owners / "pvc").exists()
