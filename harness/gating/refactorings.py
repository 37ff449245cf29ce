"""Finds the edits that only restate the base's logic, so that mutants and warnings go to the others."""

from __future__ import annotations

import ast
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from msgspec.structs import replace

from harness.gating.change import Change
from harness.gating.edits import Edit, Function, Statement, by_function, is_docstring
from harness.gating.symbolic import Surroundings, has_same_logic
from harness.planning.reach import defined_names
from harness.planning.renames import adopt_names, functions, name_of, names_in, walk

COMMANDS = frozenset(
    {"pop", "popleft", "popitem", "setdefault", "next", "heappop", "heappushpop", "heapreplace", "below"}
)
"""library functions that have both a result and an effect"""
USED_NAME = re.compile(r"(?:attr=|func=Name\(id=)'(\w+)'")
"""finds the attributes and the called functions in a statement's syntax"""
CONSTANT = re.compile(r"Constant\(value=(?!None)[^)]*")
COMPARISONS = ("Eq|NotEq", "Lt|GtE", "Gt|LtE", "Is|IsNot", "In|NotIn")
Bodies = Mapping[Function, Sequence[ast.AST]]
"""function -> all its nodes"""
Key = tuple[str, str]
"""a file, and the qualified name of a function in it"""


class _Version:
    """The changed ``modules`` in one version, by file."""

    def __init__(self, modules: Mapping[str, ast.Module]) -> None:
        self.modules = modules
        self.names = _lasting_names(modules.values())
        found = [((file, name), one) for file, module in modules.items() for name, one in functions(module)]
        uses = Counter(key for key, _ in found)  # a property and its setter have one name
        self.functions = {key: function for key, function in found if uses[key] == 1}

    def helpers(self, shared: set[str]) -> dict[str, Function]:
        """Return the functions whose names are not ``shared``, and have only one meaning."""
        uses = Counter(one.name for one in self.functions.values())
        return {
            one.name: one for one in self.functions.values() if uses[one.name] == 1 and one.name not in shared
        }

    def constants(self, shared: set[str]) -> dict[str, ast.expr]:
        statements = (one for module in self.modules.values() for one in module.body)
        values = {name_of(one.targets[0]): one.value for one in statements if isinstance(one, ast.Assign)}
        immutable = ast.Constant | ast.BinOp | ast.Tuple
        return {
            name: one for name, one in values.items() if name not in shared and isinstance(one, immutable)
        }

    def defined(self, file: str) -> set[str]:
        module = self.modules[file]
        imports = walk(one for one in module.body if not isinstance(one, Function | ast.ClassDef))
        imported = (one.asname or one.name for one in imports if isinstance(one, ast.alias))
        return {*defined_names(module), *imported}


def _lasting_names(modules: Iterable[ast.Module]) -> set[str]:
    """Return the names of attributes, functions and globals, but not those of local variables."""
    found: set[str] = set()
    for module in modules:
        nodes = (one for one in ast.walk(module) if isinstance(one, ast.Attribute | ast.alias | Function))
        found.update(defined_names(module), map(name_of, nodes))
    return found


def without_refactorings(change: Change, changed: Sequence[Edit], files: Iterable[Path]) -> list[Edit]:
    """Return what is new in the edits to a protocol's ``files``.

    That excludes the functions whose logic is as it was, and the statements that were moved into a new function.
    """
    edited = sorted({edit.file for edit in changed if edit.function})
    if not edited:
        return list(changed)
    before = {file: ast.parse(change.before(Path(file))) for file in edited}
    after = {file: _parsed(Path(file)) for file in edited}
    others = [_parsed(file) for file in files if file.suffix == ".py" and str(file) not in edited]
    former = {(file, name): one for file, module in before.items() for name, one in functions(module)}
    adopt_names([*before.values()], [*after.values()])
    old = _Version(before)
    same = _same(old, _Version(after), others)
    # A renamed function is not deleted, unless another module has a use for its former name.
    kept, elsewhere = {old.functions[key] for key in same if key in old.functions}, names_in(others)
    same |= {key for key, one in former.items() if one in kept and key[1].rpartition(".")[2] not in elsewhere}
    sources = (
        by_function(change.before(Path(e.file)), e.file).get(e.function, []) for e in changed if e.function
    )
    known = {pair for statements in sources for pair in _with_predecessors(statements)}
    rest = (edit for edit in changed if (edit.file, edit.function) not in same)
    return [_without_moved(edit, known) if edit.is_new else edit for edit in rest]


def simplifications(change: Change, risky: Sequence[Edit]) -> list[Edit]:
    """Return the edits that drop a name, a constant or a comparison from a function, and use no new name instead.

    Another algorithm or data structure often gives the base's results. Less of the same logic seldom does.
    """
    kept = (edit for edit in risky if edit.function and not (edit.is_new or edit.is_deleted))
    return [edit for edit in kept if _is_simplified(change, Path(edit.file), edit.function)]


def _is_simplified(change: Change, file: Path, function: str) -> bool:
    old, new = (
        "".join(one.syntax for one in by_function(source, str(file))[function])
        for source in (change.before(file), file.read_bytes())
    )
    has_new_name = set(USED_NAME.findall(new)) - set(USED_NAME.findall(old))
    return not has_new_name and bool(_parts(old) - _parts(new))


def _parts(syntax: str) -> Counter[str]:
    """Count each name and constant once, and each comparison as often as it or its negation occurs."""
    parts = Counter({*USED_NAME.findall(syntax), *CONSTANT.findall(syntax)})
    for pair in COMPARISONS:
        parts[pair] = len(re.findall(rf"\b(?:{pair})\(\)", syntax))
    return parts


def _without_moved(edit: Edit, known: set[tuple[str, int, str]]) -> Edit:
    """Keep the statements of a new function that the base lacks, or that follow another one there."""
    statements = by_function(Path(edit.file).read_bytes(), edit.file)[edit.function]
    pairs = list(_with_predecessors(statements))
    is_moved = [pair in known for pair in pairs]
    is_moved[:1] = [any(pair[-1] == one[-1] for one in known) for pair in pairs[:1]]
    rest = (one for one, moved in zip(statements[1:], is_moved, strict=True) if not moved)
    return replace(edit, changed=tuple((one.first, one.last) for one in rest))


def _with_predecessors(statements: Sequence[Statement]) -> Iterator[tuple[str, int, str]]:
    """Yield the syntax of each two statements in a row, and between them the change of indentation."""
    for a, b in pairwise(statements):
        depths = [one.syntax.partition("(")[0].count(".") for one in (a, b)]
        yield a.syntax.split(".", depths[0])[-1], depths[1] - depths[0], b.syntax.split(".", depths[1])[-1]


def _parsed(file: Path) -> ast.Module:
    with suppress(OSError, SyntaxError, ValueError):  # it was deleted, or is never imported
        return ast.parse(file.read_bytes())
    return ast.Module([], [])


def _same(old: _Version, new: _Version, others: Sequence[ast.Module]) -> set[Key]:
    modules = [*old.modules.values(), *new.modules.values(), *others]
    defined = {one: list(ast.walk(one)) for module in modules for _, one in functions(module)}
    commands, fixed = _commands(defined), _fixed(defined)
    shared = (old.names & new.names) | _lasting_names(others)
    before, after = (
        {
            file: Surroundings(one.helpers(shared), one.constants(shared), one.defined(file), commands, fixed)
            for file in one.modules
        }
        for one in (old, new)
    )
    moved = {one.name: key for key, one in old.functions.items() if key not in new.functions}
    same = set()
    for key, function in new.functions.items():
        former = key if key in old.functions else moved.get(function.name)
        if former and has_same_logic(old.functions[former], before[former[0]], function, after[key[0]]):
            same.add(key)
    return _with_helpers(same, new, new.helpers(shared))


def _with_helpers(same: set[Key], new: _Version, helpers: Mapping[str, Function]) -> set[Key]:
    """Add the new functions that were compared as part of all their callers."""
    used = {key: names_in(function.body) for key, function in new.functions.items()}
    callers = {
        key: {caller for caller, names in used.items() if function.name in names}
        for key, function in new.functions.items()
        if function.name in helpers
    }
    while more := {key for key, some in callers.items() if some and some <= same} - same:
        same = same | more
    return same


def _commands(defined: Bodies) -> set[str]:
    """Return the names of the functions that may have an effect, directly or through a call."""
    found = {*COMMANDS, *(one.name for one in defined if any(map(_is_effect, defined[one])))}
    calls = [
        (one.name, {name_of(n.func) for n in defined[one] if isinstance(n, ast.Call)}) for one in defined
    ]
    while more := {name for name, called in calls if called & found} - found:
        found |= more
    return found


def _is_effect(node: ast.AST) -> bool:
    if isinstance(node, ast.Attribute | ast.Subscript):
        return not isinstance(node.ctx, ast.Load)
    return isinstance(node, ast.Expr | ast.Raise | ast.Global | ast.AugAssign) and not is_docstring(node)


def _fixed(defined: Bodies) -> set[str]:
    """Return the attributes that only constructors assign, and that are no properties."""
    nodes = (node for body in defined.values() for node in body)
    later = (node for one in defined if one.name != "__init__" for node in defined[one])
    assigned = {node.attr for node in later if isinstance(node, ast.Attribute) and _is_effect(node)}
    decorated = {one.name for one in defined if one.decorator_list}
    return {node.attr for node in nodes if isinstance(node, ast.Attribute)} - assigned - decorated
