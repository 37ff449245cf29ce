"""SWIM membership: accepts, gossips and refutes claims that a member is alive, suspect or dead (section 4.2).

Each rule is a small method, so that bugs.py can override one at a time.

If only one node declares a member dead, the others merely suspect that member, because the reporting node may itself
be partitioned.

With ``discover``, a departure expires ``forget_after_s`` after its date. The date is logged and travels with the
claim, so neither a restart nor a peer that returns the claim renews it. A member that was removed only for being dead
gets no date, because it may be running behind a partition.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from heapq import heappop, heappush
from typing import ClassVar

from msgspec.structs import replace

from nodes.gossip.config import ADDRESS, GossipConfig
from nodes.gossip.dissemination import Queue
from nodes.gossip.members import GONE, Members
from nodes.gossip.messages import UNDATED, Claim, State
from nodes.gossip.outbox import MS, Outbox
from nodes.gossip.suspicion import Suspicion, accusers_wanted, trace_data

SUSPICION = "suspicion"
"""name of the timer for the suspicion that ends next"""


TABLE_LIMITS = {
    "_suspicions": lambda view: len(view.members.missing()),
    "_dead": lambda view: len(view.members.missing()),
    "_due": lambda view: len(view._due) if view._suspicions else 0,
    "addresses": lambda view: 2 * len(view.members.names) + view.strangers_max,
}


class Membership:
    """The SWIM membership logic, which handles claims that a member is alive, suspect, dead or has left.

    The callback ``given_up`` runs after this member refutes a claim that it is dead or has left.
    """

    strangers_max: ClassVar[int] = 0
    """for the invariants: how many addresses may come from nodes that gossip has not introduced"""

    __slots__ = (
        "_config",
        "_dead",
        "_due",
        "_given_up",
        "_horizon_ms",
        "_out",
        "_suspicions",
        "_unsure",
        "addresses",
        "health",
        "incarnation",
        "left",
        "members",
        "news",
        "tags",
        "to_ask",
    )

    def __init__(
        self, members: Members, config: GossipConfig, out: Outbox, given_up: Callable[[], None]
    ) -> None:
        self._config = config
        self._out = out
        self._given_up = given_up
        self._suspicions: dict[str, Suspicion] = {}
        self._due: list[tuple[int, str]] = []
        """heap of (time, member): when to check whether the suspicion of the member is over"""
        self._dead: dict[str, int] = {}
        """member that is believed dead -> since when, by this member's monotonic clock"""
        self._unsure: set[str] = set()
        """members that this one removed while it may not have known their latest incarnations"""
        self._horizon_ms = 0
        """departures up to this date have expired"""
        self.members = members
        self.news: Queue[Claim] = Queue()
        self.to_ask: list[str] = []
        """suspects to ping at once, because their refutations may not arrive by gossip in time"""
        self.tags = dict(config.tags)
        """this node's tags. Others learn of a change at the next ``renew``"""
        self.addresses: dict[str, str] = {}
        """with ``discover``: node -> the address in its tags"""
        self.incarnation = 0
        self.left = False
        self.health = 0
        """with Lifeguard, how slow this member finds itself: 0 if it is healthy (section 3.1)"""

    # --- protocol rules, which bugs.py overrides to plant bugs --------------------------------------------

    def _remembered(self, claim: Claim) -> Claim:
        """Return the claim to store, unchanged. A planted bug (bugs.py) overrides this to lose the incarnation."""
        return claim

    def _refuting(self, incarnation: int) -> int:
        """Return the incarnation number needed to refute a claim made at ``incarnation``."""
        return incarnation + 1

    def _recorded(self, claim: Claim) -> Claim:
        """Return a claim to persist: "left" or else "alive", as a suspicion's timer would not survive a restart."""
        return claim if claim.state == "left" else replace(claim, state="alive")

    def claims_for(self, member: str, claims: list[Claim]) -> list[Claim]:
        """Return ``claims``, plus any that ``member`` may refute: that it is dead, left or (Lifeguard) suspect."""
        state = self.members.of(member)[1]
        if state == "alive" or (state == "suspect" and not self._config.lifeguard):
            return claims
        held = self.members.claim(member)
        return claims if held in claims else [held, *claims]

    def with_refutation(self, claims: tuple[Claim, ...], heard: Iterable[Claim]) -> tuple[Claim, ...]:
        """Return the claims for a reply: ``claims``, plus this member's own if one of ``heard`` accuses it.

        Newer news could otherwise crowd the refutation out of every message until the suspicion expires.
        """
        me = self.members.me
        if not any(claim.member == me and claim.state != "alive" for claim in heard):
            return claims
        own = self.members.claim(me)
        return claims if own in claims else (own, *claims)

    def refutations_to_relay(self, heard: Iterable[Claim]) -> list[Claim]:
        """Return the known refutations of the accusations in ``heard``, which its sender must have missed.

        In a mesh the sender contacts the accused itself. In other overlays it may depend on this member, whose
        retransmissions of the refutation may all have gone to other neighbours.
        """
        if self._config.overlay == "mesh":
            return []
        refuted = dict.fromkeys(
            claim.member
            for claim in heard
            if claim.state != "alive"
            and self.members.of(claim.member)[1] == "alive"
            and self.members.of(claim.member)[0] > claim.incarnation
        )
        return [self.members.claim(member) for member in refuted]

    def adjust_health(self, change: int) -> None:
        """Add ``change`` to Lifeguard's local health score, which is higher when this member itself seems slow."""
        if self._config.lifeguard:
            self.health = min(max(0, self.health + change), self._config.awareness_max_multiplier - 1)

    def recover(self, claims: Iterable[Claim]) -> None:
        """Restore the membership view from persisted claims after a restart."""
        for claim in claims:
            self.members.believe(claim)
            self.note_address(claim)
            self._out.trace("member", trace_data(claim))

    def note_address(self, claim: Claim) -> None:
        if address := self._address(claim):
            self.addresses[claim.member] = address

    def _address(self, claim: Claim) -> str:
        return dict(claim.tags).get(ADDRESS, "") if claim.tags and self._config.discover else ""

    def records(self) -> list[Claim]:
        """Return the claims to persist so that the membership view can be restored after a restart."""
        return [
            self._recorded(claim) for claim in self.members.differing() if claim.member != self.members.me
        ]

    # --- handling claims about members --------------------------------------------------------------------

    def hear(self, claims: Iterable[Claim], now_ns: int) -> None:
        for claim in claims:
            if claim.member == self.members.me:
                self._hear_of_itself(claim)
            elif self._predates_removal(claim):
                self.remove(claim, now_ns, expires=bool(self.members.claim(claim.member).left_ms))
            elif self._has_expired(claim) and self._may_have_forgotten(claim.member):
                continue
            elif claim.state == "dead" and self._is_lone_verdict(claim):
                self.hear([replace(claim, state="suspect")], now_ns)
            elif self.members.is_news(claim):
                self._believe(claim, now_ns)
            elif claim.state == "suspect":
                self._confirm(claim, now_ns)
            elif self._has_later_date(claim):
                self._date(claim.member, claim.left_ms)

    def remove(self, known: Claim, now_ns: int, *, unsure: bool = False, expires: bool = False) -> None:
        """Remove the member of the claim ``known``.

        ``unsure``: whether others may know a later incarnation. ``expires``: whether the member may be forgotten.
        """
        removal = replace(known, state="left", incarnation=known.incarnation + 1, by=self.members.me)
        self._believe(replace(removal, left_ms=UNDATED if expires else 0), now_ns)
        if unsure:
            self._unsure.add(known.member)

    def _predates_removal(self, claim: Claim) -> bool:
        """Return whether a claim would undo a removal by this member, without showing that its target is back."""
        return (
            self.members.was_removed_here(claim.member)
            and (
                claim.state in ("suspect", "dead")
                or (claim.state == "alive" and claim.member in self._unsure)
            )
            and self.members.is_news(claim)
        )

    def _is_lone_verdict(self, claim: Claim) -> bool:
        """Return whether only the member that declared a death has accused the victim, as far as is known here.

        It may have been cut off itself, so the victim gets the time of a suspicion to refute.
        """
        if self.members.of(claim.member)[1] in GONE:
            return False
        suspicion = self._suspicions.get(claim.member)
        if suspicion is None or suspicion.claim.incarnation != claim.incarnation:
            return True
        return suspicion.accusers == [claim.by]

    def hear_all(self, claims: Iterable[Claim], now_ns: int) -> None:
        """Merge a peer's full membership view.

        If the peer lists another member as dead that is alive or suspect in the local view, that member is only
        suspected: the peer may merely have been partitioned from it.
        """
        self.hear(
            [
                replace(claim, state="suspect")
                if claim.state == "dead" and self.members.may_reach(claim.member, ("alive", "suspect"))
                else claim
                for claim in claims
            ],
            now_ns,
        )

    def accuse(self, member: str, now_ns: int) -> None:
        """Suspect a member that did not answer."""
        known = self.members.claim(member)
        if known.state in ("alive", "suspect"):
            self.hear([replace(known, state="suspect", by=self.members.me)], now_ns)

    def expire(self, now_ns: int) -> None:
        """Declare suspects dead that have not refuted the suspicion in time."""
        while self._due and self._due[0][0] <= now_ns:
            suspicion = self._suspicions.get(heappop(self._due)[1])
            if suspicion is None:
                continue
            if suspicion.due_ns(self.members.size, self._config) <= now_ns:
                self._believe(replace(suspicion.claim, state="dead", by=self.members.me), now_ns)
            else:
                self._watch(suspicion, now_ns)
        if self._due:
            self._out.wake(SUSPICION, self._due[0][0] - now_ns)

    def reap(self, now_ns: int) -> None:
        """Mark members as "left" once they have been dead for ``reap_after_s``."""
        for member, since_ns in list(self._dead.items()):
            if now_ns - since_ns >= self._config.reap_after_s * 1000 * MS:
                self._believe(replace(self.members.claim(member), state="left", by=self.members.me), now_ns)

    def _believe(self, claim: Claim, now_ns: int) -> None:
        returns = self.members.of(claim.member)[1] == "left"
        moved = bool(claim.tags) and self._address(claim) != self._address(self.members.claim(claim.member))
        self.members.believe(self._remembered(claim))
        self.note_address(claim)
        self._out.trace("member", trace_data(claim))
        self.news.put(claim.member, claim)
        if returns or moved or claim.state == "left":
            self._out.persist((self._recorded(claim),))
        self._dead.pop(claim.member, None)
        self._unsure.discard(claim.member)
        if claim.state == "dead":
            self._dead[claim.member] = now_ns
        if claim.state == "suspect":
            suspicion = self._suspicions[claim.member] = Suspicion(claim, now_ns, [claim.by])
            self._watch(suspicion, now_ns)
            is_fixed = self._config.lifeguard and not accusers_wanted(self.members.size, self._config)
            if is_fixed and claim.by != self.members.me and claim.member in self.members.near:
                self.to_ask.append(claim.member)
        elif self._suspicions.pop(claim.member, None) is not None and not self._suspicions:
            self._due.clear()
            self._out.cancel(SUSPICION)

    def _confirm(self, claim: Claim, now_ns: int) -> None:
        """Count one more member that suspects ``claim.member``, shorten the timeout, and gossip ``claim``."""
        suspicion = self._suspicions.get(claim.member)
        wanted = accusers_wanted(self.members.size, self._config)
        if (
            suspicion is not None
            and claim.incarnation == suspicion.claim.incarnation
            and claim.by not in suspicion.accusers
            and len(suspicion.accusers) <= wanted
        ):
            suspicion.accusers.append(claim.by)
            self.news.put((claim.member, claim.by), claim)
            self._watch(suspicion, now_ns)

    def _watch(self, suspicion: Suspicion, now_ns: int) -> None:
        """Schedule a suspicion's timeout, rearming the timer if this deadline is the earliest."""
        due = (suspicion.due_ns(self.members.size, self._config), suspicion.claim.member)
        heappush(self._due, due)
        if self._due[0] is due:
            self._out.wake(SUSPICION, due[0] - now_ns)

    # --- forgetting the nodes that have left --------------------------------------------------------------

    def forget_departed(self, time_ms: int, *, may_date: bool) -> bool:
        """Date new departures, and forget those that have expired. Return whether any has.

        ``time_ms`` is the cluster's time, or 0 if this member does not know it. ``may_date``: whether it is reliable
        enough for a date.
        """
        if time_ms <= UNDATED:
            return False
        self._horizon_ms = time_ms - self._config.forget_after_s * 1000
        for claim in self.members.departures() if may_date else ():
            if claim.left_ms == UNDATED or (not claim.left_ms and claim.by == claim.member):
                self._date(claim.member, time_ms)
        expired = [claim.member for claim in self.members.departures() if self._has_expired(claim)]
        for member in expired:
            self.members.forget(member)
            self._out.trace("member_expired", {"member": member})
        if expired:
            self._drop_strangers()
        return bool(expired)

    def _has_expired(self, claim: Claim) -> bool:
        return UNDATED < claim.left_ms <= self._horizon_ms

    def _may_have_forgotten(self, member: str) -> bool:
        """Return whether a node is unknown, or may have joined again after it was forgotten.

        Its incarnations then start anew. If it is in fact gone, the departure counts once it is suspected.
        """
        is_alive = self.members.of(member)[1] == "alive"
        return self.members.is_stranger(member) or (is_alive and not self.members.is_configured(member))

    def _has_later_date(self, claim: Claim) -> bool:
        """Return whether a claim postpones a known departure. The latest date wins, so that all members agree."""
        known = self.members.claim(claim.member)
        is_same = (claim.incarnation, claim.state) == (known.incarnation, known.state)
        return is_same and claim.left_ms > known.left_ms and self.members.is_listed(claim.member)

    def _date(self, member: str, left_ms: int) -> None:
        claim = replace(self.members.claim(member), left_ms=left_ms)
        self.members.believe(claim)
        self.news.put(member, claim)
        self._out.persist((claim,))

    def _drop_strangers(self) -> None:
        """Drop what is left of forgotten nodes. An accusation that was never sent would bring one back."""
        is_stranger = self.members.is_stranger
        self.news.drop_if(lambda claim: is_stranger(claim.member))
        self.addresses = {name: address for name, address in self.addresses.items() if not is_stranger(name)}
        self._unsure = {name for name in self._unsure if not is_stranger(name)}

    # --- claims about this member -------------------------------------------------------------------------

    def _hear_of_itself(self, claim: Claim) -> None:
        if self.left:
            if claim.state != "left" and claim.incarnation > self.incarnation:  # from before a restart
                self.incarnation = claim.incarnation
                self.announce("left")
            return
        if claim.incarnation < self.incarnation:
            if claim.state != "alive":  # the accuser has not heard the refutation yet: send it again
                self.news.put(self.members.me, self.members.claim(self.members.me))
            return
        # Other tags under the same incarnation are from before a restart. memberlist refutes them too.
        if claim.state != "alive" or claim.incarnation > self.incarnation or claim.tags != self._tags():
            self.adjust_health(claim.state in ("suspect", "dead"))
            self.renew(claim.incarnation)
        if claim.state in GONE:
            self._given_up()

    def renew(self, incarnation: int) -> None:
        """Announce this member as alive, with a number that overrides all claims up to ``incarnation``."""
        self.incarnation = self._refuting(incarnation)
        self.announce("alive")

    def announce(self, state: State) -> None:
        """Gossip this member's own state."""
        me = self.members.me
        claim = Claim(me, state, self.incarnation, me, self._tags())
        self.members.believe(claim)
        self._out.trace("member", trace_data(claim))
        self.news.put(me, claim)

    def _tags(self) -> tuple[tuple[str, str], ...]:
        return tuple(sorted(self.tags.items()))
