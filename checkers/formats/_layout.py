"""Guesses what the fields of a file's records are, from their names and values."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any

from checkers.formats import _times
from checkers.formats._vocabulary import (
    FIELDS,
    FLAGS,
    INPUT_NAMES,
    OUTCOME_NAMES,
    OUTCOMES,
    OUTPUT_NAMES,
    PREVIOUS_NAMES,
    role_of,
    time_of,
)
from checkers.synonyms import is_function, spelled, usual

Record = dict[str, Any]
Named = Mapping[str, str | None]

DISTINCT_MAX = 200
"""how many distinct values of a field are examined"""
DEPTH_MAX = 3
IDENTIFYING = frozenset({"process", "id", "index", "f", "type", "key", "key-part", "node", "error"})


def flattened(records: Sequence[Record], named: Named) -> list[Record]:
    """Replace maps that hold parts of the operation by their entries, under names such as ``input.key``."""
    found = list(records)
    for _ in range(DEPTH_MAX):
        opened = {
            name
            for record in found
            for name, value in record.items()
            if isinstance(value, dict) and _has_parts(name, value, named)
        }
        if not opened:
            break
        found = [
            {
                k: v
                for name, value in record.items()
                for k, v in _parts(name, value, opens=name in opened).items()
            }
            for record in found
        ]
    return found


def _has_parts(name: str, value: Record, named: Named) -> bool:
    if (is_opened := any(other.startswith(f"{name}.") for other in named)) or name in named:
        return is_opened
    leaf = spelled(name.rpartition(".")[2])
    if leaf in ("value", "data", "payload"):
        return any(role_of(inner) == "f" for inner in value)
    if leaf not in (*INPUT_NAMES, *OUTPUT_NAMES, *OUTCOME_NAMES, "invoke", "invocation"):
        return False
    return _tag(value) is not None or any(role_of(inner) or spelled(inner) in FLAGS for inner in value)


def _tag(value: Record) -> str | None:
    """Return the tag of a union as Rust and others write it: ``{"Put": {"key": "x"}}`` or ``{"Ok": 3}``."""
    if len(value) != 1:
        return None
    ((tag, inner),) = value.items()
    is_outcome = (
        tag[:1].isupper() and spelled(tag) in OUTCOMES and not isinstance(inner, bool) and not role_of(tag)
    )
    return tag if is_function(tag) or is_outcome or (tag == "Err" and inner) else None


def _parts(name: str, value: Any, *, opens: bool) -> Record:
    if not opens or not isinstance(value, dict):
        return {name: value}
    tag = _tag(value)
    if tag is None:
        return {f"{name}.{inner}": item for inner, item in value.items()}
    inner = value[tag] if isinstance(value[tag], dict) else {"value": value[tag]}
    return {
        f"{name}.{'op' if is_function(tag) else 'status'}": tag,
        **{f"{name}.{k}": v for k, v in inner.items()},
    }


def guessed(records: Sequence[Record], named: Named) -> dict[str, str | None]:
    """Return the role of each field that has one: as in ``named``, the user's option, or else by a guess.

    Two fields get the same role only if no record has both, except for ``type``.
    """
    values: dict[str, dict[str, Any]] = defaultdict(dict)
    for record in records:
        for name, value in record.items():
            seen = values[name]
            if value is not None and len(seen) < DISTINCT_MAX and (text := repr(value)) not in seen:
                seen[text] = as_integer(value)
    roles = {name: role for name, role in named.items() if name in values}
    guesses = {name: _role(name, [*seen.values()]) for name, seen in values.items() if name not in named}
    if "call" in guesses.values() and "return" not in {*guesses.values(), *roles.values()}:
        guesses = {name: "time" if role == "call" else role for name, role in guesses.items()}
    if sum(role == "return" for role in guesses.values()) > 1:
        guesses |= {name: "output" for name in guesses if spelled(name) in ("ret", "response")}
    for name in sorted(guesses, key=lambda name: (guesses[name] != name, not _has_functions(values[name]))):
        role = guesses[name]
        rivals = [other for other, taken in roles.items() if taken == role and role != "type"]
        if role and not any(
            r.get(name) is not None and r.get(o) is not None for o in rivals for r in records
        ):
            roles[name] = role
    _settle_expected(records, roles, named)
    return {name: roles[name] for name in values if name in roles}


def as_integer(value: Any) -> Any:
    """Return a whole float as an integer, and any other value as it is."""
    return int(value) if type(value) is float and value.is_integer() else value


def normalize_ids(records: Sequence[Record], roles: Named) -> None:
    """Rewrite the fields that identify something, so that ``0.0``, as pandas writes it, is the same as ``0``.

    A process that is neither an integer nor a name, such as ``1.5`` or ``["host", 80]``, is named by its text.
    """
    for name, role in roles.items():
        for record in records if role in IDENTIFYING else ():
            if isinstance(record.get(name), (float, list)):
                value = as_integer(record[name])
                record[name] = str(value) if role == "process" and type(value) is not int else value


def _has_functions(values: Mapping[str, Any]) -> bool:
    return any(map(is_function, values.values()))


def _role(name: str, values: Sequence[Any]) -> str | None:
    *parents, last = name.split(".")
    leaf, role = spelled(last), role_of(last)
    words = [spelled(value) in OUTCOMES for value in values if isinstance(value, str) and value]
    booleans = bool(values) and all(isinstance(value, bool) for value in values)
    if (timed := _time_role(parents, last, values)) is not None:
        return timed
    if leaf in FLAGS or (booleans and leaf in OUTCOMES and role is None):
        return "type" if all(value in (True, False) for value in values) else None
    may_be_function = role == "f" or leaf in (*OUTCOME_NAMES, *INPUT_NAMES, "name")
    if may_be_function and any(map(is_function, values)) and all(isinstance(v, str | int) for v in values):
        return None if any(spelled(parent) in OUTPUT_NAMES for parent in parents) else "f"
    if leaf in OUTCOME_NAMES and (any(words) or booleans or leaf in ("status", "outcome", "statuscode")):
        return "type"
    if (role in ("output", "return", "f") or leaf in OUTPUT_NAMES) and words and sum(words) == len(values):
        return "type"
    if role in ("type", "f"):
        return "f" if all(isinstance(value, str | int) for value in values) else None
    if role == "return" or (role == "value" and any(spelled(parent) in OUTPUT_NAMES for parent in parents)):
        return "output"
    if role == "index" and name != role:
        return None
    if role in ("call", "time") and name not in FIELDS:
        return None
    if role == "process" and any(isinstance(value, dict) for value in values):
        return None
    if role == "id" and not all(isinstance(value, str | int | float) for value in values):
        return None
    return role if role != "found" or booleans else None


def _time_role(parents: Sequence[str], last: str, values: Sequence[Any]) -> str | None:
    """Return ``call``, ``return`` or ``time`` if the field is one. ``response.time`` is the time of the return."""
    timed = time_of(last)
    if timed is None or not values or spelled(last) in ("res", "reply", "resp"):
        return None
    times = [_times.parsed(value) is not None for value in values if value != ""]
    if 2 * sum(times) <= len(times):
        return None
    outer = time_of(parents[-1]) if parents else None
    if parents and (timed[0] != "time" or outer is None):
        return None
    return (outer or timed)[0]


def _settle_expected(records: Sequence[Record], roles: dict[str, str | None], named: Named) -> None:
    """Keep the role ``expected`` for fields of a cas. Elsewhere ``old`` is a result, and ``from`` is unknown."""
    if "expected" not in roles.values():
        return
    fs = [name for name, role in roles.items() if role == "f"]
    swaps = [record for record in records if any(usual(str(record.get(f))) == "cas" for f in fs)]
    for name in [name for name, role in roles.items() if role == "expected" and name not in named]:
        is_result = any(spelled(parent) in OUTPUT_NAMES for parent in name.split(".")[:-1])
        if is_result or not any(name in record for record in swaps):
            if spelled(name.rpartition(".")[2]) in PREVIOUS_NAMES:
                roles[name] = "output"
            else:
                del roles[name]
