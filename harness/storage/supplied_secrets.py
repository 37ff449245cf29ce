"""Gives a run from a redacted artifact its secrets back, from the variables of whoever repeats it."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import msgspec

from harness.errors import UsageError
from harness.storage.json_file import read_json
from harness.storage.launch import read_launches
from harness.storage.redaction import PLACEHOLDER
from harness.storage.store import RUN_FILE
from splitbrain_io.printable import printable

REDACTED_FILE = "redacted.json"


class Redacted(msgspec.Struct, kw_only=True):
    """Marks a run of an artifact. ``sums`` has the SHA-256 of its records before they were redacted."""

    format: Literal[1] = 1
    sums: dict[str, str] = {}


def read_redacted(run: Path) -> Redacted | None:
    return read_json(run / REDACTED_FILE, Redacted)


def require_variables(run: Path, texts: Mapping[str, str] = {}) -> None:
    """Raise UsageError unless each placeholder in a run's settings, and in these named texts, has its variable."""
    missing: dict[str, str] = {}
    for place, text in {**texts, RUN_FILE: (run / RUN_FILE).read_text("utf-8", errors="replace")}.items():
        for found in PLACEHOLDER.finditer(text):
            if found[1] not in os.environ:
                missing.setdefault(found[1], f"{place}:{text.count('\n', 0, found.start()) + 1}")
    if missing:
        listed = ", ".join(f"{name} ({place})" for name, place in missing.items())
        raise UsageError(
            printable(f"this run had secrets that the artifact lacks; set these variables: {listed}")
        )


def filled(value: Any) -> Any:
    """Replace the placeholders in a text, or in the texts within a JSON value, by their variables."""
    if isinstance(value, dict):
        return {filled(key): filled(item) for key, item in value.items()}
    if isinstance(value, list):
        return [filled(item) for item in value]
    if isinstance(value, str):
        return PLACEHOLDER.sub(lambda found: os.environ.get(found[1], found[0]), value)
    return value


def secrets_of_nodes(run: Path) -> list[str]:
    """Describe the secrets that a run's nodes had, except for the variables that are set here."""
    secrets = (secret for launch in read_launches(run).values() for secret in launch.needs)
    return [
        str(secret)
        for secret in dict.fromkeys(secrets)
        if secret.kind != "variable" or secret.name not in os.environ
    ]
