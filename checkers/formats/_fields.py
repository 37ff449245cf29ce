"""Maps the field names in a history file to the standard ones, and accounts for all other fields.

If a file stores values in ``v`` instead of ``value``, checkers would see only nulls. So ``Fields`` keeps a sample of
the ops that have a field which is not read, and reports what each such field may be (checkers/unused.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from checkers.columns import LIST, NEMESIS, NIL, TYPES, History
from checkers.formats._vocabulary import FIELDS, OUTCOMES, ROLES, is_incidental, role_of, time_of
from checkers.formatting import plural
from checkers.history import NEMESIS as NEMESIS_NAME
from checkers.history import MalformedHistoryError
from checkers.synonyms import spelled, usual
from checkers.unused import ANY, ERROR, INVALID, Then, Unused, flags

Record = dict[str, Any]

OPTION = "fields"
FINAL = "final?"
"""Maelstrom's mark of the last reads, which harness/cli/inference.py finds in the file's text"""
STATED = {
    **dict.fromkeys(("initial", "init", "initialvalue", "initialstate"), "initial"),
    **dict.fromkeys(("model", "type", "datatype"), "model"),
}
"""fields of a map around the ops -> the option that they state"""
SAMPLE_MAX = 200
"""So many ops are kept for each field that is not read. After that the fast parser skips the field."""
TRIED_MAX = 8
"""how many fields are tried in the place of standard ones"""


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
        self.skipped: list[str] = []
        """the fields that the fast parser may skip"""
        self.markers = 0
        """the number of comments, and of records that are not ops"""
        self.is_foreign = False
        """whether the records are in another layout than Jepsen's, so that only ``_records`` can read them"""
        self._renames = self.named
        self._used: set[str] = set()
        self._is_translated = False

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
        self._renames, self._is_translated = {}, True

    @property
    def by_hand(self) -> bool:
        """Whether the user remapped a standard field name, in which case the fast parser cannot be used."""
        return any(name in FIELDS for name in self.named)

    def list_of_ops(self, record: Any) -> str | None:
        """If ``record`` is not an op but holds a list of them, return the name of that list."""
        if not isinstance(record, dict) or any(role_of(name) in ("process", "f") for name in record):
            return None
        lists = [
            name
            for name, items in record.items()
            if isinstance(items, list)
            and items
            and name != "value"
            and all(isinstance(item, dict) and len(item) > 2 for item in items)
        ]
        return max(lists, key=lambda name: len(record[name]), default=None)

    def around(self, record: Record, ops: str) -> None:
        """Note the other fields of a map that holds the list of ops under the name ``ops``."""
        self._used.update(record)
        for name, item in record.items():
            role = None if name in self.named else STATED.get(spelled(name))
            if role == "initial" or (role == "model" and isinstance(item, str)):
                self.stated[role] = name, item
            elif name != ops:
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
        times = {timed[0] for name in others if (timed := time_of(name)) and _is_time(form[name])}
        roles = {*found, *map(role_of, others)}
        is_whole = time is None or type(time) is int or (type(time) is float and time.is_integer())
        if (
            (kind != "invoke" and {"call", "return"} <= times and is_first)
            or (not is_whole and _is_time(time))
            or (kind not in TYPES and spelled(kind) in OUTCOMES and roles & {"process", "f", "id"})
            or self.list_of_ops(form) is not None
        ):
            self.is_foreign = True
            return False
        is_data = "value" in found and (kind != "info" or isinstance(found["value"], list))
        if (
            kind not in TYPES[:3]
            and (others or kind == "info")
            and not is_data
            and not roles & {"process", "key"}
            and "f" not in found
            and len(times) < 2
        ):
            self.markers += 1
            return True
        self.is_foreign |= kind not in TYPES and is_first and bool(others)
        return False

    def known(self, form: Mapping[str, Any]) -> dict[str, Any]:
        """Rename a record's fields and drop the unknown ones. Raises NotAnOpError if two map to the same name."""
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
        for name in others:
            sample = self.passed.setdefault(name, [])
            if len(sample) < SAMPLE_MAX and found.get("process") != NEMESIS_NAME:
                sample.append({**others, **found})
            if (name in self.named or len(sample) == SAMPLE_MAX) and name not in self.skipped:
                self.skipped.append(name)
        return found

    @property
    def unread(self) -> list[str]:
        """The names of the file's unknown fields, except those that the user chose to ignore."""
        return [name for name in self.passed if name not in self.named and name != FINAL]

    def notes(self) -> list[str]:
        """Name what was not read."""
        found = [f"fields not read: {', '.join(self.unread)}"] if self.unread else []
        return found + ([f"{plural(self.markers, 'comment or marker line')} skipped"] if self.markers else [])

    def check(self, history: History, path: Path) -> None:
        """Raise MalformedHistoryError if a required field, such as ``value``, seems to be misnamed in the file."""
        for name in self.named:
            if name not in self._used:
                raise ValueError(f"{OPTION}: no op has a field {name!r}")
        unread = self.unread
        if not unread:
            return
        proposed = self._proposed()
        lacking = [name for name in ("process", "f", "value") if name not in self.met]
        if "f" in lacking and _looks_transactional(history):
            lacking.remove("f")
        lacking += [name for name in ("key", "time") if name in proposed.values() and name not in self.met]
        if "time" in lacking and not _grouped_by_process(history):
            lacking.remove("time")
        if lacking:
            rest = [name for name in unread if name not in proposed and not is_incidental(name)]
            open_roles = [role for role in lacking if role not in proposed.values()]
            if len(rest) == len(open_roles) == 1:
                proposed[rest[0]] = open_roles[0]
            option = flags({OPTION: self.named}, {OPTION: proposed or dict.fromkeys(unread)})
            raise MalformedHistoryError(
                f"{path}:1:1: no op has a field for {', '.join(lacking)} (fields not read: "
                f"{', '.join(unread)}). Map these fields with {option}; to ignore a field, map it to null"
            )

    def _proposed(self) -> dict[str, str | None]:
        """Guess the roles of the unread fields from their names and values."""
        if self._is_translated:
            return {}
        sample = [record for name in self.unread for record in self.passed[name]]
        sample = [
            {name: item for name, item in record.items() if name in FIELDS or name not in self.named}
            for record in sample
        ]
        from checkers.formats import _layout  # noqa: PLC0415 (most files need no guess)

        roles = _layout.guessed(_layout.flattened(sample, {}), {})
        found = {name: role for name, role in roles.items() if name.split(".")[0] in self.unread}
        if "process" in {*self.met, *found.values()}:
            found = {name: role for name, role in found.items() if role != "id"}
        for name, role in found.items():
            if role == "output" and "value" not in found.values() and self._replaces(name, "value"):
                found[name] = "value"
        return found

    def _replaces(self, name: str, role: str) -> bool:
        """Return whether the field ``name`` has values, but only in ops that have no ``role``."""
        having = [record for record in self.passed.get(name, ()) if record[name] is not None]
        return bool(having) and all(record.get(role) is None for record in having)

    def unused(self) -> Iterator[Unused]:
        """Describe the unread fields that may be standard ones under another name."""
        proposed = self._proposed() if self.unread else {}
        names = list(dict.fromkeys(name.split(".")[0] for name in proposed))
        if proposed:
            reads = [record for name in names for record in self.passed[name] if _is_answered_read(record)]
            results = {*proposed.values()} <= {"output", "value"} and all(
                r.get("value") is None for r in reads
            )
            then = (
                Then.USE
                if results
                and any(role_of(name) == "output" or proposed.get(name) == "output" for name in names)
                else Then.REFUSE
            )
            yield _unread(names, ANY, then, [proposed])
        for name in [name for name in self.unread if self.passed[name]][:TRIED_MAX]:
            roles = [role for role in self._possible_roles(name) if proposed.get(name) != role]
            if self._is_translated and not is_incidental(name):
                # ``_records`` fills in a result or a process that is missing, so the sample does not show the gap.
                yield _unread([name], INVALID | {ERROR}, Then.REFUSE, [{name: "output"}, {name: "process"}])
            # Keys and times that split a history at random would make a correct one invalid, but not the reverse.
            for could_change, some in (
                (ANY, [r for r in roles if r in self.met or r in ("type", "output")]),
                (INVALID | {ERROR}, [r for r in roles if r not in self.met and r != "output"]),
            ):
                if some:
                    yield _unread([name], could_change, Then.REFUSE, [{name: role} for role in some])

    def _possible_roles(self, name: str) -> Iterator[str]:
        sample = [record for record in self.passed[name] if record[name] is not None]
        values = [record[name] for record in sample]
        kinds = {str(record.get("type")).lower() for record in sample}
        if is_incidental(name) or not sample:
            return
        is_plain, is_invoked = all(isinstance(value, int | str) for value in values), "invoke" in kinds
        if (
            kinds & {"invoke", "ok"}
            and self._replaces(name, "value")
            and not all(spelled(v) in OUTCOMES for v in values)
        ):
            yield "value"
        elif (reads := [record for record in sample if _is_answered_read(record)]) and all(
            r.get("value") is None for r in reads
        ):
            yield "output"
        requests = [record for record in sample if record.get("type") == "invoke"]
        if self._is_translated and requests and all(record.get("value") is None for record in requests):
            yield "value"  # the record's result has a field of its own
        if is_plain and is_invoked and self._replaces(name, "key"):
            yield "key"
        yield from (role for role in ("process", "f") if is_plain and self._replaces(name, role))
        if all(map(_is_time, values)):
            yield from (role for role in ("time", "index") if self._replaces(name, role))
        if any(value is False for value in values) and all(usual(str(r.get("f"))) == "cas" for r in sample):
            yield "output"
        if (
            usual(str(sample[0].get("f"))) == "cas"
            and is_invoked
            and not isinstance(sample[0].get("value"), list)
        ):
            yield "expected"


def _unread(
    names: Sequence[str], could_change: frozenset[str], then: Then, readings: Sequence[Any]
) -> Unused:
    what = f"the field{'s' * (len(names) > 1)} {', '.join(names)} may hold " + " or ".join(
        dict.fromkeys(f"the {role}" for one in readings for role in one.values())
    )
    return Unused(
        what,
        could_change,
        then,
        [{OPTION: one} for one in readings],
        {OPTION: dict.fromkeys(names)},
        quiet=True,
    )


def _is_time(value: Any) -> bool:
    from checkers.formats import _times  # noqa: PLC0415 (slow to import, and most files have integer times)

    return _times.parsed(value) is not None


def _is_answered_read(record: Record) -> bool:
    return str(record.get("type")).lower() == "ok" and usual(str(record.get("f"))) in (
        "read",
        "dequeue",
        "pop",
    )


def _grouped_by_process(history: History) -> bool:
    """Return whether the lines of each process are contiguous, as if every client had written its own file."""
    process = history.process
    return int((process[1:] != process[:-1]).sum()) + 1 == len(set(process.tolist()))


def _looks_transactional(history: History) -> bool:
    """Return whether all client values are lists or null, as in transaction histories, which may omit ``f``."""
    kinds = history.value.kind[history.process != NEMESIS]
    return bool(((kinds == LIST) | (kinds == NIL)).all() and (kinds == LIST).any())
