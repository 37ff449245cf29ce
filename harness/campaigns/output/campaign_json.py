"""The content of ``campaign.json``, from which a campaign's page is made."""

from __future__ import annotations

from typing import Literal

import msgspec

from harness.campaigns.criteria.conclusion import StoredGate
from harness.campaigns.criteria.expected_bugs import Hunt
from harness.campaigns.failures.earlier_failures import earlier_failures
from harness.campaigns.results.counts import run_counts
from harness.campaigns.results.earlier_campaigns import upgrade_entry, upgrade_tried
from harness.campaigns.results.hunt_coverage import INTERRUPTED, ShortRuns, Tried
from harness.campaigns.results.recurrence import Recurrence
from harness.executing.entries.journal_entry import Entry, Figures, by_workload
from harness.executing.entries.verdict_counts import RunTally
from harness.executing.entries.workload_totals import WorkloadTotals, overall
from splitbrain_io.english import count


class State(msgspec.Struct, kw_only=True):
    """The content of ``campaign.json``. ``state`` is ``running`` until the end.

    ``hunts`` records whether each expected bug was caught. ``trend`` has the totals of every execution of the
    campaign, ending with this one.
    """

    format: Literal[1] = 1
    name: str
    file: str
    state: Literal["running", "finished"]
    started: str
    seeds: str
    """This is the range of the runs' seeds, as text."""
    digest: str
    """This is the SHA-256 of the plan. A campaign can be resumed only while its plan is the same."""
    code: int
    """This is the campaign's exit code."""
    gate: StoredGate
    figures: Figures
    hunts: list[Hunt] = []
    runs: list[Entry]
    baseline: list[Entry]
    trend: list[Figures]
    known: list[Recurrence] = []
    """This says what became of the failures that earlier campaigns found, and which failures are new."""
    tried: Tried | None = None
    """If the campaign is a hunt, which chooses its runs randomly, this says what they have tested."""
    interrupted: bool = False
    """This is true if the campaign stopped before its end."""

    @property
    def short(self) -> ShortRuns | None:
        return self.tried.short if self.tried else None

    @property
    def tally(self) -> RunTally:
        """The numbers of runs, with a hunt's short ones, and without baselines and reruns of known failures."""
        return run_counts(self.runs, self.short)

    @property
    def failures(self) -> list[Recurrence]:
        """The failures that were seen, the most urgent first."""
        if any(status.id for status in self.known):
            return [status for status in self.known if status.is_seen]
        return earlier_failures([*self.runs, *self.baseline], self.short, self.known)

    @property
    def workloads(self) -> dict[str, WorkloadTotals]:
        """The totals of each workload. Only a hunt's coverage has those of its short runs."""
        return (self.tried and self.tried.by_workload) or by_workload(self.runs)

    @property
    def extent(self) -> str:
        """How much the runs have tested, besides their number."""
        parts = []
        total = overall(self.workloads)
        if total.operations:
            ok_percent = 100 * total.ok / total.operations
            parts.append(f"{count(total.operations, 'operation')}, {ok_percent:.1f} % of them ok")
        if self.hunts:
            noun = "planted bug" if all(expected.bug for expected in self.hunts) else "expected failure"
            caught = sum(expected.caught for expected in self.hunts)
            parts.append(f"{caught} of {count(len(self.hunts), noun)} caught")
        return "; ".join(parts)

    @property
    def is_interrupted(self) -> bool:
        """Whether it stopped early. A hunt is finished nonetheless, and has that among its limitations."""
        return self.interrupted or (self.tried is not None and INTERRUPTED in self.tried.limitations)


def decode_state(content: bytes) -> State:
    """Decode ``campaign.json`` of any release. Raises msgspec.MsgspecError."""
    state = msgspec.json.decode(content, type=State)
    for entry in (*state.runs, *state.baseline):
        upgrade_entry(entry)
    if state.tried is not None:
        upgrade_tried(state.tried)
    return state
