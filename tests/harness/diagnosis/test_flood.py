"""A summary says if the nodes flooded each other with messages."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.harness.diagnosis.runs import Run, S, odd, summary


@pytest.mark.parametrize(
    ("requests", "delivered", "is_flood"), [(10, 500_000, True), (10, 5_000, False), (500, 50_000, False)]
)
def test_only_many_messages_per_request_and_per_second_are_a_flood(
    tmp_path: Path, requests: int, delivered: int, is_flood: bool
) -> None:
    run = Run()
    for n in range(requests):
        run.does(n * S // 1000, n * S // 1000 + 1, "n0", "write", n)
    odd(run, tmp_path)
    file = tmp_path / "results.json"
    file.write_text(
        json.dumps(json.loads(file.read_text()) | {"summary": {"world": {"delivered": delivered}}})
    )
    assert (f"{delivered:,}" in summary(tmp_path).cause) == is_flood
