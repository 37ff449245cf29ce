"""One member's view of the cluster membership.

The view stores only differences from the initial member list, so thousands of simulated members can share that list.
When reports about a member conflict, the highest (incarnation, state) pair wins, regardless of arrival order. A
member declared dead can return only by raising its own incarnation number.
"""

from __future__ import annotations

from bisect import bisect
from collections import Counter
from collections.abc import Iterator, Sequence
from math import ceil

from nodes.gossip.config import GossipConfig
from nodes.gossip.messages import Claim, State, mark
from nodes.gossip.overlay import neighbours, places
from nodes.kernel import Choices

RANK: dict[State, int] = {"alive": 0, "suspect": 1, "dead": 2, "left": 3}
GONE: tuple[State, ...] = ("dead", "left")
TRIES = 8
"""how many random members are drawn for each one wanted. If too few of them fit, the whole list is searched"""


class Members:
    """The membership view of the member ``me``."""

    __slots__ = (
        "_configured",
        "_contacted",
        "_differing",
        "_expired",
        "_near",
        "_open",
        "_overlay",
        "_places",
        "_start",
        "checksum",
        "me",
        "names",
        "size",
    )

    def __init__(self, me: str, names: tuple[str, ...], config: GossipConfig) -> None:
        self.me = me
        self.names = names
        self._places = self._configured = places(names)
        self._start = places(config.members or names)
        """the members that the cluster starts with"""
        self._differing: dict[str, Claim] = {}
        self._expired: set[str] = set()
        """configured nodes whose departure has expired. Other members may have forgotten them"""
        self._contacted: dict[State, str] = {}
        """dead or left -> the last such neighbour that this member tried to reconnect to"""
        self.checksum = 0
        """checksum of the membership view; equal on members with the same view"""
        self._open = config.discover
        self._overlay = config.overlay
        self._near: tuple[str, ...] | None = None
        self.size = len(self._start)
        """how many members the cluster has: all that are not believed to have left"""

    # --- reading the membership view ----------------------------------------------------------------------

    def of(self, member: str) -> tuple[int, State]:
        """Return a member's incarnation and state."""
        claim = self._differing.get(member)
        if claim is not None:
            return claim.incarnation, claim.state
        return 0, "alive" if member in self._start else "left"

    def claim(self, member: str) -> Claim:
        """Return a member's known state and incarnation as a ``Claim`` that can be gossiped."""
        found = self._differing.get(member)
        if found is None:
            incarnation, state = self.of(member)
            found = Claim(member, state, incarnation, self.me)
        return found

    def differing(self) -> list[Claim]:
        """Return the claims about all members whose state has changed since the start."""
        return list(self._differing.values())

    def missing(self) -> list[str]:
        """Return the members that are suspect or dead."""
        return sorted(
            claim.member for claim in self._differing.values() if claim.state in ("suspect", "dead")
        )

    def everybody(self) -> Iterator[Claim]:
        return map(self.claim, self.names)

    def others(self) -> Iterator[str]:
        """Yield the other members that are alive or suspect."""
        return (name for name in self.names if name != self.me and self.of(name)[1] not in GONE)

    @property
    def alone(self) -> bool:
        """Whether all other nodes have left or have yet to join."""
        return self.size == (0 if self.has_left(self.me) else 1)

    def is_listed(self, name: str) -> bool:
        """Return whether the address book has this name."""
        return name in self._places

    def is_configured(self, name: str) -> bool:
        """Return whether the settings name a node, which therefore always stays in the view."""
        return name in self._configured or name in self._start

    def is_stranger(self, name: str) -> bool:
        """Return whether, with ``discover``, a node was never heard of or was forgotten."""
        return self._open and name not in self._places

    def departures(self) -> list[Claim]:
        """Return the claims that other nodes have left, except those that have expired."""
        return [
            claim
            for name, claim in self._differing.items()
            if claim.state == "left" and name != self.me and name not in self._expired
        ]

    def is_founder(self, name: str) -> bool:
        """Return whether the cluster started with this member."""
        return name in self._start

    def was_removed_here(self, name: str) -> bool:
        """Return whether the latest claim about a node is its removal by this member."""
        claim = self._differing.get(name)
        return claim is not None and claim.state == "left" and claim.by == self.me

    def has_left(self, name: str) -> bool:
        """Return whether a node has left, was removed, or is not known to have joined."""
        return self.of(name)[1] == "left"

    # --- updating the membership view ---------------------------------------------------------------------

    def is_news(self, claim: Claim) -> bool:
        """Return whether a claim overrides the known state of its member.

        Claims about nodes outside the address book count only with ``discover``.

        A member that restarts can reuse an incarnation with other tags. The greater tags win, so that all members
        agree, and the member itself hears of them and refutes them if they are outdated.
        """
        incarnation, state = self.of(claim.member)
        if claim.state == state == "alive" and claim.incarnation == incarnation:
            return claim.tags > self.claim(claim.member).tags
        is_later = (claim.incarnation, RANK[claim.state]) > (incarnation, RANK[state])
        return is_later and (self._open or claim.member in self._places)

    def believe(self, claim: Claim) -> None:
        if self.is_stranger(claim.member):
            self.names = tuple(sorted((*self.names, claim.member)))  # in the same order on every node
            self._places = places(self.names)
        was = self.of(claim.member)[1]
        if (was in GONE) != (claim.state in GONE):
            self._near = None
        self.checksum ^= self._mark(claim.member)
        self.size += (was == "left") - (claim.state == "left")
        self._differing[claim.member] = claim
        self._expired.discard(claim.member)
        self.checksum ^= self._mark(claim.member)

    def forget(self, name: str) -> None:
        """Drop a node that has left from the checksum and, unless the settings name it, from the view.

        Without its claim, a founder would count as alive again.
        """
        self.checksum ^= self._mark(name)
        if self.is_configured(name):
            self._expired.add(name)
        else:
            del self._differing[name]
            self.names = tuple(other for other in self.names if other != name)
            self._places = places(self.names)

    def _mark(self, name: str) -> int:
        """Return a node's share of the checksum.

        With ``discover``, members ignore the news that an unknown node is gone in incarnation 0, as when the settings
        of a new node name a forgotten one. So it has no share.
        """
        incarnation, state = self.of(name)
        if self._open and not incarnation and state in GONE:
            return 0
        is_initial = (incarnation, state) == (0, "alive" if name in self._start else "left")
        return 0 if is_initial or name in self._expired else mark(f"{name} {state} {incarnation}")

    # --- peer selection -----------------------------------------------------------------------------------

    @property
    def near(self) -> tuple[str, ...]:
        """The neighbours; in a mesh, the whole member list, including ``me``.

        The neighbours of one that is dead or has left count too. Otherwise nobody would probe a member whose
        neighbours are all gone, and removing a member could split the cluster for good.
        """
        if self._overlay == "mesh":
            return self.names
        if self._near is None:
            found, through = {self.me: None}, [self.me]
            while through:
                for name in neighbours(self._overlay, self.names, through.pop()):
                    if name not in found and self.of(name)[1] in GONE:
                        through.append(name)
                    found[name] = None
            self._near = tuple(found)[1:]
        return self._near

    def may_reach(self, member: str, states: Sequence[State]) -> bool:
        return member != self.me and self.of(member)[1] in states

    def some(self, count: int, choices: Choices, but: Sequence[str] = ()) -> list[str]:
        """Pick up to ``count`` distinct random neighbours that are alive or suspect, excluding those in ``but``."""
        near, found = self.near, []  # type: tuple[str, ...], list[str]
        for _ in range(TRIES * count):
            if len(found) == count:
                return found
            name = near[choices.below(len(near))] if near else self.me
            if name not in found and name not in but and self.may_reach(name, ("alive", "suspect")):
                found.append(name)
        rest = [
            name
            for name in near
            if name not in found and name not in but and self.may_reach(name, ("alive", "suspect"))
        ]
        while rest and len(found) < count:
            found.append(rest.pop(choices.below(len(rest))))
        return found

    def outsiders(self, count: int, choices: Choices) -> list[str]:
        """Pick up to ``count`` distinct random neighbours that are not known to have ever joined."""
        rest = self._outsiders()
        return [rest.pop(choices.below(len(rest))) for _ in range(min(count, len(rest)))]

    def _outsiders(self) -> list[str]:
        if len(self._start) == len(self.names):
            return []
        return [
            name
            for name in self.near
            if name != self.me and name not in self._start and name not in self._differing
        ]

    def next_gone(self, choices: Choices) -> list[str]:
        """Pick the neighbours to reconnect to: one that is dead, and one that has left or is not known to have
        joined.

        The latter may have replaced all initial members without this member's knowledge. Each group is gone through
        in turn from a random start, as SWIM does with probes (section 4.3), so no neighbour waits longer than a
        round. Each member has an order of its own, or all would try the same neighbour at the same time.
        """
        near = self._places if self._overlay == "mesh" else set(self.near)
        gone = [name for name, claim in self._differing.items() if claim.state in GONE]
        gone = [name for name in (*gone, *self._outsiders()) if name != self.me and name in near]
        gone.sort(key=self._turn)
        picked = []
        for state in GONE:
            if group := [name for name in gone if self.of(name)[1] == state]:
                last = self._contacted.get(state)
                if last is None:
                    place = choices.below(len(group))
                else:
                    place = bisect(group, self._turn(last), key=self._turn) % len(group)
                self._contacted[state] = group[place]
                picked.append(group[place])
        return picked

    def dead_per_survivor(self) -> int:
        """Return the number of dead neighbours for each alive or suspect one, including this member, rounded up."""
        if all(claim.state != "dead" for claim in self._differing.values()):
            return 0
        states = Counter(self.of(name)[1] for name in self.near if name != self.me)
        return ceil(states["dead"] / (1 + states["alive"] + states["suspect"]))

    def _turn(self, name: str) -> int:
        """Return a neighbour's position in this member's order of reconnecting."""
        return mark(f"{self.me} {name}")
