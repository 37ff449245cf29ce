"""Histories whose ops have other fields than ours."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from checkers import check, formats
from checkers.formats import Meant
from checkers.history import MalformedHistoryError, Op

pytestmark = pytest.mark.usefixtures("kernels")

OPS = [
    {"process": 1, "type": "invoke", "f": "write", "key": "lamp", "value": 4, "time": 1},
    {"process": 1, "type": "ok", "f": "write", "key": "lamp", "value": 4, "time": 2},
    {"process": 2, "type": "invoke", "f": "read", "key": "lamp", "value": None, "time": 3},
    {"process": 2, "type": "ok", "f": "read", "key": "lamp", "value": 7, "time": 4},
]
READ = [
    Op(i, op["time"], op["process"], op["type"], op["f"], op["key"], op["value"]) for i, op in enumerate(OPS)
]  # type: ignore[arg-type]


def written(folder: Path, form: str, *, index: bool = False, more: Any = None, **names: str) -> Path:
    """Write the ops with some fields renamed, and with ``more`` in a field that is not ours."""
    path = folder / "h"
    ops = [{names.get(name, name): value for name, value in op.items()} for op in OPS]
    ops = [
        {**({"index": i} if index else {}), **op, **({"took": more} if more else {})}
        for i, op in enumerate(ops)
    ]
    lines = [json.dumps(op) for op in ops]
    if form == "edn":
        lines = ["{" + ", ".join(f":{name} {edn(op[name])}" for name in op) + "}" for op in ops]
    path.write_text("\n".join(lines))
    return path


def edn(value: Any) -> str:
    return "nil" if value is None else json.dumps(value)


@pytest.mark.parametrize("form", ["elle-json", "edn"])
@pytest.mark.parametrize(
    ("names", "proposed"),
    [
        ({"process": "p"}, {"p": "process"}),
        ({"key": "k", "value": "v"}, {"k": "key", "v": "value"}),
        ({"f": "op"}, {"op": "f"}),
        ({"value": "colour"}, None),
        ({"process": "client", "time": "ts"}, {"client": "process", "ts": "time"}),
    ],
)
def test_what_matters_and_is_not_read_is_refused(
    form: str, names: dict[str, str], proposed: dict[str, str] | None, tmp_path: Path
) -> None:
    path = written(tmp_path, form, **names)
    with pytest.raises(MalformedHistoryError, match=r"^\S+:1:1: no op has a [^\n]*$") as refused:
        formats.read(path)
    for name in names.values():
        assert name in str(refused.value)
    if proposed is not None:
        assert json.loads(str(refused.value).partition("fields=")[2].partition("}")[0] + "}") == proposed
    named = {theirs: ours for ours, theirs in names.items()}
    assert list(formats.read(path, meant=Meant(fields=named))) == READ
    assert check(path, fields=named).verdict == "invalid"


@pytest.mark.parametrize(("form", "index"), [("jsonl", True), ("elle-json", False), ("edn", False)])
@pytest.mark.parametrize("more", [7, [1, [0.5]], "é"])
def test_ignored_fields_are_named(form: str, index: bool, more: Any, tmp_path: Path) -> None:
    path = written(tmp_path, form, index=index, more=more)
    history = formats.read(path)
    assert (list(history), history.notes) == (READ, ("fields not read: took",))
    assert formats.read(path, meant=Meant(fields={"took": None})).notes == ()


def test_a_field_of_ours_may_mean_something_else(tmp_path: Path) -> None:
    path = written(tmp_path, "elle-json", key="value", value="key")
    assert list(formats.read(path, meant=Meant(fields={"value": "key", "key": "value"}))) == READ


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"colour": "value"}, "fields: .*'colour'"),
        ({"took": "values"}, "fields: expected a map"),
        (["took"], "fields: expected a map"),
        ({"took": "value"}, "two fields.*`value`"),
    ],
)
def test_an_invalid_field_mapping_is_rejected(fields: Any, words: str, tmp_path: Path) -> None:
    path = written(tmp_path, "elle-json", more=7)
    with pytest.raises(ValueError, match=words):
        formats.read(path, meant=Meant(fields=fields))


def test_times_count_only_if_clients_were_recorded_apart(tmp_path: Path) -> None:
    path = tmp_path / "h"
    ops = [OPS[0], OPS[2], OPS[1], OPS[3]]
    path.write_text(
        "\n".join(json.dumps({**op, "ts": 1, "time": 5}).replace('"time": 5', '"x": 5') for op in ops)
    )
    assert [note.rpartition(": ")[2] for note in formats.read(path).notes] == ["x, ts"]
