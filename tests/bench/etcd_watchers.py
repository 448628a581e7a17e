# SPDX-License-Identifier: MIT
"""
etcd_watchers.py - a TLS connection to etcd that watches or puts one key, for fan_out.py.

It speaks just enough HTTP/2 for gRPC, through the same calls of libssl as a simulated raftfs client.
"""
import ctypes
import socket
import struct

from mock_client import CONTEXT, MockClient, ssl

DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
END_STREAM, ACK, END_HEADERS = 1, 1, 4
KEY = b"key"

ssl.SSL_set_alpn_protos.argtypes = [ctypes.c_void_p, ctypes.c_char_p, ctypes.c_uint]


def frame(kind: int, flags: int, stream: int, body: bytes = b"") -> bytes:
    return len(body).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + body


def field(number: int, value: bytes) -> bytes:
    """A protobuf field of under 128 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


class Connection(MockClient):
    """Of its base class it uses only the transport. It does not verify etcd's certificate."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setblocking(False)
        self.tls = ssl.SSL_new(CONTEXT)
        ssl.SSL_set_fd(self.tls, self.socket.fileno())
        ssl.SSL_set_alpn_protos(self.tls, b"\x02h2", 3)
        self.call(ssl.SSL_connect)
        self.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0))
        self.record = ctypes.create_string_buffer(16384)
        self.unread = b""
        self.stream = -1

    def watch(self) -> None:
        self.request(b"/etcdserverpb.Watch/Watch", field(1, field(1, KEY)), 0)

    def put(self, value: bytes) -> None:
        self.request(b"/etcdserverpb.KV/Put", field(1, KEY) + field(2, value), END_STREAM)

    def request(self, path: bytes, message: bytes, flags: int) -> None:
        """Returns after the first message of the reply."""
        headers = [(b":method", b"POST"), (b":scheme", b"https"), (b":path", path), (b":authority", b"etcd"),
                   (b"content-type", b"application/grpc"), (b"te", b"trailers")]
        block = b"".join(bytes([0, len(name)]) + name + bytes([len(value)]) + value
                         for name, value in headers)
        self.stream += 2
        self.send(frame(HEADERS, END_HEADERS, self.stream, block)
                  + frame(DATA, flags, self.stream, struct.pack(">BI", 0, len(message)) + message))
        while not self.read_data():
            pass

    def read_data(self) -> bytes:
        """Reads once; returns the content of the DATA frames that this completes."""
        count, data = self.call(ssl.SSL_read, self.record, len(self.record)), b""
        self.unread += ctypes.string_at(self.record, count)
        while len(self.unread) >= (end := 9 + int.from_bytes(self.unread[:3], "big")):
            kind, flags, body = self.unread[3], self.unread[4], self.unread[9:end]
            self.unread = self.unread[end:]
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.send(frame(kind, ACK, 0, body if kind == PING else b""))
            data += body if kind == DATA else b""
        return data
