# SPDX-License-Identifier: MIT
"""From the real 0.7.0 with voters on disks, back, and on again. No pod is restarted or gets an error."""
import pytest

import disks
import images
from kube import IPV4, eventually
from load import Load
from user import GUIDE, REFERENCE, RELEASED, REPOSITORY, VERSION

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"


@pytest.fixture(scope="module")
def raftfs_images(built, tmp_path_factory):
    """The keepers of 0.7.0 are of 0.6.0."""
    top = tmp_path_factory.mktemp("images")
    builds = {VERSION: built} | {version: RELEASED[version] / "build/src" for version in ("0.6.0", "0.7.0")}
    return [images.raftfs(top / version.replace(".", "-"), [f"{REPOSITORY}:{version}"], build)
            for version, build in builds.items()]


@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def test_installing_the_release(user):
    user.kube.add_hosts(3)
    disks.offer(user)
    user.get_chart("0.7.0")
    user.follow(GUIDE, "Installing", 1)
    disks.await_voters(user)


def test_upgrading_keeps_the_keepers_and_the_timeout(user, load):
    keepers = user.uids("keeper")
    user.get_chart(VERSION)
    user.follow(GUIDE, "Upgrading", adding="--set maxLevel=7")
    disks.check_upgrade(user, load, VERSION)
    assert (user.uids("keeper"), user.keeper_image()) == (keepers, f"{REPOSITORY}:0.6.0")
    assert user.timeout_s() == 30


def test_rolling_back(user, load):
    user.sh("helm rollback raftfs -n raftfs --wait --timeout 1h")
    disks.check_upgrade(user, load, "0.7.0")


def test_upgrading_for_good(user, load):
    user.follow(GUIDE, "Upgrading")
    disks.check_upgrade(user, load, VERSION)
    for host in user.kube.running():
        eventually("the level to rise", lambda: int(user.status(host)["feature_level"]) > 7)


def test_the_keepers_are_renewed(user, load):
    def is_held(host):
        statuses = user.pods("keeper").get(host.name, {}).get("status", {}).get("containerStatuses", [])
        return ([(s["image"], s["ready"]) for s in statuses] == [(image, True)]
                and user.status(host)["keeper"] == "standalone")

    image = f"{REPOSITORY}:{VERSION}"
    user.follow(GUIDE, "Upgrading", adding=f"--wait=false --set keeper.image={image}")
    user.follow(REFERENCE, "The keepers")
    eventually("the new keepers", lambda: all(map(is_held, user.kube.running())))
    disks.check_upgrade(user, load, VERSION)
