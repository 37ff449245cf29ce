"""Do honest nodes decide the same chain of client-signed requests? ("bft-agreement")"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from typing import Any

import msgspec

from checkers import options as shared
from checkers.byzantine.honest_checker import HonestChecker
from checkers.byzantine.signatures import Chain, NoCryptographyError
from checkers.byzantine.statement import Statement, short
from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import canonical, seconds
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result, partly_checked
from checkers.stepwise import integer
from splitbrain_io.english import count

HEIGHTS_MAX = 100_000
"""decisions are kept for this many of the latest heights"""
REFUSAL = "refused:"
"""A request whose signature has this prefix was rejected: it is in the batch, but is not carried out."""
OWN_MAX = 4096
"""the greatest size of ``_own``, the precommits that stand in their signers' own traces"""


class _Decision(msgspec.Struct):
    """The payload of a ``decide`` event. The quorum signed ``id``, the hash of the fields after ``signatures``."""

    height: int
    round: int
    id: str
    signatures: dict[str, str]
    batch: list[tuple[str, int, dict[str, Any], str]]
    state: str = ""
    time: tuple[int, int] | None = None


class _Known(msgspec.Struct, gc=False):
    """The first decision that any member reported for a height; all later ones must equal it."""

    value: str
    node: str
    round: int
    event: int


class BftAgreement(HonestChecker):
    name = "bft-agreement"
    summary = "Do honest nodes decide the same chain of client-signed requests?"
    guarantee = "Honest nodes agree on one chain, and decide a value only with a quorum of precommits for it."
    accepts = (shared.BYZANTINE,)
    anomalies = Anomalies(
        AnomalyType("fork", "two honest nodes decided different values at the same height", title="fork"),
        AnomalyType("redecided", "an honest node decided two values at one height"),
        AnomalyType("gap", "a node decided a height without having decided the one before"),
        AnomalyType("uncertified", "a node decided a value without a quorum of precommits for it"),
        AnomalyType("unproposed", "no honest node received a proposal of the decided value"),
        AnomalyType("unasked", "a decided batch did not match its hash or its clients' signatures"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._known: dict[int, _Known] = {}
        self._last: dict[str, int] = {}  # member -> the last height that it decided since its start
        self._proposed: dict[tuple[int, str], None] = {}
        # decisions whose proposal has not appeared in the trace yet
        self._orphans: dict[tuple[int, str], TraceEvent] = {}
        self._members: set[str] = set()
        self._own: dict[Statement, None] = {}
        """precommits in the traces of the honest members that signed them; their signatures need no verification"""
        self._signers: set[str] = set()
        """members with at least one verified signature"""
        self._events = self._compared = self._requests = 0
        self._unverified = self._skipped = ""
        self._forgotten = -1
        """the greatest height whose decision or proposal is no longer kept"""
        self.handlers |= {"heard": self._hear, "decide": self._decide, "restored": self._restore}

    # --- input: history and trace events ------------------------------------------------------------------

    def _started(self, event: TraceEvent) -> None:
        super()._started(event)
        self._last.pop(event.node, None)

    def _hear(self, event: TraceEvent) -> None:
        if event.data.get("kind") != "proposal":
            if event.data.get("kind") == "precommit" and event.data.get("by") == event.node:
                self._own[msgspec.convert(event.data, Statement)] = None
                if len(self._own) > OWN_MAX:
                    del self._own[next(iter(self._own))]
            return
        proposal = msgspec.convert(event.data, Statement)
        if proposal.value is None or self._orphans.pop((proposal.height, proposal.value), None) is not None:
            return
        self._proposed[proposal.height, proposal.value] = None
        if len(self._proposed) > HEIGHTS_MAX:
            oldest = next(iter(self._proposed))
            del self._proposed[oldest]
            if oldest[0] not in self._known:
                self._forgotten = max(self._forgotten, oldest[0])

    def _restore(self, event: TraceEvent) -> None:
        """Record the height of a restored snapshot, so that the skipped heights are not reported as a gap."""
        self._last[event.node] = integer(event, "height")

    def _decide(self, event: TraceEvent) -> None:
        decision = msgspec.convert(event.data, _Decision)
        node, height = event.node, decision.height
        self._events += 1
        self._members.add(node)
        last = self._last.get(node, height - 1)
        self._last[node] = max(height, last)
        if height > last + 1:
            text = (
                f"{node} decided height {height} at {seconds(event.time)}, but had decided only up to "
                f"height {last}"
            )
            self._report("gap", [], [event.index], text, node=node, height=height)
        self._certify(event, decision)
        known = self._known.get(height)
        if known is None:
            if height <= self._forgotten:
                self._skipped = f"decisions more than {HEIGHTS_MAX:,} heights behind the latest"
            self._known[height] = _Known(decision.id, node, decision.round, event.index)
            if len(self._known) > HEIGHTS_MAX:
                oldest = next(iter(self._known))
                del self._known[oldest]
                self._forgotten = max(self._forgotten, oldest)
        elif known.node != node:
            self._compared += 1
        if known is None or known.value != decision.id:
            self._trace_back(event, decision)
        if known is not None and known.value != decision.id:
            self._report_fork(event, decision, known)

    def _report_fork(self, event: TraceEvent, decision: _Decision, known: _Known) -> None:
        self._report(
            "fork" if known.node != event.node else "redecided",
            [],
            [known.event, event.index],
            f"{event.node} decided {short(decision.id)} at height {decision.height} (round {decision.round}, "
            f"{seconds(event.time)}), but {'it' if known.node == event.node else known.node} had decided "
            f"{short(known.value)} (round {known.round})",
            nodes=list(dict.fromkeys((known.node, event.node))),
            height=decision.height,
        )

    # --- verifying decisions ------------------------------------------------------------------------------

    def _certify(self, event: TraceEvent, decision: _Decision) -> None:
        """Report a decision without a quorum of signed precommits."""
        assert self.chain is not None
        votes = [
            Statement(by, "precommit", decision.height, decision.round, decision.id, signature=signature)
            for by, signature in decision.signatures.items()
        ]
        try:
            signed = sum(self._is_signed(self.chain, vote) for vote in votes)
        except NoCryptographyError as e:
            self._unverified = str(e)
            return
        if signed < self.chain.quorum:
            self._report(
                "uncertified",
                [],
                [event.index],
                f"{event.node} decided {short(decision.id)} at height {decision.height} with signatures from "
                f"{count(len(votes), 'node')}, of which {signed} matched a precommit for that value in "
                f"round {decision.round}; a quorum is "
                f"{self.chain.quorum} of {len(self.chain.keys)}",
                node=event.node,
                height=decision.height,
            )

    def _is_signed(self, chain: Chain, vote: Statement) -> bool:
        if vote.by in self._signers and vote in self._own:
            return True
        signed = chain.signed(vote)
        if signed:
            self._signers.add(vote.by)
        return signed

    def _trace_back(self, event: TraceEvent, decision: _Decision) -> None:
        """Check that a newly decided batch was proposed by a member and contains only client-signed requests."""
        source = decision.height, decision.id
        if source in self._proposed:
            del self._proposed[source]
        elif decision.height > self._forgotten:
            self._orphans[source] = event
        self._requests += len(decision.batch)
        if self._unverified:
            return
        content = [decision.batch, decision.state, decision.time]
        signed = content if decision.time else content[:2] if decision.state else decision.batch
        if sha256(canonical(signed)).hexdigest() != decision.id:
            wrong = "decided a batch that does not match the hash signed by the quorum"
        else:
            wrong = self._unasked(decision)
        if wrong:
            text = f"at height {decision.height}, {event.node} {wrong}"
            self._report("unasked", [], [event.index], text, node=event.node, height=decision.height)

    def _unasked(self, decision: _Decision) -> str:
        assert self.chain is not None
        for client, msg_id, body, signature in decision.batch:
            if not self.chain.is_signed_request(client, msg_id, body, signature.removeprefix(REFUSAL)):
                return f"decided request {client}:{msg_id} ({canonical(body).decode()}) without a valid signature"
        return ""

    # --- computing the result -----------------------------------------------------------------------------

    def result(self) -> Result:
        coverage = {
            "events": self._events,
            "members": len(self._members),
            "decided": max(self._known, default=0),
            "compared": self._compared,
            "requests": self._requests,
            "anomalies": dict(sorted(self._counts.items())),
        }
        unknown = ""
        if not self._events:
            unknown = "no honest node decided anything"
        elif not self._compared:
            unknown = "no two honest nodes decided the same height"
        result = self._verdict(coverage, unknown or self._unverified, self._unproposed())
        return partly_checked(result, self._skipped)

    def _unproposed(self) -> list[Anomaly]:
        return [
            Anomaly(
                "unproposed",
                [],
                [event.index],
                f"{event.node} decided {short(value)} at height {height} ({seconds(event.time)}), but no "
                "honest node ever saw a proposal for it",
                {"node": event.node, "height": height},
            )
            for (height, value), event in self._orphans.items()
        ]
