"""How much a member holds, as its trace tells it."""

from __future__ import annotations

from collections import deque
from pathlib import Path

import msgspec
import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.storage.trace_file import load_trace
from nodes.usage import data_bytes


class Core:
    """An object that refers to itself, a function, and its argument."""

    def __init__(self, **kept: object) -> None:
        self.itself, self.function, self.modules = self, data_bytes, msgspec
        self.__dict__.update(kept)


def test_what_a_core_keeps_is_measured_and_nothing_else() -> None:
    empty = data_bytes(Core())
    assert empty is not None
    assert empty < 10
    for kept in (
        "x" * 1_000,
        ["x" * 100] * 10,
        {(1, "a"): "x" * 1_000},
        deque(["x" * 1_000]),
        Core(inner="x" * 1_000),
    ):
        measured = data_bytes(Core(kept=kept))
        assert measured is not None
        assert 1_000 < measured - empty < 1_050
    assert data_bytes(Core(kept=1 << 70)) is None


@pytest.mark.nightly_except("{}")
@pytest.mark.parametrize(
    "where",
    [{}, {"env": "process"}, {"env": "process", "transport": "tcp"}],
    ids=str,
)
def test_members_tell_now_and_then_what_they_hold_and_have_sent(
    tmp_path: Path, where: dict[str, str]
) -> None:
    run = RunSpec(system="gossip", workload="g-set", nodes=3, time_limit=4.0, rate=50.0, seed=1, **where)
    execute(run, tmp_path, report=False)
    told = [e for e in load_trace(tmp_path / "trace.jsonl") if e.kind == "usage"]
    assert {e.node for e in told} == {"n0", "n1", "n2"}
    for node in ("n0", "n1", "n2"):
        first, *_, last = [e for e in told if e.node == node]
        assert all(first.data[name] < last.data[name] for name in ("data_bytes", "log_bytes", "sent_bytes"))
        assert last.time > 3_000_000_000
