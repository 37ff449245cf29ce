"""Lets a user's project have modules with the names of Splitbrain's top-level packages, such as ``nodes.py``.

A process has one ``sys.modules``, so a name that both want belongs to each in turn (switching.py): to Splitbrain
inside ``own_packages``, which surrounds every entry into it, and to the user elsewhere and while a user's file is
loaded. An import gets the importer's own module at any time (routing.py). Nothing is switched or routed for a name
that only Splitbrain has.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from splitbrain_loader import routing, switching
from splitbrain_loader.installations import defined, is_splitbrain, reject_overwritten
from splitbrain_loader.switching import PACKAGES, ROOT

__all__ = ["PACKAGES", "ROOT"]


@contextmanager
def importing_from(homes: Mapping[str, Path]) -> Iterator[None]:
    """Make each name mean the module in its directory, for the duration of the block."""
    with ExitStack() as stack:
        for name, home in homes.items():
            routing.contest(name, switching.current_home(name) if home == ROOT else home)
            stack.enter_context(switching.switched(name, home))
        yield


def _is_taken(name: str) -> bool:
    """Return whether Python itself would now import anything but Splitbrain's one copy of that package."""
    return switching.current_home(name) != ROOT or bool(switching.parked(ROOT, name))


@contextmanager
def own_packages() -> Iterator[None]:
    """Make the names in ``PACKAGES`` mean Splitbrain's packages, for the duration of the block or decorated call.

    Raises OverwrittenError.
    """
    reject_overwritten()
    with importing_from({name: ROOT for name in PACKAGES if _is_taken(name)}):
        yield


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


def package_of(path: Path) -> tuple[Path, tuple[str, ...]]:
    """Return the directory from which a file is imported, and the packages between that and the file."""
    root = next((parent for parent in path.parents if not (parent / "__init__.py").is_file()), path.parent)
    return root, path.parent.relative_to(root).parts


def namesakes(file: Path) -> dict[str, Path]:
    """Return the user's modules named like ``PACKAGES`` that ``file`` can import.

    They are beside the file or its top-level package, or before Splitbrain on ``sys.path``.
    """
    root, _ = package_of(file)
    near = [file.parent] if is_splitbrain(root) else [root, file.parent]
    found = {}
    for name in PACKAGES:
        directories = filter(None, (*near, switching.first_home(name)))
        place = next(filter(None, (defined(name, directory) for directory in directories)), None)
        if place and place != file.resolve():
            found[name] = place
    return found


def make_way(directory: Path) -> None:
    """Give up the names that ``directory`` defines, because it is about to be added to ``sys.path``."""
    for name in PACKAGES:
        place = defined(name, directory)
        if place and switching.active_home(name) == ROOT:
            routing.contest(name, place.parent)
            switching.switch(name, place.parent)
