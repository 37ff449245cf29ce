"""Explores every schedule of a few rounds of Tendermint at n = 4 in which one member lies in any way.

The three others are real cores. What a member says in a phase of a round depends only on what was said in earlier
phases, so every run is equivalent to one that goes phase by phase. All of these are tried:

| phase | each honest member, whatever the others do |
|---|---|
| enter the round | has learned of any of the quorums of prevotes so far, or of none |
| prevote | sees the proposal, or its time-out passes. The liar may send a different proposal to each member |
| precommit | sees a quorum of prevotes, if the liar's vote can complete one, or its time-out passes |

Nothing else about votes matters to a core, so quorums are delivered whole and single votes are not. Time-outs need no
cause here: that allows more schedules than a network has, never fewer. Local states are numbered, so that each local
transition is computed once, as in tests/nodes/raft/explorer.py.
"""

from __future__ import annotations

import copy
from collections import Counter
from itertools import combinations, product

from nodes.bft.bugs import BUGS
from nodes.bft.config import BftConfig
from nodes.bft.core import PROPOSE, Tendermint
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Command,
    Proposal,
    Statement,
    value_of,
)
from nodes.bft.vote_log import VoteLog
from nodes.kernel import Now, Receive, Request, Send, Start, Timer

NOW = Now(0, 0)
MEMBERS = ("n0", "n1", "n2", "n3")


def _write(name):
    return {"type": "write", "key": "x", "value": name}


class Explorer:
    """An exploration of the first ``rounds`` rounds of height 1, in which the member ``liar`` lies."""

    def __init__(self, liar, rounds, bug=None):
        self.rounds = rounds
        self.liar = liar
        self.names = [n for n in MEMBERS if n != liar]
        protocol = BUGS[bug].core.protocol if bug else Tendermint
        self.batches = {}
        for name in (*self.names, "lie1", "lie2"):
            batch = (Command(name, 1, _write(name), ""),)
            self.batches[value_of(batch)] = batch
        self.lies = {value_of(batch) for batch in list(self.batches.values())[-2:]}
        self.cores, self.said, self.ids, self.steps = [], [], {}, {}
        self.framed = ""
        self.schedules = 0
        """the number of schedules that differ in what a member said or learned, up to the last phase"""
        start = []
        for name in self.names:
            core = protocol(name, MEMBERS, BftConfig())
            effects = core.handle(Start(()), NOW) + core.handle(Request(name, 1, _write(name)), NOW)
            start.append(self._intern(core, self._words(core, frozenset(), effects)))
        self.start = tuple(start)
        self.quorum = core._quorum()

    def _words(self, core, said, effects):
        """Return all that the core has said and that can still matter."""
        new = {
            getattr(e.message, "statement", e.message)
            for e in effects
            if isinstance(e, Send) and isinstance(e.message, Statement | Proposal)
        }
        for word in new - said:
            for other in said:
                if VoteLog()._contradict(word, other):
                    self.framed = f"{core.id} said {other} and {word}"
        # of earlier rounds only votes for a value can still matter
        return frozenset(
            w for w in said | new if w.round == core.round or (w.value is not None and w.kind != PROPOSAL)
        )

    def _intern(self, core, said):
        key = (
            core.id,
            core.round,
            core.step,
            core.locked_round,
            core._valid_round(),
            said,
            tuple(sorted((r, p.value, p.valid_round) for r, p in core.proofs.items())),
            core.proposals[core.round].statement if core.round in core.proposals else None,
        )
        found = self.ids.get(key)
        if found is None:
            found = self.ids[key] = len(self.cores)
            self.cores.append(core)
            self.said.append(said)
        return found

    def _step(self, local, event):
        """Return the number of the member's state after the event."""
        found = self.steps.get((local, event))
        if found is None:
            core = copy.deepcopy(self.cores[local])
            if isinstance(event, str):
                core.timed[event] = core.round
                effects = core.handle(Timer(event), NOW)
            else:
                effects = core.handle(Receive(self.liar, self._message(event)), NOW)
            found = self._intern(core, self._words(core, self.said[local], effects))
            self.steps[local, event] = found
        return found

    def _message(self, said):
        batch = self.batches[said.value]
        if said.kind == PROPOSAL:
            return Proposal(said, batch)
        signatures = dict.fromkeys(MEMBERS[: self.quorum], "")
        return Certificate(PREVOTE, 1, said.round, said.value, said.valid_round, signatures, batch)

    def quorums(self, state, kind):
        """Return the (round, value, valid round) for which the liar's vote can complete a quorum."""
        counts = {}
        for local in state:
            for said in self.said[local]:
                if said.kind == kind and said.value is not None:
                    place = (said.round, said.value, said.valid_round)
                    counts[place] = counts.get(place, 0) + 1
        return sorted(place for place, count in counts.items() if count + 1 >= self.quorum)

    def _proofs(self, state):
        return [Statement("", PREVOTE, 1, *place) for place in self.quorums(state, PREVOTE)]

    def _enter(self, state, local):
        """Yield the events that enter the next round, after learning of any of the quorums so far."""
        unknown = [proof for proof in self._proofs(state) if proof.round not in self.cores[local].proofs]
        for size in range(len(unknown) + 1):
            for learned in combinations(unknown, size):
                yield (*learned, PRECOMMIT)

    def _prevote(self, state, local):
        yield (PROPOSE,)
        round_ = self.cores[local].round
        if self.cores[local]._proposer(1, round_) != self.liar:
            yield from ((s,) for i in state for s in self.said[i] if s.kind == PROPOSAL and s.round == round_)
            return
        # all values that nobody has prevoted are equivalent, so a few are enough
        known = {s.value for i in state for s in self.said[i] if s.kind == PREVOTE and s.value}
        for value, valid_round in product(sorted(known | self.lies), range(NO_ROUND, round_)):
            yield (Statement(self.liar, PROPOSAL, 1, round_, value, valid_round),)

    def _precommit(self, state, local):
        yield (PREVOTE,)
        yield from ((proof,) for proof in self._proofs(state) if proof.round == self.cores[local].round)

    def explore(self):
        """Return the number of states seen, and what went wrong."""
        states, seen = Counter({self.start: 1}), 1
        for round_ in range(self.rounds):
            for phase in (self._enter, self._prevote, self._precommit)[round_ == 0 :]:
                after = Counter()
                for state, ways in states.items():
                    for new in self._after(phase, state):
                        after[new] += ways
                states = after
                seen += len(states)
                self.schedules = states.total()
                if self.framed:
                    return seen, f"framed: {self.framed}"
            for state in states:
                decided = {value for _, value, _ in self.quorums(state, PRECOMMIT)}
                if len(decided) > 1:
                    return seen, f"fork: {[self.said[local] for local in state]}"
        return seen, ""

    def _after(self, phase, state):
        return product(*({self._steps(local, events) for events in phase(state, local)} for local in state))

    def _steps(self, local, events):
        for event in events:
            local = self._step(local, event)
        return local
