"""Loads client files."""

from __future__ import annotations

import textwrap
from pathlib import Path
from typing import Any

from harness.planning.spec import RunSpec
from harness.planning.system_registry import adapter

WHOLE = """
image, port = "it", 9000
class Client:
    def open(self, host, port): pass
    def invoke(self, op): return None
    def close(self): pass
"""


def of(folder: Path, text: str) -> Any:
    path = folder / "mine.py"
    path.write_text(textwrap.dedent(text))
    return adapter(RunSpec(env="docker", system=str(path)))
