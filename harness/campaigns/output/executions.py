"""The recent executions of a campaign, for its page and its summary."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.campaigns.output.campaign_json import State, decode_state
from harness.campaigns.output.failure_cards import url
from harness.campaigns.results.recurrence import failure_count
from harness.executing.entries.journal_entry import Figures
from harness.executing.entries.verdict_counts import RunTally
from harness.storage.store import CAMPAIGN_FILE

EXECUTIONS_MAX = 10


class Execution(NamedTuple):
    """``failures`` and ``link`` are empty if the execution is no longer in the store."""

    figures: Figures
    tally: RunTally
    failures: str = ""
    link: str = ""


def executions(state: State, campaign: Path) -> list[Execution]:
    """Return the executions before the one in the directory ``campaign``, the latest first."""
    earlier = [figures for figures in state.trend if figures != state.figures][-EXECUTIONS_MAX:]
    return [_execution(figures, campaign.resolve()) for figures in reversed(earlier)]


def _execution(figures: Figures, campaign: Path) -> Execution:
    """Prefer the execution's own record, because the trends of earlier releases lack a hunt's short runs."""
    minute = figures.started[: len("20261122T1745")]  # Its directory may be a moment older.
    for path in sorted(campaign.parent.glob(f"{minute}*/{CAMPAIGN_FILE}")) if minute.isalnum() else ():
        with suppress(OSError, msgspec.MsgspecError):
            own = decode_state(path.read_bytes())
            if own.figures == figures:
                link = url(path.with_name("report.html"), campaign)
                return Execution(figures, own.tally, failure_count(own.failures) or "none", link)
    return Execution(figures, figures.counts)
