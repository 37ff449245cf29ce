"""Do replies echo their requests, and are all generated ids different? ("echo", "unique-ids")"""

from __future__ import annotations

from typing import Any

import numpy as np

from checkers.columns import OK, columnar
from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import canonical, moment, who
from checkers.operations import operations, pair
from checkers.record import Record
from checkers.result import Anomaly, Result
from checkers.running import KEPT_MAX, Findings, conclude
from splitbrain_io.english import listing


class Echo:
    """The value may be bare, or in Maelstrom's reply: a message of the type ``echo_ok``."""

    name = "echo"
    functions = frozenset({"echo"})
    summary = "Does every successful `echo` return the value that was sent?"
    guarantee = "Each response echoes the payload of its request."
    accepts = ()
    anomalies = Anomalies(AnomalyType("wrong-echo", "a response did not echo the payload of its request"))

    def check(self, record: Record) -> Result:
        wrong: list[Anomaly] = []
        checked = violations = 0
        for operation in operations(record.history):
            done = operation.completion
            if operation.invoke.f != "echo" or done is None or done.type != "ok":
                continue
            checked += 1
            sent, got = canonical(operation.invoke.value), canonical(done.value)
            if sent not in (got, _echoed(done.value)):
                violations += 1
                if len(wrong) < KEPT_MAX:
                    text = f"{who(done)} sent {sent.decode()} and got {got.decode()} at {moment(done)}"
                    wrong.append(Anomaly("wrong-echo", operation.indexes(), explanation=text))
        coverage = {"operations": checked, "anomalies": violations}
        if wrong:
            why = f"{violations} of {checked} replies differ from what was sent"
            return Result("invalid", self.name, wrong, why, coverage)
        if not checked:
            return Result("unknown", self.name, why="no echo request succeeded", coverage=coverage)
        return Result("valid", self.name, coverage=coverage)


def _echoed(reply: Any) -> bytes | None:
    """Return the value in a reply of the type echo_ok."""
    is_reply = isinstance(reply, dict) and reply.get("type") == "echo_ok" and "echo" in reply
    return canonical(reply["echo"]) if is_reply else None


class UniqueIds:
    name = "unique-ids"
    functions = frozenset({"generate"})
    summary = "Does every successful `generate` return a unique id?"
    guarantee = "No ID is issued twice."
    accepts = ()
    anomalies = Anomalies(AnomalyType("duplicate-id", "the same ID was issued twice"))
    final_violations = True

    def check(self, record: Record) -> Result:
        history = columnar(record.history)
        pairs = pair(history)
        chosen = (history.f[pairs.begin] == history.code_of("generate")) & (pairs.outcome == OK)
        begin, end = pairs.begin[chosen], pairs.end[chosen]
        codes, firsts = history.codes(history.value, end)
        times = np.bincount(codes, minlength=len(firsts))
        repeated = np.flatnonzero(times > 1)
        if len(repeated):  # sort the repeated ids by when each id was returned for the second time
            second = np.lexsort((end, codes))[(np.cumsum(times) - times)[repeated] + 1]
            repeated = repeated[np.argsort(end[second])]
        found = Findings()
        for code in repeated[:KEPT_MAX].tolist():
            found.room("duplicate-id")
            numbers = np.flatnonzero(codes == code).tolist()
            held = [(history[int(begin[n])].index, history[int(end[n])]) for n in numbers]
            given = listing([f"{who(op)} at {moment(op)}" for _, op in held], 4)
            text = f"id {canonical(held[0][1].value).decode()} was given to {len(held)} requests: {given}"
            found.keep("duplicate-id", [i for asked, op in held for i in (asked, op.index)], text)
        if len(repeated):
            found.counts["duplicate-id"] = len(repeated)
        coverage = {"operations": len(codes), "ids": len(firsts)}
        return conclude(
            self.name, self.anomalies, found, coverage, "" if len(codes) else "no id was generated"
        )
