"""Makes one version's invariants and declarations refer to the classes and constants of another version.

Each version has its own classes. As it was loaded, the base's invariant would find no ``type(message) is Vote`` in a
run of the new code, and so check nothing. Its definitions are therefore executed again, in copies of their modules
in which the names of the protocol itself have the new version's values.
"""

import __future__

import ast
from collections.abc import Mapping
from copy import copy, deepcopy
from functools import partial
from types import CellType, FunctionType, MethodType, ModuleType
from typing import Any

from msgspec.structs import replace

from harness.planning.reach import (
    Definition,
    Import,
    Named,
    Namespace,
    Reach,
    Source,
    defined_names,
    namespace_of,
)
from harness.planning.version_loader import PREFIX
from nodes.declarations import Declaration

READ = "__splitbrain_read__"


class _Renaming(ast.NodeTransformer):
    """Makes code call ``read`` for the renamed attributes, because other classes may have kept the old names."""

    def __init__(self, renamed: Mapping[str, str]) -> None:
        self._renamed = renamed

    def read(self, owner: object, name: str) -> Any:
        return getattr(owner, name if hasattr(owner, name) else self._renamed[name])

    def visit_Attribute(self, node: ast.Attribute) -> ast.expr:
        self.generic_visit(node)
        if node.attr not in self._renamed or not isinstance(node.ctx, ast.Load):
            return node
        return ast.Call(ast.Name(READ, ast.Load()), [node.value, ast.Constant(node.attr)], [])


class _ModuleCopy(ModuleType):
    """Leaves missing names to its ``__getattr__``. After ``lazy import a.b``, Python would give the old ``b``."""

    def __getattribute__(self, name: str) -> Any:
        namespace = super().__getattribute__("__dict__")
        if name in namespace or name.startswith("__"):
            return super().__getattribute__(name)
        return namespace["__getattr__"](name)


class Rebinding:
    """Copies of the definitions in ``reach``, which use ``values`` in place of the definitions that they borrow.

    They find an attribute under its ``renamed`` name too. Raises whatever executing a definition raises.
    """

    def __init__(self, reach: Reach, values: Mapping[Definition, Any], renamed: Mapping[str, str]) -> None:
        self._reach, self._values, self._renaming = reach, values, _Renaming(renamed)
        self._modules: dict[str, ModuleType] = {}
        for namespace, _ in reach.sources.values():
            self._globals(namespace)

    def rebound(self, value: Any) -> Any:
        """Return the copy of a value that the reach includes. Raises TypeError if none can be made."""
        if type(value) in (tuple, list, set, frozenset):
            return type(value)(map(self.rebound, value))
        if type(value) in (dict, frozendict):
            return type(value)({self.rebound(key): self.rebound(item) for key, item in value.items()})
        if isinstance(value, FunctionType):
            return self._function(value)
        if isinstance(value, partial):
            return partial(
                self.rebound(value.func), *self.rebound(value.args), **self.rebound(value.keywords)
            )
        if isinstance(value, MethodType):
            return MethodType(self.rebound(value.__func__), self.rebound(value.__self__))
        return self._class_or_instance(value)

    def _class_or_instance(self, value: Any) -> Any:
        if isinstance(value, Declaration):
            return replace(value, read=self.rebound(value.read), limit=self.rebound(value.limit))
        owner = value if isinstance(value, type) else type(value)
        if not (isinstance(value, sentinel) or _is_old(namespace_of(owner))):
            return value
        for definition in (*self._reach.definitions, *self._reach.borrowed):
            if definition.value is value:
                return self._globals(definition.namespace)[definition.name]
        if isinstance(value, sentinel):
            return value
        if owner is value:
            raise TypeError(f"{owner.__qualname__} is not defined at the top level of a module")
        instance = copy(value)
        object.__setattr__(instance, "__class__", self.rebound(owner))
        vars(instance).update(self.rebound(vars(value)))
        return instance

    def _function(self, old: FunctionType) -> FunctionType:
        if not (old.__closure__ or _is_old(old.__globals__)):
            return old
        for definition in self._reach.definitions:
            if definition.value is old:
                defined: FunctionType = self._globals(definition.namespace)[definition.name]
                return defined
        cells = tuple(CellType(self.rebound(cell.cell_contents)) for cell in old.__closure__ or ())
        defaults = self.rebound(old.__defaults__)
        new = FunctionType(old.__code__, self._globals(old.__globals__), old.__name__, defaults, cells)
        new.__kwdefaults__ = self.rebound(old.__kwdefaults__)
        vars(new).update(vars(old))
        return new

    def _globals(self, namespace: Namespace) -> Namespace:
        return vars(self._copy(namespace)) if _is_old(namespace) else namespace

    def _module(self, module: ModuleType) -> ModuleType:
        return self._copy(vars(module)) if _is_old(vars(module)) else module

    def _copy(self, old: Namespace) -> ModuleType:
        """Return the copy of a module. The modules that it imports or contains are copied on first use."""
        name = old["__name__"]
        if name in self._modules:
            return self._modules[name]

        def submodule(attribute: str) -> ModuleType:
            if attribute not in old:
                raise AttributeError(attribute)
            return self._module(old[attribute])

        def load(*arguments: Any) -> ModuleType:
            return self._module(old["__builtins__"]["__import__"](*arguments))

        module = self._modules[name] = _ModuleCopy(name)
        new = vars(module)
        new |= {
            key: one for key, one in old.items() if not (isinstance(one, ModuleType) and _is_old(vars(one)))
        }
        new |= {"__getattr__": submodule, "__builtins__": {**old.get("__builtins__", {}), "__import__": load}}
        if name in self._reach.sources:
            self._define(new, self._reach.sources[name][1])
        return module

    def _define(self, namespace: Namespace, source: Source) -> None:
        """Execute a module's imports and its definitions in the reach."""
        module = namespace["__name__"]
        own = {one.name for one in self._reach.definitions if one.module == module}
        borrowed = {one.name: value for one, value in self._values.items() if one.module == module}
        flags = __future__.annotations.compiler_flag if "annotations" in source.imports else 0
        namespace |= borrowed | {READ: self._renaming.read}
        for statement in source.tree.body:
            imports = not isinstance(statement, Named) and any(
                isinstance(n, Import) for n in ast.walk(statement)
            )
            if imports or own.intersection(defined_names(statement)):
                tree = ast.fix_missing_locations(self._renaming.visit(ast.Module([deepcopy(statement)], [])))
                code = compile(tree, namespace["__file__"], "exec", flags, dont_inherit=True)
                exec(code, namespace)  # noqa: S102  the module has run before
                namespace |= borrowed


def _is_old(namespace: Namespace) -> bool:
    return str(namespace.get("__name__")).startswith(PREFIX)
