# SPDX-License-Identifier: MIT
"""protobuf_wire.py - Protocol Buffers without a .proto: a message is a dictionary by field numbers."""
import collections
import os


def varint(number):
    number %= 1 << 64
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message):
    """A value is a number, a text, bytes, a message, None, or a list of those."""
    out = b""
    for number, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += varint(number << 3) + varint(value)
            elif value is not None:
                data = encode(value) if isinstance(value, dict) else os.fsencode(value)
                out += varint(number << 3 | 2) + varint(len(data)) + data
    return out


def decode(data):
    """The list of each field's numbers or bytes."""
    fields, rest = collections.defaultdict(list), iter(data)

    def take(byte):
        return byte if byte < 128 else byte & 127 | take(next(rest)) << 7

    for first in rest:
        tag, value = take(first), take(next(rest))
        fields[tag >> 3].append(bytes(next(rest) for _ in range(value)) if tag & 7 else value)
    return fields
