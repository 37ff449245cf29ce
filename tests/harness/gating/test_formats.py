"""The static comparison of message and record types, checked against what msgspec really decodes."""

from __future__ import annotations

import importlib.util
import sys
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from harness.gating.simulated.upgrades.formats import differences
from harness.sim.translation import translated
from nodes.systems import SYSTEMS

SOURCE = """\
from __future__ import annotations
import enum
from typing import Annotated, Any, Literal, NamedTuple
import msgspec
from nodes.kernel import Message, Record

class Phase(enum.IntEnum):
    ASK = 1
    TELL = 2

class Entry(msgspec.Struct, array_like=True):
    term: int
    index: int
    parent: Entry | None = None

class Ping(Message, frozen=True, tag="ping"):
    round: int
    entries: list[Entry]
    phase: Phase
    mode: Literal["fast", "slow"]
    span: tuple[int, int]
    hint: int = 0

class Pong(Message, frozen=True, tag="pong", omit_defaults=True):
    leader: str | None
    weight: int = 1

class Unused(Message, frozen=True, tag="unused"):
    pass

class Strict(Message, frozen=True, tag="strict", forbid_unknown_fields=True):
    body: dict[str, Any]

class Vote(Record, frozen=True, tag="vote"):
    ballot: int
    last: Entry

class Mark(Record, frozen=True, tag="mark"):
    at: int

messages = Ping | Pong | Unused | Strict
records = Vote | Mark

def reply():
    return Pong(None)
"""
HINT = "    hint: int = 0"
NEWS = 'class News(Message, frozen=True, tag="news"):\n    text: str\n\nmessages = News | '


@pytest.fixture
def versions(tmp_path, monkeypatch):
    def load(name, source):
        path = tmp_path / f"{name}.py"
        path.write_text(source)
        module = importlib.util.module_from_spec(importlib.util.spec_from_file_location(name, path))
        monkeypatch.setitem(sys.modules, name, module)
        exec(compile(source, path, "exec"), vars(module))
        return module

    def both(*edits):
        source = SOURCE
        for before, after in zip(edits[::2], edits[1::2], strict=True):
            assert before in source
            source = source.replace(before, after)
        return load("formats_old", SOURCE), load("formats_new", source)

    return both


@pytest.mark.parametrize(
    "edits",
    [
        (HINT, HINT + "\n    load: int = 0"),
        (HINT, '    clue: int = msgspec.field(default=0, name="hint")'),
        (HINT, "    hint: int = 5"),
        ("Ping", "Probe", "Entry", "Item", "Phase", "Stage"),
        ("ballot: int", "number: int"),
        ("    last: Entry", "    last: Entry\n    time: int = 0"),
        ("list[Entry]", "tuple[Entry, ...]"),
        ("dict[str, Any]", "frozendict[str, Any]"),
        ("list[Entry]", "Many[Entry]", "class Phase", "type Many[T] = list[T]\nclass Phase"),
        ("messages = ", "type messages = "),
        ("    round: int\n    entries: list[Entry]", "    entries: list[Entry]\n    round: int"),
        ("round: int", 'round: Annotated[int, msgspec.Meta(description="a round")]'),
        (
            "tuple[int, int]",
            "Span",
            "class Phase",
            "class Span(NamedTuple):\n    a: int\n    b: int\nclass Phase",
        ),
    ],
)
def test_compatible_changes_are_not_reported(versions, edits):
    assert differences(*versions(*edits)) == []


@pytest.mark.parametrize(
    ("edits", "key"),
    [
        (("round: int", "turn: int"), "message:ping.round"),
        (("round: int", "round: str"), "message:ping.round"),
        (("round: int", "round: float"), "message:ping.round"),
        (("    round: int\n", ""), "message:ping.round"),
        (("round: int", "round: int\n    epoch: int"), "message:ping.epoch"),
        ((HINT, "    clue: int = 0"), "message:ping.hint"),
        ((HINT, '    hint: int = msgspec.field(default=0, name="h")'), "message:ping.hint"),
        (('tag="ping"', 'tag="probe"'), "message:ping"),
        ((", array_like=True", ""), "message:ping.entries"),
        (("weight: int = 1", "weight: int = 2"), "message:pong.weight"),
        (("weight: int = 1", "weight: int"), "message:pong.weight"),
        (("leader: str | None", "leader: str | None = None"), "message:pong.leader"),
        (("leader: str | None", "leader: str"), "message:pong.leader"),
        (("Ping | Pong |", "Ping |"), "message:pong"),
        (("body: dict[str, Any]", "body: dict[str, Any]\n    size: int = 0"), "message:strict.size"),
        (("body: dict[str, Any]", "body: dict[int, Any]"), "message:strict.body"),
        (("body: dict[str, Any]", "body: frozendict[int, Any]"), "message:strict.body"),
        (("ASK = 1\n    TELL = 2", "ASK = 2\n    TELL = 1"), "message:ping.phase"),
        (('"slow"', '"safe"'), "message:ping.mode"),
        (("tuple[int, int]", "tuple[int, int, int]"), "message:ping.span.2"),
        (("    term: int\n    index: int", "    index: int\n    term: int"), "message:ping.entries.index"),
        (("ballot: int", "ballot: int\n    time: int"), "record:vote.time"),
        (("    at: int", "    at: int\n    time: int"), "record:mark.time"),
        (('tag="vote"', 'tag="v"'), "record:vote"),
        (("Vote | Mark", "Vote"), "record:mark"),
    ],
)
def test_a_break_is_one_failure(versions, edits, key):
    assert [(found.key, found.level) for found in differences(*versions(*edits))] == [(key, "failure")]


@pytest.mark.parametrize(
    ("edits", "key"),
    [
        (("messages = ", NEWS), "message:news"),
        ((" | Unused", ""), "message:unused"),
        ((HINT, ""), "message:ping.hint"),
        (("round: int", "round: int | None"), "message:ping.round"),
        (("round: int", "round: Annotated[int, msgspec.Meta(ge=0)]"), "message:ping.round"),
        (("TELL = 2", "TELL = 2\n    DONE = 3"), "message:ping.phase"),
        (("dict[str, Any]", "dict[str, int]"), "message:strict.body"),
        (("dict[str, Any]", "frozendict[str, int]"), "message:strict.body"),
    ],
)
def test_a_change_that_depends_on_the_values_is_a_warning(versions, edits, key):
    assert [(found.key, found.level) for found in differences(*versions(*edits))] == [(key, "warning")]


def test_swapped_tags_are_failures(versions):
    swapped = versions('"vote"', '"other"', '"mark"', '"vote"', '"other"', '"mark"')
    assert [found.key for found in differences(*swapped)] == ["record:vote", "record:mark"]


def test_a_nested_break_names_its_line_and_all_that_contain_it(versions):
    [found] = differences(*versions("index: int", "index: bytes"))
    assert found.carriers == ["message:ping", "record:vote"]
    assert Path(found.place.file).read_text().splitlines()[found.place.first - 1] == "    index: bytes"


def test_msgspec_ignores_a_new_optional_field_of_a_record_in_both_directions(versions):
    old, new = versions("    at: int", "    at: int\n    time: int = 0")
    assert differences(old, new) == []
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(new.Mark(1, 2)), type=old.records) == old.Mark(1)
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(old.Mark(1)), type=new.records) == new.Mark(1)


@pytest.mark.parametrize("name", sorted(SYSTEMS))
def test_a_protocol_does_not_differ_from_itself(name):
    assert differences(SYSTEMS[name], SYSTEMS[name]) == []


def test_a_protocol_may_have_no_records(versions):
    old, new = (SimpleNamespace(messages=module.messages, records=None) for module in versions())
    assert differences(old, new) == []


def test_a_field_that_is_lost_inside_a_frozendict_is_found():
    def message(field):
        inner = msgspec.defstruct("Inner", [(field, int, 0)])
        return msgspec.defstruct("Outer", [("table", frozendict[str, inner])]), inner

    (writer, inner), (reader, _) = message("term"), message("epoch")
    _, [mismatch] = translated(writer(frozendict(a=inner(1))), reader)
    assert mismatch.field == "table.term"


@pytest.mark.parametrize(
    ("package", "user"),
    [
        ("formats_a", "lazy from .wire import Gone as Spare\ndef f(): Spare()"),  # data
        ("formats_b", "from .wire import Gone\ndef f(): Gone[int]()"),
    ],
)
def test_a_removed_message_that_another_module_creates_is_a_failure(tmp_path, monkeypatch, package, user):
    monkeypatch.syspath_prepend(tmp_path)
    (home := tmp_path / package).mkdir()
    (home / "__init__.py").write_text(user)
    (home / "wire.py").write_text(
        "from nodes.kernel import Message\nclass Gone[T](Message, frozen=True): pass"
    )
    old = SimpleNamespace(messages=importlib.import_module(f"{package}.wire").Gone, records=None)
    [found] = differences(old, SimpleNamespace(messages=None, records=None))
    assert found.level == "failure"
