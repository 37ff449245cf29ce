"""Messages that explain the anomalies found by the checker "set-full"."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from checkers.formatting import canonical, identity, moment, who
from checkers.history import Op
from checkers.operations import Operation
from checkers.options import ASSUMED_CONVERGENCE
from checkers.result import Result, Tolerated, partly_checked
from checkers.running import Findings
from checkers.scope import tolerating
from splitbrain_io import english

ADDS = frozenset({"add", "broadcast"})
UNACKNOWLEDGED = "unacknowledged-divergence"
UNDURABLE = "undurable-read"


class Element(NamedTuple):
    """One element of the set at ``key``.

    - ``known``: the completion that first proved that the element was in the set.
    - ``first``: the earliest-completed read that contained the element.
    - ``present``: the last-invoked read that contained the element.
    - ``absent``: the last-invoked read that lacked the element.
    """

    key: bytes
    value: Any
    adds: list[Operation]
    removes: list[Operation]
    known: Op | None
    first: Operation | None
    present: Operation | None
    absent: Operation | None

    def add(self) -> Operation | None:
        """Return the element's first add that did not fail, or else its last failed add, or else None."""
        return next((add for add in self.adds if add.type != "fail"), self.adds[-1] if self.adds else None)

    def name(self) -> str:
        text = canonical(self.value).decode()
        return f"element {text}" + ("" if self.key == b"null" else f" of key {self.key.decode()}")

    def since(self) -> str:
        """Say which operation first proved that the element was in the set, as in "element 3 was read by ..."."""
        if self.known is None:
            return f"{self.name()} was seen"
        verb = "was added by" if self.known.f in ADDS else "was read by"
        return f"{self.name()} {verb} {who(self.known)} at {moment(self.known)}"

    def witnesses(self, reads: Sequence[Operation]) -> list[int]:
        add = self.add()
        first = add.indexes() if add is not None else []
        known = [self.known.index] if self.known is not None else []
        return [*first, *known, *(i for r in reads for i in r.indexes())]


def replica_of(read: Operation) -> str:
    """Return the node that a read asked, or its client if the history names no nodes."""
    return read.node or who(read.invoke)


def noting_unread(result: Result, count: int) -> Result:
    """Add to a result that ``count`` acknowledged elements were never read, because no read came after them."""
    what = "an element was acknowledged after the last successful read began, so nothing shows that it exists"
    return partly_checked(
        tolerating(result, Tolerated("never-read", count, what)),
        "the elements that were added later" if count else "",
        holds="No element that was acknowledged before the last reads is missing from them.",
    )


def lost(
    found: Findings, kind: str, element: Element, lacking: list[Operation], having: list[Operation]
) -> None:
    """Explain a missing element. ``lacking`` and ``having`` are the final reads that miss it and show it.

    If ``lacking`` is empty, the explanation quotes the latest read of any phase that missed the element.
    """
    had: dict[str, Any] = {}
    if lacking:
        fate = f"is missing from the final reads of {english.listing([replica_of(read) for read in lacking])}"
        if having:
            had["had"] = [replica_of(read) for read in having]
            fate += f"; it was present on {english.listing(had['had'])}"
    else:
        assert element.absent is not None
        lacking = [element.absent]
        last = element.present
        fate = describe_missing(element.absent) + (
            f"; it was last read at {moment(last.invoke)}" if last else "; no read ever returned it"
        )
    text = f"{element.since()}, but {fate}{type_mismatch_hint(element.value, lacking[0])}"
    found.keep(kind, element.witnesses(lacking), text + _assumption(kind), element=element.value, **had)


def _assumption(kind: str) -> str:
    return (
        f". Its add had not been acknowledged. {ASSUMED_CONVERGENCE}"
        if kind in (UNACKNOWLEDGED, UNDURABLE)
        else ""
    )


def describe_missing(read: Operation) -> str:
    return f"is missing from the read that {who(read.invoke)} invoked at {moment(read.invoke)}"


def type_mismatch_hint(value: Any, read: Operation) -> str:
    """Return a hint if the read contains ``value`` with another type ("7" for 7, or vice versa); otherwise ""."""
    other: int | str | None = None
    if type(value) is int:
        other = str(value)
    elif type(value) is str and value.isdecimal() and len(value) < 20:
        other = int(value)
    assert read.completion is not None
    if other is None or other not in map(identity, read.completion.value or ()):
        return ""
    return f"; the read contains {canonical(other).decode()}, but that is a different value"


def stale(found: Findings, element: Element) -> None:
    assert element.absent is not None
    text = describe_stale_read(element, element.absent)
    found.keep("stale", element.witnesses([element.absent]), text, element=element.value)


def describe_stale_read(element: Element, read: Operation) -> str:
    return (
        f"{element.since()}, but a later read by {who(read.invoke)} (invoked at {moment(read.invoke)}) did "
        "not return it"
    )


def misread(found: Findings, kind: str, element: Element, read: Operation) -> None:
    """Report a read that contradicts the element's adds and removes. ``kind`` is the anomaly's type."""
    removals = [m for m in element.removes if m.type == "ok" and m.end is not None and m.end < read.begin]
    done = removals[-1].completion if removals else None
    if kind in ("lost", UNACKNOWLEDGED):
        text = f"{element.since()}, but {describe_missing(read)}; no remove operation accounts for this"
    elif kind == "stale":
        text = f"{describe_stale_read(element, read)}; no remove operation accounts for this"
    elif done is not None:
        text = (
            f"{element.name()} was removed by {who(done)} at {moment(done)} and not added again, but a later "
            f"read by {who(read.invoke)} (invoked at {moment(read.invoke)}) returned it"
        )
    else:
        text = (
            f"{element.name()} was missing from a read after a remove began. It was not added again, but a "
            f"later read by {who(read.invoke)} (invoked at {moment(read.invoke)}) returned it"
        )
    ops = element.witnesses([read]) + [i for m in element.removes[-2:] for i in m.indexes()]
    found.keep(kind, ops, text + _assumption(kind), element=element.value)


def unexpected(found: Findings, element: Element) -> None:
    seen, add = element.first, element.add()
    assert seen is not None
    assert seen.completion is not None
    reason = (
        "it was never added"
        if add is None
        else "its add had failed"
        if add.type == "fail"
        else f"its add was not invoked until {moment(add.invoke)}"
    )
    text = f"{element.name()} was read by {who(seen.completion)} at {moment(seen.completion)}, but {reason}"
    found.keep("unexpected", element.witnesses([seen]), text, element=element.value)


def duplicated(found: Findings, read: Operation) -> None:
    assert read.completion is not None
    done, values = read.completion, read.completion.value
    names = [identity(value) for value in values]
    twice = [value for at, value in enumerate(values) if names[at] in names[:at]]
    shown = english.listing([canonical(v).decode() for v in twice])
    text = (
        f"the read by {who(done)} at {moment(done)} returned {english.count(len(twice), 'element')} more than once: "
        f"{shown}"
    )
    found.keep("duplicated", read.indexes(), text)
