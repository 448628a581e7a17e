# SPDX-License-Identifier: MIT
"""compare.py - the same random requests to raftfs-http and to Consul, whose answers must agree.

Indexes differ in scale, so a request names a key's "current" or a "stale" one, and of an answer's
indexes only their relations are compared. Every value that is put differs from the key's last, since
Consul would keep the index otherwise. Sessions are compared by their order of creation. None
expires during a run, and no key is locked near the end of its lock delay, whose precision differs.
"""
import collections
import json
import random
import re
import time
import urllib.parse
from typing import Any

from web import TOKEN, Client, Reply, operation

NAMES = ["a", "a", "ab", "b", "a-", "a b", "ü", "%", "<&>", ".x"]
VERBS = ["set"] * 4 + ["cas", "cas", "delete", "delete-cas", "delete-tree", "get", "get-tree", "check-index",
                       "check-not-exists"]
SESSION_VERBS = ["lock", "lock", "unlock", "check-session"]
LISTS = ["recurse", "keys", "keys&separator=/", "keys&separator=b", "keys&separator=%2Fa"]
ODD = ["?index=x", "?wait=5", "?stale&consistent", "?dc=other", "?ns=other", "?max_stale=x", "?raw&recurse",
       "?raw&keys", "?keys&recurse", "?keys&seperator=/", "?recurse&separator=/", "?index=&wait="]

SETTINGS: dict[str, list[Any]] = {
    "Name": ["", "a b", "<ü>"], "Behavior": ["", "release", "delete", "delete", "keep"],
    "TTL": ["", "0s", "24h", "1440m", "86399.5s", "25h", "15", 15]}
DELAYS = ["0s"] * 6 + [0, "60s", "2m", 60.0, 60 * 10**9, "soon"]
UNSURE_S = 50, 90  # after its start, a lock delay of a minute may be over on one side only
UNKNOWN = "01234567-0123-0123-0123-0123456789ab"

Entries = dict[str, dict[str, Any]]  # by key
Request = tuple[str, str, bytes | None]


class Side:
    """A server, and what is known of its state."""

    def __init__(self, client: Client) -> None:
        self.client, self.index = client, 0
        self.node = client.ask("/v1/agent/self").json["Config"]["NodeName"]
        self.entries: Entries = {}
        self.numbers: dict[str, int] = {}  # of all sessions, by ID
        assert client.put("first").json and client.delete("first").json  # else index=1 blocks in Consul

    def ask(self, method: str, path: str, body: bytes | None = None) -> Reply:
        reply = self.client.ask(path, TOKEN, method, body=body)
        if path.endswith("/create") and reply.status == 200:
            self.numbers[reply.json["ID"]] = len(self.numbers)
        return reply

    def essence(self, reply: Reply) -> Any:
        if reply.status not in (200, 404, 409):
            return reply.status, b"invalid session" in reply.body  # Patroni matches that; other texts differ
        text = re.sub(rb"[-0-9a-f]{36}", lambda id: b"S%d" % self.numbers.get(id[0].decode(), -1), reply.body)
        headers = {name.lower() for name in reply.headers if name.lower().startswith("x-consul-")}
        if reply.headers["Content-Type"] != "application/json":
            return reply.status, headers, text.rstrip(b"\n") if reply.status == 404 else text
        return reply.status, headers, b"\n" in text, self.relations(json.loads(text))

    def relations(self, value: Any) -> Any:
        if isinstance(value, list):
            items = list(map(self.relations, value))
            are_sessions = all(isinstance(item, dict) and "ID" in item for item in items)
            return sorted(items, key=lambda item: str(item["ID"])) if are_sessions else items
        if not isinstance(value, dict):
            return value
        if "Node" in value:
            value = {**value, "Node": value["Node"] == self.node, "NodeChecks": None}  # none with a TTL
        if "ModifyIndex" in value:
            return {**value, "ModifyIndex": None, "CreateIndex": value["CreateIndex"] == value["ModifyIndex"]}
        if "What" in value:
            return {**value, "What": re.sub(r", (current modify index .*|this trans.*)", "", value["What"])}
        if delays := [error for error in value.get("Errors") or [] if error["What"].endswith("lock delay")]:
            return delays  # Consul reports them alone
        return {name: self.relations(inner) for name, inner in value.items()}

    def take(self, listing: Reply) -> list[str]:
        """Returns the keys that have a new index."""
        now = {entry["Key"]: entry for entry in listing.json} if listing.status == 200 else {}
        before = {key: entry["ModifyIndex"] for key, entry in self.entries.items()}
        assert listing.consul_index >= self.index + (now != self.entries)
        self.entries, self.index = now, listing.consul_index
        return [key for key in now if now[key]["ModifyIndex"] != before.get(key)]


class Generator:
    """Two with the same seed and the same state make the same request, but for its indexes and IDs."""

    def __init__(self, seed: int, side: Side) -> None:
        self.rng, self.side, self.entries = random.Random(seed), side, side.entries
        self.locks: list[str] = []

    def key(self) -> str:
        if self.entries and self.rng.random() < 0.6:
            key = self.rng.choice(list(self.entries)).rstrip("/" if self.rng.random() < 0.1 else "")
            above = key.rpartition("/")[0] or key
            beneath = f"{key.rstrip('/')}/{self.rng.choice(NAMES)}"
            return self.rng.choice([key] * 6 + [above, beneath])
        names = self.rng.choices(NAMES, k=self.rng.randint(1, 3))
        return "/".join(names) + self.rng.choice(["", "", "", "/"])

    def prefix(self, shortest: int) -> str:
        key = self.key()
        prefix = key[:self.rng.randint(shortest, len(key))]
        return prefix + "x" if prefix.endswith(".") else prefix

    def index(self, key: str) -> int:
        return int(self.rng.choice([0, 1, *[self.entries.get(key, {}).get("ModifyIndex", 1)] * 2]))

    def session(self, key: str = "") -> str:
        holder = self.entries.get(key, {}).get("Session")
        recent = list(self.side.numbers)[-4:]
        return str(self.rng.choice([UNKNOWN, *recent * 3, *[holder] * (12 if holder else 0)]))

    def lock_key(self) -> str:
        held = [key for key, entry in self.entries.items() if "Session" in entry]
        return self.rng.choice(held) if held and self.rng.random() < 0.5 else self.key()

    def content(self) -> tuple[bytes, int]:
        value = self.rng.randbytes(self.rng.choice([0, 8, 9, 10, 2000]))
        return value, self.rng.getrandbits(64) if not value or self.rng.random() < 0.3 else 0

    def operation(self, favourite: str) -> Any:
        verb = self.rng.choice(VERBS + SESSION_VERBS * 2)
        key = self.prefix(1) if verb.endswith("tree") else self.rng.choice([favourite, self.key()])
        value, flags = self.content() if verb in ("set", "cas", "lock", "unlock") else (None, 0)
        self.locks += [key] * (verb == "lock")
        session = self.session(key) if verb in SESSION_VERBS and self.rng.random() < 0.95 else ""
        return operation(verb, key, value, Flags=flags, Index=self.index(key), Session=session)

    def session_request(self) -> Request:
        rng = self.rng
        action = rng.choice(["create"] * 4 + ["destroy", "destroy", "renew", "info", "list", "node"])
        if action == "create":
            fields = {name: rng.choice(values) for name, values in SETTINGS.items() if rng.random() < 0.5}
            fields["LockDelay"] = rng.choice(DELAYS)
            body = json.dumps(fields).encode()
            return "PUT", "/v1/session/create", rng.choice([body, body.lower()])
        name = rng.choice([self.side.node, "other"]) if action == "node" else self.session(self.lock_key())
        path = f"/v1/session/{action}" + ("" if action == "list" else f"/{rng.choice([name] * 9 + [''])}")
        if action in ("destroy", "renew"):
            return "PUT", path, None
        return "GET", f"{path}?{rng.choice(['', 'stale', 'pretty', f'index={2**62}&wait=1ms'])}", None

    def lock_request(self) -> Request:
        key, action = self.lock_key(), self.rng.choice(["acquire", "acquire", "acquire", "release"])
        value, flags = self.content()
        self.locks += [key] * (action == "acquire")
        session = self.session(key) if self.rng.random() < 0.97 else ""
        return "PUT", f"/v1/kv/{urllib.parse.quote(key)}?{action}={session}&flags={flags}", value

    def request(self) -> Request:
        rng = self.rng
        kind = rng.choice(["put", "txn", "lock", "session"] * 5 + ["get", "list", "delete"] * 3
                          + ["rmtree", "odd"])
        if kind in ("session", "lock"):
            return self.session_request() if kind == "session" else self.lock_request()
        if kind == "txn":
            favourite = self.lock_key()
            operations = [self.operation(favourite) for _ in range(rng.randint(0, 4))]
            return "PUT", "/v1/txn", json.dumps(operations).encode()
        key = self.prefix(0 if kind == "list" else 1) if kind in ("list", "rmtree") else self.key()
        path = f"/v1/kv/{urllib.parse.quote(key)}"
        cas = f"cas={self.index(key)}" if rng.random() < 0.4 else ""
        if kind == "put":
            value, flags = self.content()
            return "PUT", f"{path}?{cas}{f'&flags={flags}' if flags else ''}", value
        if kind in ("delete", "rmtree"):
            return "DELETE", f"{path}?{cas if kind == 'delete' else 'recurse'}", None
        if kind == "odd":
            return "GET", path + rng.choice(ODD), None
        forms = ["", "raw"] if kind == "get" else LISTS
        extra = rng.choice(["", "", "stale", "consistent", "pretty", "index=1", f"index={2**62}&wait=1ms"])
        return "GET", f"{path}?{rng.choice(forms)}&{extra}", None


def run(ours: Client, theirs: Client, rng: random.Random, requests: int) -> collections.Counter[str]:
    sides, counts = (Side(ours), Side(theirs)), collections.Counter[str]()
    delayed: dict[str, float] = {}  # when its last lock delay began, by key

    def ask_both(*both: Request) -> list[Reply]:
        replies = [side.ask(*request) for side, request in zip(sides, both)]
        essences = [side.essence(reply) for side, reply in zip(sides, replies)]
        assert essences[0] == essences[1], (asked[0], both[0][:2], *essences, replies[1].body[:200])
        return replies

    for _ in range(requests):
        seed, now = rng.getrandbits(64), time.monotonic()
        generators = [Generator(seed, side) for side in sides]
        asked = [generator.request() for generator in generators]
        if any(UNSURE_S[0] < now - delayed.get(key, now) < UNSURE_S[1] for key in generators[0].locks):
            counts["left out near the end of a lock delay"] += 1
            continue
        action, _, session = asked[0][1].rpartition("/")
        if action == "/v1/session/destroy" and session:
            if any(info["LockDelay"] for info in ours.session(f"info/{session}").json):
                delayed |= {key: now for key, e in sides[0].entries.items() if e.get("Session") == session}
        counts[f"equal with status {ask_both(*asked)[0].status}"] += 1
        listings = ask_both(*[("GET", "/v1/kv/?recurse", None)] * 2)
        changed = [side.take(listing) for side, listing in zip(sides, listings)]
        assert changed[0] == changed[1], (asked[0], changed)
        entries = sides[0].entries
        counts["with a held key"] += any("Session" in entry for entry in entries.values())
        counts["with a key that is a prefix"] += any(key.rpartition("/")[0] in entries for key in entries)
    return counts
