"""Finds the ``System`` of a protocol that is given as a file or an object, and not installed as a package."""

from __future__ import annotations

from collections.abc import Mapping

from nodes.description import System
from nodes.systems import completed
from splitbrain_loader import UserFileError
from splitbrain_loader.references import is_file, is_local, module_of, resolve, split

CLIENT_NAMES = frozenset({"ADAPTER", "port", "server"})
"""a file with one of these names describes a third-party system, whatever else it has"""

_found: dict[str, tuple[System, System]] = {}
"""reference -> the description as it was given, and completed"""


def system_in(reference: str) -> System | None:
    """Return the protocol in ``FILE.py``, ``FILE.py:NAME`` or ``<object>``, else None. Raises UserFileError."""
    if not (is_file(reference) or is_local(reference)):
        return None
    file, name = split(reference)
    if name or is_local(reference):
        given = resolve(reference)
        if not isinstance(given, System):
            raise UserFileError(f"{reference}: expected a splitbrain.System, got {type(given).__name__}")
    elif (given := only_system(file, vars(module_of(file)))) is None:
        return None
    if reference not in _found or _found[reference][0] is not given:
        _found[reference] = given, completed(given)
    return _found[reference][1]


def loaded(reference: str) -> System | None:
    """Return the protocol if this process has already used it. No file is run, so any stored run may name it."""
    return _found[reference][1] if reference in _found else None


def only_system(file: str, names: Mapping[str, object]) -> System | None:
    """Return the protocol among a file's top-level ``names``; None if it defines none. Raises UserFileError."""
    systems = {name: value for name, value in names.items() if isinstance(value, System)}
    if not systems or not CLIENT_NAMES.isdisjoint(names):
        return None
    first, *others = systems
    if "SYSTEM" in systems or all(systems[other] is systems[first] for other in others):
        return systems.get("SYSTEM", systems[first])
    raise UserFileError(
        f"{file} defines several systems ({', '.join(systems)}); choose one, as in {file}:{first}"
    )
