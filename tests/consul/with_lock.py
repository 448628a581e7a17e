# SPDX-License-Identifier: MIT
"""with_lock.py - `consul lock`, as a lock and as a semaphore."""
from machines import FAULTS, Machines, kill_group, wait_for
from web import TOKEN

# A local flock on each slot shows whether there are more holders than slots.
HOLDER = """
for slot in $(seq $SLOTS); do exec 9>../slot$slot; flock -n 9 && break; slot=; done
[ "$slot" ] || echo overlap >>../turns
consul kv put "turns/$SLOTS/$$" "$MACHINE" && echo "$MACHINE $$" >>../turns
exec sleep 1000
"""


def contend(machines: Machines, slots: int) -> int:
    """Of one more machine than there are slots."""
    shared = machines.directory(f"lock{slots}")
    homes = [machines.directory(f"lock{slots}/{machine}") for machine in range(slots + 1)]
    processes = {}

    def turns() -> list[list[str]]:
        text = (shared / "turns").read_text() if (shared / "turns").exists() else ""
        assert "overlap" not in text, "too many holders"
        return [line.split() for line in text.splitlines()]

    def start(machine: int) -> None:
        processes[machine] = machines.start(
            ["consul", "lock", "-verbose", f"-n={slots}", "-shell=false", f"lock{slots}", "sh", "-c", HOLDER],
            homes[machine], CONSUL_HTTP_ADDR=machines.address(machine), CONSUL_HTTP_TOKEN=TOKEN,
            SLOTS=str(slots), MACHINE=str(machine))

    for machine in range(slots):
        start(machine)
        wait_for("a holder", lambda: len(turns()) > machine)
    start(slots)
    machines.servers[slots].wait_blocked(1)
    if slots == 1:
        machines.survive_election(lambda: processes[0].poll() is None and len(turns()) == 1)
        machines.survive_restart(0, False, lambda: processes[0].poll() is None and len(turns()) == 1)
    for kind in FAULTS:
        count, holder = len(turns()), int(turns()[-1][0])
        with machines.fault(kind, holder):
            wait_for("a failover", lambda: len(turns()) > count)
            wait_for("the old holder's exit", lambda: processes[holder].poll() is not None)
        start(holder)
    count = len(turns())
    processes[int(turns()[-1][0])].terminate()
    wait_for("a handover", lambda: len(turns()) > count)
    for process in processes.values():
        kill_group(process)
    assert machines.servers[2].get(f"turns/{slots}/?recurse").values == {
        f"turns/{slots}/{pid}": machine.encode() for machine, pid in turns()}
    return len(turns())


def run(machines: Machines) -> str:
    return f"consul lock had {contend(machines, 1)} holders, and with -n=2 {contend(machines, 2)}"
