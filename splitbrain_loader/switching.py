"""Switches a top-level name in ``sys.modules`` between Splitbrain's package and a user's module of the same name.

A *home* is the directory from which the name is imported. One home is active, and the modules of the others are
*parked*. ``pickle``, ``typing`` and ``msgspec`` find a class through ``sys.modules[cls.__module__]``, so a parked
module stays there: under its own name if the active home has no such module, and otherwise under an alias.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache, partial
from importlib.machinery import ModuleSpec, PathFinder, all_suffixes
from pathlib import Path
from threading import RLock
from types import FunctionType, ModuleType

PACKAGES = ("checkers", "fleet", "harness", "nemeses", "nodes", "workloads")
ROOT = Path(__file__).resolve().parents[1]
"""Splitbrain's home"""
LOCK_S = 10
"""how long to wait for another thread's import, which may in turn be waiting for this thread's"""

_forced: dict[str, Path] = {}
"""name -> the home from which it is imported at present, whatever ``sys.path`` says"""
_parked: dict[tuple[Path, str], dict[str, ModuleType]] = {}
"""(home, name) -> the module and its submodules"""
_lent: dict[str, list[str]] = {}
"""name -> the parked submodules that are in ``sys.modules`` under their own names"""
_lock = RLock()


class _Finder:
    @staticmethod
    def find_spec(name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [str(_forced[name])]) if name in _forced else None


@contextmanager
def exclusively() -> Iterator[None]:
    """Keep other threads from switching a name, or from importing it while it is switched."""
    is_locked = _lock.acquire(timeout=LOCK_S)
    try:
        yield
    finally:
        if is_locked:
            _lock.release()


@cache
def _resolved(path: str) -> Path:
    return Path(path).resolve()


def place_of(spec: ModuleSpec | None) -> Path | None:
    """Return the file of a module, or the directory of a package."""
    if spec is None:
        return None
    found = next(iter(spec.submodule_search_locations or ()), spec.origin)
    return _resolved(found) if found else None


def active_home(name: str) -> Path | None:
    """Return the home of the module ``name`` in ``sys.modules``; None if there is no such module."""
    if name not in sys.modules:
        return None
    module = sys.modules[name]
    place = place_of(getattr(module, "__spec__", None))
    if place is None:
        file = getattr(module, "__file__", None)
        return _resolved(file).parent if file else Path()
    return place.parent


def first_home(name: str) -> Path | None:
    """Return the home that ``sys.path`` gives to ``name``."""
    place = place_of(PathFinder.find_spec(name))
    return place.parent if place else None


def current_home(name: str) -> Path | None:
    """Return the home from which Python itself would now import ``name``."""
    return active_home(name) or _forced.get(name) or first_home(name)


def parked(home: Path, name: str) -> Mapping[str, ModuleType]:
    """Return the parked modules of a top-level name."""
    return _parked.get((home, name), {})


@cache
def has_module(home: Path, name: str) -> bool:
    """Return whether ``home`` has a file or directory for the module with this dotted name."""
    path = home.joinpath(*name.split("."))
    return path.is_dir() or any(Path(f"{path}{suffix}").is_file() for suffix in all_suffixes())


def _alias(home: Path, name: str) -> str:
    """Return a parked module's second name. It is the same in every process, so that they can exchange pickles."""
    prefix = "splitbrain_parked_" if home == ROOT else "splitbrain_user_"
    return prefix + name.replace(".", "__")


def _rename(namespace: ModuleType | type, old: str, new: str) -> None:
    """Change the ``__module__`` of the classes and functions that a module or a class defines."""
    for value in list(vars(namespace).values()):
        if not issubclass(type(value), type | FunctionType) or value.__module__ != old:
            continue
        with suppress(TypeError):  # a compiled class is immutable
            value.__module__ = new
            if isinstance(value, type):
                _rename(value, old, new)


def _users_definition(module: str, name: str) -> object:
    """As ``__getattr__`` of Splitbrain's module, find what a pickle from outside a run names in the user's."""
    alias = _alias(Path(), module)
    value = getattr(sys.modules.get(alias), name, None)
    if getattr(value, "__module__", None) != alias or has_module(ROOT, f"{module}.{name}"):
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    return value


def _park(name: str) -> None:
    """Remove a top-level name and its submodules from ``sys.modules``."""
    for key in _lent.pop(name, ()):
        sys.modules.pop(key, None)
    home = active_home(name)
    if home is not None:
        inside = [key for key in list(sys.modules) if key.partition(".")[0] == name]
        _parked[home, name] = {key: sys.modules.pop(key) for key in inside}


def _keep_reachable(name: str, active: Path) -> None:
    """Put the parked modules of a top-level name into ``sys.modules``, where they hide none of the active home's."""
    lent = _lent.setdefault(name, [])
    for home in [home for home, other in _parked if other == name]:
        for key, module in _parked[home, name].items():
            if not isinstance(module, ModuleType):
                continue
            if key == name or has_module(active, key) or key in sys.modules:
                sys.modules[_alias(home, key)] = module
                _rename(module, key, _alias(home, key))
            else:
                sys.modules[key] = module
                lent.append(key)


def offer_users_definitions(name: str) -> None:
    """Let Splitbrain's active module of this name stand in for the user's parked one."""
    if name in sys.modules and _alias(Path(), name) in sys.modules:
        vars(sys.modules[name]).setdefault("__getattr__", partial(_users_definition, name))


def switch(name: str, home: Path) -> None:
    """Make ``home`` the active home of a top-level name."""
    with exclusively():
        _park(name)
        for key, module in _parked.pop((home, name), {}).items():
            sys.modules[key] = module
            if sys.modules.get(_alias(home, key)) is module:
                _rename(module, _alias(home, key), key)
        _keep_reachable(name, home)


def force(name: str, home: Path) -> None:
    """Switch to ``home``, and import the name from there whatever ``sys.path`` says."""
    if _Finder not in sys.meta_path:
        sys.meta_path.insert(0, _Finder)
    with exclusively():
        switch(name, home)
        _forced[name] = home


@contextmanager
def switched(name: str, home: Path) -> Iterator[None]:
    """Make a top-level name mean the module in ``home``, for the duration of the block."""
    with exclusively():
        before = current_home(name) or ROOT
        forced_before = _forced.get(name)
        force(name, home)
    try:
        yield
    finally:
        with exclusively():
            _forced.pop(name, None)
            if forced_before is not None:
                _forced[name] = forced_before
            switch(name, before)
