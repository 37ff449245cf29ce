"""``splitbrain check`` uses what a file shows about its model, its initial state and its types of values."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path
from typing import Any

import pytest

from tests.command_line import Call

VALID, INVALID, UNKNOWN, USAGE = 0, 1, 2, 254
"""exit codes"""

Step = tuple[str, str | None, Any, Any]
"""function, key, argument, result"""


def serial(*steps: Step) -> list[dict[str, Any]]:
    return [
        {"client": 0, "op": f, "key": key, "input": asked, "output": got, "call": 2 * n, "return": 2 * n + 1}
        for n, (f, key, asked, got) in enumerate(steps)
    ]


def read(key: str, value: Any) -> Step:
    return "read", key, None, value


def write(key: str, value: Any) -> Step:
    return "write", key, value, None


def codes(call: Call, text: str, *words: str) -> list[int]:
    """Return the exit code, and while the verdict is unknown, that with the first option which it names."""
    Path("h").write_text(text)
    called = call("check", "h", *words)
    option = re.search(r"  unknown .*?(--option (?:'[^']*'|\S+))", called.out)
    return [called.code, *(codes(call, text, *words, *shlex.split(option[1])) if option else ())]


LEFT = [read("a", 5), read("b", 6)]
PUSHED = serial(("push", None, 1, None), ("push", None, 2, None), ("pop", None, None, 2))


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        pytest.param(
            serial(read("a", 0), write("a", 0), read("a", 0)),
            [UNKNOWN, VALID],
            id="first-read-of-a-value-written-later",
        ),
        pytest.param(
            serial(read("a", 5), write("a", 1), read("a", 1)),
            [UNKNOWN, VALID],
            id="first-read-of-an-unwritten-value",
        ),
        pytest.param(
            serial(write("a", 0), write("a", 1), read("a", 0)), [INVALID], id="stale-zero-is-not-initial"
        ),
        pytest.param(
            serial(*LEFT, ("cas", "c", [7, 8], True), write("a", 1), read("a", 1), read("c", 8)),
            [UNKNOWN, VALID],
            id="prefilled-keys",
        ),
        pytest.param(serial(*LEFT, write("a", 1), read("a", 5)), [INVALID], id="stale-prefilled-value"),
        pytest.param(
            serial(*LEFT, write("c", 1), read("a", 6)), [INVALID], id="prefilled-value-of-another-key"
        ),
        pytest.param(
            serial(*LEFT, ("cas", "a", [7, 8], True)), [INVALID], id="cas-contradicts-prefilled-value"
        ),
        pytest.param(
            serial(*LEFT, write("a", 1), read("c", None)), [INVALID], id="lost-write-among-prefilled-keys"
        ),
        pytest.param(serial(write("a", 7), read("a", "7")), [VALID], id="number-read-as-string"),
        pytest.param(serial(write("a", "7"), read("a", 7)), [VALID], id="string-read-as-number"),
        pytest.param(serial(write("a", 7), read("a", "07")), [INVALID], id="leading-zero-is-another-value"),
        pytest.param(
            serial(write("a", 7), write("a", 8), read("a", "7")), [INVALID], id="stale-number-read-as-string"
        ),
        pytest.param(
            serial(write("a", 7), read("a", 7), read("a", "7")), [INVALID], id="value-read-as-both-types"
        ),
        pytest.param(
            serial(read("a", "5"), read("b", "6"), write("a", 7), read("a", "7")),
            [UNKNOWN, VALID],
            id="prefilled-strings",
        ),
        pytest.param(
            {"initial": 3, "ops": serial(read("a", 3), write("a", 1))}, [VALID], id="stated-initial-value"
        ),
        pytest.param(
            {"initial": 3, "ops": serial(read("a", None), write("a", 1))},
            [INVALID],
            id="stated-initial-value-missing",
        ),
        pytest.param(
            {"init": {"a": 3}, "ops": serial(read("a", None), write("a", 1))},
            [UNKNOWN, VALID],
            id="initial-values-by-key",
        ),
        pytest.param(
            {"initial": 0, "ops": serial(("add", None, 1, None), ("read", None, None, 1))},
            [VALID],
            id="counter-from-zero",
        ),
        pytest.param(
            {"initial": 4, "ops": serial(("add", None, 1, None), ("read", None, None, 5))},
            [VALID],
            id="counter-from-four",
        ),
        pytest.param(
            {"initial": 4, "ops": serial(("add", None, 1, None), ("read", None, None, 1))},
            [INVALID],
            id="counter-forgets-its-start",
        ),
        pytest.param({"type": "stack", "ops": PUSHED}, [VALID], id="stated-stack"),
        pytest.param(
            {"type": "stack", "ops": [*PUSHED[:2], {**PUSHED[2], "output": 1}]},
            [INVALID],
            id="stated-stack-pops-oldest",
        ),
        pytest.param(
            {"model": "mutex", "ops": serial(write("a", 1), read("a", 1))},
            [VALID],
            id="stated-model-does-not-fit",
        ),
        pytest.param(
            {"model": "counter", "ops": serial(("add", None, 1, 1), ("add", None, 1, 1))},
            [UNKNOWN, INVALID],
            id="counter-returns-one-sum-twice",
        ),
        pytest.param(
            {"model": "counter", "ops": serial(("add", None, 1, 1), ("add", None, 1, 2))},
            [VALID],
            id="counter-returns-running-sums",
        ),
    ],
)
def test_the_verdict_and_the_option_that_decides_it(document: Any, expected: list[int], call: Call) -> None:
    assert codes(call, json.dumps(document, indent=1)) == expected


@pytest.mark.parametrize(
    ("document", "words", "code"),
    [
        pytest.param(
            serial(write("a", 7), read("a", "7")),
            "--option numbers=false",
            INVALID,
            id="no-number-conversion",
        ),
        pytest.param(
            serial(*LEFT, write("a", 1)), "--option prefilled=false", INVALID, id="no-prefilled-keys"
        ),
        pytest.param(
            serial(*LEFT, write("a", 1)),
            "--option prefilled=true --option initial=5",
            USAGE,
            id="prefilled-and-initial",
        ),
        pytest.param(PUSHED, "--model stack --option prefilled=true", USAGE, id="prefilled-stack"),
        pytest.param(
            {"initial": 3, "ops": serial(read("a", 3), write("a", 1))},
            "--option initial=4",
            INVALID,
            id="initial-value",
        ),
        pytest.param(
            {"model": "kv", "ops": serial(("put", "a", 1, None), ("get", "a", None, 1))},
            "--model register",
            VALID,
            id="model",
        ),
    ],
)
def test_flags_override_inference(document: Any, words: str, code: int, call: Call) -> None:
    assert codes(call, json.dumps(document, indent=1), *words.split()) == [code]


@pytest.mark.parametrize(("last", "code"), [("3", VALID), ("4", INVALID), ("x 3", USAGE)])
def test_a_plain_log_of_calls_and_returns(last: str, code: int, call: Call) -> None:
    text = f"# run 1\n1 Call Write 3 \n1 Return Write\n2 Call Read\n\n2 Return Read {last}"
    assert codes(call, text) == [code]
