"""Collects the data for ``splitbrain fleet status``: tasks, locks, rejected results and the health of members."""

from __future__ import annotations

import http.client
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import msgspec
from msgspec.structs import replace

from fleet import evidence
from fleet.client import LIVE, Fleet
from fleet.errors import UNREACHABLE, Refused, Unknown
from fleet.local import members
from fleet.ports import Addresses
from fleet.session_rules import EVIDENCE
from fleet.stuck import blockers
from nodes.tcp.settings import address

HEALTH_TIMEOUT_S = 1.0
REFRESH_S = 1.0
LISTED_MAX = 1000
"""Maximum number of tasks that are fetched per state."""
RECENT_CHANGES = 1000
"""Number of recent changes that are searched for results rejected as late."""


class Work(msgspec.Struct, frozen=True):
    """A task in progress, which ``holder`` claimed ``seconds`` ago."""

    name: str
    holder: str
    seconds: float
    tries: int
    what: str


class Lock(msgspec.Struct, frozen=True):
    """A lock that ``holder`` acquired ``seconds`` ago."""

    name: str
    holder: str
    token: int
    seconds: float


class Late(msgspec.Struct, frozen=True):
    """A task result that was rejected because the worker (``holder``) had already lost its lease."""

    name: str
    holder: str | None
    revision: int


class Stuck(msgspec.Struct, frozen=True):
    """A failed or cancelled task, and how many of the first ``LISTED_MAX`` waiting tasks it ``blocks``."""

    name: str
    state: str
    reason: str
    blocks: int


class MemberStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """A cluster member's status. ``lag`` is the number of unapplied changes, or None if that is unknown."""

    name: str
    client: str
    role: str
    lag: int | None
    height: int | None = None
    """under ``bft``: the height that the validator reports. ``lag`` then counts blocks"""


class Machine(msgspec.Struct, frozen=True):
    """A machine of a hybrid fleet, which has been in its gossip ``state`` for ``for_ms``."""

    state: str
    for_ms: int
    voter: bool
    address: str
    agents: dict[str, str]
    """the names of its agents, idle ones included, each with the text that it announced"""

    @property
    def live(self) -> bool:
        return self.state in LIVE

    @property
    def client(self) -> str:
        return Addresses.of(self.address).client if self.address else ""


class Topology(msgspec.Struct, frozen=True):
    """A hybrid fleet as ``node`` sees it. While that is ``cut_off``, ``voters`` are the last that it knew."""

    node: str
    cut_off: bool
    why: str
    leader: str | None
    voters: list[str]
    last_replacement: str
    settings: dict[str, int]
    machines: dict[str, Machine]
    identities: bool = False
    not_admitted: list[str] = []
    """the machines that cannot become voters until the operator admits them"""

    def role(self, name: str) -> str:
        if name in self.not_admitted:
            return "not admitted"
        return "leader" if name == self.leader else "voter" if self.machines[name].voter else "non-voter"


class Overview(msgspec.Struct, frozen=True):
    revision: int
    tasks: dict[str, int]
    """state -> number of tasks"""
    work: list[Work]
    ready: list[str]
    failed: list[str]
    late: list[Late]
    """Results that were recently rejected because their lease had expired, oldest first."""
    members: list[MemberStatus]
    trouble: str = ""
    """The error message if the fleet is unavailable, in which case only ``members`` is filled in."""
    locks: list[Lock] = []
    stuck: list[Stuck] = []
    hybrid: Topology | None = None
    rejected: dict[str, int] = {}
    """with identities: how many requests of each agent were denied"""
    chain: str = ""
    """under ``bft``: the name that all signatures cover"""
    byzantine: list[str] = []
    """the validators that are proved to have signed conflicting votes"""
    evidence: list[dict[str, Any]] = []
    """the verified proofs, as in ``evidence.json``"""


def fetch_topology(fleet: Fleet) -> Topology | None:
    return msgspec.convert(fleet.topology(), Topology | None)


def fetch_overview(fleet: Fleet, known: Mapping[str, str]) -> Overview:
    """Query the fleet for its tasks and locks, and each member for its health.

    ``known`` maps the names of members to their peer addresses. If the fleet is unavailable, only the health of these
    members is reported; if ``known`` is empty too, Refused or Unknown is raised.
    """
    if fleet.cluster.validators:
        return _query_bft(fleet)
    return _query(fleet, known)


def _query(fleet: Fleet, known: Mapping[str, str]) -> Overview:
    try:
        if topology := fetch_topology(fleet):
            return _query_hybrid(fleet, topology)
        if present := members(fleet):
            return _query_board(
                fleet, _member_statuses({n: known.get(n, peer) for n, peer in present.items()})
            )
        return Overview(0, {}, [], [], [], [], _member_statuses(known))  # gossip has no tasks or locks
    except (Refused, Unknown) as e:
        if not known or (isinstance(e, Refused) and e.code != UNREACHABLE):
            raise
        return Overview(0, {}, [], [], [], [], _member_statuses(known), str(e))


def poll_overviews(fleet: Fleet, known: Mapping[str, str], for_s: float) -> Iterator[Overview]:
    """Yield a new overview every REFRESH_S seconds, for ``for_s`` seconds."""
    end = time.monotonic() + for_s
    while True:
        yield fetch_overview(fleet, known)
        if time.monotonic() + REFRESH_S > end:
            return
        time.sleep(REFRESH_S)


def follow(fleet: Fleet, revision: int, for_s: float) -> Iterator[dict[str, Any]]:
    """Yield each change of the board after ``revision``, for ``for_s`` seconds."""
    end = time.monotonic() + for_s
    while time.monotonic() < end:
        revision, changes = fleet.since(revision, wait_s=min(REFRESH_S, for_s))
        yield from changes


def _query_bft(fleet: Fleet) -> Overview:
    """Ask each validator for its height and evidence. The board itself needs an identity."""
    cluster, size = fleet.cluster, len(fleet.cluster.validators)
    heights, proofs = {}, []
    for name, reply in fleet.request(EVIDENCE)["validators"].items():
        if type(reply.get("height")) is int and type(reply.get(EVIDENCE)) is list:
            heights[name] = reply["height"]
            proofs += reply[EVIDENCE][:size]
    guilty = evidence.verified(cluster.chain, {n: v["key"] for n, v in cluster.validators.items()}, proofs)
    byzantine, nodes = [each["member"] for each in guilty], []
    reached = min(sorted(heights.values())[-1 - (size - 1) // 3 :], default=0)  # by an honest validator
    for name, validator in cluster.validators.items():
        role = "byzantine" if name in byzantine else "validator" if name in heights else "away"
        lag = max(0, reached - heights[name]) if name in heights else None
        nodes.append(MemberStatus(name, validator["client"], role, lag, heights.get(name)))
    overview = Overview(0, {}, [], [], [], [], nodes)
    trouble = f"only {len(heights)} of {size} validators respond" if 3 * len(heights) <= 2 * size else ""
    try:
        if not cluster.is_observer:
            overview, trouble = _query_board(fleet, nodes), ""
    except Refused as e:
        if e.code != UNREACHABLE:
            raise
        trouble = trouble or str(e)
    overview = replace(overview, trouble=trouble, chain=cluster.chain)
    return replace(overview, byzantine=byzantine, evidence=guilty)


def _query_hybrid(fleet: Fleet, topology: Topology) -> Overview:
    nodes = [
        MemberStatus(name, machine.client, topology.role(name) if machine.live else "away", None)
        for name, machine in topology.machines.items()
    ]
    trouble = topology.why
    if not topology.cut_off:
        try:
            return replace(_query_board(fleet, nodes), hybrid=topology)
        except (Refused, Unknown) as e:
            trouble = str(e)
    return Overview(0, {}, [], [], [], [], nodes, trouble, hybrid=topology)


def _query_board(fleet: Fleet, nodes: list[MemberStatus]) -> Overview:
    claimed = fleet.brief_tasks("claimed", limit=LISTED_MAX)
    revision = claimed["revision"]
    changes = fleet.since(max(0, revision - RECENT_CHANGES), limit=RECENT_CHANGES).changes
    counts, failed = claimed["counts"], _tasks(fleet, "failed")
    stopped = failed + (_tasks(fleet, "cancelled") if counts["waiting"] and counts.get("cancelled") else [])
    stuck = blockers(stopped + _tasks(fleet, "waiting")) if stopped else []
    return Overview(
        revision=revision,
        tasks=counts,
        work=[
            Work(
                task["name"],
                task["holder"],
                (claimed["now"] - task["since"]) / 1000,
                task["tries"],
                task["what"],
            )
            for task in claimed["tasks"]
        ],
        ready=[task["name"] for task in _tasks(fleet, "ready")],
        failed=[task["name"] for task in failed],
        late=[Late(c["name"], c["holder"], c["revision"]) for c in changes if c["kind"] == "late"],
        members=nodes,
        locks=msgspec.convert(fleet.locks(), list[Lock]),
        stuck=[Stuck(each.name, each.state, each.reason, len(each.blocks)) for each in stuck],
        rejected={name: count for name, count in claimed.get("rejected", {}).items() if count},
    )


def _tasks(fleet: Fleet, state: str) -> list[dict[str, Any]]:
    return list(fleet.brief_tasks(state, limit=LISTED_MAX)["tasks"])


def fetch_health(peers: Mapping[str, str]) -> dict[str, dict[str, Any] | None]:
    """Fetch the health page of each node, given its peer address; None for a node that does not respond."""
    known = {name: where for name, where in peers.items() if where}
    with ThreadPoolExecutor(len(known) or 1) as pool:
        return dict(zip(known, pool.map(_health, known.values()), strict=True))


def _member_statuses(known: Mapping[str, str]) -> list[MemberStatus]:
    pages = fetch_health(known)
    last = max((page.get("commit_index", 0) for page in pages.values() if page), default=0)
    return [
        MemberStatus(
            name,
            Addresses.of(known[name]).client,
            page["role"] if page else "away",
            page.get("behind", max(0, last - page.get("apply_index", 0))) if page else None,
        )
        for name, page in pages.items()
    ]


def _health(peer: str) -> dict[str, Any] | None:
    """Fetch the health page of the member at ``peer``; None if the member does not answer."""
    host, port = address(Addresses.of(peer).metrics)
    page = http.client.HTTPConnection(host, port, timeout=HEALTH_TIMEOUT_S)
    try:
        page.request("GET", "/healthz")
        return msgspec.json.decode(page.getresponse().read(), type=dict[str, Any])
    except (OSError, http.client.HTTPException, msgspec.MsgspecError):
        return None
    finally:
        page.close()
