"""Changes the membership of a running cluster, as an operator would.

It sends the system's admin requests (``nodes.description.Membership``) one at a time, until the cluster reports
the desired membership or the deadline passes. Requests and replies can be lost, so it queries the membership
again after every change.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Protocol

from harness.planning.spec import MS, SECOND, RunSpec
from harness.running.clients.caller import DEFINITE, RETRIED, Wire, client_name
from harness.systems.port import PRECONDITION_FAILED
from nemeses.types.membership import NOT_REMOVABLE
from nodes.description import Membership
from workloads.port import CallTimeoutError

OPERATOR = client_name(1_000_000_000)
"""The client id for membership requests, shared with the setup phase. Its requests are not in the history."""
FIRST_ID = 1_000_000
"""The first ``msg_id`` of the operator's requests. The set-up has used lower numbers under the same client name, and
no two requests of a client may have the same one."""
ATTEMPT_S = 0.5
"""how long a member has to answer, unless the system takes longer to recover"""
LEARNER = "learner"
"""the state of a member that was added and has no vote yet"""
ATTEMPTS = 4
"""a change gets at least the time of this many attempts"""
PAUSE_NS = 50 * MS
REFUSALS_MAX = 3
"""definite refusals in a row after which the operator gives up"""
DETECTOR = Membership(belongs=frozenset({"alive", "suspect"}))
"""how a system lists its members if it has a failure detector but no requests that change the membership"""


class ClusterControl(Wire, Protocol):
    """The interface by which the ``Roster`` acts on a cluster: requests to members, and starting and stopping
    nodes.
    """

    nodes: tuple[str, ...]

    def leader(self) -> str | None: ...
    def up(self, node: str) -> bool: ...
    def serving(self, node: str) -> bool:
        """Return whether the node is up and not paused."""
        ...

    async def admit(self, node: str, members: Sequence[str]) -> None:
        """Start or restart ``node``, configured to join the cluster formed by ``members``."""
        ...

    async def kill(self, node: str) -> None: ...


class Roster:
    """A tracker and controller of one cluster's membership.

    ``membership`` describes the system's membership requests; it is None if membership is fixed. If the members do
    not know where the spares are, ``addresses`` has each node's address for the request that adds it.
    """

    def __init__(
        self,
        cluster: ClusterControl,
        spec: RunSpec,
        membership: Membership | None,
        addresses: Mapping[str, str] | None = None,
    ) -> None:
        self._addresses = addresses or {}
        self.members = spec.member_names()
        """The membership that the cluster last reported."""
        self.asleep: set[str] = set()
        """nodes that may be down without a fault: spares that have not joined yet, and members that were removed"""
        self.kept_down: set[str] = set()
        """nodes that a permanent fault keeps down"""
        self._outside: set[str] = set()
        """Nodes that do not belong to the cluster. To join it they must be started, or restarted if they still
        run."""
        self.leaving: set[str] = set()
        """Members whose removal was requested, and may take effect at any time. Such a member may exit without having
        crashed. But it is restarted after a fault, because the others may need its vote to remove it."""
        self._departed: set[str] = set()
        """Nodes that were asked to leave and have reported no membership since. Their peers may still list them."""
        self._unanswered = 0
        """the number of requests so far whose outcome is unknown"""
        if membership is not None and membership.joins:
            self.asleep.update(spec.node_names()[spec.nodes :])
            self._outside.update(self.asleep)
        self._cluster = cluster
        self._membership = membership
        self._attempt_ns = spec.short_ns or int(max(ATTEMPT_S, spec.recovery_s or 0.0) * SECOND)
        self._pause_ns = spec.short_ns // ATTEMPTS or PAUSE_NS
        self._short = bool(spec.short_ns)
        self._msg_id = FIRST_ID

    def may_start(self, node: str) -> bool:
        """Return whether the node may be started: it is not a spare, and no permanent fault keeps it down."""
        return node not in self.asleep and node not in self.kept_down

    def refusal(self, node: str) -> dict[str, Any] | None:
        """Return an error reply on behalf of ``node`` if it is a spare that is not running, else None."""
        if node not in self.asleep or self._cluster.up(node):
            return None
        return {"type": "error", "code": 11, "text": f"{node} is a spare and is not a member of any cluster"}

    async def seen(self) -> dict[str, dict[str, str]]:
        """Query every running node for its membership view. Return {responding node: {member: state}}."""
        request = {"type": (self._membership or DETECTOR).seen}
        cluster, heard = self._cluster, {}  # type: ClusterControl, dict[str, dict[str, Any]]
        asked = [node for node in cluster.nodes if cluster.serving(node)]

        def believe(node: str, body: dict[str, Any]) -> dict[str, Any] | None:
            heard[node] = body
            return body if len(heard) == len(asked) else None

        if asked:
            self._msg_id += 1
            with suppress(CallTimeoutError):
                await cluster.ask_all(OPERATOR, asked, request, self._msg_id, self._attempt_ns, believe)
        return {
            node: {name: str(member.get("state")) for name, member in heard[node]["members"].items()}
            for node in asked
            if isinstance(heard.get(node, {}).get("members"), dict)
        }

    async def member_lists(self) -> dict[str, tuple[str, ...]]:
        """Return the member list as reported by each running node."""
        membership = self._membership or DETECTOR
        seen = await self.seen()
        return {
            n: tuple(m for m in self._cluster.nodes if w.get(m) in membership.belongs)
            for n, w in seen.items()
        }

    async def refresh(self) -> dict[str, str]:
        """Query the cluster's membership, update ``self.members``, and return each member's state.

        The leader's view is used if it answers, otherwise the most common view.
        """
        seen = await self.seen()
        assert self._membership is not None
        self._departed -= seen.keys()
        leader = self._cluster.leader()
        words = [seen[leader]] if leader in seen else [seen[n] for n in self.members if n in seen]
        if not words:
            return {}
        said = Counter(tuple(sorted(word.items())) for word in words)
        states = dict(said.most_common(1)[0][0])
        belong = tuple(n for n in self._cluster.nodes if states.get(n) in self._membership.belongs)
        self.members = belong or self.members
        for name in sorted(self.leaving - states.keys()):
            await self.retire(name)
        return states

    async def retire(self, name: str) -> None:
        """Stop a node that was removed from the cluster, and return it to the pool of spare nodes."""
        self.asleep.add(name)
        await self._cluster.kill(name)
        self._outside.add(name)
        self.leaving.discard(name)

    async def swap(self, come: str | None, go: str | None, deadline_ns: int) -> str:
        """Add the spare ``come``, remove ``go``, or both, whatever state the other members are in.

        Return "" on success, and otherwise why the change failed.
        """
        assert self._membership is not None
        if come is not None and not self._membership.joins:
            self.asleep.discard(come)
            await self._cluster.admit(come, self.members)
            if not self._cluster.up(come):
                return f"{come} did not start"
        answer = await self._request_swap(self._membership, come, go, deadline_ns)
        if answer == "ok":
            members = {*self.members, come} - {go}
            self.members = tuple(name for name in self._cluster.nodes if name in members)
            return ""
        states = await self.refresh()  # an attempt whose reply was lost may have taken effect
        is_done = states and go not in states and (come is None or come in self.members)
        return "" if is_done else answer

    async def _request_swap(
        self, membership: Membership, come: str | None, go: str | None, deadline_ns: int
    ) -> str:
        if come is not None and go is not None and membership.replace:
            return (await self._change([come], [go], {}, deadline_ns))[1]
        answer = "ok" if come is None else await self._add(membership, come, None, deadline_ns)
        if go is None or answer != "ok":
            return answer
        if membership.leave and not self._cluster.serving(go):
            return await self._ask({"type": membership.remove, "member": go}, deadline_ns, but=go)
        return await self._remove(membership, go, deadline_ns)

    async def regroup(self, wanted: Sequence[str], deadline_ns: int) -> list[str]:
        """Add and remove nodes until the membership equals ``wanted``. Return a log line per attempted change.

        If the cluster says that a node cannot be removed now, the last line is ``NOT_REMOVABLE``.
        """
        cluster, log, refusals = self._cluster, [], 0  # type: ClusterControl, list[str], int
        if self._membership is None:
            return ["this system does not support membership changes"]
        deadline_ns = max(0 if self._short else deadline_ns, cluster.now() + ATTEMPTS * self._attempt_ns)
        while True:
            states = await self.refresh()
            # A wanted node that has left must rejoin before others are removed, or no member might remain.
            departed = {n for n in self._departed.intersection(wanted) if cluster.up(n)}
            self._outside |= departed
            to_add = [n for n in wanted if n not in self.members or n in departed]
            learners = [n for n in cluster.nodes if self._membership.promote and states.get(n) == LEARNER]
            to_remove = [n for n in (*self.members, *learners) if n not in wanted]
            if states and not to_add and not to_remove:
                return log
            # Members need no consent to leave, so nothing else would keep the last running one in the cluster.
            if self._membership.leave and to_remove and self.kept_down.issuperset(wanted):
                return [*log, "given up"]
            if cluster.now() >= deadline_ns or refusals == REFUSALS_MAX:
                return [*log, "not done in time" if refusals < REFUSALS_MAX else "given up"]
            # Empty ``states`` means that the membership query went unanswered, so a change would fail too.
            if states and (to_add or to_remove):
                what, answer = await self._change(to_add, to_remove, states, deadline_ns)
                if not to_add and answer.startswith(f"error {PRECONDITION_FAILED}:"):
                    return [*log, f"{what}: {answer}", NOT_REMOVABLE.format(to_remove[0])]
                refusals = refusals + 1 if answer.startswith("error") else 0
                if log[-1:] != [f"{what}: {answer}"]:
                    log.append(f"{what}: {answer}")
            await cluster.sleep_until(cluster.now() + self._pause_ns)

    async def _change(
        self, to_add: Sequence[str], to_remove: Sequence[str], states: dict[str, str], deadline_ns: int
    ) -> tuple[str, str]:
        """Request one membership change. Return its description, such as ``add n3``, and its outcome."""
        membership = self._membership
        assert membership is not None
        if to_add and to_remove and membership.replace:
            body = {"type": membership.replace, "member": to_remove[0], "by": to_add[0]} | self._where(
                to_add[0]
            )
            return f"replace {to_remove[0]} by {to_add[0]}", await self._ask(body, deadline_ns)
        if to_add:
            return f"add {to_add[0]}", await self._add(
                membership, to_add[0], states.get(to_add[0]), deadline_ns
            )
        return f"remove {to_remove[0]}", await self._remove(membership, to_remove[0], deadline_ns)

    def _where(self, name: str) -> dict[str, str]:
        return {"address": self._addresses[name]} if self._addresses else {}

    async def _add(self, membership: Membership, name: str, state: str | None, deadline_ns: int) -> str:
        answer = "ok"
        # Skip the add request if an earlier attempt already added the node as a learner; it only needs promotion.
        if membership.add and not (membership.promote and state is not None):
            answer = await self._ask(
                {"type": membership.add, "member": name} | self._where(name), deadline_ns
            )
        if answer != "ok":
            return answer
        if membership.joins and name in self._outside:
            peers = await self._await_learner(name) if membership.add and membership.promote else self.members
            self.asleep.discard(name)
            await self._cluster.admit(name, (*peers, name))
            if not self._cluster.up(name):
                return "the node did not start"
            self._outside.discard(name)
            self._departed.discard(name)
        if membership.promote:
            answer = await self._ask({"type": membership.promote, "member": name}, deadline_ns)
            # Mark errors as retryable: the member that replied may not know about the new node yet.
            answer = answer.replace("error", "refused", 1)
        return answer

    async def _await_learner(self, name: str) -> tuple[str, ...]:
        """Wait until the running members agree on a member list that includes ``name``. Return its other members.

        A new etcd node compares its member list with that of any one peer, and exits if they differ. The wait is
        limited, because a partition can keep the members from agreeing.
        """
        assert self._membership is not None
        cluster, peers, present = self._cluster, self.members, {LEARNER, *self._membership.belongs}
        deadline_ns = cluster.now() + ATTEMPTS * self._attempt_ns
        while cluster.now() < deadline_ns:
            views = {
                node: tuple(n for n in cluster.nodes if n != name and view.get(n) in present)
                for node, view in (await self.seen()).items()
                if name in view
            }
            if views:
                peers = Counter(views.values()).most_common(1)[0][0]
                if all(views.get(n) == peers for n in peers if cluster.serving(n)):
                    break
            await cluster.sleep_until(cluster.now() + self._pause_ns)
        return peers

    async def _remove(self, membership: Membership, name: str, deadline_ns: int) -> str:
        self._msg_id += 1
        if membership.leave:
            if not self._cluster.serving(name):
                return "the node is down, and would restart with its existing data"
            self._departed.add(name)
            if await self._once(name, {"type": membership.leave}) == {}:
                self._outside.add(name)  # the node keeps running to hand over its data
                return "ok"
        ends = membership.joins and not membership.leave
        was_leaving, unanswered = name in self.leaving, self._unanswered
        if ends:
            self.leaving.add(name)
        answer = await self._ask({"type": membership.remove, "member": name}, deadline_ns, but=name)
        if ends and answer == "ok":
            await self.retire(name)
        elif not was_leaving and self._unanswered == unanswered:
            self.leaving.discard(name)  # the removal definitely failed, so the node stays a member
        return answer

    async def _ask(self, body: dict[str, Any], deadline_ns: int, but: str = "") -> str:
        """Send a request to each member in turn, leader first, until success, a permanent error or the deadline."""
        cluster, answer = self._cluster, "no node responded"
        self._msg_id += 1
        while True:
            leader = cluster.leader()
            members = sorted((n for n in self.members if n != but), key=lambda n: n != leader)
            for member in members or self.members:
                if not cluster.serving(member):
                    continue
                error = await self._once(member, body)
                if error is None or (error and error["code"] not in DEFINITE):
                    self._unanswered += 1
                if error is None:
                    answer = "no response"
                elif not error:
                    return "ok"
                else:
                    answer = f"error {error['code']}: {error.get('text', '')}"
                    if error["code"] in DEFINITE - RETRIED:
                        return answer
            if cluster.now() >= deadline_ns:
                return answer.replace("error", "refused", 1)
            await cluster.sleep_until(cluster.now() + self._pause_ns)

    async def _once(self, member: str, body: dict[str, Any]) -> dict[str, Any] | None:
        """Send one request to ``member``. Return ``{}`` on success, the error reply on failure, or None if
        unanswered.
        """
        try:
            reply = await self._cluster.call(OPERATOR, member, body, self._msg_id, self._attempt_ns)
        except CallTimeoutError:
            return None
        return {"code": reply.get("code", 13), **reply} if reply["type"] == "error" else {}
