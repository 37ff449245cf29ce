"""Clients that send requests to a made-up service, and the history that they record."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random  # noqa: TID251 - the inputs must not depend on the installation that is measured
from typing import Any, Literal, NamedTuple

TURN_NS = 1_000_000
TIMEOUT_NS = 1_000_000_000
NODES = 5


class Response(NamedTuple):
    f: str
    key: Any = None
    asked: Any = None
    answer: Any = None
    type: str = "ok"


class Operation(NamedTuple):
    process: int
    node: str
    call: int
    end: int
    f: str
    key: Any
    asked: Any
    answer: Any
    type: str


@dataclass
class Turn:
    """The moment at which a service handles a request. One object is updated for each request."""

    random: Random
    operations: int
    clients: int
    number: int = 0
    client: int = 0
    timed_out: bool = False
    effective: bool = True
    """False if the request is lost, and so must change nothing"""
    final: bool = False
    """True for the reads that each client makes after all else has ended"""
    violation_due: bool = False

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def below(self, limit: int) -> int:
        return int(self.random.random() * limit)

    def skewed(self, keys: int) -> int:
        """Return a key by Zipf's law."""
        return int(keys ** self.random.random()) - 1

    def violates(self) -> bool:
        """Return whether the service must now give a wrong response. Call it only if it can."""
        if self.timed_out or not self.violation_due:
            return False
        self.violation_due = False
        return True


type Service = Callable[[Turn], Iterator[Response]]
type Violations = Literal["none", "late", "many"]


@dataclass(frozen=True)
class Load:
    service: Service
    clients: int = 10
    timeouts: float = 0.01
    """the share of requests with an unknown outcome, half of which take effect"""
    final_reads: bool = False

    def operations(self, count: int, violations: Violations = "none") -> list[Operation]:
        """Return ``count`` operations in the order in which they took effect, and then the final reads."""
        turn = Turn(Random(1), count, self.clients)
        responses = self.service(turn)
        processes = list(range(self.clients))
        reach_ns = self.clients * TURN_NS // 2
        late = count * 9 // 10
        operations = []
        for number in range(count + self.clients * self.final_reads):
            turn.number, turn.client, turn.final = number, number % self.clients, number >= count
            turn.timed_out = not turn.final and turn.chance(self.timeouts)
            turn.effective = not turn.timed_out or turn.chance(0.5)
            if (violations == "late" and number == late) or (violations == "many" and number % 50 == 49):
                turn.violation_due = True
            f, key, asked, answer, outcome = next(responses)
            moment = reach_ns + number * TURN_NS + 10 * TIMEOUT_NS * turn.final
            call, end = moment - 1 - turn.below(reach_ns - 1), moment + 1 + turn.below(reach_ns - 1)
            process, node = processes[turn.client], f"n{turn.client % NODES}"
            if turn.timed_out:
                end, answer, outcome = end + TIMEOUT_NS, asked, "info"
                processes[turn.client] += self.clients
            operations.append(Operation(process, node, call, end, f, key, asked, answer, outcome))
        return operations
