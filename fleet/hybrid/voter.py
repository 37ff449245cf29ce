"""The Raft part of a hybrid node. It is an idle spare until the leader adds it to the core.

The leader keeps the core at its size. Gossip only suspects; each change is an ordinary membership change, which a
quorum commits. A dead voter is removed *before* its successor is added. In the other order, three voters would need
three of four in between, and the death of the successor would stop the cluster for good.

A voter is also replaced if it lives but stores nothing, as when its disk hangs. Such a leader first hands over.
A leader that has left gossip has an outdated view of the others, so it relies on polls and heartbeats alone.
On a board with identities, only the nodes that the operator has admitted get a vote.

Each guard is a small method, so that bugs.py can weaken one at a time.
"""

from __future__ import annotations

from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from fleet.hybrid.config import HybridConfig
from fleet.hybrid.edge import Edge
from fleet.hybrid.messages import Seek, View
from fleet.identities import may_vote
from fleet.member import Member
from nodes import kernel
from nodes.gossip.members import GONE
from nodes.kernel import Send
from nodes.raft import changes
from nodes.raft.config import LONG_AGO
from nodes.raft.configurations import Change, Configuration, Configurations
from nodes.raft.core import LEADER, MS
from nodes.raft.messages import Beginning, PreVote

SNAPSHOT = "snapshot"
"""a timer that the node fires when gossip's records are due for compaction"""


def seconds(ms: int) -> str:
    return f"{ms / 1000:.{0 if ms >= 10_000 else 1}f} s"


class Stall(Struct):
    """For how long a voter that lacks entries has got no further than ``position``."""

    position: tuple[int, int]
    noted_ns: int
    responding_ns: int = 0
    """all the time in which it responded to heartbeats. A link that drops now and then must not hide a hung disk"""
    gossiping_ns: int = 0
    """the unbroken time up to now in which only gossip showed that it lives"""
    responds: bool = False
    gossips: bool = False

    def note(self, now_ns: int, *, responds: bool, gossips: bool) -> None:
        """Count the time since the last note, if the voter showed the same sign of life at both."""
        elapsed_ns = now_ns - self.noted_ns
        if responds and self.responds:
            self.responding_ns += elapsed_ns
        only_gossips = gossips and self.gossips and not (responds or self.responds)
        self.gossiping_ns = self.gossiping_ns + elapsed_ns if only_gossips else 0
        self.noted_ns, self.responds, self.gossips = now_ns, responds, gossips

    @property
    def ms(self) -> int:
        return (self.responding_ns if self.responds else self.gossiping_ns) // MS


class Voter(Member):
    first_version = 2  # no earlier release has a hybrid

    def __init__(self, node_id: str, founders: tuple[str, ...], settings: HybridConfig, edge: Edge) -> None:
        super().__init__(node_id, founders, settings.raft)
        self.settings = settings
        self.edge = edge
        self.removal = ""
        """which voter was removed last, and why"""
        self._polls: dict[str, tuple[int, int]] = {}
        """node -> when its unbroken series of healthy polls of this leader began, and when the last one came"""
        self._heard_ns: dict[str, int] = {}
        """node -> when it last polled this one as the leader, healthy or not"""
        self._tried_ns: dict[str, int] = {}
        """node -> when this one last began to add it"""
        self._probe = (0, LONG_AGO)
        """the index and time of the last no-op with which this leader tested the voters' disks"""
        self._stalls: dict[str, Stall] = {}
        self._receivers[Seek] = self._on_seek

    def forget_founders(self) -> None:
        """Rely on the log alone, after a restart. Changed settings must not change who the first voters were."""
        self.configurations = Configurations(())

    def _on_start(self, event: kernel.Start) -> None:
        super()._on_start(event)
        if self.members.voters and not event.recovered:
            self._persist((Beginning(0, 0, self.members),))

    # --- for the other parts of the node ----------------------------------------------------------------------

    def address(self, name: str) -> str:
        """Also consult gossip, which still knows a removed voter once the log has dropped its address."""
        return super().address(name) or self.edge.address(name)

    def view(self) -> View:
        voters = tuple(sorted(self.configurations.at(self.commit)[1].voters))
        return View(self.term, self.leader or "", self.committed_at(), voters, self.removal, pieces=True)

    def committed_at(self) -> int:
        """Return the index of the last committed configuration; -1 while the commit index may be outdated."""
        return self.configurations.at(self.commit)[0] if self.log.term_at(self.commit) == self.term else -1

    @property
    def is_member(self) -> bool:
        return self._may_stand()

    def refusal(self, body: dict[str, Any]) -> dict[str, Any] | None:
        """Return the error for a request that no leader would serve, else None."""
        if isinstance(body.get("type"), str) and body["type"] in changes.FIELDS:
            return kernel.error(
                kernel.NOT_SUPPORTED, f"{body['type']}: a hybrid fleet chooses its voters itself"
            )
        return self._refuse(body)

    def patience_ms(self, body: dict[str, Any]) -> int:
        """Return how long a forwarded request may stay without a response."""
        return self.config.forward_ms + self._held_ms(body)

    def is_read(self, body: dict[str, Any]) -> bool:
        return self._is_read(body)

    def _for_the_board(self, key_id: str, body: dict[str, Any]) -> dict[str, Any]:
        """Let ``enable`` admit the present machines, so that the core is at no time without its successors."""
        body = super()._for_the_board(key_id, body)
        return {**body, "machines": self._known()} if body["type"] == "enable" else body

    def _on_timer(self, name: str) -> None:
        if name != SNAPSHOT:
            super()._on_timer(name)
        elif self.snapshots.saving is not None or (self.snapshots.incoming and self.leader):
            return  # gossip asks again
        elif self.commit and not self.lacks_state:
            self._begin_saving()
        else:
            self.snapshots.incoming = None
            self._persist(self._essentials(), compacts="begins")
            self._persist((), compacts="ends")

    # --- the health of other nodes ----------------------------------------------------------------------------

    def _lead(self) -> None:
        self._polls.clear()
        self._stalls.clear()
        self._probe = (0, LONG_AGO)
        super()._lead()

    def knows(self, name: str) -> bool:
        """Return whether a node is in the core or in gossip's view."""
        return name in self.members or self.edge.members.is_listed(name)

    def drop_strangers(self) -> None:
        """Drop what is left of the nodes that gossip has forgotten."""
        for table in (self._polls, self._heard_ns, self._tried_ns, self._versions):
            for name in [name for name in table if not self.knows(name)]:
                del table[name]

    def _on_seek(self, src: str, m: Seek) -> None:
        if self.role is not LEADER:
            return
        self._heard_ns[src] = self.now_ns
        self._versions[src] = 3 if m.pieces else 2  # one release brought both
        if not m.healthy or self._versions[src] < self.version:  # an earlier release would get no vote
            self._polls.pop(src, None)
        else:
            self._polls[src] = self._polls[src][0] if self._polls_on(src) else self.now_ns, self.now_ns
        self._out.append(Send(src, replace(self.view(), time=max(1, self._cluster_ms()))))
        if m.member and (index := self._removal_of(src)):
            # The voters that it knows, which would tell it so, may all be gone.
            self._out.append(Send(src, PreVote(self.term, 0, granted=False, removed=index)))

    def _outdated(self, version: int) -> list[str]:
        """Include the live nodes without a vote: one of an earlier release would accept anybody's notes."""
        live = self._live() if version > self.first_version else []
        others = (n for n in live if n not in self.members and n != self.id)
        return super()._outdated(version) + [n for n in others if self._versions.get(n, 0) < version]

    def _serve(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        """After leaving gossip, a new leader cannot ``enable`` until every node has had time to poll it."""
        needs_polls = body["type"] == "enable" and self.edge.membership.left
        if needs_polls and self.followers.since_ns >= self._polled_since_ns():
            # An earlier leader may have accepted a copy, so the outcome is open.
            why = f"enable: {self.id} is a new leader and may not have heard from every node yet"
            self._answer(client, msg_id, kernel.error(kernel.TIMEOUT, why), origin)
        else:
            super()._serve(client, msg_id, body, origin)

    def _known(self) -> list[str]:
        """Return the nodes of the fleet, including those that joined after this one left gossip."""
        later = (*self.peers, *self._heard_ns) if self.edge.membership.left else ()
        return sorted({*self.edge.members.names, *later})

    def _live(self) -> list[str]:
        """Return the nodes that may be running. After leaving gossip, a new leader first waits for their polls."""
        known = self._known()
        if not self.edge.membership.left:
            return [n for n in known if self.edge.members.of(n)[1] not in GONE]
        oldest_ns = self._polled_since_ns()
        return [
            n for n in known if max(self._heard_ns.get(n, LONG_AGO), self.followers.since_ns) >= oldest_ns
        ]

    def _polled_since_ns(self) -> int:
        """Return the time since which every live node has sent a poll."""
        # A node that gets no responses polls once in a probe interval.
        gap_ms = self.settings.fresh_ms(len(self._known())) + self.edge.config.probe_interval_ms
        return self.now_ns - gap_ms * MS

    def _polls_on(self, name: str) -> bool:
        last_ns = self._polls.get(name, (0, LONG_AGO))[1]
        size = self.edge.members.size
        if self.edge.membership.left:  # the fleet may have grown since, and then its nodes poll less often
            size = max(size, len(self._polls) + len(self.members.voters))
        return self.now_ns - last_ns <= self.settings.fresh_ms(size) * MS

    def _healthy_ms(self, name: str) -> int:
        """Return for how long a node has been alive to gossip and in contact with this leader; -1 if it is not."""
        if not self._polls_on(name):
            return -1
        first_ns, last_ns = self._polls[name]
        polled_ms = (last_ns - first_ns) // MS
        if self.edge.membership.left:
            return polled_ms
        state, alive_ms = self.edge.lasted(name, self.now_ns)
        return min(alive_ms, polled_ms) if state == "alive" else -1

    def _is_healthy(self, name: str) -> bool:
        return self._healthy_ms(name) >= self.settings.healthy_after_ms

    def _silent_ms(self, voter: str) -> int:
        """Return for how long this leader has tried in vain to reach a voter. A new leader counts from 0.

        A learner can catch up and get its vote between two heartbeats, so its acknowledgements count too.
        """
        progress = self.followers[voter]
        reached_ns = max(progress.answered_ns, progress.acknowledged_ns, self.followers.since_ns)
        return (self.now_ns - reached_ns) // MS

    def _is_lost(self, voter: str) -> bool:
        if self._is_busy(voter):
            return False
        if self.edge.membership.left:
            return self._silent_ms(voter) >= self.settings.silent_after_ms
        state, dead_ms = self.edge.lasted(voter, self.now_ns)
        return state in GONE and min(dead_ms, self._silent_ms(voter)) >= self.settings.replace_after_ms

    def _note_stalls(self) -> None:
        """Note which voters lack entries. The time restarts if one makes progress."""
        stalls = {}
        for voter in self.members.voters:
            if voter == self.id:
                stored, received, responds, gossips = self.own.match, 0, True, False
            else:
                progress, responds = self.followers[voter], self._is_active(voter)
                stored, received = progress.match, progress.transfer.bytes if progress.transfer else 0
                is_alive = not self.edge.membership.left and self.edge.members.of(voter)[1] == "alive"
                gossips = is_alive and not self._is_busy(voter)  # a large entry explains its silence
            if stored < self.log.last_index:
                stall = self._stalls.get(voter)
                if stall is None or stall.position != (stored, received):
                    stall = Stall((stored, received), self.now_ns)
                stall.note(self.now_ns, responds=responds, gossips=gossips)
                stalls[voter] = stall
        self._stalls = stalls

    def _stalled_ms(self, voter: str) -> int:
        return self._stalls[voter].ms if voter in self._stalls else 0

    def _hangs(self, voter: str) -> bool:
        return self._stalled_ms(voter) >= self.settings.hung_after_ms

    # --- changes of the core ----------------------------------------------------------------------------------

    def _tick(self) -> None:
        super()._tick()
        if self.role is not LEADER:
            return
        self._note_stalls()
        if self._why_change_must_wait(*self.configurations.latest):
            return
        if self._hangs(self.id) and self.commit > self.own.match and self._hand_over():
            self._send_take_over()
        else:
            self._steer(self.members)

    def _steer(self, members: Configuration) -> None:
        """Begin the next change, if one is needed and safe. The core rests only at odd sizes."""
        lost = next(filter(self._is_lost, self.peers), "") or next(filter(self._hangs, self.peers), "")
        size = len(members.voters)
        if not lost and size % 2 and size >= self.settings.voters:
            return
        known = sorted(self._polls) if self.edge.membership.left else self.edge.members.names
        admitted = (name for name in known if may_vote(self.machine.identities, name))
        healthy = [name for name in admitted if name not in members and self._is_healthy(name)]
        if not healthy or not self._has_quorum_without(members, ""):
            return
        best = min(healthy, key=lambda name: self._tried_ns.get(name, LONG_AGO))
        if not size % 2:
            self._add(members, best, f"the core has an even number of voters, {size}")
        elif lost:
            if self._commits_without(members, lost):
                self._remove(members, lost, best)
        elif len(healthy) > 1 and all(map(self._is_active, self.peers)):
            self._add(members, best, f"the core has {size} of {self.settings.voters} voters")

    def _commits_without(self, members: Configuration, voter: str) -> bool:
        """Return whether a majority of the other voters has just stored a no-op, and append one if necessary.

        A removal applies before it commits (thesis 4.1), so the removed voter cannot help if it returns. In an idle
        cluster, only a write shows that a disk hangs. Slow disks get as much time for the no-op as a learner gets.
        """
        index, sent_ns = self._probe
        if not self._has_quorum_without(members, voter, index):
            return False
        idle_ns = self.now_ns - max(sent_ns, self.followers.committed_ns)
        is_recent = idle_ns <= self._timeout_ns + self.config.heartbeat_ms * MS
        if is_recent and self.now_ns - sent_ns <= changes.PATIENCE * self._timeout_ns:
            return True
        self._append_own()
        self._probe = self.log.last_index, self.now_ns
        return False

    def _remove(self, members: Configuration, voter: str, successor: str) -> None:
        dead_ms, silent_ms = self.edge.lasted(voter, self.now_ns)[1], self._silent_ms(voter)
        why = (
            f"{voter} was removed: gossip has considered it dead for {seconds(dead_ms)}, and the leader {self.id} "
            f"has not reached it for {seconds(silent_ms)}"
        )
        if self._hangs(voter):
            dead_ms, stalled = 0, seconds(self._stalled_ms(voter))
            why = f"{voter} was removed: it is alive, but has stored no entry of the leader {self.id} for {stalled}"
            self._tried_ns[voter] = self.now_ns
        elif self.edge.membership.left:
            dead_ms = 0
            why = f"{voter} was removed: the leader {self.id} has not reached it for {seconds(silent_ms)}"
        data = {"voter": voter, "by": successor, "dead_ms": dead_ms, "silent_ms": silent_ms, "why": why}
        self._trace("replacing", data)
        change = Change("", self.log.last_index + 1, changes.REMOVE, leaves=voter)
        # The reason goes into the log, so that every later leader can tell it.
        self._propose(replace(changes.remove(members, change), change=replace(change, reply={"why": why})))

    def _add(self, members: Configuration, node: str, why: str) -> None:
        self._trace("promoting", {"node": node, "healthy_ms": self._healthy_ms(node), "why": why})
        self._tried_ns[node] = self.now_ns
        change = Change("", self.log.last_index + 1, changes.ADD, joins=node)
        self._propose(changes.add_learner(members, change, self.edge.address(node)))

    def _settle_members(self, index: int, members: Configuration) -> None:
        super()._settle_members(index, members)
        if members.change is not None and members.change.reply is not None:
            self.removal = members.change.reply.get("why", self.removal)
