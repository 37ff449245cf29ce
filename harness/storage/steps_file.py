"""The format of ``steps.json``: the steps that led to a failure, and the states of the nodes along them.

A *step* is all that one node does at one moment. Values are stored as text, because they are only displayed.
"""

from __future__ import annotations

import re
from collections import defaultdict
from pathlib import Path
from typing import Literal

import msgspec

from harness.storage.json_file import read_json
from harness.storage.store import write_atomic

STEPS_FILE = "steps.json"
DIGITS_KEPT = 6
_CUT, _PRIME = "\u2026".encode(), "\u2032".encode()
_DIGEST = re.compile(rb"(?<![\w\\])(?=\d*[a-f])[0-9a-f]{40,}(?:%b)?" % _CUT)

Patch = dict[str, str | None]
"""path in a node's state -> its new value, or None if it is gone"""


class Arrow(msgspec.Struct, omit_defaults=True, kw_only=True):
    """A message, request or reply. ``sent`` and ``arrived`` are numbers of steps, or 0 if there is none."""

    kind: str
    src: str
    dst: str
    type: str
    fields: dict[str, str]
    fate: str
    sent: int = 0
    arrived: int = 0
    late_ns: int = 0
    """how long it took, if it was overtaken or unusually slow"""
    is_duplicate: bool = False
    is_byzantine: bool = False
    unsynced: int = 0
    conflict: int | None = None
    """its position in ``Steps.conflicts``"""


class Conflict(msgspec.Struct):
    """Versions of one message of a Byzantine node, each with its receivers and the fields in which they differ."""

    src: str
    subject: str
    versions: list[tuple[list[str], dict[str, str]]]


class Call(msgspec.Struct, array_like=True):
    """A call of one of the protocol's functions. It has only those arguments and results that are scalars."""

    depth: int
    function: str
    file: str
    arguments: str
    lines: list[int]
    result: str = ""


class Step(msgspec.Struct, omit_defaults=True, kw_only=True):
    number: int
    node: str
    time_ns: int
    relevance: Literal["key", "past", "other"] = "other"
    """key: evidence, its direct causes, crashes, new roles and odd messages; past: the rest of the causal past"""
    is_periodic: bool = False
    omitted: int = 0
    """how many steps between the previous one and this one are not stored"""
    marks: list[str] = []
    """why the step is evidence"""
    is_violation: bool = False
    received: list[Arrow] = []
    sent: list[Arrow] = []
    events: list[str] = []
    gist: str = ""
    """the most telling of the events"""
    recovered: list[str] = []
    """the last records that a restart read from the disk"""
    effects: list[str] = []
    calls: list[Call] = []
    calls_omitted: int = 0
    earlier: dict[str, Patch] = {}
    """node -> what the omitted steps changed"""
    changed: Patch = {}


class Blame(msgspec.Struct):
    """The step at which a gate has found a change to do its harm."""

    node: str
    number: int
    cause: str
    details: list[str]
    source: str
    """the numbered lines of the harmful edit"""


class Steps(msgspec.Struct, kw_only=True):
    format: Literal[1] = 1
    steps: list[Step]
    faults: list[tuple[int, str]]
    conflicts: list[Conflict]
    is_outage: bool
    is_simulated: bool
    has_states: bool = False
    is_partial: bool = False
    """whether only the periods around the evidence were recorded, so that more is omitted than the steps say"""
    blame: Blame | None = None


def encoded(steps: Steps) -> bytes:
    """Return the steps as JSON, with digests and signatures abbreviated. Different ones remain different."""
    known = defaultdict[bytes, list[bytes]](list)

    def abbreviation(found: re.Match[bytes]) -> bytes:
        prefix = found[0][:DIGITS_KEPT]
        alike = known[prefix]
        if found[0].endswith(_CUT):
            return prefix + _CUT
        if found[0] not in alike:
            alike.append(found[0])
        return prefix + _CUT + _PRIME * alike.index(found[0])

    return _DIGEST.sub(abbreviation, msgspec.json.encode(steps))


def write_steps(directory: Path, steps: Steps) -> None:
    write_atomic(directory / STEPS_FILE, encoded(steps))


def read_steps(directory: Path) -> Steps | None:
    """Return None if the file is missing, damaged or of another format. A replay can make it again."""
    return read_json(directory / STEPS_FILE, Steps)
