"""Sets of directed links, stored as node groups for linear size. Only those of small clusters can be iterated."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from nemeses.fault import Fault
from nemeses.phrases import mapping
from nemeses.port import ANY, EACH_MAX, Link, LinkCount, NetworkPort
from splitbrain_io.english import count, listing

NONE = LinkCount()


class Links(ABC):
    """A set of links. ``groups``: pairs (senders, receivers) that cover all links of the set."""

    groups: tuple[tuple[Sequence[str], Sequence[str]], ...]

    @abstractmethod
    def has(self, src: str, dst: str) -> bool: ...

    def __contains__(self, link: object) -> bool:
        return isinstance(link, tuple) and self.has(*link)

    @abstractmethod
    def __iter__(self) -> Iterator[Link]: ...


class Between(Links):
    """The links between disjoint node groups. ``out`` includes those from ``a`` to ``b``, ``into`` the reverse."""

    def __init__(self, a: Iterable[str], b: Iterable[str], *, into: bool = True, out: bool = True) -> None:
        self._a, self._b = dict.fromkeys(a), dict.fromkeys(b)
        self._into, self._out = into, out
        a, b = tuple(self._a), tuple(self._b)
        self.groups = (*(((a, b),) if out else ()), *(((b, a),) if into else ()))

    def has(self, src: str, dst: str) -> bool:
        return (self._out and src in self._a and dst in self._b) or (
            self._into and src in self._b and dst in self._a
        )

    def __iter__(self) -> Iterator[Link]:
        for x in self._a:
            for y in self._b:
                if self._out:
                    yield x, y
                if self._into:
                    yield y, x


OTHERS = "others"
"""name of a fault's parameter that lists nodes: the fault acts only on links between its target and these nodes"""


def named(side: Iterable[str], parameters: Mapping[str, int | str]) -> Between:
    """Return the links between the nodes in ``side`` and the nodes in ``parameters["others"]``.

    ``parameters["direction"]`` is ``in`` (towards ``side``), ``out`` (away from it) or ``both``.
    """
    others, direction = str(parameters[OTHERS]).split(), parameters["direction"]
    return Between(side, others, into=direction != "out", out=direction != "in")


class Touching(Links):
    """All links in the cluster ``nodes`` whose source or destination is in ``side``."""

    def __init__(self, nodes: Sequence[str], side: Iterable[str]) -> None:
        self._nodes, self._side = nodes, frozenset(side)
        self.groups = ((nodes, nodes),)

    def has(self, src: str, dst: str) -> bool:
        return src in self._side or dst in self._side

    def __iter__(self) -> Iterator[Link]:
        return ((a, b) for a in self._nodes for b in self._nodes if a != b and self.has(a, b))


class Distant(Links):
    """The links between nodes that are more than ``reach`` steps apart on a ring."""

    def __init__(self, ring: Sequence[str], reach: int) -> None:
        self._place = {node: i for i, node in enumerate(ring)}
        self._reach = reach
        self.groups = ((ring, ring),)

    def has(self, src: str, dst: str) -> bool:
        steps = abs(self._place[src] - self._place[dst])
        return min(steps, len(self._place) - steps) > self._reach

    def __iter__(self) -> Iterator[Link]:
        return ((a, b) for a in self._place for b in self._place if self.has(a, b))


def frames(port: NetworkPort, links: Links, what: str) -> dict[str, int]:
    """Return a field of ``LinkCount`` per link (``n0>n1``); in large clusters, per pair of groups."""
    counts = port.links()
    if len(port.nodes) <= EACH_MAX:
        return {f"{src}>{dst}": getattr(counts.get((src, dst), NONE), what) for src, dst in links}
    found = {}
    for senders, receivers in links.groups:
        from_, to = frozenset(senders), frozenset((*receivers, ANY))
        found[f"{_group(senders)}>{_group(receivers)}"] = sum(
            getattr(count, what) for (src, dst), count in counts.items() if src in from_ and dst in to
        )
    return found


def _group(nodes: Sequence[str]) -> str:
    return nodes[0] if len(nodes) == 1 else f"{nodes[0]} and {len(nodes) - 1} more"


# --- describing and minimizing link faults ----------------------------------------------------------------


def messages(side: Sequence[str], others: Sequence[str], direction: object) -> str:
    """Describe the traffic between two node groups for a report, such as ``messages from n0 to n1``."""
    if direction == "both":
        return f"messages between {', '.join(side)} and {', '.join(others)}"
    sender, receiver = (others, side) if direction == "in" else (side, others)
    return f"messages from {listing(sender)} to {listing(receiver)}"


def idle(port: NetworkPort, reason: str) -> dict[str, Any]:
    """Return the evidence of a fault that affected no message: ``reason``, unless no link has carried any yet."""
    # Elsewhere only the affected messages may be counted, as by a packet filter.
    if getattr(port, "counts_all_messages", False) and all(count == NONE for count in port.links().values()):
        return {"idle": "the nodes had not sent each other any message", "silent": True}
    return {"idle": reason}


def counted(field: str, verb: str) -> Callable[[dict[str, Any]], str]:
    """Return a formatter for the per-link counts in ``evidence[field]``: ``12 messages blocked (n0 → n1: 12)``."""

    def say(evidence: dict[str, Any]) -> str:
        counts = mapping(evidence.get(field))
        total = sum(n for n in counts.values() if isinstance(n, int))
        links = [f"{link.replace('>', ' → ')}: {counts[link]}" for link in sorted(counts) if counts[link]]
        what = count(total, str(evidence.get("unit", "message")))
        return f"{what} {verb}" + (f" ({listing(links, 5)})" if links else "")

    return say


def only_between(
    fault: Fault, side: Iterable[str], others: Iterable[str], direction: str = "both", **parameters: int
) -> Fault:
    """Limit a partition or a link fault to the messages between two groups."""
    named = {"others": " ".join(others), "direction": direction, **parameters}
    return msgspec.structs.replace(fault, shape="between", target=tuple(side), parameters=named)


def on_one_link(fault: Fault, nodes: Sequence[str], **parameters: int) -> Iterator[Fault]:
    """Yield ``fault`` on fewer links, for shrinking: as a partition, or a link fault with ``parameters``."""
    others = str(fault.parameters.get(OTHERS, "")).split() or [n for n in nodes if n not in fault.target]
    direction = str(fault.parameters.get("direction", "both"))
    if len(fault.target) == len(others) == 1 and direction != "both":
        return
    lost = msgspec.structs.replace(fault, family="partition")
    for one in fault.target:
        for other in others:
            for way in ("out", "in") if direction == "both" else (direction,):
                yield only_between(lost, [one], [other], way)
                if parameters:
                    yield only_between(fault, [one], [other], way, **parameters)
    if len(others) > 1 and fault.shape == "between":
        for other in others:
            rest = [n for n in others if n != other]
            yield only_between(fault, fault.target, rest, direction, **parameters)
