"""What each question about a protocol is given."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

import msgspec

from harness.campaigns.dask.project_copies import Copies, CopyPool
from harness.gating.budget import Budget
from harness.gating.known_failures import BaseHistory
from harness.gating.versions.edits import Edit
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.storage.store import slug


@dataclass(frozen=True)
class Inquiry:
    """The input of one question: the two versions of a protocol, and the time and workers that it may use."""

    spec: RunSpec
    """This names the working tree's protocol and has the user's options. Its other fields have their defaults."""
    base: str
    """This is the base version, in the form that ``RunSpec.version`` and ``RunSpec.upgrade_from`` accept.

    It is empty if the base lacks the protocol.
    """
    seed: int
    jobs: int
    directory: Path
    """The question stores its runs in this directory, which may not exist yet."""
    until: float
    """The answer is due when ``time.monotonic`` reaches this value."""
    note: Callable[[str], None]
    """This function shows a line of progress."""
    copies: Copies | None = None
    """With ``--dask``, these are the copies of both versions on the Dask workers."""
    history: BaseHistory = field(default_factory=BaseHistory)
    budget: Budget = field(default_factory=Budget)
    """All questions about the system share this."""
    changed: Sequence[Edit] = ()
    shared: Sequence[str] = ()
    """The change edits these files, but the base's simulated runs may use their new content."""

    @property
    def name(self) -> str:
        """The protocol's name in reports and in splitbrain-accepted.txt."""
        return slug(under_test(self.spec).name)

    @property
    def has_base(self) -> bool:
        """Whether the base can be run without any part of the change."""
        return bool(self.base) and not self.shared

    def pool(self) -> CopyPool | None:
        """Return a new pool of Dask workers for simulated runs, if there are any."""
        return None if self.copies is None else CopyPool(self.copies, self.jobs)

    @cached_property
    def systems(self) -> tuple[SystemUnderTest, SystemUnderTest]:
        """The system before and after the change. Raises UsageError if a version cannot be loaded."""
        base_spec = msgspec.structs.replace(self.spec, version=self.base)
        return under_test(base_spec), under_test(self.spec)

    def left_s(self) -> float:
        """Return the seconds until the answer is due."""
        return self.until - time.monotonic()
