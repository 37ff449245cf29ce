"""Names the edit that causes a new failure, the step at which it does harm, and what each version does there."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from checkers.formatting import seconds
from harness.errors import UsageError, one_line
from harness.gating.answers import SourceRange, merge_adjacent
from harness.gating.simulated.cause.harmful_step import DivergentStep, harmful_step
from harness.gating.simulated.cause.hunks import FIELDS, Hunk, SplitChange
from harness.gating.simulated.cause.mixtures import Interference, Mixtures, OutOfTimeError
from harness.gating.simulated.cause.related_hunks import with_new_logic
from harness.gating.simulated.cause.suspects import Suspects, UndecidedError
from harness.gating.versions.edits import Edit
from harness.planning.spec import RunSpec
from harness.planning.versions import former_file, root_of, source_of, tree_of

NAMED_MAX = 3
"""A larger group of edits that work only together says too little to be named."""


class Cause(msgspec.Struct, frozen=True, kw_only=True):
    """The result of the experiments on one failure."""

    names: list[str] = []
    """the harmful function, constant or field, or several that work only together; empty if no experiment can tell"""
    places: list[SourceRange] = []
    """the lines that matter, which may be fewer than the edits have"""
    reason: str
    """why the other edits were ruled out, or why none is named"""
    divergence: DivergentStep | None = None

    def lines(self) -> list[str]:
        """Return the cause as plain text. It quotes the protocol's data, so a page must escape it."""
        if not self.names:
            return [f"No edit is named as the cause: {self.reason}."]
        where = ", ".join(
            f"{Path(place.file).name}:{place.first}" + f"-{place.last}" * (place.last > place.first)
            for place in self.places
        )
        lines = [
            f"Cause: the change to {' together with '.join(self.names)} ({where}).",
            f"With it reverted the failure is gone; {self.reason}.",
        ]
        if (divergence := self.divergence) is not None:
            which = (
                "The last step at which reverting helps"
                if divergence.is_last_chance
                else "The first difference"
            )
            node = divergence.node
            when = seconds(divergence.time_ns)
            lines.append(f"{which}: step {divergence.step} at {when}, {node} handles {divergence.event}.")
            if divergence.changed:
                lines += [
                    f"With the change, {node} {divergence.changed}.",
                    f"Without it, {node} {divergence.base or 'does not'}.",
                ]
            else:
                lines += [f"Without the change, {node} {divergence.base}.", f"With it, {node} does not."]
        return [one_line(line) for line in lines]


def explain(spec: RunSpec, signature: str, base: str, changed: Sequence[Edit], until: float) -> Cause:
    """Find which of the edits ``changed`` makes the simulated run ``spec`` fail with ``signature``.

    The run must pass on the version ``base``. ``until`` is the value of ``time.monotonic`` by which to return.
    """
    if spec.upgrade_from is not None:
        return Cause(reason="the run mixes two versions")
    try:
        change = _change(spec, base, changed)
        with (
            TemporaryDirectory(prefix="splitbrain-cause-") as scratch,
            closing(Mixtures(spec, change, Path(scratch).resolve(), until)) as mixtures,
        ):
            return _found(spec, signature, base, change, mixtures)
    except UndecidedError as e:
        return Cause(reason=str(e))
    except OutOfTimeError:
        return Cause(reason="the time for experiments ran out")
    except (UsageError, OSError, SyntaxError, ValueError, RecursionError) as e:
        return Cause(reason=one_line(f"the versions cannot be mixed ({e})"))


def _change(spec: RunSpec, base: str, changed: Sequence[Edit]) -> SplitChange:
    root = root_of(source_of(spec))
    tree = tree_of(root, base)

    def content(path: Path) -> bytes | None:
        return path.read_bytes() if path.is_file() else None

    files = {edit.file: Path(edit.file).resolve() for edit in changed}
    old = {path: tree / path.relative_to(root) for path in files.values()}
    old[source_of(spec)] = former_file(root, tree, source_of(spec))
    return SplitChange({f: (content(old[path]), content(path)) for f, path in files.items()})


def _found(spec: RunSpec, signature: str, base: str, change: SplitChange, mixtures: Mixtures) -> Cause:
    suspects = Suspects(spec, signature, change, mixtures)
    harmful = suspects.harmful(base)
    involved = harmful | suspects.partners
    named = with_new_logic(change, involved)
    if len(named) > 1 and any(hunk in change.added for hunk in named):
        called = mixtures.run(spec, suspects.aside, Interference(profiled=True)).called
        named = with_new_logic(change, involved, [new for new in change.added if new.name not in called])
    names = list(dict.fromkeys(map(_name, named)))
    if len(names) > NAMED_MAX:
        raise UndecidedError(f"it lies in {len(names)} edits that cannot be reverted separately")
    runs = suspects.failing, suspects.without(harmful)
    return Cause(
        names=names,
        places=merge_adjacent(dict.fromkeys(hunk.place for hunk in named)),
        reason=suspects.evidence,
        divergence=harmful_step(mixtures, spec, suspects.aside, harmful, runs, suspects.is_cured),
    )


def _name(hunk: Hunk) -> str:
    return hunk.name.removesuffix(FIELDS).rstrip(".") or "a top-level statement"
