"""Imports another version of a protocol beside the one in the working tree.

A version's modules get a private prefix in ``sys.modules``, and an ``__import__`` of their own that adds it. So they
find one another under their usual names, also in lazy imports and inside functions. All other imports are the
process's.
"""

from __future__ import annotations

import builtins
import importlib
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache, cached_property, lru_cache, partial, reduce
from hashlib import sha256
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec, resolve_name
from pathlib import Path
from traceback import extract_tb
from types import CodeType, ModuleType
from typing import Any

from checkers import registry as checkers
from checkers.record import Checker
from harness.errors import UsageError, one_line
from harness.planning.spec import RunSpec
from harness.planning.versions import (
    SHARED,
    definition_of,
    former_file,
    is_ignored,
    is_installed,
    label,
    located,
    root_of,
    source_of,
    tree_of,
)
from nodes.description import System
from nodes.system_file import only_system
from nodes.systems import OWN, SYSTEMS, completed
from splitbrain_loader import package_of
from splitbrain_loader.names import PACKAGES
from splitbrain_loader.references import split

PREFIX = "splitbrain_version_"
"""how the module names of other versions begin"""
_LAZY = "lazy:"
"""how the name in a version's lazy import begins, until the import is resolved"""
PROTOCOL_PACKAGES = ("nodes", "fleet")
"""Splitbrain's packages that contain protocols"""
_SHARED_BY_CHECKERS = tuple(
    f"checkers.{name}" for name in ("history", "record", "result", "declarations", "exemptions")
)
"""the modules whose types the harness and a checker exchange"""


@lru_cache(maxsize=256)
def _compiled(source: bytes, file: str) -> CodeType:
    """Compile a file once, however many directories link to it."""
    return compile(source, file, "exec", dont_inherit=True)


def _deferred(name: str, namespace: dict[str, Any], fromlist: Sequence[str] | None) -> object:
    """Return a lazy import for a module's ``namespace``. Python creates those only outside functions."""
    create = partial(builtins.__lazy_import__, name, namespace, namespace, fromlist, 0)
    return eval("create()", {"create": create})  # noqa: S307


class _Loader(SourceFileLoader):
    """Runs a file with its version's ``__import__``."""

    def __init__(self, name: str, path: str, version: Version) -> None:
        super().__init__(name, path)
        self._version = version

    def get_code(self, fullname: str) -> CodeType | None:
        if self._version.is_commit:
            return super().get_code(fullname)
        # Cached bytecode misses an edit that keeps a file's size and second.
        return _compiled(self.get_data(self.path), str(Path(self.path).resolve()))

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__builtins__"] = self._version.builtins
        # Tracebacks in a trace name files by their package, and must be the same in every version.
        module.__package__ = (module.__package__ or "").partition(".")[2]
        super().exec_module(module)


class Version:
    """The modules in ``tree``, which mirrors ``root``. ``source`` is the protocol's file in ``root``."""

    def __init__(self, root: Path, tree: Path, source: Path, *, is_commit: bool) -> None:
        self.root, self.tree, self.is_commit = root, tree, is_commit
        self.builtins = {**vars(builtins), "__import__": self._import, "__lazy_import__": self._lazy_import}
        file = former_file(root, tree, source)
        self._renamed = {source: file}
        base, package = package_of(file)
        self._top = package[0] if package else file.stem
        self._is_splitbrain = all((tree / name).is_file() for name in ("nodes/kernel.py", "nodes/systems.py"))
        self._is_beside = (
            package[:1] not in [(name,) for name in PROTOCOL_PACKAGES] or not self._is_splitbrain
        )
        places = [base, *[file.parent] * self._is_beside, *[tree] * self._is_splitbrain]
        self._places = list(dict.fromkeys(map(str, places)))
        self._prefix = PREFIX + sha256(repr((str(tree), self._places)).encode()).hexdigest()[:12]
        self._owned: dict[str, bool] = {}
        self._stand_ins = {"importlib": self._importlib()}
        if self._prefix not in sys.modules:
            sys.modules[self._prefix] = ModuleType(self._prefix)
        sys.modules[self._prefix].__path__ = self._places
        if self._is_splitbrain:
            sys.modules.update({f"{self._prefix}.{name}": importlib.import_module(name) for name in SHARED})
            self._stand_ins["splitbrain"] = self._api()
        sys.meta_path.insert(0, self)

    def unload(self) -> None:
        """Remove this version from the import system."""
        sys.meta_path.remove(self)
        for name in [name for name in sys.modules if name.partition(".")[0] == self._prefix]:
            del sys.modules[name]

    def mirrored(self, path: Path) -> Path:
        """Return this version's counterpart of a path in the working tree."""
        return self._renamed.get(path) or self.tree / path.relative_to(self.root)

    def find_spec(self, name: str, path: Sequence[str] | None, _target: object = None) -> ModuleSpec | None:
        """Find the modules with this version's prefix, for Python's import system."""
        if not name.startswith(f"{self._prefix}."):
            return None
        found = PathFinder.find_spec(name, path) or self._generated(name, path or ())
        if found is not None and found.origin and isinstance(found.loader, SourceFileLoader):
            found.loader = _Loader(name, found.origin, self)
        return found

    def _generated(self, name: str, path: Sequence[str]) -> ModuleSpec | None:
        """Find a module that no commit has, because git ignores it, in the working tree."""
        own = (place for place in map(Path, path) if place.is_relative_to(self.tree))
        found = PathFinder.find_spec(name, [str(self.root / place.relative_to(self.tree)) for place in own])
        if found is None:
            return None
        directories = map(Path, found.submodule_search_locations or ())
        files = (
            [Path(found.origin)] if found.origin else [f for one in directories for f in one.rglob("*.py")]
        )
        return found if all(is_ignored(self.root, file) for file in files) else None

    def checker(self, name: str) -> Checker | None:
        """Create this version of a checker; None if the version has none of its own."""
        for point in () if checkers.is_built_in(name) else checkers.entry_points(group=checkers.GROUP):
            if point.name == name and self._is_own(point.module):
                plugin: Checker = getattr(self.module(point.module), point.attr)()
                return plugin
        registry = self._checker_registry
        return registry.create(name) if registry and name in registry.BUILT_IN else None

    @cached_property
    def _checker_registry(self) -> ModuleType | None:
        """The registry of this version's built-in checkers, if any of them differs from the working tree's."""
        files = (self.tree / "checkers").rglob("*.py") if self._is_splitbrain else ()
        pairs = ((old, self.root / old.relative_to(self.tree)) for old in files)
        if all(new.is_file() and old.read_bytes() == new.read_bytes() for old, new in pairs):
            return None
        self._owned["checkers"] = True
        sys.modules.update(
            {f"{self._prefix}.{name}": importlib.import_module(name) for name in _SHARED_BY_CHECKERS}
        )
        return self.module("checkers.registry")

    def module(self, name: str) -> ModuleType:
        """Import this version of a module."""
        module = importlib.import_module(f"{self._prefix}.{name}")
        if (
            self._is_splitbrain and name in SHARED
        ):  # Python sets the attribute only for a module that it loads
            package, _, last = name.rpartition(".")
            setattr(self.module(package), last, module)
        return module

    def file(self, path: Path) -> ModuleType:
        """Import this version of a file in the working tree."""
        path = self.mirrored(path)
        base, package = package_of(path)
        if str(base) not in self._places:
            self._places.append(str(base))
        before = list(sys.path)
        try:
            return self.module(".".join(package if path.stem == "__init__" else (*package, path.stem)))
        finally:  # what the file adds must not hide the working tree's modules
            self._follow_path()
            sys.path[:] = [place for place in sys.path if place in before or place not in self._places]

    def bases(self) -> list[System]:
        """Return the reference protocols that this version's protocol may extend."""
        if not self._is_splitbrain:
            return [point.load() for point in OWN.values()]
        used = [name for name in OWN if f"{self._prefix}.nodes.{name}" in sys.modules]
        return [self.module(f"nodes.{name}.system").SYSTEM for name in used]

    def _follow_path(self) -> list[str]:
        """Search this version's counterparts of the directories in ``sys.path``. Return those that have none."""
        others = []
        for entry in sys.path:
            place = Path(entry).resolve()
            if is_installed(place) or not (
                place.is_relative_to(self.tree) or place.is_relative_to(self.root)
            ):
                others.append(entry)
                continue
            own = str(place if place.is_relative_to(self.tree) else self.mirrored(place))
            if own not in self._places:
                self._places.append(own)
        return others

    def _follow_editable(self, top: str) -> None:
        """Search this version's counterpart of a module that ``pip install -e`` finds in the working tree."""
        with suppress(ImportError, ValueError):
            found = find_spec(top)
            if found is not None and found.has_location and found.origin:
                place = package_of(Path(found.origin).resolve())[0]
                if place.is_relative_to(self.root) and not is_installed(place):
                    self._places += {str(self.mirrored(place))} - set(self._places)

    def _owns(self, top: str) -> bool:
        """Return whether a top-level name means a module of this version. As in the working tree, it hides no
        installed module except Splitbrain's.
        """
        if top in sys.stdlib_module_names or top.startswith(("splitbrain", PREFIX)):
            return False
        if self._is_splitbrain and top in PACKAGES:
            return top in PROTOCOL_PACKAGES
        others = self._follow_path()
        self._follow_editable(top)
        found = PathFinder.find_spec(top, self._places)
        if found is None:
            return False
        if found.origin is None and not any(
            any(Path(place).rglob("*.py")) for place in found.submodule_search_locations or ()
        ):
            return False
        installed = PathFinder.find_spec(top, others)
        if top == self._top and found.submodule_search_locations:
            return True
        return top in PACKAGES or installed is None or installed.origin is None

    def _is_own(self, name: str) -> bool:
        top = name.partition(".")[0]
        if top not in self._owned:
            self._owned[top] = self._owns(top)
        return self._owned[top]

    def _import(
        self,
        name: str,
        globals: Mapping[str, Any] | None = None,  # noqa: A002 (the signature of ``__import__``)
        locals: Mapping[str, Any] | None = None,  # noqa: A002
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> ModuleType:
        name = name.removeprefix(_LAZY)
        if level:
            name = resolve_name("." * level + name, (globals or {}).get("__package__"))
        top = name.partition(".")[0]
        if not (level or self._is_own(name)):
            found = builtins.__import__(name, globals, locals, fromlist)
            return self._stand_ins.get(found.__name__, found) if found.__name__ == top else found
        self.module(name)
        return (
            builtins.__import__(f"{self._prefix}.{name}", fromlist=fromlist) if fromlist else self.module(top)
        )

    def _lazy_import(
        self,
        name: str,
        namespace: dict[str, Any],
        _locals: object,
        fromlist: Sequence[str] | None,
        level: int,
    ) -> object:
        """Defer an import under a name that no module has, so that ``_import`` must resolve it.

        Python answers ``lazy from a import b`` from ``sys.modules["a"]`` if it can, which is the working tree's.
        """
        if sys.get_lazy_imports_filter() is not None:  # a filter may demand an import of that name at once
            return self._import(name, namespace, None, fromlist, level)
        if level:
            absolute = resolve_name("." * level + name, namespace.get("__package__"))
            name = f"{self._prefix}.{absolute}"
        elif not fromlist:
            # After ``lazy import a.b, a.c``, Python finds ``b`` only if it has seen the module's real name.
            _deferred(f"{self._prefix}.{name}" if self._is_own(name) else name, namespace, None)
        return _deferred(_LAZY + name, namespace, fromlist)

    def _importlib(self) -> ModuleType:
        """Return an ``importlib`` whose ``import_module`` finds this version's modules."""

        def import_module(name: str, package: str | None = None) -> ModuleType:
            name = resolve_name(name, package)
            return self.module(name) if self._is_own(name) else importlib.import_module(name)

        module = ModuleType("importlib")
        vars(module).update(import_module=import_module, __getattr__=lambda name: getattr(importlib, name))
        return module

    def _api(self) -> ModuleType:
        """Return a ``splitbrain`` that exports this version of such classes as ``KeyValue``."""

        def exported(name: str) -> Any:
            value = getattr(importlib.import_module("splitbrain"), name)
            home = getattr(value, "__module__", "")
            return getattr(self.module(home), name, value) if home.startswith("nodes.") else value

        module = ModuleType("splitbrain")
        vars(module)["__getattr__"] = exported
        return module


@cache
def _version(source: Path, version: str) -> Version:
    root = root_of(source)
    tree = tree_of(root, version)
    if not former_file(root, tree, source).is_file():
        raise UsageError(f"{label(version)} has no file {source.relative_to(root)}")
    return Version(root, tree, source, is_commit=str(tree) != version)


def unload(tree: Path) -> None:
    """Remove the modules of a temporary directory, which must not be used as a version again."""
    for finder in list(sys.meta_path):
        if isinstance(finder, Version) and finder.tree == tree:
            finder.unload()


def system_at(spec: RunSpec, version: str) -> System:
    """Return the run's protocol as it is in ``version``. A process loads each version once. Raises UsageError."""
    name = definition_of(spec.system)[1] if spec.system in SYSTEMS else split(spec.system)[1]
    return _system(source_of(spec), name, located(spec, version))


@cache
def _system(source: Path, name: str, version: str) -> System:
    loaded = _version(source, version)
    file = source.relative_to(loaded.root)
    try:
        module = loaded.file(source)
        getattr(module, "SYSTEM", None)  # resolves a lazy import
        found = reduce(getattr, name.split("."), module) if name else only_system(str(file), vars(module))
        if isinstance(found, System):
            return completed(found, loaded.bases())
    except (Exception, SystemExit) as e:
        raise UsageError(f"{file} of {label(version)} does not load: {_failure(e, loaded.tree)}") from e
    raise UsageError(
        f"{file} of {label(version)} defines no splitbrain.System" + f" named {name}" * bool(name)
    )


def function_at(spec: RunSpec, version: str, reference: str) -> Any:
    """Return what ``FILE.py:NAME`` names in a version of the run's protocol; None if that version lacks it."""
    file, name = split(reference)
    loaded, path = _version(source_of(spec), located(spec, version)), Path(file).resolve()
    if not (path.is_relative_to(loaded.root) and loaded.mirrored(path).is_file()):
        return None
    try:
        return getattr(loaded.file(path), name, None)
    except (Exception, SystemExit) as e:
        raise UsageError(f"{file} of {label(version)} does not load: {_failure(e, loaded.tree)}") from e


def checker_at(spec: RunSpec, version: str, name: str) -> Checker | None:
    """Create a checker as it is in a version of the protocol's repository; None if that has none of its own."""
    loaded = _version(source_of(spec), located(spec, version))
    try:
        return loaded.checker(name)
    except Exception as e:
        raise UsageError(
            f"checker {name} of {label(version)} does not load: {_failure(e, loaded.tree)}"
        ) from e


def _failure(error: BaseException, tree: Path) -> str:
    """Format an exception as one line, with the last place in ``tree`` that it passed."""
    places = [(Path(frame.filename), frame.lineno) for frame in extract_tb(error.__traceback__)]
    where = [f" ({file.relative_to(tree)}:{line})" for file, line in places if file.is_relative_to(tree)]
    words = f"{type(error).__name__}: {error}".split("'")
    text = "'".join(word.partition(".")[2] if word.startswith(PREFIX) else word for word in words)
    return one_line(text + "".join(where[-1:]))
