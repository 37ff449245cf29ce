"""Finds installed packages that have the name of one of Splitbrain's, and says why they cannot work beside it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from functools import cache
from importlib.machinery import PathFinder
from pathlib import Path

from splitbrain_loader import routing
from splitbrain_loader.switching import PACKAGES, ROOT, first_home, has_module, place_of


class OverwrittenError(ImportError):
    """Another distribution has replaced one of Splitbrain's packages."""


def defined(name: str, directory: Path) -> Path | None:
    """Return the user's module or package ``name`` in ``directory``. A directory without Python files is none."""
    place = place_of(PathFinder.find_spec(name, [str(directory)]))
    is_code = place is not None and (place.is_file() or any(place.glob("*.py")))
    return place if is_code and place != ROOT / name else None


def is_splitbrain(directory: Path) -> bool:
    """Return whether a directory has some version of Splitbrain's packages."""
    return has_module(directory, "nodes.kernel") and has_module(directory, "nodes.systems")


@cache
def reject_overwritten() -> None:
    """Raise OverwrittenError if pip has installed another package over one of Splitbrain's."""
    for name in PACKAGES:
        file = ROOT / name / "__init__.py"
        if file.is_file() and b"splitbrain_loader" not in file.read_bytes():
            raise OverwrittenError(
                f"another package named {name} was installed over Splitbrain's in {ROOT}; uninstall it, "
                "reinstall splitbrain, and put the directory with its source on PYTHONPATH instead"
            )


def _hidden(name: str) -> Iterator[Path]:
    """Yield the users' modules and packages that ``import name`` would find if Splitbrain were not installed."""
    places = [defined(name, Path(entry).absolute()) for entry in sys.path if isinstance(entry, str)]
    # Editable installs may add a finder instead of a directory.
    finders = sys.meta_path[sys.meta_path.index(PathFinder) + 1 :] if PathFinder in sys.meta_path else []
    places += [place_of(finder.find_spec(name, None)) for finder in finders if hasattr(finder, "find_spec")]
    for place in dict.fromkeys(places):
        if place and not is_splitbrain(place.parent) and not routing.is_known(name, place.parent):
            yield place


def _why_hidden(name: str, place: Path) -> str | None:
    """Explain what a hidden module needs; None for a directory whose modules can all be imported."""
    start = f"`import {name}` gives Splitbrain's package, not {place}"
    if place.is_file() or (place / "__init__.py").is_file():
        return f"{start}; put {place.parent} on PYTHONPATH, or rename {place.name}"
    if any(has_module(ROOT, f"{name}.{file.stem}") for file in place.glob("[!_.]*")):
        return f"{start}; add an __init__.py there and put {place.parent} on PYTHONPATH, or rename it"
    return None


def _why_replaced(name: str) -> str | None:
    """Explain that another distribution installed ``name`` in Splitbrain's directory; None if none did."""
    for record in sorted(ROOT.glob("*.dist-info/RECORD")):
        other = record.parent.name.partition("-")[0]
        files = b"\n" + record.read_bytes()
        is_there = f"\n{name}/__init__.py,".encode() in files or f"\n{name}.py,".encode() in files
        if is_there and other != "splitbrain":
            return (
                f"`import {name}` gives Splitbrain's package, not the one that {other} installed in {ROOT}; "
                "put the directory with its source on PYTHONPATH, or rename it"
            )
    return None


def search_path(name: str, own: list[str]) -> list[str]:
    """Return the ``__path__`` of one of Splitbrain's packages, followed by the user's directories that it hides.

    If that is not enough for them to work, a user's file that imports the name gets a warning.
    """
    if name not in PACKAGES or first_home(name) != ROOT:  # another version's copy, or the user's comes first
        return own
    hidden = list(_hidden(name))
    reasons = [_why_hidden(name, place) for place in hidden]
    importer = routing.importer(skip=2)  # this function, and the package's __init__.py
    if importer not in (None, ROOT):  # reading all records would slow down every command
        reasons.append(_why_replaced(name))
    reason = next(filter(None, reasons), None)
    if reason is not None:
        routing.warn_users(name, reason, importer)
    return [*own, *(str(place) for place in hidden if place.is_dir())]
