# SPDX-License-Identifier: MIT
"""with_tofu.py - OpenTofu applies a state of 2 MB from two machines, with `backend "consul"`.

Each apply adds one resource, whose provisioner waits at a gate. OpenTofu goes on when it has lost
its lock, as it does with Consul; only its compare-and-set then protects the state.
"""
import json
import os
import subprocess

from machines import FAILOVER_S, Machines, kill_group, wait_for
from web import TOKEN

TURNS = "first", "second", "killed", "after_kill", "partitioned", "after_partition", "last"
CONFIGURATION = """
terraform {
  backend "consul" {
    address = "%s"
    path    = "states/big"
  }
}
resource "terraform_data" "big" {
  input = sensitive(file("../payload"))
}
resource "terraform_data" "turn" {
  for_each = toset(%s)
  provisioner "local-exec" {
    command = "touch ../${each.key}.entered; until [ -e ../${each.key}.gate ]; do sleep 0.3; done"
  }
}
"""


def run(machines: Machines) -> str:
    shared = machines.directory("tofu")
    homes = [machines.directory(f"tofu/{machine}") for machine in (0, 1)]
    (shared / "payload").write_text(os.urandom(500_000).hex())  # the state has it twice

    def tofu(machine: int, *argv: str) -> "subprocess.Popen[bytes]":
        return machines.start(["tofu", *argv], homes[machine], CONSUL_HTTP_TOKEN=TOKEN,
                              TF_CLI_ARGS="-no-color")

    def apply(machine: int, turn: str) -> "subprocess.Popen[bytes]":
        return tofu(machine, "apply", "-auto-approve", f"-lock-timeout={FAILOVER_S}s",
                    "-target=terraform_data.big", f'-target=terraform_data.turn["{turn}"]')

    def has_entered(turn: str) -> bool:
        return (shared / f"{turn}.entered").exists()

    def enter(process: "subprocess.Popen[bytes]", turn: str) -> None:
        wait_for(f"the turn {turn}", lambda: has_entered(turn) or process.poll() is not None)
        assert has_entered(turn), "OpenTofu has failed"

    def finish(process: "subprocess.Popen[bytes]", turn: str) -> int:
        enter(process, turn)
        (shared / f"{turn}.gate").touch()
        return process.wait(FAILOVER_S)

    def contend(holder: str, waiter: str) -> list["subprocess.Popen[bytes]"]:
        processes = [apply(0, holder)]
        enter(processes[0], holder)
        processes.append(apply(1, waiter))
        machines.servers[1].wait_blocked(1)
        assert not has_entered(waiter), "two holders"
        return processes

    for machine, home in enumerate(homes):
        (home / "main.tf").write_text(CONFIGURATION % (machines.address(machine), json.dumps(TURNS)))
        assert tofu(machine, "init").wait(FAILOVER_S) == 0

    holder, waiter = contend("first", "second")
    machines.survive_election(lambda: not has_entered("second"))
    # A holder deletes .lockinfo before it unlocks, and a waiter whose try ends just then gives up, as it does
    # with Consul. So let the holder finish in the pause after a try, which by now lasts 8 s or more.
    machines.servers[1].wait_blocked(1)
    machines.servers[1].wait_blocked(0)
    assert finish(holder, "first") == finish(waiter, "second") == 0

    holder, waiter = contend("killed", "after_kill")
    with machines.fault("kill", 0):
        kill_group(holder)
        assert finish(waiter, "after_kill") == 0

    holder, waiter = contend("partitioned", "after_partition")
    with machines.fault("partition", 0):
        assert finish(waiter, "after_partition") == 0
    assert finish(holder, "partitioned") != 0, "the former holder has overwritten the state"
    assert finish(apply(0, "last"), "last") == 0

    (homes[1] / "log").unlink()
    assert tofu(1, "state", "pull").wait(FAILOVER_S) == 0
    text = (homes[1] / "log").read_text()
    big, turns = json.loads(text)["resources"]
    assert big["instances"][0]["attributes"]["input"]["value"] == (shared / "payload").read_text()
    applied = {turn["index_key"] for turn in turns["instances"] if turn.get("status") != "tainted"}
    assert applied == set(TURNS) - {"killed", "partitioned"}, applied
    return f"OpenTofu's state of {len(text):,} bytes has all {len(applied)} applies"
