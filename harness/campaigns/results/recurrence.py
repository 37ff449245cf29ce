"""The status of a failure in one campaign, compared with what was known before."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Literal, get_args

import msgspec

from harness.diagnosis.severity import is_late
from harness.executing.entries.verdict_counts import RunTally
from splitbrain_io.english import count

Status = Literal["new", "returned", "again", "accepted", "untried", "gone"]
"""A failure that was fixed has ``returned``, and an open one occurs ``again``. If no run showed a known failure, its
reproducer could not tell (``untried``) or has passed (``gone``).
"""
ORDER: tuple[Status, ...] = get_args(Status)
WORDS: dict[Status, str] = {
    "new": "new failure",
    "returned": "regression",
    "again": "open failure",
    "accepted": "accepted failure",
    "untried": "could not be retried",
    "gone": "not reproduced",
}
STATE_WORDS: dict[Status, str] = WORDS | {"new": "new", "again": "open", "accepted": "accepted"}
"""Pages show these beside a failure's title."""
REGRESSION = STATE_WORDS["returned"]


class Recurrence(msgspec.Struct, kw_only=True):
    """The status of one failure. Earlier releases stored no ``id`` and no numbers of runs."""

    state: Status
    id: str = ""
    sign: str
    """This is the failure's signature, as ``checker:anomaly``."""
    description: str = ""
    """This is the failure's title."""
    system: str
    workload: str
    since: str = ""
    """It was first seen at this time or, if it is ``gone``, stopped reproducing."""
    counts: bool = True
    """It can fail the campaign."""
    folder: str = ""
    """The run in this directory, which is relative to the campaign's, shows the failure."""
    runs: int = 0
    of_runs: int = 0
    """It showed in ``runs`` of this many runs of its system, without the reruns of known failures."""
    because: str = ""
    """It was accepted for this reason."""
    is_fixed: bool = False
    needs: list[list[str]] | None = None
    """This is ``Record.needs``."""
    faults: list[list[str]] = []
    """Its runs with the fewest types of faults had these."""
    key: str = ""
    """This is ``Identity.key``. It stands in for the ``id`` that the failures of earlier releases lack."""
    is_liveness: bool = False
    """Its run says that something came late or never. The ``sign`` of a user's checker does not tell that."""

    @property
    def is_seen(self) -> bool:
        return self.state not in ("untried", "gone")

    @property
    def is_failing(self) -> bool:
        return self.counts and self.state in ("new", "returned", "again")

    @property
    def is_only_in_reruns(self) -> bool:
        return not self.runs

    @property
    def line(self) -> str:
        """A status such as ``new failure 3cc89c3, in 2 of 40 runs: Lost write``."""
        if not self.is_seen:
            return f"{WORDS[self.state]}: {self.id} {self.description or self.sign}".replace(":  ", ": ")
        line = f"{WORDS[self.state]} {self.id}".strip()
        if self.runs:
            line += f", in {self.runs:,} of {count(self.of_runs, 'run')}"
        line += f": {self.description or self.sign}"
        if not self.counts:
            line += "; not counted, because this campaign does not require that configuration to pass"
        return line


def urgency(status: Recurrence) -> tuple[int, bool, int, str]:
    """Order failures by their state. Wrong results come before outages, and then frequent ones before rare ones."""
    return ORDER.index(status.state), status.is_liveness or is_late(status.sign), -status.runs, status.id


def overlap_note(statuses: Iterable[Recurrence], tally: RunTally) -> str:
    """Explain why the failures' runs are more than the failed runs; "" if they are not."""
    seen = [status for status in statuses if status.runs]
    failed = tally.invalid + tally.accepted
    # A failure's runs include baselines, which the tally leaves out.
    baselines = max(0, sum({status.system: status.of_runs for status in seen}.values()) - tally.runs)
    if len(seen) < 2 or sum(status.runs for status in seen) <= failed + baselines:
        return ""
    return f"A run can have several failures, so their counts add up to more than {failed:,}."


def accepted_line(statuses: Iterable[Recurrence]) -> str:
    """Name the accepted failures that occurred in one line; "" if there are none."""
    named = [
        f"{one.id} ({one.because}) in {count(one.runs, 'run')}" if one.runs else f"{one.id} ({one.because})"
        for one in statuses
        if one.state == "accepted"
    ]
    return f"accepted: {', '.join(named)}" if named else ""


def _state_words(statuses: Iterable[Recurrence]) -> list[str]:
    return [STATE_WORDS[state] for state in sorted((status.state for status in statuses), key=ORDER.index)]


def _by_state(states: Iterable[str]) -> str:
    return ", ".join(
        count(number, state) if state == REGRESSION else f"{number} {state}"
        for state, number in Counter(states).items()
    )


def failing_counts(statuses: Iterable[Recurrence]) -> str:
    """Count the failures that fail a campaign, as in ``2 new, 1 regression``."""
    return _by_state(_state_words(status for status in statuses if status.is_failing))


def failure_count(statuses: Iterable[Recurrence]) -> str:
    """Count the failures that a campaign has seen."""
    return count_by_state(_state_words(status for status in statuses if status.is_seen))


def count_by_state(states: Sequence[str]) -> str:
    """Count failures by the words for their states, as in ``3 failures: 2 new, 1 accepted``; "" if there are none."""
    match list(set(states)):
        case []:
            return ""
        case [state] if state == REGRESSION:
            return count(len(states), state)
        case ["new" | "open" | "accepted" | "undecided" as state]:
            return count(len(states), f"{state} failure")
    return f"{count(len(states), 'failure')}: {_by_state(states)}"
