"""Histories at the command line: any format in, some out; the columnar cache of a run; defects of checkers."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from checkers import npz
from checkers.formats import jsonl
from checkers.linearizability.checker import Linearizability
from tests.checkers.formats.samples import BARE, register, samples, texts, transactions, written
from tests.command_line import Call, refused

OPS = register(keys=True)


@pytest.mark.parametrize("form", ["jsonl", "columns", "edn", "elle-json", "jepsen-log", "maelstrom"])
def test_check_takes_every_format(call: Call, form: str) -> None:
    Path("h").write_bytes(samples()[form][0])
    for options in ((), ("--format", form)):
        called = call("check", "h", "--json", *options)
        assert called.code == 0, called
        data = json.loads(called.out)
        assert (data["valid"], data["checker"]) == (True, "linearizability")


def test_check_takes_standard_input() -> None:
    command = [sys.executable, "-m", "harness.cli", "check", "-"]
    done = subprocess.run(command, input=written(OPS, "edn"), capture_output=True, check=True)
    assert done.stdout.startswith(b"/dev/stdin: 5 operations")


def test_check_takes_the_folder_of_a_test_of_jepsens(call: Call) -> None:
    folder = Path("store")
    folder.mkdir()
    refused(call("check", "store"), "history.jsonl", "no history")
    (folder / "jepsen.log").write_bytes(samples()["jepsen-log"][0])
    assert "jepsen.log: " in call("check", "store").out
    (folder / "history.txt").write_text(BARE)
    called = call("check", "store")
    assert (called.code, "history.txt: 4 operations" in called.out) == (0, True), called
    (folder / "history.edn").write_bytes(written(OPS, "edn"))
    called = call("check", "store")
    assert (called.code, "history.edn: 5 operations" in called.out) == (0, True), called


def test_a_line_that_is_wrong_is_named(call: Call) -> None:
    data = written(OPS, "edn").replace(b":type :ok", b":type :oko", 1)
    Path("h.edn").write_bytes(data)
    refused(call("check", "h.edn"), "h.edn:3:1: ", "`type`", "fail or info", "'oko'")


@pytest.mark.parametrize("form", ["edn", "elle-json", "jsonl", "columns"])
def test_export_and_read_again(call: Call, form: str) -> None:
    Path("h.jsonl").write_bytes(written(OPS, "jsonl"))
    called = call("export", "h.jsonl", "--format", form, "-o", "out")
    assert (called.code, called.out) == (0, ""), called
    if form != "columns":
        assert call("export", "h.jsonl", "--format", form).out.encode() == Path("out").read_bytes()
    assert call("export", "out", "--from", form, "--format", "jsonl", "-o", "back").code == 0
    assert Path("back").read_bytes() == Path("h.jsonl").read_bytes()


def test_export_for_porcupine(call: Call) -> None:
    Path("h.jsonl").write_bytes(written(texts(), "jsonl"))
    called = call("export", "h.jsonl", "--format", "porcupine")
    assert called.out.splitlines()[0] == '{:process 0, :type :invoke, :f :put, :key "k", :value "x 0"}'
    assert called.out.encode() == written(texts(), "porcupine-kv")


def test_export_of_a_run(call: Call) -> None:
    assert call("test", "--seed", "3", "--time-limit", "1").code == 0
    called = call("export", "store/latest", "--format", "edn", "-o", "run.edn")
    assert called.code == 0, called
    assert json.loads(call("check", "run.edn", "--json").out)["valid"] is True


@pytest.mark.parametrize(
    ("argv", "words"),
    [
        (["h.jsonl", "--format", "porcupine"], ["h.jsonl", "porcupine", "cas"]),
        (["h.jsonl", "--format", "porcupin"], ["porcupin", "'porcupine'"]),
        (["h.jsonl", "--format", "columns"], ["-o FILE"]),
        (["h.jsonl", "--format", "edn", "--from", "jsnl"], ["jsnl", "'jsonl'"]),
        (["h.jsonl", "--format", "edn", "-o", "no/such/folder/x"], ["no/such/folder/x"]),
        (["absent", "--format", "edn"], ["absent", "no such file"]),
        (["h.jsonl"], ["--format"]),
        (["txn.jsonl", "--format", "edn", "--from", "edn"], ["txn.jsonl:1:"]),
    ],
)
def test_exports_that_cannot_be(call: Call, argv: list[str], words: list[str]) -> None:
    Path("h.jsonl").write_bytes(written(OPS, "jsonl"))
    Path("txn.jsonl").write_bytes(written(transactions(), "jsonl"))
    refused(call("export", *argv), *words)
    assert sorted(p.name for p in Path().iterdir()) == ["h.jsonl", "txn.jsonl"]


def run(call: Call) -> Path:
    assert call("test", "--seed", "3", "--time-limit", "1").code == 0
    return Path("store/latest").resolve()


def test_a_run_keeps_its_history_once_and_the_copy_of_an_earlier_release_still_opens(call: Call) -> None:
    folder = run(call)
    assert [path.name for path in folder.glob("history*")] == ["history.jsonl"]
    assert call("export", str(folder), "--format", "columns", "-o", str(folder / "history.npz")).code == 0
    assert list(npz.load(folder / "history.npz")) == list(jsonl.read(folder / "history.jsonl"))
    assert call("check", str(folder), "--format", "columns").code == 0
    (folder / "history.npz").write_bytes(b"PK")
    assert call("check", str(folder)).code == 0


@pytest.mark.parametrize(
    "error", [KeyError("x"), IndexError("out of range"), TypeError("no"), ZeroDivisionError()]
)
def test_a_defect_of_a_checker_is_no_fault_of_the_file(
    call: Call, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def broken(*_: object) -> None:
        raise error

    monkeypatch.setattr(Linearizability, "check", broken)
    Path("h.jsonl").write_bytes(written(OPS, "jsonl"))
    called = call("check", "h.jsonl")
    assert called.code == 255, called
    assert called.err.count("\n") == 1
    assert "a bug in splitbrain" in called.err
    assert type(error).__name__ in called.err


TXN = '{{"type": "{}", "process": {}, "f": "txn", "value": {}}}'


def test_a_history_without_times_is_told_by_its_ops(call: Call) -> None:
    lines = [
        TXN.format("invoke", 0, '[["append", 1, 1]]'),
        TXN.format("ok", 0, '[["append", 1, 1]]'),
        TXN.format("invoke", 1, '[["r", 1, null]]'),
        TXN.format("ok", 1, '[["r", 1, []]]'),
    ]
    Path("history.json").write_text("[" + ",\n".join(lines) + "]")
    done = call("check", "history.json")
    assert done.code == 1
    assert "client 0, ops 0, 1: append 1 1\n" in done.out
    assert re.search(r"T2 .* op 1\b.*T1 .* op 2\b", done.out)
    assert " s " not in done.out.partition("G-single")[2]


@pytest.mark.parametrize(
    ("old", "new"), [("system: raft", "system: ./gone.py"), ("workload: register", "workload: gone")]
)
def test_a_run_is_judged_without_what_it_was_of(old: str, new: str, call: Call) -> None:
    spec = run(call) / "run.yaml"
    spec.write_text(spec.read_text().replace(old, new))
    called = call("check", "store/latest")
    assert (called.code, "checked by linearizability;" in called.out) == (0, True), called


def test_a_run_is_judged_by_the_options_that_it_had(call: Call) -> None:
    spec = run(call) / "run.yaml"
    text = spec.read_text()
    assert "options: {}\n" in text
    spec.write_text(text.replace("options: {}\n", "options: {checker: {model: mutex}}\n"))
    refused(call("check", "store/latest"), "mutex", "'read'")
