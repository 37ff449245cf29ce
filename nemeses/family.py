"""The types that define a fault family (such as partitions) and its variants, called shapes (such as one-way).

A fault is a context manager. Entering it chooses the targets and injects the fault. Exiting it collects evidence of
the effect from the affected nodes, and always heals the fault, even after an exception.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, TypeAlias

import msgspec
from msgspec.structs import replace

from nemeses.draws import Draws, weighted
from nemeses.fault import Fault, Target, Trigger
from nemeses.phrases import Phrase
from nemeses.port import BasePort, Interface

LENGTH_MS_MIN = 200
"""the minimum duration of a planned fault, except within a rapid series such as a crash loop"""
PAIR = 2
"""the size of a two-node cluster"""
BRIEF = (20, 45)
"""range of the lengths of faults that disable most of the cluster, in percent of the interval between faults"""
NEW_LEADER = {"role": "leader"}
"""fields of the trace event ``role`` that a node writes when it becomes leader"""

# Node abilities, used to detect when one fault masks another. A fault removes some abilities (``Family.takes``) and
# needs others to have a visible effect (``Family.needs``). A kill removes LIFE, a pause removes EXECUTION, and a
# partition removes MESSAGES. A fault that may crash the node, such as a full disk, removes STABILITY. Plugins may
# define more. Histories store the values (docs/formats.md).
LIFE, STABILITY, EXECUTION = "life", "perhaps life", "motion"
MESSAGES, TIMELY_MESSAGES = "messages", "timely messages"
CLOCK = "the clock"
HONESTY = "honesty"
REACHABLE = (LIFE, EXECUTION, MESSAGES)
"""``Family.needs`` of a fault whose effect shows in how a node handles messages"""


class Effect(msgspec.Struct):
    """The record of an active fault. When the fault ends, ``evidence`` receives what was observed on its targets.

    ``evidence["bit"]`` is true if the fault had an observable effect (docs/formats.md).
    """

    targets: list[str]
    detail: dict[str, Any]
    evidence: dict[str, Any] = {}
    chosen: dict[str, int | str] = {}
    """parameters that the fault chose by looking at the nodes. The stored schedule gains them, for replays"""


def not_felt(evidence: dict[str, Any], why: str) -> dict[str, Any]:
    """Return the evidence of a fault that does not count, although it may have acted on its targets.

    For example, a power loss still kills a node that has no files. ``why`` includes the likely remedy.
    """
    return {**evidence, "bit": False, "idle": why, **({"acted": True} if evidence.get("bit") else {})}


class Parameter(msgspec.Struct, frozen=True):
    """A parameter of a fault variant, such as a delay or a loss rate.

    Its value is an integer from ``low`` to ``high``, one of ``choices``, a path if ``is_path`` is set or, if
    ``names`` is, a space-separated list of nodes. ``draw`` generates a random value. ``doc`` is its meaning, for the
    reference. A schedule may omit an ``optional`` parameter, and ``Shape.draw`` leaves it out.
    """

    name: str
    low: int
    high: int
    draw: Callable[[Draws], int | str]
    choices: tuple[str, ...] = ()
    names: bool = False
    doc: str = ""
    optional: bool = False
    is_path: bool = False

    def wrong(self, value: object) -> str:
        """Return a one-line error message if ``value`` is invalid for this parameter, else ""."""
        if self.names:
            return "" if isinstance(value, str) and value.split() else f"{value!r}, expected node names"
        if self.is_path:
            is_relative = isinstance(value, str) and not {"", ".", ".."}.intersection(value.split("/"))
            return (
                ""
                if is_relative
                else f"{value!r}, expected a relative path without . or .., such as wal/0.log"
            )
        if self.choices:
            return "" if value in self.choices else f"{value!r}, expected one of {', '.join(self.choices)}"
        if type(value) is int and self.low <= value <= self.high:
            return ""
        return f"{value!r}, expected an integer from {self.low} to {self.high}"


DIRECTION = "`in` affects messages to the targets, and `out` affects messages from them"
BETWEEN = (
    Parameter("others", 0, 0, lambda _: "n0", names=True, doc="the nodes at the other end of the links"),
    Parameter(
        "direction", 0, 0, lambda s: s.choice(("both", "in", "out")), ("both", "in", "out"), doc=DIRECTION
    ),
)
"""parameters of a fault that acts only between its target and some other nodes (nemeses/links.py)"""


class Slot(msgspec.Struct, frozen=True):
    """The time window and the nodes for which one fault, or one series of related faults, is planned.

    ``stream`` supplies random numbers. ``recovery_ms`` is the system's recovery time, an upper bound on election
    time.
    """

    start_ms: int
    length_ms: int
    nodes: tuple[str, ...]
    stream: Draws
    recovery_ms: int = 600

    def fault(self, family: str, shape: Shape, target: Target) -> Fault:
        """Plan a fault on ``target`` that lasts for the whole window, with random parameters."""
        return Fault(
            start_ms=self.start_ms,
            stop_ms=self.start_ms + self.length_ms,
            family=family,
            shape=shape.name,
            target=target,
            parameters=shape.draw(self.stream),
        )


Series: TypeAlias = Callable[[str, "Shape", Slot], list[Fault]]
"""(family, shape, slot) -> the faults planned together for one slot, in order, without overlap"""
Applied: TypeAlias = Callable[[Fault, Any, Draws], AbstractAsyncContextManager[Effect]]
"""(fault, port, stream) -> a context manager that injects the fault and heals it on exit. The port has the
interfaces in ``uses``"""


def single(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan one fault that lasts for the whole time window ``slot``."""
    return [slot.fault(family, shape, weighted(slot.stream, shape.targets))]


class Shape(msgspec.Struct, frozen=True):
    """A variant of a fault family, such as ``one-way`` for partitions.

    - ``weight``: its relative frequency within the family; 0 restricts it to handwritten schedules.
    - ``weight_of_two``: overrides ``weight`` in two-node clusters.
    - ``targets``: (target, weight) pairs to choose from.
    - ``percent``: its (min, max) duration, as a percentage of the interval between faults.
    - ``by_name``: if true, it is scheduled only when the user requests it by name.
    - ``if_tolerated``: if true, it is scheduled only when requested by name or when the system claims to tolerate it.
    - ``succession``: if true, it is triggered by an election, so the system must have a leader.
    - ``fewest``: maps the cluster's size to its minimum size during the fault, for faults that remove members.
    - ``series``: plans its faults for one time window; by default, one fault that lasts for the whole window.
    - ``third_party``: if true, lists of supported faults name it separately, as ``family:variant``.
    - ``takes``, ``uses``: if given, they replace ``Family.takes`` and ``Family.uses``.
    """

    name: str
    doc: str
    weight: int
    targets: tuple[tuple[str, int], ...] = (("one", 1),)
    parameters: tuple[Parameter, ...] = ()
    nodes_min: int = 1
    percent: tuple[int, int] = (30, 120)
    by_name: bool = False
    succession: bool = False
    fewest: Callable[[int], int] = lambda n: n
    weight_of_two: int = 0
    if_tolerated: bool = False
    series: Series = single
    third_party: bool = False
    takes: tuple[str, ...] = ()
    uses: tuple[Interface, ...] = ()

    def likelihood(self, nodes: int) -> int:
        """Return this variant's weight for random selection in a cluster of ``nodes`` nodes."""
        return max(1, self.weight_of_two if nodes == PAIR and self.weight_of_two else self.weight)

    def draw(self, stream: Draws) -> dict[str, int | str]:
        return {p.name: p.draw(stream) for p in self.parameters if not p.optional}


class Words(msgspec.Struct, frozen=True):
    """The hooks that describe a family's faults in reports. Reports use generic text for any that is omitted."""

    phrase: Callable[[list[str], dict[str, Any]], Phrase] | None = None
    """(targets, detail) -> what happened"""
    observed: Callable[[dict[str, Any]], str] | None = None
    """evidence -> what was observed on the affected nodes"""
    links: str = ""
    """what the family does to links. A report adds the environment's means if it is known: ``cuts by proxies``"""
    rank: int = 100
    """sort order in reports: the most disruptive faults (10) come before those that only slow a cluster down (90)"""


class Shrinking(msgspec.Struct, frozen=True):
    """Family-specific hooks for simplifying a fault while a failing run is being minimized."""

    pinned: Callable[[Fault, dict[str, Any]], list[Fault]] = lambda fault, _: [fault]
    """(fault, its detail in a run's record) -> faults that repeat what it did in that run, without random choices"""
    parts: Callable[[Fault, Sequence[str]], Iterable[Fault]] = lambda *_: ()
    """(fault, nodes) -> smaller faults, each of which does a part of what this one does"""
    works: Callable[[Mapping[str, int | str]], bool] = lambda _: False
    """(parameters) -> whether a fault with these reduced parameters still has an effect"""


class Family(msgspec.Struct, frozen=True):
    """A kind of fault, such as ``partition``. An environment supports it if it has the interfaces in ``uses``.

    ``applied(fault, port, stream)`` is a context manager that injects the fault and heals it on exit. ``takes`` and
    ``needs`` are used to detect when one fault masks another, as a crash masks a pause of the same node.
    """

    name: str
    doc: str
    shapes: tuple[Shape, ...]
    applied: Applied
    liars: bool = False
    """whether its faults always hit the same few members of a run: those that may lie"""
    takes: tuple[str, ...] = ()
    """abilities that its targets lack while such a fault is in force: ``LIFE``, ``MESSAGES``..."""
    needs: tuple[str, ...] = ()
    """abilities that its targets must have, so that the effect of such a fault can be observed"""
    in_turn: bool = False
    """whether each of its faults waits until the previous one is healed, however long that takes"""
    visits: bool = False
    """whether its faults call nodes as clients do (``ClientPort.visit``); only third-party systems support that"""
    words: Words = Words()
    shrinking: Shrinking = Shrinking()
    details: str = ""
    """for the reference: how its faults work"""
    uses: tuple[Interface, ...] = ()
    """the interfaces (nemeses/port.py) through which its faults act. If it names none, no environment rejects it"""
    is_timed: bool = True
    """whether its faults last for a time that a name can state, as in ``kill:30s``"""
    evidence: str = ""
    """what must be observed at a node for one of its faults to take effect, as in "a message was dropped". Without
    this, its faults count as they claim, and are labelled as not observable"""

    def interfaces(self, shape: Shape | None) -> tuple[Interface, ...]:
        """Return the interfaces that one of its variants uses."""
        return self.uses if shape is None or not shape.uses else shape.uses

    def shape(self, name: str) -> Shape | None:
        return next((s for s in self.shapes if s.name == name), None)


class Variant(msgspec.Struct, frozen=True):
    """A variant with its own file in nemeses/variants/. ``applied`` and ``phrase`` can replace the family's."""

    shape: Shape
    applied: Applied | None = None
    phrase: Callable[[list[str], dict[str, Any]], Phrase] | None = None

    def added_to(self, family: Family) -> Family:
        """Return ``family`` with this variant after its other variants."""
        name, general = self.shape.name, family.words.phrase
        assert general is not None
        inject, describe = self.applied or family.applied, self.phrase or general

        def applied(fault: Fault, port: BasePort, stream: Draws) -> AbstractAsyncContextManager[Effect]:
            return (inject if fault.shape == name else family.applied)(fault, port, stream)

        def phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
            return (describe if detail.get("shape") == name else general)(targets, detail)

        words = replace(family.words, phrase=phrase)
        return replace(family, shapes=(*family.shapes, self.shape), applied=applied, words=words)


def on_new_leader(prelude: Callable[[Slot], Fault]) -> Series:
    """Return a function that plans two faults: ``prelude`` deposes the leader, then a second fault hits the new
    leader.

    The second fault lasts long enough for the old leader to return and for another election to finish.
    """

    def series(family: str, shape: Shape, slot: Slot) -> list[Fault]:
        first = prelude(slot)
        trigger = Trigger(
            kind="role",
            where=dict(NEW_LEADER),
            delay_ms=slot.stream.between(0, max(1, slot.recovery_ms // 10)),
            hold_ms=max(LENGTH_MS_MIN, slot.length_ms, 2 * slot.recovery_ms),
        )
        return [
            first,
            on_trigger(family, shape, slot, trigger, slot.start_ms, slot.start_ms + 2 * slot.recovery_ms),
        ]

    return series


def on_trigger(family: str, shape: Shape, slot: Slot, trigger: Trigger, start_ms: int, stop_ms: int) -> Fault:
    """Plan a fault that fires if the trace event ``trigger`` occurs between ``start_ms`` and ``stop_ms``."""
    [fault] = single(family, shape, slot)
    return replace(fault, start_ms=start_ms, stop_ms=stop_ms, trigger=trigger)


async def linger(fault: Fault, port: BasePort, since_ns: int) -> None:
    """Sleep until a triggered fault that began at ``since_ns`` has lasted its minimum duration, ``hold_ms``."""
    if fault.trigger is not None:
        await port.sleep_until(since_ns + fault.trigger.hold_ms * 1_000_000)


async def each(port: BasePort, nodes: Iterable[str], act: Callable[[str], Awaitable[None]]) -> None:
    """Apply an action to every node, even if some fail; then raise the first error."""
    await port.at_once([partial(act, node) for node in nodes])


async def one_by_one(acts: Sequence[Callable[[], Awaitable[None]]]) -> None:
    """Run the actions in turn: the simulator's ``BasePort.at_once``, as its actions take no virtual time."""
    first: Exception | None = None
    for act in acts:
        try:
            await act()
        except Exception as e:  # noqa: BLE001  a node that cannot be healed must not keep others from healing
            first = first or e
    if first is not None:
        raise first
