"""A large reply is whole in the history, and cut everywhere else."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from checkers.history import Op
from checkers.large_values import with_values_cut
from checkers.result import Anomaly, Result
from workloads.register import Mix

NODE = """#!/usr/bin/env python3
import json, sys
large = [LARGE]
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {**body, "type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "echo" and large:
        reply |= large.pop()
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
"""
SIZE = 2_000_000
REPLIES = {
    "text": f'{{"echo": "x" * {SIZE}}}',
    "list": f'{{"echo": [["word"] * 100] * {SIZE // 700 + 1}}}',
    "error": f'{{"type": "error", "code": 13, "text": "a line\\n" * {SIZE // 7}}}',
}


@pytest.mark.nightly_except("text")
@pytest.mark.parametrize("kind", REPLIES)
def test_only_the_history_has_a_large_reply(call, kind):
    Path("node.py").write_text(NODE.replace("LARGE", REPLIES[kind]))
    Path("node.py").chmod(0o755)
    done = call("test", "--bin=./node.py", "--workload=echo", "--nodes=1", "--time-limit=0.5", "--rate=20")
    assert done.code == (0 if kind == "error" else 1)
    sizes = {path.name: path.stat().st_size for path in done.directory.rglob("*")}
    assert sizes.pop("history.jsonl") < 2 * SIZE
    assert {name: size for name, size in sizes.items() if size > SIZE / 4} == {}
    checked = call("check", str(done.directory), "--json")
    assert checked.code == done.code
    assert len(checked.out) < SIZE / 4


def test_a_cut_text_keeps_its_sentence_and_small_facts_stay():
    explanation = f'It read "{"x" * SIZE}", which nobody wrote.\nThat is all.'
    data = {"value": "x" * SIZE, "lost": list(range(5000)), "key": 4}
    [anomaly] = with_values_cut(Result("invalid", "c", [Anomaly("t", [7], [], explanation, data)])).anomalies
    assert len(anomaly.explanation) < 1000
    assert anomaly.explanation.startswith('It read "xx')
    assert anomaly.explanation.endswith("nobody wrote.\nThat is all.")
    assert len(anomaly.data["value"]) < 1000
    assert anomaly.data | {"value": ""} == data | {"value": ""}
    assert anomaly.op_indexes == [7]


@pytest.mark.parametrize(
    ("value", "is_expected"), [(7, True), ("7", True), ("x" * 5000, False)], ids=["number", "text", "large"]
)
def test_no_compare_and_set_repeats_a_large_reply(value, is_expected):
    mix = Mix(SimpleNamespace(keys=(4,)), (3,), 9, 50, 20, None, False)
    assert mix.update(None, Op(0, 0, 0, "ok", "read", 4, value)).seen == (value if is_expected else 3,)
