"""Ops find their invocations one by one, compiled or not."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.history import NEMESIS, MalformedHistoryError, Op
from checkers.kernels.paired import Paired
from tests.kernels import uncompiled


@pytest.mark.parametrize("base", [Paired, uncompiled("paired").Paired], ids=["as installed", "uncompiled"])
def test_each_completion_comes_with_its_invocation(base: Any) -> None:
    told: list[tuple[Any, ...]] = []

    class Judge(base):  # type: ignore[misc]
        def began(self, op: Op, position: int) -> None:
            told.append(("began", op.index, position))

        def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
            told.append(("ended", invoke.index, begin, op.index, end))

        def disturbed(self, op: Op, position: int) -> None:
            told.append(("disturbed", op.index, position))

    judge = Judge()
    steps = [(0, "invoke"), ("a", "invoke"), (NEMESIS, "info"), (0, "ok"), (0, "info"), ("a", "info")]
    for at, (process, kind) in enumerate(steps):
        judge.observe(Op(10 + at, at, process, kind, "read"))
    assert told == [
        ("began", 10, 0),
        ("began", 11, 1),
        ("disturbed", 12, 2),
        ("ended", 10, 0, 13, 3),
        ("ended", 11, 1, 15, 5),
    ]
    assert (judge.position, judge.open) == (6, {})
    with pytest.raises(MalformedHistoryError, match=r"op 16: process 0 .*without an invocation"):
        judge.observe(Op(16, 0, 0, "ok", "read"))
    judge.observe(Op(17, 0, 1, "invoke", "read"))
    with pytest.raises(MalformedHistoryError, match=r"op 18: process 1 .*op 17.*pending"):
        judge.observe(Op(18, 0, 1, "invoke", "read"))
