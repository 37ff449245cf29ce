"""The part of the Raft checker that covers votes, leader elections and membership changes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.formatting import seconds
from checkers.replicas.raft_members import Electorate, Voters
from checkers.replicas.raft_mirror import NO_VOTE, Entries, Mirror
from checkers.stepwise import Stepwise, names


class ElectionRules(Stepwise):
    """The base of the Raft checker, which tracks node states and checks votes, elections and membership."""

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        nodes = names(self.options, "nodes")
        self._nodes: dict[str, Mirror] = {}
        self._electorate = Electorate(nodes)
        self._voters_of: dict[int, Voters] = {}  # term -> the eligible voters in its election
        self._judge_by(nodes)
        # term -> its leader, and the trace index and time of the event by which it became the leader
        self._leaders: dict[int, tuple[str, int, int]] = {}
        self._entries = entries = Entries()
        self._committed = entries.committed
        self._committed_at: dict[int, int] = {}  # term -> highest index committed during that term

    def _settle(self, n: Mirror) -> None:
        """Report committed entries that a node truncated from its log and did not immediately re-append."""
        raise NotImplementedError

    def _note(self, kind: str, trace_indexes: list[int], explanation: str, **data: Any) -> None:
        self._report(kind, [], [i for i in trace_indexes if i >= 0], explanation, **data)

    # --- members ------------------------------------------------------------------------------------------

    def _node(self, name: str) -> Mirror:
        """Return the tracked state of the node ``name``, creating it with an empty log on first use."""
        if name not in self._nodes:
            self._nodes[name] = Mirror(name)
        return self._nodes[name]

    def _judge_by(self, voters: Voters) -> None:
        """Set the current voters: from now on a majority of them must hold every committed entry."""
        self._voters = voters
        self._holders = [self._node(name) for name in voters if name not in self._electorate.liars]
        self._majority = self._electorate.majority(voters)

    def _members(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        self._electorate.tell(n.name, data["index"], tuple(data["voters"]), n.terms)
        if n.lead_term and n.term_at(data["index"]) == n.lead_term != n.term_at(n.commit):
            why = (
                f"{n.name}, leader of term {n.lead_term}, changed the membership at {seconds(time)} before "
                "committing an entry in that term. An earlier, uncommitted change could resurface, and each "
                "configuration could form its own majority"
            )
            self._note("CurrentTermChange", [index], why, node=n.name, term=n.lead_term, index=data["index"])

    def _check_configuration(self, n: Mirror, index: int, time: int) -> None:
        wrong = self._electorate.outdated(n.name, n.terms)
        if wrong:
            self._note("LatestConfiguration", [index], f"at {seconds(time)}, {n.name} {wrong}", node=n.name)

    # --- elections ----------------------------------------------------------------------------------------

    def _raise_term(self, n: Mirror, term: int, index: int, time: int) -> None:
        if term < n.term:
            self._note(
                "MonotonicTerm",
                [index],
                f"{n.name} went back from term {n.term} to term {term} at {seconds(time)}",
                node=n.name,
                term=term,
            )
        n.term = term

    def _role(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        if n.owed:
            self._settle(n)
        term = data["term"]
        if n.lead_term and data.get("role") == "candidate":
            self._note(
                "LeaderCampaigned",
                [index],
                f"{n.name}, the leader of term {n.lead_term}, became a candidate at {seconds(time)} without "
                "stepping down, so it was campaigning against itself",
                term=term,
                node=n.name,
            )
        if term != n.term:
            self._raise_term(n, term, index, time)
        if data.get("role") != "leader":
            n.lead_term = 0
            if data.get("role") == "candidate":
                n.stood = (term, n.last_entry())
            return
        n.lead_term = term
        self._voters_of.setdefault(term, self._electorate.of(n.terms))
        self._check_configuration(n, index, time)
        known = self._leaders.get(term)
        if known is None:
            self._leaders[term] = (n.name, index, time)
        elif known[0] != n.name:
            self._note(
                "ElectionSafety",
                [known[1], index],
                f"{n.name} became leader of term {term} at {seconds(time)}, but {known[0]} had already "
                f"become leader of that term at {seconds(known[2])}, so there were two leaders in one term",
                term=term,
                nodes=[known[0], n.name],
            )
        self._check_election(term, n.name, time)
        self._check_completeness(n, term, index, time)

    def _check_completeness(self, n: Mirror, term: int, index: int, time: int) -> None:
        needed = max((i for t, i in self._committed_at.items() if t < term), default=0)
        terms = n.terms
        if needed and not self._entries.has(terms, needed):
            first = self._entries.held(n.terms, needed) + 1
            have = (
                f"ended at index {len(terms)}"
                if len(terms) < first
                else f"had {self._entries.name(first, terms[first - 1])} at index {first}"
            )
            lost, entries = self._entries.span(first, needed)
            event, by = self._entries.committed_by(first)
            self._note(
                "LeaderCompleteness",
                [event, index],
                f"{n.name} became leader of term {term} at {seconds(time)} without {lost.removesuffix(',')}, "
                f"which had been committed in an earlier term by {by}. The new leader's log {have}",
                node=n.name,
                term=term,
                index=first,
                entries=entries,
            )

    def _vote(self, n: Mirror, index: int, time: int, data: dict[str, Any]) -> None:
        term, candidate = data["term"], data["for"]
        if term != n.term:
            self._raise_term(n, term, index, time)
        self._check_restriction(n, self._node(candidate), term, index, time)
        vote = (candidate, index)
        before = n.votes.setdefault(term, vote)
        if before[0] != candidate:
            self._double_vote(n, term, before, vote, time)
        elif n.lost_votes and term in n.lost_votes and term in self._leaders:
            self._check_election(term, self._leaders[term][0], time)

    def _check_restriction(self, n: Mirror, candidate: Mirror, term: int, index: int, time: int) -> None:
        """Report a vote for a candidate whose log is less up-to-date than the voter's own (Raft paper, 5.4.1).

        A vote for a node that has already won the term elects nobody, so it needs no comparison of logs.
        """
        stood, theirs = candidate.stood
        own = n.last_entry()
        has_won = term in self._leaders and self._leaders[term][0] == candidate.name
        if stood != term or theirs >= own or has_won:
            return
        self._note(
            "ElectionRestriction",
            [index],
            f"{n.name} voted in term {term} at {seconds(time)} for {candidate.name}, whose log ended with "
            f"entry {theirs[1]} of term {theirs[0]}. The voter's own log ended with entry {own[1]} of term "
            f"{own[0]} and was more up-to-date (terms are compared first), so the candidate may have been "
            "missing committed entries",
            node=n.name,
            term=term,
            candidate=candidate.name,
            last_entry={"term": own[0], "index": own[1]},
            candidate_last_entry={"term": theirs[0], "index": theirs[1]},
        )

    def _check_election(self, term: int, leader: str, time: int) -> None:
        """Report a double vote if ``leader`` won only thanks to nodes that voted twice in ``term``.

        Such a node voted for ``leader``, forgot the vote in a crash, and then voted for another candidate.
        """
        suspects = []
        support = 0
        voters = self._voters_of[term]
        for n in map(self._node, voters):
            vote, lost = n.votes.get(term, NO_VOTE)[0], n.lost_votes.get(term, NO_VOTE)[0]
            if lost == leader and vote not in ("", leader):
                suspects.append(n)
            elif leader in (vote, lost):
                support += 1
        if suspects and support < self._electorate.majority(voters):
            for n in suspects:
                self._double_vote(n, term, n.lost_votes[term], n.votes[term], time)

    def _double_vote(
        self, n: Mirror, term: int, first: tuple[str, int], second: tuple[str, int], time: int
    ) -> None:
        self._note(
            "SingleVote",
            [first[1], second[1]],
            f"{n.name} voted twice in term {term}: for {first[0]} and for {second[0]} (seen at {seconds(time)})",
            node=n.name,
            term=term,
            candidates=[first[0], second[0]],
        )
