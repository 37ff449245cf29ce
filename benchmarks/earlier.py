"""Checks out an earlier commit of the project, so that a benchmark can measure it in the same run."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


@contextmanager
def checkout(commit: str, *, compiled: bool = False) -> Iterator[Path]:
    """Yield a temporary directory with the files of ``commit``. ``compiled``: also build the checkers' kernels.

    ``python -m`` and ``python -c`` import that commit's packages if they start in the directory.
    """
    with tempfile.TemporaryDirectory() as name:
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x", "-C", name], input=archive, check=True)
        if compiled:
            build = [sys.executable, "setup.py", "build_ext", "--inplace"]
            subprocess.run(build, cwd=name, capture_output=True, check=True)
        yield Path(name)
