"""The record of a run that the rules share. It comes from the nodes' events and effects."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.core import Gossip
from nodes.gossip.invariants.specification import GONE, Logged, Made
from nodes.gossip.messages import (
    Ack,
    Claim,
    Dot,
    Have,
    News,
    Ping,
    PushPull,
    text,
)
from nodes.gossip.outbox import MS
from nodes.kernel import (
    Now,
    Send,
)

WITH_CLAIMS = (Ping, Ack, News, PushPull)
SLACK = 2
"""a timer may differ from its setting by this factor, which leaves room for jitter"""
SKIPS_MAX = 2
"""how often in a row a node may skip work that a later message makes up for"""
REMEMBERED_MAX = 256
COMPARED_MAX = 64
"""the most updates that a periodic check goes through"""
NODES_MAX = 32
"""the largest cluster in which the whole view is gone through"""


def require(holds: object, why: str, *dots: Dot) -> None:
    """Check a requirement of the protocol."""
    if not holds:
        __tracebackhide__ = True
        raise AssertionError(why.format(*map(text, dots)))


def by_design(holds: object, why: str, *dots: Dot) -> None:
    """Check a choice of this design."""
    if not holds:
        __tracebackhide__ = True
        departs(why.format(*map(text, dots)))


class Checksums:
    """Checks that recent checksums are equal exactly if their subjects are, however they are computed."""

    def __init__(self, subject: str) -> None:
        self._subject = subject
        self._sums: dict[Hashable, Hashable] = {}
        self._values: dict[Hashable, Hashable] = {}

    def check(self, value: Hashable, checksum: Hashable) -> None:
        if len(self._sums) > REMEMBERED_MAX:
            self._sums, self._values = {}, {}
        if self._sums.setdefault(value, checksum) != checksum:
            raise AssertionError(f"equal {self._subject} had different checksums")
        if self._values.setdefault(checksum, value) != value:
            raise AssertionError(f"different {self._subject} had the same checksum")


class Cluster:
    """What is known of the whole run."""

    def __init__(self, *, is_embedded: bool) -> None:
        self.is_embedded = is_embedded
        self.made = Made()
        self.stored: dict[str, Have] = {}
        """node -> all that any of its disks has stored"""
        self.logs: dict[str, Logged] = {}
        """node -> what it has logged in its latest life"""
        self.incarnations: dict[str, int] = {}
        """node -> the highest incarnation that it has announced"""
        self.has_losses = False
        """whether a disk was lost or a node removed, so that updates can have vanished"""
        self.intact = True
        """whether no node has given up a successor after such a loss"""
        self.views = Checksums("membership views")
        self.vectors = Checksums("version vectors")
        self.values = Checksums("sets of live updates")

    def copy(self) -> Cluster:
        """Return a record in which the run can go on differently."""
        other = Cluster(is_embedded=self.is_embedded)
        other.made = self.made.copy()
        other.stored = {node: dict(have) for node, have in self.stored.items()}
        other.logs, other.incarnations = dict(self.logs), dict(self.incarnations)
        other.has_losses, other.intact = self.has_losses, self.intact
        return other


class Observed:
    """What is known of one node since its start, and of its present step."""

    def __init__(self, core: Gossip, cluster: Cluster) -> None:
        self.core, self.cluster = core, cluster
        self.logged = cluster.logs[core.id] = Logged(core.id)
        self.now = Now(0, 0)
        self.sends: list[Send] = []
        self.timers: dict[str, int] = {}
        """running timer -> the latest time at which it is due"""
        self.written = self.stored = 0
        """the tokens of the last write, and of the last one that the node knows to be durable"""
        self.has_joined = False
        """whether a peer has returned its view since the node started, or learned that it was given up"""
        self.was_away = False
        """whether the node has restarted or was given up"""
        self._skips: dict[tuple[str, str], tuple[int, int]] = {}
        """(work, peer) -> how often in a row the node has skipped it, and since when"""

    def sent(self, kind: type, to: str) -> list[Any]:
        """Return the messages of a type that this step sends to a peer."""
        return [send.message for send in self.sends if type(send.message) is kind and send.to == to]

    def told(self, peer: str) -> dict[str, Claim]:
        """Return the claims that this step sends to a peer, by member."""
        return {
            claim.member: claim
            for send in self.sends
            if send.to == peer and type(send.message) in WITH_CLAIMS
            for claim in send.message.claims
        }

    def living(self, names: Iterable[str]) -> list[str]:
        """Return the other nodes among ``names`` that the node holds alive or suspect."""
        me, of = self.core.id, self.core.members.of
        return [name for name in names if name != me and of(name)[1] not in GONE]

    def wakes(self, timer: str, by_ns: float) -> bool:
        """Return whether a timer is due by then, or at once if that time has passed."""
        due_ns = self.timers.get(timer)
        return due_ns is not None and due_ns <= max(by_ns, self.now.monotonic_ns) + SLACK * MS

    def expect(self, is_done: object, work: str, peer: str = "") -> None:
        """Note a chance to do ``work``. The node may skip a few, and any number within a probe interval."""
        if is_done:
            if self._skips:
                self._skips.pop((work, peer), None)
            return
        now_ns = self.now.monotonic_ns
        skips, since_ns = self._skips.get((work, peer), (0, now_ns))
        self._skips[work, peer] = skips + 1, since_ns
        if skips >= SKIPS_MAX and now_ns - since_ns > self.core.config.probe_interval_ms * MS:
            __tracebackhide__ = True
            departs(f"the node repeatedly failed to {work.format(peer)}")
