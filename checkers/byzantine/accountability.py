"""Which nodes can be proved to be Byzantine? ("accountability")

The protocol tolerates f liars. If honest members decide different values at one height (a fork), there must be proof
against more than f members. There must never be proof against an honest member. A proof is two conflicting statements
signed by one member (statement.py), taken from the traces of any honest members.

Lying alone does not make a run invalid; the result then names the proven liars in ``why``. The checker ignores the
traces of members that are targeted by a ``byzantine`` fault or listed in the option ``byzantine``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import chain as joined
from typing import Any

import msgspec

from checkers import options as shared
from checkers.byzantine.evidence import Guilty, Signed
from checkers.byzantine.honest_checker import HonestChecker
from checkers.byzantine.signatures import Chain, NoCryptographyError
from checkers.byzantine.statement import Conviction, Statement, convictions, line, offence, short
from checkers.declarations import Anomalies, AnomalyType
from checkers.honest_trace import liars
from checkers.record import TraceEvent
from checkers.result import Result, partly_checked
from splitbrain_io.english import listing

HEIGHTS_MAX = 10_000
"""This many latest heights keep all statements; earlier ones only if they may show an anomaly or a new liar."""
CONVERSATIONS_MAX = 3
"""the result quotes the members' statements of at most this many heights"""

Heard = dict[Statement, dict[str, int]]
"""statement -> honest member -> index of the trace event by which it accepted the statement"""


class Accountability(HonestChecker):
    name = "accountability"
    summary = "Which nodes can be proved to be Byzantine?"
    guarantee = (
        "Honest nodes follow the voting rules. Any node that breaks the rules is identified with proof, and no "
        "honest node is reported."
    )
    accepts = (shared.BYZANTINE,)
    anomalies = Anomalies(
        AnomalyType(
            "unaccounted",
            "the chain forked, but the evidence does not identify all the nodes that caused the fork",
        ),
        AnomalyType(
            "equivocation",
            "an honest node signed two conflicting messages in the same round",
            title="equivocation",
        ),
        AnomalyType("amnesia", "an honest node was locked on one value but voted for another"),
        AnomalyType(
            "unproved", "an honest node accepted a proposal on the basis of votes that were never cast"
        ),
        AnomalyType("framed", "an honest node reported a node as Byzantine without proof"),
        AnomalyType("forged", "a node accepted a forged message"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._heard: dict[int, Heard] = {}
        self._kept: dict[int, Heard] = {}
        self._convicted: set[str] = set()
        self._decided: dict[int, dict[str, dict[str, int]]] = {}  # height -> value -> member -> trace event
        self._accused: list[tuple[TraceEvent, Statement, Statement]] = []
        self._events = 0
        self._forgotten = -1
        """the greatest height whose statements were dropped"""
        self._skipped = ""
        self.handlers |= {"heard": self._hear, "decide": self._decide, "conflict": self._accuse}

    # --- input: history and trace events ------------------------------------------------------------------

    def _hear(self, event: TraceEvent) -> None:
        self._events += 1
        stmt = msgspec.convert(event.data, Statement)
        heard = self._heard.get(stmt.height) or self._kept.get(stmt.height)
        if heard is None:
            self._note_if_late(stmt.height)
            heard = self._heard[stmt.height] = {}
            if len(self._heard) > HEIGHTS_MAX:
                self._forget()
        heard.setdefault(stmt, {}).setdefault(event.node, event.index)

    def _note_if_late(self, height: int) -> None:
        if height <= self._forgotten and height not in self._kept:
            self._skipped = f"statements and decisions more than {HEIGHTS_MAX:,} heights behind the latest"

    def _forget(self) -> None:
        """Drop the oldest height's statements, unless they are suspicious or first convict a node."""
        height = next(iter(self._heard))
        heard = self._heard.pop(height)
        guilty = {proof.guilty for proof in convictions(heard)}
        if guilty <= self._convicted and not self._is_suspicious(height, heard):
            self._decided.pop(height, None)
            self._forgotten = max(self._forgotten, height)
        else:
            self._kept[height] = heard
            self._convicted |= guilty

    def _is_suspicious(self, height: int, heard: Heard) -> bool:
        """Return whether a height has a fork, a prevote without its quorum, or a signature that may be forged."""
        assert self.chain is not None
        if len(self._decided.get(height, ())) > 1:
            return True
        if any(len(voters) < self.chain.quorum for _, voters in _supporters(heard)):
            return True
        try:
            return not all(_is_authentic(self.chain, stmt, by) for stmt, by in heard.items())
        except NoCryptographyError:
            return True

    def _decide(self, event: TraceEvent) -> None:
        height, value = msgspec.convert((event.data.get("height"), event.data.get("id")), tuple[int, str])
        self._note_if_late(height)
        self._decided.setdefault(height, {}).setdefault(value, {}).setdefault(event.node, event.index)

    def _accuse(self, event: TraceEvent) -> None:
        first, second = msgspec.convert(event.data.get("statements"), tuple[Statement, Statement])
        self._accused.append((event, first, second))

    # --- computing the result -----------------------------------------------------------------------------

    def violated(self) -> bool:
        """Return False: only the complete history shows which members the harness made Byzantine."""
        return False

    def result(self) -> Result:
        self._found, self._counts = [], {}
        if self.chain is None or not self._events:
            return self._verdict({"events": self._events}, "no honest node reported a signed statement")
        try:
            return self._judged(self.chain)
        except NoCryptographyError as e:
            return self._verdict({"events": self._events}, str(e))

    def _judged(self, chain: Chain) -> Result:
        told_to_lie = self.liars.union(liars(self.disturbances.ops))
        proofs = {
            height: found
            for height, heard in sorted(joined(self._kept.items(), self._heard.items()))
            if (found := convictions(self._authentic(chain, height, heard)))
        }
        forks = [height for height, told in sorted(self._decided.items()) if len(told) > 1]
        for proof in joined.from_iterable(proofs.values()):
            if proof.guilty not in told_to_lie:
                self._report_offence(proof)
        for height, heard in joined(self._kept.items(), self._heard.items()):
            self._check_valid_rounds(height, heard, chain.quorum - len(told_to_lie))
        for height in forks:
            self._account(chain, height, [proof.guilty for proof in proofs.get(height, ())])
        for event, first, second in self._accused:
            self._examine(chain, event, first, second)
        # heights with a fork come first, because lies without a fork did no harm
        heights = [*(h for h in forks if h in proofs), *(h for h in proofs if h not in forks)]
        guilty = {proof.guilty: proof for height in reversed(heights) for proof in proofs[height]}
        coverage = {
            "events": self._events,
            "heights": len(self._heard) + len(self._kept),
            "forks": len(forks),
            "told_to_lie": sorted(told_to_lie),
            "guilty": msgspec.to_builtins([_evidence(chain, proof) for _, proof in sorted(guilty.items())]),
            "heights_with_violations": len(heights),
            "conversations": [
                self._conversation(height, proofs[height]) for height in heights[:CONVERSATIONS_MAX]
            ],
            "anomalies": dict(sorted(self._counts.items())),
        }
        if forks and len(told_to_lie) >= chain.quorum:
            return self._verdict(
                coverage, "the Byzantine nodes form a quorum, so a fork may leave no evidence"
            )
        result = self._verdict(coverage, "")
        if result.verdict == "valid":
            result.why = "; ".join(f"{who} is Byzantine: it {proof}" for who, proof in sorted(guilty.items()))
        return partly_checked(result, self._skipped)

    def _authentic(self, chain: Chain, height: int, heard: Heard) -> list[Statement]:
        """Return the authentic statements in ``heard``, and report the others as forged."""
        sound = []
        for stmt, by in heard.items():
            if _is_authentic(chain, stmt, by):
                sound.append(stmt)
                continue
            member, index = next(iter(by.items()))
            self._report(
                "forged",
                [],
                [index],
                f"{member} accepted {stmt} at height {height}, but {stmt.by} did not sign that statement",
                node=member,
                height=height,
            )
        return sound

    def _report_offence(self, proof: Conviction) -> None:
        self._report(
            proof.offence,
            [],
            self._places(proof),
            f"{proof.guilty} {proof}, although no Byzantine fault was injected on it",
            node=proof.guilty,
            height=proof.first.height,
        )

    def _check_valid_rounds(self, height: int, heard: Heard, least: int) -> None:
        """Report prevotes that rely on a quorum that never existed.

        Such a prevote claims that a quorum prevoted the same value in an earlier round, but fewer than ``least``
        members really did.
        """
        for stmt, voters in _supporters(heard):
            if len(voters) < least:
                self._report(
                    "unproved",
                    [],
                    [heard[stmt][stmt.by]],
                    f"{stmt.by} cast {stmt} at height {height} without proof. That value did not receive a "
                    f"quorum of prevotes in round {stmt.valid_round} ({listing(sorted(voters)) or 'nobody'} "
                    "prevoted for it)",
                    node=stmt.by,
                    height=height,
                )

    def _account(self, chain: Chain, height: int, guilty: list[str]) -> None:
        """Report a fork if the members proved ``guilty`` are too few to have caused it."""
        if len(guilty) > chain.may_lie:
            return
        decisions = self._decided[height]
        told = " and ".join(f"{listing([*by])} decided {short(value)}" for value, by in decisions.items())
        self._report(
            "unaccounted",
            [],
            sorted(min(by.values()) for by in decisions.values()),
            f"at height {height}, {told}. Such a fork requires at least {chain.may_lie + 1} Byzantine nodes, "
            f"but the evidence implicates {listing(guilty) or 'nobody'}",
            height=height,
        )

    def _examine(self, chain: Chain, event: TraceEvent, first: Statement, second: Statement) -> None:
        """Report ``framed`` if a member's accusation cites two statements that are forged or do not conflict."""
        if offence(first, second) is None and offence(second, first) is None:
            why = "an honest node could have signed both statements"
        elif not (chain.signed(first) and chain.signed(second)):
            why = "at least one of the statements was not signed by the accused node"
        else:
            return
        self._report(
            "framed",
            [],
            [event.index],
            f"{event.node} accuses {first.by} of signing {first} and {second} at height {first.height}, "
            f"but {why}",
            node=event.node,
            height=first.height,
        )

    def _places(self, proof: Conviction) -> list[int]:
        height = proof.first.height
        heard = self._kept.get(height) or self._heard[height]
        return sorted(min(heard[stmt].values()) for stmt in (proof.first, proof.second))

    def _conversation(self, height: int, proofs: list[Conviction]) -> dict[str, Any]:
        """Return the decisions and signed statements that honest members saw at ``height``, for the report."""
        proves = {stmt: proof.offence for proof in proofs for stmt in (proof.first, proof.second)}
        heard = self._kept.get(height) or self._heard[height]
        return {
            "height": height,
            "decided": {
                node: value for value, by in self._decided.get(height, {}).items() for node in sorted(by)
            },
            "statements": [
                {name: getattr(stmt, name) for name in ("by", "kind", "round", "value", "valid_round")}
                | {"heard_by": sorted(by), "proves": proves.get(stmt)}
                for stmt, by in sorted(heard.items(), key=lambda item: min(item[1].values()))
            ],
        }


def _is_authentic(chain: Chain, stmt: Statement, heard_by: Mapping[str, int]) -> bool:
    """Return whether a statement appears in its signer's own trace, or has a valid signature."""
    return (stmt.by in heard_by and stmt.by in chain.keys) or chain.signed(stmt)


def _supporters(heard: Heard) -> Iterator[tuple[Statement, set[str]]]:
    """Yield each honest prevote that cites an earlier round, with the nodes that prevoted its value in that round."""
    for stmt, by in heard.items():
        if stmt.kind == "prevote" and stmt.valid_round >= 0 and stmt.by in by:
            before = ("prevote", stmt.valid_round, stmt.value)
            yield stmt, {other.by for other in heard if (other.kind, other.round, other.value) == before}


def _evidence(chain: Chain, proof: Conviction) -> Guilty:
    """Convert a proof of misbehaviour to an entry of ``evidence.json``."""
    first, second = (Signed(line(chain.chain, stmt), stmt.signature) for stmt in (proof.first, proof.second))
    return Guilty(proof.guilty, chain.keys[proof.guilty], proof.offence, (first, second))
