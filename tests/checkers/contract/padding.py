"""Makes a record longer with correct operations of another client, on other keys."""

from itertools import chain, count, islice

from msgspec.structs import replace

from checkers.history import Op
from checkers.record import TraceEvent

FRESH = 10**7
"""the client, and the least number in the keys and values of the padding"""


def padded(record, subject, size, share):
    """Insert about ``size`` operations, and as many events if there is a trace, after this ``share`` of each."""
    subject = subject.of(record)
    ops, events = list(record.history), list(record.trace)
    if subject.unrelated:
        at = 0 if subject.is_padded_first else round(share * len(ops))
        time = ops[max(at - 1, 0)].time if ops else 0
        rounds = islice(map(subject.unrelated, count(FRESH)), size // len(subject.unrelated(FRESH)))
        more = [
            Op(0, time, FRESH, kind, f, key, value)
            for f, key, request, response in chain.from_iterable(rounds)
            for kind, value in (("invoke", request), ("ok", response))
        ]
        ops = _inserted(ops, at, more)
    if events:
        at = round(share * len(events))
        time = events[max(at - 1, 0)].time
        more = [TraceEvent(0, time, "observer", "note", {"number": n}) for n in range(size)]
        events = _inserted([_recounted(event, at, size) for event in events], at, more)
    return replace(record, history=ops, trace=events)


def _recounted(event, at, size):
    """A ``synced`` event says how many events of the trace are durable."""
    if event.kind != "synced" or event.data["events"] <= at:
        return event
    return replace(event, data={**event.data, "events": event.data["events"] + size})


def _inserted(rows, at, more):
    for index, row in enumerate(more, at):
        row.index = index
    return [*rows[:at], *more, *(replace(row, index=row.index + len(more)) for row in rows[at:])]


def put_and_get(put, get, *, listed=False):
    """Return padding that stores a value under a new key, and gets it back."""
    return lambda n: [(put, n, n, n), (get, n, None, [n] if listed else n)]


def transactions(write, read="r", *, listed=False, key=lambda _: None):
    return lambda n: [
        ("txn", key(n), [[write, n, n]], [[write, n, n]]),
        ("txn", key(n), [[read, n, None]], [[read, n, [n] if listed else n]]),
    ]
