"""Do replicas end up with the merge of all acknowledged updates? ("crdt")

For each key, the checker compares every node's final read with a reference merge (crdt_merges.py). The option
``crdt`` names the data type. By default the type is inferred from the operations: ``add`` with ``remove`` means
or-set, ``add`` or ``broadcast`` with list-valued reads means g-set, and ``increment`` or ``decrement`` means
pn-counter.

With the option ``monotonic_replicas``, every read is also checked against earlier operations at its node
(regressions.py): ``vanished-update`` and ``returned-value``.

No read, final or not, may return a value of a set or register that no client has sent (``phantom-element``).

The "convergence" checker tests whether replicas agree, and how soon. This checker keeps all updates in memory,
because the merge needs them.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import BOOLEAN, NUMBER, TEXT, Anomalies, AnomalyType, Evidence, Option, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import FINAL, faults, phase_of
from checkers.formatting import canonical, identity, moment, who
from checkers.history import Op
from checkers.record import Record
from checkers.replicas.crdt_merges import MERGES, Case, Shown, Update, listed
from checkers.replicas.regressions import RETURNED, VANISHED, Regression, Regressions, Step
from checkers.replicas.resurrections import explain_resurrections
from checkers.result import Result
from checkers.running import Findings, Running, conclude
from checkers.scope import tolerating
from checkers.stepwise import MS

LWW = "lww-register"
SETS = frozenset({"g-set", "or-set", "mv-register"})
"""types whose reads are lists without an order"""
MONOTONIC = "A node's reads never go back to an earlier state."


class _Key(msgspec.Struct):
    """The updates and reads of one key.

    ``final`` maps each node to its latest read in the final phase.
    """

    key: Any
    updates: dict[int, Update] = {}
    """position of the invocation -> an update that may have happened"""
    shown: Shown = {}
    final: dict[str, Step] = {}
    regressions: Regressions | None = None
    first_reads: dict[Hashable, tuple[Any, Step]] = {}
    """each value that was read -> the value, and the first read that returned it"""


class Crdt(Running):
    name = "crdt"
    summary = "Do replicas end up with the merge of all acknowledged updates?"
    guarantee = "Reads eventually reflect all acknowledged updates, by the rules of their data type."
    severity = Severity.CAUSE
    checked_results = True
    accepts = (
        Option(
            "crdt",
            TEXT,
            "the data type: g-set, or-set, g-counter, pn-counter, lww-register or mv-register; by default, "
            "inferred from the operations",
        ),
        Option("skew_ms", NUMBER, "how far clocks may differ, for an lww-register without timestamps", 0),
        shared.INITIAL.using("the value of an lww-register before its first write; by default, null"),
        Option(
            "monotonic_replicas",
            BOOLEAN,
            "whether each node serves reads from its own durable replica, and so must never go back; "
            "`crdt` must name a set or a register",
            False,
        ),
        shared.UNACKNOWLEDGED_CONVERGE,
        shared.FINAL_FROM,
        Option(
            "prefilled",
            BOOLEAN,
            "whether reads before the final ones may show data from before the history",
            False,
        ),
    )
    anomalies = Anomalies(
        AnomalyType(
            "missing-update",
            "an acknowledged update is missing from the final state",
            evidence=Evidence.UNREPLICATED_WRITE,
        ),
        AnomalyType(
            "resurrected-element",
            "an element was present after its removal",
            evidence=Evidence.RESURRECTION,
        ),
        AnomalyType(
            "phantom-element",
            "a read returned a value that was never added or written",
            guarantee="Nodes hold only the values that clients have sent.",
        ),
        AnomalyType("counter-overshoot", "a counter was higher than its updates can explain"),
        AnomalyType("counter-undershoot", "a counter was lower than its updates can explain"),
        AnomalyType("lww-wrong-winner", "a read of a register did not return the last value written to it"),
        AnomalyType(
            "lost-update",
            "a read returned a value that a node had already seen when it acknowledged a newer write",
            title="lost update",
        ),
        AnomalyType("superseded-value", "a read returned a value that a later write should have replaced"),
        AnomalyType(
            VANISHED,
            "a node's read lacked an update that it had acknowledged or returned",
            guarantee=MONOTONIC,
            title="non-monotonic read",
            evidence=Evidence.VANISHED_WRITE,
        ),
        AnomalyType(
            RETURNED, "a node returned a value after its removal or replacement", guarantee=MONOTONIC
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        asked = self.options.get("crdt")
        if asked is not None and asked not in MERGES:
            raise ValueError(f"option `crdt`: expected one of {', '.join(MERGES)}, got {asked!r}")
        self._skew = int(self.option("skew_ms") * MS)
        self._asked: str | None = asked
        self._keys: dict[Hashable, _Key] = {}
        self._functions: set[str] = set()
        self._final: int | None = None
        self._final_from = self.option("final_from")
        self._monotonic = self.option("monotonic_replicas") and asked in (LWW, *SETS)
        self._converge_all = self.option("unacknowledged_converge")
        self._reads = 0
        self._regressions: list[tuple[Any, Regression]] = []
        self._nemesis: list[Op] = []
        self._lives: dict[str | None, int] = {}
        """node -> ``Update.life``"""

    def disturbed(self, op: Op, position: int) -> None:
        self._nemesis.append(op)
        if op.f == "disk":
            for fault in faults([op]):
                if fault.kind == "disk:lost":
                    self._lives.update(dict.fromkeys(fault.targets, position + 1))
        if phase_of(op) == FINAL and self._final is None:
            self._final = position

    def began(self, op: Op, position: int) -> None:
        if self._final is None and self._final_from is not None and op.index >= self._final_from:
            self._final = position - 1
        key = self._of(op.key)
        if op.f == "read":
            return
        self._functions.add(op.f)
        key.updates[position] = Update(op, position)
        if self._asked == LWW and identity(op.value) == identity(self.options.get("initial")):
            key.regressions = None  # a read of this value no longer shows that the register is empty
        if key.regressions is not None:
            key.regressions.began(op)

    def _of(self, key: Any) -> _Key:
        name = identity(key)
        found = self._keys.get(name)
        if found is None:
            found = self._keys[name] = _Key(key)
            if self._monotonic:
                found.regressions = Regressions(register=self._asked in (LWW, "mv-register"))
        return found

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        key = self._of(invoke.key)
        node = op.node if op.node is not None else invoke.node
        if node is None and self._final_from is not None:
            node = who(invoke)  # Jepsen's histories name no nodes, and each client stays with one
        if key.regressions is not None and op.type == "ok" and node is not None:
            self._follow(key.regressions, Step(node, invoke, begin, op, end))
        if invoke.f != "read":
            update = key.updates[begin]
            if op.type == "fail":
                del key.updates[begin]
            elif op.type == "ok":
                update.done, update.end, update.life = op, end, self._lives.get(node, 0)
            return
        if op.type != "ok":
            return
        self._reads += 1
        if node is not None and (isinstance(op.value, list | tuple) or self._asked == LWW):
            self._note_values(key, Step(node, invoke, begin, op, end))
        if node is not None and self._final is not None and begin > self._final:
            key.final[node] = Step(node, invoke, begin, op, end)

    def _note_values(self, key: _Key, read: Step) -> None:
        """Record the values that a replica, or any replica, has returned for the first time."""
        shown = key.shown.setdefault((read.node, self._lives.get(read.node, 0)), {})
        for value in read.done.value if self._asked != LWW else (read.done.value,):
            name = identity(value)
            if name not in shown:
                shown[name] = read.end
                key.first_reads.setdefault(name, (value, read))

    def _follow(self, regressions: Regressions, step: Step) -> None:
        if step.invoke.f != "read":
            regressions.acknowledged(step)
            return
        value = step.done.value
        if self._asked != LWW:
            values = listed(value)
        else:
            values = [] if identity(value) == identity(self.options.get("initial")) else [value]
        self._regressions += ((step.invoke.key, found) for found in regressions.read(step, values))

    # --- computing the result -----------------------------------------------------------------------------

    def check(self, record: Record) -> Result:
        """Check the record, and use its trace to explain how any removed element reappeared."""
        return explain_resurrections(super().check(record), record.trace)

    def violated(self) -> bool:
        """Return False: a later read or the record of a disk fault can still change the verdict."""
        return False

    def _kind(self) -> str | None:
        """Return the CRDT type given by the option ``crdt``, or inferred from the operation names; None if
        unclear.
        """
        if self._asked is not None:
            return self._asked
        seen = self._functions
        if "remove" in seen and "add" in seen:
            return "or-set"
        if seen and seen <= {"increment", "inc", "decrement", "dec"}:
            return "pn-counter"
        lists = any(
            isinstance(f.done.value, list | tuple) for k in self._keys.values() for f in k.final.values()
        )
        return "g-set" if seen and seen <= {"add", "broadcast"} and lists else None

    def result(self) -> Result:
        kind = self._kind()
        reads = sum(len(key.final) for key in self._keys.values())
        coverage: dict[str, Any] = {
            "type": kind,
            "keys": sum(bool(key.final) for key in self._keys.values()),
            "reads": reads,
            "updates": sum(len(key.updates) for key in self._keys.values()),
        }
        why = ""
        if self._final is None:
            why = "the history has no final phase"
        elif not reads:
            why = "no node responded to a read in the final phase"
        elif kind is None:
            why = (
                "cannot infer the CRDT type from the operations; set the `crdt` option to one of "
                f"{', '.join(MERGES)}"
            )
        found = Findings()
        if not why:
            assert kind is not None
            functions = MERGES[kind][1]
            strange = sorted(self._functions - functions)
            if strange:
                why = (
                    f"a {kind} does not support {', '.join(strange)} (its updates are "
                    f"{', '.join(sorted(functions))})"
                )
            else:
                self._judge(kind, found)
                self._report_phantoms(kind, found)
        excused, unacknowledged = self._report_regressions(found)
        exemption = Exemption(
            excused, self._reads, "read", "a node went back in time after a fault of its disk"
        )
        result = conclude(self.name, self.anomalies, found, coverage, why)
        return with_exemptions(tolerating(result, shared.diverged(unacknowledged)), exemption)

    def _report_regressions(self, found: Findings) -> tuple[int, int]:
        """Report the nodes that went back in time.

        Return how many reads a disk fault excuses, and how many unacknowledged writes were allowed to vanish.
        """
        unacknowledged = 0
        injected, excused = faults(self._nemesis), set()
        for key, regression in self._regressions:
            if regression.is_excused(injected):
                excused.add(regression.steps[-1].end)
                continue
            value = identity(regression.value)
            writes = (
                u for u in self._keys[identity(key)].updates.values() if identity(u.invoke.value) == value
            )
            is_assumed = regression.kind == VANISHED and all(update.done is None for update in writes)
            if is_assumed and not self._converge_all:
                unacknowledged += 1
            elif found.room(regression.kind):
                hint = (
                    f". Its write was never acknowledged. {shared.ASSUMED_CONVERGENCE}" if is_assumed else ""
                )
                found.keep(
                    regression.kind,
                    [op.index for step in regression.steps for op in (step.invoke, step.done)],
                    ("" if key is None else f"key {canonical(key).decode()}: ")
                    + regression.describe()
                    + hint,
                    nodes=[regression.steps[0].node],
                    **({} if key is None else {"key": key}),
                )
        return len(excused), unacknowledged

    def _report_phantoms(self, kind: str, found: Findings) -> None:
        """Report the values that were read but never sent. The merges report those in the final reads."""
        if self.option("prefilled") or kind not in (LWW, *SETS):
            return
        for key in self._keys.values():
            sent = (update.invoke for update in key.updates.values())
            known = {identity(op.value) for op in sent if op.f != "remove"}
            known.update(map(identity, (None, self.options.get("initial"))))
            for final in key.final.values():
                known.update(map(identity, [final.done.value] if kind == LWW else listed(final.done.value)))
            for name, (value, read) in key.first_reads.items():
                if name not in known and found.room("phantom-element"):
                    found.keep(
                        "phantom-element",
                        [read.invoke.index, read.done.index],
                        ("" if key.key is None else f"key {canonical(key.key).decode()}: ")
                        + f"{who(read.done)} read {canonical(value).decode()} at {moment(read.done)}, but no "
                        "request that may have succeeded had sent it. If the system starts with data, set the "
                        "checker option `prefilled`",
                        nodes=[read.node],
                        **({} if key.key is None else {"key": key.key}),
                    )

    def _judge(self, kind: str, found: Findings) -> None:
        merge = MERGES[kind][0]
        for key in self._keys.values():
            judged: dict[bytes, list[str]] = {}
            for node in sorted(key.final):
                judged.setdefault(_content(kind, key.final[node].done.value), []).append(node)
            case = Case(list(key.updates.values()), key.shown, self._skew)
            for nodes in judged.values():
                read = key.final[nodes[0]]
                value = read.done.value
                if kind == LWW and identity(value) == identity(self.options.get("initial")):
                    value = None
                for wrong in merge(case, value):
                    if found.room(wrong.kind):
                        indexes = [i for u in wrong.updates for i in u.indexes()]
                        subject = "" if key.key is None else f"key {canonical(key.key).decode()}: "
                        found.keep(
                            wrong.kind,
                            [*indexes, read.invoke.index, read.done.index],
                            f"{subject}the final read on {', '.join(nodes)} returned {_brief(read.done.value)} "
                            f"({who(read.invoke)}, {moment(read.done)}); {wrong.text}",
                            nodes=nodes,
                            **({} if key.key is None else {"key": key.key}),
                            **wrong.data,
                        )


def _content(kind: str, value: Any) -> bytes:
    """Encode a value canonically for comparison, ignoring the order of set elements."""
    if kind in SETS and isinstance(value, list | tuple):
        return b",".join(sorted(map(canonical, value)))
    return canonical(value)


def _brief(value: Any) -> str:
    if isinstance(value, list | tuple) and len(value) > 8:
        return f"{len(value)} elements"
    return canonical(value).decode()
