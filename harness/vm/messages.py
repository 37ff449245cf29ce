"""What the host and the guest tell each other, over the kernel's stream."""

from __future__ import annotations

import struct
from collections.abc import Callable
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.planning.spec import RunSpec
from nemeses.schedule import Schedule

RUN_DIRECTORY = Path("/run/splitbrain")
"""where the guest records every run. The host's path would make each run differ"""
HEADER = struct.Struct("<BQ")


class Kind(IntEnum):
    """The kinds of messages, with what each holds."""

    READY = 1
    """nothing: the machine has booted, and takes orders"""
    REQUEST = 2
    """a ``Request``"""
    PIECE = 3
    """a piece of the run's directory (files.py)"""
    ERROR = 4
    """the pickled class and text of the error that ended the run"""
    ENDED = 5
    """the exit status of the harness in the guest, or of a command, as text. It is a copy's last message"""
    STOPPED = 6
    """nothing: the world has stopped, and waits for a command"""
    COMMAND = 7
    """a ``Command``"""
    INPUT = 8
    """bytes for the command; none at the end of its input"""
    OUTPUT = 9
    """bytes from the command"""


class Order(NamedTuple):
    """``struct replay_order`` of the kernel. The guest's programs cannot see it, so it disturbs nothing."""

    seed: int
    branch_ns: int = 0
    branch_seed: int = 0
    stop_ns: int = 0

    def packed(self) -> bytes:
        return struct.pack("<4Q", *self)


class Request(msgspec.Struct):
    """A run for the guest, with the working directory and all the variables that it gets."""

    spec: RunSpec
    schedule: Schedule
    directory: str
    variables: dict[str, str]
    search_path: list[str]
    files: list[str]
    """the absolute paths of the user's files, which must stay visible"""


class Command(msgspec.Struct):
    """A program to run in the stopped world. It gets a terminal of this many rows and columns, if any."""

    words: list[str]
    variables: dict[str, str]
    terminal: tuple[int, int] | None = None


def encode(kind: Kind, content: bytes = b"") -> bytes:
    return HEADER.pack(kind, len(content)) + content


def decode(read: Callable[[int], bytes], begun: bytes = b"") -> tuple[Kind, bytes]:
    """Read a message, of which ``begun`` has been read. ``read`` returns exactly as many bytes as it is asked for."""
    kind, size = HEADER.unpack(begun + read(HEADER.size - len(begun)))
    return Kind(kind), read(size)
