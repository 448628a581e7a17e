# SPDX-License-Identifier: MIT
"""A writer and a contender for one lock on every host, in one claim, and the checks of their work.

A writer opens the shared log once, so it makes progress only while its open file survives. A
contender that has the lock appends to the journal until a write fails, and then contends again.
Each holding of the lock is a *tenure*. Both record their acknowledged lines and their errors in a
directory outside the hosts' disks, which a lost host cannot take with it.
"""
import collections
import contextlib
import itertools
from collections.abc import Iterator

from kube import Host, eventually, has_condition
from user import User, pod_spec

SCRIPT = """
append() {
    n=$((n + 1))
    echo "$HOST $id $n" >&3 && echo "$HOST $id $n" >>/records/$1
}
while :; do
    (
        flock 4 && exec 3>>/data/journal && read id </proc/sys/kernel/random/uuid || exit
        while [ ! -e /records/paused ] && append journal; do sleep 0.2; done
    ) 4>>/data/lock
    while sleep 1 && touch /records/paused/$HOST 2>/dev/null; do :; done
done &
exec 3>>/data/log 2>>/records/errors
read id </proc/sys/kernel/random/uuid
while :; do append log; sleep 0.2; done
"""


class Load:
    def __init__(self, user: User) -> None:
        self.user = user
        self.records = user.kube.top / "records"
        self.records.mkdir()
        for name in "log", "journal", "errors":
            (self.records / name).touch()
        user.create_claim("load")
        pod = pod_spec("load", SCRIPT)
        pod["volumes"].append({"name": "records", "hostPath": {"path": str(self.records)}})
        pod["containers"][0]["volumeMounts"].append({"name": "records", "mountPath": "/records"})
        pod["containers"][0]["env"] = [{"name": "HOST",
                                        "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]
        labels = {"app.kubernetes.io/component": "load"}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"selector": {"matchLabels": labels}, "template": template}
        user.create("DaemonSet", "load", spec, "apps/v1")
        self.await_progress()

    def recorded(self, name: str) -> list[str]:
        return (self.records / name).read_text().split("\n")[:-1]

    def await_progress(self) -> None:
        running = {host.name for host in self.user.kube.running()}
        log, journal = len(self.recorded("log")), len(self.recorded("journal"))
        eventually("a write on each host",
                   lambda: running <= {line.split()[0] for line in self.recorded("log")[log:]})
        eventually("a write under the lock", lambda: self.recorded("journal")[journal:])

    @contextlib.contextmanager
    def without_the_lock(self) -> Iterator[None]:
        paused = self.records / "paused"
        paused.mkdir()
        eventually("the contenders to pause",
                   lambda: all((paused / host.name).exists() for host in self.user.kube.running()))
        yield
        paused.rename(self.records / "resumed")

    def holder(self) -> Host:
        self.await_progress()
        return self.user.kube.hosts[self.recorded("journal")[-1].split()[0]]

    def tenures(self) -> set[str]:
        return {line.split()[1] for line in self.recorded("journal")}

    def starts(self) -> collections.Counter:
        """How often the writer of each host has started."""
        writers = {tuple(line.split()[:2]) for line in self.recorded("log")}
        return collections.Counter(host for host, _ in writers)

    def check(self) -> None:
        self.await_progress()
        acknowledged = {name: set(self.recorded(name)) for name in ("log", "journal")}
        for host in (host.name for host in self.user.kube.running()):
            eventually(f"the pod on {host}", lambda: has_condition(self.user.pods("load")[host], "Ready"))
            name = self.user.pods("load")[host]["metadata"]["name"]
            found = {file: self.user.in_pod(name, f"cat /data/{file}").splitlines() for file in acknowledged}
            for file, lines in found.items():
                lost = sorted(acknowledged[file] - set(lines))
                assert lost == [], f"{file} on {host} has {len(lines)} lines, and lacks {lost}"
                assert len(lines) == len(set(lines)), f"a line is twice in {file} on {host}"
            tenures = [id for id, _ in itertools.groupby(line.split()[1] for line in found["journal"])]
            assert len(tenures) == len(set(tenures)), "the lock had two holders"
        assert [line for line in self.recorded("errors") if "timed out" not in line] == []
