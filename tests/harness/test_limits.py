"""Limits on input, escapes in output, and YAML as people type it."""

from __future__ import annotations

import gzip
import json
import zipfile
from io import StringIO
from pathlib import Path

import pytest
from rich.table import Table

from checkers.formats import _plain
from harness.campaigns.defining import campaign
from harness.systems.redis import ADAPTER
from nemeses.schedule import MalformedScheduleError, parse_yaml
from splitbrain_io import strict_yaml
from splitbrain_io.screen import Screen
from tests.command_line import Call, refused

TITLE = "k\x1b]0;title\x07\x9b\u202e"


def nested(depth: int, form: str = "[{}]") -> str:
    lines = [f"a{n}: &a{n} " + form.format(", ".join([f"*a{n - 1}"] * 9)) for n in range(1, depth)]
    return "\n".join(["name: x", "a0: &a0 {k: 1}", *lines])


@pytest.mark.parametrize("form", ["[{}]", "{{<<: [{}]}}"])
def test_aliases_have_a_limit(form: str, call: Call) -> None:
    Path("c.yaml").write_text(nested(14, form))
    refused(call("run", "c.yaml"), "c.yaml:", "aliases", "100,000")
    with pytest.raises(MalformedScheduleError, match="aliases expand"):
        parse_yaml(nested(14, form))
    assert strict_yaml.load(nested(3))["a2"] == [[{"k": 1}] * 9] * 9


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("name: x\ndefaults:\n\tnodes: 3\n", "c.yaml:3: invalid YAML"),
        ("name: x\ndefaults:\n  nodes: 3\n\trate: 5\n", "c.yaml:4: invalid YAML"),
        ("name: x\ndefaults:\n\xa0\xa0nodes: 3\n", "defaults: expected a mapping"),
        ("name:\xa0x\nseeds: [1]\n", "c.yaml:2: invalid YAML"),
        ("name: x\nseeds:\n  -\xa01\n", "seeds: expected"),
        ("name: no\n", "in quotes"),
        ("name: x\ndefaults: {nodes: 'three'}\n", "expected an integer"),
    ],
)
def test_an_error_names_its_cause(text: str, words: str, call: Call) -> None:
    Path("c.yaml").write_text(text)
    refused(call("run", "c.yaml"), words)


def test_the_values_of_a_yaml_file_have_a_limit(call, monkeypatch):
    monkeypatch.setattr(strict_yaml, "VALUES_MAX", 1000)
    Path("c.yaml").write_text("name: c\nseeds:\n" + "- 1\n" * 1000)
    refused(call("run", "c.yaml"), "c.yaml:3", "1,000", "values")


def test_a_text_may_have_any_space() -> None:
    assert strict_yaml.load("a: |\n  \xa0b\nc: d\xa0e\n") == {"a": "\xa0b\n", "c": "d\xa0e"}


def test_numbers_may_be_quoted(tmp_path: Path) -> None:
    text = 'name: "7"\nseeds: [N1N, N2N]\ndefaults: {nodes: N5N, time_limit: N2.5N}\n'
    text += "gate: {min_effective: {kill: N0.5N}}\n"
    found = []
    for quote in ('"', ""):
        (tmp_path / "c.yaml").write_text(text.replace("N", quote))
        loaded = campaign.load(tmp_path / "c.yaml")
        found.append(
            (loaded.criteria, [run.spec for run in campaign.plan(loaded, campaign.Overrides(), "c")])
        )
    assert found[0] == found[1]
    assert (found[0][1][0].name, found[0][1][0].nodes) == ("7", 5)


def test_a_line_has_a_limit_and_a_list_of_ops_on_one_line_has_none(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_plain, "OP_BYTES_MAX", 1 << 20)
    Path("h.gz").write_bytes(gzip.compress(b" " * (3 << 20)))
    refused(call("check", "h.gz"), "h.gz", "line", "1 MB")
    ops = [{"process": 0, "type": kind, "f": "read", "key": "k" * 9999} for kind in ("invoke", "ok")] * 150
    Path("h.gz").write_bytes(gzip.compress(json.dumps(ops).encode()))
    assert call("check", "h.gz").code == 0


@pytest.mark.parametrize(
    "form",
    [
        '{"index": 0, "time": 0, "process": 0, "type": "invoke", "f": "write", "value": "%s"}\n',
        '{"client": 0, "op": "write", "start": 1, "end": 2, "value": "%s"}\n',
        '{:process 0 :type :invoke :f :write :value "%s"}\n',
        "process,type,f,value\n0,invoke,write,%s\n",
        'INFO  jepsen.util - 0 :invoke :write "%s"\n',
        "1 Call Write 3\n2 Call Write %s\n",
    ],
)
def test_the_limit_of_a_line_holds_in_every_format(form, call, monkeypatch):
    monkeypatch.setattr(_plain, "OP_BYTES_MAX", 1 << 12)
    monkeypatch.setattr(_plain, "PIECE_BYTES", 1 << 10)
    Path("h").write_text(form % ("a" * 4000))
    assert call("check", "h").code == 2
    Path("h").write_text(form % ("a" * 4100))
    refused(call("check", "h"), f"h:{form.count('\n')}:1", "line")


def test_the_limit_of_a_line_holds_in_a_trace(call, monkeypatch):
    monkeypatch.setattr(_plain, "OP_BYTES_MAX", 1 << 12)
    monkeypatch.setattr(_plain, "PIECE_BYTES", 1 << 10)
    Path("h").write_text("1 Call Write 3\n1 Return Write\n2 Call Read\n2 Return Read 3\n")
    event = {"index": 0, "time": 0, "node": "n0", "kind": "note"}
    Path("t").write_text(json.dumps(event | {"data": {"parts": [{}] * 900}}) + "\n")
    assert call("check", "h", "--trace", "t").code == 0
    Path("t").write_text(json.dumps(event | {"data": {"parts": [{}] * 1100}}) + "\n")
    refused(call("check", "h", "--trace", "t"), "t:1:1", "line")


@pytest.mark.parametrize("name", ["h.csv", "h.jsonl"])
def test_the_number_of_fields_has_a_limit(name, call):
    op = {"process": 0, "type": "invoke", "f": "read"} | {f"metric_{n}": n for n in range(5000)}
    table = f"{','.join(op)}\n{','.join(map(str, op.values()))}\n"
    Path(name).write_text(table if name == "h.csv" else json.dumps(op))
    refused(call("check", name), name, "4,096")


@pytest.mark.parametrize("member", ["history.jsonl", "meta.npy"])
def test_the_unpacked_size_has_a_limit(member, call, monkeypatch):
    monkeypatch.setattr(_plain, "UNPACKED_BYTES_MAX", 1 << 20)
    with zipfile.ZipFile("h.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr(member, b"\n" * (2 << 20))
    refused(call("check", "h.zip"), "h.zip", "unpacks", "1 MB")


def test_a_file_that_was_compressed_again_is_named_as_such(call):
    Path("h.gz").write_bytes(gzip.compress(gzip.compress(gzip.compress(b"{}"))))
    refused(call("check", "h.gz"), "h.gz", "archive within")


@pytest.mark.parametrize("colour", ["", "1"])
def test_control_characters_of_a_history_are_escaped(
    colour: str, call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FORCE_COLOR", colour)
    steps = [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", None), ("ok", "read", 2)]
    ops = [{"process": 0, "type": kind, "f": f, "key": TITLE, "value": value} for kind, f, value in steps]
    Path("h.json").write_text(json.dumps(ops))
    Path("f.json").write_text(json.dumps([{**op, "f": TITLE} for op in ops]))
    for argv, code in ((["h.json"], 1), (["h.json", "--json"], 1), (["f.json"], 254)):
        called = call("check", *argv)
        shown = called.out + called.err
        assert called.code == code
        assert not any(control in shown for control in ("\x1b]", "\x07", "\x9b", "\u202e")), shown
        assert "title" in shown


def test_everything_on_the_rich_console_is_escaped() -> None:
    out, table = StringIO(), Table("the name of a node")
    table.add_row("a\x1b[2Jb")
    Screen(file=out, markup=False).print(table, "c\x9b")
    assert r"a\u001b[2Jb" in out.getvalue()
    assert r"c\u009b" in out.getvalue()


def test_redis_takes_no_without_quotes() -> None:
    ADAPTER.check(strict_yaml.load("appendfsync: no"))
    with pytest.raises(ValueError, match="appendfsync"):
        ADAPTER.check(strict_yaml.load("appendfsync: yes"))
