"""What a hybrid node reports about the cluster, from its own knowledge alone."""

from __future__ import annotations

from typing import Any

from fleet.hybrid.edge import AGENT
from fleet.hybrid.relay import Relay
from fleet.identities import may_vote
from nodes.gossip.config import ADDRESS
from nodes.gossip.members import GONE
from nodes.gossip.messages import Claim
from nodes.kernel import Series

SETTINGS = ("voters", "replace_after_ms", "healthy_after_ms")


def _agents(claim: Claim) -> dict[str, str]:
    tags = () if claim.state in GONE else claim.tags
    return {tag.removeprefix(AGENT): info for tag, info in tags if tag.startswith(AGENT)}


def status(relay: Relay) -> dict[str, Any]:
    """Return the response to the request ``status``."""
    edge, view, keys = relay.edge, relay.view, relay.edge.keys
    machines = {
        claim.member: {
            "state": claim.state,
            "for_ms": edge.lasted(claim.member, relay.now_ns)[1],
            "voter": claim.member in view.voters,
            "address": edge.address(claim.member),
            "tags": {tag: text for tag, text in claim.tags if not tag.startswith(ADDRESS)},
            "agents": _agents(claim),
        }
        for claim in edge.members.everybody()
    }
    return {
        "type": "status_ok",
        "strategy": "hybrid",
        "node": relay.id,
        "cut_off": relay.cut_off,
        "cut_off_ms": relay.cut_off_ms,
        "why": relay.why() if relay.cut_off else "",
        "leader": None if relay.cut_off else view.leader or None,
        "term": view.term,
        "voters": list(view.voters),
        "last_replacement": view.removal,
        "settings": {name: getattr(relay.voter.settings, name) for name in SETTINGS},
        "machines": machines,
        "identities": bool(keys),
        "not_admitted": [name for name in machines if name not in view.voters and not may_vote(keys, name)],
    }


def counts(relay: Relay) -> dict[str, int]:
    """Return the node's metrics. Only a voter has those of the board: a former voter's board is outdated."""
    claims, is_voter = list(relay.edge.members.everybody()), relay.id in relay.view.voters
    return {
        **(relay.voter.counts if is_voter else {}),
        **relay.edge.counts,
        "machines_alive": sum(claim.state not in GONE for claim in claims),
        "machines_dead": sum(claim.state == "dead" for claim in claims),
        "agents": sum(len(_agents(claim)) for claim in claims),
        "voters": len(relay.view.voters),
        "is_voter": int(is_voter),
        "cut_off": int(relay.cut_off),
    }


def series(relay: Relay) -> Series:
    """Return a sample for each machine, which is 1 on this side of a partition, and its number of agents."""
    claims = list(relay.edge.members.everybody())
    return {
        **(relay.voter.series() if relay.id in relay.view.voters else {}),
        "machine_up": [({"machine": claim.member}, int(claim.state not in GONE)) for claim in claims],
        "machine_voter": [
            ({"machine": claim.member}, int(claim.member in relay.view.voters)) for claim in claims
        ],
        "agent_up": [({"machine": claim.member}, len(_agents(claim))) for claim in claims],
    }
