# SPDX-License-Identifier: MIT
"""
mock_client.py - speaks the feed protocol (src/feed/protocol.h), and sends whatever it is told to.

Python's ssl module has no pre-shared keys before 3.13, so this calls libssl.
"""
import contextlib
import ctypes
import hmac
import select
import socket
import struct
from ctypes import POINTER, c_char_p, c_int, c_size_t, c_void_p

from cluster import LEVEL_HIGHEST, PATIENCE_S, Timeout

HELLO, WELCOME, REFUSED, CLUSTER, ITEM, DATA, BUSY, BARRIER, PASSED = range(1, 10)
OPEN, SESSION, COMMAND, RESULT, DECLINED, RESEND, LOCK_NEWS, FIND_LOCK, LOCK_FOUND, RENEWED = range(10, 20)
MAGIC = 0x0a64656566667200
WANT_READ, WANT_WRITE = 2, 3
TLS_1_3 = 0x0304

ssl = ctypes.CDLL("libssl.so.3")
OFFER_KEY = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p, POINTER(c_void_p), POINTER(c_size_t),
                             POINTER(c_void_p))
FIND_KEY = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p, c_size_t, POINTER(c_void_p))
for name, result, arguments in [
        ("TLS_client_method", c_void_p, []), ("SSL_CTX_new", c_void_p, [c_void_p]),
        ("SSL_new", c_void_p, [c_void_p]), ("SSL_free", None, [c_void_p]),
        ("SSL_set_fd", c_int, [c_void_p, c_int]), ("SSL_connect", c_int, [c_void_p]),
        ("SSL_set_psk_use_session_callback", None, [c_void_p, OFFER_KEY]),
        ("TLS_server_method", c_void_p, []), ("SSL_accept", c_int, [c_void_p]),
        ("SSL_set_psk_find_session_callback", None, [c_void_p, FIND_KEY]),
        ("SSL_set_ciphersuites", c_int, [c_void_p, c_char_p]),
        ("SSL_SESSION_new", c_void_p, []), ("SSL_CIPHER_find", c_void_p, [c_void_p, c_char_p]),
        ("SSL_SESSION_set1_master_key", c_int, [c_void_p, c_char_p, c_size_t]),
        ("SSL_SESSION_set_cipher", c_int, [c_void_p, c_void_p]),
        ("SSL_SESSION_set_protocol_version", c_int, [c_void_p, c_int]),
        ("SSL_read", c_int, [c_void_p, c_char_p, c_int]), ("SSL_write", c_int, [c_void_p, c_char_p, c_int]),
        ("SSL_get_error", c_int, [c_void_p, c_int]), ("ERR_clear_error", None, [])]:
    getattr(ssl, name).restype = result
    getattr(ssl, name).argtypes = arguments
CONTEXT = ssl.SSL_CTX_new(ssl.TLS_client_method())
SERVER_CONTEXT = ssl.SSL_CTX_new(ssl.TLS_server_method())


class Closed(Exception):
    pass


def message(kind, body=b""):
    return struct.pack("<IB", len(body), kind) + body


def text(data):
    return struct.pack("<H", len(data)) + data


def hello(position=(0, 0, 0), versions=(1, 1), level=LEVEL_HIGHEST, build=b"mock"):
    return message(HELLO, struct.pack("<QHHI", MAGIC, *versions, level) + text(build)
                   + struct.pack("<QIQ", *position))


def barrier(token, applied=0, urgent=True):
    return message(BARRIER, struct.pack("<QQ?", token, applied, urgent))


def command(op, session, seq, fields, flags=0, uid=0, groups=()):
    """As src/store/apply/command.h has it. `fields` begin with the parts that `flags` announce."""
    return struct.pack(f"<BBHQQQQIIH{len(groups)}I", 1, op, flags, 0, session, seq, 1, uid, uid, len(groups),
                       *groups) + fields


def secret_of(key_file_text):
    (digits,) = (line for line in key_file_text.splitlines() if line and not line.startswith("#"))
    return bytes.fromhex(digits)


class MockClient:
    sends_heartbeats = False  # while it waits; a member disconnects one that is silent

    def __init__(self, address, key_file_text, receive_buffer=None):
        self.secret = secret_of(key_file_text)
        self.key_id = ctypes.create_string_buffer(hmac.digest(self.secret, b"id of a raftfs key", "sha256"))
        self.offer = OFFER_KEY(self.offer_key)
        self.unread = b""
        self.received = bytearray()  # all of it
        self.token = 0
        host, _, port = address.rpartition(":")
        self.socket = socket.socket()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.connect((host, int(port)))
        self.socket.setblocking(False)
        self.tls = ssl.SSL_new(CONTEXT)
        ssl.SSL_set_fd(self.tls, self.socket.fileno())
        ssl.SSL_set_psk_use_session_callback(self.tls, self.offer)
        try:
            self.call(ssl.SSL_connect)
        except Closed:
            self.close()
            raise

    def new_session(self, tls):
        session = ssl.SSL_SESSION_new()
        ssl.SSL_SESSION_set1_master_key(session, self.secret, len(self.secret))
        ssl.SSL_SESSION_set_cipher(session, ssl.SSL_CIPHER_find(tls, b"\x13\x01"))
        ssl.SSL_SESSION_set_protocol_version(session, TLS_1_3)
        return session

    def offer_key(self, tls, _hash, key_id, key_id_bytes, session):
        session[0] = self.new_session(tls)
        key_id[0], key_id_bytes[0] = ctypes.addressof(self.key_id), 8
        return 1

    def close(self):
        ssl.SSL_free(self.tls)
        self.tls = None
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def call(self, function, *arguments):
        while True:
            ssl.ERR_clear_error()
            done = function(self.tls, *arguments)
            if done > 0:
                return done
            wanted = ssl.SSL_get_error(self.tls, done)
            if wanted not in (WANT_READ, WANT_WRITE):
                raise Closed()
            self.await_socket(wanted)

    def await_socket(self, wanted):
        poll = select.poll()
        poll.register(self.socket, select.POLLIN if wanted == WANT_READ else select.POLLOUT)
        for _ in range(PATIENCE_S):
            if poll.poll(1000):
                return
            if wanted == WANT_READ and self.sends_heartbeats:
                self.token += 1
                self.send(barrier(self.token))
        raise Timeout("the member neither answers nor closes the connection")

    def send(self, data):
        self.call(ssl.SSL_write, data, len(data))

    def receive(self):
        """The next message's type and body."""
        while len(self.unread) < 5 or len(self.unread) < 5 + struct.unpack_from("<I", self.unread)[0]:
            piece = ctypes.create_string_buffer(16384)
            count = self.call(ssl.SSL_read, piece, len(piece))
            self.unread += piece.raw[:count]
            self.received += piece.raw[:count]
        size, kind = struct.unpack_from("<IB", self.unread)
        body, self.unread = self.unread[5:5 + size], self.unread[5 + size:]
        return kind, body

    def expect(self, wanted):
        """The body of the next message of that type."""
        while True:
            kind, body = self.receive()
            if kind == wanted:
                return body
            assert kind != REFUSED, body

    def handshake(self, **fields):
        """Returns the cluster and the volume."""
        self.send(hello(**fields))
        return struct.unpack_from("<QI", self.expect(WELCOME), 6)

    def catch_up(self):
        """Passes a barrier; returns (is a copy, index) of each item before it."""
        items = []
        self.token += 1
        self.send(barrier(self.token))
        while True:
            kind, body = self.receive()
            assert kind != REFUSED, body
            if kind == ITEM:
                items.append(struct.unpack_from("<?9xQ", body))
            if kind == PASSED and struct.unpack("<Q", body)[0] == self.token:
                return items

    def open_session(self, boot):
        """Returns its number, or 0, and the boot that has it."""
        self.send(message(OPEN, struct.pack("<Q", boot)))
        return struct.unpack_from("<QQ", self.expect(SESSION))

    def apply(self, encoded):
        """Returns the result's errno."""
        self.send(message(COMMAND, encoded))
        return struct.unpack_from("<8xH", self.expect(RESULT))[0]

    def refusal(self):
        """Its text; the connection must then be closed."""
        why = self.expect(REFUSED)[3:].decode()
        try:
            raise AssertionError(f"{self.receive()} follows the refusal")
        except Closed:
            return why


class MockMember(MockClient):
    """The other end: accepts a real client's next connection, and reads its HELLO."""

    def __init__(self, listener, key_file_text):
        self.secret = secret_of(key_file_text)
        self.find = FIND_KEY(self.find_key)
        self.unread, self.received = b"", bytearray()
        listener.settimeout(PATIENCE_S)
        self.socket, _ = listener.accept()
        self.socket.setblocking(False)
        self.tls = ssl.SSL_new(SERVER_CONTEXT)
        ssl.SSL_set_fd(self.tls, self.socket.fileno())
        ssl.SSL_set_ciphersuites(self.tls, b"TLS_AES_128_GCM_SHA256")
        ssl.SSL_set_psk_find_session_callback(self.tls, self.find)
        self.call(ssl.SSL_accept)
        self.expect(HELLO)

    def find_key(self, tls, _key_id, _key_id_bytes, session):
        session[0] = self.new_session(tls)
        return 1

    def await_end(self):
        with contextlib.suppress(Closed):
            while True:
                self.receive()
