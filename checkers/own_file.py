"""Loading of user-supplied Python files by path."""

from __future__ import annotations

import sys
from functools import cache
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from traceback import extract_tb
from typing import Any


class OwnFileError(ValueError):
    """A user-supplied Python file is unusable or raised an exception. The message names the file and, if known, the
    line number.
    """


def load(name: str) -> dict[str, Any]:
    """Execute a Python file and return its globals, which are cached until the file changes. Raises OwnFileError."""
    path = Path(name).absolute()
    if not path.is_file():
        raise OwnFileError(f"{name}: no such file; expected a Python file")
    return _run(name, path, path.stat().st_mtime_ns)


@cache
def _run(name: str, path: Path, version: int) -> dict[str, Any]:
    module_name = f"splitbrain_own_{path.stem}_{version}"
    spec = spec_from_file_location(module_name, path)
    assert spec is not None
    assert spec.loader is not None
    # the module must be in sys.modules, because dataclasses look it up there
    module = sys.modules[module_name] = module_from_spec(spec)
    try:
        spec.loader.exec_module(module)
    except Exception as e:
        raise OwnFileError(f"{name}: {failure(name, e)}") from e
    return vars(module)


def failure(name: str, error: BaseException) -> str:
    """Format an exception as one line, with its line number in the file ``name`` if the traceback has one."""
    lines = [
        frame.lineno
        for frame in extract_tb(error.__traceback__)
        if Path(frame.filename).name == Path(name).name
    ]
    text = f"{type(error).__name__}: {error}"
    return " ".join(f"{text} (line {lines[-1]})".split()) if lines else " ".join(text.split())
