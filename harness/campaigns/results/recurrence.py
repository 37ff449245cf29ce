"""The status of a failure compared with earlier campaigns: new, recurring or gone."""

from __future__ import annotations

from typing import Literal

import msgspec


class Recurrence(msgspec.Struct, kw_only=True):
    """The status of one kind of failure in this campaign.

    ``state`` is ``again`` (known and reproduced), ``gone`` (known, not reproduced), ``new``, or ``untried`` (its
    reproducer could not run). ``since`` is when it was first seen or, for ``gone``, when it stopped reproducing.
    ``counts`` is whether it can fail the campaign.
    """

    state: Literal["again", "gone", "new", "untried"]
    sign: str
    """This is the failure's signature, as ``checker:anomaly``."""
    system: str
    workload: str
    since: str = ""
    counts: bool = True
    folder: str = ""
    """The run in this directory, which is relative to the campaign's, shows the failure."""
    name: str = ""
    """A known failure has this name in the store. A new one is named only if a known one's rerun showed it."""
    description: str = ""
    """This is the signature together with what else tells the failure from others, such as its error."""

    @property
    def line(self) -> str:
        """A status such as ``new: linearizability:nonlinearizable (raft, register)``."""
        words = {
            "again": f"recurred, known since {self.since}",
            "gone": "not reproduced",
            "new": "new",
            "untried": "could not be retried",
        }[self.state]
        line = f"{words}: {self.description or self.sign} ({self.system}, {self.workload})"
        if not self.counts:
            line += "; not counted, because this campaign does not require that configuration to pass"
        return line
