# SPDX-License-Identifier: MIT
"""The chart as Helm renders it, without a Kubernetes."""
import hashlib
import json
import re
import shutil
import subprocess

import pytest
import yaml

from kube import run
from user import (CHART, NEXT_VERSION, PREVIOUS, PREVIOUS_LEVEL, REFERENCE, REPOSITORY, SOURCE, TOO_OLD,
                  VERSION, commands)

NEEDED = [f"image.repository={REPOSITORY}", "existingSecret=key"]
CLOUD = ["disks.storageClass=ssd", "backup.storageClass=hdd"]


def helm(command, values, chart=CHART, release="raftfs"):
    names = [release] if command == "template" else ["--strict"]
    return subprocess.run(["helm", command, *names, chart, "-n", "storage", *(f"--set={v}" for v in values)],
                          capture_output=True, text=True)


def render(*values, **how):
    done = helm("template", [*NEEDED, *values], **how)
    assert done.returncode == 0, done.stderr
    return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(done.stdout) if o}


def pod(objects, name, kind="DaemonSet"):
    return objects[kind, name]["spec"]["template"]["spec"]


def containers(spec):
    return {c["name"]: c for c in spec.get("initContainers", []) + spec["containers"]}


@pytest.fixture(scope="module")
def chart():
    return render("page.enabled=true")


@pytest.fixture(scope="module")
def cloud():
    return render(*CLOUD)


def test_helm_finds_no_fault():
    done = helm("lint", [*NEEDED, *CLOUD, "page.enabled=true"])
    assert done.returncode == 0, done.stdout + done.stderr


def test_it_has_the_version_of_the_programs(chart):
    described = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert described["version"] == described["appVersion"] == VERSION
    assert containers(pod(chart, "raftfs"))["member"]["image"] == f"{REPOSITORY}:{VERSION}"


@pytest.mark.parametrize("tag", [PREVIOUS, VERSION, f"v{VERSION}-mirror", "10.1.0"])
def test_the_image_may_be_of_the_previous_release_or_later(tag):
    assert containers(pod(render(f"image.tag={tag}"), "raftfs"))["member"]["image"] == f"{REPOSITORY}:{tag}"


def test_an_upgrade_leaves_the_keepers_alone(chart, tmp_path):
    run("helm", "package", CHART, "--version", NEXT_VERSION, "--app-version", NEXT_VERSION, cwd=tmp_path)
    keeper = chart["DaemonSet", "raftfs-keeper"]
    assert keeper["spec"]["updateStrategy"] == {"type": "OnDelete"}
    for other in (render(chart=next(tmp_path.iterdir())), render(*CLOUD),
                  render("image.tag=other", "image.pullPolicy=Always", "linger=1h", "voters=5", "port=9001",
                         "bootstrapExpect=0", "resources.limits.memory=1Gi", "extraArgs={-o,history=1G}")):
        assert other["DaemonSet", "raftfs-keeper"] == keeper
        assert pod(other, "raftfs") != pod(render(), "raftfs")


def test_the_keepers_template_is_that_of_the_first_release(chart):
    """A change makes `helm upgrade --wait` time out for every user: see templates/keepers.yaml."""
    template = json.dumps(chart["DaemonSet", "raftfs-keeper"]["spec"]["template"], sort_keys=True)
    assert hashlib.sha256(template.encode()).hexdigest()[:16] == "cb8c902d77642ace"


def test_the_manuals_rendering_needs_only_this_version():
    objects = render(*re.findall(r"--set (\S+)", commands(REFERENCE, "The cluster key")))
    assert set(re.findall(rf'{REPOSITORY}:([^"]+)', json.dumps(list(objects.values())))) == {VERSION}


def test_a_chart_that_is_packaged_for_a_registry_needs_only_this_version(tmp_path):
    run("bash", "-euc", '. packaging/lib.sh; package_chart "$@"', "bash", REPOSITORY, tmp_path, cwd=SOURCE)
    done = helm("template", ["existingSecret=key", *CLOUD], chart=tmp_path / f"raftfs-{VERSION}.tgz")
    assert set(re.findall(rf'{REPOSITORY}:([^"]+)', done.stdout)) == {VERSION}, done.stderr


def test_each_member_has_a_keeper():
    objects = render("nodeSelector.disk=ssd", "tolerations[0].key=storage", "image.pullSecrets={a,b}",
                     "hostDirectory=/srv/raftfs")
    member, keeper = pod(objects, "raftfs"), pod(objects, "raftfs-keeper")
    for key in "nodeSelector", "tolerations", "priorityClassName", "imagePullSecrets":
        assert member[key] == keeper[key]
    assert keeper["nodeSelector"]["disk"] == "ssd"
    assert keeper["imagePullSecrets"] == [{"name": "a"}, {"name": "b"}]
    (data,) = keeper["volumes"]
    assert data in member["volumes"] and data["hostPath"]["path"] == "/srv/raftfs/data"


def test_a_rollout_stops_one_member_at_a_time_and_that_last_in_its_pod(chart):
    assert chart["DaemonSet", "raftfs"]["spec"]["updateStrategy"]["rollingUpdate"] == {"maxUnavailable": 1,
                                                                                       "maxSurge": 0}
    (member,) = pod(chart, "raftfs")["initContainers"]
    assert member["restartPolicy"] == "Always"
    assert [key for key in member if key.endswith("Probe")] == []
    assert "readinessProbe" in containers(pod(chart, "raftfs"))["driver"]


def test_the_grace_period_outlasts_the_deadline_of_a_stop(cloud):
    for spec in pod(cloud, "raftfs"), pod(cloud, "raftfs-voter", "StatefulSet"):
        assert spec["terminationGracePeriodSeconds"] > 60 + 4 * 30


def test_a_rendering_keeps_the_earlier_timeout_unless_it_is_told(cloud):
    for objects, timeout in (cloud, "30"), (render(*CLOUD, "timeout=600"), "600"):
        for daemon in daemons(objects):
            assert re.findall(r"\btimeout=(\d+)", " ".join(daemon["args"])) == [timeout]


@pytest.mark.parametrize("release, name", [("raftfs", "raftfs"), ("files", "files-raftfs")])
def test_members_find_each_other_by_a_headless_service(release, name):
    objects = render("port=9001", release=release)
    service, template = objects["Service", name]["spec"], objects["DaemonSet", name]["spec"]["template"]
    assert service["clusterIP"] == "None" and service["publishNotReadyAddresses"]
    assert service["selector"] == template["metadata"]["labels"]
    assert template["spec"]["hostNetwork"] and template["spec"]["dnsPolicy"] == "ClusterFirstWithHostNet"
    arguments = containers(template["spec"])["member"]["args"]
    assert {f"-join={name}.storage.svc:9001", "-bootstrap-expect=3"} <= set(arguments)


def test_no_cluster_is_created_with_bootstrap_expect_0():
    assert "bootstrap" not in json.dumps(render("bootstrapExpect=0")["DaemonSet", "raftfs"])


def test_only_the_member_and_its_driver_are_privileged(chart):
    pods = [pod(chart, "raftfs"), pod(chart, "raftfs-keeper"), pod(chart, "raftfs-controller", "Deployment")]
    contexts = [(k, name, c["securityContext"])
                for k, p in enumerate(pods) for name, c in containers(p).items()]
    assert [(k, name) for k, name, c in contexts if c.get("privileged")] == [(0, "member"), (0, "driver")]
    assert all(c.get("privileged") or c["capabilities"]["drop"] == ["ALL"] for _, _, c in contexts)
    assert [key for p in pods[1:] for key in p if key.startswith("host")] == []
    assert [p.get("automountServiceAccountToken") for p in pods[:2]] == [False, False]
    rules = chart["ClusterRole", "raftfs-controller"]["rules"] + chart["Role", "raftfs-controller"]["rules"]
    assert not {"secrets", "pods", "nodes", "*"} & {name for rule in rules for name in rule["resources"]}


def test_kubectl_exec_runs_beside_the_member_and_can_read_a_snapshot(chart):
    template = chart["DaemonSet", "raftfs"]["spec"]["template"]
    assert template["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"] == "driver"
    data = {name: mount for name, c in containers(template["spec"]).items()
            for mount in c["volumeMounts"] if mount["name"] == "data"}
    assert data["driver"] == {**data["member"], "readOnly": True}


def test_selinux_lets_the_unprivileged_pods_use_the_host(chart):
    for spec in pod(chart, "raftfs-keeper"), pod(chart, "raftfs-controller", "Deployment"):
        assert spec["securityContext"]["seLinuxOptions"] == {"type": "spc_t"}


def test_a_system_priority_class_has_its_quota(chart):
    (scope,) = chart["ResourceQuota", "raftfs"]["spec"]["scopeSelector"]["matchExpressions"]
    assert scope["values"] == [pod(chart, "raftfs")["priorityClassName"]]
    assert ("ResourceQuota", "raftfs") not in render("priorityClassName=")


def test_other_directories_and_names_replace_the_defaults():
    text = json.dumps(list(render("kubeletDirectory=/k", "hostDirectory=/h", "driverName=other").values()))
    assert not any(old in text for old in ("/var/lib/kubelet", "raftfs-kubernetes", "raftfs.csi"))


def test_the_level_is_held_only_on_request(chart):
    held = render(f"maxLevel={PREVIOUS_LEVEL}")
    usual = containers(pod(chart, "raftfs"))["member"]["args"]
    assert containers(pod(held, "raftfs"))["member"]["args"] == [*usual, "-o", f"max_level={PREVIOUS_LEVEL}"]
    assert held["DaemonSet", "raftfs-keeper"] == chart["DaemonSet", "raftfs-keeper"]


def test_the_page_and_the_class_are_options():
    objects = render("storageClass.name=")
    assert "page" not in containers(pod(objects, "raftfs"))
    assert "StorageClass" not in {kind for kind, _ in objects}


def test_hosts_keep_disk_space_free(chart):
    for objects, amount in (chart, "20%"), (render("keepFree=10Gi"), "10G"):
        assert f"keep_free={amount} " in " ".join(containers(pod(objects, "raftfs"))["member"]["args"])


def test_the_other_classes_are_cached_and_buffered(chart):
    assert "parameters" not in chart["StorageClass", "raftfs"]
    assert chart["StorageClass", "raftfs-cached"]["parameters"] == {"cached": "true"}
    assert chart["StorageClass", "raftfs-fast"]["parameters"] == {"cached": "true", "buffered": "true"}


def test_a_rendering_leaves_fsgroup_to_the_kubelet_unless_it_is_told(chart):
    assert "-fs-group" not in containers(pod(chart, "raftfs"))["driver"]["command"]
    assert "-fs-group" in containers(pod(render("fsGroup=driver"), "raftfs"))["driver"]["command"]


def test_the_values_of_the_first_release_are_enough(chart, cloud, tmp_path):
    """With --reuse-values, Helm takes the installed chart's values.yaml."""
    copy = shutil.copytree(CHART, tmp_path / "chart")
    values = yaml.safe_load((copy / "values.yaml").read_text())
    for key in "disks", "backup", "keepFree", "fsGroup", "maxLevel", "timeout":
        del values[key]
    (copy / "values.yaml").write_text(yaml.safe_dump(values))
    assert render("page.enabled=true", chart=copy) == chart
    assert render(*CLOUD, chart=copy) == cloud


def daemons(objects):
    return (containers(pod(objects, "raftfs"))["member"],
            containers(pod(objects, "raftfs-voter", "StatefulSet"))["voter"])


def test_disks_and_backups_are_options(chart):
    assert not {"StatefulSet", "CronJob", "PersistentVolumeClaim"} & {kind for kind, _ in chart}
    assert "-nonvoter" not in containers(pod(chart, "raftfs"))["member"]["args"]
    kinds = {kind for kind, _ in render("backup.existingClaim=mine")}
    assert "CronJob" in kinds and not {"Job", "PersistentVolumeClaim"} & kinds


@pytest.mark.parametrize("free, stored, fits", [(20, 5, True), (20, 6, False), (14, 4, True), (14, 5, False)])
def test_a_backup_takes_no_host_past_a_threshold_of_its_kubelet(cloud, tmp_path, free, stored, fits):
    """The disk has 100 blocks of 1 GiB."""
    (tmp_path / ".status").write_text(f"bytes: 1\nstored_bytes: {stored << 30}\n")
    disk = f'stat() {{ echo "$3" | sed "s/%a/{free}/; s/%b/100/; s/%S/{1 << 30}/"; }}\n'
    script = cloud["ConfigMap", "raftfs-scripts"]["data"]["check-room"]
    done = subprocess.run(["sh", "-c", disk + script, "-", tmp_path, "data"], capture_output=True, text=True)
    assert (done.returncode, "would evict pods" in done.stderr) == ((0, False) if fits else (1, True))


def test_the_backups_check_for_room_unless_keep_free_is_off(cloud):
    assert "/scripts/check-room" in json.dumps(cloud["CronJob", "raftfs-backup"])
    assert "check-room" not in json.dumps(render(*CLOUD, "keepFree=off")["CronJob", "raftfs-backup"])


def test_the_job_makes_room_before_its_backup(cloud):
    job = json.dumps(cloud["CronJob", "raftfs-backup"])
    assert job.index("check-room") < job.index("/scripts/make-room") < job.index("exec raftfs-backup")
    assert "make-room" in cloud["ConfigMap", "raftfs-scripts"]["data"]


def test_founding_needs_an_answer_from_each_voter_and_the_hosts():
    member, voter = daemons(render(*CLOUD, "voters=5", "bootstrapExpect=1"))
    names = [f"raftfs-voter-{k}.raftfs-voter" for k in range(5)] + ["raftfs"]
    shared = {"-join=" + ",".join(f"{name}.storage.svc:8001" for name in names), "-bootstrap-expect=5"}
    assert shared | {"-nonvoter"} <= set(member["args"]) and shared | {"-nomount"} <= set(voter["args"])


@pytest.mark.parametrize("has_voters", [False, True])
def test_hosts_without_disks_look_for_the_voters_of_another_revision(chart, cloud, tmp_path, has_voters):
    """This runs the container's command, with programs that only print their arguments."""
    def join_list(objects, **variables):
        member = containers(pod(objects, "raftfs"))["member"]
        shell, flags, script, name = member["command"]
        argv = [shell, flags, f"chmod() {{ :; }}; chown() {{ :; }}; mkdir() {{ :; }}; {script}", name]
        said = subprocess.check_output(argv + member["args"], env={"PATH": tmp_path, **variables}, text=True)
        return ",".join(re.findall(r"-join=(\S*)", said))

    (tmp_path / "raftfs").symlink_to("/bin/echo")
    (source,) = (variable["valueFrom"]["configMapKeyRef"] for variable in
                 containers(pod(chart, "raftfs"))["member"]["env"] if variable["name"] == "VOTERS")
    assert source["optional"] and ("ConfigMap", source["name"]) not in chart
    if has_voters:
        addresses = cloud["ConfigMap", source["name"]]["data"][source["key"]]
        assert join_list(chart, VOTERS=addresses) == join_list(cloud)
    else:
        assert join_list(chart) == "raftfs.storage.svc:8001"


def test_the_voters_claims_are_as_the_api_server_returns_them(cloud):
    (claim,) = cloud["StatefulSet", "raftfs-voter"]["spec"]["volumeClaimTemplates"]
    assert (claim["apiVersion"], claim["kind"]) == ("v1", "PersistentVolumeClaim")


def test_daemons_watch_themselves_and_no_probe_asks_for_health(cloud):
    for daemon in daemons(cloud):
        assert {"name": "WATCHDOG_USEC", "value": "120000000"} in daemon["env"]
    assert not re.search("livenessProbe|health", json.dumps(list(cloud.values())))


def test_helm_deletes_neither_voters_nor_backups(cloud):
    kept = {key for key, o in cloud.items()
            if o["metadata"].get("annotations", {}).get("helm.sh/resource-policy") == "keep"}
    assert kept == {("PersistentVolumeClaim", "raftfs-backups"), ("ConfigMap", "raftfs-voter"),
                    *((kind, "raftfs-voter") for kind in ("StatefulSet", "Service", "PodDisruptionBudget"))}


@pytest.mark.parametrize("value, message", [
    ("image.repository=", "--set image.repository=REGISTRY/raftfs"),
    ("image.repository=example.org:5000/raftfs:0.9.0", "Put that into image.tag"),
    ("existingSecret=", "--set existingSecret=NAME"),
    ("existingSecret=", "installed already, keep its key: add --set existingSecret=raftfs-key"),
    ("timeout=10min", "timeout"),
    ("timeout=3601", "timeout"),
    (f"image.tag={TOO_OLD}", f"--set image.tag={VERSION}"),
    (f"image.tag=v{TOO_OLD}-mirror", f"{PREVIOUS} or later"),
    ("disks.storageClass=raftfs", "stored in raftfs itself"),
    ("backup.storageClass=raftfs-cached", "stored in raftfs itself"),
    ("backup.storageClass=raftfs-fast", "stored in raftfs itself"),
    ("backup.storageClass=hdd,backup.existingClaim=mine", "only one of"),
    ("backup.keep=0", "keep"),
    ("backup.schedule=daily", "five fields"),
    ("backup.schedule=0 30 3 * * *", "five fields"),
    ("disks.storageClassName=ssd", "storageClassName"),
    ("disks.size=10GB", "size"),
    ("keepFree=100%", "keepFree"),
    ("voter=3", "voter"),
    ("voters=10", "voters"),
    ("maxLevel=0.9.0", "maxLevel"),
    (f"maxLevel={PREVIOUS_LEVEL - 1}", f"at least {PREVIOUS_LEVEL}"),
    ("linger=off", "linger"),
    ("removeAfter=soon", "removeAfter"),
    ("hostDirectory=/", "hostDirectory"),
    ("kubeletDirectory=var/lib/kubelet", "kubeletDirectory"),
])
def test_a_mistake_is_named(value, message):
    done = helm("template", [*NEEDED, value])
    assert done.returncode != 0 and message in done.stderr
