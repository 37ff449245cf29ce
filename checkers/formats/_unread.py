"""The rule for fields that no checker reads: no verdict may depend on one (see checkers/unused.py).

A field that a role of the option ``fields`` could describe is tried in that role. One that belongs to an operation's
input or output, but fits no role, could mean anything, so the user must say that it does not matter.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import combinations, product
from typing import Any

from checkers.columns import NEMESIS, OK, History
from checkers.formats._fields import OPTION, Fields, Record, is_time
from checkers.formats._vocabulary import FLAGS, NOTES, OUTCOMES, OUTPUT_NAMES, role_of, sense_of, time_of
from checkers.synonyms import is_function, spelled, usual
from checkers.unused import ANY, ERROR, INVALID, NOT_INVALID, VALID, Options, Then, Unused, merged

Readings = Sequence[tuple[str, Options]]
"""options that read some fields, each after the names of these fields"""
_TROUBLE = re.compile(
    r"(?i)time[d _-]*out|deadline|error|\berr|exception|fail|refus|reject|denied|declin|abort|cancel|conflict|busy"
    r"|\bno[t _]|n't|cannot|unable|unavail|unauth|forbid|invalid|mismatch|exceed|throttl|read.?only|roll.*back|full"
)
"""a note with such a word may be an outcome"""
_SERVER = re.compile(
    r"(?i)(?:n|node|server|host|replica|peer)[-_]?\d+(?:\.[a-z][\w.-]*)?(?::\d+)?|(?:localhost|\d+(?:\.\d+){3})(?::\d+)?"
    r"|leader|follower|learner|primary|secondary|replica|standby"
)
"""a field whose values all look like this says where operations were served, unless its name says otherwise"""
TRIED_MAX = 64
"""how many readings of one kind are tried"""
_QUERIES = ("read", "dequeue", "pop", "contains", "txn")
"""the functions whose results are always checked"""


def unused(fields: Fields, history: History) -> Iterator[Unused]:
    """Describe the unread fields that are not metadata. If no op has a value, any field may hold it."""
    is_empty = not history.value.kind.any()
    samples = {
        name: sample
        for name in fields.unread
        if (sample := [r for r in fields.passed[name] if r[name] not in (None, "", [], {})])
        and (sense_of(name) != "metadata" or is_empty or any(_TROUBLE.search(str(r[name])) for r in sample))
    }
    ignore = {OPTION: dict.fromkeys(samples)}
    functions = len({*history.f[history.process != NEMESIS].tolist()})

    def doubt(found: Readings, what: str, verdicts: frozenset[str], then: Then) -> Unused:
        # Each reading ignores the other fields, so that one option settles all of them.
        readings = [merged(ignore, one) for _, one in found[-TRIED_MAX:] if one]
        names = ", ".join(dict.fromkeys(name for some, _ in found for name in some.split(", ")))
        what = f"{what} may be in a field that was not read ({names})"
        return Unused(what, verdicts if found else frozenset(), then, readings, ignore, quiet=True)

    if proposed := fields.proposed():
        names = list(dict.fromkeys(name.split(".")[0] for name in proposed))
        is_result = {*proposed.values()} <= {"output", "value"} and "output" in map(role_of, names)
        is_vacant = all(r.get("value") is None for n in names for r in fields.passed[n] if _is_result(r))
        what = f"the field {', '.join(names)} may hold the {' or the '.join(map(str, proposed.values()))}"
        then = Then.USE if is_result and is_vacant else Then.REFUSE
        yield Unused(what, ANY, then, [{OPTION: proposed}], {OPTION: dict.fromkeys(names)}, quiet=True)
    roles = {name: some for name in samples if (some := _roles(fields, name, samples[name], functions))}
    numbered = [name for name in roles if name[-1].isdigit() and "value" in roles[name]]
    numbered = numbered if len(numbered) > 1 and {*map(sense_of, numbered)} <= {"input", None} else []
    mappings = [
        (", ".join(one), {OPTION: one})
        for size in (4, 3, 2, 1)
        for names in combinations([*roles][:8], size)
        for some in product(*(roles[name] for name in names))
        if all(some.count(role) == 1 for role in some if role != "key-part") and {*numbered} <= {*names}
        if (one := dict(zip(names, some, strict=True)))
    ]
    # What arg1 and arg2 mean may depend on the function. The first may be the key.
    arguments = [
        (", ".join(numbered), {OPTION: dict.fromkeys(numbered, "argument") | {numbered[0]: first}})
        for first in (("key", "argument") if numbered else ())
    ]
    what = "the " + " or ".join(dict.fromkeys(role for some in roles.values() for role in some))
    yield doubt([*arguments, *mappings[2 - TRIED_MAX :]], what, INVALID | {ERROR}, Then.REFUSE)
    yield doubt([*_missing_results(fields, samples)], "a result", INVALID, Then.REFUSE)
    # A key, a process or a time that splits a history at random could make a correct one invalid.
    splits = {"key", "key-part", "process", "time"} - fields.met
    if any(_is_result(r) and r.get("value") is not None for sample in samples.values() for r in sample):
        splits |= fields.filled  # so could other results
    safe = [(names, one) for names, one in mappings if not splits & {*one[OPTION].values()}]
    yield doubt([*arguments, *safe[2 - TRIED_MAX :]], what, NOT_INVALID, Then.REFUSE)
    oks = int((history.type == OK).sum())
    telling = filter(fields.may_be_outcome, samples)
    outcomes = [(name, one) for name in telling for one in _outcomes(fields, name, samples[name], oks)]
    yield doubt(outcomes, "the outcome of an operation", VALID | INVALID, Then.ASK)
    if fields.is_translated:
        yield doubt([*_orders(fields, samples)], "the order of operations", VALID | INVALID, Then.ASK)
    parts = {name: _part(name, sample, functions) for name, sample in samples.items()}
    # A further result only narrows what is allowed, so it cannot explain a violation.
    for part, verdicts in (("input", VALID | INVALID), ("output", VALID)):
        found: Readings = [(name, {}) for name in parts if parts[name] == part]
        yield doubt(found, f"a part of an operation's {part}", verdicts, Then.ASK)


def _type(record: Record) -> str:
    return str(record.get("type")).strip().lower()


def _is_result(record: Record) -> bool:
    return usual(str(record.get("f"))) in _QUERIES and _type(record) == "ok"


def _missing_results(fields: Fields, samples: Mapping[str, list[Record]]) -> Iterator[tuple[str, Options]]:
    """Yield the readings of fields as the results of the completions that have none, whatever their function.

    If other updates return something, such as the previous value, a missing result is checked as nil.
    """
    has_outputs = fields.is_translated and "output" not in fields.filled
    role = "output" if has_outputs else "value"
    names = [
        name
        for name, sample in samples.items()
        if {*map(_type, sample)} & {"invoke", "ok"} == {"ok"}
        and (has_outputs or fields.replaces(name, "value"))
    ]
    if len(names) > 1:
        yield ", ".join(names), {OPTION: dict.fromkeys(names, role)}
    for name in names:
        yield name, {OPTION: {name: role}}


def _roles(fields: Fields, name: str, sample: list[Record], functions: int) -> list[str]:
    """Return the roles that are vacant in the ops that have the field, and that its values fit."""
    values = [record[name] for record in sample]
    requests = [record for record in sample if _type(record) == "invoke"]
    swaps = [record for record in requests if usual(str(record.get("f"))) == "cas"]
    results = [record for record in sample if _is_result(record)]
    is_plain = all(
        type(value) in (int, str) or (type(value) is float and value.is_integer()) for value in values
    )
    is_common = len({str(record.get("f")) for record in sample}) == functions or not fields.is_translated
    is_flag = spelled(name) in FLAGS or all(usual(str(record.get("f"))) == "cas" for record in sample)
    is_for_swaps = not any(record[name] for record in requests if usual(str(record.get("f"))) != "cas")
    is_keyed = any(record.get("key") is not None for record in requests)
    is_anonymous = fields.replaces(name, "process") or all(
        str(record.get("process")) in fields.stand_ins for record in sample
    )
    fits = {
        "expected": swaps and not any(isinstance(r.get("value"), list) for r in swaps) and is_for_swaps,
        "value": requests and all(record.get("value") is None for record in requests),
        "output": (results and ("output" in fields.filled or all(r.get("value") is None for r in results)))
        or (is_flag and not fields.is_translated and any(value is False for value in values)),
        "key": requests and is_plain and fields.replaces(name, "key") and (is_common or "key" in fields.met),
        "key-part": is_plain and is_common and is_keyed and sense_of(name) in ("input", "scope", None),
        "process": is_plain and (is_anonymous or (is_common and "process" in fields.filled)),
        "f": is_plain and fields.replaces(name, "f"),
        "time": all(map(is_time, values)) and fields.replaces(name, "time"),
    }
    return [role for role in fits if fits[role]]


def proposed_types(words: Iterable[str], types: Mapping[str, str]) -> dict[str, str]:
    """Map the unknown words for outcomes to ``info``. If none is known to mean success, the commonest gets ``ok``."""
    kinds = {word: types.get(word) or OUTCOMES.get(spelled(word)) for word, _ in Counter(words).most_common()}
    unknown = [word for word, kind in kinds.items() if kind is None and word not in ("true", "false")]
    return {word: "info" if n or "ok" in kinds.values() else "ok" for n, word in enumerate(unknown)}


def _outcomes(fields: Fields, name: str, sample: list[Record], oks: int) -> Iterator[Options]:
    """Yield the readings of a field as an error (0, false or nothing mean success), a success flag or a status."""
    values = [r[name] for r in sample if _type(r) == "ok" and sense_of(name) not in ("input", "scope")]
    words = [str(value).lower() for value in values if value and not is_function(value)]
    is_flag = spelled(name) in FLAGS
    is_named = is_flag or spelled(name) in NOTES or sense_of(name) == "outcome"
    if is_flag and not all(values):
        if {usual(str(r.get("f"))) for r in sample if _type(r) == "ok" and not r[name]} == {"cas"}:
            yield {OPTION: {name: "output"}}
        yield from ({OPTION: {name: "type"}, "types": {"false": kind}} for kind in ("fail", "info"))
    elif 0 < sum(value is False for value in values) <= len(words):
        yield {OPTION: {name: "type"}}
    harmless = {w: "ok" for w in words if sense_of(name) == "metadata" and not _TROUBLE.search(w)}
    words = [word for word in words if word not in harmless]
    successes = sum(OUTCOMES.get(spelled(w)) == "ok" or (is_flag and w in ("true", "1")) for w in words)
    if 0 < successes < oks or (is_named and not successes and len(words) == oks):
        failures = proposed_types((str(r[name]).lower() for r in sample if _type(r) in ("fail", "info")), {})
        types = dict.fromkeys(failures, "fail") | proposed_types(words, fields.types)
        yield {OPTION: {name: "type"}, "types": types}
        yield {OPTION: {name: "type"}, "types": {w: k.replace("info", "fail") for w, k in types.items()}}
    elif words and not successes and (is_named or 2 * len(words) <= oks):
        known = harmless if fields.is_translated else {}  # in Jepsen's layout, the type stands for them
        for kind in ("info", "fail"):
            yield {OPTION: {name: "error"}, "types": dict.fromkeys(words, kind) | known}


def _orders(fields: Fields, samples: Mapping[str, list[Record]]) -> Iterator[tuple[str, Options]]:
    """Yield the readings of fields as other times of calls and returns, or as numbers that break ties."""
    values: dict[str, list[Any]] = {name: [r[name] for r in sample] for name, sample in samples.items()}
    times = [name for name in samples if all(map(is_time, values[name]))]
    ends = {timed[0]: name for name in times if (timed := time_of(name))}
    if {"call", "return"} <= ends.keys() and "call" not in fields.named.values():
        yield f"{ends['call']}, {ends['return']}", {OPTION: {ends["call"]: "call", ends["return"]: "return"}}
    for name in times if fields.has_ties else ():
        if sense_of(name) == "order" or 2 * len({*values[name]}) == len(values[name]):
            yield name, {OPTION: {name: "index"}}


def _part(name: str, sample: list[Record], functions: int) -> str | None:
    """Return ``input`` or ``output`` if a field's place, its name or the functions that set it say so."""
    sample = [r for r in sample if _type(r) in ("invoke", "ok") and r.get("f", "txn") != "txn"]
    sense, setters = sense_of(name), {record["f"] for record in sample if record[name]}
    if sense in ("order", "outcome", "metadata", "scope") or all(record[name] is False for record in sample):
        return None
    if sense is None and all(_SERVER.fullmatch(str(record[name])) for record in sample):
        return None
    is_constant = len(setters) == functions > 1 and len({repr(record[name]) for record in sample}) == 1
    if "." not in name and (is_constant or (sense is None and not 0 < len(setters) < functions)):
        return None
    is_asked = any(_type(record) == "invoke" for record in sample)
    return "input" if is_asked and spelled(name.partition(".")[0]) not in OUTPUT_NAMES else "output"
