"""The project's accepted and fixed failures: one file for each in ``splitbrain-known/``, which people review.

A file has only what does not change from night to night. It has no secret and no path of one machine.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import yaml
from msgspec.structs import replace

from harness.errors import UsageError
from harness.failures.record import Record
from harness.planning.spec import RunSpec
from harness.storage.redaction import Redactor
from harness.storage.store import write_atomic
from harness.storage.supplied_secrets import filled
from harness.user_input import decode
from splitbrain_io.user_files import load_yaml

DIRECTORY = "splitbrain-known"
FORMAT = 1
FIELDS = (
    "id",
    "title",
    "state",
    "because",
    "system",
    "key",
    "needs",
    "anomalies",
    "is_beside_accepted",
    "first",
    "decided",
    "reproducer",
)
"""the fields of a ``Record`` that a file has"""
WIDTH = 120
PROJECT, HOME = "{project}", "{home}"
"""stand for the project's root and the user's home directory in a reproducer"""


def file_of(root: Path, record: Record) -> Path:
    return root / DIRECTORY / f"{record.id}.yaml"


def read_all(root: Path, copy: Path | None = None) -> Iterator[Record]:
    """Yield the records of the project at ``root``, or those in a ``copy`` of it.

    Raises UsageError if one is malformed, because that would lose a decision.
    """
    for file in sorted(((copy or root) / DIRECTORY).glob("[!.]*.yaml")):
        fields = load_yaml(file, "an accepted or fixed failure")
        if not isinstance(fields, dict) or fields.pop("format", None) != FORMAT:
            raise UsageError(
                f"{file}: expected a mapping with `format: {FORMAT}`, as `splitbrain known` writes it"
            )
        for name in fields.keys() - set(FIELDS):
            raise UsageError(f"{file}: unknown field {name!r}; expected one of {', '.join(FIELDS)}")
        if not isinstance(fields.get("reproducer"), dict):
            raise UsageError(f"{file}: it lacks `reproducer`; restore the file, or delete it")
        fields["reproducer"] = filled(fields["reproducer"])
        record = decode(fields, Record, str(file), lambda _: ("accepted", "fixed"))
        if file != file_of(copy or root, record):
            raise UsageError(f"{file}: it has the id {record.id!r}, so its name must be {record.id}.yaml")
        if record.state == "open":
            raise UsageError(
                f"{file}: state: expected accepted or fixed; delete the file to reopen the failure"
            )
        if record.state == "accepted" and record.needs is None:
            raise UsageError(f"{file}: it lacks `needs`; run `splitbrain known accept {record.id}` again")
        assert record.reproducer is not None
        record.reproducer.spec = _with_places(record.reproducer.spec, root)
        yield record


def write(root: Path, record: Record) -> Path:
    """Write the file of a record that has a reproducer, and return it."""
    first = record.first and replace(record.first, run="", faults=None)
    stored = msgspec.to_builtins(replace(record, first=first))
    fields: dict[str, Any] = {"format": FORMAT, **{name: stored[name] for name in FIELDS if name in stored}}
    usual = msgspec.to_builtins(RunSpec())
    run = {name: value for name, value in fields["reproducer"]["run"].items() if value != usual[name]}
    fields["reproducer"]["run"] = _without_places(run, root)
    fields = json.loads(Redactor([], is_reversible=True).json(json.dumps(fields)))
    fields["system"] = record.system  # It is already redacted, and must stay equal to that of a run.
    text = yaml.safe_dump(fields, sort_keys=False, default_flow_style=None, allow_unicode=True, width=WIDTH)
    file = file_of(root, record)
    try:
        file.parent.mkdir(exist_ok=True)
        write_atomic(file, text)
    except OSError as error:
        raise UsageError(f"cannot write {file}: {error.strerror}") from error
    return file


def _places(root: Path) -> dict[str, str]:
    """Return the directories that differ between machines, as JSON writes them."""
    directories = {PROJECT: root.absolute(), HOME: Path.home()}
    return {name: json.dumps(str(path))[1:-1] for name, path in directories.items() if path.name}


def _without_places(run: dict[str, Any], root: Path) -> Any:
    text = json.dumps(run)
    for name, directory in _places(root).items():
        text = re.sub(rf"(?<![\w./}}-]){re.escape(directory)}(?=/)", name, text)
    return json.loads(text)


def _with_places(spec: RunSpec, root: Path) -> RunSpec:
    text = json.dumps(msgspec.to_builtins(spec))
    for name, directory in _places(root).items():
        text = text.replace(f"{name}/", f"{directory}/")
    return msgspec.json.decode(text, type=RunSpec)
