# SPDX-License-Identifier: MIT
"""watch --since: the history's changes, and then live ones."""
import collections
import contextlib
import json
import random
import signal
import subprocess
import threading

import pytest

from cluster import readable, write_until_done
from commands import CTL, ctl, ctl_json
from histories import index, log, shell
from restarts import restart


class Watcher:
    def __init__(self, node, path, since):
        argv = [CTL, "-m", node.mount, "-o", "json", "watch", path, "--since", str(since)]
        self.process = subprocess.Popen(argv, stdout=subprocess.PIPE, bufsize=0)
        self.lines, self.rest = collections.deque(), b""

    def take(self):
        while not self.lines:
            assert readable(self.process.stdout) and (text := self.process.stdout.read(65536))
            *whole, self.rest = (self.rest + text).split(b"\n")
            self.lines.extend(whole)
        event = json.loads(self.lines.popleft())
        return event["index"], event["kind"], event["path"]

    def until(self, path):
        events = [self.take()]
        while events[-1][2] != path:
            events.append(self.take())
        return events

    def close(self):
        self.process.kill()
        self.process.communicate()


def watching(node, path, since):
    return contextlib.closing(Watcher(node, path, since))


def test_it_prints_the_log_and_then_live_changes(pair):
    a, b = pair
    shell(a, "mkdir app; echo 0 >app/early")
    since = ctl_json(b, "ls", "app")["index"]
    shell(a, "cd app; echo 1 >early; for i in 1 2 3; do echo $i >>early; done; mv early 'a b'")
    shell(a, "echo 1 >other")
    with watching(b, "app", since) as watcher:
        events = [watcher.take() for _ in range(4)]
        assert [e[0] for e in events] == [x["index"] for x in reversed(log(b, "app", "--since", since + 1))]
        assert [e[1:] for e in events] == [("modify", "/app/early"), ("modify", "/app/early"),
                                           ("moved_from", "/app/early"), ("moved_to", "/app/a b")]
        shell(a, "mkdir app/live")
        assert watcher.take()[1:] == ("create", "/app/live")
    with watching(a, "app", "1h") as watcher:
        assert watcher.take()[1:] == ("create", "/app")
    assert "not reached" in ctl(b, "watch", "app", "--since", 10**9, status=1).stderr


def test_it_follows_symbolic_links(pair):
    a, b = pair
    shell(a, "mkdir -p site/1 site/2; ln -s 1 site/current")
    since = index(a)
    shell(a, "cd site; mkdir 2/d; rm current; ln -s 2 current; mkdir 2/e")
    with watching(b, "site/current", since) as watcher:
        paths = [e[2] for e in watcher.until("/site/2/e")]
    assert paths == ["/site/2/d", "/site/current", "/site/current", "/site/2/e"]


def test_it_fails_if_changes_were_erased_but_not_for_their_values(pair):
    a, b = pair
    since = index(a)
    shell(a, "mkdir vault; echo 1 >vault/key; rm vault/key")
    ctl(a, "forget", "--values", "vault/key")
    with watching(b, "vault", since) as watcher:
        assert [watcher.take()[1] for _ in range(3)] == ["create", "create", "delete"]
    ctl(a, "forget", "vault/key")
    r = ctl(b, "watch", "vault", "--since", since, status=1)
    assert not r.stdout and "/vault/key" in r.stderr and "erased" in r.stderr


@pytest.mark.release
def test_the_history_fills_in_when_it_falls_behind_the_events(cluster):
    cluster.start(1)
    node, rounds, names = cluster.nodes[0], 130, 990
    node.wait_level()
    since = index(node)
    with watching(node, "flood", since) as watcher:
        shell(node, "mkdir flood")
        watcher.take()
        watcher.process.send_signal(signal.SIGSTOP)
        for i in range(rounds):
            ctl(node, "txn", input="".join(f"put flood/{k} {i}\n" for k in range(names)) + "commit\n")
        shell(node, "mkdir flood/end")
        watcher.process.send_signal(signal.SIGCONT)
        assert len({(e[0], e[2]) for e in watcher.until("/flood/end")}) == rounds * names + 1


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("seed", range(4))
def test_a_watcher_that_is_killed_and_resumed_misses_nothing(cluster, seed):
    cluster.start(3)
    writer, watched, victim = cluster.nodes
    for node in cluster.nodes:
        node.wait_level()
    rng, done, seen = random.Random(seed), threading.Event(), []
    shell(writer, "mkdir app")
    start = index(writer)
    ctl(watched, "wait")

    def write():
        names = random.Random(seed)
        while not done.wait(0.005):
            write_until_done(writer, f"app/{names.randrange(20)}", "value")

    def crash():
        victim.kill()
        victim.restart()

    def restart_unheard():
        """The watch does not read meanwhile, so it has events to catch up on."""
        watcher.process.send_signal(signal.SIGSTOP)
        restart(watched)
        watcher.process.send_signal(signal.SIGCONT)

    def elect():
        ctl(writer, "lead", rng.choice(cluster.others(cluster.leader())).name, status=None)

    faults = [crash, restart_unheard, lambda: restart(watched), lambda: restart(writer), elect, elect]
    rng.shuffle(faults)
    thread = threading.Thread(target=write)
    thread.start()
    try:
        for fault in faults:
            for step in fault, lambda: None:
                with watching(watched, "app", seen[-1][0] if seen else start) as watcher:
                    seen += [watcher.take() for _ in range(rng.randrange(1, 9))]
                    step()
                    if step is fault:  # this one must itself get past the fault
                        write_until_done(writer, f"app/after{len(seen)}", "value")
                        seen += watcher.until(f"/app/after{len(seen)}")
    finally:
        done.set()
        thread.join()
    shell(writer, "mkdir app/end")
    with watching(watched, "app", seen[-1][0]) as watcher:
        seen += watcher.until("/app/end")
    assert [e[0] for e in seen] == sorted(e[0] for e in seen)
    assert {(x["index"], x["path"]) for x in log(watched, "app", "--since", start + 1)} <= {
        (e[0], e[2]) for e in seen}
