"""A hybrid node's step invariants: those of Raft and gossip for its parts, and its own for changes of the core."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from fleet.hybrid.messages import Seek, View
from fleet.hybrid.node import Hybrid
from fleet.invariants import BoardState
from nodes.description import StepInvariant, WatchesHosts, WatchesSyncs
from nodes.gossip.invariants import Steps
from nodes.gossip.members import GONE
from nodes.kernel import Effect, Now, Receive, Reply, Start, Trace
from nodes.raft.config import LONG_AGO, MS
from nodes.raft.core import LEADER, Raft
from nodes.raft.invariants import RaftState
from nodes.raft.invariants.violation import departs
from nodes.raft.messages import Appended, HeartbeatReply


class _VoterState(RaftState):
    """Makes Raft's trial restarts with a whole node, so that they include the voter's own start."""

    def restarted(self, name: str, now: Now, records: list[Any]) -> Raft:
        trial = super().restarted(name, now, records)
        return trial.raft.core if isinstance(trial, Hybrid) else trial


class PartsState(WatchesHosts, WatchesSyncs):
    """Checks each step of a node's Raft and gossip parts with their own invariants.

    One step of the node can be several of a part, so they are observed as they happen.
    """

    def __init__(self) -> None:
        self._raft = _VoterState()
        self._gossip = Steps(is_embedded=True)
        self._of_raft: list[StepInvariant] = [self._raft, BoardState()]
        self._of_gossip: list[StepInvariant] = [self._gossip]
        self._cores: dict[str, Hybrid] = {}
        self._failure: Exception | None = None

    def __call__(self, name: str, core: Hybrid, event: Any, _: object, now: Now) -> None:
        if type(event) is Start:
            self._cores[name] = core
            self._raft.hosts = self.hosts
            for part, invariants in ((core.raft, self._of_raft), (core.gossip, self._of_gossip)):
                part.observer = partial(self._check, invariants, name, part.core)
                part.observer(*part.first, now)
        if self._failure is not None:
            raise self._failure

    def synced(self, node: str, token: int) -> None:
        core = self._cores[node]
        if done := core.raft.covered(token):
            self._raft.synced(node, done[-1])
        if done := core.gossip.covered(token):
            self._gossip.synced(node, done[-1])

    def _check(self, invariants: list[StepInvariant], *step: Any) -> None:
        try:
            for invariant in invariants if self._failure is None else ():
                invariant(*step)
        except Exception as e:  # noqa: BLE001  it is raised after the step, which it must not disturb
            self._failure = e


class _Seen:
    """What one process has received and reported, by its own clock."""

    def __init__(self, now_ns: int) -> None:
        self.started_ns = self.elected_ns = now_ns
        self.leads = False
        self.voters: set[str] = set()
        self.learners: set[str] = set()
        self.answered_ns: dict[str, int] = {}
        self.answering: set[str] = set()
        """the nodes that respond to a heartbeat in the present step, before or after the leader acts in it"""
        self.polled_ns: dict[str, int] = {}
        self.stored: dict[str, tuple[tuple[int, int], int]] = {}
        """node -> the latest term and index that it has acknowledged, and when it first did"""
        self.states: dict[str, tuple[str, int]] = {}
        """node -> "alive", "suspect" or "gone", and since when"""


class CoreChanges:
    """Checks that a leader removes only voters that are lost or hang, and adds only nodes that are healthy."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Seen] = {}

    def __call__(self, name: str, core: Hybrid, given: Any, effects: Sequence[Effect], now: Now) -> None:
        now_ns = now.monotonic_ns
        if type(given) is Start:
            self._nodes[name] = _Seen(now_ns)
        seen = self._nodes[name]
        events = given if type(given) is list else (given,)
        received = [(event.src, event.message) for event in events if type(event) is Receive]
        seen.polled_ns.update((src, now_ns) for src, m in received if type(m) is Seek and m.healthy)
        seen.answering = {
            src
            for src, m in received
            if type(m) is HeartbeatReply and m.round and m.term == core.raft.core.term
        }
        for effect in effects:
            if type(effect) is not Trace:
                continue
            data = effect.data
            if effect.kind == "member":
                state = "gone" if data["state"] in GONE else data["state"]
                known = seen.states.get(data["member"])
                if known is None or known[0] != state:
                    is_initial = known is None and state != "suspect"  # errs towards a longer time
                    seen.states[data["member"]] = state, seen.started_ns if is_initial else now_ns
            elif effect.kind == "role":
                seen.leads, seen.elected_ns = data["role"] == LEADER, now_ns
            elif effect.kind == "members":
                voters, learners = set(data["voters"]), set(data["learners"])
                if seen.leads:
                    for voter in seen.voters - voters:
                        self._removed(core, seen, voter, now_ns)
                    for node in learners - seen.learners:
                        self._added(core, seen, node, now_ns)
                seen.voters, seen.learners = voters, learners
        seen.answered_ns.update(dict.fromkeys(seen.answering, now_ns))
        for src, message in received:
            if type(message) is Appended and message.ok and message.term == core.raft.core.term:
                position = message.term, message.index
                if src not in seen.stored or position > seen.stored[src][0]:
                    seen.stored[src] = position, now_ns

    def _removed(self, core: Hybrid, seen: _Seen, voter: str, now_ns: int) -> None:
        due_ns = now_ns - core.config.replace_after_ms * MS
        state, since_ns = seen.states.get(voter, ("gone", seen.started_ns))
        stored_ns = max(seen.elected_ns, seen.stored[voter][1] if voter in seen.stored else LONG_AGO)
        lives = (
            state == "alive"
            or voter in seen.answering
            or now_ns - seen.answered_ns.get(voter, LONG_AGO) <= core.config.raft.election_ms_max * MS
        )
        if lives and now_ns - stored_ns >= core.config.hung_after_ms * MS:
            return
        if core.gossip.core.membership.left:
            due_ns = now_ns - core.config.silent_after_ms * MS
        elif state != "gone" or since_ns > due_ns:
            why = f"{core.id} removed {voter} before that voter had been considered dead for replace_after_ms"
            departs("VoterLost", why)
        if max(stored_ns, seen.answered_ns.get(voter, LONG_AGO)) > due_ns:
            why = f"{core.id} removed {voter} before that voter had been unreachable for replace_after_ms"
            departs("VoterLost", why)

    def _added(self, core: Hybrid, seen: _Seen, node: str, now_ns: int) -> None:
        config = core.config
        view = {} if core.gossip.core.membership.left else seen.states
        state, since_ns = view.get(node, ("alive", seen.started_ns))
        if state != "alive" or max(since_ns, seen.elected_ns) > now_ns - config.healthy_after_ms * MS:
            departs("SuccessorHealthy", f"{core.id} added {node}, which had not been healthy for long enough")
        size = core.gossip.core.members.size
        if core.gossip.core.membership.left:
            size = max(size, len(seen.polled_ns) + len(seen.voters))
        if now_ns - seen.polled_ns.get(node, LONG_AGO) > config.fresh_ms(size) * MS:
            departs("SuccessorHealthy", f"{core.id} added {node} without having heard from it recently")


class Contact:
    """Checks that a node which hears from the leader does not reject requests as if it were cut off.

    Clients would hide that by trying other nodes.
    """

    def __init__(self) -> None:
        self._heard_ns: dict[str, int] = {}

    def __call__(self, name: str, core: Hybrid, given: Any, effects: Sequence[Effect], now: Now) -> None:
        if type(given) is Start:
            self._heard_ns[name] = LONG_AGO
        recently = now.monotonic_ns - self._heard_ns[name] < core.config.raft.election_ms_max * MS
        if recently and any(type(effect) is Reply and effect.body.get("cut_off") for effect in effects):
            why = f"{name} rejected a request and claimed to be cut off, although it had just heard from the leader"
            departs("ContactUsed", why)
        for event in given if type(given) is list else (given,):
            view = event.message if type(event) is Receive else None
            if type(view) is View and view.time and view.term == core.relay.view.term:
                self._heard_ns[name] = now.monotonic_ns
