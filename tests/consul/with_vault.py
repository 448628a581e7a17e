# SPDX-License-Identifier: MIT
"""with_vault.py - an active Vault and its standby, with `storage "consul"`."""
import http.client
import json
from typing import Any

from cluster import free_port
from machines import Machines, fail_over, wait_for
from web import TOKEN, Client

ACTIVE, STANDBY, UNINITIALIZED = 200, 429, 501


def start(machines: Machines, machine: int) -> Client:
    home, vault = machines.directory(f"vault{machine}"), Client(free_port())
    address, cluster_address = f"127.0.0.1:{vault.port}", f"127.0.0.1:{free_port()}"
    (home / "vault.json").write_text(json.dumps({
        "storage": {"consul": {"address": machines.address(machine), "token": TOKEN, "path": "vault/",
                               "disable_registration": "true"}},
        "listener": {"tcp": {"address": address, "cluster_address": cluster_address, "tls_disable": True}},
        "api_addr": f"http://{address}", "cluster_addr": f"https://{cluster_address}",
        "disable_mlock": True}))
    machines.start(["vault", "server", "-config=vault.json"], home)
    return vault


def run(machines: Machines) -> str:
    vaults = [start(machines, machine) for machine in (0, 1)]
    token = None

    def ask(machine: int, path: str, method: str = "GET", **body: Any) -> tuple[int, Any]:
        try:
            reply = vaults[machine].ask(f"/v1/{path}", token, method, body=json.dumps(body) if body else None)
        except (OSError, http.client.HTTPException):
            return 0, None
        return reply.status, reply.json if reply.status == 200 else reply.text

    def has_health(machine: int, status: int) -> bool:
        return ask(machine, "sys/health")[0] == status

    def write(machine: int, name: object) -> bool:
        return ask(machine, f"kv/{name}", "PUT", name=str(name))[0] == 204

    wait_for("Vault's start", lambda: has_health(0, UNINITIALIZED) and has_health(1, UNINITIALIZED))
    status, secrets = ask(0, "sys/init", "PUT", secret_shares=1, secret_threshold=1)
    assert status == 200, secrets
    token = secrets["root_token"]
    for machine, role in (0, ACTIVE), (1, STANDBY):
        assert ask(machine, "sys/unseal", "PUT", key=secrets["keys"][0])[0] == 200
        wait_for("an unsealed Vault", lambda: has_health(machine, role))
    assert ask(0, "sys/mounts/kv", "PUT", type="kv")[0] == 204
    assert write(0, "db") and write(0, "db/user")

    numbers = fail_over(machines, lambda machine: has_health(machine, ACTIVE), write,
                        lambda machine: has_health(machine, STANDBY))
    active = 0 if has_health(0, ACTIVE) else 1
    assert {"db", "db/", *map(str, numbers)} <= set(ask(active, "kv?list=true")[1]["data"]["keys"])
    for name in "db", "db/user", *map(str, numbers):
        assert ask(active, f"kv/{name}")[1]["data"] == {"name": name}
    return f"Vault has all {len(numbers)} secrets"
