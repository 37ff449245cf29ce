"""Lists a change's edits to invariants, checkers, promises and tolerances."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

from checkers import registry as checkers
from harness.gating.answers import Finding, SourceRange
from harness.gating.versions.change import DOCUMENTATION_SUFFIXES, Change
from harness.gating.versions.edits import Edit
from harness.planning.checks import FIELDS, INVARIANTS, Transfer, counterpart, shape
from harness.planning.reach import Definition, Reach, parts
from nodes.description import System
from nodes.kernel import Core
from splitbrain_loader.names import ROOT

INTERFACE = ("requests", "membership", "roles", "hand_over", "answers", "lies")
"""fields that decide what is tested, but cannot be taken from the base, because they must match the nodes' code"""
DEMANDS = (*INVARIANTS, "monitors", "tolerates", "requests", "lies")
"""fields in which each further element demands more"""
HARNESS = ("harness", "workloads", "nemeses")
"""Splitbrain's other packages that decide on a verdict"""
ONLY_NEW = "Only its new version was used."


class CheckEdits:
    """The edits to the checks of the protocol that is defined in ``source``."""

    def __init__(self, change: Change, transfer: Transfer, source: Path) -> None:
        self.warnings: list[Finding] = []
        """the edits that may weaken a check"""
        self.extended: list[str] = []
        """the fields that only got further elements"""
        self._change, self._transfer, self._source = change, transfer, source
        old, new = transfer.old, transfer.new
        for name in (*FIELDS, *INTERFACE):
            self._compare_field(name, getattr(old.system, name), getattr(new.system, name))
        before, after = (one.reach([getattr(one.system, name) for name in FIELDS]) for one in (old, new))
        for definition in transfer.edited(before, after):
            self._add_definition(definition, counterpart(definition, after))
        self._add_methods(
            before.attributes_read - new.protocol.attributes_read - set(dir(Core)), new.protocol
        )

    def _compare_field(self, name: str, before: object, after: object) -> None:
        if name in DEMANDS:
            was, now = self._elements(before), self._elements(after)
            lost = [was[key] for key in sorted(was.keys() - now.keys())]
            if not lost:
                self.extended += [name] * (len(now) > len(was))
                return
            text = f"The change removes or alters {', '.join(lost)} in `{name}`."
        elif self._outline(before) != self._outline(after):
            values = (
                "" if callable(before) or callable(after) else f" from {_shown(before)} to {_shown(after)}"
            )
            text = f"The change edits the declaration `{name}`{values}."
        else:
            return
        self._warn(f"{text} {ONLY_NEW}" if name in INTERFACE else text, [_declaration(self._source, name)])

    def _add_definition(self, old: Definition, new: Definition | None) -> None:
        if new is None:
            self._warn(f"The checks no longer use `{old.name}` of {old.file.name}.", [])
            return
        whole = [
            SourceRange(str(new.file.resolve()), one.lineno, one.end_lineno or 0) for one in new.statements
        ]
        inside = [
            place
            for edit in self._edits_in(new)
            for place in edit.places
            if any(one.first <= place.first <= one.last for one in whole)
        ]
        self._warn(f"The change edits `{new.name}`, which is part of the checks.", inside or whole)

    def _add_methods(self, names: set[str], protocol: Reach) -> None:
        """List the edited methods of the protocol's classes that have these names, which only the checks call."""
        for owner in protocol.definitions:
            methods = {
                f"{owner.name}.{name}" for name in names.intersection(getattr(owner.value, "__dict__", ()))
            }
            for edit in self._edits_in(owner) if methods else ():
                if edit.function in methods:
                    text = f"The change edits {edit.function}, which only the checks call. {ONLY_NEW}"
                    self._warn(text, edit.places)

    def _edits_in(self, definition: Definition) -> list[Edit]:
        return self._change.edits({definition.file.resolve()} & self._change.sources)

    def _warn(self, text: str, places: list[SourceRange]) -> None:
        self.warnings.append(Finding(text=text, level="warning", places=places))

    def _outline(self, value: object) -> str:
        """Return a value's shape, or only the name of a top-level definition, whose edits are listed apart."""
        name = getattr(value, "__qualname__", "")
        return name if name.isidentifier() else self._transfer.with_old_names(shape(value))

    def _elements(self, collection: object) -> dict[str, str]:
        """Return the outline and the name of each element, or of each key of a mapping."""
        elements = collection if isinstance(collection, dict | frozendict) else parts(collection)
        return {
            self._outline(one): one if isinstance(one, str) else getattr(one, "__name__", type(one).__name__)
            for one in elements
        }


def _shown(value: object) -> str:
    return repr(sorted(value) if isinstance(value, set | frozenset) else value)


def _declaration(source: Path, field: str) -> SourceRange:
    """Return the lines that set a field of the ``System``, or else the first line of its file."""
    for node in ast.walk(ast.parse(source.read_bytes())):
        if isinstance(node, ast.keyword) and node.arg == field:
            return SourceRange(str(source), node.lineno, node.end_lineno or node.lineno)
    return SourceRange(str(source), 1, 1)


def checker_edits(change: Change, system: System | None = None) -> list[Finding]:
    """List the edits to Splitbrain's checkers, and to the plug-ins among a protocol's monitors."""
    files = set(_changed_in(change, "checkers"))
    for point in checkers.entry_points(group=checkers.GROUP):
        if system is not None and point.name in system.monitors:
            used = Reach(point.load()).sources.values()
            files |= {Path(namespace["__file__"]).resolve() for namespace, _ in used} & change.sources
    return [
        Finding(
            text=f"The change edits {edit.function or 'the top level of a file'} in the checkers.",
            level="warning",
            places=edit.places,
        )
        for edit in change.edits(files)
    ]


def harness_edits(change: Change) -> Iterator[Finding]:
    """Yield the edits to the harness itself, and to the tolerances with which a script calls the gate."""
    if edits := change.edits(_changed_in(change, *HARNESS)):
        names = dict.fromkeys(Path(edit.file).relative_to(ROOT).as_posix() for edit in edits)
        yield Finding(
            text=f"The change edits the harness. {ONLY_NEW}", level="warning", details=[", ".join(names)]
        )
    for file in change.files:
        may_be_script = file.suffix not in (*DOCUMENTATION_SUFFIXES, ".py")
        before = change.before(file) if may_be_script else b""
        is_script = b"gate" in before
        for number, line in enumerate(file.read_bytes().splitlines() if is_script else (), 1):
            if b"--tolerance" in line and line not in before.splitlines():
                places = [SourceRange(str(file), number, number)]
                yield Finding(text="The change edits a `--tolerance`.", level="warning", places=places)


def _changed_in(change: Change, *packages: str) -> list[Path]:
    """Return the changed modules in these packages of Splitbrain, if the change is to Splitbrain itself."""
    modules = (file for file in change.files if change.root == ROOT and file.suffix == ".py")
    return [file for file in modules if file.relative_to(ROOT).parts[0] in packages]
