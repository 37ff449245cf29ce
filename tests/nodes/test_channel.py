"""Lines that are too long for the buffers of a channel."""

from __future__ import annotations

import asyncio
import socket

from nodes import channel
from nodes.channel import Channel
from nodes.request_limits import BYTES_MAX


def nothing():
    pass


def carried(*lines):
    """Send each line when the previous one has left, and return those that arrive."""

    async def main():
        heard = []
        near, far = socket.socketpair()
        with near, far:
            sender = Channel(near.fileno(), near.fileno(), heard.append, nothing, nothing)
            receiver = Channel(far.fileno(), far.fileno(), heard.append, nothing, nothing)
            for line in lines:
                sender.write(line + b"\n")
                sender.flush()
                receiver.drain()
            sender.close()
            receiver.close()
        return heard

    return asyncio.run(main())


def test_the_end_of_a_line_that_is_too_long_is_not_taken_for_a_line(monkeypatch):
    monkeypatch.setattr(channel, "LINE_MAX", 100)
    monkeypatch.setattr(channel, "CHUNK", 64)
    assert carried(b" " * 128 + b"{}", b"x" * 100, b"x" * 101, b"next") == [b"x" * 100, b"next"]


def test_a_line_larger_than_the_output_buffer_is_sent(monkeypatch):
    monkeypatch.setattr(channel, "OUTPUT_MAX", 100)
    assert carried(b"x" * 500, b"next") == [b"x" * 500, b"next"]


def test_copies_of_the_largest_request_do_not_displace_each_other():
    async def main():
        near, far = socket.socketpair()
        with near, far:
            sender = Channel(near.fileno(), near.fileno(), print, nothing, nothing)
            for _ in range(4):
                sender.write(bytes(BYTES_MAX) + b"\n")
            sender.close()
        return sender.dropped

    assert asyncio.run(main()) == 0
