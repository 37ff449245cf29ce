"""Gives each importer its own module of a name that both Splitbrain and a user's project have.

Either side imports inside functions, and so while the other's modules are active (switching.py). Once a name is
contested, ``import`` and ``importlib.import_module`` therefore look at the file that asks. Until then nothing is
replaced, and other names always pass through.
"""

from __future__ import annotations

import builtins
import importlib
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from types import FrameType, ModuleType
from typing import Any

from splitbrain_loader import switching
from splitbrain_loader.switching import PACKAGES, ROOT, has_module

_OURS = frozenset({*PACKAGES, "splitbrain", "splitbrain_io", "splitbrain_loader"})

_homes: dict[str, list[Path]] = {}
"""contested name -> the homes of users' modules with that name, the latest first"""
_warnings: dict[str, str] = {}
"""name -> what to say, once, when a user's file gets Splitbrain's package"""
_suspended: list[None] = []
"""has an entry for each open block of ``suspended``"""
_replaced: dict[str, Callable[..., ModuleType]] = {}
"""Python's own import functions"""


def contest(name: str, home: Path | None = None) -> None:
    """Route the imports of a top-level name from now on. ``home`` has a user's module of that name."""
    homes = _homes.setdefault(name, [])
    if home is not None and home != ROOT and home not in homes:
        homes.insert(0, home)
    _home_for.cache_clear()  # ``sys.path`` may have changed too
    if not _replaced:
        bootstrap: Any = importlib._bootstrap  # noqa: SLF001
        _replaced["statement"] = builtins.__import__
        builtins.__import__ = _import_statement
        # Modules have bound ``import_module`` by name, but it looks up this function on each call.
        _replaced["function"] = bootstrap._gcd_import  # noqa: SLF001
        bootstrap._gcd_import = _import_function  # noqa: SLF001


def is_known(name: str, home: Path) -> bool:
    """Return whether the files in ``home`` get their own module of this name."""
    return home in _homes.get(name, ())


def warn_users(name: str, line: str, file: Path | None) -> None:
    """Print ``line`` the first time that a user's file gets Splitbrain's package. ``file`` is getting it now."""
    _warnings[name] = line
    contest(name)
    _warn(name, file)


def _warn(name: str, file: Path | None) -> None:
    if file not in (None, ROOT) and name in _warnings:
        sys.stderr.write(f"splitbrain: warning: {_warnings.pop(name)}\n")


@contextmanager
def suspended() -> Iterator[None]:
    """Give every importer the active modules, for the duration of the block."""
    _suspended.append(None)
    try:
        yield
    finally:
        _suspended.pop()


def import_active(name: str) -> ModuleType:
    """Import a module of a contested name from the active home, whoever asks."""
    return _replaced["function"](name)


@cache
def _project_file(filename: str) -> Path | None:
    """Return ROOT for a file of Splitbrain's, None for one of a library, and otherwise the file."""
    if filename == __file__ or filename.startswith("<frozen"):
        return None
    file = Path(filename).resolve()
    if file.is_relative_to(ROOT) and _OURS.intersection(file.relative_to(ROOT).parts[:1]):
        return ROOT
    is_standard = file.is_relative_to(Path(os.__file__).resolve().parent)
    is_installed = "site-packages" in file.parts or "dist-packages" in file.parts
    is_script = file.parent == Path(sys.prefix).resolve() / "bin"
    return None if is_standard or is_installed or is_script else file


def importer(skip: int = 0) -> Path | None:
    """Return the user's file that is importing, ROOT if Splitbrain is, and None if only libraries are involved.

    The nearest ``skip`` callers do not count.
    """
    frame: FrameType | None = sys._getframe(1 + skip)  # noqa: SLF001
    while frame is not None:
        file = _project_file(frame.f_code.co_filename)
        if file is not None:
            return file
        frame = frame.f_back
    return None


@cache
def _home_for(file: Path, top: str) -> Path | None:
    """Return the user's home of a top-level name, as a user's file sees it."""
    around = [home for home in _homes[top] if file.is_relative_to(home)]
    if around:
        return max(around, key=lambda home: len(home.parts))
    first = switching.first_home(top)
    return None if first == ROOT else first


def _choose_home(name: str, file: Path | None) -> Path:
    """Return the importer's own home, unless only another has the module."""
    top = name.partition(".")[0]
    own = file if file in (None, ROOT) else _home_for(file, top)
    own = own or switching.current_home(top) or ROOT
    return next((home for home in (own, ROOT, *_homes[top]) if has_module(home, name)), own)


def _has_all(module: ModuleType, names: Sequence[str]) -> bool:
    return all(name == "*" or hasattr(module, name) for name in names)


def _import_from(home: Path, name: str, names: Sequence[str], run: Callable[[], ModuleType]) -> ModuleType:
    """Return the module ``name`` of ``home``. ``run`` imports it, with the submodules among ``names``."""
    top = name.partition(".")[0]
    if switching.active_home(top) == home:
        return run()
    module = switching.parked(home, top).get(name)
    if module is not None and "*" not in names and _has_all(module, names):
        return module  # switching takes milliseconds, and a protocol may import on each event
    with switching.switched(top, home):
        return run()


def _route(name: str, names: Sequence[str], run: Callable[[], ModuleType]) -> ModuleType:
    """Return the module that the importer means by ``from name import names``."""
    file = importer()
    home = _choose_home(name, file)
    module = _import_from(home, name, names, run)
    if home == ROOT:
        _warn(name.partition(".")[0], file)
    elif not _has_all(module, names) and has_module(ROOT, name):
        ours = _import_from(ROOT, name, names, run)  # programs for earlier releases import ours directly
        return ours if _has_all(ours, names) else module
    return module


def _absolute(name: str, package: str | None, level: int) -> str:
    if not level or not package:
        return "" if level else name
    base = package.rsplit(".", level - 1)[0]
    return f"{base}.{name}" if name else base


def _import_statement(
    name: str,
    globals: Mapping[str, Any] | None = None,  # noqa: A002 (the signature of ``__import__``)
    locals: Mapping[str, Any] | None = None,  # noqa: A002
    fromlist: Sequence[str] | None = (),
    level: int = 0,
) -> ModuleType:
    python = _replaced["statement"]
    full = _absolute(name, (globals or {}).get("__package__"), level) if level else name
    top = full.partition(".")[0]
    if top not in _homes or _suspended:
        return python(name, globals, locals, fromlist, level)
    with switching.exclusively():
        if fromlist == [] and has_module(switching.current_home(top) or ROOT, full):
            # An import by C code, such as ``pickle``, which then takes the module from ``sys.modules``.
            module = python(name, globals, locals, fromlist, level)
            if switching.active_home(top) == ROOT:
                switching.offer_users_definitions(full)
            return module
        if fromlist:
            return _route(full, fromlist, partial(python, name, globals, locals, fromlist, level))
        _route(full, (), partial(_replaced["function"], full))
        return _import_from(_choose_home(full, importer()), top, (), partial(python, top))


def _import_function(name: str, package: str | None = None, level: int = 0) -> ModuleType:
    run = partial(_replaced["function"], name, package, level)
    full = _absolute(name, package, level)
    is_called = sys._getframe(1).f_code.co_name == "import_module"  # noqa: SLF001 (not Python, for a parent)
    if full.partition(".")[0] not in _homes or _suspended or not is_called:
        return run()
    with switching.exclusively():
        return _route(full, (), run)
