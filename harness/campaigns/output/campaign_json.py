"""The content of ``campaign.json``, from which a campaign's page is made."""

from __future__ import annotations

from typing import Literal

import msgspec

from harness.campaigns.criteria.conclusion import StoredGate
from harness.campaigns.criteria.expected_bugs import Hunt
from harness.campaigns.results.earlier_campaigns import upgrade_entry, upgrade_tried
from harness.campaigns.results.hunt_coverage import Tried
from harness.campaigns.results.recurrence import Recurrence
from harness.executing.entries.journal_entry import Entry, Figures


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


def decode_state(content: bytes) -> State:
    """Decode ``campaign.json`` of any release. Raises msgspec.MsgspecError."""
    state = msgspec.json.decode(content, type=State)
    for entry in (*state.runs, *state.baseline):
        upgrade_entry(entry)
    if state.tried is not None:
        upgrade_tried(state.tried)
    return state
