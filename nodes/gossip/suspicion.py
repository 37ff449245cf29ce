"""The suspicion timeout: how long a suspected member has to prove that it is alive.

In SWIM it is a multiple of the probe interval, logarithmic in the cluster size (section 4.2). Lifeguard starts with a
longer timeout and shortens it with each independent confirmation, since a lone accuser may itself be the slow node
(arXiv 1707.00788, section 3.2).

After several crashes, detecting one can take two slowed probe rounds and two suspicion timeouts.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any

import msgspec

from nodes.gossip.config import GossipConfig
from nodes.gossip.messages import Claim
from nodes.gossip.outbox import MS


@lru_cache(maxsize=64)
def log10_hundredths(n: int) -> int:
    """Return floor(100 * log10(n)), using integer arithmetic so that all machines agree."""
    return len(str(n**100)) - 1


class Suspicion(msgspec.Struct):
    """A pending suspicion that a member has failed. Each additional member in ``accusers`` shortens its timeout."""

    claim: Claim
    since_ns: int
    accusers: list[str]

    def due_ns(self, size: int, config: GossipConfig) -> int:
        """Return when the suspect counts as dead, in a cluster of ``size``."""
        scale = max(100, log10_hundredths(size))
        shortest = config.suspicion_mult * scale * config.probe_interval_ms * MS // 100
        wanted = accusers_wanted(size, config)
        if not wanted:
            return self.since_ns + shortest
        longest = config.suspicion_max_timeout_mult * shortest
        heard = min(len(self.accusers) - 1, wanted)
        shared = log10_hundredths(heard + 1) * (longest - shortest) // log10_hundredths(wanted + 1)
        return self.since_ns + longest - shared


def accusers_wanted(size: int, config: GossipConfig) -> int:
    """Return how many confirmations minimize the suspicion timeout; 0 without Lifeguard or in a small cluster."""
    wanted = config.suspicion_mult - 2
    return wanted if config.lifeguard and 0 < wanted <= size - 2 else 0


def trace_data(claim: Claim) -> dict[str, Any]:
    """Return the data of a claim's trace event (nodes/README.md)."""
    return {
        "member": claim.member,
        "state": claim.state,
        "incarnation": claim.incarnation,
        "from": claim.by,
    }
