"""Records which runs meet a *trigger*: a condition that is false, say, or a comparison of equal values.

A mutant can only differ from its original in a run that meets its trigger. So the runs of the original show which
mutants need no run at all, and where to begin with the others. The gate learns from triggers which cases of a change
its runs have covered. probes.py installs the code that this module rewrites.
"""

from __future__ import annotations

import ast
import mmap
import os
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from operator import eq, gt, lt
from pathlib import Path
from typing import Any, Literal, NamedTuple

import msgspec

from harness.planning.spec import RunSpec

NAME = "__splitbrain_triggers__"
"""the global under which rewritten code finds its ``Triggers``"""
TRIGGERS_FILE, MARKS_FILE, RUNS_SUFFIX = "triggers.json", "trigger-marks", ".runs"
RUNS_MAX = 30
"""how many short runs, and how many long ones, a process keeps for each trigger"""
Span = tuple[int, int, int, int]
"""the line and column at which a node of the syntax begins, and those at which it ends"""
When = Literal["executed", "evaluated", "true", "false", "equal", "less", "greater"]
"""The first is for a statement, and the ``RELATIONS`` for the sides of a comparison or the arguments of a call."""
RELATIONS: dict[When, Callable[[Any, Any], Any]] = {"equal": eq, "less": lt, "greater": gt}


class Trigger(NamedTuple):
    file: str
    span: Span
    when: When


class Witness(NamedTuple):
    """A run that met a trigger, and its length."""

    spec: RunSpec
    steps: int


@dataclass
class Sightings:
    """What the runs of all processes have shown of one trigger."""

    is_reached: bool
    is_met: bool
    witnesses: list[Witness] = field(default_factory=list)


def span_of(node: ast.expr | ast.stmt) -> Span:
    return node.lineno, node.col_offset, node.end_lineno or 0, node.end_col_offset or 0


def announce(directory: Path, triggers: Sequence[Trigger]) -> None:
    """Create the files that all processes share."""
    (directory / TRIGGERS_FILE).write_bytes(msgspec.json.encode(list(dict.fromkeys(triggers))))
    (directory / MARKS_FILE).write_bytes(bytes(2 * len(triggers) + 1))  # an empty file cannot be mapped


class Triggers:
    """The triggers of one process. Each has two marks: one for being reached, and one for being met."""

    def __init__(self, directory: Path) -> None:
        self.all = msgspec.json.decode((directory / TRIGGERS_FILE).read_bytes(), type=list[Trigger])
        with (directory / MARKS_FILE).open("r+b") as file:
            self._marks: mmap.mmap | bytearray = mmap.mmap(file.fileno(), 0)
        self._directory = directory
        self._met: set[int] = set()
        """by the current run"""
        self._kept: Counter[tuple[int, bool]] = Counter()
        self._lefts: dict[int, list[Any]] = {}

    def value(self, number: int, value: Any = None) -> Any:
        """Take note of an expression's value, or of a statement, and return the value."""
        if number not in self._met:
            when = self.all[number].when
            try:
                is_met = when not in ("true", "false") or bool(value) == (when == "true")
            except Exception:  # noqa: BLE001  the protocol itself may never ask for its truth
                is_met = True
            self._mark(number, is_met=is_met)
        return value

    def left(self, number: int, value: Any) -> Any:
        """Take note of the left side of a comparison, and return it."""
        self._lefts.setdefault(number, []).append(value)
        return value

    def right(self, number: int, value: Any) -> Any:
        """Take note of its right side, and return that. The protocol compares them, so an error is its own."""
        left = self._lefts[number].pop()
        if number not in self._met:
            try:
                is_met = bool(RELATIONS[self.all[number].when](left, value))
            except Exception:  # noqa: BLE001  as for an array
                is_met = True
            self._mark(number, is_met=is_met)
        return value

    def _mark(self, number: int, *, is_met: bool) -> None:
        self._marks[2 * number] = 1
        if is_met:
            self._marks[2 * number + 1] = 1
            self._met.add(number)

    def run_ended(self, run: Witness) -> None:
        """Keep a run of the working tree alone, if it has met a trigger that has few such runs."""
        is_short = bool(run.spec.short_ns)
        wanted = [number for number in sorted(self._met) if self._kept[number, is_short] < RUNS_MAX]
        self._met.clear()
        if wanted and not (run.spec.version or run.spec.upgrade_from or run.spec.checks_from):
            self._kept.update((number, is_short) for number in wanted)
            with (self._directory / f"{os.getpid()}{RUNS_SUFFIX}").open("ab") as file:
                file.write(msgspec.json.encode((run, wanted)) + b"\n")

    def sightings(self) -> dict[Trigger, Sightings]:
        found = [Sightings(self._marks[2 * n] > 0, self._marks[2 * n + 1] > 0) for n in range(len(self.all))]
        files = self._directory.glob(f"*{RUNS_SUFFIX}")
        for line in sorted(line for file in files for line in file.read_bytes().splitlines()):
            with suppress(msgspec.DecodeError):  # its worker was ended while it wrote
                run, numbers = msgspec.json.decode(line, type=tuple[Witness, list[int]])
                for number in numbers:
                    found[number].witnesses.append(run)
        return dict(zip(self.all, found, strict=True))

    def close(self) -> None:
        """Release the shared file. Closures with rewritten code may live on."""
        self._marks = bytearray(self._marks)

    def rewrite(self, path: str, tree: ast.Module) -> None:
        """Add calls of this object to the syntax of a file."""
        by_span: dict[Span, dict[When, int]] = {}
        for number, trigger in enumerate(self.all):
            if trigger.file == path:
                by_span.setdefault(trigger.span, {})[trigger.when] = number
        if by_span:
            ast.fix_missing_locations(_Rewriter(by_span).visit(tree))


class _Rewriter(ast.NodeTransformer):
    def __init__(self, by_span: dict[Span, dict[When, int]]) -> None:
        self._by_span = by_span

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        if not isinstance(node, ast.stmt | ast.expr):
            return node
        numbers = dict(self._by_span.get(span_of(node), {}))
        executed = numbers.pop("executed", None)
        if isinstance(node, ast.stmt):
            if executed is None:
                return node
            return [ast.copy_location(ast.Expr(_call(node, "value", executed)), node), node]
        for number in [numbers.pop(when) for when in RELATIONS if when in numbers]:
            if isinstance(node, ast.Compare):
                node.left = _call(node, "left", number, node.left)
                node.comparators = [_call(node, "right", number, *node.comparators)]
            elif isinstance(node, ast.Call):
                left, right = node.args
                node.args = [_call(node, "left", number, left), _call(node, "right", number, right)]
        for number in numbers.values():
            node = _call(node, "value", number, node)
        return node


def _call(at: ast.AST, method: str, number: int, *arguments: ast.expr) -> ast.expr:
    function = ast.Attribute(ast.Name(NAME, ast.Load()), method, ast.Load())
    return ast.copy_location(ast.Call(function, [ast.Constant(number), *arguments], []), at)
