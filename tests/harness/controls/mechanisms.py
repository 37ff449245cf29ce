"""The fault that stands for each mechanism, and how a server shows that it felt it.

A run has one fault, so whatever a server shows belongs to that fault. No rule reads Splitbrain's record of the run.

Redis and beanstalkd have no checksums in their logs, so their damage is a zeroed sector instead of a flipped bit.
After a power loss, MongoDB only logs an unclean shutdown, as it would after a kill.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise
from typing import Any, NamedTuple

from tests.harness.controls.servers import Server

LENGTH_S = 5
SILENCE_S = 0.75 * LENGTH_S
"""A busy machine may begin a fault late."""
OFFSET_S = 300
WRITE_ERROR = r"(?i)read-only file system|error number 30\b|error 30\b"

Answer = Mapping[str, Any]
"""a line of the observer's file that has no error"""


class Observation(NamedTuple):
    answers: Sequence[Answer]
    """in the order of their times"""
    log: str
    last_silence_s: float = 0
    """how long the observer went on asking after the last answer"""
    failures: Sequence[float] = ()
    """the times of the attempts that got no answer, in order"""

    def values(self, name: str) -> list[Any]:
        return [answer[name] for answer in self.answers if name in answer]

    def longest_silence(self) -> tuple[float, float]:
        return max(pairwise(self.values("time")), key=lambda gap: gap[1] - gap[0])


class Sign(NamedTuple):
    is_shown: bool
    text: str


NOT_LOGGED = Sign(False, "its log reports nothing of the kind")


class UnobservedError(Exception):
    """The observation is too poor to say whether the server felt the fault."""


def _require_return(observation: Observation) -> None:
    """Only a server that answered until the end can show that a fault has missed it."""
    if observation.last_silence_s >= SILENCE_S:
        raise UnobservedError("the run ended before the server answered again")


def silence(_: Server, observation: Observation) -> Sign:
    """The server answered on no port and no connection for the length of the fault."""
    connections: dict[tuple[int, bool], list[float]] = {}
    for answer in observation.answers:
        connections.setdefault((answer["port"], answer["is_lasting"]), []).append(answer["time"])
    if {is_lasting for _, is_lasting in connections} != {True, False}:
        raise UnobservedError("the server did not answer on both a lasting connection and new ones")
    begin, end = observation.longest_silence()
    if end - begin < SILENCE_S:
        _require_return(observation)
        return Sign(False, f"went on answering; its longest silence was {end - begin:.1f} s")
    if any(times[0] > begin for times in connections.values()):
        raise UnobservedError("a connection got its first answer after the silence")
    return Sign(True, f"answered nothing for {end - begin:.1f} s")


def isolation(server: Server, observation: Observation) -> Sign:
    if server.nodes == 1:
        return Sign(False, "has no peers")
    views = observation.values("sees_peers")
    if True not in views:
        raise UnobservedError("the server never saw its peers")
    if (True, False) in pairwise(views):
        return Sign(True, "its status lost all peers")
    return Sign(False, "its status always had a peer")


def lost_data(observation: Observation) -> Sign:
    """The server ended with less than it once had. The clients stop before it restarts."""
    counts = observation.values("stored")
    if not any(counts):
        raise UnobservedError("the server never had data")
    has_lost = counts[-1] < max(counts)
    if not has_lost:
        _require_return(observation)
    return Sign(has_lost, f"had {max(counts)} writes, and {counts[-1]} at the end")


def restored_less(pattern: str, observation: Observation) -> Sign:
    """The restarted server found much less than it had before. A kill alone may cost it its latest writes."""
    found = re.search(pattern, observation.log)
    if found is None:
        raise UnobservedError("the server's log does not say what it restored")
    # The restart may be too quick to cause the longest silence, but it breaks the observer's connections.
    with_data = [answer for answer in observation.answers if answer.get("stored")]
    breaks = [time for time in observation.failures if with_data and time > with_data[0]["time"]]
    if not breaks:
        raise UnobservedError("the server was not seen to stop after it had data")
    had = max(answer["stored"] for answer in with_data if answer["time"] < breaks[0])
    return Sign(int(found[1]) < 0.75 * had, f"had {had} writes, and logged: {found[0]}")


def logged(pattern: str, observation: Observation) -> Sign:
    found = re.search(pattern, observation.log)
    if found is None:
        return NOT_LOGGED
    before = observation.log[: found.start()].rpartition("\n")[2]
    after = observation.log[found.start() :].partition("\n")[0]
    return Sign(True, f"logged: {before[-50:]}{after[:90]}")


def power_loss(server: Server, observation: Observation) -> Sign:
    """Lost data is the better sign, because a mere kill also causes a crash recovery."""
    if server.recovery:
        return logged(server.recovery, observation)
    sign = lost_data(observation)
    begin, end = observation.longest_silence()
    if not sign.is_shown and end - begin >= SILENCE_S:
        raise UnobservedError(
            "the server restarted with all its data, which a power loss may spare by chance"
        )
    return sign


def write_error(_: Server, observation: Observation) -> Sign:
    return logged(WRITE_ERROR, observation)


def damage(server: Server, observation: Observation) -> Sign:
    """A server may take a damaged record for the end of its log. If it has no replicas, that data stays lost."""
    if server.restored:
        return restored_less(server.restored, observation)
    if server.damage and (sign := logged(server.damage, observation)).is_shown:
        return sign
    return lost_data(observation) if server.nodes == 1 else NOT_LOGGED


def _is_offset(seconds: float) -> bool:
    return abs(seconds - OFFSET_S) < OFFSET_S / 10


def logged_leap(pattern: str, observation: Observation) -> float:
    """Return the longest step forward between two timestamps of the log, in seconds."""
    times = [datetime.fromisoformat(text.replace("/", "-")) for text in re.findall(pattern, observation.log)]
    if len(times) < 2:
        raise UnobservedError("the server's log has no timestamps")
    return max(later - earlier for earlier, later in pairwise(times)).total_seconds()


def shifted_clock(server: Server, observation: Observation) -> Sign:
    """Every port that tells the time was ahead by the fault's offset, and so was the log if it is examined."""
    errors: dict[int, list[float]] = {}
    for answer in observation.answers:
        if "clock" in answer:
            errors.setdefault(answer["port"], []).append(answer["clock"] - answer["time"])
    if not errors:
        raise UnobservedError("the server never told its time")
    ahead = min(max(of_port) - of_port[0] for of_port in errors.values())
    text = f"its clock was ahead by {ahead:.0f} s"
    if not server.log_time:
        return Sign(_is_offset(ahead), text)
    leap = logged_leap(server.log_time, observation)
    return Sign(_is_offset(ahead) and _is_offset(leap), f"{text}, and its log leapt by {leap:.0f} s")


@dataclass(frozen=True, eq=False)
class Mechanism:
    name: str
    title: str
    variant: str
    sign: Callable[[Server, Observation], Sign]
    parameters: Mapping[str, int] = field(default_factory=dict)


KILL = Mechanism("kill", "Kill", "kill:explicit", silence)
PAUSE = Mechanism("pause", "Pause", "pause:explicit", silence)
PARTITION = Mechanism("partition", "Partition", "partition:explicit", isolation)
POWER_LOSS = Mechanism("power-loss", "Power loss", "power-loss:explicit", power_loss)
DISK_ERROR = Mechanism("disk-error", "Disk error", "disk:read-only", write_error)
DAMAGE = Mechanism("damage", "Damage", "disk:bit-flip", damage, {"position_ppm": 500_000})
CLOCK = Mechanism("clock", "Clock", "clock:jump", shifted_clock, {"offset_ms": OFFSET_S * 1000})
MECHANISMS = (KILL, PAUSE, PARTITION, POWER_LOSS, DISK_ERROR, DAMAGE, CLOCK)
