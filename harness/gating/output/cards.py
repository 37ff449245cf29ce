"""The failed runs of a gate as cards, with which its page opens."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.campaigns.output.failure_cards import Card, accept_command, evidence, regression_link, url
from harness.errors import UsageError
from harness.gating.answers import Finding
from harness.gating.output import summary
from harness.gating.results.decision import Decision, Section
from harness.report.commands import Command, run_command
from harness.running.replay import recorded_failures


class Shown(NamedTuple):
    card: Card
    section: Section
    finding: Finding


def failure_cards(decision: Decision, pages: Path) -> list[Shown]:
    """Return a card for each finding that has a failed run. Those that stop the change come first."""
    found = [(section, finding) for section in decision.sections for finding in section.answer.findings]
    found.sort(key=lambda pair: pair[1].urgency, reverse=True)
    cards: dict[tuple[str, str], Shown] = {}
    for section, finding in found:
        # Several questions may find one failure. A finding with a key needs a line of its own to be accepted.
        name = section.protocol, finding.key or finding.failure or finding.run
        if finding.run and finding.symptom and name not in cards:
            cards[name] = Shown(_card(decision, section, finding, pages), section, finding)
    return list(cards.values())


def _card(decision: Decision, section: Section, finding: Finding, pages: Path) -> Card:
    run, failure = Path(finding.run), None
    with suppress(UsageError, OSError):
        failure = next((own for own in recorded_failures(run) if own.sign in finding.anomalies), None)
    found = evidence(run, failure, needs=finding.needs, had=finding.faults)
    system = f"{section.protocol}: " if len(decision.systems) > 1 and section.protocol else ""
    steps = url(Path(finding.steps), pages) if finding.steps else ""
    return Card(
        id=finding.failure,
        title=system + (finding.title or section.statement),
        state=finding.state or ("accepted" if finding.accepted else "new" if finding.stops else "warning"),
        tone=_tone(finding),
        count=finding.seen,
        headline=finding.symptom,
        is_named_unlike=bool(finding.title and failure and failure.is_named_unlike(finding.symptom)),
        note=_note(finding),
        needs=found.needs,
        link=url(found.smallest / "report.html", pages) or url(run / "report.html", pages),
        further_links=[
            *([("The step that does the harm", f"{steps}#steps")] if steps else []),
            *regression_link(found.smallest, pages),
        ],
        commands=[
            run_command("Replay", "replay", found.smallest, pages),
            *_ways_to_accept(section, finding, found.smallest, pages),
        ],
    )


def _note(finding: Finding) -> str:
    """Say why the change is blamed, or why it is not. The title has said which failure it is."""
    if finding.stops and finding.title and finding.proof:
        return finding.proof
    return f"{summary.heading(replace(finding, symptom=''))} {finding.proof}".strip()


def _tone(finding: Finding) -> str:
    if finding.accepted:
        return "accepted"
    return "invalid" if finding.stops else "unknown" if finding.is_undecided else "warning"


def _ways_to_accept(section: Section, finding: Finding, run: Path, pages: Path) -> list[Command]:
    return [
        replace(accept_command(finding.failure, run, pages), label=action.label)
        if action.label in (summary.ACCEPT_IF_OLDER, summary.ACCEPT_UNTIL_FIXED)
        else Command(*action)
        for action in summary.ways_to_accept(section, finding)
    ]
