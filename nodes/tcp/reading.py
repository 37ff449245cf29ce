"""Socket reads into a reusable buffer.

For a plain ``asyncio.Protocol`` the event loop allocates 256 KiB at every read and then shrinks it. With glibc that
takes three system calls (mmap, mremap, munmap), which together cost more than the read itself.
"""

from __future__ import annotations

import asyncio
import threading
from abc import ABC, abstractmethod

READ_MAX = 256 << 10


class _Buffer(threading.local):
    """The read buffer that all connections of one thread's event loop share."""

    def __init__(self) -> None:
        self.view = memoryview(bytearray(READ_MAX))


_buffer = _Buffer()


class ReadingProtocol(asyncio.BufferedProtocol, ABC):
    """A protocol that receives bytes like ``asyncio.Protocol``, without a large allocation for each read."""

    authenticated = False
    """whether the other end has proved what its port demands; the number of other connections is limited"""

    def get_buffer(self, sizehint: int) -> memoryview:
        del sizehint
        return _buffer.view

    def buffer_updated(self, nbytes: int) -> None:
        self.data_received(bytes(_buffer.view[:nbytes]))

    @abstractmethod
    def data_received(self, data: bytes) -> None: ...
