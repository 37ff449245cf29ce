"""Runs pytest in a user's project."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.cli.init_templates import PROTOCOL

CORRECT_PROTOCOL = PROTOCOL.replace("sync=False", "sync=True")
PYTEST = """
import gc, sys
gc.set_threshold(100_000)
import pytest
code = pytest.main(["-p", "no:unraisableexception", *sys.argv[1:]])
gc.freeze()
sys.exit(code)
"""
"""``python -m pytest`` with little garbage collection, which is a large part of a short session"""


def pytest_in(directory: Path, *arguments: str, python: tuple[str, ...] = (), stdin: str = "") -> str:
    """Return the output of pytest. To start sooner, it loads no other plugin unless ``-p`` names one."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    start = (*python, "-m", "pytest") if python else ("-c", PYTEST)
    # In the shared directory, pytest would delete the files of earlier sessions as it exits, which can take minutes.
    with TemporaryDirectory() as scratch:
        done = subprocess.run(
            [sys.executable, *start, "-p", "pytest_splitbrain", f"--basetemp={scratch}/pytest", *arguments],
            cwd=directory,
            env={**inherited, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "SPLITBRAIN_STORE": "store"},
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
        )
    return done.stdout + done.stderr
