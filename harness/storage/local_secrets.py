"""Finds the secrets that any program started here may have: in variables, and in files such as ``.env``."""

from __future__ import annotations

import os
import re
from pathlib import Path

from harness.storage.redaction import secrets_of_variables
lazy from harness.systems.compose.inputs import assignments

VARIABLE_FILES = (".env*", "*.env")
MIXED = re.compile(r"(?=.*[a-z])(?=.*[A-Z])(?=.*\d)[A-Za-z0-9]{10,}")
"""values that count as secrets under any name in such a file"""


def local_secrets() -> dict[str, str]:
    """Map the secrets of this process and of its working directory to their variables' names, which may be empty."""
    found: dict[str, str] = {}
    for path in sorted({path for pattern in VARIABLE_FILES for path in Path().glob(pattern)}):
        if path.is_file():  # reading a pipe could block
            variables = assignments(path)
            found |= {value: name for name, value in variables.items() if MIXED.fullmatch(value)}
            found |= secrets_of_variables(variables)
    return found | secrets_of_variables(os.environ)
