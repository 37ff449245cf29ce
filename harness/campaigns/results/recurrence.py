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
    system: str
    workload: str
    since: str = ""
    counts: bool = True
    folder: str = ""
    """the folder of the run that shows the failure, relative to the campaign's folder"""
    name: str = ""
    """the name of a known failure in the store; for a new failure, that of the one whose reproducer met it"""
    description: str = ""
    """the sign with what else tells the failure from others, such as its error"""

    @property
    def line(self) -> str:
        """A status such as ``new: linearizability:nonlinearizable (raft, register)``."""
        words = {
            "again": f"recurred, known since {self.since}",
            "gone": "not reproduced",
            "new": "new",
            "untried": "could not be retried",
        }[self.state]
        aside = (
            ""
            if self.counts
            else "; not counted, because this campaign does not require that configuration to pass"
        )
        return f"{words}: {self.description or self.sign} ({self.system}, {self.workload}){aside}"
