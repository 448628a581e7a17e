# SPDX-License-Identifier: MIT
"""compare.py - the same random requests to raftfs-http and to Consul, whose answers must agree.

Indexes differ in scale, so a request names a key's "current" or a "stale" one, and of an answer's
indexes only their relations are compared. Every value that is put differs from the key's last, since
Consul would keep the index otherwise. A request that would make a key a prefix goes only to
raftfs-http, which must refuse it.
"""
import collections
import json
import random
import re
import urllib.parse
from typing import Any

from web import TOKEN, Client, Reply, operation

NAMES = ["a", "a", "ab", "b", "a-", "a b", "ü", "%", "<&>", ".x"]
VERBS = ["set"] * 4 + ["cas", "cas", "delete", "delete-cas", "delete-tree", "get", "get-tree", "check-index",
                       "check-not-exists"]
LISTS = ["recurse", "keys", "keys&separator=/", "keys&separator=b", "keys&separator=%2Fa"]
ODD = ["?index=x", "?wait=5", "?stale&consistent", "?dc=other", "?ns=other", "?max_stale=x", "?raw&recurse",
       "?raw&keys", "?keys&recurse", "?keys&seperator=/", "?recurse&separator=/", "?index=&wait="]

Entries = dict[str, dict[str, Any]]  # by key
Request = tuple[str, str, bytes | None]


class Generator:
    """Two with the same seed and the same keys make the same request, but for its indexes."""

    def __init__(self, seed: int, entries: Entries) -> None:
        self.rng, self.entries = random.Random(seed), entries
        self.sets: list[str] = []

    def key(self) -> str:
        if self.entries and self.rng.random() < 0.5:
            return self.rng.choice(list(self.entries))
        names = self.rng.choices(NAMES, k=self.rng.randint(1, 3))
        return "/".join(names) + self.rng.choice(["", "", "", "/"])

    def prefix(self, shortest: int) -> str:
        key = self.key()
        prefix = key[:self.rng.randint(shortest, len(key))]
        return prefix + "x" if prefix.endswith(".") else prefix

    def index(self, key: str) -> int:
        return int(self.rng.choice([0, 1, *[self.entries.get(key, {}).get("ModifyIndex", 1)] * 2]))

    def content(self, key: str) -> tuple[bytes, int]:
        self.sets.append(key)
        value = self.rng.randbytes(self.rng.choice([0, 8, 9, 10, 2000]))
        return value, self.rng.getrandbits(64) if not value or self.rng.random() < 0.3 else 0

    def operation(self) -> Any:
        verb = self.rng.choice(VERBS)
        key = self.prefix(1) if verb.endswith("tree") else self.key()
        value, flags = self.content(key) if verb in ("set", "cas") else (None, 0)
        return operation(verb, key, value, Flags=flags, Index=self.index(key))

    def request(self) -> Request:
        rng = self.rng
        kind = rng.choice(["put"] * 6 + ["get", "list", "txn"] * 3 + ["delete", "delete", "rmtree", "odd"])
        if kind == "txn":
            return "PUT", "/v1/txn", json.dumps([self.operation() for _ in range(rng.randint(0, 4))]).encode()
        key = self.prefix(0 if kind == "list" else 1) if kind in ("list", "rmtree") else self.key()
        path = f"/v1/kv/{urllib.parse.quote(key)}"
        cas = f"cas={self.index(key)}" if rng.random() < 0.4 else ""
        if kind == "put":
            value, flags = self.content(key)
            return "PUT", f"{path}?{cas}{f'&flags={flags}' if flags else ''}", value
        if kind in ("delete", "rmtree"):
            return "DELETE", f"{path}?{cas if kind == 'delete' else 'recurse'}", None
        if kind == "odd":
            return "GET", path + rng.choice(ODD), None
        forms = ["", "raw"] if kind == "get" else LISTS
        extra = rng.choice(["", "", "stale", "consistent", "pretty", "index=1", f"index={2**62}&wait=1ms"])
        return "GET", f"{path}?{rng.choice(forms)}&{extra}", None


def relations(value: Any) -> Any:
    if isinstance(value, list):
        return list(map(relations, value))
    if not isinstance(value, dict):
        return value
    if "ModifyIndex" in value:
        return {**value, "ModifyIndex": None, "CreateIndex": value["CreateIndex"] == value["ModifyIndex"]}
    if "What" in value:
        return {**value, "What": re.sub(r", (current modify index .*|this trans.*)", "", value["What"])}
    return {name: relations(inner) for name, inner in value.items()}


def essence(reply: Reply) -> Any:
    if reply.status not in (200, 404, 409):
        return reply.status  # the texts differ
    is_json = reply.headers["Content-Type"] == "application/json"
    headers = {name.lower() for name in reply.headers if name.lower().startswith("x-consul-")}
    content = (relations(reply.json), b"\n" in reply.body) if is_json else reply.body
    return reply.status, headers, content


def could_conflict(sets: list[str], keys: Entries) -> bool:
    return any(a.startswith(b + "/") or b.startswith(a + "/") for a in sets for b in [*keys, *sets])


def run(ours: Client, theirs: Client, rng: random.Random, requests: int) -> collections.Counter[str]:
    sides, counts = (ours, theirs), collections.Counter[str]()
    entries: list[Entries] = [{}, {}]
    indexes = [0, 0]
    for side in sides:  # the index of an unused Consul is 1, so index=1 would block there
        assert side.put("first").json and side.delete("first").json
    for _ in range(requests):
        seed = rng.getrandbits(64)
        generators = [Generator(seed, known) for known in entries]
        (method, path, body), (_, their_path, their_body) = (g.request() for g in generators)
        reply = ours.ask(path, TOKEN, method, body=body)
        if b"cannot also be a prefix" in reply.body:
            assert could_conflict(generators[0].sets, entries[1]), (path, body, reply)
            counts["refused as a key that is also a prefix"] += 1
        else:
            expected = theirs.ask(their_path, None, method, body=their_body)
            assert essence(reply) == essence(expected), (method, path, body, reply, expected)
            counts[f"equal with status {reply.status}"] += 1

        listings, changed = [side.get("?recurse") for side in sides], []
        assert essence(listings[0]) == essence(listings[1]), (method, path, body, listings)
        for side, listing in enumerate(listings):
            now = {entry["Key"]: entry for entry in listing.json} if listing.status == 200 else {}
            before = {key: entry["ModifyIndex"] for key, entry in entries[side].items()}
            changed.append([key for key in now if now[key]["ModifyIndex"] != before.get(key)])
            assert listing.consul_index >= indexes[side] + (now != entries[side]), (method, path, body)
            entries[side], indexes[side] = now, listing.consul_index
        assert changed[0] == changed[1], (method, path, body, changed)
    return counts
