"""The guest's end of the stream to the host. The whole guest stands still while it waits for the host."""

from __future__ import annotations

import os
from functools import cache

from harness.vm import messages
from harness.vm.messages import Kind

DEVICE = "/dev/replay-host"


@cache
def _stream(flags: int = 0) -> int:
    return os.open(DEVICE, os.O_RDWR | flags)


def send(kind: Kind, content: bytes = b"") -> None:
    rest = memoryview(messages.encode(kind, content))
    while rest:
        rest = rest[os.write(_stream(), rest) :]


def receive() -> tuple[Kind, bytes]:
    return messages.decode(_read)


def receive_soon() -> tuple[Kind, bytes] | None:
    """Return a message if one comes within a moment of the host's time."""
    try:
        begun = os.read(_stream(os.O_NONBLOCK), 1)
    except BlockingIOError:
        return None
    return messages.decode(_read, begun)


def _read(size: int) -> bytes:
    data = bytearray()
    while len(data) < size:
        data += os.read(_stream(), size - len(data))
    return bytes(data)
