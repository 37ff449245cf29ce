"""Lets an embedded node run on another Python than the harness's, for a library that has no build for that one.

The node takes Splitbrain's packages from the harness's directory, and all others from its own Python. That directory
may be a ``site-packages``, whose other packages were built for the harness's Python.

What the node imports must work on ``OLDEST``, and may need no package but msgspec. ``per-file-target-version`` in
pyproject.toml lists these modules.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from functools import cache
from importlib import import_module
from importlib.machinery import SOURCE_SUFFIXES, FileFinder, ModuleSpec, SourceFileLoader
from types import ModuleType
from typing import Any

from harness.errors import UsageError
from splitbrain_loader.names import PACKAGES, ROOT

SETTING = "python"
DESCRIPTION = "the Python that runs the library, such as a virtual environment's (default: Splitbrain's own)"
OLDEST = "3.11"
OWN_PACKAGES = (*PACKAGES, "splitbrain", "splitbrain_io", "splitbrain_loader")
CHECK_S = 60
PRELUDE = f"import sys; sys.path.insert(0, {str(ROOT)!r}); from {__name__} import prepare; prepare()"
"""the first statements of a program that uses Splitbrain on another Python"""
CHECK = f"""
import sys
if sys.version_info < ({OLDEST.replace(".", ", ")}):
    sys.exit("it is Python %d.%d; expected {OLDEST} or later" % sys.version_info[:2])
try:
    import msgspec
except ImportError:
    sys.exit("the node needs msgspec; run `%s -m pip install msgspec`" % sys.executable)
{PRELUDE}
print("usable")
"""
"""a program that any version of Python can parse"""


def named_in(config: Mapping[str, Any], own_settings: Mapping[str, str]) -> str | None:
    """Return the absolute path of the Python that a run's ``config`` names, if any.

    If the client file declares a setting of that name, the value is the file's own. Raises UsageError unless a node
    can run on that Python.
    """
    name = None if SETTING in own_settings else config.get(SETTING)
    if name is None:
        return None
    found = shutil.which(os.path.expanduser(name)) if isinstance(name, str) else None  # noqa: PTH111 (keeps "./")
    if found is None:
        raise UsageError(
            f"config.{SETTING}: expected a Python program, such as venv/bin/python, got {name!r}"
        )
    python = os.path.abspath(found)  # noqa: PTH100 (a virtual environment's link must not be resolved)
    _check(python)
    return python


@cache
def _check(python: str) -> None:
    if output_of(python, CHECK)[-1:] != ["usable"]:
        raise UsageError(f"config.{SETTING}: {python} is not a Python")


def output_of(python: str, program: str) -> list[str]:
    """Run a program's text, and return the lines that it prints. Raises UsageError with its last error."""
    try:
        done = subprocess.run(
            [python, "-c", program],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=CHECK_S,
            check=False,
        )
    except subprocess.TimeoutExpired as e:
        raise UsageError(f"config.{SETTING}: {python}: no answer in {CHECK_S} s") from e
    except OSError as e:
        raise UsageError(f"config.{SETTING}: {python}: {e.strerror}") from e
    if done.returncode:
        errors = done.stderr.strip().splitlines() or [f"it exited with status {done.returncode}"]
        raise UsageError(f"config.{SETTING}: {python}: {errors[-1]}")
    return done.stdout.splitlines()


class _OwnPackagesOnly(FileFinder):
    def find_spec(self, fullname: str, target: ModuleType | None = None) -> ModuleSpec | None:
        return super().find_spec(fullname, target) if fullname in OWN_PACKAGES else None


def prepare() -> None:
    """Import Splitbrain from the start of ``sys.path``, and hide the packages that are installed beside it.

    The directory then goes last, so that the versions of libraries are not read from it either.
    """
    root, *others = sys.path
    if root not in others:  # otherwise this Python has it anyway, and its packages fit
        sys.path_importer_cache[root] = _OwnPackagesOnly(root, (SourceFileLoader, SOURCE_SUFFIXES))
    import_module("splitbrain.adapters")  # before an earlier release that this Python may have
    sys.path[:] = [*others, root]
