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
from nodes.gossip.overlay import neighbours
from nodes.kernel import (
    Start,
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
        self._held: dict[str, tuple[int, State]] = {}
        """member -> the incarnation and state that the node has last traced"""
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
        least = self._held[core.id][0]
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
        is_refuted = held.state == "alive" != claim.state and held.incarnation > claim.incarnation
        if is_refuted and kind is not PushPull and core.config.overlay != "mesh":
            by_design(
                member in self._seen.told(src), f"the node did not pass the refutation of {member} to {src}"
            )

    def _heard_of_itself(self, src: str, claim: Claim, kind: type, least: int) -> None:
        """``least``: the node's incarnation once it has refuted the message's earlier claims."""
        core = self._core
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
        elif kind is Ping:
            self._check_refuted(claim, src, {core.id})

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
        announced, before = self._seen.cluster.incarnations, self._held.get(member) or self._initial(member)
        self._held[member], self.has_changed = (incarnation, state), True
        if member == self._core.id:
            announced[member] = max(incarnation, announced.get(member, 0))
        elif state != "left" and incarnation > announced.get(member, 0):
            raise AssertionError(
                f"the node marked {member} as {state} in incarnation {incarnation}, but {member} had "
                "never announced that incarnation"
            )
        if type(event) is not Start and (incarnation, RANK[state]) < (before[0], RANK[before[1]]):
            raise AssertionError(
                f"the node's view of {member} regressed from {before[1]} (incarnation {before[0]}) to "
                f"{state} (incarnation {incarnation})"
            )
        self._suspicions.changed(claim, before[1], event)
        return before[1]

    # --- expiry -------------------------------------------------------------------------------------------

    def logged(self, claim: Claim) -> None:
        """Note a claim that the node has logged. A new date renews a departure that had expired."""
        self._expired.discard(claim.member)

    def expired(self, member: str) -> None:
        """Check that the node may forget a member."""
        self.has_changed = True
        if self._core.members.is_listed(member):
            self._expired.add(member)
            return
        by_design(member not in self._founders, f"the node forgot that the founder {member} had left")
        self._seen.logged.claims.pop(member, None)
        self._held.pop(member, None)

    def check_member(self, member: str) -> None:
        """Check that the trace, the memory and the log agree about a member."""
        core = self._core
        claim = core.members.claim(member)
        if (claim.incarnation, claim.state) != self._held[member]:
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

    def check_whole(self) -> None:
        """Check what the node derives from its view."""
        self.has_changed = False
        core, members = self._core, self._core.members
        unshared = {(0, state) for state in GONE if core.config.discover}
        differing = frozenset(
            (name, held)
            for name, held in self._held.items()
            if held != self._initial(name) and held not in unshared and name not in self._expired
        )
        self._seen.cluster.views.check(differing, members.checksum)
        if len(members.names) <= NODES_MAX:
            by_design(
                all(members.is_founder(name) == (name in self._founders) for name in members.names),
                "the node was mistaken about who had founded the cluster",
            )
            by_design(
                {*members.others()} == {*self._seen.living(members.names)},
                "the node's list of live members differed from its view",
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
