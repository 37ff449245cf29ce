"""Lists the changed statements that no run executed, where the gate could not have noticed any mistake."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from harness.campaigns.results.hunt_coverage import ranges
from harness.gating.answers import Answer, Finding, SourceRange, merge_adjacent
from harness.gating.versions.edits import TOP_LEVEL, Edit
from harness.limitations import Kind, Limitation
from harness.sim.probes import Statement
from splitbrain_io.english import count

NO_LINE_RAN = Limitation(
    Kind.NOT_EXERCISED,
    "no changed line ran",
    "review the change by hand, or let a workload reach it",
)


def statements(changed: Sequence[Edit]) -> list[Statement]:
    """Return the changed statements inside functions. The others run whenever their file is imported."""
    inside = (edit for edit in changed if edit.function != TOP_LEVEL)
    return [(edit.file, first) for edit in inside for first, _ in edit.statements]


def answer(
    changed: Sequence[Edit],
    executed: Collection[Statement],
    *,
    required: bool,
    run: str = "simulated run",
    risky: Sequence[Edit] | None = None,
) -> Answer:
    """List the changed statements that are not among ``executed``. If they are ``required``, that is a failure.

    Otherwise only those of the ``risky`` edits get a warning, which by default are all.
    """
    findings = []
    for edit in changed if required or risky is None else risky:
        missed = [span for span in edit.statements if (edit.file, span[0]) not in executed]
        if missed and edit.function != TOP_LEVEL:
            places = [SourceRange(edit.file, *span) for span in missed]
            findings.append(never_ran(places, edit.function, run, required=required))
    wanted = statements(changed)
    if not wanted:
        return Answer(summary="The change edits no statement in a function.")
    reached = sum(statement in executed for statement in wanted)
    summary = f"The runs executed {reached} of {count(len(wanted), 'changed statement')}."
    return Answer(summary=summary, findings=findings)


def never_ran(places: Sequence[SourceRange], where: str, run: str, *, required: bool) -> Finding:
    """Return the finding for changed lines in the function or file ``where`` that no ``run`` executed."""
    lines = sorted({line for place in places for line in range(place.first, place.last + 1)})
    which = f"{'line' if len(lines) == 1 else 'lines'} {ranges(lines)}"
    return Finding(
        text=f"No {run} executed the changed {which} in {where}; review that code by hand.",
        level="failure" if required else "warning",
        places=merge_adjacent(places),
    )
