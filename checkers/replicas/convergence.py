"""Do the replicas agree once the faults are over, and how soon? ("convergence")

After the last fault is healed and a quiet period has passed, clients read from every node. Their last reads must
agree, or the checker reports ``divergence``. Two reads may differ by an update with an unknown outcome that could
have taken effect between them (in_flight.py). Lists are compared without regard to order unless ``ordered_reads`` is
set. Null counts as an empty list unless ``null_is_empty`` is false.

If ``max_convergence_s`` is set, replicas must also converge within that time (``too-late``):

- For sets, the time runs from an element's acknowledgement or the last heal, whichever is later. Reads that begin
  after the deadline must contain the element, unless a client tried to remove it.
- For other values, the time runs from the last heal. Final reads that begin after the deadline must match the node's
  last read.

A permanent fault lifts that limit only for the nodes that it keeps away, and for the elements that they acknowledged.

The result's ``coverage`` gives lag quantiles per node. The lag is the time from an element's acknowledgement until a
read at that node first returns it.
"""

from __future__ import annotations

from array import array
from collections import defaultdict, deque
from collections.abc import Hashable, Mapping
from functools import partial
from itertools import combinations
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import (
    BOOLEAN,
    Anomalies,
    AnomalyType,
    Evidence,
    Option,
    Requires,
    Severity,
)
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import FINAL, PHASE, away, faults
from checkers.formatting import canonical, identities, identity, moment, quantiles_ms, seconds, who
from checkers.history import Op
from checkers.liveness.positions import NEVER
from checkers.lost_disks import EXCUSES
from checkers.operations import Operation
from checkers.replicas.in_flight import TAKES_EFFECT_S, InFlight, differ_by, separates
from checkers.result import Anomaly, Result, not_checked
from checkers.running import Running
from checkers.runs.stats import NO_SUCH_KEY, error_code, refused
from checkers.scope import tolerating
from checkers.stepwise import SECOND, number
from splitbrain_io.english import count, listing

NODES_MIN = 2
UNACKNOWLEDGED = "unacknowledged"
ADDS = frozenset({"add", "broadcast"})


class _Elements(msgspec.Struct):
    """The elements added to one set, and which nodes have returned them in reads.

    - ``acknowledged``: element -> its index in ``indexes`` and ``times``, which hold the history index and time of
      each acknowledgement.
    - ``due``: the elements whose convergence deadline has passed, so that every new read must contain them.
    - ``waiting``: (acknowledgement time, element) for the elements that are not yet due.
    """

    acknowledged: dict[Hashable, int] = {}
    indexes: array[int] = msgspec.field(default_factory=partial(array, "q"))
    times: array[int] = msgspec.field(default_factory=partial(array, "q"))
    waiting: deque[tuple[int, Hashable]] = msgspec.field(default_factory=deque)
    due: set[Hashable] = set()
    origins: dict[Hashable, str | None] = {}
    """element -> the node that acknowledged it, if there is a deadline"""
    removed: set[Hashable] = set()
    everywhere: set[Hashable] = set()
    """elements that reads of every node have shown"""
    shown: dict[str, set[Hashable]] = {}
    """node -> elements that its reads have shown, without those in ``everywhere``"""


class Convergence(Running):
    name = "convergence"
    requires = Requires(agree_s=10.0, final_reads=True)
    summary = "Do the replicas agree once the faults are over, and how soon?"
    guarantee = "Once every fault is healed, all nodes converge to the same state."
    explains_omissions = True
    accepts = (
        shared.MAX_CONVERGENCE_S,
        Option("ordered_reads", BOOLEAN, "whether lists must also agree in order", False),
        Option("null_is_empty", BOOLEAN, "whether a read of null agrees with a read of an empty list", True),
        Option(
            "holds_requests",
            BOOLEAN,
            "whether an update that timed out may take effect at any later time, and not only until 10 s "
            "after the last heal",
            False,
        ),
        shared.UNACKNOWLEDGED_CONVERGE,
        shared.REPLICATION_S,
        shared.EVENTUAL,
        shared.NODES,
        shared.FINAL_FROM,
    )
    anomalies = Anomalies(
        AnomalyType(
            "divergence",
            "replicas did not agree at the end of the run",
            Severity.MINOR,
            kinds={UNACKNOWLEDGED: "replicas did not agree on writes that were never acknowledged"},
            timing=True,
            evidence=Evidence.DIVERGENCE,
        ),
        AnomalyType("too-late", "the nodes took longer to converge than allowed", timing=True),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._ordered = self.option("ordered_reads")
        self._null_is_empty = self.option("null_is_empty")
        self._holds_requests = self.option("holds_requests")
        self._converge_all = self.option("unacknowledged_converge")
        bound = self.options.get("max_convergence_s")
        self._bound = None if bound is None else int(number(self.options, "max_convergence_s", 0) * SECOND)
        self._final: int | None = None
        self._final_from = self.option("final_from")
        # Key -> node -> its latest read in the final phase.
        self._last: dict[bytes, dict[str, Operation]] = {}
        self._round: defaultdict[bytes, dict[int | str, Operation]] = defaultdict(dict)
        """key -> process -> its last final read"""
        self._refuses: dict[str, bool] = {}
        """node with failed final reads -> whether the node itself refused the last of them"""
        self._stale: dict[bytes, dict[str, Operation]] = {}
        """key -> node -> a final read that differs from the node's next one, though it began so late that the two
        should be equal
        """
        self._elements: defaultdict[Hashable, _Elements] = defaultdict(_Elements)
        self._lags: defaultdict[str, list[int]] = defaultdict(list)
        self._active: set[int] = set()
        self._healed = 0
        """the time since which no fault has been active, except permanent ones"""
        self._away: frozenset[str] = frozenset()
        self._updated = False
        self._unknown: defaultdict[bytes, list[Op]] = defaultdict(list)
        """key -> updates without an answer"""
        self._excused: set[int] = set()
        """the indexes of those among them that did get an answer (checkers/lost_disks.py)"""
        self._during: defaultdict[bytes, list[InFlight]] = defaultdict(list)
        """key -> updates that were acknowledged in the final phase"""

    # --- input: history and trace events ------------------------------------------------------------------

    def disturbed(self, op: Op, position: int) -> None:
        value = op.value
        if not isinstance(value, dict):
            return
        if op.f == PHASE:
            if value.get("name") == FINAL and self._final is None:
                self._final = position
        elif value.get("phase") == "start" and value.get("permanent") is True:
            self._away |= away(faults([op]))
            self._healed = op.time
        elif type(value.get("fault")) is int and value.get("phase") == "start":
            self._active.add(value["fault"])
        elif value.get("phase") == "stop":
            self._active.discard(value.get("fault", -1))
            self._healed = op.time

    def began(self, op: Op, position: int) -> None:
        if self._final is None and self._final_from is not None and op.index >= self._final_from:
            self._final = position - 1
        if op.f == "remove":
            self._elements[identity(op.key)].removed.add(identity(op.value))
        elif op.f == "read":
            self._round[canonical(op.key)].pop(op.process, None)
        elif self._final is not None:
            self._updated = True

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        if op.type == "info":
            # After an indeterminate result the client gets a new process id, so discard the old id's reads.
            for answers in self._round.values():
                answers.pop(op.process, None)
        if invoke.f != "read" and op.type == "info":
            self._unknown[canonical(invoke.key)].append(invoke)
            if op.error in EXCUSES:
                self._excused.add(invoke.index)
        elif invoke.f != "read" and op.type == "ok" and self._final is not None:
            self._during[canonical(invoke.key)].append(InFlight(invoke, op.time))
        if invoke.f == "read" and self._final is not None and error_code(op.error) == NO_SUCH_KEY:
            op = msgspec.structs.replace(op, type="ok", value=None)  # the node's answer, not a rejection
        if op.type != "ok":
            if invoke.f == "read" and self._final is not None and invoke.node is not None:
                self._refuses[invoke.node] = refused(op.error)
            return
        if invoke.f in ADDS:
            self._added(invoke, op)
        elif invoke.f == "read":
            node = op.node if op.node is not None else invoke.node
            if node is None and self._final_from is not None:
                node = who(invoke)  # Jepsen's histories name no nodes, and each client stays with one
            if node is not None:
                self._read(node, Operation(invoke, begin, op, end))

    def _added(self, invoke: Op, op: Op) -> None:
        elements, element = self._elements[identity(invoke.key)], identity(invoke.value)
        if element in elements.acknowledged:
            return
        elements.acknowledged[element] = len(elements.times)
        elements.indexes.append(op.index)
        elements.times.append(op.time)
        if self._bound is not None:
            elements.waiting.append((op.time, element))
            elements.origins[element] = op.node or invoke.node
        for node, shown in elements.shown.items():
            if element in shown or element in elements.everywhere:
                self._lags[node].append(0)

    def _read(self, node: str, operation: Operation) -> None:
        invoke, done = operation.invoke, operation.completion
        assert done is not None
        if isinstance(done.value, list | tuple):
            ids = identities(done.value)
            self._shown(node, ids, invoke, done)
        if self._final is None or operation.begin <= self._final:
            return
        key = canonical(invoke.key)
        last = self._last.setdefault(key, {})
        before = last.get(node)
        # The node's value changed after the convergence deadline: remember the earlier read as stale.
        if (
            before is not None
            and self._calm(node, before.invoke.time)
            and _parts(before, self._ordered) != _parts(operation, self._ordered)
        ):
            self._stale.setdefault(key, {})[node] = before
        last[node] = self._round[key][invoke.process] = operation

    def _calm(self, node: str, time: int) -> bool:
        """Return whether ``node`` and its remaining peers were fault-free for the limit before ``time``."""
        is_disturbed = self._active or node in self._away
        return self._bound is not None and not is_disturbed and time >= self._healed + self._bound

    def _shown(self, node: str, ids: frozenset[Hashable], invoke: Op, done: Op) -> None:
        elements = self._elements[identity(invoke.key)]
        shown = elements.shown.get(node)
        if shown is None:
            for has in elements.shown.values():
                has.update(elements.everywhere)
            elements.everywhere = set()
            shown = elements.shown[node] = set()
        first = ids - elements.everywhere - shown
        known = [elements.times[elements.acknowledged[e]] for e in first & elements.acknowledged.keys()]
        if known:
            self._lags[node] += [max(0, done.time - time) for time in known]
        shown |= first
        common = set.intersection(*elements.shown.values())
        if common:
            elements.everywhere |= common
            elements.shown = {name: has - common for name, has in elements.shown.items()}
        if not self._calm(node, invoke.time):
            return
        assert self._bound is not None
        while elements.waiting and elements.waiting[0][0] + self._bound <= invoke.time:
            elements.due.add(elements.waiting.popleft()[1])
        missing = [e for e in elements.due - ids - elements.removed if elements.origins[e] not in self._away]
        if missing:
            late = sorted(missing, key=elements.acknowledged.__getitem__)
            self._missed(node, elements, late, invoke, done)

    def _missed(self, node: str, elements: _Elements, late: list[Hashable], invoke: Op, done: Op) -> None:
        if self.found.room("too-late"):
            place = elements.acknowledged[late[0]]
            index, time = elements.indexes[place], elements.times[place]
            texts = [(e if isinstance(e, bytes) else canonical(e)).decode() for e in late]
            assert self._bound is not None
            self.found.keep(
                "too-late",
                [index, invoke.index, done.index],
                f"{node} did not return {listing(texts, 4)} in a read that {who(invoke)} invoked at "
                f"{seconds(invoke.time)}, although {'the first of these was' if len(late) > 1 else 'it was'} "
                f"acknowledged at {seconds(time)} and no temporary fault had been active since "
                f"{seconds(self._healed)}; the limit is {seconds(self._bound)}",
                node=node,
                missing=len(late),
            )

    # --- computing the result -----------------------------------------------------------------------------

    def result(self) -> Result:
        read = {node for reads in self._last.values() for node in reads}
        silent = {node for node, refuses in self._refuses.items() if not refuses} - read - self._away
        remaining = {*read, *self._refuses, *(self.options.get("nodes") or ())} - self._away
        adds = [node for elements in self._elements.values() for node in elements.origins.values()]
        stranded = sum(node in self._away for node in adds)
        return with_exemptions(
            self._compare(),
            Exemption(len(silent), len(remaining), "node", "no response to the final reads"),
            Exemption(stranded, len(adds), "deadline", "the node that acknowledged the element is lost"),
        )

    def _compare(self) -> Result:
        compared = {key: reads for key, reads in self._last.items() if len(reads) >= NODES_MIN}
        nodes = sorted({node for reads in self._last.values() for node in reads})
        coverage: dict[str, Any] = {
            "nodes": len(nodes),
            "keys": len(compared),
            "reads": sum(len(r) for r in compared.values()),
        }
        if self._lags:
            coverage["lag_ms"] = {node: quantiles_ms(self._lags[node]) for node in sorted(self._lags)}
        diverged = [a for key in sorted(compared) if (a := self._diverged(key, compared[key]))]
        note = ""
        keys = 0
        if not self._converge_all and (keys := sum(a.data.get("kind") == UNACKNOWLEDGED for a in diverged)):
            diverged = [a for a in diverged if a.data.get("kind") != UNACKNOWLEDGED]
            coverage["keys_with_unacknowledged_divergence"] = keys
        late = self.found.anomalies(self.anomalies) + self._late(set(compared))
        if diverged:
            why = f"the nodes disagreed on {len(diverged)} of {count(len(compared), 'key')} at the end of the run"
            return Result("invalid", self.name, [*diverged, *late], why, coverage)
        if late:
            return Result("invalid", self.name, late, late[0].explanation, coverage)
        if self._final is None:
            return Result("unknown", self.name, why="the history has no final phase", coverage=coverage)
        if len(nodes) == 1 and (why := self._alone(nodes[0])):
            return not_checked(self.name, why, coverage)
        if not compared:
            why = (
                f"{count(len(nodes), 'node')} responded to the final reads; a comparison needs at least "
                f"{NODES_MIN}"
            )
            return Result("unknown", self.name, why=why, coverage=coverage)
        if rejecting := sorted(
            {node for node, refuses in self._refuses.items() if refuses}.difference(nodes)
        ):
            note = f"not checked: the data of {listing(rejecting)}, which rejected the final reads"
        return tolerating(Result("valid", self.name, why=note, coverage=coverage), shared.diverged(keys))

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee, which may cover only acknowledged writes."""
        if shared.UNACKNOWLEDGED_CONVERGE.value_in(options):
            return self.guarantee
        return "Once every fault is healed, all nodes agree on every acknowledged write."

    def _alone(self, node: str) -> str:
        """Return why the run is valid although only ``node`` answered the final reads: there are no other nodes, or
        they all refused the reads. Return "" if neither applies.
        """
        others = [other for other in self._refuses if other != node]
        if others and all(self._refuses[other] for other in others):
            return f"only {node} serves reads; {listing(sorted(others))} rejected them"
        return "the cluster has only one node" if len(self.options.get("nodes") or ()) == 1 else ""

    def _diverged(self, key: bytes, last: dict[str, Operation]) -> Anomaly | None:
        """Return a ``divergence`` anomaly if the final reads of ``key`` disagree.

        The reads compared are each node's last one (``last``) and each client's last one.
        """
        answers = {read.begin: read for read in (*last.values(), *self._round[key].values())}
        reads, updates = [answers[begin] for begin in sorted(answers)], self._in_flight(key)
        found = _divergence(key, reads, self._ordered, updates)
        if found is None:
            return None if self._null_is_empty else _null_or_empty(key, reads, updates)
        distinct = {_parts(read, self._ordered): read for read in reads}.values()
        if not all(self._differ_unacknowledged(key, *pair) for pair in combinations(distinct, 2)):
            return found
        text = f"Writes that were never acknowledged can explain the difference. {shared.ASSUMED_CONVERGENCE}"
        explanation = f"{found.explanation}. {text}"
        return msgspec.structs.replace(
            found, explanation=explanation, data={**found.data, "kind": UNACKNOWLEDGED}
        )

    def _differ_unacknowledged(self, key: bytes, one: Operation, other: Operation) -> bool:
        """Return whether two reads of ``key`` may differ only in updates that were never acknowledged."""
        waiting = (op for op, _ in self.open.values() if op.f != "read" and canonical(op.key) == key)
        updates = [op for op in (*self._unknown.get(key, ()), *waiting) if op.index not in self._excused]
        elements = self._elements[identity(one.invoke.key)]
        required = elements.acknowledged.keys() - elements.removed
        return differ_by(updates, one, other, required, ordered=self._ordered)

    def _in_flight(self, key: bytes) -> list[InFlight]:
        """Return the updates of a key that may have taken effect in the final phase."""
        waiting = [invoke for invoke, _ in self.open.values() if canonical(invoke.key) == key]
        after = int(TAKES_EFFECT_S * SECOND)
        return self._during.get(key, []) + [
            InFlight(op, NEVER if self._holds_requests else max(op.time, self._healed) + after)
            for op in (*self._unknown.get(key, ()), *waiting)
            if op.f != "read"
        ]

    def _late(self, compared: set[bytes]) -> list[Anomaly]:
        """Return ``too-late`` anomalies for nodes whose value still changed after the convergence deadline.

        Sets are skipped, because each of their elements has its own deadline, which ``_shown`` checks.
        """
        found: list[Anomaly] = []
        if self._updated or self._bound is None:
            return found
        for key in sorted(compared & self._stale.keys()):
            updates = self._in_flight(key)
            for node, read in sorted(self._stale[key].items()):
                if separates(updates, [read], [self._last[key][node]], ordered=self._ordered):
                    continue
                if not self._converge_all and self._differ_unacknowledged(key, read, self._last[key][node]):
                    continue
                last = self._last[key][node].completion
                assert last is not None
                if (
                    isinstance(read.answer, list | tuple)
                    and self._elements[identity(read.invoke.key)].acknowledged
                ):
                    continue
                text = (
                    f"{_subject(key)}{node} returned {_brief(read.answer)} for a read that {who(read.invoke)} "
                    f"invoked at {seconds(read.invoke.time)}, but returned {_brief(last.value)} for the final read "
                    f"({seconds(last.time)}). There was no update in between, and no temporary fault had been active "
                    f"since {seconds(self._healed)}; the limit is {seconds(self._bound)}"
                )
                found.append(
                    Anomaly("too-late", [*read.indexes(), last.index], explanation=text, data={"node": node})
                )
        return found


def _brief(value: Any) -> str:
    text = canonical(value).decode()
    return text if len(text) <= 60 else f"{text[:57]}..."


def _subject(key: bytes) -> str:
    return "" if key == b"null" else f"key {key.decode()}: "


def _parts(operation: Operation, ordered: bool) -> tuple[bytes, ...]:
    value = operation.answer
    if value is None:
        return ()  # null may also stand for an empty set
    if isinstance(value, list | tuple):
        elements = [canonical(v) for v in value]
        return tuple(elements if ordered else sorted(elements))
    return (canonical(value), b"")  # the trailing b"" distinguishes a scalar from a one-element list


def _node(read: Operation) -> str:
    return read.node or who(read.invoke)


def _divergence(key: bytes, reads: list[Operation], ordered: bool, updates: list[InFlight]) -> Anomaly | None:
    reads = sorted(reads, key=_node)
    answers: dict[tuple[bytes, ...], list[Operation]] = {}
    for read in reads:
        answers.setdefault(_parts(read, ordered), []).append(read)
    groups = {parts: list(dict.fromkeys(map(_node, alike))) for parts, alike in answers.items()}
    pairs = combinations(answers.values(), 2)
    if all(separates(updates, one, other, ordered=ordered) for one, other in pairs):
        return None
    ranked = sorted(groups, key=lambda parts: (-len(groups[parts]), groups[parts]))
    sentences = []
    for parts in ranked[:4]:
        nodes = groups[parts]
        at = answers[parts][0].completion
        assert at is not None
        sentences.append(f"{', '.join(nodes)} returned {_shown(parts, ranked[0])} ({moment(at)})")
    return Anomaly(
        "divergence",
        [i for read in reads for i in read.indexes()],
        explanation=f"{_subject(key)}in the final phase, " + "; ".join(sentences),
        data={"groups": [groups[parts] for parts in ranked]},
    )


def _null_or_empty(key: bytes, reads: list[Operation], updates: list[InFlight]) -> Anomaly | None:
    """Return a ``divergence`` anomaly if some nodes say that the key does not exist, and others that it is empty."""
    null = [read for read in reads if read.answer is None]
    empty = [read for read in reads if read.answer in ([], ())]
    if not null or not empty:
        return None
    # An update in flight may create or delete the key between the reads.
    for before, after in ((null, empty), (empty, null)):
        last = max(before, key=lambda read: read.begin)
        if all(read.end is None or read.end >= last.begin for read in after) and any(
            update.until >= last.invoke.time for update in updates
        ):
            return None
    groups = [sorted(set(map(_node, alike))) for alike in (null, empty)]
    return Anomaly(
        "divergence",
        [i for read in (*null, *empty) for i in read.indexes()],
        explanation=f"{_subject(key)}in the final phase, {', '.join(groups[0])} reported that the key does not "
        f"exist, but {', '.join(groups[1])} returned an empty list",
        data={"groups": groups},
    )


def _shown(parts: tuple[bytes, ...], reference: tuple[bytes, ...]) -> str:
    if len(parts) == 2 and parts[1] == b"":
        return parts[0].decode()
    shown = count(len(parts), "element") if parts else "nothing"
    if parts != reference and b"" not in reference:
        known, own = frozenset(reference), frozenset(parts)
        missing = [p.decode() for p in reference if p not in own]
        added = [p.decode() for p in parts if p not in known]
        changes = [f"without {listing(missing)}"] * bool(missing) + [f"with {listing(added)}"] * bool(added)
        shown += f" ({'; '.join(changes) or 'in a different order or with different duplicates'})"
    return shown
