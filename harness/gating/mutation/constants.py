"""Mutates the numbers that a change has raised or lowered, by moving them further in the same direction."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from harness.gating.edits import by_function
from harness.gating.mutation.operators import Mutant
from harness.planning.reach import defined_names
from harness.planning.renames import walk
from harness.sim.triggers import Trigger, span_of

FACTOR = 4
NUMBER = re.compile(r"Constant\(value=(\d[\d.e+-]*)\)")


def exaggerations(file: Path, before: bytes) -> Iterator[Mutant]:
    """Yield the mutants of the statements that differ from those ``before`` only in their numbers."""
    after = file.read_bytes()
    old, tree = by_function(before, str(file)), ast.parse(after)
    numbers = [one for one in walk([tree]) if isinstance(one, ast.Constant) and NUMBER.match(ast.dump(one))]
    for function, statements in by_function(after, str(file)).items():
        was, now = ([one.syntax for one in some] for some in (old.get(function, []), statements))
        gone = {NUMBER.sub("", syntax): NUMBER.findall(syntax) for syntax in was if syntax not in now}
        for first, last, syntax in statements:
            if syntax not in was and (values := gone.get(NUMBER.sub("", syntax))):
                nodes = (one for one in numbers if first <= one.lineno <= last)
                for value, node in zip(values, nodes, strict=False):
                    yield from _further(
                        file, function or _name_at(tree, first), ast.literal_eval(value), node
                    )


def _name_at(tree: ast.Module, line: int) -> str:
    statement = next(one for one in tree.body if line <= (one.end_lineno or 0))
    return next(defined_names(statement), "")


def _further(file: Path, name: str, old: float, node: ast.Constant) -> Iterator[Mutant]:
    new = ast.literal_eval(node)
    further = new * FACTOR if new > old else type(new)(new / FACTOR) or 1
    if (further - new) * (new - old) > 0:
        trigger = Trigger(str(file), span_of(node), "executed")
        description = f"replace {new}, which was {old}, by {further}"
        yield Mutant(trigger, name, "constant", str(new), str(further), description)
