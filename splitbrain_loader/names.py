"""Lets a user's project have modules with the names of Splitbrain's top-level packages, such as ``nodes.py``.

A process has one ``sys.modules``, so a name that both want belongs to each in turn: to Splitbrain inside
``own_packages``, which surrounds every entry into it, and to the user elsewhere and while a user's file is loaded.
Nothing is switched for a name that only Splitbrain has.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from threading import RLock
from types import ModuleType

PACKAGES = ("checkers", "fleet", "harness", "nemeses", "nodes", "workloads")
ROOT = Path(__file__).resolve().parents[1]

_homes: dict[str, Path] = {}
"""name -> the directory from which it is imported at present, whatever ``sys.path`` says"""
_parked: dict[tuple[Path | None, str], dict[str, ModuleType]] = {}
"""(directory, name) -> the module and its submodules, while they are not in ``sys.modules``"""
_importing = RLock()


class _Finder:
    @staticmethod
    def find_spec(name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [str(_homes[name])]) if name in _homes else None


class _UsersSubmodules:
    """Finds the user's submodules in Splitbrain's package of that name, as ``pickle`` looks up classes by name."""

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        package, *inner = name.split(".")
        module = _users_module(name)
        if module is None or not inner or _home(package) != ROOT or _is_submodule(package, inner[0]):
            return None
        return ModuleSpec(name, self, loader_state=module)  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        sys.modules[module.__name__] = module.__spec__.loader_state


_FINDERS = (_Finder, _UsersSubmodules())


def _is_submodule(package: str, name: str) -> bool:
    """Return whether Splitbrain's package has a module of this name."""
    return PathFinder.find_spec(name, [str(ROOT / package)]) is not None


def _users_module(name: str) -> ModuleType | None:
    """Return the user's module of this name that was parked last, if there is one."""
    users = (modules for (home, _), modules in reversed(_parked.items()) if home != ROOT)
    return next((modules[name] for modules in users if name in modules), None)


def _users_attribute(package: str, name: str) -> object:
    """As ``__getattr__`` of Splitbrain's package, find a class or function of the user's module of that name."""
    value = getattr(_users_module(package), name, None)
    if getattr(value, "__module__", None) != package or _is_submodule(package, name):
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    return value


def _place(spec: ModuleSpec | None) -> Path | None:
    """Return the file of a module, or the directory of a package."""
    if spec is None:
        return None
    found = next(iter(spec.submodule_search_locations or ()), spec.origin)
    return Path(found).resolve() if found else None


def _home(name: str) -> Path | None:
    """Return the directory from which ``name`` was imported; None if it was not."""
    if name not in sys.modules:
        return None
    place = _place(getattr(sys.modules[name], "__spec__", None))
    return Path() if place is None else place.parent


def _switch(name: str, home: Path | None) -> Path | None:
    """Put the modules of ``name`` from ``home`` into ``sys.modules``. Return the home of those that were there."""
    before = _home(name)
    if before is not None:
        inside = [key for key in sys.modules if key.partition(".")[0] == name]
        _parked[before, name] = {key: sys.modules.pop(key) for key in inside}
    sys.modules.update(_parked.pop((home, name), {}))
    if home == ROOT and name in sys.modules:
        vars(sys.modules[name]).setdefault("__getattr__", partial(_users_attribute, name))
    return before


@contextmanager
def importing_from(homes: Mapping[str, Path]) -> Iterator[None]:
    """Make each name mean the module in its directory, for the duration of the block."""
    if homes and _Finder not in sys.meta_path:
        sys.meta_path[:0] = _FINDERS
    outer = dict(_homes)
    before = {name: _switch(name, home) for name, home in homes.items()}
    _homes.update(homes)
    try:
        yield
    finally:
        _homes.clear()
        _homes.update(outer)
        for name, home in before.items():
            _switch(name, home)


def _is_taken(name: str) -> bool:
    """Return whether ``import name`` would now give anything but Splitbrain's one copy of that package."""
    if name in sys.modules:
        return _home(name) != ROOT
    if name in _homes:
        return _homes[name] != ROOT
    return (ROOT, name) in _parked or _place(PathFinder.find_spec(name)) != ROOT / name


@contextmanager
def own_packages() -> Iterator[None]:
    """Make the names in ``PACKAGES`` mean Splitbrain's packages, for the duration of the block or decorated call."""
    with importing_from({name: ROOT for name in PACKAGES if _is_taken(name)}):
        yield


def own_module(name: str) -> ModuleType:
    """Import one of Splitbrain's modules late, in code that users call outside ``own_packages``, such as a client."""
    with _importing:
        parked = _parked.get((ROOT, name.partition(".")[0]))
        if name in (parked or sys.modules):  # switching again could disturb the user's other threads
            return parked[name] if parked else import_module(name)
        with own_packages():
            return import_module(name)


@contextmanager
def users_first() -> Iterator[None]:
    """Search Splitbrain's directory last, in a process that needed it first on ``sys.path`` to start."""
    first = sys.path.pop(0) if Path(sys.path[0]).resolve() == ROOT else None
    sys.path += [first] if first is not None else []
    try:
        yield
    finally:
        if first is not None:
            sys.path.remove(first)
            sys.path.insert(0, first)


def start_worker() -> None:
    """Prepare a worker of ``multiprocessing``: the names are Splitbrain's for good, and its parent handles Ctrl-C."""
    import signal  # noqa: PLC0415 (only workers need it)

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for name in filter(_is_taken, PACKAGES):
        _switch(name, ROOT)
        _homes[name] = ROOT
    sys.meta_path[:0] = _FINDERS


def _defined(name: str, directory: Path) -> Path | None:
    """Return the user's module or package ``name`` in ``directory``. A directory without Python files is none."""
    place = _place(PathFinder.find_spec(name, [str(directory)]))
    is_code = place is not None and (place.is_file() or any(place.glob("*.py")))
    return place if is_code and place != ROOT / name else None


def namesakes(file: Path) -> dict[str, Path]:
    """Return the user's modules named like ``PACKAGES``: beside ``file``, or before Splitbrain on ``sys.path``."""
    found = {}
    for name in PACKAGES:
        first = _place(PathFinder.find_spec(name))
        place = _defined(name, file.parent) or (first and _defined(name, first.parent))
        if place and place != file.resolve():
            found[name] = place
    return found


def make_way(directory: Path) -> None:
    """Give up the names that ``directory`` defines, because it is about to be added to ``sys.path``."""
    for name in PACKAGES:
        if _home(name) == ROOT and _defined(name, directory):
            _switch(name, None)
