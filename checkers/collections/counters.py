"""Does a counter return sums that its additions allow? ("counter", "pn-counter")

``add`` adds its value, which may be negative; ``increment`` and ``decrement`` change by one, or by their value;
``read`` returns a number. A read must include the additions acknowledged before it began. It may include those that
overlap it, and those whose outcome is unknown; it must not include failed ones. If an addition fails after a read
that must have included it, that read becomes an anomaly at that moment. A read of null says that the counter does
not exist yet. It counts as 0, but is stale once an addition has been acknowledged.

| checker | checks | by |
|---|---|---|
| counter | every read | a least and a greatest possible sum, as Jepsen's checker does |
| pn-counter | final reads; with the option ``linearizable`` every read | the exact set of possible sums |

Both bounds include every required addition. The lower bound also includes the negative optional additions, and the
upper bound the positive ones. The exact set is stricter: after a single addition of 5, whose outcome is unknown, a
read may return 0 or 5 but not 3, though 3 is between the bounds.
"""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Hashable, Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import BOOLEAN, Anomalies, AnomalyType, Option
from checkers.faults import FINAL, phase_of
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.lost_disks import EXCUSES
from checkers.result import Result, Tolerated, partly_checked
from checkers.running import Findings, Running, conclude
from checkers.scope import tolerating
from checkers.synonyms import SIGNS
from splitbrain_io import english

SPAN_MAX = 1 << 22
"""The widest range of sums that is tracked as a bitmap."""
SPARSE_MAX = 4096
"""The most sums of a wider range that are tracked, as a set. Beyond it, only a read's bounds are checked."""
OUT_OF_BOUNDS = {
    "counter-overshoot": "a counter was higher than its updates can explain",
    "counter-undershoot": "a counter was lower than its updates can explain",
}
BOUNDS_ONLY = "a read was compared only with bounds, because the possible sums were too many to list"
INITIAL = shared.INITIAL.using("the value of a counter at the start, or a map from keys to values", 0)


class _Add(msgspec.Struct, eq=False):
    invoke: Op
    delta: int
    reads: list[_Read] = []
    """the reads that are possible only if this addition happens"""


class _Read(msgspec.Struct, eq=False):
    """A read of a counter, with the additions that it must or may include.

    ``certain`` is the sum of the additions acknowledged before the read began. ``crashed`` holds the possible sums
    of additions with an unknown outcome, and ``maybe`` the additions concurrent with the read.
    """

    invoke: Op
    certain: int
    crashed: Sums
    maybe: dict[_Add, None]
    must_exist: bool
    done: Op | None = None
    value: int = 0
    wrong: bool = False


class Sums(msgspec.Struct, frozen=True):
    """The sums of all subsets of some additions. Bit i of ``bits`` stands for the sum ``low + i``.

    ``bits`` is 0 if the range was too wide. Then ``sparse`` has the sums, or is empty if they are too many, and
    every number in the range counts as possible.
    """

    low: int = 0
    high: int = 0
    bits: int = 1
    sparse: frozenset[int] = frozenset()

    def with_(self, delta: int) -> Sums:
        """Return the possible sums after one more addition, which may or may not take effect."""
        low, high = self.low + min(delta, 0), self.high + max(delta, 0)
        if not self.bits or high - low > SPAN_MAX:
            before = self._listed()
            sums = before.union(number + delta for number in before)
            return Sums(low, high, 0, sums if len(sums) <= SPARSE_MAX else frozenset())
        return Sums(
            low, high, self.bits | self.bits << delta if delta >= 0 else self.bits << -delta | self.bits
        )

    def _listed(self) -> frozenset[int]:
        """Return the sums, or none if they are too many."""
        if not 0 < self.bits.bit_count() <= SPARSE_MAX:
            return self.sparse
        return frozenset(self.low + one.start() for one in re.finditer("1", bin(self.bits)[::-1]))

    def has(self, number: int) -> bool:
        if self.sparse:
            return number in self.sparse
        if not self.low <= number <= self.high:
            return False
        return not self.bits or bool(self.bits >> (number - self.low) & 1)

    def shown(self, offset: int, limit: int = 6) -> str:
        """Format the sums, each increased by ``offset``, as at most ``limit`` ranges: ``3 to 5, 8``."""
        if self.sparse:
            return english.listing([str(number + offset) for number in sorted(self.sparse)], limit, last=", ")
        if not self.bits:
            low, high = self.low + offset, self.high + offset
            return str(low) if low == high else f"{low} to {high}"
        text = bin(self.bits)[:1:-1]
        runs: list[str] = []
        at = text.find("1")
        while at >= 0 and len(runs) <= limit:
            end = text.find("0", at)
            end = len(text) if end < 0 else end
            first, last = at + self.low + offset, end - 1 + self.low + offset
            runs.append(str(first) if first == last else f"{first} to {last}")
            at = text.find("1", end)
        return ", ".join(runs[:limit]) + (", ..." if len(runs) > limit else "")


class _CounterState(msgspec.Struct):
    """One counter. ``tried`` is ``[lowest, highest]``: the sums of its negative and positive unfailed additions.

    These and ``certain`` include ``initial``.
    """

    initial: int = 0
    exists: bool = False
    certain: int = 0
    tried: list[int] = []
    crashed: Sums = Sums()
    adds: dict[int | str, _Add] = {}
    reads: dict[int | str, _Read] = {}
    final: dict[str, _Read] = {}
    """node or process -> its last read of the final phase"""
    late: dict[str, _Read] = {}
    """node or process -> its last read since the last addition began"""
    excused: int = 0
    """the sum of the acknowledged additions that may have gone with a node (checkers/lost_disks.py)"""
    replicated: int = 0
    witness: Op | None = None
    """how much of ``excused`` a remaining node must have had, given its read ``witness``"""


class PnCounter(Running):
    """Only operations in progress, and the reads that depend on them, are kept in memory."""

    name = "pn-counter"
    functions = frozenset({*SIGNS, "read"})
    summary = "Do the last reads of an eventually consistent counter show every acknowledged addition?"
    guarantee = "Every node eventually reports the sum of all increments, each counted once."
    initial_state = "0"
    accepts: tuple[Option, ...] = (
        shared.LINEARIZABLE.using(
            "whether every read must be up to date, and not only each node's final read", False
        ),
        Option(
            "quiet",
            BOOLEAN,
            "whether the reads after the last addition are final in a history without phases; otherwise an "
            "addition that they miss makes the verdict unknown",
            False,
        ),
        shared.FINAL_FROM,
        INITIAL,
    )
    anomalies = Anomalies(
        AnomalyType(
            "impossible-value",
            "a counter's value could not be explained by any order of the updates",
            kinds=OUT_OF_BOUNDS,
        )
    )
    exact = True

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._check_all_reads = self._checks_all_reads()
        self._quiet = self.option("quiet")
        self._final_from = self.options.get("final_from", math.inf)
        self._initial = _initial_values(self.option("initial"))
        self._keys: dict[Hashable, _CounterState] = {}
        self._final = False
        self._adds = 0
        self._reads = 0
        self._judged = 0
        self._bounds_only_checks = 0
        self._stale = 0

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee for every read, or else that for the final reads."""
        if options.get("linearizable"):
            return "Every read returns the sum of the increments before it, each counted once."
        return f"{self.guarantee} Earlier reads may be stale."

    def _checks_all_reads(self) -> bool:
        return bool(self.option("linearizable"))

    def disturbed(self, op: Op, position: int) -> None:  # noqa: ARG002
        if phase_of(op) == FINAL:
            self._final = True

    def _key(self, op: Op) -> _CounterState:
        name = identity(op.key)
        found = self._keys.get(name)
        if found is None:
            initial = self._initial[str(op.key)]
            found = self._keys[name] = _CounterState(
                initial, certain=initial, tried=[initial, initial], crashed=Sums(bits=int(self.exact))
            )
        return found

    # --- gathering ------------------------------------------------------------------------------------------

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        if op.f in SIGNS:
            key = self._key(op)
            key.late.clear()
            add = key.adds[op.process] = _Add(op, _delta(op))
            key.tried[add.delta > 0] += add.delta
            for read in key.reads.values():
                read.maybe[add] = None
        elif op.f == "read":
            self._final |= op.index >= self._final_from
            key = self._key(op)
            key.reads[op.process] = _Read(
                op, key.certain, key.crashed, dict.fromkeys(key.adds.values()), key.exists
            )

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        if invoke.f in SIGNS:
            self._on_add_completed(self._key(invoke), op)
        elif invoke.f == "read":
            key = self._key(invoke)
            read = key.reads.pop(op.process)
            if op.type == "ok":
                read.done = op
                self._on_read_completed(key, read)

    def _on_add_completed(self, key: _CounterState, op: Op) -> None:
        add = key.adds.pop(op.process)
        if op.type == "ok":
            self._adds += 1
            key.exists = True
            key.certain += add.delta
        elif op.type == "info":
            key.crashed = key.crashed.with_(add.delta)
            key.excused += add.delta * (op.error in EXCUSES)
        else:
            key.tried[add.delta > 0] -= add.delta
            for read in (*key.reads.values(), *key.final.values(), *key.late.values()):
                read.maybe.pop(add, None)
            for read in add.reads:
                read.maybe.pop(add, None)
                self._check_read(read)

    def _on_read_completed(self, key: _CounterState, read: _Read) -> None:
        self._reads += 1
        done = read.done
        assert done is not None
        if done.value is not None and type(done.value) is not int:
            raise MalformedHistoryError(
                f"op {done.index}: a read of a counter must return an integer, got {done.value!r}"
            )
        read.value = done.value or 0
        if not self._check_all_reads:
            node = done.node or read.invoke.node or f"client {done.process}"
            if self._final:
                key.final[node] = read
            elif not key.tried[0] <= read.value <= key.tried[1] and self.found.room(self.anomalies[0]):
                bounds = f"between {key.tried[0]} and {key.tried[1]}"
                self._report(
                    self.found,
                    read,
                    f"given the additions invoked so far, the value should have been {bounds}",
                )
            if not self._final and read.value != read.certain:
                self._stale += not self._sums(read, []).has(read.value - read.certain)
            shown = read.value - (key.tried[1] - key.excused)
            if not self._final and key.replicated < shown <= key.excused:
                key.replicated, key.witness = shown, done
            key.late[node] = read
            return
        self._judged += 1
        if not self._check_read(read):
            # If the read's sum depends on a pending addition, it must be rechecked if that addition fails.
            still = [add for add in key.adds.values() if add in read.maybe]
            if still and not self._possible(read, without=still):
                for add in still:
                    add.reads.append(read)

    # --- checking -------------------------------------------------------------------------------------------

    def _sums(self, read: _Read, without: list[_Add]) -> Sums:
        sums = read.crashed
        for add in read.maybe:
            if add not in without:
                sums = sums.with_(add.delta)
        return sums

    def _possible(self, read: _Read, without: list[_Add]) -> bool:
        assert read.done is not None
        if read.must_exist and read.done.value is None:
            return False
        return self._fits(self._sums(read, without), read.value - read.certain)

    def _fits(self, sums: Sums, number: int) -> bool:
        self._bounds_only_checks += not (sums.bits or sums.sparse)
        return sums.has(number)

    def _check_read(self, read: _Read) -> bool:
        """Return whether the read returned an impossible sum. Report each such read once."""
        if not read.wrong and not self._possible(read, []):
            read.wrong = True
            if self.found.room(self._anomaly_type(read)):
                self._report(self.found, read, self._explain_allowed_sums(read))
        return read.wrong

    def _explain_allowed_sums(self, read: _Read) -> str:
        sums = self._sums(read, [])
        count = len(read.maybe)
        open_ = f", with {english.count(count, 'addition')} in flight" if count else ""
        past = (
            f", plus indeterminate additions (possible sums: {read.crashed.shown(0)})"
            if read.crashed.low or read.crashed.high
            else ""
        )
        start = "the initial value and " if self._key(read.invoke).initial else ""
        return (
            f"the sum of {start}the additions acknowledged before the read is {read.certain}{open_}{past}, "
            f"so the value can only be {sums.shown(read.certain)}"
        )

    def _anomaly_type(self, read: _Read) -> str:  # noqa: ARG002
        return self.anomalies[0]

    def _report(self, found: Findings, read: _Read, why: str) -> None:
        done = read.done
        assert done is not None
        key = "the counter" if done.key is None else f"counter {canonical(done.key).decode()}"
        adds = [add.invoke.index for add in read.maybe][:8]
        text = f"{who(done)} read {canonical(done.value).decode()} from {key} at {moment(done)}, but {why}"
        sums = self._sums(read, [])
        over, under = read.value > read.certain + sums.high, read.value < read.certain + sums.low
        data = {"kind": "counter-overshoot" if over else "counter-undershoot"} if over or under else {}
        found.keep(self._anomaly_type(read), (read.invoke.index, done.index, *adds), text, **data)

    def _check_final_reads(self) -> tuple[Findings, int]:
        found, judged = self.found.copy(), 0
        last = [key.final if self._final else key.late for key in self._keys.values()]
        if (
            not self._final
            and not self._quiet
            and not all(self._possible(r, []) for some in last for r in some.values())
        ):
            return found, 0
        for key, some in zip(self._keys.values(), last, strict=True):
            for read in some.values():
                judged += 1
                why = _decline(key, read) if self._possible(read, []) else self._explain_allowed_sums(read)
                if why and found.room(self.anomalies[0]):
                    self._report(found, read, why)
        return found, judged

    def result(self) -> Result:
        coarse = self._bounds_only_checks
        found, judged = (self.found, self._judged) if self._check_all_reads else self._check_final_reads()
        coverage = {
            "counters": len(self._keys),
            "adds": self._adds,
            "reads": self._reads,
            "reads_judged": judged,
        }
        inexact = self._bounds_only_checks if self.exact else 0
        if self.exact:
            coverage["judged_by_bounds_only"] = inexact
        self._bounds_only_checks = coarse
        none = "no read succeeded" if self._check_all_reads else "no read succeeded in the final phase"
        if not self._check_all_reads and not self._final and any(key.late for key in self._keys.values()):
            none = (
                "the last reads do not reflect every addition, but they are not marked as final (set the `quiet` "
                "option to treat them as final)"
            )
        result = conclude(self.name, self.anomalies, found, coverage, "" if judged else none)
        what = "a read did not return the sum of the additions that were acknowledged before it"
        if inexact:
            skipped = f"the exact value of reads with more than {SPARSE_MAX:,} possible sums"
            result = partly_checked(
                result, skipped, holds="The checked reads are within the bounds of the increments."
            )
        bounded = Tolerated("bounds-only", inexact, BOUNDS_ONLY)
        return tolerating(result, shared.stale_reads(self._stale, what), bounded)


class Counter(PnCounter):
    """Memory use does not grow with the length of the history."""

    name = "counter"
    summary = "Is every read of a counter between the lowest and highest sums possible at that time?"
    guarantee = "The counter's value is the sum of all increments."
    accepts = (INITIAL,)
    anomalies = Anomalies(
        AnomalyType("below-bounds", OUT_OF_BOUNDS["counter-undershoot"]),
        AnomalyType("above-bounds", OUT_OF_BOUNDS["counter-overshoot"]),
    )
    exact = False

    def _checks_all_reads(self) -> bool:
        return True

    def _fits(self, sums: Sums, number: int) -> bool:
        return sums.low <= number <= sums.high

    def _sums(self, read: _Read, without: list[_Add]) -> Sums:
        low, high = read.crashed.low, read.crashed.high
        for add in read.maybe:
            if add not in without:
                low, high = low + min(add.delta, 0), high + max(add.delta, 0)
        return Sums(low, high, 0)

    def _anomaly_type(self, read: _Read) -> str:
        return "above-bounds" if read.value > read.certain + self._sums(read, []).high else "below-bounds"


def _decline(key: _CounterState, final: _Read) -> str:
    """Say so if a counter that only grows has lost excused additions that a remaining node had returned, else ""."""
    if key.witness is None or key.tried[0] < key.initial or final.value >= final.certain + key.replicated:
        return ""
    return (
        f"the value must be at least {final.certain + key.replicated}. The read of {key.witness.value} by "
        f"{who(key.witness)} at {moment(key.witness)} included additions of {key.replicated} that a node had "
        "acknowledged shortly before it went away"
    )


def _initial_values(initial: Any) -> defaultdict[str, int]:
    """Return the option ``initial`` by key. Keys are compared as text, as in JSON. Raises ValueError."""
    if initial is None or type(initial) is int:
        return defaultdict(lambda: initial or 0)
    if isinstance(initial, Mapping) and all(type(value) is int for value in initial.values()):
        return defaultdict(int, {str(key): value for key, value in initial.items()})
    raise ValueError(
        f"option `initial`: expected an integer, or a map from keys to integers, got {initial!r:.40}"
    )


def _delta(op: Op) -> int:
    value = op.value
    if value is None and op.f != "add":
        value = 1
    if type(value) is not int:
        raise MalformedHistoryError(f"op {op.index}: {op.f} on a counter requires an integer, got {value!r}")
    return SIGNS[op.f] * value
