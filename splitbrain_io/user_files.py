"""Reads a text or YAML file that a user named. Each problem becomes a UsageError that names the file."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml

from splitbrain_io import strict_yaml
from splitbrain_io.errors import UsageError, one_line, refused_file
from splitbrain_io.text_files import as_text

FILE_BYTES_MAX = 16 << 20
"""Size limit for campaign and run files. They are handwritten, so a larger file was passed by mistake."""


def read_text(path: Path, what: str) -> str:
    """Read a text file that a user named. ``what``: the expected content, for error messages."""
    try:
        if path.is_dir():
            raise UsageError(f"{path}: is a directory; expected {what}")
        with path.open("rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as e:
        raise refused_file(path, e, what) from e
    except ValueError as e:  # a NUL in the name
        raise UsageError(one_line(f"{path}: invalid file name: {e}")) from e
    if len(data) > FILE_BYTES_MAX:
        raise UsageError(f"{path}: larger than {FILE_BYTES_MAX >> 20} MiB; expected {what}")
    return as_text(data, path)


def load_yaml(path: Path, what: str) -> Any:
    """Read the plain data of a YAML file. Raises UsageError with file and line."""
    text = read_text(path, what)
    try:
        return strict_yaml.load(text)
    except yaml.MarkedYAMLError as e:
        mark = e.problem_mark or e.context_mark
        line = f":{mark.line + 1}" if mark else ""
        raise UsageError(
            one_line(f"{path}{line}: invalid YAML: {e.problem or e.context or 'malformed'}")
        ) from e
    except (yaml.YAMLError, ValueError, TypeError, ArithmeticError) as e:
        raise UsageError(one_line(f"{path}: invalid YAML: {e}")) from e
    except RecursionError as e:
        raise UsageError(f"{path}: nested too deeply, or contains a circular reference") from e
