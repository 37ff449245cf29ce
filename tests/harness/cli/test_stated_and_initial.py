"""``splitbrain check`` uses what a file shows about its model, its initial state and its types of values."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path
from typing import Any

import pytest

from tests.command_line import Call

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
        (serial(read("a", 0), write("a", 0), read("a", 0)), [2, 0]),
        (serial(read("a", 5), write("a", 1), read("a", 1)), [2, 0]),
        (serial(write("a", 0), write("a", 1), read("a", 0)), [1]),
        (serial(*LEFT, ("cas", "c", [7, 8], True), write("a", 1), read("a", 1), read("c", 8)), [2, 0]),
        (serial(*LEFT, write("a", 1), read("a", 5)), [1]),
        (serial(*LEFT, write("c", 1), read("a", 6)), [1]),
        (serial(*LEFT, ("cas", "a", [7, 8], True)), [1]),
        (serial(*LEFT, write("a", 1), read("c", None)), [1]),
        (serial(write("a", 7), read("a", "7")), [0]),
        (serial(write("a", "7"), read("a", 7)), [0]),
        (serial(write("a", 7), read("a", "07")), [1]),
        (serial(write("a", 7), write("a", 8), read("a", "7")), [1]),
        (serial(write("a", 7), read("a", 7), read("a", "7")), [1]),
        (serial(read("a", "5"), read("b", "6"), write("a", 7), read("a", "7")), [2, 0]),
        ({"initial": 3, "ops": serial(read("a", 3), write("a", 1))}, [0]),
        ({"initial": 3, "ops": serial(read("a", None), write("a", 1))}, [1]),
        ({"init": {"a": 3}, "ops": serial(read("a", None), write("a", 1))}, [2, 0]),
        ({"initial": 0, "ops": serial(("add", None, 1, None), ("read", None, None, 1))}, [0]),
        ({"initial": 4, "ops": serial(("add", None, 1, None), ("read", None, None, 5))}, [2, 1]),
        ({"type": "stack", "ops": PUSHED}, [0]),
        ({"type": "stack", "ops": [*PUSHED[:2], {**PUSHED[2], "output": 1}]}, [1]),
        ({"model": "mutex", "ops": serial(write("a", 1), read("a", 1))}, [0]),
        ({"model": "counter", "ops": serial(("add", None, 1, 1), ("add", None, 1, 1))}, [2, 1]),
        ({"model": "counter", "ops": serial(("add", None, 1, 1), ("add", None, 1, 2))}, [0]),
    ],
)
def test_the_verdict_and_the_option_that_decides_it(document: Any, expected: list[int], call: Call) -> None:
    assert codes(call, json.dumps(document, indent=1)) == expected


@pytest.mark.parametrize(
    ("document", "words", "code"),
    [
        (serial(write("a", 7), read("a", "7")), "--option numbers=false", 1),
        (serial(*LEFT, write("a", 1)), "--option prefilled=false", 1),
        (serial(*LEFT, write("a", 1)), "--option prefilled=true --option initial=5", 254),
        (PUSHED, "--model stack --option prefilled=true", 254),
        ({"initial": 3, "ops": serial(read("a", 3), write("a", 1))}, "--option initial=4", 1),
        ({"model": "kv", "ops": serial(("put", "a", 1, None), ("get", "a", None, 1))}, "--model register", 0),
    ],
)
def test_what_the_user_says_is_kept(document: Any, words: str, code: int, call: Call) -> None:
    assert codes(call, json.dumps(document, indent=1), *words.split()) == [code]


@pytest.mark.parametrize(("last", "code"), [("3", 0), ("4", 1), ("x 3", 254)])
def test_a_plain_log_of_calls_and_returns(last: str, code: int, call: Call) -> None:
    text = f"# run 1\n1 Call Write 3 \n1 Return Write\n2 Call Read\n\n2 Return Read {last}"
    assert codes(call, text) == [code]
