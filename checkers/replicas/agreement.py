"""Do replicas agree on one log? ("agreement")

The log of a replicated system is a sequence of decided values. It must have these properties (Hadzilacos and Toueg
1994; Cachin, Guerraoui and Rodrigues, chapters 3, 5 and 6), as far as correct nodes are concerned:

Nodes can report their log in three ways (nodes/README.md):

- ``decide`` events, with an index and a value;
- ``deliver`` events, with only a value, in log order;
- Raft-style ``append``, ``truncate``, ``commit`` and ``apply`` events. Here a request may appear twice, because
  clients retry.

A ``snapshot`` event moves a node to its ``last_index``, so the node need not report the entries before.

Nodes in the option ``byzantine`` are ignored. Their proposals are unknown, so if there are such nodes, ``unproposed``
is reported only for a value whose event names a correct node as its proposer.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import BOOLEAN, Anomalies, AnomalyType, Option
from checkers.formatting import identity, seconds
from checkers.history import NEMESIS, MalformedHistoryError, Op
from checkers.record import TraceEvent
from checkers.replicas.replica_logs import KINDS, UNKNOWN, Log, Passed, Positions
from checkers.requests import named, parse
from checkers.result import Anomaly, Result, partly_checked
from checkers.stepwise import Stepwise, integer, names
from splitbrain_io.english import count

REMEMBERED = 100_000
"""how many values are remembered with their proposal and the place of their first decision"""
UNPROPOSED = 1000
"""how many values are remembered before the first ``propose`` event, because the trace may have none"""


class _Decision(msgspec.Struct, gc=False):
    """The first decision seen for a log index. ``by`` is a bitmask of the nodes that decided the same value."""

    value: Any
    key: Hashable
    event: TraceEvent
    by: int


def _packed(index: int, event: int, node: int) -> int:
    """Pack a log index, a trace index and a node number into one integer, to save memory."""
    return index << 64 | event << 16 | node


def _unpacked(place: int) -> tuple[int, int, int]:
    return place >> 64, place >> 16 & (1 << 48) - 1, place & (1 << 16) - 1


class _Divergence(msgspec.Struct, gc=False):
    """The point where a node diverged: it delivered ``got`` where another node had delivered ``wanted``."""

    wanted: Hashable
    got: Hashable
    index: int
    known: TraceEvent
    event: TraceEvent

    def told(self) -> str:
        """Format the value that the first node to reach this log index delivered there."""
        return _text(self.known.data.get("value", self.wanted))


class Agreement(Stepwise):
    name = "agreement"
    summary = "Do replicas agree on one log?"
    guarantee = (
        "Correct nodes agree on the values in the log and on their order. Every value "
        "comes from a client request."
    )
    accepts = (
        shared.NODES,
        shared.BYZANTINE,
        Option("gaps", BOOLEAN, "whether indexes may be decided in any order", False),
        Option("repeats", BOOLEAN, "whether a value may be decided at several indexes", False),
    )
    anomalies = Anomalies(
        AnomalyType(
            "disagreement", "two nodes decided different values at one index", title="agreement violation"
        ),
        AnomalyType("redecided", "one node decided two values at one index"),
        AnomalyType("duplicate", "the same value was decided at two log indexes"),
        AnomalyType("forged", "a decided value claims to be an operation that its client never invoked"),
        AnomalyType("unproposed", "nobody proposed a decided value"),
        AnomalyType("gap", "a node decided an index without the one before, or a snapshot of it"),
        AnomalyType("prefix", "two nodes delivered sequences, and neither is a prefix of the other"),
        AnomalyType("order", "two nodes delivered the same two values in opposite orders"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._liars = frozenset(names(self.options, "byzantine"))
        listed = tuple(n for n in names(self.options, "nodes") if n not in self._liars)
        self._gaps = bool(self.options.get("gaps", False))
        self._repeats = bool(self.options.get("repeats", False))
        self._alone = len(names(self.options, "nodes")) == 1
        self._positions = Positions(listed)
        self._bits: dict[str, int] = {}
        self._decided: dict[int, _Decision] = {}
        self._earlier: Passed[_Decision] = Passed()
        # value -> (log index, trace index, node) of its first decision, packed into one integer
        self._places: dict[Hashable, int] = {}
        self._logs: defaultdict[str, Log] = defaultdict(Log)
        self._commits: dict[str, int] = {}
        self._life: dict[str, int] = {}  # node -> the last index it decided since it started
        self._delivered: dict[str, int] = {}
        self._diverged: dict[str, _Divergence] = {}
        self._proposed: dict[Hashable, None] = {}
        self._oldest: deque[Hashable] = deque()  # the keys of ``_places``, oldest first
        self._has_forgotten = self._has_dropped_unproposed = False
        self._unproposed: dict[Hashable, tuple[Any, TraceEvent]] = {}
        self._invoked: dict[int, int] = {}  # process -> how many operations it invoked
        self._claims: dict[int, tuple[int, Any, TraceEvent]] = {}
        """process -> its latest operation that a log contains: the operation's number, the log entry, and the trace
        event that showed the entry
        """
        self._ops = self._proposals = self._events = self._compared = self._unknown = self._judged = 0
        self._high = 0
        self._handlers: dict[str, Callable[[str, TraceEvent], None]] = {
            "decide": self._decide,
            "deliver": self._deliver,
            "propose": self._propose,
            "commit": self._commit,
            "apply": self._commit,
            "snapshot": self._install,
        }

    # --- input: history and trace events ------------------------------------------------------------------

    def observe(self, op: Op) -> None:
        if op.process == NEMESIS:
            return
        self._ops += 1
        if op.type == "invoke" and type(op.process) is int:
            self._invoked[op.process] = self._invoked.get(op.process, 0) + 1

    def observe_trace(self, event: TraceEvent) -> None:
        kind, node = event.kind, event.node
        if node in self._liars:
            return
        handler = self._handlers.get(kind)
        if handler is not None:
            handler(node, event)
        elif kind in KINDS:
            if kind == "started":
                self._life.pop(node, None)
                self._commits[node] = 0
                self._positions.at[node] = 0
            self._logs[node].take(event)

    def _bit(self, node: str) -> int:
        bit = self._bits.get(node)
        if bit is None:
            bit = self._bits[node] = 1 << len(self._bits)
        return bit

    def _propose(self, node: str, event: TraceEvent) -> None:
        del node
        key = identity(_value(event))
        self._proposals += 1
        self._unproposed.pop(key, None)
        self._proposed[key] = None

    def _install(self, node: str, event: TraceEvent) -> None:
        """Let a node continue after the last entry of a snapshot."""
        self._logs[node].take(event)
        if "last_index" in event.data:
            last_index = integer(event, "last_index")
            self._life[node] = max(self._life.get(node, 0), last_index)
            self._delivered[node] = max(self._delivered.get(node, 0), last_index)

    def _decide(self, node: str, event: TraceEvent) -> None:
        index = integer(event, "index" if "index" in event.data else "height")
        last = self._life.get(node)
        if last is not None and index > last + 1 and not self._gaps:
            self._report(
                "gap",
                [],
                [event.index],
                f"{node} decided index {index} at {seconds(event.time)} without deciding index {last + 1} "
                f"first; it had decided only up to index {last}. If it installed a snapshot, emit a `snapshot` event "
                "with its `last_index`",
                node=node,
                index=last + 1,
            )
        self._life[node] = index if last is None else max(last, index)
        value = _value(event)
        self._settle(node, index, value, event)
        self._placed(index, value, event)
        self._passed(node, self._life[node] if not self._gaps else 0)

    def _deliver(self, node: str, event: TraceEvent) -> None:
        index = self._delivered.get(node, 0) + 1
        self._delivered[node] = index
        value = _value(event)
        key = identity(value)
        divergence = self._diverged.get(node)
        if divergence is not None:
            if key == divergence.wanted:
                self._report_order(node, divergence, event.index)
            self._events += 1
            return
        known = self._decided.get(index)
        place = self._places.get(key)
        if known is not None and known.key != key:
            self._events += 1
            self._compared += 1
            self._diverged[node] = gone = _Divergence(known.key, key, index, known.event, event)
            if place is not None:
                later, told, _ = _unpacked(place)
                if later > index:
                    self._report_order(node, gone, told)
            return
        self._settle(node, index, value, event)
        if known is None:
            for other, gone in list(self._diverged.items()):
                if gone.got == key and gone.index < index:
                    self._report_order(other, gone, event.index)
        self._placed(index, value, event)
        self._passed(node, index)

    def _report_order(self, node: str, divergence: _Divergence, last: int) -> None:
        """Report that two nodes delivered two values in opposite orders.

        Called when two nodes delivered different values at one index, and one node later delivers the other's value.
        """
        if divergence.index < 0:
            return
        first, other = divergence.told(), _text(divergence.event.data["value"])
        self._report(
            "order",
            [],
            sorted({divergence.known.index, divergence.event.index, last}),
            f"{divergence.known.node} delivered {first} ({_nth(divergence.index)}) without having delivered "
            f"{other}, but {node} delivered {other} first ({_nth(divergence.index)}, at "
            f"{seconds(divergence.event.time)})",
            nodes=[divergence.known.node, node],
            index=divergence.index,
        )
        divergence.index = -1

    def _commit(self, node: str, event: TraceEvent) -> None:
        """Compare the entries that a node has committed since its last ``commit`` with those of other nodes."""
        upto = integer(event, "index")
        done = self._commits.get(node, 0)
        if upto <= done:
            return
        self._commits[node] = upto
        log = self._logs[node]
        if done < self._positions.floor:
            self._recommit(node, range(done + 1, min(upto, self._positions.floor) + 1), event)
        for index in range(max(done, self._positions.floor) + 1, upto + 1):
            value = log.value(index)
            if value is UNKNOWN:
                self._unknown += 1
            else:
                self._settle(node, index, value, event)
        self._passed(node, upto)

    def _recommit(self, node: str, indexes: range, event: TraceEvent) -> None:
        """Compare those of the entries at ``indexes``, which all nodes had passed, that a node has received anew."""
        log = self._logs[node]
        for index in indexes if len(indexes) < len(log.entries) else log.entries:
            if index in indexes and index in log.entries:
                self._settle(node, index, log.value(index), event)

    # --- invariant checks ---------------------------------------------------------------------------------

    def _settle(self, node: str, index: int, value: Any, event: TraceEvent) -> None:
        """Record that ``node`` decided ``value`` at ``index``, and report any conflict with an earlier decision."""
        self._events += 1
        known = self._decided.get(index)
        if known is None and index <= self._positions.floor:
            if self._earlier.skips(index):
                return
            known = self._earlier.reports.get(index)
        bit = self._bits.get(node) or self._bit(node)
        key = identity(value)
        if known is None:
            self._high = max(self._high, index)
            self._decided[index] = _Decision(value, key, event, bit)
            self._sources(value, key, event)
            return
        if known.by != bit:
            self._compared += 1
        if known.key == key:
            known.by |= bit
        elif known.by & bit:
            self._report(
                "redecided",
                [],
                [known.event.index, event.index],
                f"{node} decided {_text(value)} at index {index} ({seconds(event.time)}), but had already "
                f"decided {_text(known.value)} at that index",
                node=node,
                index=index,
                entries=_entries(value, known.value),
            )
        else:
            self._report(
                "disagreement",
                [],
                [known.event.index, event.index],
                f"{node} decided {_text(value)} at index {index} ({_when(event)}), but {known.event.node} had "
                f"decided {_text(known.value)} ({_when(known.event)})",
                nodes=[known.event.node, node],
                index=index,
                entries=_entries(value, known.value),
            )
            self._sources(value, key, event)

    def _placed(self, index: int, value: Any, event: TraceEvent) -> None:
        if self._repeats or value == "":
            return  # duplicates are allowed: by the option ``repeats``, or for no-op entries
        key = identity(value)
        place = self._places.get(key)
        if place is None:
            self._places[key] = _packed(index, event.index, self._bit(event.node).bit_length())
            self._oldest.append(key)
            if len(self._places) > REMEMBERED:
                oldest = self._oldest.popleft()
                del self._places[oldest]
                self._proposed.pop(oldest, None)
                self._has_forgotten = True
            return
        first, told, node = _unpacked(place)
        if first != index:
            diverged = self._counts.keys() & {"disagreement", "redecided"}  # then the trace is not at fault
            retried = not diverged and type(value) is str and parse(value) is not None
            hint = (
                ' (if a retried request is not executed again, record "" as its value in the trace)'
                if retried
                else ""
            )
            self._report(
                "duplicate",
                [],
                [told, event.index],
                f"{event.node} decided {_text(value)} at index {index} ({seconds(event.time)}), but "
                f"{[*self._bits][node - 1]} had already decided it at index {first}{hint}",
                node=event.node,
                index=index,
                kind="decided-twice",
                entries=_entries(value),
            )

    def _sources(self, value: Any, key: Hashable, event: TraceEvent) -> None:
        """Record a newly decided value, so that ``result`` can check that a client requested it and a node proposed
        it.
        """
        client = parse(value) if type(value) is str else None
        if client is not None:
            process, number = client
            if number > self._claims.get(process, (0,))[0]:
                self._claims[process] = (number, value, event)
        if value == "" or (self._liars and event.data.get("proposer") in (None, *self._liars)):
            return
        if event.kind not in ("decide", "deliver"):
            self._proposed.pop(key, None)  # Raft-style logs are not compared with proposals
        elif not self._proposals and len(self._unproposed) >= UNPROPOSED:
            self._has_dropped_unproposed = True
        elif key not in self._proposed:
            self._unproposed.setdefault(key, (value, event))
        self._judged += 1

    def _passed(self, node: str, index: int) -> None:
        if not self._positions.reached(node, index):
            return
        floor = self._positions.floor
        self._earlier.take(self._decided, floor)
        for log in self._logs.values():
            log.forget(floor)

    # --- computing the result -----------------------------------------------------------------------------

    def violated(self) -> bool:
        return bool(self._counts or self._diverged)

    def result(self) -> Result:
        found = [*self._strays(), *self._forgeries(), *self._orphans()]
        coverage: dict[str, Any] = {
            "events": self._events,
            "nodes": len(self._bits),
            "decided": self._high,
            "compared": self._compared,
            "validity": self._judged if self._proposals or self._ops else 0,
            "byzantine": sorted(self._liars),
            "anomalies": dict(sorted(self._counts.items())),
        }
        if self._unknown:
            coverage["entries_unknown"] = self._unknown
        why = ""
        if not self._events:
            why = "no correct node decided anything"
        elif not self._compared and not self._alone:
            why = "no two correct nodes decided the same index"
        skipped = [self._earlier.skipped]
        if self._has_forgotten:
            skipped.append(f"duplicates more than {REMEMBERED:,} values apart")
        if self._has_dropped_unproposed and self._proposals:
            skipped.append(f"the origin of all but {UNPROPOSED:,} values decided before the first proposal")
        return partly_checked(self._verdict(coverage, why, found), *skipped)

    def _strays(self) -> list[Anomaly]:
        """Return a ``prefix`` anomaly for each node whose delivery sequence diverged from another node's.

        Divergences that were already reported as ``order`` anomalies are skipped.
        """
        return [
            Anomaly(
                "prefix",
                [],
                [gone.known.index, gone.event.index],
                f"{gone.known.node} delivered {gone.told()} ({_nth(gone.index)}, at "
                f"{seconds(gone.known.time)}), but {node} delivered {_text(gone.event.data['value'])} "
                f"(at {seconds(gone.event.time)}) instead. The two sequences diverge after "
                f"{count(gone.index - 1, 'value')}",
                {"nodes": [gone.known.node, node], "index": gone.index},
            )
            for node, gone in self._diverged.items()
            if gone.index > 0
        ]

    def _forgeries(self) -> list[Anomaly]:
        if not self._ops:
            return []
        found = []
        for process, (number, value, event) in sorted(self._claims.items()):
            invoked = self._invoked.get(process, 0)
            if number > invoked:
                told = f"only {count(invoked, 'operation')}" if invoked else "no operations"
                text = (
                    f"{event.node} decided {named(value)} ({_when(event)}), but that request was never sent: "
                    f"client {process} invoked {told}"
                )
                found.append(Anomaly("forged", [], [event.index], text, {"node": event.node, "value": value}))
        return found

    def _orphans(self) -> list[Anomaly]:
        if not self._proposals:
            return []
        return [
            Anomaly(
                "unproposed",
                [],
                [event.index],
                f"{event.node} decided {_text(value)} ({_when(event)}), which was never proposed (the trace "
                f"has {count(self._proposals, 'proposal')})",
                {"node": event.node, "value": value},
            )
            for value, event in self._unproposed.values()
        ]


def _value(event: TraceEvent) -> Any:
    if "value" not in event.data:
        raise MalformedHistoryError(
            f"trace event {event.index}: the {event.kind} event of {event.node} has no value"
        )
    return event.data["value"]


def _text(value: Any) -> str:
    return named(value) if type(value) is str else repr(value)


def _when(event: TraceEvent) -> str:
    """Format an event's round and time, such as ``round 2, 1.2 s``."""
    tried = event.data.get("round")
    return f"round {tried}, {seconds(event.time)}" if tried is not None else seconds(event.time)


def _entries(*values: Any) -> list[str]:
    return [v for v in dict.fromkeys(v for v in values if type(v) is str) if v]


def _nth(index: int) -> str:
    return f"delivery number {index}"
