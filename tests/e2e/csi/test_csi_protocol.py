# SPDX-License-Identifier: MIT
"""test_csi_protocol.py - raftfs-csi's command line, socket and gRPC. None of it needs a mount."""
import contextlib
import os
import random
import socket
import stat
import struct

import grpc
import pytest

from cluster import PATIENCE_S, Node, run
from csi_driver import CSI, Driver, capability, creation, decode, encode, refused

pytestmark = pytest.mark.needs_no_mount

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RESET, SETTINGS = 0, 1, 3, 4
END_STREAM, END_HEADERS = 1, 4


@pytest.fixture
def driver(top):
    with Driver(Node(top, "host1", None)) as d:
        yield d


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def request(body, stream=1, path="/csi.v1.Identity/GetPluginInfo", content_type="application/grpc"):
    """With the :authority of an older Go client."""
    fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "/a/socket",
              "content-type": content_type}
    block = b"".join(b"\0%c%s%c%s" % (len(k), k.encode(), len(v), v.encode()) for k, v in fields.items())
    return frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, END_STREAM, stream, body)


def message(data, compressed=0):
    return struct.pack(">BI", compressed, len(data)) + data


def connect(driver, data):
    s = socket.socket(socket.AF_UNIX)
    s.settimeout(PATIENCE_S)
    s.connect(driver.socket)
    s.sendall(data)
    return s


def wait_for_close(s):
    while s.recv(4096):
        pass


def response(driver, data):
    """The data of the first stream that ends."""
    body = b""
    with connect(driver, PREFACE + frame(SETTINGS, 0, 0) + data) as s, s.makefile("rb") as f:
        while True:
            head = f.read(9)
            payload = f.read(int.from_bytes(head[:3], "big"))
            body += payload if head[3] == DATA else b""
            if head[3] == HEADERS and head[4] & END_STREAM:
                return body


def test_identity_and_registration(driver):
    def features(method):
        return [(kind, decode(value)[1][0]) for item in driver.call(method)[1]
                for kind, (value,) in decode(item).items()]

    info = driver.call("Identity/GetPluginInfo")
    assert info[1] == [b"raftfs.csi"]
    assert run(CSI, "--version").stdout.startswith(f"raftfs-csi {info[2][0].decode()} ")
    assert features("Identity/GetPluginCapabilities") == [(1, 1), (2, 1)]
    assert features("Controller/ControllerGetCapabilities") == [(1, 1), (1, 9), (1, 13)]
    assert features("Node/NodeGetCapabilities") == [(1, 2), (1, 5)]
    assert driver.call("Node/NodeGetInfo") == {1: [b"host1"]}
    assert stat.S_IMODE(os.stat(driver.socket).st_mode) & 0o077 == 0
    with refused("UNIMPLEMENTED", "ListVolumes"):
        driver.call("Controller/ListVolumes")

    driver.kill()  # its socket stays
    driver.start(options=["-name", "other.example"])
    assert driver.call("Registration/GetInfo") == {1: [b"CSIPlugin"], 2: [b"other.example"], 4: [b"1.0.0"]}
    driver.call("Registration/NotifyRegistrationStatus", {2: "a reason"})
    driver.hear("the kubelet refused to register other.example: a reason")
    with Driver(driver.node) as successor:
        driver.stop()
        assert successor.call("Identity/GetPluginInfo")[1] == [b"raftfs.csi"]
        successor.stop()
    assert not os.path.exists(driver.socket)


def test_command_line(top):
    good = ["-m", top, "-listen", f"{top}/file", "-node", "host1"]
    with open(f"{top}/file", "w"):
        pass
    assert run(CSI, "--help").stdout.startswith("usage: raftfs-csi")
    for arguments, status, text in ((good[:4], 2, "are required"),
                                    ([*good, "-lisen"], 2, "did you mean -listen?"),
                                    ([*good, "-name", "a/b"], 2, "-name needs"),
                                    ([*good, "-name"], 2, "needs a value"),
                                    ([*good, "-listen", "s" * 108], 2, "107 bytes"),
                                    ([*good, "x"], 2, "unexpected"),
                                    ([*good, "-listen", f"{top}/no/socket"], 1, "No such file"),
                                    (good, 1, "is not a socket")):
        result = run(CSI, *arguments, check=False)
        assert result.returncode == status and text in result.stderr, result


@pytest.mark.long
def test_bad_requests(driver):
    with refused("RESOURCE_EXHAUSTED", "more than 65536 bytes"):
        driver.call("Controller/CreateVolume", creation("x" * (3 << 20)))
    probe = driver.channel.unary_unary("/csi.v1.Identity/Probe")
    with refused("UNIMPLEMENTED", "compressed"):
        probe(encode({1: "x" * 999}), compression=grpc.Compression.Gzip)

    assert b"raftfs.csi" in response(driver, request(message(b"")))
    driver.hear("compressed")
    for data, text in ((request(b""), "not exactly one message"),
                       (request(b"\0\0\0"), "not exactly one message"),
                       (request(b"\0\xff\xff\xff\xff"), "not exactly one message"),
                       (request(message(b"") * 2), "not exactly one message"),
                       (request(message(b"\x0a\x7f")), "malformed"),
                       (request(message(b""), content_type="text/plain"), "content type"),
                       (request(message(b""), path="/a\nb"), "'/a?b' is not implemented")):
        driver.lines.clear()
        assert response(driver, data) == b""
        driver.hear(text)


@pytest.mark.long
def test_bad_connections_do_not_disturb_others(driver):
    start, good = PREFACE + frame(SETTINGS, 0, 0), request(message(b""))
    with contextlib.ExitStack() as stack:
        for data in (b"", start[:10], start + good[:-2], start + b"\xff\xff\xff\0\0\0\0\0\1",
                     start + good + frame(DATA, END_STREAM, 1, message(b"")) + good,
                     start + good + frame(RESET, 0, 1, bytes(4)),
                     start + b"".join(request(b"", stream) for stream in range(1, 1000, 2))):  # unread
            stack.enter_context(connect(driver, data))
        with connect(driver, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n") as s:
            wait_for_close(s)
        assert not driver.is_ready()

    chance = random.Random(1)
    body = encode({1: "apps/web", 4: "relative", 5: capability(flags=["ro"]), 8: {1: "a.k8s.io/b", 2: "c"}})
    for _ in range(500):
        data = bytearray(request(message(body), path="/csi.v1.Node/NodePublishVolume"))
        for _ in range(chance.randint(1, 3)):
            data[chance.randrange(len(data))] = chance.randrange(256)
        with connect(driver, start + data) as s:
            s.shutdown(socket.SHUT_WR)
            wait_for_close(s)
    assert driver.call("Node/NodeGetInfo") == {1: [b"host1"]}
    driver.stop()
