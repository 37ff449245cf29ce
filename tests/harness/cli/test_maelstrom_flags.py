"""A flag of Maelstrom's is rejected with what to use in its place."""

from __future__ import annotations

import re
import shlex

import pytest

from harness.cli.maelstrom_flags import EQUIVALENTS
from tests.command_line import Call, refused


@pytest.mark.parametrize(
    ("command", "ours"),
    [
        ("test -w echo", "--workload"),
        ("hunt --latency=10", "mean_us"),
        ("gate --node-count 3", "--nodes"),
        ("test --consistency-models serializable", "--promise"),
        ("check h.edn --consistency-models serializable", "--model"),
        ("test --availability total", "min_ok_fraction"),
        ("test --log-stderr", "directory"),
    ],
)
def test_the_equivalent_is_named(call: Call, command: str, ours: str) -> None:
    called = call(*command.split())
    refused(called, ours)
    assert "--rate" not in called.err


def test_a_command_without_the_equivalent_does_not_name_it(call: Call) -> None:
    assert "--nodes" not in call("check", "h.edn", "--node-count", "3").err


@pytest.mark.parametrize("advice", [one for one in EQUIVALENTS.values() if one.startswith("--option")])
def test_a_proposed_option_works(call: Call, advice: str) -> None:
    option = shlex.split(re.sub(r"\b[NF]\b", "1", advice[: advice.rindex("'") + 1]))
    called = call("test", "--workload", "list-append", "--nodes", "1", "--time-limit", "0.1", *option)
    assert called.code in (0, 2)
    assert not called.err
