"""Histories that people had, with the answers that are right: they lie beside the repository, if anywhere.

Each kind of mistake also has a test with inputs of our own, which runs in any clone.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.text import mentions

FIELD = Path(__file__).resolve().parents[4] / "shared" / "field"

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.external,
    pytest.mark.skipif(not FIELD.is_dir(), reason="the cases are not beside the repository"),
]

CASES = [
    ("06-", "history.edn", ["--model", "serializable", "--option", "linearizable_keys=true"], (1, 254), ""),
    ("08-", "history.jsonl", [], (2,), "no read"),
    ("09-", "history.edn", [], (1, 254), ""),
    ("11-", "history.edn", ["--workload", "monotonic", "--option", 'fs=["read","inc"]'], (1,), ""),
    ("13-", "history.edn", [], (1,), "wrong-total"),
    ("14-", "history.jsonl", [], (0,), ""),
    ("17-", "history.edn", [], (1,), "lost"),
    ("20-", "jepsen.log", [], (1,), "61 operations"),
    ("21-", "jepsen.log", [], (1, 254), ""),
    ("22-", "history.jsonl", [], (1,), "4 operations"),
    ("23-", "history.json", [], (1,), ""),
    ("25-", "history.jsonl.gz", [], (0, 1), ""),
    ("26-", "history.edn", ["--option", 'names={"flush":null}'], (0,), "[key value]"),
    ("27-", "history.edn", [], (254,), "fields not read: name"),
    ("27-", "history.jsonl", [], (254,), "fields not read: p, i, k, v, t"),
    ("28-", "history.jsonl", ["--workload", "sessions"], (254,), "no op has a field for process"),
    ("29-", "history.json", [], (254,), "next-stamp"),
    ("29-", "history.json", ["--option", 'names={"next-stamp":"read"}'], (2,), "--workload monotonic"),
    (
        "29-",
        "history.json",
        ["--workload", "monotonic"],
        (254,),
        "does not support the function 'next-stamp'",
    ),
    (
        "30-",
        "history.edn",
        ["--option", 'names={"lock": "acquire", "unlock": "release"}'],
        (254,),
        "that may be keys",
    ),
    ("31-", "history.edn", [], (0,), ""),
    ("32-", "history.edn", [], (1,), "G-single-process"),
    ("32-", "history.edn", ["--model", "strong-session-serializable"], (1,), "G-single-process"),
    ("33-", "history.edn", [], (1,), "model (guessed): fenced-mutex"),
    ("34-", "history.jsonl", [], (1,), "previous"),
    ("36-", "history.jsonl", ["--option", "initial=100"], (2,), "or is also the initial value"),
    ("37-", "history.jsonl", [], (0,), '{"result": "value"}'),
    ("38-", "history.txt", [], (1,), "--workload pn-counter"),
    ("39-", "history.jsonl", [], (1,), "one record per operation"),
    ("40-", "history.jsonl", [], (0,), "marker"),
    ("41-", "history.edn", [], (1,), "dirty read"),
    ("42-", "history.jsonl", [], (1,), ""),
    ("42-", "history.jsonl", ["--workload", "store"], (1,), ""),
    ("42-", "history.jsonl", ["--model", "kv"], (1,), ""),
    ("43-", "history.jsonl", [], (0,), ""),
    ("44-", "escapes.jsonl", [], (1,), "\\u001b"),
    ("47-", "history.edn", [], (2,), "initial=0"),
    ("48-", "history.jsonl", [], (1,), "it failed"),
    ("49-", "history.jsonl", [], (2,), "call_index, return_index"),
    ("50-", "history.json", [], (2,), "(Input.Version)"),
    ("51-", "history.jsonl", [], (254,), "key=value"),
    ("51-", "history.jsonl", ["--option", 'fields={"input": "key=value"}'], (0,), ""),
    ("52-", "history.jsonl", [], (2,), "(code)"),
    ("53-", "history.jsonl", [], (0,), "marker"),
    ("54-", "history.json", [], (254,), "JSON"),
    ("55-", "history.csv", [], (0,), ""),
    ("56-", "history.csv", [], (0,), ""),
    ("72-", "history.jsonl", ["--model", "repeatable-read"], (1,), "non-repeatable read"),
    ("73-", "history.jsonl", ["--model", "monotonic-atomic-view"], (1,), "OTV"),
    ("74-", "history.edn", ["--workload", "kafka"], (0,), ""),
    ("75-", "history.jsonl", ["--model", "serializable"], (2,), "prefilled=true"),
    ("75-", "history.jsonl", ["--option", 'initial={"x": 100, "y": 250}'], (0,), ""),
    ("76-", "history.jsonl", ["--model", "snapshot-isolation"], (1,), "lost-update"),
    ("77-", "history.edn", ["--model", "cas-register"], (1,), "compare-and-set"),
    ("102-", "history.jsonl", ["--workload", "kafka"], (1,), "commit of offset 2"),
]


@pytest.mark.parametrize(
    ("case", "file", "options", "codes", "words"), CASES, ids=lambda v: v if isinstance(v, str) else ""
)
def test_the_answer_is_right(
    case: str, file: str, options: list[str], codes: tuple[int, ...], words: str, call: Call
) -> None:
    folder = next(FIELD.glob(f"{case}*"))
    Path(file).symlink_to(folder / file)
    called = call("check", file, *options)
    assert called.code in codes, called
    assert words.lower() in (called.out + called.err).lower()


def test_nodes_that_all_fall_silent(call: Call) -> None:
    Path("ids.py").write_bytes((next(FIELD.glob("35-*")) / "ids.py").read_bytes())
    Path("ids.py").chmod(0o755)
    run = "--env process --bin ./ids.py --workload unique-ids --nodes 2 --time-limit 10 --rate 40 --seed 1"
    called = call("test", *run.split())
    assert called.code == 1, called
    assert mentions(called.out, "last message", "ZeroDivisionError")
