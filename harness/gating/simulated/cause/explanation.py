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
from harness.gating.versions.file_comparison import content
from harness.planning.spec import RunSpec
from harness.planning.versions import former_file, root_of, source_of, tree_of

NAMED_MAX = 3
"""A larger group of edits that work only together says too little to be named."""


class Cause(msgspec.Struct, frozen=True, kw_only=True):
    """The result of the experiments on one failure."""

    names: list[str] = []
    """This names the harmful function, constant or field, or several that work only together.

    It is empty if no experiment can tell.
    """
    places: list[SourceRange] = []
    """These lines matter to the failure. The edits may have more."""
    reason: str
    """This says why the other edits were ruled out, or why none is named."""
    divergence: DivergentStep | None = None
    """If this is set, the edit does its harm at this step."""

    def lines(self) -> list[str]:
        """Return the cause as plain text. It quotes the protocol's data, so a page must escape it."""
        if not self.names:
            return [f"No edit is named as the cause: {self.reason}."]
        edits = " together with ".join(self.names)
        where = ", ".join(_place_text(place) for place in self.places)
        lines = [
            f"Cause: the change to {edits} ({where}).",
            f"With it reverted the failure is gone; {self.reason}.",
        ]
        if self.divergence is not None:
            lines += _divergence_lines(self.divergence)
        return [one_line(line) for line in lines]


def _place_text(place: SourceRange) -> str:
    """Return a place as in ``core.py:12`` or ``core.py:12-15``."""
    text = f"{Path(place.file).name}:{place.first}"
    if place.last > place.first:
        text += f"-{place.last}"
    return text


def _divergence_lines(divergence: DivergentStep) -> list[str]:
    """Describe the step at which the versions differ, and what each does there."""
    title = "The last step at which reverting helps" if divergence.is_last_chance else "The first difference"
    node = divergence.node
    when = seconds(divergence.time_ns)
    lines = [f"{title}: step {divergence.step} at {when}, {node} handles {divergence.event}."]
    if divergence.changed:
        lines.append(f"With the change, {node} {divergence.changed}.")
        lines.append(f"Without it, {node} {divergence.base or 'does not'}.")
    else:
        lines.append(f"Without the change, {node} {divergence.base}.")
        lines.append(f"With it, {node} does not.")
    return lines


def explain(spec: RunSpec, signature: str, base: str, changed: Sequence[Edit], until: float) -> Cause:
    """Find which of the edits ``changed`` makes the simulated run ``spec`` fail with ``signature``.

    The run must pass on the version ``base``. ``until`` is the value of ``time.monotonic`` by which to return.
    """
    if spec.upgrade_from is not None:
        return Cause(reason="the run mixes two versions")
    try:
        change = _split_change(spec, base, changed)
        with (
            TemporaryDirectory(prefix="splitbrain-cause-") as scratch,
            closing(Mixtures(spec, change, Path(scratch).resolve(), until)) as mixtures,
        ):
            return _find_cause(spec, signature, base, change, mixtures)
    except UndecidedError as e:
        return Cause(reason=str(e))
    except OutOfTimeError:
        return Cause(reason="the time for experiments ran out")
    except (UsageError, OSError, SyntaxError, ValueError, RecursionError) as e:
        return Cause(reason=one_line(f"the versions cannot be mixed ({e})"))


def _split_change(spec: RunSpec, base: str, changed: Sequence[Edit]) -> SplitChange:
    """Read both versions of each edited file, and split their differences into hunks."""
    source = source_of(spec)
    root = root_of(source)
    base_tree = tree_of(root, base)
    new_paths = {edit.file: Path(edit.file).resolve() for edit in changed}
    old_paths = {path: base_tree / path.relative_to(root) for path in new_paths.values()}
    old_paths[source] = former_file(root, base_tree, source)  # the protocol's own file may have been renamed
    contents = {file: (content(old_paths[path]), content(path)) for file, path in new_paths.items()}
    return SplitChange(contents)


def _find_cause(spec: RunSpec, signature: str, base: str, change: SplitChange, mixtures: Mixtures) -> Cause:
    """Revert hunks until the harmful ones are known. Raises UndecidedError and OutOfTimeError."""
    suspects = Suspects(spec, signature, change, mixtures)
    harmful = suspects.harmful(base)
    involved = harmful | suspects.partners
    named = with_new_logic(change, involved)
    if len(named) > 1 and any(hunk in change.added for hunk in named):
        # A new function cannot be the cause if the failing run never calls it.
        profiled_run = mixtures.run(spec, suspects.aside, Interference(profiled=True))
        never_called = [function for function in change.added if function.name not in profiled_run.called]
        named = with_new_logic(change, involved, never_called)
    names = list(dict.fromkeys(_name_of(hunk) for hunk in named))
    if len(names) > NAMED_MAX:
        raise UndecidedError(f"it lies in {len(names)} edits that cannot be reverted separately")
    failing_and_cured = suspects.failing, suspects.without(harmful)
    return Cause(
        names=names,
        places=merge_adjacent(dict.fromkeys(hunk.place for hunk in named)),
        reason=suspects.evidence,
        divergence=harmful_step(
            mixtures, spec, suspects.aside, harmful, failing_and_cured, suspects.is_cured
        ),
    )


def _name_of(hunk: Hunk) -> str:
    """Return the name of the definition that a hunk edits. The fields of a class go by the name of the class."""
    name = hunk.name.removesuffix(FIELDS).rstrip(".")
    return name or "a top-level statement"
