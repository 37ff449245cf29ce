"""Does a queue return what was put in? ("queue", "total-queue") The order does not matter here.

``enqueue`` puts a value in, ``dequeue`` returns one, ``drain`` returns the list of all that are left. For the order
use the checker "linearizability" with the model fifo-queue or another one.

Each anomaly counts a value once, however many dequeues returned it. A dequeue that returns ``{"value": v,
"redelivered": true}`` is a declared redelivery and does not count as a duplicate.

The queue is known to be empty after a ``drain``, or after a ``dequeue`` that returns no value or fails with "empty"
or "exhausted". A dequeue of unknown outcome may have taken one value. So values count as lost only if there are more
missing values than dequeues of unknown outcome. With the option ``crashed_take: false`` every missing value counts as
lost, as in Jepsen's total-queue. This suits queues that deliver a value again until the client has acknowledged it.
``recovered`` counts values that came out though their enqueue was not acknowledged.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Any

import msgspec

from checkers.declarations import (
    BOOLEAN,
    Anomalies,
    AnomalyType,
    Detects,
    Evidence,
    Option,
    OptionType,
    Severity,
)
from checkers.formatting import canonical, how_often, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.options import PREFILLED
from checkers.result import Result, Tolerated
from checkers.running import Findings, Running, conclude
from checkers.runs.stats import error_code
from checkers.scope import tolerating
from splitbrain_io.english import count

EMPTY = ("empty", "exhausted")
NO_SUCH_KEY = 20
REDELIVERY_FIELDS = frozenset({"value", "redelivered"})
"""The keys of a dequeue result that carries a redelivery flag along with the value."""
DRAINED = OptionType("true, false or auto", lambda value: isinstance(value, bool) or value == "auto")


class _Value(msgspec.Struct, eq=False, gc=False):
    """The enqueues and dequeues of one value.

    ``put`` and ``put_done`` are the invocation and the acknowledgement of its first enqueue. ``put_end`` is the
    history position at which an enqueue of the value was last acknowledged.
    """

    value: Any
    tries: int = 0
    acknowledged: int = 0
    taken: int = 0
    redelivered: int = 0
    """how many of its deliveries were marked as repeated deliveries of the same message"""
    reported: str = ""
    """the type of the last anomaly reported for this value"""
    failed: bool = False
    put: Op | None = None
    put_done: Op | None = None
    put_end: int = -1
    last: tuple[Op, Op] | None = None
    """the latest dequeue that returned this value"""


class _Queue(msgspec.Struct):
    values: dict[Hashable, _Value] = {}
    waiting: dict[Hashable, _Value] = {}
    """Values that have been dequeued fewer times than they were successfully enqueued."""
    empty: tuple[int, Op] | None = None
    """the last operation that found the queue empty: the position of its invocation, and its completion"""
    crashed: list[int] = []
    """positions at which dequeues of unknown outcome began"""
    open: dict[int | str, int] = {}


class Queue(Running):
    """All values are kept in memory to detect duplicates."""

    name = "queue"
    functions = frozenset({"enqueue", "dequeue", "drain"})
    summary = "Does a queue return only enqueued values, each at most once?"
    guarantee = (
        "A queue delivers only what was enqueued, and does not exceed the allowed number of redeliveries."
    )
    accepts: tuple[Option, ...] = (
        Option("at_least_once", BOOLEAN, "whether a value may be delivered more than once", False),
        PREFILLED.using("whether a queue may start with values that nobody enqueued", False),
    )
    anomalies = Anomalies(
        AnomalyType(
            "unexpected",
            "a value was dequeued that nobody had enqueued, or whose enqueue had failed or not begun",
        ),
        AnomalyType(
            "duplicated",
            "a value was dequeued more often than it was enqueued",
            Severity.MINOR,
            title="duplicate write",
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._once = not self.option("at_least_once")
        self._prefilled = self.option("prefilled")
        self.queues: dict[Hashable, _Queue] = {}
        self._counts = dict.fromkeys(
            ("attempted", "acknowledged", "dequeued", "repeated", "redelivered", "recovered"), 0
        )

    def _queue(self, op: Op) -> _Queue:
        name = identity(op.key)
        found = self.queues.get(name)
        if found is None:
            found = self.queues[name] = _Queue()
        return found

    def _value(self, queue: _Queue, raw: Any) -> _Value:
        name = identity(raw)
        value = queue.values.get(name)
        if value is None:
            value = queue.values[name] = _Value(raw)
        return value

    def began(self, op: Op, position: int) -> None:
        queue = self._queue(op)
        if op.f == "enqueue":
            self._counts["attempted"] += 1
            value = self._value(queue, op.value)
            value.tries += 1
            if value.put is None or value.failed:
                value.put, value.failed = op, False
        elif op.f in ("dequeue", "drain"):
            queue.open[op.process] = position

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        queue = self._queue(invoke)
        if invoke.f == "enqueue":
            self._enqueued(queue, queue.values[identity(invoke.value)], invoke, op, end)
        elif invoke.f in ("dequeue", "drain"):
            del queue.open[op.process]
            if op.type == "info":
                queue.crashed.append(begin)
            elif op.type == "fail":
                if _says_empty(op):
                    queue.empty = begin, op
            else:
                self._dequeued(queue, invoke, begin, op)

    def _enqueued(self, queue: _Queue, value: _Value, invoke: Op, op: Op, end: int) -> None:
        if op.type == "ok":
            self._counts["acknowledged"] += 1
            value.acknowledged += 1
            if value.taken >= value.acknowledged:
                self._counts["recovered"] -= 1
            else:
                queue.waiting[identity(invoke.value)] = value
            value.put_end = end
            if value.put_done is None:
                value.put_done = op
        elif op.type == "fail":
            value.tries -= 1
            value.failed = value.tries == 0
            if value.last is not None and _more_often_than_put_in(value):
                self._report_extra_delivery(value, *value.last)

    def _dequeued(self, queue: _Queue, invoke: Op, begin: int, op: Op) -> None:
        if invoke.f == "drain" and not isinstance(op.value, list | tuple):
            raise MalformedHistoryError(
                f"op {op.index}: a drain must return a list of values, got {op.value!r}"
            )
        values = op.value if invoke.f == "drain" else [op.value]
        if invoke.f == "drain" or op.value is None:
            queue.empty = begin, op
        for raw in values:
            if raw is not None:
                self._record_delivery(queue, raw, invoke, op)

    def _record_delivery(self, queue: _Queue, raw: Any, invoke: Op, op: Op) -> None:
        self._counts["dequeued"] += 1
        raw, again = _unwrap_delivery(raw)
        value = self._value(queue, raw)
        if self._prefilled and value.put is None:
            value.tries = value.acknowledged = 1
        value.taken += 1
        value.redelivered += again
        self._counts["redelivered"] += again and value.redelivered == 1
        value.last = invoke, op
        if _more_often_than_put_in(value):
            self._report_extra_delivery(value, invoke, op)
        elif value.taken > value.acknowledged:
            self._counts["recovered"] += 1
        if value.taken >= value.acknowledged:
            queue.waiting.pop(identity(raw), None)

    def _report_extra_delivery(self, value: _Value, invoke: Op, op: Op) -> None:
        kind = "duplicated" if value.tries else "unexpected"
        if value.reported == kind:
            return
        value.reported = kind
        shown = canonical(value.value).decode()
        took = f"value {shown} was dequeued by {who(op)} at {moment(op)}"
        if not value.tries:
            if self.found.room("unexpected"):
                why = "its enqueue had failed" if value.put is not None else "it was never enqueued"
                ops = [invoke.index, op.index] + ([value.put.index] if value.put is not None else [])
                self.found.keep("unexpected", ops, f"{took}, but {why}", value=value.value)
            return
        self._counts["repeated"] += 1
        if self._once and self.found.room("duplicated"):
            text = (
                f"{took}. By then it had been dequeued {how_often(value.taken)} but enqueued only "
                f"{how_often(value.tries)}"
            )
            ops = [invoke.index, op.index] + ([value.put.index] if value.put is not None else [])
            self.found.keep("duplicated", ops, text, value=value.value)

    # --- the verdict ----------------------------------------------------------------------------------------

    def coverage(self) -> dict[str, Any]:
        return {"queues": len(self.queues), **self._counts}

    def result(self) -> Result:
        unknown = "" if self._counts["dequeued"] else "nothing was dequeued"
        return self._with_repeats(conclude(self.name, self.anomalies, self.found, self.coverage(), unknown))

    def _with_repeats(self, result: Result) -> Result:
        """Add the repeated deliveries that ``at_least_once`` allows."""
        repeated = 0 if self._once else self._counts["repeated"]
        what = "a value was delivered more often than it was enqueued"
        return tolerating(result, Tolerated("duplicated", repeated, what, {"at_least_once": False}))

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee, which says whether a value may be delivered again."""
        return f"A queue delivers only what was enqueued. {_repeats(options)} Losses are not checked."


class TotalQueue(Queue):
    """To get the same verdict as Jepsen, set ``drained`` to true, ``crashed_take`` to false and ``at_least_once`` to
    true.

    Losses are reported only after the run, because until then a missing value may still be dequeued.
    """

    name = "total-queue"
    detects = Detects(lost_writes=1)
    summary = "Does a drained queue return every enqueued value exactly once?"
    guarantee = (
        "A queue delivers everything that was enqueued and nothing else. It does not exceed the allowed "
        "number of redeliveries."
    )
    initial_state = "empty"
    accepts = (
        *Queue.accepts,
        Option(
            "drained",
            DRAINED,
            "whether the history ends with an empty queue; with `auto`, only values acknowledged before "
            "the queue was found empty can be lost",
            "auto",
        ),
        Option("crashed_take", BOOLEAN, "whether a dequeue of unknown outcome may have taken a value", True),
    )
    anomalies = Anomalies(
        *Queue.anomalies.types,
        AnomalyType(
            "lost",
            "an acknowledged value was never dequeued, although the queue was later found empty",
            evidence=Evidence.LOST_WRITE,
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._drained = self.option("drained") is not False
        self._at_end = self.option("drained") is True
        self._crashed_take = self.option("crashed_take")

    def _missing(self, queue: _Queue) -> tuple[list[_Value], Op | None]:
        """Return the lost values, and the operation that found the queue empty.

        Nothing counts as lost if dequeues with an unknown outcome could account for all missing values.
        """
        if self._at_end:
            until, empty = self.position, None
        elif queue.empty is None or not self._drained:
            return [], None
        else:
            until, empty = queue.empty
        taken = len(queue.crashed) + len(queue.open) if self._crashed_take else 0
        missing = [value for value in queue.waiting.values() if value.put_end < until]
        return (missing, empty) if sum(v.acknowledged - v.taken for v in missing) > taken else ([], None)

    def result(self) -> Result:
        found = self.found.copy()
        waiting = 0
        for queue in self.queues.values():
            waiting += len(queue.waiting)
            missing, empty = self._missing(queue)
            for value in missing:
                if found.room("lost"):
                    self._report_lost(found, value, empty, len(queue.crashed))
        coverage = {**self.coverage(), "not_come_out": waiting}
        unknown = ""
        if not self._counts["acknowledged"] + self._counts["dequeued"]:
            unknown = "nothing was enqueued or dequeued"
        elif waiting and not self._at_end:
            unknown = self._explain_unknown(waiting)
        return self._with_repeats(conclude(self.name, self.anomalies, found, coverage, unknown))

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee, which says whether a value may be delivered again."""
        return f"A queue delivers everything that was enqueued and nothing else. {_repeats(options)}"

    def _explain_unknown(self, waiting: int) -> str:
        if any(queue.waiting and queue.empty is None for queue in self.queues.values()):
            return f"{count(waiting, 'value')} remained undelivered, but the queue was never observed to be empty"
        after = sum(
            1
            for queue in self.queues.values()
            for value in queue.waiting.values()
            if queue.empty is not None and value.put_end >= queue.empty[0]
        )
        if after:
            return (
                f"{count(after, 'value')} remained undelivered, but had been enqueued after the queue was "
                "last observed to be empty"
            )
        return (
            f"{count(waiting, 'value')} remained undelivered, but indeterminate dequeues may have taken them. If "
            "a dequeue that fails or times out never removes a value, set the checker option `crashed_take: false`"
        )

    def _report_lost(self, found: Findings, value: _Value, empty: Op | None, crashed: int) -> None:
        done, put = value.put_done, value.put
        assert done is not None
        assert put is not None
        end = (
            " by the end of the history"
            if empty is None
            else f", although {who(empty)} found the queue empty at {moment(empty)}"
        )
        unknown = f"; indeterminate dequeues can account for at most {count(crashed, 'value')}" * (
            bool(crashed) and self._crashed_take
        )
        shown = canonical(value.value).decode()
        text = (
            f"{who(done)} enqueued {shown} at {moment(done)}, but that value was never dequeued{end}{unknown}"
        )
        ops = [put.index, done.index] + ([] if empty is None else [empty.index])
        found.keep("lost", ops, text, value=value.value)


def _unwrap_delivery(raw: Any) -> tuple[Any, bool]:
    """Return the dequeued value, and whether it was marked as delivered again."""
    if isinstance(raw, dict) and raw.keys() == REDELIVERY_FIELDS:
        return raw["value"], raw["redelivered"] is True
    return raw, False


def _more_often_than_put_in(value: _Value) -> bool:
    """Return whether a value was dequeued more often than enqueued, ignoring flagged redeliveries."""
    return not value.tries or value.taken - value.redelivered > value.tries


def _repeats(options: Mapping[str, Any]) -> str:
    """Say how often a value may be delivered."""
    if options.get("at_least_once"):
        return "A value may be delivered more than once."
    return "No value is delivered twice, unless it is marked as redelivered."


def _says_empty(op: Op) -> bool:
    error = op.error
    texts = error if isinstance(error, list | tuple) else [error]
    return error_code(error) == NO_SUCH_KEY or any(
        isinstance(text, str) and word in text.lower() for text in texts for word in EMPTY
    )
