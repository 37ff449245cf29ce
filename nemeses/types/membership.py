"""Membership faults: nodes are added to and removed from the running cluster through the system's admin API."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

from msgspec.structs import replace

from nemeses.draws import Draws
from nemeses.family import EXECUTION, LIFE, MESSAGES, Effect, Family, Shape, Shrinking, Words, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, mapping
from nemeses.port import MembershipPort
from nemeses.targets import resolve
from splitbrain_io.english import listing, were

PATIENCE_NS = 10_000_000_000
"""A membership change that fails is tried again for the planned length of the fault, but at least for this long"""
RETURN = 6
"""Restoring the cluster's size may take this many times as long as changing it: other faults may have to end."""
GIVEN_UP = "given up"
UNFINISHED = frozenset({"not done in time", GIVEN_UP})
"""the last lines of a log of ``regroup`` after which the members are not known for sure"""
NOT_REMOVABLE = "{} cannot be removed now"
"""the last line of a log of ``regroup`` if the cluster has said so"""


class Regrouping(NamedTuple):
    """The ``members`` that were asked for in the end, which include the ``kept`` ones that could not be removed."""

    members: list[str]
    kept: list[str]
    log: list[str]


async def _regroup(
    port: MembershipPort, wanted: list[str], substitutes: list[str], deadline_ns: int
) -> Regrouping:
    """Change the members. For each that cannot be removed now, remove the next of the ``substitutes``."""
    kept: list[str] = []
    log: list[str] = []
    while True:
        lines = await port.regroup(wanted, deadline_ns)
        log += lines
        stays = next((node for node in port.nodes if NOT_REMOVABLE.format(node) in lines), None)
        if stays is None:
            return Regrouping(wanted, kept, log)
        if len(kept) == len(substitutes):
            return Regrouping(wanted, kept, [*log, GIVEN_UP])
        wanted = [stays if node == substitutes[len(kept)] else node for node in wanted]
        kept.append(stays)


async def _wanted(fault: Fault, port: MembershipPort, stream: Draws) -> tuple[list[str], dict[str, Any]]:
    """Return the desired membership during the fault, and details of how the nodes to remove were selected."""
    members = list(port.members)
    spares = stream.shuffle([n for n in port.nodes if n not in members])
    if fault.shape == "explicit":
        return [n for n in port.nodes if n in fault.target], {}
    if fault.shape == "add":
        return [*members, *spares[:1]], {}
    if fault.shape == "grow":
        return [*members, *spares], {}
    if fault.shape == "shrink":
        return stream.shuffle(members)[:1], {}
    if fault.shape == "turnover":
        gone = stream.shuffle(members)[: len(spares)]
        return [n for n in members if n not in gone] + spares[: len(gone)], {}
    chosen = await resolve(fault.target, port, stream)
    gone = [n for n in chosen.nodes if n in members] or stream.shuffle(members)[
        :1
    ]  # fall back to a random member if the targets have already left
    left = [n for n in members if n not in gone]
    come = spares[: len(members) - len(left)] if fault.shape == "replace" else []
    return left + come or members, chosen.detail  # the last member stays


async def _changed(port: MembershipPort, come: list[str], go: list[str]) -> dict[str, list[str]]:
    """Return each member's membership view, if it shows that a node in ``come`` joined or one in ``go`` left."""
    return {
        node: list(names)
        for node, names in (await port.roster()).items()
        if node in names and (not set(come).isdisjoint(names) or not set(go).issubset(names))
    }


@asynccontextmanager
async def applied(fault: Fault, port: MembershipPort, stream: Draws) -> AsyncIterator[Effect]:
    before = port.members
    wanted, detail = await _wanted(fault, port, stream)
    substitutes = [] if fault.shape == "explicit" else [n for n in wanted if n in before]
    since = port.now()
    patience = max(PATIENCE_NS, (fault.stop_ms - fault.start_ms) * 1_000_000)
    try:
        wanted, kept, changes = await _regroup(port, wanted, substitutes, since + patience)
        come, go = [n for n in wanted if n not in before], [n for n in before if n not in wanted]
        choice = {"kept": kept} if kept else detail  # a substitute was not chosen for its role
        record = {"shape": fault.shape, **choice, "members": list(before), "come": come, "go": go}
        effect = Effect([*go, *come] or list(before), record)
        seen = await _changed(port, come, go)
        yield effect
        await linger(fault, port, since)
        # Check again: a change whose reply was lost may have taken effect by now.
        seen = seen or await _changed(port, come, go)
        effect.evidence = {"changes": changes, "members": seen, "bit": bool(seen)}
    except Exception:
        await _restore_size(port, stream, patience)
        raise
    undone = effect.evidence["undone"] = await _restore_size(port, stream, patience)
    if not UNFINISHED.isdisjoint(undone):
        effect.evidence["unrestored"] = True
    elif not fault.permanent:
        effect.evidence["after"] = list(port.members)


async def _restore_size(port: MembershipPort, stream: Draws, patience_ns: int) -> list[str]:
    """Restore the cluster's size: remove random members, or add random spares."""
    members = stream.shuffle(port.members)
    spares = stream.shuffle([n for n in port.nodes if n not in members])
    wanted = (members + spares)[: port.size]
    return (await _regroup(port, wanted, members[: port.size], port.now() + RETURN * patience_ns)).log


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    come, go = ([str(n) for n in detail.get(way) or ()] for way in ("come", "go"))
    if come and go:
        return Phrase(listing(go), were(go), f"asked to leave the cluster, and {listing(come)} to join it")
    if come:
        return Phrase(listing(come), were(come), "asked to join the cluster")
    return Phrase(listing(go or targets), were(go or targets), "asked to leave the cluster")


def _observed(evidence: dict[str, Any]) -> str:
    """Describe for the report the requested membership changes, their outcomes, and each member's resulting view."""
    views: dict[tuple[str, ...], list[str]] = {}
    for node, names in mapping(evidence.get("members")).items():
        views.setdefault(tuple(names), []).append(node)
    reports = [f"{listing(nodes)} reported the members as {listing(names)}" for names, nodes in views.items()]
    return "; ".join([*map(str, evidence.get("changes") or ()), *reports])


def _pinned(fault: Fault, detail: dict[str, Any]) -> list[Fault]:
    """Return a deterministic version of ``fault`` that explicitly lists the membership recorded in ``detail``."""
    members = [n for n in detail.get("members") or () if n not in detail.get("go", ())]
    wanted = tuple(sorted([*members, *(detail.get("come") or ())]))
    return [replace(fault, shape="explicit", target=wanted)] if wanted else [fault]


_WHO = (("one", 1), ("leader", 2), ("follower", 1))

FAMILY = Family(
    "membership",
    "the cluster's membership changes during the run",
    (
        Shape("add", "a spare joins", 1),
        Shape("remove", "a member is removed", 2, _WHO, nodes_min=2, fewest=lambda n: n - 1),
        Shape("replace", "a spare node replaces a member", 4, _WHO),
        Shape("grow", "all spares join", 1, (("all", 1),)),
        Shape(
            "shrink",
            "members are removed one at a time until only one remains",
            2,
            (("all", 1),),
            nodes_min=2,
            fewest=lambda _: 1,
        ),
        Shape("turnover", "spare nodes replace members one at a time", 1, (("all", 1),)),
        Shape("explicit", "the named nodes become the new membership", 0),
    ),
    applied,
    in_turn=True,
    needs=(LIFE, EXECUTION, MESSAGES),
    uses=(MembershipPort,),
    words=Words(_phrase, _observed, rank=60),
    shrinking=Shrinking(pinned=_pinned),
    evidence="a node saw the membership change",
    details="Nodes are added and removed one at a time, and every attempt is recorded. If a node cannot be "
    "removed now, another one is, except with `explicit`. Healing restores the "
    "cluster's size, but not necessarily its original members. A valid run warns if that failed after its last "
    "change. A fault starts only after the previous one has "
    "healed, and is skipped if its time has passed by then. The system must define membership requests.",
)
