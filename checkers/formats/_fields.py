"""Maps the field names in a history file to the standard ones, and accounts for all other fields.

If a file stores values in ``v`` instead of ``value``, checkers would see only nulls. So ``Fields`` keeps a sample of
the ops that have a field which is not read, for the rule in ``_unread``.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

from checkers.columns import INVOKE, LIST, NEMESIS, NIL, TYPES, History
from checkers.formats._vocabulary import (
    FIELDS,
    FIELDS_MAX,
    FLAGS,
    NOTES,
    OUTCOMES,
    ROLES,
    role_of,
    sense_of,
    time_of,
)
from checkers.history import NEMESIS as NEMESIS_NAME
from checkers.history import MalformedHistoryError
from checkers.synonyms import is_function, spelled
from checkers.unused import flags
from splitbrain_io.english import count
lazy from checkers.formats import _layout, _times

Record = dict[str, Any]

OPTION = "fields"
_STANDARD = frozenset(FIELDS)
FINAL = "final?"
"""Maelstrom's mark of the last reads"""
SEEKS = frozenset(f"seek{gap}to{gap}beginning{mark}" for gap in "-_" for mark in ("?", ""))
"""the flag with which an ``assign`` of Jepsen's kafka workload rewinds the consumer, in EDN and JSON"""
HARMLESS = frozenset({FINAL, "poll-ms", "poll_ms"})
"""fields of Jepsen's and Maelstrom's ops that are not reported as unread"""
STATED = {
    **dict.fromkeys(("initial", "init", "initialvalue", "initialstate"), "initial"),
    **dict.fromkeys(("model", "type", "datatype"), "model"),
}
"""fields of a map around the ops -> the option that they state"""
SEPARATOR = re.compile(r"[=:, ]+")
"""what ends the key in a field with the role ``key=value``"""
SAMPLE_MAX = 200
"""So many ops are kept for an unread field that tells no outcome. After that the fast parser skips the field."""


class NotAnOpError(ValueError):
    """A parsed record is not a valid operation. The message says what was expected."""


class Fields:
    """A translator of field names that also tracks which fields occur in a file.

    The arguments are the user's options. ``named`` maps a name in the file to one of ``ROLES``, or to None if the
    field is to be ignored. ``types`` maps words for outcomes to types, and ``functions`` is the option ``names``.
    """

    def __init__(
        self,
        named: Mapping[str, str | None] | None = None,
        types: Mapping[str, str] | None = None,
        functions: Mapping[str, str | None] | None = None,
    ) -> None:
        """Raises ValueError if ``named`` or ``types`` is malformed."""
        self.named = {} if named is None else named
        if not isinstance(self.named, Mapping) or not all(
            name in (*ROLES, None) for name in self.named.values()
        ):
            raise ValueError(
                f"{OPTION}: expected a map from the file's field names to {', '.join(ROLES)} or null, got {named!r}"
            )
        if not isinstance(types or {}, Mapping) or not all(kind in TYPES for kind in (types or {}).values()):
            raise ValueError(
                f"types: expected a map from the file's outcomes to {', '.join(TYPES)}, got {types!r}"
            )
        self.types = {word.lower(): kind for word, kind in (types or {}).items()}
        self.functions = functions if isinstance(functions, Mapping) else {}
        self.is_literal = types is None and all(
            role in (*FIELDS, None) and "." not in name for name, role in self.named.items()
        )
        """whether the options do no more than rename fields, so that the readers of Jepsen's layout can apply them"""
        self.met: set[str] = set()
        """The standard fields that occurred in at least one op."""
        self.passed: dict[str, list[Record]] = {}
        """the fields that no checker reads, in the order of their first occurrence, each with its first ops"""
        self.stated: dict[str, tuple[str, Any]] = {}
        """the model and the initial state, if a map around the ops names them"""
        self.final: list[Record] = []
        """the ops that are marked as final"""
        self.skipped: dict[str, None] = {}
        """the fields that the fast parser may skip"""
        self.markers = 0
        """the number of comments, and of records that are not ops"""
        self.is_foreign = False
        """whether the records are in another layout than Jepsen's, so that only ``_records`` can read them"""
        self._renames = self.named
        self._used: set[str] = set()
        self.is_translated = self.has_ties = False
        """whether ``_records`` read the file, and whether it found operations with equal times"""
        self.filled: set[str] = set()
        """the roles that no field has, but that ``_records`` filled in"""
        self.stand_ins: set[str] = set()
        """the processes that ``_records`` made up for operations without one, in a file where others have one"""
        self.is_table = False
        """whether the file is CSV, which a spreadsheet may have saved"""
        self.is_split = False
        """whether the ops are in several lists, so that only times can order them"""

    def role(self, name: str) -> str | None:
        """Return what a field is, by the option ``fields`` or else by its name alone."""
        return self.named.get(name) or (time_of(name) or (role_of(name),))[0]

    def may_be_outcome(self, name: str) -> bool:
        """Return whether an unread field may overrule ``ok``. Jepsen gives an ``exception`` only to other types."""
        is_named = spelled(name) in (*FLAGS, *NOTES) or sense_of(name) == "outcome"
        return self.is_translated or (is_named and name != "exception")

    def met_all(self) -> None:
        """Mark all standard fields as present. For formats with a fixed set of fields."""
        self.met.update(FIELDS)

    def declare(self, names: Iterable[str]) -> None:
        """Note the columns of a table, whose cells may all be empty."""
        for name in names:
            self._used.add(name)
            if (standard := self.named.get(name, name)) in FIELDS:
                self.met.add(str(standard))

    def translated(self, roles: Mapping[str, str | None]) -> None:
        """Note that ``_records`` has applied ``roles``, so that the ops to come have standard names."""
        self._used.update(roles)
        self._renames, self.is_translated = {}, True

    def lists_of_ops(self, record: Any) -> list[str]:
        """If ``record`` is not an op, name its longest list of maps, and the lists with the same fields."""
        if not isinstance(record, dict) or _are_of_an_op(tuple(record)):
            return []
        lists = {
            name: {field for item in items for field in item}
            for name, items in record.items()
            if isinstance(items, list) and items and name != "value"
            if all(isinstance(item, dict) and len(item) > 2 for item in items)
        }
        longest = lists.get(max(lists, key=lambda name: len(record[name]), default=""), set())
        return [name for name, some in lists.items() if 4 * len(some & longest) >= 3 * len(some | longest)]

    def around(self, record: Record, ops: Collection[str] | None = None) -> None:
        """Note what a header states, or a map that holds the lists ``ops``."""
        self._used.update(record)
        for name, item in record.items():
            role = None if name in self.named or (name, ops) == ("type", None) else STATED.get(spelled(name))
            if role == "initial" or (role == "model" and isinstance(item, str)):
                self.stated[role] = name, item
            elif ops and name not in ops:
                self.passed[name] = []

    def is_marker(self, form: Any, *, is_first: bool) -> bool:
        """Return whether a record is a marker between ops, such as ``{"stage": "repair"}``, and count it.

        Sets ``is_foreign`` if it shows that the file is not in Jepsen's layout.
        """
        if not isinstance(form, dict):
            return False
        found = {self.named.get(name, name): item for name, item in form.items()}
        kind, time = found.get("type"), found.get("time")
        kind = kind.strip().lower() if isinstance(kind, str) else None
        others = [name for name in form if name not in FIELDS and name not in self.named]
        if kind in TYPES and not others and type(time) is int:
            return False
        times = {timed[0] for name in others if (timed := time_of(name)) and is_time(form[name])}
        roles = {*found, *map(role_of, others)}
        is_whole = time is None or type(time) is int or (type(time) is float and time.is_integer())
        is_txn = kind in TYPES[:3] or (kind == "info" and isinstance(found.get("value"), list))
        is_event = len(times) > 1 or (kind != "info" and spelled(kind) in OUTCOMES)
        is_op = is_txn or roles & {"process", "f", "id"} or (is_event and roles & {"key", "value"})
        if not (is_op or self.lists_of_ops(form)) and (others or kind == "info"):
            self.markers += 1
            self.around(form)
            return True
        self.is_foreign |= (
            (kind != "invoke" and {"call", "return"} <= times and is_first)
            or (not is_whole and is_time(time))
            or (kind not in TYPES and (bool(others) or spelled(kind) in OUTCOMES))
        )
        return False

    def known(self, form: Mapping[str, Any]) -> dict[str, Any]:
        """Rename a record's fields and drop the unknown ones. Raises NotAnOpError if two map to the same name."""
        if not self._renames and _STANDARD.issuperset(form):
            self.met.update(form)
            return dict(form)
        found: dict[str, Any] = {}
        others = {}
        for name, item in form.items():
            standard = self._renames.get(name, name)
            if name in self._renames:
                self._used.add(name)
            if standard not in FIELDS:
                others[name] = item
            elif found.get(standard) is None:
                found[standard] = item
            elif item is not None:
                raise NotAnOpError(
                    f"two fields both map to `{standard}`; use the option `{OPTION}` to map one of them to null"
                )
        self.met.update(found)
        for name in [name for name in others if name in SEEKS and name not in self.named]:
            # It must never be skipped. The checker forgets a consumer's positions if the keys are not a list.
            if others.pop(name) is True and found.get("f") == "assign":
                found["value"] = {"seek-to-beginning": found.get("value")}
        if FINAL not in self.named and others.pop(FINAL, None) in (True, "true"):
            self.final.append(dict(found))
        record = {**others, **found}
        for name in others:
            sample = self.passed.setdefault(name, [])
            is_full = len(sample) >= SAMPLE_MAX and not self.may_be_outcome(name)
            if not is_full and found.get("process") != NEMESIS_NAME:
                sample.append(record)
            if is_full or name in self.named:
                self.skipped[name] = None
        if len(self.passed) > FIELDS_MAX:
            raise NotAnOpError(
                f"the ops have more than {FIELDS_MAX:,} fields; remove those that no checker reads"
            )
        return found

    @property
    def unread(self) -> list[str]:
        """The names of the file's unknown fields, except those that the user chose to ignore."""
        return [name for name in self.passed if name not in self.named and name not in HARMLESS]

    def final_from(self, history: History) -> int | None:
        """Return the index of the first operation that is marked as final, or None.

        In a file without indexes, the marked operations are taken to be the last ones.
        """
        invoked = [op for op in self.final if op.get("type") == "invoke"]
        if invoked and type(index := invoked[0].get("index")) is int:
            return index
        indexes = history.index[(history.type == INVOKE) & (history.process != NEMESIS)]
        return int(indexes[-len(invoked or self.final) :][0]) if self.final and len(indexes) else None

    def notes(self) -> list[str]:
        """Name what was not read."""
        found = [f"fields not read: {', '.join(self.unread)}"] if self.unread else []
        return found + ([f"{count(self.markers, 'comment or marker line')} skipped"] if self.markers else [])

    def check(self, history: History, path: Path) -> None:
        """Raise MalformedHistoryError if a required field, such as ``value``, seems to be misnamed in the file."""
        for name in self.named:
            if name not in self._used:
                raise ValueError(f"{OPTION}: no op has a field {name!r}")
        unread = self.unread
        if not unread:
            return
        proposed = self.proposed()
        lacking = [name for name in ("process", "f", "value") if name not in self.met]
        if "f" in lacking and _looks_transactional(history):
            lacking.remove("f")
        lacking += ["key"] if "key" in proposed.values() and "key" not in self.met else []
        if lacking:
            rest = [name for name in unread if name not in proposed and sense_of(name) != "metadata"]
            proposed |= {
                n: "f" for n in rest if "f" in lacking and any(is_function(r[n]) for r in self.passed[n])
            }
            open_roles = [role for role in lacking if role not in proposed.values()]
            if len(rest) == len(open_roles) == 1:
                proposed[rest[0]] = open_roles[0]
            option = flags({OPTION: self.named}, {OPTION: proposed or dict.fromkeys(unread)})
            raise MalformedHistoryError(
                f"{path}:1:1: no op has a field for {', '.join(lacking)} (fields not read: "
                f"{', '.join(unread)}). Map these fields with {option}; to ignore a field, map it to null"
            )

    def proposed(self) -> dict[str, str | None]:
        """Guess the roles of the unread fields from their names and values."""
        unread = dict.fromkeys(self.unread)
        if self.is_translated or not unread:
            return {}
        records = {id(record): record for name in unread for record in self.passed[name]}
        sample = [
            {name: item for name, item in record.items() if name in FIELDS or name not in self.named}
            for record in records.values()
        ]
        roles = _layout.guessed(_layout.flattened(sample, {}), {})
        found = {name: role for name, role in roles.items() if name.split(".")[0] in unread}
        if "process" in {*self.met, *found.values()}:
            found = {name: role for name, role in found.items() if role != "id"}
        for name, role in found.items():
            if role == "output" and "value" not in found.values() and self.replaces(name, "value"):
                found[name] = "value"
        return found

    def replaces(self, name: str, role: str) -> bool:
        """Return whether the field ``name`` has values, but only in ops that have no ``role``."""
        having = [record for record in self.passed.get(name, ()) if record[name] is not None]
        return bool(having) and all(record.get(role) is None for record in having)


@lru_cache(maxsize=256)
def _are_of_an_op(names: tuple[str, ...]) -> bool:
    return any(role_of(name) in ("process", "f") for name in names)


def is_time(value: Any) -> bool:
    return _times.parsed(value) is not None


def _looks_transactional(history: History) -> bool:
    """Return whether all client values are lists or null, as in transaction histories, which may omit ``f``."""
    kinds = history.value.kind[history.process != NEMESIS]
    return bool(((kinds == LIST) | (kinds == NIL)).all() and (kinds == LIST).any())
