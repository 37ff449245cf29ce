"""Shows keys and values as the nodes saw them, for a run with ``unusual_data``.

The history and the checkers have small integers in their place (harness/planning/unusual_data.py).
"""

from __future__ import annotations

import json
import re
import unicodedata
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import msgspec
from msgspec.structs import replace

from checkers.history import Op
from checkers.result import Anomaly, Result
from harness.diagnosis import prose
from harness.diagnosis.operations import Operation
from harness.planning.unusual_data import BALANCE, DAMAGED, READS, SUM, UnusualData
from nemeses.phrases import mapping
from workloads import registry as workloads

LENGTH_MAX = 48
BARE_NUMBER = re.compile(
    r"(?<![\w.#])(?<!term )(?<!client )(?<!process )(?<!entry )(?<!index )(?<!offset )\d+(?!\w|\.\d)"
)
"""a number in a checker's text that may be a stand-in"""


def of_spec(spec: Mapping[str, Any]) -> StandIns | None:
    """Return the stand-ins of a stored run; None if the nodes got the data that its history has."""
    options, workload = mapping(spec.get("options")), str(spec.get("workload", "register"))
    seed, size = options.get("unusual_data"), options.get("value_bytes", 0)
    if not (seed and isinstance(seed, int) and isinstance(size, int) and workload in READS):
        return None
    return StandIns(UnusualData(seed, workload, workloads.get(workload).requests, size, None))


def _shown(data: Any) -> Any:
    """Return data as JSON text, which keeps 1, 1.0 and true apart, and so do strings that only look alike."""
    if type(data) is int:
        return data
    text = json.dumps(data, ensure_ascii=False)
    if not (text.isprintable() and unicodedata.is_normalized("NFC", text)):
        text = json.dumps(data)
    if len(text) > LENGTH_MAX:
        text = f"{text[:4]}\u2026{text[-7:]} ({len(data):,} characters)" if isinstance(data, str) else text
    return msgspec.Raw(text.encode())


def _each(convert: Callable[[Any], Any], data: Any) -> Any:
    return [*map(convert, data)] if isinstance(data, list) else convert(data)


class StandIns:
    """Replaces the stand-ins in operations and in what checkers say about them."""

    def __init__(self, data: UnusualData) -> None:
        self._data = data

    def key(self, key: Any) -> Any:
        return None if key is None else _shown(self._data.keys.encode(key))

    def value(self, value: Any) -> Any:
        if isinstance(value, str) and value.startswith(DAMAGED):
            return msgspec.Raw(value.removeprefix(DAMAGED).encode())
        if type(value) is not int or self._data.reads == BALANCE:
            return value
        if self._data.reads == SUM:  # a sum that is no multiple of the factor was recorded as it came
            return value if abs(value) >= abs(self._data.factor) > 1 else value * self._data.factor
        return _shown(self._data.values.encode(value))

    def op(self, op: Op) -> Op:
        return replace(op, key=self.key(op.key), value=self._value_of(op.f, op.value))

    def legend(self, ops: Iterable[Op]) -> list[str]:
        """Say what some keys and single values of these ops stand for, as in ``54 for -1054``."""
        pairs = []
        for op in ops:
            pairs.append((f"key {op.key}", op.key, self.key(op.key)))
            pairs += [(str(op.value), op.value, self.value(op.value))] if type(op.value) is int else []
        differing = (f"{name} for {prose.compact(seen)}" for name, own, seen in pairs if own != seen)
        return list(dict.fromkeys(differing))[: prose.ITEMS_MAX]

    def _value_of(self, f: str, value: Any) -> Any:
        match f, value:
            case "send" | "poll" | "commit" | "committed", _:
                return self._of_logs(value)
            case _, list(steps) if all(map(prose.is_step, steps)):
                return [[step, self.key(key), _each(self.value, data)] for step, key, data in steps]
            case "transfer", {"from": giver, "to": taker}:
                return {**value, "from": self.key(giver), "to": self.key(taker)}
            case "read", dict(balances) if self._data.reads == BALANCE:
                return {self._name(int(k)) if k.isdecimal() else k: v for k, v in balances.items()}
        return _each(self.value, value)

    def _of_logs(self, value: Any) -> Any:
        match value:
            case [["send", key, [offset, message]]]:
                return [["send", self.key(key), [offset, self.value(message)]]]
            case [["send", key, message]]:
                return [["send", self.key(key), self.value(message)]]
            case [["poll", dict(logs)]]:
                polled = {self._name(k): [[at, self.value(v)] for at, v in rows] for k, rows in logs.items()}
                return [["poll", polled]]
            case [["poll", keys]]:
                return [["poll", _each(self.key, keys)]]
            case dict(offsets):
                return {self._name(key): offset for key, offset in offsets.items()}
        return _each(self.key, value)

    def _name(self, key: Any) -> str:
        return prose.compact(self.key(key))

    def result(self, result: Result, operations: Mapping[int, Operation]) -> Result:
        """``operations`` has those that its anomalies cite, by their indexes."""
        return replace(result, anomalies=[self._anomaly(one, operations) for one in result.anomalies])

    def _anomaly(self, anomaly: Anomaly, operations: Mapping[int, Operation]) -> Anomaly:
        """A text with a number that the cited operations have as a stand-in is left out. The trace has none."""
        if not anomaly.op_indexes:
            return anomaly
        facts, data = anomaly.facts, dict(anomaly.data)
        cited = [operations[index] for index in anomaly.op_indexes if index in operations]
        own = [[op.key, op.value] for one in cited for op in (one.invoke, one.complete) if op]
        numbers = set(re.findall(r"\d+", prose.compact([facts.key, facts.element, own])))

        def checked(text: str) -> str:
            return text if numbers.isdisjoint(BARE_NUMBER.findall(text)) else ""

        data |= {"key": self.key(facts.key), "element": self.value(facts.element)}
        data["cycle"] = [
            msgspec.structs.asdict(replace(part, key=self.key(part.key), why=checked(part.why)))
            for part in facts.cycle
        ]
        return replace(
            anomaly, data=data, explanation=checked(anomaly.explanation), summary=checked(anomaly.summary)
        )
