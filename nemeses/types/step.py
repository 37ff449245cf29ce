"""Faults at single steps: one message, one file operation or one sync.

Such a fault is a *trap*, which is armed on its target nodes from ``start_ms`` to ``stop_ms``. The variants in this
file are for the simulator, and those in nemeses/crash_points.py for real programs.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from itertools import zip_longest
from typing import Any, Protocol

import msgspec

from nemeses import crash, crash_points
from nemeses.draws import Draws, weighted
from nemeses.family import (
    REACHABLE,
    STABILITY,
    TIMELY_MESSAGES,
    Effect,
    Family,
    Parameter,
    Shape,
    Words,
    linger,
)
from nemeses.fault import Fault
from nemeses.phrases import Phrase, mapping
from nemeses.port import ProcessPort
from nemeses.steps import Step
from nemeses.targets import resolve
from splitbrain_io.english import listing, were

MS = 1_000_000
ANY, REPLY = "any", "reply"
"""values of the parameter ``message`` besides the protocol's own types: any message; a reply to a client"""
DROP, DELAY, DUPLICATE, ISOLATE, PAUSE = "drop", "delay", "duplicate", "isolate", "pause"
CRASH_ON_SEND, CRASH_ON_WRITE, STALL, SHUTDOWN = "crash-on-send", "crash-on-write", "stall", "shutdown"
UNSYNCED = "unsynced"
SNAPSHOT, RECOVERY = "snapshot", "recovery"
KILL, POWER_LOSS = "kill", "power-loss"
MS_MAX = 86_400_000
STRIKES_TOLD = 8


class Trap(msgspec.Struct, frozen=True):
    """An armed fault: its shape and parameters, the nodes that it watches, and when it ends."""

    shape: str
    nodes: tuple[str, ...]
    parameters: dict[str, Any]
    until_ns: int


class Strike(msgspec.Struct, omit_defaults=True):
    """A step at which a trap struck. ``step`` describes it, such as ``append to n1``."""

    time_ns: int
    node: str
    step: str
    successor: str = ""
    """for a leadership transfer that was acknowledged, the node that the reply named"""
    message: str = ""
    """the type of the message at which it struck, if any"""
    nth: int = 0
    """how many such messages the node had sent unhindered in this millisecond of the schedule, plus one"""


class StepPort(ProcessPort, Protocol):
    """Sees every step of simulated nodes."""

    def arm(self, trap: Trap) -> int:
        """Arm a trap, and return a handle for ``disarm``."""
        ...

    def disarm(self, handle: int) -> list[Strike]:
        """Remove a trap, restart a node that it crashed, and return where it struck."""
        ...

    def in_rounds(self, fault: Fault) -> AbstractContextManager[list[Step]]:
        """Run the nodes by the fault's steps, or by random ones. The context's value lists those that were taken."""
        ...


@asynccontextmanager
async def trapped(fault: Fault, port: StepPort, stream: Draws) -> AsyncIterator[Effect]:
    """Keep the trap that ``fault`` describes armed, and record where it struck."""
    # "all" includes the spares, which may join while the trap is armed.
    nodes = port.nodes if fault.target == "all" else (await resolve(fault.target, port, stream)).nodes
    since = port.now()
    lasts_ms = fault.trigger.hold_ms if fault.trigger else fault.stop_ms - fault.start_ms
    effect = Effect(list(nodes), {"shape": fault.shape, **fault.parameters})
    handle = port.arm(Trap(fault.shape, nodes, fault.parameters, since + lasts_ms * MS))
    try:
        yield effect
        await linger(fault, port, since)
    finally:
        strikes = port.disarm(handle)
    effect.evidence = {"strikes": msgspec.to_builtins(strikes), "bit": bool(strikes)}
    if not strikes:
        effect.evidence["idle"] = "the step that would trigger the fault never occurred"


_SHUT_DOWN = crash.crashing(lambda port, node: port.stop(node))


def applied(fault: Fault, port: StepPort, stream: Draws) -> AbstractAsyncContextManager[Effect]:
    if crash_points.is_at_points(fault):
        raise ValueError(f"step:{fault.shape} can be injected only by a run")
    return (_SHUT_DOWN if fault.shape == SHUTDOWN else trapped)(fault, port, stream)


def observed(evidence: dict[str, Any]) -> str:
    """Describe for the report where a trap struck."""
    if holds := mapping(evidence.get("holds")):
        return "threads held: " + ", ".join(f"{count} on {node}" for node, count in holds.items())
    strikes = [mapping(strike) for strike in evidence.get("strikes") or ()]
    told = [f"{s.get('node')} at {s.get('time_ns', 0) / 1e9:.3f} s: {s.get('step')}" for s in strikes]
    if len(told) > STRIKES_TOLD:
        told[STRIKES_TOLD - 1 :] = [f"and {len(told) - STRIKES_TOLD + 1} more"]
    return "; ".join(told) or crash.observed(evidence)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    if any(shape.name == detail.get("shape") for shape in crash_points.SHAPES):
        return crash_points.phrase(targets, detail)
    who = targets[0] if len(targets) == 1 else "a node"
    kind = detail.get("message", ANY)
    repeats = detail.get("times", 1) != 1
    who = "nodes" if repeats and who in ("a node", "all nodes") else who
    message = f"{'some' if repeats else 'one'} {'' if kind == ANY else f'{kind} '}message{'s' * repeats}"
    was = "were" if repeats else "was"
    to = f" to {detail['to']}" if "to" in detail else ""  # known once the fault has fired
    crashed = "lost power" if detail.get("how") == POWER_LOSS else "crashed"
    during = {SNAPSHOT: "while writing a snapshot", RECOVERY: "during recovery"}.get(
        str(detail.get("during"))
    )
    return {
        DROP: Phrase(f"{message} from {who}{to}", was, "dropped"),
        DELAY: Phrase(f"{message} from {who}{to}", was, "delayed"),
        DUPLICATE: Phrase(f"{message} from {who}{to}", was, "duplicated"),
        CRASH_ON_SEND: Phrase(who, "", f"{crashed} right after sending {message}{to}"),
        CRASH_ON_WRITE: Phrase(who, "", f"{crashed} {during or 'during a write'}"),
        ISOLATE: Phrase(who, were([who] * (1 + (who == "nodes"))), f"cut off while sending {message}{to}"),
        PAUSE: Phrase(who, "", f"paused right after sending {message}{to}"),
        STALL: Phrase(f"one sync on {who}", "", "stalled"),
    }.get(str(detail.get("shape")), Phrase(listing(targets) or "a node", were(targets), "shut down"))


def one_by_one(fault: Fault, start_ns: int, strikes: list[dict[str, Any]]) -> list[Fault]:
    """Return a fault for each strike of a repeating trap that was armed at ``start_ns``; else just ``fault``.

    Together they repeat what it did, except that a node is released up to a millisecond later.
    """
    if (
        fault.family != FAMILY.name
        or fault.parameters.get("times", 1) == 1
        or "message" not in fault.parameters
    ):
        return [fault]
    singles = []
    for strike, following in zip_longest(strikes, strikes[1:]):
        given = {name: value for name, value in fault.parameters.items() if name not in ("times", "when")}
        given |= {"message": strike["message"], "nth": strike["nth"]}
        if following is not None and "down_ms" in given:
            given["down_ms"] = min(int(given["down_ms"]), -((strike["time_ns"] - following["time_ns"]) // MS))
        start_ms = min(fault.start_ms + (strike["time_ns"] - start_ns) // MS, fault.stop_ms - 1)
        singles.append(
            msgspec.structs.replace(fault, start_ms=start_ms, target=(strike["node"],), parameters=given)
        )
    return singles


def _ms(stream: Draws) -> int:
    return 1 << stream.below(11)


_MESSAGE = Parameter(
    "message", 0, 0, lambda _: ANY, names=True, doc="a message tag, `any`, or `reply` for client responses"
)
_NTH = Parameter(
    "nth", 1, 1_000_000, lambda s: 1 + s.below(1 << s.below(4)), doc="which matching step, counted from 1"
)
_TIMES = Parameter(
    "times",
    1,
    1_000,
    lambda _: 1,
    doc="how often it fires, at every `nth` step (default: once)",
    optional=True,
)
_WHEN = Parameter(
    "when",
    0,
    0,
    lambda _: ANY,
    (ANY, UNSYNCED),
    doc="`unsynced` counts only messages that leave while a write is not on disk (default: `any`)",
    optional=True,
)
_DELAY = Parameter("delay_ms", 0, MS_MAX, _ms, doc="how long the message or sync is delayed")
_DOWN = Parameter("down_ms", 0, MS_MAX, _ms, doc="how long the node stays down, cut off or paused")
_HOW = Parameter(
    "how",
    0,
    0,
    lambda s: s.choice((KILL, POWER_LOSS, POWER_LOSS)),
    (KILL, POWER_LOSS),
    doc="how the node crashes",
)
_DURING = Parameter(
    "during",
    0,
    0,
    lambda s: weighted(s, ((ANY, 2), (SNAPSHOT, 4), (RECOVERY, 1))),
    (ANY, SNAPSHOT, RECOVERY),
    doc="which file operations count",
)
_NTH_WRITE = Parameter("nth", 1, 1_000_000, lambda s: 1 + s.below(4 << s.below(4)), doc=_NTH.doc)
_WHO = (("all", 3), ("one", 1))

FAMILY = Family(
    "step",
    "a fault affects a single message, write, sync or other step of a node",
    (
        Shape(DROP, "one message is lost", 3, _WHO, (_MESSAGE, _NTH, _TIMES), nodes_min=2),
        Shape(
            DELAY,
            "one message is overtaken by later messages",
            3,
            _WHO,
            (_MESSAGE, _NTH, _DELAY, _TIMES),
            nodes_min=2,
        ),
        Shape(
            DUPLICATE,
            "one message arrives again later",
            3,
            _WHO,
            (_MESSAGE, _NTH, _DELAY, _TIMES),
            nodes_min=2,
        ),
        Shape(
            CRASH_ON_SEND,
            "a node crashes right after sending a message",
            3,
            _WHO,
            (_MESSAGE, _NTH, _HOW, _DOWN, _TIMES, _WHEN),
        ),
        Shape(
            CRASH_ON_WRITE,
            "a node crashes just before one file operation",
            3,
            _WHO,
            (_DURING, _NTH_WRITE, _HOW, _DOWN, _TIMES),
        ),
        Shape(
            ISOLATE,
            "a node is cut off just as it sends a message, which is lost",
            3,
            _WHO,
            (_MESSAGE, _NTH, _DOWN, _TIMES),
            nodes_min=2,
            by_name=True,
        ),
        Shape(
            PAUSE,
            "a node pauses right after sending a message",
            2,
            _WHO,
            (_MESSAGE, _NTH, _DOWN, _TIMES),
            by_name=True,
        ),
        Shape(STALL, "one sync stalls for a long time", 2, _WHO, (_NTH, _DELAY, _TIMES)),
        Shape(
            SHUTDOWN, "a node shuts down gracefully, as it would on SIGTERM", 1, (("leader", 3), ("one", 1))
        ),
        *crash_points.SHAPES,
    ),
    applied,
    takes=(STABILITY, TIMELY_MESSAGES),
    needs=REACHABLE,
    uses=(StepPort,),
    is_timed=False,
    words=Words(_phrase, observed, rank=65),
    evidence="the node reached the step",
    details="The fault fires when a target takes its `nth` matching step between `start_ms` and "
    "`stop_ms`. By `stop_ms`, whatever it holds back is released, and a node that it crashed is restarted. "
    "With `times`, it fires again. It holds one node at a time: while a node is down, paused or cut off, it counts "
    "steps only once a write has been acknowledged, and its next strike releases that node. "
    "`crash-at`, `hold-at` and the sweeps act on the [crash points](hunting.md#crash-points) of real programs. "
    "`crash-at` restarts its node after `down_ms`, "
    "even past `stop_ms`.",
)
