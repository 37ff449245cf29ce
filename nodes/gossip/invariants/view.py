"""The rules of how claims change a node's membership view (SWIM, section 4.2)."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.config import ADDRESS
from nodes.gossip.invariants.observed import NODES_MAX, Observed, by_design, require
from nodes.gossip.invariants.specification import GONE, RANK
from nodes.gossip.invariants.suspicions import Suspicions
from nodes.gossip.messages import (
    UNDATED,
    Ack,
    Claim,
    News,
    Ping,
    PushPull,
    State,
)
from nodes.gossip.outbox import MS
from nodes.gossip.overlay import neighbours
from nodes.kernel import (
    Receive,
    Request,
    Start,
    Timer,
)

_name_set = lru_cache(maxsize=8)(frozenset[str])
"""Thousands of nodes share one set."""


class View:
    """Follows one node's view through its trace."""

    def __init__(self, seen: Observed, suspicions: Suspicions) -> None:
        self._seen, self._core, self._suspicions = seen, seen.core, suspicions
        config, members = seen.core.config, seen.core.members
        # With ``discover``, the log has already added to the address book.
        listed = tuple(filter(members.is_founder, members.names)) if config.discover else members.names
        self._founders = _name_set(config.members or listed)
        self._was_syncing = seen.logged.syncing
        self.held: dict[str, tuple[int, State]] = {}
        """member -> the incarnation and state that the node has last traced"""
        self._claims: dict[str, Claim] = {}
        """member -> the claim that the node held before the present step"""
        self.dead_ns: dict[str, int] = {}
        """dead member -> since when"""
        self._removed: set[str] = set()
        """the members whose latest claim is their removal by this node"""
        self._unsure: dict[str, bool] = {}
        """member that was removed while the node was joining -> whether its view was certainly outdated"""
        self._expired: set[str] = set()
        """the members whose departure has expired, but which are still in the view"""
        self.has_changed = True
        """since ``check_whole``"""

    def _initial(self, member: str) -> tuple[int, State]:
        return 0, "alive" if member in self._founders else "left"

    # --- claims that arrive -------------------------------------------------------------------------------

    def heard(self, src: str, message: Ping | Ack | News | PushPull) -> None:
        """Check a step that has received claims, before ``changed`` is called for it."""
        core = self._core
        least = self.held[core.id][0]
        for claim in message.claims:
            if claim.member == core.id:
                self._heard_of_itself(src, claim, type(message), least)
                predates_start = claim.incarnation > least or claim.tags != core.members.claim(core.id).tags
                if claim.state != "alive" or predates_start:
                    least = max(least, claim.incarnation + 1)
            elif not core.membership.left:
                if claim.state in ("suspect", "dead"):
                    self._suspicions.heard(claim)
                if claim.tags or core.members.of(claim.member) != (claim.incarnation, claim.state):
                    self._check_merged(src, claim, type(message))

    def _check_merged(self, src: str, claim: Claim, kind: type) -> None:
        """Check that the view is no older than a claim. A death may count as a mere suspicion."""
        core, member = self._core, claim.member
        may_ignore = not core.config.discover or claim.left_ms > UNDATED  # it may have expired
        if may_ignore and member not in core.members.names:
            return
        held = core.members.claim(member)
        if claim.left_ms > UNDATED and held.state == "alive" and not core.members.is_configured(member):
            return  # it may have been forgotten, and have joined again
        least = "suspect" if claim.state == "dead" else claim.state
        if (held.incarnation, RANK[held.state]) < (claim.incarnation, RANK[least]):
            raise AssertionError(
                f"the node ignored the news that {member} was {claim.state} in incarnation {claim.incarnation}"
            )
        if held.state != "alive":
            return
        if held.incarnation == claim.incarnation:
            by_design(
                held.tags >= claim.tags, "the node kept the lesser of two sets of tags of one incarnation"
            )
        elif claim.state != "alive" and kind is not PushPull and core.config.overlay != "mesh":
            by_design(
                member in self._seen.told(src), f"the node did not pass the refutation of {member} to {src}"
            )

    def _heard_of_itself(self, src: str, claim: Claim, kind: type, least: int) -> None:
        """``least``: the node's incarnation once it has refuted the message's earlier claims."""
        core, seen = self._core, self._seen
        if core.membership.left:
            if claim.state != "left":
                self._check_refuted(claim, src, {core.id} if core.members.is_listed(src) else set())
        elif claim.state == "alive":
            own = core.members.claim(core.id)
            if claim.tags != own.tags or claim.incarnation > own.incarnation:
                self._check_refuted(claim, src, set())
        elif claim.incarnation >= least:
            is_cut_off = kind is PushPull and core.members.of(src)[1] in GONE
            self._check_refuted(
                claim, src, {core.id, src} if is_cut_off else {core.id} if kind is Ping else set()
            )
            if claim.state != "left" and core.config.lifeguard and core.config.awareness_max_multiplier > 1:
                by_design(core.membership.health, "an accusation did not worsen the local health")
            if claim.state in GONE:
                by_design(
                    core.given_up,
                    "the node learned that it had been declared dead or removed, but did not "
                    "schedule a check for overwritten updates",
                )
                seen.has_joined, seen.was_away = False, True
        elif kind is Ping:
            self._check_refuted(claim, src, {core.id})
        else:
            seen.expect(
                core.membership.news or core.id in seen.told(src),
                "repeat a refutation that a peer had missed",
            )

    def _check_refuted(self, claim: Claim, src: str, owed: set[str]) -> None:
        """Check the reaction to a claim against the node. ``src`` must be told at once about the members ``owed``."""
        incarnation, state = self._core.members.of(claim.member)
        if (incarnation, RANK[state]) <= (claim.incarnation, RANK[claim.state]):
            raise AssertionError(
                f"the node did not refute a conflicting `{claim.state}` claim about its incarnation "
                f"{claim.incarnation}: "
                f"it held itself {state} in incarnation {incarnation}"
            )
        if owed and (owed := owed - self._seen.told(src).keys()):
            departs(f"the node refuted a claim from {src}, but did not tell {src} the state of {min(owed)}")

    # --- changes ------------------------------------------------------------------------------------------

    def changed(self, claim: Claim, event: Any) -> State:
        """Check a change of the view, and return the member's former state."""
        member, state, incarnation = claim.member, claim.state, claim.incarnation
        announced, before = self._seen.cluster.incarnations, self.held.get(member) or self._initial(member)
        self.held[member], self.has_changed = (incarnation, state), True
        if member == self._core.id:
            announced[member] = max(incarnation, announced.get(member, 0))
        elif state != "left" and incarnation > announced.get(member, 0):
            raise AssertionError(
                f"the node marked {member} as {state} in incarnation {incarnation}, but {member} had "
                "never announced that incarnation"
            )
        if type(event) is not Start:
            if (incarnation, RANK[state]) < (before[0], RANK[before[1]]):
                raise AssertionError(
                    f"the node's view of {member} regressed from {before[1]} (incarnation {before[0]}) to "
                    f"{state} (incarnation {incarnation})"
                )
            if before == (incarnation, state) and member != self._core.id:
                is_news = self._core.members.claim(member) != self._claims.get(member) and state == "alive"
                by_design(
                    is_news,
                    f"the node took what it knew of {member} for news, so that rumour would never end",
                )
            self._check_cause(claim, event)
            if type(event) is not Receive and member != self._core.id:
                self._check_verdict(member, before[0] + (type(event) is Request))
        self._suspicions.changed(claim, before[1], event)
        self._removed.discard(member)
        self._unsure.pop(member, None)
        if state == "left" and claim.by == self._core.id:
            self._removed.add(member)
            if type(event) is Request and not self._core.joined:
                is_outdated = self._core.restarted or self._seen.logged.syncing
                self._unsure[member] = is_outdated and not self._seen.has_joined
        if state != "dead":
            self.dead_ns.pop(member, None)
        elif before != (incarnation, state):
            self.dead_ns[member] = self._seen.now.monotonic_ns
        return before[1]

    def _check_cause(self, claim: Claim, event: Any) -> None:
        member, state = claim.member, claim.state
        if member == self._core.id:
            if state != ("left" if self._core.membership.left else "alive"):
                departs(f"the node marked itself as {state}")
        elif member in self._removed and state != "left" and (state != "alive" or self._unsure.get(member)):
            departs(f"the node marked {member} as {state} after removing it from the cluster")
        elif type(event) is Receive:
            for heard in getattr(event.message, "claims", ()):
                if heard.member == member and self._follows(claim, heard):
                    return
            departs(f"the node marked {member} as {state} on a message that did not say so")
        elif type(event) is Timer and state == "left":
            by_design(
                self._is_long_dead(member), f"the node removed {member} before it was dead for `reap_after_s`"
            )
            by_design(
                not self._core.members.claim(member).left_ms,
                f"the node let {member} expire, although it may only have been cut off",
            )

    def _check_verdict(self, member: str, least: int) -> None:
        """Check a claim that the node has made by itself. A removal must also override a refutation on its way."""
        claim, before = self._core.members.claim(member), self._claims.get(member)
        by_design(claim.by == self._core.id, f"the node's own claim about {member} bore another node's name")
        by_design(claim.incarnation >= least, f"the removal of {member} did not raise its incarnation")
        by_design(
            before is None or claim.tags == before.tags, f"the node's claim dropped the tags of {member}"
        )

    def _follows(self, claim: Claim, heard: Claim) -> bool:
        """Return whether ``claim`` adopts ``heard``, or repeats a removal that ``heard`` may predate."""
        if claim.incarnation == heard.incarnation and claim.state == heard.state:
            return True
        if claim.state == "left":
            may_predate = heard.state in ("suspect", "dead") or claim.member in self._unsure
            return claim.member in self._removed and may_predate
        return (claim.incarnation, claim.state, heard.state) == (heard.incarnation, "suspect", "dead")

    def _is_long_dead(self, member: str) -> bool:
        now_ns = self._seen.now.monotonic_ns
        return now_ns - self.dead_ns.get(member, now_ns) >= self._core.config.reap_after_s * 1000 * MS

    # --- expiry -------------------------------------------------------------------------------------------

    def logged(self, claim: Claim) -> None:
        """Note a claim that the node has logged. A new date renews a departure that had expired."""
        self._expired.discard(claim.member)

    def expired(self, member: str) -> None:
        """Check that the node may forget a member."""
        logged = self._seen.logged.claims
        is_due = member in logged and self._is_long_gone(logged[member])
        by_design(is_due, f"the node forgot {member} before it had left for `forget_after_s`")
        self.has_changed = True
        if self._core.members.is_listed(member):
            self._expired.add(member)
            return
        by_design(member not in self._founders, f"the node forgot that the founder {member} had left")
        for table in (logged, self.held, self._claims, self._unsure):
            table.pop(member, None)
        self._removed.discard(member)

    def _is_long_gone(self, claim: Claim) -> bool:
        core = self._core
        time_ms = core.clocks.read(self._seen.now, alone=core.members.alone) // MS
        return UNDATED < claim.left_ms <= time_ms - core.config.forget_after_s * 1000

    def check_forgotten(self) -> None:
        claims = self._seen.logged.claims
        overdue = any(self._is_long_gone(claims[name]) for name in claims if name not in self._expired)
        self._seen.expect(not overdue, "forget a node that had left for `forget_after_s`")

    def check_reaped(self) -> None:
        overdue = any(map(self._is_long_dead, self.dead_ns))
        self._seen.expect(not overdue, "remove a member that was dead for `reap_after_s`")

    def check_member(self, member: str) -> None:
        """Check that the trace, the memory and the log agree about a member."""
        core = self._core
        claim = self._claims[member] = core.members.claim(member)
        if (claim.incarnation, claim.state) != self.held[member]:
            departs(f"the node's view of {member} differed from its trace")
        if member == core.id:
            return
        incarnation, state = self._initial(member)
        logged = self._seen.logged.claims.get(member) or Claim(member, state, incarnation, core.id)
        if logged != claim and "left" in (logged.state, claim.state):
            departs(f"the node's view and its log disagreed on whether {member} had left")
        if core.config.discover:
            address = dict(claim.tags).get(ADDRESS)
            by_design(
                address in (None, dict(logged.tags).get(ADDRESS)),
                f"the node did not log the address of {member}",
            )
            is_known = core.members.is_listed(member) and address in (None, core.address(member))
            by_design(is_known, f"the node did not add {member} to its address book")

    def check_recovered(self, start: Start) -> None:
        core, logged = self._core, self._seen.logged
        for member, claim in logged.claims.items():
            held = core.members.claim(member)
            if (held.incarnation, held.tags) != (claim.incarnation, claim.tags):
                departs(f"the node did not restore its view of {member} from its log")
        own = core.members.claim(core.id)
        if start.recovered and not self._was_syncing:
            by_design(
                own.state == "alive", "the node had joined before its restart, but did not hold itself alive"
            )
        if core.config.discover and (address := start.addresses.get(core.id)):
            by_design((ADDRESS, address) in own.tags, "the node did not announce its address")

    def _check_queries(self) -> None:
        """Recompute the answers on which the node's other parts, and the other rules, rely."""
        members = self._core.members
        for name in members.names:
            held = self.held.get(name) or self._initial(name)
            answers = members.of(name), members.has_left(name), members.is_founder(name)
            if answers != (held, held[1] == "left", name in self._founders):
                departs(f"the node's view of {name} differed from its trace")
        by_design(
            {*members.others()} == {*self._seen.living(members.names)},
            "the node's list of live members differed from its view",
        )
        missing = {name for name, (_, state) in self.held.items() if state in ("suspect", "dead")}
        by_design(
            {*members.missing()} == missing, "the node's list of missing members differed from its view"
        )

    def check_whole(self) -> None:
        """Check what the node derives from its view."""
        self.has_changed = False
        core, members = self._core, self._core.members
        unshared = {(0, state) for state in GONE if core.config.discover}
        differing = frozenset(
            (name, held)
            for name, held in self.held.items()
            if held != self._initial(name) and held not in unshared and name not in self._expired
        )
        self._seen.cluster.views.check(differing, members.checksum)
        if len(members.names) > NODES_MAX:
            return
        self._check_queries()
        present = {name for name in members.names if members.of(name)[1] != "left"}
        if all(map(members.is_listed, core.config.members)):
            is_counted = members.size == len(present) and members.alone == (present <= {core.id})
            by_design(is_counted, "the node miscounted the members in its view")
        if core.config.overlay != "mesh":
            near = {core.id, *members.near}
            bridged = [name for name in near if name == core.id or members.of(name)[1] in GONE]
            reached = {core.id}.union(
                *(neighbours(core.config.overlay, members.names, name) for name in bridged)
            )
            by_design(near == reached, "the node's neighbours were not its own and those of gone neighbours")
        else:
            by_design(
                {*members.near} >= present - {core.id}, "a member of a mesh was not the node's neighbour"
            )


def check_overlay(overlay: str, size: int) -> None:
    """Check that an overlay links this many nodes, in both directions."""
    names = tuple(map(str, range(size)))
    near = {name: neighbours(overlay, names, name) for name in names}
    reached = [names[0]]
    for name in reached:  # grows while it is read
        is_mutual = all(name in near[other] for other in near[name])
        require(is_mutual, f"the overlay `{overlay}` of {size} nodes had a link in only one direction")
        reached += [other for other in near[name] if other not in reached]
    require(len(reached) == size, f"the overlay `{overlay}` did not connect {size} nodes")
