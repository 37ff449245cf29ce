"""Diagnose a failure from the earliest protocol violation ("wrong step") that a checker found in the trace."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple

import msgspec

from checkers.record import TraceEvent
from checkers.requests import ENTRIES
from checkers.result import Anomaly
from harness.diagnosis import log_replicas, prose
from harness.diagnosis.incidents import Incident
from harness.diagnosis.severity import worst_first
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.storage import run_reader


class _Step(NamedTuple):
    """A protocol violation: its anomaly, the trace events that prove it, and all anomalies of the run."""

    anomaly: Anomaly
    events: Sequence[TraceEvent]
    all_anomalies: Sequence[Anomaly]

    @property
    def time(self) -> int:
        return self.events[-1].time

    @property
    def at(self) -> str:
        return f"at {prose.seconds(self.time)} s"

    @property
    def quote(self) -> str:
        """Return the checker's own words."""
        text = prose.quote(self.anomaly)
        return text and f"{text}."

    @property
    def nodes(self) -> list[str]:
        """Return the nodes that the checker blames, or else the node of the last trace event."""
        data = self.anomaly.data
        named = data["node"] if "node" in data else data.get("nodes", self.events[-1].node)
        return [str(node) for node in named] if isinstance(named, list) else [str(named)]


def first_wrong_step(worst: Incident, run: Evidence) -> Suspicion | None:
    """Diagnose ``worst`` from the earliest protocol violation that precedes it. Return None if there is none."""
    found = worst_first(run.case.results)
    all_anomalies = [anomaly for _, anomaly in found]
    by_index = {event.index: event for event in run.events}
    steps = []
    for anomaly in all_anomalies:
        events = [by_index[index] for index in anomaly.trace_indexes if index in by_index]
        is_known = anomaly.type in _ROOT_CAUSES or (
            anomaly.type in _STANDALONE and anomaly.type == worst.type
        )
        if events and is_known and anomaly.data.keys() >= _REQUIRED.get(anomaly.type, set()):
            steps.append(_Step(anomaly, sorted(events, key=lambda event: event.index), all_anomalies))
    first = min(steps, key=lambda step: step.time, default=None)
    if first is None or first.time > worst.seen:
        return None
    suspicion = (_ROOT_CAUSES | _STANDALONE)[first.anomaly.type](first, run)
    event = suspicion.step or first.events[-1]
    # Checkers also cite role changes and other nodes' events as context. Those must not be marked as wrong.
    is_wrong = event.node in suspicion.nodes and event.kind != "role"
    cited = [e for e in first.events if e.kind != "started" and not (is_wrong and e is event)]
    earlier = suspicion.earlier or cited
    return msgspec.structs.replace(suspicion, step=event if is_wrong else None, earlier=earlier)


# --- diagnosis functions ----------------------------------------------------------------------------------------


def _as_explained(defect: str) -> Callable[[_Step, Evidence], Suspicion]:
    """Return a diagnosis function that quotes the checker's explanation and gives ``defect`` as the likely bug."""

    def diagnose(step: _Step, run: Evidence) -> Suspicion:
        return _suspect(step, run, step.quote, defect)

    return diagnose


def _suspect(step: _Step, run: Evidence, how: str, defect: str, votes: int | None = None) -> Suspicion:
    nodes = step.nodes
    return Suspicion(
        how=how,
        who=run.suspects(nodes, step.time),
        defect=defect,
        nodes=frozenset(nodes),
        decisive=frozenset(step.anomaly.op_indexes),
        votes=votes,
    )


def _voted_twice(step: _Step, run: Evidence) -> Suspicion:
    term, candidates = step.anomaly.data["term"], step.anomaly.data["candidates"]
    alike = [a for a in step.all_anomalies if a.type == "SingleVote" and a.data.get("term") == term]
    nodes = sorted({str(a.data["node"]) for a in alike})
    restarted = all(run.was_down(node, step.events[0].time, step.time) for node in nodes)
    (first, second), who = candidates, prose.listing(nodes)
    if restarted:
        how = f"{who} voted for {first} in {run.term(term)}, restarted, and voted for {second} in the same term."
        defect = (
            "A node forgets its vote when it restarts, because it grants the vote before syncing it to disk."
        )
    else:
        how = f"{who} voted for both {first} and {second} in {run.term(term)}."
        defect = "A node votes for two candidates in the same term."
    return Suspicion(how=how, who=who, defect=defect, nodes=frozenset(nodes), votes=term)


def _stale_leader(step: _Step, run: Evidence) -> Suspicion:
    data = step.anomaly.data
    successor = run.elected(data["later"])
    served = f"{data['node']} still served clients as {run.leader} of {run.term(data['term'])}"
    how = (
        f"{successor[1]} had become {run.leader} of {run.term(data['later'])}, but {served}."
        if successor
        else f"Leadership had changed, but {served}."
    )
    return _suspect(step, run, how, STALE_LEADER)


STALE_LEADER = (
    "A deposed leader keeps serving requests, because it does not confirm that a majority still follows it."
)


def _not_durable(step: _Step, run: Evidence) -> Suspicion:
    """Diagnose a committed entry that a majority lacks: either a member lost it, or it was committed too early."""
    event = step.events[-1]
    entry = f"log entry {step.anomaly.data['index']}"
    if "node" in step.anomaly.data or event.kind == "truncate":
        commit = step.events[0]
        how = f"{event.node} removed {entry} {step.at}, "
        how += f"although {commit.node} had committed it at {prose.seconds(commit.time)} s."
        return _suspect(step, run, how, "A node removes committed entries from its log.")
    if event.kind == "started":
        how = f"{event.node} had acknowledged {entry}, but no longer had it after a restart."
        defect = "An entry is acknowledged before it is synced to disk, or is dropped during log recovery."
        return _suspect(step, run, how, defect)
    stored, unsynced, removed = log_replicas.copies(
        step.anomaly.data["index"], step.anomaly.data.get("term"), event, run
    )
    holders = f" (only {prose.listing(stored)})" if stored else ""
    how = f"{event.node} committed {entry} when fewer than a majority of the nodes had it on disk{holders}."
    nodes = [append.node for append in unsynced]
    if nodes:
        how += f" {prose.listing(nodes)} had appended the entry but not yet synced it."
    members = [e.data["voters"] for e in log_replicas.before(event, run, "members") if e.node == event.node]
    voters = set(members[-1] if members else run.case.nodes)
    if nodes and 2 * len(voters & {*stored, *nodes}) > len(voters):
        suspects = sorted({*nodes, event.node})
        return Suspicion(
            how=how,
            who=run.suspects(suspects, step.time),
            defect="An entry is acknowledged, or counted toward the leader's quorum, before it is synced to disk.",
            nodes=frozenset(suspects),
            earlier=unsynced,
        )
    # A member in another term may rightly have truncated its log for another leader.
    removed = [
        (put, cut) for put, cut in removed if run.term_at(cut.node, cut.time) == event.data.get("term")
    ]
    suspects = sorted(cut.node for _, cut in removed)
    if removed and 2 * len(voters & {*stored, *suspects}) > len(voters):
        return Suspicion(
            how=f"{prose.listing(suspects)} had stored {entry}, and then truncated it. {how}",
            who=run.suspects(suspects, step.time),
            defect="A node truncates log entries that do not conflict with the leader's log.",
            nodes=frozenset(suspects),
            step=removed[-1][1],
            earlier=[*(put for put, _ in removed), event],
        )
    return _suspect(
        step,
        run,
        how,
        "The leader commits an entry that is stored on too few replicas, or miscounts the replicas.",
    )


def _committed_earlier_term(step: _Step, run: Evidence) -> Suspicion:
    data = step.anomaly.data
    term = data.get("entry_term")
    how = (
        f"{data['node']} ({run.leader} of {run.term(data['term'])}) committed entry {data['index']} {step.at} "
        f"by counting replicas. The entry is from {run.term(term) if term else 'an earlier term'}, so a later "
        "leader may still overwrite it (Figure 8 of the Raft paper)."
    )
    return _suspect(step, run, how, "A leader commits entries from earlier terms by counting replicas.")


def _diverged(step: _Step, run: Evidence) -> Suspicion:
    data, how = step.anomaly.data, step.quote
    if "states" in data:
        (first, second), (expected, found) = data["nodes"], data["states"]
        whose = f"{first}'s" if first != second else "its own checksum before it restarted"
        agreed = f"; they last agreed after entry {data['agreed']}" if data.get("agreed") else ""
        how = (
            f"After log entry {data['index']} ({step.at}), {second}'s state checksum was {found}, but {whose} "
            f"was {expected}{agreed}."
        )
    return _suspect(step, run, how, "Nodes that apply the same log end up in different states.")


def _executed_twice(step: _Step, run: Evidence) -> Suspicion:
    event = step.events[-1]
    how = (
        f"A retried or duplicated request was logged twice. {event.node} changed its state when it applied "
        f"entry {event.data.get('index')} {step.at}, although an earlier entry contains the "
        "same request."
    )
    requests = step.anomaly.data.get(ENTRIES, ())
    appends = [e for e in _own_appends(step, run) if any(entry[1] in requests for entry in e.data["entries"])]
    found = _suspect(step, run, how, "A request that appears twice in the log is executed twice.")
    return msgspec.structs.replace(found, earlier=appends)


def _own_appends(step: _Step, run: Evidence) -> list[TraceEvent]:
    """Return the earlier log ``append`` events of the node that committed the protocol violation ``step``."""
    last = step.events[-1]
    return [event for event in log_replicas.before(last, run, "append") if event.node == last.node]


def _voted_for_outdated(step: _Step, run: Evidence) -> Suspicion:
    """Diagnose a vote for a candidate with an outdated log, quoting where each of the two logs ends."""
    data, how = step.anomaly.data, step.quote
    if (own := data.get("last_entry")) and (theirs := data.get("candidate_last_entry")):
        how = (
            f"In {run.term(data['term'])} ({step.at}), {data['node']} voted for {data['candidate']}, whose log "
            f"ends with entry {theirs['index']} of term {theirs['term']}. The voter's log is more up to "
            f"date: it ends with entry {own['index']} of term {own['term']}."
        )
    defect = "A node votes for a candidate whose log is less up to date than its own."
    found = _suspect(step, run, how, defect, votes=step.anomaly.data.get("term"))
    return msgspec.structs.replace(found, earlier=_own_appends(step, run)[-1:])


def _incomplete_leader(step: _Step, run: Evidence) -> Suspicion:
    """Diagnose the election of a leader that lacks committed entries, and blame its voters."""
    data = step.anomaly.data
    leader, term = str(data["node"]), data["term"]
    voters = sorted(
        {
            event.node
            for event in run.events
            if event.kind == "vote" and (event.data.get("for"), event.data.get("term")) == (leader, term)
        }
        - {leader}
    )
    how = (
        f"{prose.listing(voters) or 'A majority'} voted for {leader} in {run.term(term)}, although {leader} "
        f"lacked committed log entry {data['index']}."
    )
    return Suspicion(
        how=how,
        who=prose.listing(voters) or leader,
        defect="A node votes for a candidate whose log is less up to date than its own.",
        nodes=frozenset(voters or [leader]),
        votes=term,
    )


def _resurrected(step: _Step, _: Evidence) -> Suspicion:
    """Diagnose a set element that is present after its removal."""
    forgot = [event.node for event in step.events if event.kind == "forgot"]
    nodes = list(dict.fromkeys(forgot)) or [step.events[-1].node]
    element = f"Element {prose.shorten(prose.compact(step.anomaly.data.get('element')), 40)}"
    remove = next((e for e in step.events if e.kind == "update" and e.data.get("f") == "remove"), None)
    how = f"{element} was removed" + (f" on {remove.node} ({prose.seconds(remove.time)} s)" if remove else "")
    if unaware := step.anomaly.data.get("unaware"):
        how += f", but {prose.listing(unaware)} never learned of the removal"
    elif "returned" not in step.anomaly.data:
        how += f", yet {prose.listing(step.nodes)} still had the element at the end of the run"
    if dropped := next((event for event in step.events if event.kind == "forgot"), None):
        how += f". {prose.listing(nodes)} dropped the tombstone, starting at {prose.seconds(dropped.time)} s"
    if returned := step.anomaly.data.get("returned"):
        how += f", and {returned['from']} sent the element back to {returned['to']} {step.at}"
    defect = (
        "A tombstone is dropped before every node has learned of the removal."
        if forgot
        else "A removal does not reach every node."
    )
    return Suspicion(
        how=f"{how}.",
        who=prose.listing(nodes),
        defect=defect,
        nodes=frozenset(nodes),
        decisive=frozenset(step.anomaly.op_indexes),
    )


def _falsely_dead(step: _Step, run: Evidence) -> Suspicion:
    """Diagnose why a live member is considered dead: its refutation was missing, outdated or ignored."""
    member, accusers = str(step.anomaly.data["member"]), [str(node) for node in step.anomaly.data["by"]]
    incarnation = max(e.data.get("incarnation", 0) if e.kind == "member" else 0 for e in step.events)
    how = f"{prose.listing(accusers)} marked {member} as dead in incarnation {incarnation}"
    refutation = _refutation(member, step.time, incarnation, run)
    suspects = accusers
    if refutation is None:
        how += f", and {member} never refuted the claim."
        defect = "A member is not told that it was marked as dead, so it cannot refute the claim."
    else:
        answered = refutation.data.get("incarnation", 0)
        how += f". {member} declared itself alive in incarnation {answered}, but was still considered dead."
        if answered <= incarnation:
            suspects, defect = (
                [member],
                "A member refutes a report of its death without incrementing its incarnation number.",
            )
        else:
            defect = "A refutation does not reach the other members, or they ignore it."
    return Suspicion(
        how=how, who=prose.listing(suspects), defect=defect, nodes=frozenset(suspects), step=refutation
    )


def _refutation(member: str, since: int, incarnation: int, run: Evidence) -> TraceEvent | None:
    """Return the event in which ``member`` refuted its death in ``incarnation``, reported at ``since``, or None.

    A higher incarnation counts even if it was announced earlier, while the member was only suspected.
    If there are several, pick the highest incarnation number. Announcements at startup do not count.
    """
    if run.case.trace is None:
        return None
    events = run_reader.trace(run.case.trace, frozenset({"member", "started"}), frozenset(), [])
    own = (e for e in events if e.node == member and e.data.get("member", member) == member)
    claims = (
        event
        for previous, event in pairwise(own)
        if (event.time > since or event.data.get("incarnation", 0) > incarnation)
        and event.data.get("state") == "alive"
        and previous.kind != "started"
    )
    return max(claims, key=lambda event: event.data.get("incarnation", 0), default=None)


_REQUIRED = {
    "CommittedIsDurable": {"index"},
    "CurrentTermCommit": {"node", "term", "index"},
    "LeaderCompleteness": {"node", "term", "index"},
    "SingleVote": {"node", "term", "candidates"},
    "live-seen-dead": {"member", "by"},
    "stale-leader": {"node", "term", "later"},
}
"""The fields of ``Anomaly.data`` without which an anomaly of this type gets only the fallback diagnosis."""

_ROOT_CAUSES: dict[str, Callable[[_Step, Evidence], Suspicion]] = {
    "SingleVote": _voted_twice,
    "CommittedIsDurable": _not_durable,
    "LeaderCompleteness": _incomplete_leader,
    "CurrentTermCommit": _committed_earlier_term,
    "CurrentTermChange": _as_explained(
        "A leader changes the membership before it has committed an entry from its own term."
    ),
    "ElectionRestriction": _voted_for_outdated,
    "ExecutedOnce": _executed_twice,
    "LatestConfiguration": _as_explained("A node does not use the latest configuration in its log."),
    "LeaderAppendOnly": _as_explained("A leader removes entries from its own log."),
    "stale-leader": _stale_leader,
    "isolated-leader": _as_explained("A leader responds without confirming its leadership with a majority."),
    "isolated-candidate": _as_explained(
        "A node increments its term although it could not have won a pre-vote."
    ),
    "hasty-leader": _as_explained(
        "A new leader serves requests before it has committed an entry from its own term."
    ),
    "state-divergence": _diverged,
    "resurrected-element": _resurrected,
    "uncertified": _as_explained(
        "A node decides without a quorum of votes: its threshold is too low, or it counts a vote more than once."
    ),
    "unproved": _as_explained("A node accepts a proposal that is not justified by enough votes."),
    "forged": _as_explained("A node does not verify signatures."),
    "amnesia": _as_explained("A node is locked on one value but votes for another."),
}
"""Diagnosis functions, by anomaly type, for protocol violations that can cause anomalies of any other type."""

_STANDALONE: dict[str, Callable[[_Step, Evidence], Suspicion]] = {
    "clinging-leader": _as_explained("A leader does not step down after losing its majority."),
    "disturbed-leader": _as_explained("A node starts an election without a pre-vote."),
    "live-seen-dead": _falsely_dead,
    "back-from-the-dead": _as_explained("Stale information about a member is treated as current."),
    "framed": _as_explained("A node accuses other nodes without proof."),
}
"""Diagnosis functions, by anomaly type, for protocol violations that do not explain anomalies of other types."""
