"""Simulates a run on a *mixture*: the working tree with some hunks reverted, loaded from a temporary directory."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.diagnosis.severity import signatures
from harness.executing.planned_run import Limits
from harness.executing.time_and_memory_limits import SpentError, within
from harness.gating.simulated.cause.hunks import Hunk, SplitChange
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.version_loader import unload
from harness.planning.versions import root_of, source_of
from harness.running.run import Recording
from harness.sim.environment import drive
from harness.sim.narrow_link import NarrowLink
from harness.sim.network import SimLink
from harness.sim.node import SimNode
from harness.sim.state_changes import snapshot
from harness.sim.step_faults import tag_of
from harness.sim.tap import Tap
from nodes import kernel, panics
from splitbrain_loader.references import is_file, split

SLOWER_MAX, SLACK_S = 10, 3
"""A run that takes this many times as long as the first, and these seconds more, is taken to loop for ever."""


class OutOfTimeError(BaseException):
    """The deadline has passed. It is a BaseException so that simulated code does not swallow it."""


class _DepartedError(BaseException):
    """Ends a run that no longer repeats the one that it should."""


class CoreCall(NamedTuple):
    """One call of a core."""

    time_ns: int
    number: int
    """as in the trace"""
    node: str
    event: Any
    effects: list[Any]
    error: str
    """the exception that the core raised, if it did"""

    def outline(self) -> tuple[Any, ...]:
        """Return what decides the course of a run. It omits the content of messages, which may have new fields."""
        return self.time_ns, self.node, bool(self.error), *filter(None, map(_outline, self.effects))


def _outline(effect: Any) -> tuple[Any, ...]:
    kind = type(effect)
    if kind is kernel.Send:
        return effect.to, tag_of(type(effect.message))
    if kind is kernel.SetTimer:
        return effect.name, effect.delay_ns_min, effect.delay_ns_max
    return () if kind is kernel.Trace else (kind,)


@dataclass(eq=False)
class MixtureRun:
    """What happened in one run."""

    steps: list[CoreCall] = field(default_factory=list)
    signatures: list[str] = field(default_factory=list)
    is_complete: bool = False
    """false if the mixture did not load, or the run was ended early"""
    crashes: set[str] = field(default_factory=set)
    """the types of the exceptions that ended a node"""
    switchable: list[int] = field(default_factory=list)
    """the indexes of the steps in which a function with a switched hunk ran"""
    state: dict[str, str] = field(default_factory=dict)
    """of the core, after the step ``Interference.inspect``"""
    called: set[str] = field(default_factory=set)
    """with ``Interference.profiled``, the qualified names of the functions that ran"""
    stretch: float = 1.0
    """with ``Interference.retimed``, the largest factor by which the duration of a timer was corrected"""


class Interference(NamedTuple):
    """How to interfere with a run."""

    follow: MixtureRun | None = None
    """ends the run as soon as it departs from this one"""
    retimed: bool = False
    """whether timers get the durations that they had in ``follow``"""
    switch_at: float = math.inf
    """the index of the step from which switched hunks are reverted"""
    inspect: int = -1
    """the index of a step"""
    profiled: bool = False


class _Switch:
    """Functions with switched hunks ask this which version of their body to run."""

    def __init__(self) -> None:
        self.is_on: Callable[[], bool] = bool


SWITCH = _Switch()


class _Probe(Tap):
    """Records the steps of one run, and carries out its ``Interference``."""

    def __init__(self, interference: Interference, until: float) -> None:
        super().__init__()
        self.run = MixtureRun()
        self._interference, self._deadline = interference, until

    def parts(self, bytes_s: int) -> tuple[Callable[..., SimNode], Callable[..., SimLink]]:
        return partial(_ProbedNode, self), partial(NarrowLink, bytes_s) if bytes_s else SimLink

    def observe(self, _index: int, _time: int, _node: str, kind: str, data: dict[str, Any]) -> None:
        if kind == panics.KIND and data.get("cause") == panics.EXCEPTION:
            self.run.crashes.add(data["why"].partition(":")[0])

    def is_switched(self) -> bool:
        index, seen = len(self.run.steps), self.run.switchable
        if seen[-1:] != [index]:
            seen.append(index)
        return index >= self._interference.switch_at

    def step(self, node: Any, call: Callable[..., Any], event: Any, now: kernel.Now) -> Any:
        if time.monotonic() > self._deadline:
            raise OutOfTimeError
        world = node._world  # noqa: SLF001
        begun = partial(CoreCall, world.time, world.steps, node.name, event)
        try:
            effects = call(event, now)
        except Exception as e:
            self._add(begun([], panics.raised(e)["why"]), node)
            raise
        if self._interference.retimed:
            effects = self._retimed(effects)
        self._add(begun(list(effects) if isinstance(effects, list | tuple) else [], ""), node)
        return effects

    def _expected(self) -> CoreCall:
        index, follow = len(self.run.steps), self._interference.follow
        if follow is None or index >= len(follow.steps):
            raise _DepartedError
        return follow.steps[index]

    def _add(self, step: CoreCall, node: SimNode) -> None:
        if self._interference.follow is not None and step.outline() != self._expected().outline():
            raise _DepartedError
        if len(self.run.steps) == self._interference.inspect:
            self.run.state = snapshot(node.honest_core)
        self.run.steps.append(step)

    def _retimed(self, effects: Sequence[Any]) -> list[Any]:
        timers = (effect for effect in self._expected().effects if type(effect) is kernel.SetTimer)
        retimed = list(effects)
        for index, own in enumerate(effects):
            if type(own) is kernel.SetTimer and (other := next(timers, own)).name == own.name:
                shorter, longer = sorted(t.delay_ns_min + t.delay_ns_max for t in (own, other))
                self.run.stretch = max(self.run.stretch, longer / max(1, shorter))
                retimed[index] = other
        return retimed


class _ProbedNode(SimNode):
    def __init__(self, probe: _Probe, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._probe = probe

    def _step(self, call: Callable[..., list[Any]], given: Any) -> None:
        super()._step(partial(self._probe.step, self, call), given)


class Mixtures:
    """Runs mixtures of one change until the ``time.monotonic`` value ``until``. Call ``close`` afterwards."""

    def __init__(self, spec: RunSpec, change: SplitChange, scratch: Path, until: float) -> None:
        self.until = until
        self.run_s = 0.0
        """how long the latest complete run took"""
        self._change, self._scratch = change, scratch
        self._root = root_of(source_of(spec))
        self._entries = entry_files(spec)
        self._trees: dict[tuple[frozenset[Hunk], frozenset[Hunk]], Path] = {}
        self._numbers = count()
        self._limit_s = math.inf

    def run(
        self,
        spec: RunSpec,
        reverted: frozenset[Hunk],
        interference: Interference = Interference(),  # noqa: B008  it is immutable
        switched: frozenset[Hunk] = frozenset(),
    ) -> MixtureRun:
        """Simulate ``spec`` on a mixture. Raises OutOfTimeError."""
        left_s = self.until - time.monotonic()
        if left_s <= 0:
            raise OutOfTimeError
        probe, began = _Probe(interference, self.until), time.monotonic()
        SWITCH.is_on = probe.is_switched
        limits = Limits(real_s=math.ceil(min(left_s, self._limit_s)))
        # A mixture is code that nobody wrote, and may fail in any way.
        with suppress(Exception, SystemExit, SpentError, _DepartedError), within(limits):
            version = str(self._tree(reverted, switched)) if reverted or switched else spec.version
            planned = make_plan(replace(spec, version=version))
            planned.environment = replace(planned.environment, drive=partial(drive, tap=probe))
            recording, loaded = Recording(planned, None), time.monotonic()
            with _profiling(probe.run.called) if interference.profiled else nullcontext():
                recording.make(None)
            probe.run.signatures = signatures(recording.results())
            follow = interference.follow
            probe.run.is_complete = follow is None or len(follow.steps) == len(probe.run.steps)
            self.run_s = time.monotonic() - loaded
        SWITCH.is_on = bool
        if not probe.run.is_complete and time.monotonic() > self.until:
            raise OutOfTimeError
        if self._limit_s == math.inf:
            self._limit_s = SLOWER_MAX * (time.monotonic() - began) + SLACK_S
        return probe.run

    def close(self) -> None:
        SWITCH.is_on = bool
        for tree in self._trees.values():
            unload(tree)

    def _tree(self, reverted: frozenset[Hunk], switched: frozenset[Hunk]) -> Path:
        if (reverted, switched) not in self._trees:
            files = {file: file.read_bytes() for file in self._entries}
            sources = self._change.sources(reverted, switched)
            files |= {Path(file).resolve(): text.encode() for file, text in sources.items()}
            tree = self._scratch / str(next(self._numbers))
            mirror(self._root, tree, files)
            self._trees[reverted, switched] = tree
        return self._trees[reverted, switched]


@contextmanager
def _profiling(called: set[str]) -> Iterator[None]:
    before = sys.getprofile()
    sys.setprofile(lambda frame, *_: called.add(frame.f_code.co_qualname))
    try:
        yield
    finally:
        sys.setprofile(before)


def entry_files(spec: RunSpec) -> list[Path]:
    """Return the files that a mirror must copy, because the loader resolves links to them."""
    references = [split(reference)[0] for reference in spec.invariants if is_file(reference)]
    return [source_of(spec), *(Path(file).resolve() for file in references)]


def mirror(directory: Path, copy: Path, files: dict[Path, bytes]) -> None:
    """Make ``copy`` look like ``directory``, but with these ``files``. All else is linked."""
    copy.mkdir()
    inside = {file.relative_to(directory).parts[0] for file in files if file.is_relative_to(directory)}
    present = {entry.name for entry in directory.iterdir()} if directory.is_dir() else set()
    for name in (present | inside) - {".git", "__pycache__"}:
        original = directory / name
        if original in files:
            (copy / name).write_bytes(files[original])
        elif name in inside:
            mirror(original, copy / name, files)
        else:
            (copy / name).symlink_to(original, target_is_directory=original.is_dir())
