"""Does every event of the trace respect Raft's safety properties? ("raft-invariants")

The names come from Figure 3 of the Raft paper and from etcd's TLA+ specification:

| property | what must hold |
|---|---|
| ElectionSafety | a term has at most one leader |
| SingleVote | a node votes for at most one candidate in a term, even after a restart |
| LeaderCampaigned | a leader leaves its role only by becoming a follower (figure 4) |
| ElectionRestriction | a node helps to elect only candidates whose log is at least as up-to-date as its own (5.4.1) |
| LeaderAppendOnly | a leader never removes entries from its own log |
| LogMatching | if two logs have an entry with the same index and term, they are equal up to there |
| LeaderCompleteness | a new leader holds every entry that was committed in earlier terms |
| StateMachineSafety | no two nodes commit different entries at an index (see also state_divergence.py) |
| ExecutedOnce | a request that is in the log twice changes the state only once (section 8) |
| CommittedIsDurable | a majority of logs holds every committed entry, and no node removes one that it acknowledged |
| CurrentTermCommit | a leader advances its commit index only to entries of its own term (5.4.2, Figure 8) |
| MonotonicTerm, MonotonicCommit | a node's term and commit index never decrease while it runs |
| LatestConfiguration | a node uses the last configuration in its log, committed or not (thesis 4.1) |
| CurrentTermChange | a leader changes the members only after it has committed in its own term (raft-dev, 2015) |

Membership can change (``members`` events). A majority is counted among the voters configured in the leader's log.

A node that has reached term T must never truncate an entry committed in T, since all later leaders have that entry. A
node in an earlier term may do so, because it was not part of the majority that committed the entry.

The checker rebuilds each node's log from ``append``, ``truncate`` and ``started`` events. By LogMatching, (index,
term) identifies a whole log prefix, so each check takes O(1) per entry.

A vote that was lost in a crash may never have been sent, because nodes persist votes before sending them. A second
vote in that term therefore violates SingleVote only if the first candidate won and needed the lost vote for its
majority.

Reports identify an entry by its request id, ``client:msg_id``, and by its operation if a history is available
(checkers/requests.py).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.formatting import seconds
from checkers.honest_trace import LYING
from checkers.record import Record, TraceEvent
from checkers.replicas.raft_elections import ElectionRules
from checkers.replicas.raft_events import INTEGERS, expect
from checkers.replicas.raft_mirror import INDEX_BITS, Mirror
from checkers.requests import named
from checkers.result import Result
from splitbrain_io.english import listing


def _invariant(name: str, meaning: str, severity: Severity | None = None) -> AnomalyType:
    return AnomalyType(name, meaning, severity, title=f"invariant {name} violated")


class RaftInvariants(ElectionRules):
    name = "raft-invariants"
    counted = tuple(INTEGERS)
    summary = "Does every event of the trace respect Raft's safety properties?"
    guarantee = (
        "Raft's safety properties: there is one leader per term, logs agree, committed entries are durable, "
        "and each request is executed once."
    )
    explains_omissions = True
    accepts = (shared.NODES, shared.ONE_CLOCK)
    anomalies = Anomalies(
        _invariant("MonotonicTerm", "a node's term went backwards", Severity.INTERNAL),
        _invariant("SingleVote", "a node voted for two candidates in the same term", Severity.INTERNAL),
        AnomalyType("ElectionSafety", "two nodes became leader in the same term", title="split brain"),
        _invariant(
            "ElectionRestriction",
            "a node voted for a candidate whose log was less up to date than its own",
            Severity.INTERNAL,
        ),
        _invariant("LeaderCampaigned", "a leader started an election without stepping down first"),
        _invariant("LeaderCompleteness", "a new leader's log lacked an entry that had been committed"),
        _invariant(
            "LogMatching", "two logs had an entry of the same index and term, but differed up to there"
        ),
        _invariant("LeaderAppendOnly", "a leader overwrote or removed entries of its own log"),
        _invariant(
            "CommittedIsDurable",
            "a committed entry was removed from a log, or not durably stored on a majority",
        ),
        _invariant("MonotonicCommit", "a node's commit index went backwards", Severity.INTERNAL),
        _invariant(
            "CurrentTermCommit",
            "a leader committed an entry from an earlier term before one of its own",
            Severity.INTERNAL,
        ),
        _invariant(
            "StateMachineSafety",
            "a node committed an entry that it lacked, or that differed from one committed before",
        ),
        AnomalyType("ExecutedOnce", "a request was executed twice", title="duplicate execution"),
        _invariant(
            "LatestConfiguration",
            "a node did not use the last membership configuration in its log",
            Severity.INTERNAL,
        ),
        _invariant(
            "CurrentTermChange",
            "a leader changed the membership before it had committed an entry from its own term",
            Severity.INTERNAL,
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._one_clock = self.options.get("one_clock", True) is True
        self._ids, self._prevs, self._commits = self._entries.ids, self._entries.prevs, self._entries.commits
        self._syncs = False  # whether the trace has ``synced`` events, which show what is durable
        self._events = 0
        self._gap = ""
        self._handlers: dict[str, Callable[[Mirror, int, int, dict[str, Any]], None]] = {
            "started": self._started,
            "role": self._role,
            "vote": self._vote,
            "append": self._append,
            "truncate": self._truncate,
            "snapshot": self._replaced,
            "commit": self._commit,
            "apply": self._apply,
            "members": self._members,
            "synced": self._synced,
            "killed": self._died,
            "power_lost": self._died,
            LYING: self._lies,
        }

    # --- trace input and result ---------------------------------------------------------------------------

    def observe_trace(self, event: TraceEvent) -> None:
        kind = event.kind
        handler = self._handlers.get(kind)
        if handler is not None:
            self._events += 1
            expect(event)
            handler(self._node(event.node), event.index, event.time, event.data)

    def result(self) -> Result:
        """Return the verdict so far, which is unknown if the trace has gaps or contains no Raft events."""
        honest = [n for name, n in self._nodes.items() if name not in self._electorate.liars]
        for n in honest:
            if n.owed:
                self._settle(n)
        coverage = {
            "events": self._events,
            "nodes": len(honest),
            "terms": len(self._leaders),
            "entries": len(self._ids),
            "committed": len(self._committed),
            "anomalies": dict(sorted(self._counts.items())),
        }
        if not self._one_clock:
            coverage["not_judged"] = (
                "whether a majority had stored each entry when it was committed (the nodes do not share "
                "a clock)"
            )
        if self._found:
            why = "violated: " + ", ".join(sorted(self._counts))
            return Result("invalid", self.name, list(self._found), why, coverage)
        if self._gap:
            return Result("unknown", self.name, why=self._gap, coverage=coverage)
        if not self._events:
            return Result("unknown", self.name, why="the trace has no Raft events", coverage=coverage)
        note = "" if self._one_clock else f"not checked: {coverage['not_judged']}"
        return Result("valid", self.name, why=note, coverage=coverage)

    def check(self, record: Record) -> Result:
        """Check ``record.trace``. If ``record.nodes`` is empty, every node that logged a Raft event is a member."""
        nodes = record.nodes or tuple(sorted({e.node for e in record.trace if e.kind in self._handlers}))
        return super().check(Record(record.history, record.trace, nodes, record.options))

    # --- the log ------------------------------------------------------------------------------------------

    def _append(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        at = data["index"]
        terms = n.terms
        if at != len(terms) + 1:
            if at > len(terms) + 1:
                self._gap = self._gap or (
                    f"trace event {index}: {n.name} appended at index {at}, but the trace shows its log "
                    f"only up to index {len(terms)}"
                )
                return
            self._cut(n, at - 1, index, time)
        ids, prevs = self._ids, self._prevs
        prev = terms[-1] if terms else 0
        for term, entry_id in data["entries"]:
            key = term << INDEX_BITS | at
            if ids.setdefault(key, entry_id) != entry_id or prevs.setdefault(key, prev) != prev:
                self._mismatch(n, at, term, entry_id, prev, index, time)
            terms.append(term)
            prev = term
            at += 1
        n.unsynced.append((index, len(terms)))
        if n.owed:
            self._settle(n)

    def _synced(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:  # noqa: ARG002  all handlers have the same parameters
        self._syncs = True
        n.sync(data["events"])

    def _mismatch(
        self, n: Mirror, at: int, term: int, entry_id: str, prev: int, index: int, time: int
    ) -> None:
        key = term << INDEX_BITS | at
        known, known_prev = self._ids[key], self._prevs.setdefault(key, prev)
        holders = (
            other.name
            for other in self._nodes.values()
            if list(other.terms[at - 2 : at]) == [known_prev, term]
        )
        holder = next(holders, "") if known_prev != prev else ""
        log = f"the log of {holder}" if holder else "an earlier append"
        self._note(
            "LogMatching",
            [index],
            f"{n.name} appended entry {at} of term {term} ({named(entry_id)}) at {seconds(time)}, after an "
            f"entry of term {prev}. In {log}, the entry with the same index and term ({named(known)}) "
            f"followed an entry of term {known_prev}",
            node=n.name,
            index=at,
            term=term,
            entries=[i for i in dict.fromkeys((entry_id, known)) if i],
        )

    def _truncate(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        self._cut(n, data["after"], index, time)

    def _replaced(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:  # noqa: ARG002  all handlers have the same parameters
        """Handle a ``snapshot`` event: replace the node's log with the one that the leader's snapshot covers."""
        if n.owed:
            self._settle(n)
        self._recover(n, data["last_index"], data["last_term"], index)

    def _cut(self, n: Mirror, after: int, index: int, time: int) -> None:
        if n.owed:
            self._settle(n)
        terms = n.terms
        if after >= len(terms):
            return
        if n.lead_term:
            self._note(
                "LeaderAppendOnly",
                [index],
                f"{n.name}, leader of term {n.lead_term}, removed the entries after index {after} from "
                f"its own log at "
                f"{seconds(time)}",
                node=n.name,
                term=n.lead_term,
                index=after + 1,
            )
        held = self._entries.held(terms, len(self._committed))
        if held > after:
            # Committed entries up to index ``held`` are being truncated. Remember this, so that ``_settle`` can
            # report it unless the node re-appends them. The node's term is at least that of its last entry.
            n.owed, n.owed_at, n.owed_time, n.owed_term = held, index, time, max(n.term, terms[-1])
        del terms[after:]
        n.synced = min(n.synced, after)

    def _settle(self, n: Mirror) -> None:
        """Report committed entries that a node truncated from its log and did not immediately re-append.

        The truncation is allowed if the node had not yet reached the term in which the entries were committed.
        """
        owed, n.owed = n.owed, 0
        if self._entries.has(n.terms, owed):
            return
        first = self._entries.held(n.terms, owed) + 1
        if n.owed_term < min(term for term, upto in self._committed_at.items() if upto >= first):
            if self._one_clock:
                self._check_majority(n.owed_at, n.owed_time, f"after {n.name} removed entries from its log")
            return
        lost, entries = self._entries.span(first, owed)
        event, by = self._entries.committed_by(first)
        self._note(
            "CommittedIsDurable",
            [event, n.owed_at],
            f"{n.name} removed {lost} from its log at {seconds(n.owed_time)} and did not restore it. The "
            f"entry had been committed by {by}",
            node=n.name,
            index=first,
            entries=entries,
        )

    # --- commit and apply ---------------------------------------------------------------------------------

    def _commit(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        at, term = data["index"], data["term"]
        if n.owed:
            self._settle(n)
        if term != n.term:
            self._raise_term(n, term, index, time)
        if at < n.commit:
            self._note(
                "MonotonicCommit",
                [index],
                f"the commit index of {n.name} went back from {n.commit} to {at} at {seconds(time)}",
                node=n.name,
                index=at,
            )
        n.commit = at
        terms, committed = n.terms, self._committed
        if at > len(terms):
            self._note(
                "StateMachineSafety",
                [index],
                f"{n.name} committed index {at} at {seconds(time)}, but its log ended at index {len(terms)}",
                node=n.name,
                index=at,
            )
            return
        known = len(committed)
        shared = min(at, known)
        if shared and terms[shared - 1] != committed[shared - 1]:
            first = self._entries.held(n.terms, shared) + 1
            event, by = self._entries.committed_by(first)
            self._note(
                "StateMachineSafety",
                [event, index],
                f"{n.name} committed {self._entries.name(first, terms[first - 1])} at {seconds(time)}, but "
                f"{self._entries.name(first, committed[first - 1])} had already been committed at that index "
                f"by {by}",
                node=n.name,
                index=first,
                entries=self._entries.identities((first, terms[first - 1]), (first, committed[first - 1])),
            )
            return
        if n.lead_term == term and terms[at - 1] != term:
            self._note(
                "CurrentTermCommit",
                [index],
                f"{n.name}, leader of term {term}, committed {self._entries.name(at, terms[at - 1])} at "
                f"{seconds(time)}. That entry was not from the current term, so a "
                "later leader could still overwrite it (Figure 8 of the Raft paper)",
                node=n.name,
                term=term,
                index=at,
                entry_term=terms[at - 1],
                entries=self._entries.identities((at, terms[at - 1])),
            )
        if self._committed_at.get(term, 0) < at:
            self._committed_at[term] = at
        self._check_configuration(n, index, time)
        if at > known:
            voters = self._electorate.of(terms)
            if voters is not self._voters:
                self._judge_by(voters)
            self._entries.commit(terms[known:at])
            self._commits.append((at, index, time, n.name))
            if self._one_clock:
                self._check_majority(index, time, "when it was committed", on_disk=self._syncs)

    def _check_majority(self, index: int, time: int, moment: str, *, on_disk: bool = False) -> None:
        at = len(self._committed)
        if not at:
            return
        term = self._committed[at - 1]
        holders = [
            n
            for n in self._holders
            if len(n.terms) >= at and n.terms[at - 1] == term and (not on_disk or n.synced >= at)
        ]
        if len(holders) < self._majority:
            # a crash may have removed several entries: report the first one that lost its majority
            first = at
            while first > 1 and self._majority > sum(
                self._entries.has(n.terms, first - 1) and (not on_disk or n.synced >= first - 1)
                for n in self._holders
            ):
                first -= 1
            lost, entries = self._entries.span(first, at)
            event, by = self._entries.committed_by(first)
            where = f"{len(holders)} of {len(self._holders)} {'disks' if on_disk else 'logs'}"
            self._note(
                "CommittedIsDurable",
                [event] if event == index else [event, index],
                f"at {seconds(time)}, only {where} ({listing([n.name for n in holders]) or 'none'}) "
                f"contained {lost} {moment}, but a majority requires {self._majority}. The entry was "
                f"committed by {by}",
                index=first,
                term=self._committed[first - 1],
                entries=entries,
            )

    def _apply(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        at, state = data["index"], data.get("state")
        last, before = n.applied
        n.applied = (at, state)
        if (
            last
            and state != before
            and last < at <= len(self._committed)
            and self._entries.repeats(last + 1, at)
        ):
            again, entries = self._entries.span(last + 1, at)
            self._note(
                "ExecutedOnce",
                [index],
                f"{n.name} applied {again} at {seconds(time)}, and the node's state changed, although an "
                "earlier entry contained the same request",
                node=n.name,
                index=at,
                entries=entries,
            )
        if at > len(n.terms):
            self._gap = self._gap or (
                f"trace event {index}: {n.name} applied index {at}, but the trace shows its log only up to "
                f"index {len(n.terms)}"
            )

    def _lies(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:  # noqa: ARG002  all handlers have the same parameters
        """Mark a node as Byzantine. Its trace no longer shows reliably how it voted or what it stores, so the checker
        assumes that it is part of every majority.
        """
        self._electorate.liars.add(n.name)
        self._judge_by(self._voters)

    # --- crashes and restarts -----------------------------------------------------------------------------

    def _died(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:  # noqa: ARG002  all handlers have the same parameters
        n.lead_term = 0

    def _started(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        if n.owed:
            self._settle(n)
        n.lead_term = 0
        n.commit = 0
        n.term = term = data["term"]
        kept = data.get("vote")
        for voted in [t for t in n.votes if t > term or (t == term and kept != n.votes[t][0])]:
            n.lost_votes[voted] = n.votes.pop(voted)
        if kept is not None:
            n.votes.setdefault(term, (kept, index))
        before = len(n.terms)
        self._recover(n, data["last_index"], data["last_term"], index)
        if len(n.terms) < before:
            self._check_majority(
                index, time, f"after {n.name} restarted with {len(n.terms)} of its {before} entries"
            )

    def _recover(self, n: Mirror, last: int, last_term: int, index: int) -> None:
        unknown = n.recover(last, last_term, self._prevs)
        if unknown is not None:
            at, term = unknown
            self._gap = self._gap or (
                f"trace event {index}: {n.name} started with entry {at} of term {term}, but no node had "
                "appended that entry"
            )
