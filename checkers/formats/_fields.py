"""Maps the field names in a history file to the standard ones, and detects misnamed fields.

If a file stores values in ``v`` instead of ``value``, checkers would see only nulls. A history is therefore rejected
if a required field is missing from every op and an unknown field could be a misnamed version of it. Other unknown
fields are only reported.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from checkers.columns import LIST, NEMESIS, NIL, History
from checkers.history import MalformedHistoryError

FIELDS = ("index", "time", "process", "type", "f", "key", "value", "node", "error")

OPTION = "fields"
FINAL = "final?"
"""Maelstrom's mark of the last reads, which harness/cli/inference.py finds in the file's text"""

COMMON_ALIASES = {
    **dict.fromkeys(
        ("p", "proc", "client", "clientid", "client_id", "thread", "worker", "session"), "process"
    ),
    **dict.fromkeys(("op", "operation", "function", "func", "fn", "method", "action", "command"), "f"),
    **dict.fromkeys(("k", "register", "object", "resource", "topic", "account"), "key"),
    **dict.fromkeys(("v", "val", "result", "output", "ret"), "value"),
    **dict.fromkeys(("t", "ts", "timestamp", "time_ns", "t_ns", "ts_ns"), "time"),
}
"""Field names common in other tools, mapped to the standard names. Used only for hints in error messages."""


class NotAnOpError(ValueError):
    """A parsed record is not a valid operation. The message says what was expected."""


class Fields:
    """A translator of field names that also tracks which fields occur in a file.

    ``named`` is the user's option ``fields``. It maps a name in the file to one of ``FIELDS``, or to None if the
    field is to be ignored.
    """

    def __init__(self, named: Mapping[str, str | None] | None = None) -> None:
        """Validate ``named``. Raises ValueError if it maps to anything but a standard field name or None."""
        self.named = {} if named is None else named
        if not isinstance(self.named, Mapping) or not all(
            name is None or name in FIELDS for name in self.named.values()
        ):
            raise ValueError(
                f"{OPTION}: expected a map of the file's fields to {', '.join(FIELDS)} or null, got {named!r}"
            )
        self.met: set[str] = set()
        """The standard fields that occurred in at least one op."""
        self._used: set[str] = set()
        self.passed: dict[str, None] = {}
        """the fields that no checker reads, in the order of their first occurrence"""

    def met_all(self) -> None:
        """Mark all standard fields as present. For formats with a fixed set of fields."""
        self.met.update(FIELDS)

    @property
    def by_hand(self) -> bool:
        """Whether the user remapped a standard field name, in which case the fast parser cannot be used."""
        return any(name in FIELDS for name in self.named)

    def known(self, form: Mapping[str, Any]) -> dict[str, Any]:
        """Rename a record's fields and drop the unknown ones. Raises NotAnOpError if two map to the same name."""
        found: dict[str, Any] = {}
        for name, item in form.items():
            standard = self.named.get(name, name)
            if name in self.named:
                self._used.add(name)
            if standard not in FIELDS:
                self.passed.setdefault(name)
            elif standard in found:
                raise NotAnOpError(
                    f"two fields are its {standard}; the option {OPTION} can say of one that it is null"
                )
            else:
                found[standard] = item
        self.met.update(found)
        return found

    @property
    def unread(self) -> list[str]:
        """The names of the file's unknown fields, except those that the user chose to ignore."""
        return [name for name in self.passed if name not in self.named and name != FINAL]

    def check(self, history: History, path: Path) -> None:
        """Raise MalformedHistoryError if a required field, such as ``value``, seems to be misnamed in the file."""
        for name in self.named:
            if name not in self._used:
                raise ValueError(f"{OPTION}: no op has a field {name!r}")
        unread = self.unread
        if not unread:
            return
        proposed = self._suggest_mapping(unread)
        lacking = [name for name in ("process", "f", "value") if name not in self.met]
        if "f" in lacking and _looks_transactional(history):
            lacking.remove("f")
        lacking += [name for name in ("key", "time") if name in proposed.values()]
        if "time" in lacking and not _grouped_by_process(history):
            lacking.remove("time")
        if lacking:
            known = json.dumps(proposed) if proposed else f'{{"{unread[0]}": FIELD}}'
            raise MalformedHistoryError(
                f"{path}:1:1: no op has a {', '.join(lacking)}; fields not read: {', '.join(unread)}; the option "
                f"{OPTION}={known} says what they are, null that they do not matter"
            )

    def _suggest_mapping(self, unread: list[str]) -> dict[str, str]:
        """Guess which missing standard field each unknown field stands for. Ambiguous guesses are omitted."""
        found = {name: COMMON_ALIASES[name.lower()] for name in unread if name.lower() in COMMON_ALIASES}
        meant = list(found.values())
        return {
            name: standard
            for name, standard in found.items()
            if standard not in self.met and meant.count(standard) == 1
        }


def _grouped_by_process(history: History) -> bool:
    """Return whether the lines of each process are contiguous, as if every client had written its own file."""
    process = history.process
    return int((process[1:] != process[:-1]).sum()) + 1 == len(set(process.tolist()))


def _looks_transactional(history: History) -> bool:
    """Return whether all client values are lists or null, as in transaction histories, which may omit ``f``."""
    kinds = history.value.kind[history.process != NEMESIS]
    return bool(((kinds == LIST) | (kinds == NIL)).all() and (kinds == LIST).any())
