"""Tells the code of a protocol's nodes from its checks and planted bugs, and chooses its mutants."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from harness.gating.simulated.mutation.operators import Mutant, mutants_of
from harness.gating.versions.edits import Edit
from harness.planning import versions
from harness.planning.checks import FIELDS, Checks
from harness.planning.reach import Definition, Reach
from harness.planning.spec import RunSpec
from harness.planning.system_registry import as_declared, with_groups

Name = tuple[Path, str]
"""a file, and a class or function at its top level"""


def of_protocol(spec: RunSpec) -> list[Mutant]:
    """Return the mutants of all code in the protocol's repository that its nodes can run, except planted bugs."""
    root = versions.root_of(versions.source_of(spec))
    names = _of_nodes(spec)
    files = sorted({file for file, _ in names if file.is_relative_to(root)})
    return [one for file in files for one in mutants_of(file) if _name(file, one.function) in names]


def node_files(spec: RunSpec) -> set[Path]:
    """Return the files with code that the protocol's nodes can run."""
    return {file for file, _ in _of_nodes(spec)}


def _of_nodes(spec: RunSpec) -> set[Name]:
    return _names(Checks(as_declared(spec)).protocol.definitions) - _planted(spec)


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
