"""Chooses the mutants of a change, or of a whole protocol."""

from __future__ import annotations

import ast
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from difflib import SequenceMatcher
from pathlib import Path
from typing import NamedTuple, get_args

from harness.gating.answers import Place
from harness.gating.change import Change
from harness.gating.edits import Edit, Statement, by_function, edits
from harness.gating.mutation.constants import exaggerations
from harness.gating.mutation.operators import Kind, Mutant, mutants_of
from harness.planning import versions
from harness.planning.checks import FIELDS, Checks
from harness.planning.reach import Definition, Reach
from harness.planning.renames import adopt_names
from harness.planning.spec import RunSpec
from harness.planning.system_registry import as_declared, with_groups
from splitbrain_loader.names import ROOT

Name = tuple[Path, str]
"""a file, and a class or function at its top level"""


class Target(NamedTuple):
    """A mutant, and the place in the working tree that it says something about."""

    mutant: Mutant
    place: Place
    base: Path | None = None
    """for code that the change has removed: the directory of the base, which is mutated instead"""
    is_deleted: bool = False
    """whether that code has gone without a replacement"""
    restores_base: bool = False
    """whether the mutant undoes a shift of a boundary"""


def of_protocol(spec: RunSpec) -> list[Target]:
    """Return the mutants of all code in the protocol's repository that its nodes can run, except planted bugs."""
    system = as_declared(spec)
    root = versions.root_of(versions.source_of(spec))
    names = _names(Checks(system).protocol.definitions) - _planted(spec)
    files = sorted({file for file, _ in names if file.is_relative_to(root)})
    return [
        _in_place(one) for file in files for one in mutants_of(file) if _name(file, one.function) in names
    ]


def node_files(spec: RunSpec) -> set[Path]:
    """Return the files with code that the protocol's nodes can run."""
    return {file for file, _ in _names(Checks(as_declared(spec)).protocol.definitions) - _planted(spec)}


def of_change(spec: RunSpec, change: Change, changed: Sequence[Edit], *, has_base: bool) -> list[Target]:
    """Return the mutants of the changed statements, and of the guards that the change has moved or removed.

    Every line gets its first mutant before any gets a second, because the time may not suffice for all.
    ``changed`` must have only edits ``of_nodes``.
    """
    root = versions.root_of(versions.source_of(spec))  # which may be a submodule
    shared = {ROOT.joinpath(*name.split(".")).with_suffix(".py") for name in versions.SHARED}
    paths = (Path(edit.file) for edit in changed if edit.file.endswith(".py"))
    files = dict.fromkeys(
        one for one in paths if one.is_file() and one.is_relative_to(root) and one not in shared
    )
    mutable = [edit for edit in changed if edit.function]
    written = {text for file in files for text in _written(file, change.edits([file]))}
    written |= _former_spellings(change, [*files], written)
    found: list[Target] = []
    for file in files:
        own = {edit.function: edit for edit in mutable if Path(edit.file) == file}
        if has_base and change.before(file):
            found += _removed(change, root, file, own, written)
        found += _changed(change, file, own)
    if constants := [one for file in files for one in exaggerations(file, change.before(file))]:
        used = _names(Checks(as_declared(spec)).protocol.definitions)
        found += (_in_place(one) for one in constants if _name(Path(one.trigger.file), one.function) in used)
    found.sort(key=lambda target: get_args(Kind).index(target.mutant.kind))
    seen: Counter[Place] = Counter()
    turns = {}
    for target in found:
        turns[target] = seen[target.place]
        seen[target.place] += 1
    return sorted(turns, key=turns.__getitem__)


def of_nodes(spec: RunSpec, changed: Sequence[Edit]) -> list[Edit]:
    """Leave out the edits to checks and to planted bugs."""
    system = as_declared(spec)
    checks = Checks(system).reach([getattr(system, name) for name in FIELDS])
    excluded = _names(checks.definitions) | _planted(spec)
    return [edit for edit in changed if _name(Path(edit.file), edit.function) not in excluded]


def _planted(spec: RunSpec) -> set[Name]:
    """Return the classes that only planted bugs use."""
    system, nodes = as_declared(spec), with_groups(spec).member_names()
    used = []
    with suppress(Exception):  # the runs will report why no core can be built
        used = [type(system.core(node, nodes, (), None, spec.options.get("config", {}))) for node in nodes]
    classes = [kind for bug in system.bugs.values() for kind in (bug.core, bug.log)]
    return _names(Reach(classes, Reach(used).definitions).definitions) if used else set()


def _names(definitions: Iterable[Definition]) -> set[Name]:
    return {(one.file.resolve(), one.name) for one in definitions}


def _name(file: Path, function: str) -> Name:
    return file, function.partition(".")[0]


def _in_place(mutant: Mutant) -> Target:
    return Target(mutant, Place(mutant.trigger.file, mutant.line, mutant.line))


def _is_within(line: int, spans: Iterable[tuple[int, int]]) -> bool:
    return any(first <= line <= last for first, last in spans)


def _changed(change: Change, file: Path, own: dict[str, Edit]) -> Iterator[Target]:
    old, new = by_function(change.before(file), str(file)), by_function(file.read_bytes(), str(file))
    moved = {name: _reordered(old.get(name, []), new.get(name, [])) for name in own}
    for mutant in mutants_of(file, own):
        guards = moved[mutant.function] if mutant.kind == "condition" else []
        if _is_within(mutant.line, (*own[mutant.function].changed, *guards)):
            yield _in_place(mutant)._replace(restores_base=_restores(mutant, old.get(mutant.function, [])))


def _restores(mutant: Mutant, old: Sequence[Statement]) -> bool:
    if mutant.kind != "boundary":
        return False
    new, shifted = (
        ast.dump(ast.parse(code, mode="eval").body) for code in (mutant.original, mutant.replacement)
    )
    return any(shifted in one.syntax and new not in one.syntax for one in old)


def _reordered(old: Sequence[Statement], new: Sequence[Statement]) -> list[tuple[int, int]]:
    """Return the lines of the statements that have swapped places. A diff shows only one of each pair as moved."""
    before, after = [one.syntax for one in old], [one.syntax for one in new]
    kept = [one for one in new if before.count(one.syntax) == after.count(one.syntax) == 1]
    order = [before.index(one.syntax) for one in kept]
    return [
        (one.first, one.last)
        for index, one in enumerate(kept)
        if not max(order[: index + 1]) == order[index] == min(order[index:])
    ]


def _written(file: Path, changed: Sequence[Edit]) -> Iterator[str]:
    """Yield the code of every statement and expression that the change has written in a file."""
    spans = [span for edit in changed if Path(edit.file) == file for span in edit.changed]
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.expr | ast.stmt) and _is_within(node.lineno, spans):
            yield ast.unparse(node)


def _former_spellings(change: Change, files: Sequence[Path], written: set[str]) -> set[str]:
    """Return the base's code that the change has ``written`` again, only with other names."""
    old = [ast.parse(change.before(file)) for file in files]
    nodes: list[ast.AST] = []
    for file, module in zip(files, old, strict=True):
        gone = [
            span for edit in edits(str(file), file.read_bytes(), change.before(file)) for span in edit.changed
        ]
        located = (node for node in ast.walk(module) if isinstance(node, ast.expr | ast.stmt))
        nodes += (node for node in located if _is_within(node.lineno, gone))
    spellings = {node: ast.unparse(node) for node in nodes}
    adopt_names(old, [ast.parse(file.read_bytes()) for file in files])
    return {text for node, text in spellings.items() if ast.unparse(node) in written}


def _removed(
    change: Change, root: Path, file: Path, own: dict[str, Edit], written: set[str]
) -> Iterator[Target]:
    """Yield the mutants of the base that drop what the change has dropped or rewritten, but not just moved."""
    before, after = change.before(file), file.read_bytes()
    gone = {edit.function: edit.changed for edit in edits(str(file), after, before)}
    old, new = by_function(before, str(file)), by_function(after, str(file))
    mutants = mutants_of(change.old(file), own)
    lost_waits = _waits(mutants) - _waits(mutants_of(file, own))
    for mutant in mutants:
        name = mutant.function
        if name not in new or not _is_within(mutant.line, gone.get(name, ())):
            continue
        line, is_deleted = _counterpart(mutant.line, old[name], new[name])
        is_deleted = is_deleted or _has_lost_names(mutant, written)
        drops = mutant.kind in ("condition", "bound") or (mutant.kind == "statement" and is_deleted)
        is_lost_wait = mutant.kind == "wait" and name in lost_waits
        if is_lost_wait or (drops and written.isdisjoint(_with_operands(mutant))):
            yield Target(mutant, Place(str(file), line, line), change.old(root), is_deleted or is_lost_wait)


def _has_lost_names(mutant: Mutant, written: set[str]) -> bool:
    """Return whether the old code uses an attribute, ``min`` or ``max``, and nothing in the new code does."""
    names = re.findall(r"\.\w+\b(?!\()|(?<=self)\.\w+|\b(?:min|max)\(", mutant.original)
    return not all(any(name in text for text in written) for name in names)


def _waits(mutants: Iterable[Mutant]) -> Counter[str]:
    """Count each function's waits for the disk."""
    return Counter(mutant.function for mutant in mutants if mutant.kind == "wait")


def _with_operands(mutant: Mutant) -> list[str]:
    """Return the code that a mutant replaces. If an operand of a condition stays, only the others were removed."""
    node = ast.parse(mutant.original, mode="eval").body if mutant.kind == "condition" else None
    return [mutant.original, *map(ast.unparse, node.values if isinstance(node, ast.BoolOp) else ())]


def _counterpart(line: int, old: Sequence[Statement], new: Sequence[Statement]) -> tuple[int, bool]:
    """Return the line that has taken the place of an old one, and whether the old one was only deleted."""
    index = next(n for n, one in enumerate(old) if one.first <= line <= one.last)
    matcher = SequenceMatcher(None, [one.syntax for one in old], [one.syntax for one in new], autojunk=False)
    action, first, _, start, stop = next(code for code in matcher.get_opcodes() if index < code[2])
    position = min(start + index - first, max(start, stop - 1), len(new) - 1)
    return new[position].first, action == "delete"
