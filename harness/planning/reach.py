"""Finds the top-level definitions on which values of a loaded protocol depend, such as its core or an invariant.

It follows values (closures, containers and instances) to their definitions, and then the names in their source. It
does not enter installed libraries, or the modules that all versions share.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from pathlib import Path
from types import FunctionType, LazyImportType, MethodType, ModuleType
from typing import Any, TypeAliasType, get_args, get_origin

import msgspec

from harness.planning.version_loader import PREFIX, PROTOCOL_PACKAGES
from harness.planning.versions import SHARED, is_installed
from nodes.description import System
from splitbrain_loader.names import ROOT, package_of

Namespace = dict[str, Any]
"""the globals of a module"""
Function = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda
Named = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
Import = ast.Import | ast.ImportFrom


class Source:
    """The syntax of a module, without its docstrings."""

    def __init__(self, text: bytes) -> None:
        self.tree = ast.parse(text)
        self.functions: dict[int, list[Function]] = {}
        """by their first line, which may be a decorator's"""
        for node in ast.walk(self.tree):
            if isinstance(node, Named) and ast.get_docstring(node) is not None and node.body[1:]:
                del node.body[0]
            if isinstance(node, Function):
                first = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
                self.functions.setdefault(first, []).append(node)
        self.statements: dict[str, list[ast.stmt]] = {}
        """name -> the top-level statements that define or modify it"""
        for statement in self.tree.body:
            for name in dict.fromkeys(defined_names(statement)):
                self.statements.setdefault(name, []).append(statement)
        self.imports = _imports([one for one in self.tree.body if not isinstance(one, Named)])


_parsed = lru_cache(maxsize=512)(Source)


@dataclass(frozen=True)
class Definition:
    """A top-level name of a module."""

    module: str
    name: str
    namespace: Namespace = field(compare=False)
    source: Source = field(compare=False)

    @property
    def file(self) -> Path:
        return Path(self.namespace["__file__"])

    @property
    def value(self) -> Any:
        return self.namespace[self.name]

    @property
    def statements(self) -> list[ast.stmt]:
        return self.source.statements[self.name]

    @property
    def syntax(self) -> str:
        return "".join(map(ast.dump, self.statements))


class Reach:
    """What ``value`` depends on. The search does not enter the definitions in ``boundary``."""

    def __init__(self, value: object, boundary: Container[Definition] = ()) -> None:
        self.definitions: dict[Definition, None] = {}
        self.borrowed: dict[Definition, None] = {}
        """the definitions of the ``boundary`` that it uses"""
        self.sources: dict[str, tuple[Namespace, Source]] = {}
        """the modules that it passes through, by name"""
        self.attributes_read: set[str] = set()
        self.attributes_defined: set[str] = set()
        self._boundary = boundary
        self._pending = [partial(self._follow_value, value)]
        self._values: list[object] = []
        self._names: set[tuple[str, ...]] = set()
        while self._pending:
            self._pending.pop()()

    def _source(self, namespace: Namespace) -> Source | None:
        name = namespace.get("__name__", "")
        if name not in self.sources and (source := source_in(namespace)):
            self.sources[name] = namespace, source
        return self.sources[name][1] if name in self.sources else None

    def _follow_value(self, value: Any) -> None:
        is_plain = isinstance(value, str | bytes | int | float | System | None)
        if is_plain or any(value is seen for seen in self._values):
            return
        self._values.append(value)
        if isinstance(value, type):
            self._follow_name(namespace_of(value), value.__qualname__.split(".")[:1])
        elif isinstance(value, sentinel):
            home = getattr(sys.modules.get(value.__module__), "__dict__", {})
            self._follow_name(home, [value.__name__])
        elif isinstance(value, FunctionType) and (source := self._source(value.__globals__)):
            if value.__qualname__ in source.statements:
                self._follow_name(value.__globals__, [value.__qualname__])
            self._follow_syntax(value.__globals__, source.functions.get(value.__code__.co_firstlineno, []))
        self._pending += [partial(self._follow_value, part) for part in parts(value)]

    def _follow_name(self, namespace: Namespace, path: Sequence[str]) -> None:
        """Follow a dotted name in a module."""
        key = (namespace.get("__name__", ""), *path)
        if not path or path[0] not in namespace or key in self._names:
            return
        self._names.add(key)
        name, value, source = path[0], namespace[path[0]], self._source(namespace)
        if isinstance(value, ModuleType):
            self._follow_name(vars(value), path[1:])
        elif source is None or isinstance(value, System):  # which names both the core and its checks
            return
        elif name in source.statements:
            self._add(Definition(key[0], name, namespace, source))
        else:
            for statement in source.imports.get(name) or source.imports.get("*", []):
                self._follow_import(namespace, statement, path)

    def _add(self, definition: Definition) -> None:
        if definition in self._boundary:
            self.borrowed[definition] = None
        elif definition not in self.definitions:
            self.definitions[definition] = None
            self._follow_syntax(definition.namespace, definition.statements)
            self._pending.append(partial(self._follow_value, definition.value))
            for statement in definition.source.imports.get(definition.name, ()):
                self._follow_import(definition.namespace, statement, [definition.name])

    def _follow_syntax(self, namespace: Namespace, nodes: Sequence[ast.AST]) -> None:
        imports = _imports(nodes)
        for path in dict.fromkeys(path for node in nodes for path in _global_names(node, frozenset())):
            self._pending.append(partial(self._follow_name, namespace, path))
            for statement in imports.get(path[0], ()):
                self._pending.append(partial(self._follow_import, namespace, statement, path))
        for node in (inner for outer in nodes for inner in ast.walk(outer)):
            if isinstance(node, ast.Attribute):
                is_read = isinstance(node.ctx, ast.Load)
                (self.attributes_read if is_read else self.attributes_defined).add(node.attr)
            elif isinstance(node, ast.ClassDef):
                self.attributes_defined.update(name for one in node.body for name in defined_names(one))

    def _follow_import(self, namespace: Namespace, statement: Import, path: Sequence[str]) -> None:
        """Follow a dotted name whose first part comes from an import ``statement``."""
        for alias in statement.names:
            if _bound(alias) in (path[0], "*"):
                self._follow_alias(namespace, statement, alias, path)

    def _follow_alias(
        self, namespace: Namespace, statement: Import, alias: ast.alias, path: Sequence[str]
    ) -> None:
        load = namespace["__builtins__"]["__import__"]
        with suppress(ImportError):  # an optional library
            if isinstance(statement, ast.Import):
                module = load(alias.name, namespace, None, ["__name__"] if alias.asname else [], 0)
                self._follow_name(vars(module), path[1:])
            else:
                module = load(statement.module or "", namespace, None, [alias.name], statement.level)
                self._follow_name(vars(module), [alias.name if alias.asname else path[0], *path[1:]])


def imported(value: object) -> object:
    """Return the value of a module's global, which may be a lazy import that nothing has used yet."""
    if isinstance(value, LazyImportType):
        with suppress(Exception):  # the protocol may never use it
            return value.resolve()
    return value


def parts(value: Any) -> list[Any]:
    """Return the values that a function, a container or an instance holds."""
    if isinstance(value, FunctionType):
        held = [*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values()]
        for cell in value.__closure__ or ():
            with suppress(ValueError):  # the cell is empty
                held.append(cell.cell_contents)
        return held
    if isinstance(value, partial):
        return [value.func, value.args, value.keywords]
    if isinstance(value, MethodType):
        return [value.__func__, value.__self__]
    if isinstance(value, tuple | list | set | frozenset | Mapping):
        return [part for item in value.items() for part in item] if isinstance(value, Mapping) else [*value]
    if isinstance(value, msgspec.Struct):
        return [type(value), *msgspec.structs.astuple(value)]
    return _parts_of_instance(value)


def _parts_of_instance(value: Any) -> list[Any]:
    attributes = {} if isinstance(value, type | ModuleType) else getattr(value, "__dict__", {})
    if is_versioned(namespace_of(type(value))):
        return [type(value), attributes]
    return [attributes["__wrapped__"]] if "__wrapped__" in attributes else _parts_of_hint(value)


def _parts_of_hint(value: Any) -> list[Any]:
    if isinstance(value, TypeAliasType):
        with suppress(Exception):  # it may use names that only a type checker imports
            return [value.__value__]
    origin = get_origin(value)
    return [] if origin is None else [origin, *get_args(value)]


def namespace_of(owner: type) -> Namespace:
    """Return the globals of the module that defines a class, even if it was loaded by its path."""
    methods = (one for one in vars(owner).values() if isinstance(one, FunctionType))
    homes = (one.__globals__ for one in methods if one.__globals__.get(owner.__name__) is owner)
    return next(homes, None) or getattr(sys.modules.get(owner.__module__), "__dict__", {})


def is_versioned(namespace: Namespace) -> bool:
    """Return whether each version of a protocol can have its own copy of a module."""
    return _is_versioned(namespace.get("__name__", ""), str(namespace.get("__file__")))


@cache
def _is_versioned(name: str, file: str) -> bool:
    if not file.endswith(".py") or name in SHARED or name.partition(".")[0] in sys.stdlib_module_names:
        return False
    home, package = package_of(Path(file))
    if home == ROOT and package and not name.startswith(PREFIX) and package[0] not in PROTOCOL_PACKAGES:
        return False
    return not is_installed(Path(file).resolve())


def source_in(namespace: Namespace) -> Source | None:
    """Return the syntax of a versioned module; None for any other."""
    with suppress(OSError, SyntaxError):
        return _parsed(Path(namespace["__file__"]).read_bytes()) if is_versioned(namespace) else None
    return None


def defined_names(node: ast.AST) -> Iterator[str]:
    """Yield the names that a statement defines, or modifies as ``A[b] = c`` and ``A.append(b)`` do."""
    match node:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            yield node.name
        case (
            ast.Name(id=name, ctx=ast.Store())
            | ast.Subscript(value=ast.Name(id=name), ctx=ast.Store())
            | ast.Attribute(value=ast.Name(id=name), ctx=ast.Store())
            | ast.Expr(value=ast.Call(func=ast.Attribute(value=ast.Name(id=name))))
        ):
            yield name
        case ast.comprehension() | ast.Lambda():
            pass
        case _:
            for child in ast.iter_child_nodes(node):
                yield from defined_names(child)


def _global_names(node: ast.AST, local: frozenset[str]) -> Iterator[tuple[str, ...]]:
    """Yield the dotted names in a node that do not begin with a local variable."""
    if isinstance(node, Function):
        inner = list(ast.walk(node))
        local |= {one.arg for one in inner if isinstance(one, ast.arg)}
        local |= {one.id for one in inner if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)}
        local -= {name for one in inner if isinstance(one, ast.Global) for name in one.names}
    attributes: list[str] = []
    while isinstance(node, ast.Attribute):
        attributes.insert(0, node.attr)
        node = node.value
    if isinstance(node, ast.Name) and node.id not in local:
        yield node.id, *attributes
    for child in ast.iter_child_nodes(node):
        yield from _global_names(child, local)


def _imports(nodes: Sequence[ast.AST]) -> dict[str, list[Import]]:
    """Return the imports anywhere in these nodes, by the names that they bind."""
    found: dict[str, list[Import]] = {}
    for node in (inner for outer in nodes for inner in ast.walk(outer)):
        if isinstance(node, Import):
            for alias in node.names:
                found.setdefault(_bound(alias), []).append(node)
    return found


def _bound(alias: ast.alias) -> str:
    return alias.asname or alias.name.partition(".")[0]
