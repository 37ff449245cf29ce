"""Names the objects of users' programs, such as a protocol or an invariant, so that a run's files can refer to them.

| reference | object | who can resolve it |
|---|---|---|
| ``paxos.py:PAXOS`` | a top-level name of a file | any process |
| ``<paxos>`` | one without such a name: a lambda, or one made in a function | the process that has it |
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from importlib.machinery import PathFinder
from itertools import chain, count
from pathlib import Path
from types import ModuleType
from typing import Any

from splitbrain_loader import PREFIX, UserFileError, failure, load, package_of, routing
from splitbrain_loader.installations import is_splitbrain
from splitbrain_loader.names import PACKAGES, importing_from

_given: dict[str, Any] = {}
"""``<name>``, or a reference with an absolute path -> the object that a program passed"""
_imported: dict[Path, ModuleType] = {}
_loaded: dict[tuple[object, ...], tuple[ModuleType, str, ModuleType | None]] = {}
"""the version of a file that was not imported -> its module, and the name and entry in ``sys.modules`` that it had"""


def is_file(reference: str) -> bool:
    return reference.endswith(".py") or ".py:" in reference


def is_local(reference: str) -> bool:
    """Return whether only one process can resolve the reference."""
    return reference.startswith("<")


def is_test(file: str) -> bool:
    """Return whether a file has the name of a test module or a ``conftest.py``."""
    name = file.rpartition(os.sep)[2]
    return name.startswith(("test_", "conftest")) or name.endswith("_test.py")


def split(reference: str) -> tuple[str, str]:
    """Return the file and the name in a reference; the name may be empty."""
    file, colon, name = reference.rpartition(".py:")
    return (f"{file}.py", name) if colon else (reference, "")


def _files() -> Iterator[tuple[str, ModuleType]]:
    """Yield the imported modules that another process could load from their files, with those files."""
    for name, module in list(sys.modules.items()):
        file = vars(module).get("__file__") if type(module) is ModuleType else None
        if isinstance(file, str) and file.endswith(".py") and name not in ("__main__", "__mp_main__"):
            yield file, module


def reference_of(value: object, name: str) -> str:
    """Return a reference to ``value``. ``name`` describes it if it has no top-level name."""
    key = next((key for key, known in _given.items() if known is value), None)
    if key is None:
        # A module moves to the end of ``sys.modules`` when it has run, so the one that made the value comes first.
        # That does not hold for a test module that is still running, or that pytest has loaded by its own means.
        places = (
            f"{Path(file).resolve()}:{attribute}"
            for file, module in sorted(_files(), key=lambda found: is_test(found[0]))
            for attribute, known in list(vars(module).items())
            if known is value
        )
        numbered = (f"<{name}>" if n == 1 else f"<{name} {n}>" for n in count(1))
        key = next(key for key in chain(places, numbered) if key not in _given)
        _given[key] = value
    return key.removeprefix(f"{Path.cwd()}{os.sep}")


def module_of(file: str) -> ModuleType:
    """Return the one module of a file: imported earlier, or loaded now and then importable. Raises UserFileError.

    A second copy would have classes of its own, which an invariant in another file would not recognize.
    """
    version = _version(file)
    if version in _loaded:
        module, name, entry = _loaded[version]
        if sys.modules.get(name) is entry:
            return module
    path = Path(file).resolve()
    if path in _imported:
        return _imported[path]
    root, package = package_of(path)
    name = ".".join((*package, path.stem))
    top = name.partition(".")[0]
    if top in PACKAGES and not is_splitbrain(root):
        return _namesake_module(file, name, root)
    if not _is_imported(name, path):
        module = load(file).module
        if not _is_imported(name, path):  # its package may have imported it meanwhile
            spec = PathFinder.find_spec(top)
            first = root / top / "__init__.py" if package else path
            if spec is not None and Path(spec.origin or "").resolve() == first:
                _register(name, module)
            _loaded[version] = module, name, sys.modules.get(name)
            return module
    return _imported.setdefault(path, sys.modules[name])


def _register(name: str, module: ModuleType) -> None:
    """Make a loaded file importable, unless another file has its name."""
    if getattr(sys.modules.get(name), "__name__", PREFIX).startswith(PREFIX):
        sys.modules[name] = module


def _namesake_module(file: str, name: str, root: Path) -> ModuleType:
    """Do what ``module_of`` does, for a file whose module ``name`` begins like one of Splitbrain's packages."""
    path = Path(file).resolve()
    package, _, last = name.rpartition(".")
    name = package if last == "__init__" else name
    top = name.partition(".")[0]
    with importing_from({top: root}):
        if _is_imported(name, path):
            return _imported.setdefault(path, sys.modules[name])
    module = load(file).module
    with importing_from({top: root}):
        try:
            parent = routing.import_active(package) if package else None
        except (Exception, SystemExit) as e:
            raise UserFileError(f"{file}: its package does not load: {failure('__init__.py', e)}") from e
        if _is_imported(name, path):  # its package has imported it
            return _imported.setdefault(path, sys.modules[name])
        _register(name, module)
        if parent is not None:
            setattr(parent, last, module)
    _loaded[_version(file)] = module, name, sys.modules.get(name)
    return module


def _version(file: str) -> tuple[object, ...]:
    """Identify a file's present content with one system call, because every run of a hunt asks for its module."""
    try:
        status = os.stat(file)  # noqa: PTH116
    except (OSError, ValueError):
        return ()
    return file, status.st_dev, status.st_ino, status.st_mtime_ns


def _is_imported(name: str, path: Path) -> bool:
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None)
    return (
        module is not None and module.__name__ == name and file is not None and Path(file).resolve() == path
    )


def resolve(reference: str) -> Any:
    """Return the object that a reference names. Raises UserFileError."""
    file, name = split(reference)
    key = reference if is_local(reference) else f"{Path(file).resolve()}:{name}"
    if key in _given:
        return _given[key]
    if is_local(reference):
        raise UserFileError(
            f"{reference} was an in-memory Python object that cannot be imported by name. Define it at the "
            "top level of an imported module so that FILE.py:NAME can refer to it. Alternatively, repeat "
            "the run from the original program."
        )
    if not is_file(reference) or not name:
        raise UserFileError(f"expected FILE.py:NAME, got {reference!r}")
    try:
        return getattr(module_of(file), name)
    except AttributeError:
        raise UserFileError(f"{file}: does not define {name!r}") from None
