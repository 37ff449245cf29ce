"""Splits a change into *hunks* of adjacent changed statements, and writes the source with any of them reverted.

A *helper* is a function, constant or import that only one version has and uses. It is no hunk: every mixture of the
versions has the helpers of both, so that each of their callers can be reverted alone.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field
from difflib import SequenceMatcher
from typing import Any

from harness.gating.answers import SourceRange
from harness.gating.versions.edits import BLOCKS, TOP_LEVEL, Function, is_docstring, without_blocks
from harness.planning.renames import adopt_names, functions, names_in, walk

FIELDS = "<fields>"
"""in place of a field's name: all fields of a class that has lost or reordered some"""
_SWITCH = "__import__('sys').modules['harness.gating.simulated.cause.mixtures'].SWITCH.is_on()"


@dataclass(eq=False)
class Hunk:
    """Statements in two versions. Of a compound statement whose header has changed, it has only the header."""

    function: str
    """as in ``Edit``"""
    name: str
    """the qualified name of the function, constant or field"""
    old: list[Any]
    new: list[Any]
    place: SourceRange
    is_in_body: bool
    """whether it is in a function's body, and so can be reverted in the middle of a run"""

    @property
    def owner(self) -> tuple[str, str]:
        return self.place.file, self.name


@dataclass
class _Compound:
    """A compound statement with changes inside. A block's pieces are statements, hunks and further compounds."""

    node: Any
    header: Hunk | None = None
    blocks: dict[str, list[Any]] = field(default_factory=dict)


class SplitChange:
    """The hunks of ``sources``: file -> its old and new content, or None where it does not exist.

    Raises SyntaxError and ValueError.
    """

    def __init__(self, sources: Mapping[str, tuple[bytes | None, bytes | None]]) -> None:
        old = [ast.parse(before or b"", file) for file, (before, _) in sources.items()]
        new = [ast.parse(after or b"", file) for file, (_, after) in sources.items()]
        adopt_names(old, new)
        for node in walk((*old, *new)):
            if isinstance(node, ast.Interpolation):
                # ``ast.unparse`` prefers this text, which has the old names.
                node.str = None  # type: ignore[assignment]
        self.old_names, self.new_names = names_in(old), names_in(new)
        self.hunks: list[Hunk] = []
        self.helpers: set[str] = set()
        """the unqualified names of the helpers"""
        self.added: list[Hunk] = []
        self.deleted: list[Hunk] = []
        """``added`` and ``deleted``: the functions that only one version has, whether they are helpers or not"""
        self._used = _uses(old), _uses(new)
        self._modules: dict[str, list[Any]] = {}
        for self._file, before, after in zip(sources, old, new, strict=True):
            self._modules[self._file] = self._scope(before.body, after.body, "", 1)
            self.added += self._only_in(after, before)
            self.deleted += self._only_in(before, after)

    def sources(self, reverted: Collection[Hunk], switched: Collection[Hunk] = ()) -> dict[str, str]:
        """Return file -> source. The hunks ``switched`` count as reverted while ``mixtures.SWITCH`` is on."""
        return {
            file: ast.unparse(ast.Module(_rendered(pieces, reverted, switched), []))
            for file, pieces in self._modules.items()
        }

    def _only_in(self, module: ast.Module, other: ast.Module) -> Iterator[Hunk]:
        known = dict(functions(other))
        for name, node in functions(module):
            if name not in known:
                yield Hunk(name, name, [], [node], self._place([node], 1), is_in_body=False)

    def _place(self, nodes: Sequence[Any], line: int) -> SourceRange:
        """Return the lines of ``nodes``, or else ``line``. A bare header ends with its last expression."""
        parts: list[tuple[Any, Any]] = [
            (node, part) for node in nodes for part in ast.walk(node) if hasattr(part, "lineno")
        ]
        ends = [part.lineno if part is node and _is_bare(node) else part.end_lineno for node, part in parts]
        return SourceRange(
            self._file, min((part.lineno for _, part in parts), default=line), max(ends, default=line)
        )

    def _hunk(
        self, name: str, old: list[Any], new: list[Any], line: int, *, is_in_body: bool = False
    ) -> Hunk:
        is_function = is_in_body or any(isinstance(node, Function) for node in (*old, *new))
        hunk = Hunk(name if is_function else TOP_LEVEL, name, old, new, self._place(new, line), is_in_body)
        self.hunks.append(hunk)
        return hunk

    def _scope(self, old: list[Any], new: list[Any], prefix: str, line: int) -> list[Any]:
        """Return the pieces of a module or class. Its statements are matched by the names that they define."""
        pieces: list[Any] = []
        fields = [[node for node in nodes if isinstance(node, ast.AnnAssign)] for nodes in (old, new)]
        earlier, later = ([ast.unparse(node.target) for node in nodes] for nodes in fields)
        if (
            prefix and later[: len(earlier)] != earlier
        ):  # the positions of fields matter, so they are one hunk
            pieces.append(self._hunk(prefix + FIELDS, fields[0], fields[1], line))
            old, new = (
                [node for node in nodes if not isinstance(node, ast.AnnAssign)] for nodes in (old, new)
            )
        was, now = _by_name(old), _by_name(new)
        order, position = list(now), 0
        for key in was:
            if key not in now:
                order.insert(position, key)
            position = order.index(key) + 1
        for key in order:
            before, after, name = was.get(key), now.get(key), prefix + key[0]
            line = getattr(after, "lineno", line)
            if before is None or after is None:
                if self._is_helper(key[0], before or after, prefix, is_new=before is None):
                    self.helpers.add(key[0])
                    pieces.append(before or after)
                else:
                    pieces.append(self._hunk(name, [before] * bool(before), [after] * bool(after), line))
            elif ast.dump(before) == ast.dump(after):
                pieces.append(after)
            elif type(before) is type(after) and isinstance(after, Function | ast.ClassDef):
                pieces.append(self._compound(before, after, name, is_in_body=False))
            else:
                pieces.append(self._hunk(name, [before], [after], line))
        # A restored import must not come before one from ``__future__``.
        return sorted(pieces, key=lambda piece: getattr(piece, "module", "") != "__future__")

    def _is_helper(self, name: str, node: Any, prefix: str, *, is_new: bool) -> bool:
        """Return whether the other version cannot notice a definition. It would notice an overriding method."""
        if not prefix:
            return bool(name)
        is_required_field = isinstance(node, ast.AnnAssign) and node.value is None
        return name in self._used[is_new] and name not in self._used[not is_new] and not is_required_field

    def _compound(self, old: Any, new: Any, name: str, *, is_in_body: bool) -> _Compound:
        compound, before, after = _Compound(new), without_blocks(old), without_blocks(new)
        line = self._place([after], 1).first
        if ast.dump(before) != ast.dump(after):
            compound.header = self._hunk(name, [before], [after], line, is_in_body=is_in_body)
        if isinstance(new, ast.ClassDef) and not is_in_body:
            compound.blocks["body"] = self._scope(old.body, new.body, f"{name}.", line)
            return compound
        for block in BLOCKS:
            if hasattr(new, block):
                compound.blocks[block] = self._block(getattr(old, block), getattr(new, block), name, line)
        return compound

    def _block(self, old: list[Any], new: list[Any], name: str, line: int) -> list[Any]:
        """Return the pieces of a block in a function."""
        old, new = ([node for node in nodes if not is_docstring(node)] for nodes in (old, new))
        pieces: list[Any] = []
        done = 0
        for was, now in _aligned(old, new):
            if was and now and ast.dump(was[0]) == ast.dump(now[0]) and len(was) == len(now) == 1:
                pieces += now
            elif len(was) == len(now) == 1 and type(was[0]) is type(now[0]) and _is_compound(now[0]):
                pieces.append(self._compound(was[0], now[0], name, is_in_body=True))
            else:
                beside = self._place(new[done : done + 1] or new[-1:], line).first
                pieces.append(self._hunk(name, was, now, beside, is_in_body=True))
            done += len(now)
        return pieces


def _uses(modules: list[ast.Module]) -> set[str]:
    """Return the attributes and keyword arguments that modules refer to."""
    nodes = [node for module in modules for node in ast.walk(module)]
    attributes = {node.attr for node in nodes if isinstance(node, ast.Attribute)}
    return attributes | {node.arg for node in nodes if isinstance(node, ast.keyword) and node.arg}


def _by_name(statements: list[Any]) -> dict[tuple[str, str, int], Any]:
    """Key statements by the name that they define, or else their syntax, and by how many such came before."""
    found: dict[tuple[str, str, int], Any] = {}
    seen: Counter[tuple[str, str]] = Counter()
    for statement in statements:
        for name, node in _definitions(statement):
            key = name, "" if name else ast.dump(node)
            found[*key, seen[key]] = node
            seen[key] += 1
    return found


def _definitions(node: Any) -> Iterator[tuple[str, Any]]:
    match node:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
            yield name, node
        case ast.TypeAlias(ast.Name(name)):
            yield name, node
        case ast.Import(aliases) | ast.ImportFrom(_, aliases):
            for alias in aliases:
                single = copy(node)
                single.names = [alias]
                yield alias.asname or alias.name, single
        case ast.Assign([target, *_]) | ast.AnnAssign(target) if isinstance(target, ast.Name | ast.Tuple):
            yield ast.unparse(target).strip("()"), node
        case _ if not is_docstring(node):
            yield "", node


def _aligned(old: list[Any], new: list[Any], level: int = 0) -> Iterator[tuple[list[Any], list[Any]]]:
    """Pair statements that are equal, then those with equal headers, then those of one kind, and then the rest."""
    if level == len(_LIKENESS):
        yield old, new
        return
    keys = [[_LIKENESS[level](node) for node in nodes] for nodes in (old, new)]
    for action, i, i_end, j, j_end in SequenceMatcher(None, keys[0], keys[1], autojunk=False).get_opcodes():
        if action == "equal":
            yield from (([was], [now]) for was, now in zip(old[i:i_end], new[j:j_end], strict=True))
        else:
            yield from _aligned(old[i:i_end], new[j:j_end], level + 1)


def _is_compound(node: Any) -> bool:
    return any(hasattr(node, block) for block in BLOCKS)


def _is_bare(node: Any) -> bool:
    return _is_compound(node) and not any(getattr(node, block, None) for block in BLOCKS)


_LIKENESS = (ast.dump, lambda node: ast.dump(without_blocks(node)), lambda node: type(node).__name__)


def _rendered(pieces: list[Any], reverted: Collection[Hunk], switched: Collection[Hunk]) -> list[Any]:
    statements: list[Any] = []
    for piece in pieces:
        if isinstance(piece, Hunk):
            statements += piece.old if piece in reverted else piece.new
        elif isinstance(piece, _Compound):
            statements.append(_assembled(piece, reverted, switched))
        else:
            statements.append(piece)
    return statements


def _assembled(compound: _Compound, reverted: Collection[Hunk], switched: Collection[Hunk]) -> Any:
    header = compound.header
    node = copy(header.old[0] if header is not None and header in reverted else compound.node)
    is_function = isinstance(node, Function)
    for block, pieces in compound.blocks.items():
        setattr(node, block, _rendered(pieces, reverted, () if is_function else switched))
    if "body" in compound.blocks:
        node.body = node.body or [ast.Pass()]
    if is_function and any(hunk in switched for hunk in _hunks_in(compound)):
        earlier = _rendered(compound.blocks["body"], {*reverted, *switched}, ()) or [ast.Pass()]
        node.body = [ast.If(ast.parse(_SWITCH, mode="eval").body, earlier, node.body)]
    return node


def _hunks_in(piece: Any) -> Iterator[Hunk]:
    if isinstance(piece, Hunk):
        yield piece
    elif isinstance(piece, _Compound):
        for inner in (piece.header, *(inner for block in piece.blocks.values() for inner in block)):
            yield from _hunks_in(inner)
