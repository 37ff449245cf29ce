"""Describes messages for the diagram: which were late or duplicated, and which of a Byzantine node conflict."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from statistics import median_low
from typing import Any

from harness.diagnosis import prose
from harness.diagnosis.faults import Fault
from harness.diagnosis.message_flow import SERIALS
from harness.diagnosis.sequence.graph import Graph, Vertex, has_receiving_step
from harness.storage.messages_file import DROPPED, MESSAGE, PARTITIONED, Activity
from harness.storage.steps_file import Arrow, Conflict
from nemeses.family import HONESTY

SLOW_FACTOR, SLOW_MIN_NS = 10, 5_000_000
"""a message is late if it took this many times as long as the median, and at least this long"""
FIELDS_MAX, VALUE_MAX = 40, 1_500
SLOT = ("kind", "height", "round")
"""the fields of a signed statement, for which an honest node signs one value (docs/formats.md)"""


class Arrows:
    """Describes the messages of one run. ``conflicts`` has those that the arrows made so far refer to."""

    def __init__(self, graph: Graph, faults: Sequence[Fault]) -> None:
        self.conflicts: list[Conflict] = []
        self._byzantine = [fault for fault in faults if HONESTY in fault.takes]
        self._cuts = [strike for fault in faults for strike in fault.strikes if strike.cut_links]
        delivered = [one for step in graph.steps for one in step.received if one.kind == MESSAGE]
        self._slow_ns = max(SLOW_MIN_NS, SLOW_FACTOR * median_low(list(map(_delay_ns, delivered)) or [0]))
        self._overtaken = {_delivery(one) for one in _overtaken(delivered)}
        self._first_arrival = {_sending(one): one.step for one in reversed(delivered)}
        slots = defaultdict[object, list[Activity]](list)
        for step in graph.steps if self._byzantine else ():
            for slot, one in self._slots(step):
                slots[slot].append(one)
        self._conflict_of = {
            _sending(one): conflict
            for sent in slots.values()
            if (conflict := _conflict(sent))
            for one in sent
        }

    def is_conflicting(self, one: Activity) -> bool:
        return bool(self._conflict_of) and _sending(one) in self._conflict_of

    def is_late(self, one: Activity) -> bool:
        is_slow = _delay_ns(one) > self._slow_ns
        return has_receiving_step(one) and (is_slow or _delivery(one) in self._overtaken)

    def is_duplicate(self, one: Activity) -> bool:
        return has_receiving_step(one) and self._first_arrival.get(_sending(one), one.step) != one.step

    def arrow(self, one: Activity) -> Arrow:
        conflict = self._conflict_of.get(_sending(one))
        if conflict is not None and conflict not in self.conflicts:
            self.conflicts.append(conflict)
        return Arrow(
            kind=one.kind,
            src=one.src,
            dst=one.dst,
            type=one.type,
            fields=_shortened(_fields(one.body)),
            fate=PARTITIONED if one.fate == DROPPED and self._is_cut(one) else one.fate,
            sent=one.sent_step,
            arrived=one.step if has_receiving_step(one) else 0,
            late_ns=_delay_ns(one) if self.is_late(one) else 0,
            is_duplicate=self.is_duplicate(one),
            is_byzantine=self._is_byzantine(one),
            unsynced=one.unsynced,
            conflict=None if conflict is None else self.conflicts.index(conflict),
        )

    def _is_cut(self, one: Activity) -> bool:
        """Return whether a message was sent into a script's partition, which holds it and drops it only later."""
        sent = one.time_ns - _delay_ns(one)
        return any((one.src, one.dst) in cut.cut_links and cut.active(sent, sent) for cut in self._cuts)

    def _is_byzantine(self, one: Activity) -> bool:
        sent = one.time_ns - _delay_ns(one)
        return any(one.src in fault.targets and fault.active(sent, sent) for fault in self._byzantine)

    def _slots(self, step: Vertex) -> Iterator[tuple[object, Activity]]:
        """Yield a step's Byzantine messages, each with a key that the other versions of it share."""
        counts = Counter[tuple[str, str]]()
        for one in step.sent:
            if one.kind == MESSAGE and self._is_byzantine(one):
                counts[one.dst, one.type] += 1
                yield (one.src, one.type, _statement(one) or (step.number, counts[one.dst, one.type])), one


def _delay_ns(one: Activity) -> int:
    return 0 if one.sent_ns is None else one.time_ns - one.sent_ns


def _sending(one: Activity) -> object:
    """Return what the copies of a message have in common."""
    return one.src, one.dst, one.type, one.sent_step, one.time_ns - _delay_ns(one), repr(one.body)


def _delivery(one: Activity) -> object:
    return one.src, one.dst, one.sent_step, one.step


def _overtaken(delivered: Sequence[Activity]) -> Iterator[Activity]:
    newest: dict[tuple[str, str], int] = {}
    for one in delivered:
        if one.sent_step < newest.get((one.src, one.dst), 0):
            yield one
        else:
            newest[one.src, one.dst] = one.sent_step


def _statement(one: Activity) -> str:
    """Name the statement that a message carries, as in ``n1's prevote for height 3, round 0``; "" if it has none."""
    for part in (one.body, *one.body.values()):
        if isinstance(part, dict) and part.keys() >= {"by", *SLOT}:
            owner = "its" if part["by"] == one.src else f"{part['by']}'s"
            return f"{owner} {part['kind']} for height {part['height']}, round {part['round']}"
    return ""


def _conflict(sent: Sequence[Activity]) -> Conflict | None:
    receivers = defaultdict[tuple[tuple[str, str], ...], set[str]](set)
    for one in sent:
        receivers[tuple(pair for pair in _fields(one.body).items() if pair[0] not in SERIALS)].add(one.dst)
    if len(receivers) < 2:
        return None
    common = set.intersection(*map(set, receivers))
    versions = [
        (sorted(nodes), _shortened(dict(pair for pair in fields if pair not in common)))
        for fields, nodes in receivers.items()
    ]
    return Conflict(
        sent[0].src, _statement(sent[0]) or sent[0].type, sorted(versions, key=lambda one: one[0])
    )


def _fields(body: Mapping[str, Any]) -> dict[str, str]:
    """Return the fields of a message as text. Those of a nested object are listed one by one."""
    found: dict[str, str] = {}
    for name, value in body.items():
        if isinstance(value, dict) and 0 < len(value) < FIELDS_MAX // 4:
            found |= {f"{name}.{inner}": prose.compact(item) for inner, item in value.items()}
        else:
            found[name] = prose.compact(value)
    return found


def _shortened(fields: Mapping[str, str]) -> dict[str, str]:
    kept = {name: prose.cut(fields[name], VALUE_MAX) for name in list(fields)[:FIELDS_MAX]}
    return kept if len(kept) == len(fields) else {**kept, "…": f"{len(fields) - len(kept)} more fields"}
