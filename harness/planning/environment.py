"""The interface of an environment: where nodes run, which faults it supports, and how it executes a run.

Each environment is a module with an ``ENVIRONMENT`` constant, and has a row in ``harness.planning.traits``.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, BinaryIO, Protocol

import msgspec

from harness.planning.spec import ENVIRONMENTS, RunSpec
from harness.planning.subject import Subject
from harness.planning.support import Support
from harness.runtime import Runtime
from harness.systems.compose.adapter import ComposeAdapter
from nemeses import registry as nemeses
from nemeses.port import FaultPort
from splitbrain_io.platforms import require_linux

COMPOSE = "harness.live.compose.environment"

Observer = Callable[[int, int, str, str, dict[str, Any]], None]
"""is called with each trace event: (index, time, node, kind, data)"""


class Cluster(FaultPort, Runtime, Protocol):
    """A running cluster. It provides fault injection (``FaultPort``), and time and client requests (``Runtime``)."""

    async def start_all(self) -> None:
        """Start every node and return when all of them answer."""
        ...

    async def keep_down(self, node: str) -> None:
        """Kill the node if it is up, and never start it again, whoever asks. This also holds for ``start_all``."""
        ...

    def up(self, node: str) -> bool:
        """Return whether the node's process is running, even if it is paused."""
        ...

    async def tend(self) -> None:
        """Perform any manual repairs that the system needs from its operator after the last fault is healed."""
        ...

    @property
    def has_failed(self) -> bool:
        """Whether the cluster itself has seen a defect of the system, which the checkers will report."""
        ...

    async def rest_until(self, time_ns: int) -> None:
        """Sleep while no client is active. A cluster may measure its idle traffic meanwhile."""
        ...

    def on_prompt(self, prompt: Callable[..., bool]) -> None:
        """Take ``prompt(node, read)``, with which a fault can have a client send a request at a chosen moment."""
        ...

    def wrote(self, node: str) -> None:
        """Note that a client has seen ``node`` acknowledge a write."""
        ...

    def fault_changed(self) -> None:
        """Note that a fault has begun or ended."""
        ...

    def last_words(self, node: str) -> str:
        """Return the last non-blank line of the node's log, or "" if there is none."""
        ...


class Drive(Protocol):
    """A function that starts a cluster, runs ``main`` on it to completion, and always cleans up.

    ``observers`` receive all trace events in order, in some environments only after the run. ``early`` receives
    the same events on arrival, possibly out of order. The trace is written to ``trace`` as JSON lines. The
    function returns environment-specific statistics.
    """

    def __call__(
        self,
        subject: Subject,
        folder: Path,
        trace: BinaryIO,
        observers: Sequence[Observer],
        early: Observer,
        main: Callable[[Cluster], Coroutine[Any, Any, None]],
    ) -> dict[str, Any]: ...


class Environment(msgspec.Struct, frozen=True):
    """A backend that runs clusters: simulation, local processes, containers, SSH hosts or a guest."""

    support: Callable[[Subject], Support]
    """Returns the fault interfaces that this environment has for the run's kind of system."""
    check: Callable[[Subject], None]
    """Raises UsageError if this environment cannot execute the run."""
    drive: Drive
    one_clock: Callable[[RunSpec], bool] = lambda _: True
    """Returns whether all nodes' trace timestamps come from one clock and can therefore be compared."""
    execute_elsewhere: Callable[[Any, Path], Any] | None = None
    """If the whole run happens on another machine: takes its ``Plan`` and directory, and returns its ``Outcome``."""

    def faults(self, subject: Subject) -> frozenset[str]:
        """Name the built-in faults that the run could have."""
        return self.support(subject).faults(subject)

    def obstacle(self, subject: Subject, name: str) -> str:
        """Return why the run cannot have the fault type or variant ``name``, or "" if it can."""
        return self.support(subject).obstacle(subject, *nemeses.parse(name))


def environment_of(subject: Subject) -> Environment:
    """Look up the environment that a run's specification names."""
    if isinstance(subject.adapter, ComposeAdapter):
        return _environment(COMPOSE)
    if not subject.spec.simulated:
        require_linux(f"env {subject.spec.env}: a real cluster other than a Compose stack")
    own, foreign = ENVIRONMENTS[subject.spec.env]
    return _environment(own if subject.adapter is None else foreign)


def _environment(module: str) -> Environment:
    found: Environment = import_module(module).ENVIRONMENT
    return found
