"""No broken service passes the workload whose guarantee it breaks, and no correct one fails."""

from __future__ import annotations

import pytest

from harness.planning.random_streams import Streams
from tests.workloads.guarantees.rows import ROWS
from tests.workloads.guarantees.table import CELLS, Cell, Expected, problem, trial_of
from workloads.registry import WORKLOADS


def sample() -> set[str]:
    """Choose one forbidden break of each row."""
    draws = Streams(1).stream("sample")
    return {
        draws.choice([cell.name for cell in CELLS if cell.row is row and cell.expected is Expected.FORBIDDEN])
        for row in ROWS
    }


SAMPLE = sample()


def test_every_workload_has_a_row() -> None:
    assert {row.workload for row in ROWS} == WORKLOADS.keys(), "add a row to rows.py"


def test_rows_list_only_breaks_that_they_have() -> None:
    for row in ROWS:
        cells = [cell for cell in CELLS if cell.row is row]
        labels = {label for cell in cells for label in cell.labels}
        assert {*row.allowed, *row.harmless, *row.evidence} - {"*"} <= labels, row.name
        assert any(cell.expected is Expected.FORBIDDEN for cell in cells), row.name


@pytest.mark.parametrize(
    "cell",
    [
        pytest.param(cell, id=cell.name, marks=() if cell.name in SAMPLE else pytest.mark.nightly)
        for cell in CELLS
    ],
)
def test_the_verdict_follows_from_the_guarantee(cell: Cell) -> None:
    trial = trial_of(cell)
    assert not problem(cell, trial), f"expected a run that is {cell.expected}, got {trial}"
    if cell.expected is Expected.ALLOWED and cell.row.consistency == "eventual":
        assert "stale" in [one.type for result in trial.results for one in result.tolerated]
