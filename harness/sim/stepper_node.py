"""Where the simulated node of a unit test (``Stepper``) differs from that of a run. Users' tests rely on it."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple, Protocol, cast

import msgspec

from harness.sim.event_loop import World
from harness.sim.log_audit import MakeWal
from harness.sim.log_model import LogModel
from harness.sim.network import ActiveFaults, SimLink
from harness.sim.node import Program, SimNode
from harness.sim.node_log import DiskLatency, Storage
from harness.sim.step_faults import Nodes, Traps
from harness.sim.storm_limit import Pace
from nodes import kernel
from nodes.host import Draws
from nodes.kernel import Persist, Reply, Send, SetTimer
from nodes.wal import Wal

ENCODING_ERRORS = (TypeError, ValueError, OverflowError, RecursionError, msgspec.EncodeError)


class Attributes(Protocol):
    """What a test may change or replace between two steps."""

    cores: dict[str, Any]
    skew_ns: dict[str, int]
    traces: list[tuple[str, kernel.Trace]]


class SavedNode(NamedTuple):
    """A node's state, for copying."""

    core: kernel.Core | None
    held: list[Send | Reply]
    durable_token: int
    timers: list[tuple[int, int, str]]
    storage: tuple[LogModel[Any], list[Persist]]


class ExactStorage(Storage):
    """Keeps the records themselves instead of files, so a power loss takes exactly the unsynced ones.

    One sync confirms all pending writes, including those without ``Persist.sync``.
    """

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._model: LogModel[Any] = LogModel()
        self._pending: list[Persist] = []

    def open(self, make_wal: MakeWal, records: Any) -> tuple[Any, ...]:  # noqa: ARG002
        self._make_durable()
        return self._model.durable

    def close(self) -> None:
        self._pending = []

    def lose_power(self) -> int:
        self._model.drop_unsynced()
        return 0

    def persist(self, write: Persist) -> None:
        self._model.write(write.records, write.compacts)
        self._pending.append(write)
        self._begin_sync()

    def save(self) -> tuple[LogModel[Any], list[Persist]]:
        return self._model, self._pending

    def restore(self, model: LogModel[Any], pending: list[Persist]) -> None:
        self._model = model
        self._pending = pending
        if self._pending:
            self._begin_sync()

    def _begin_sync(self) -> None:
        assert self.detain is not None
        self.detain(self._name, self._confirm)

    def _confirm(self) -> None:
        writes, self._pending = self._pending, []
        if any(write.sync for write in writes):
            self._make_durable()
        self._stored(writes[-1].token)

    def _make_durable(self) -> None:
        self._model.begin_sync()
        self._model.finish_sync()


class StepperNode(SimNode):
    """A node whose core, clock offset and traces are in ``test``. ``seeds`` gives each start its random numbers.

    An exception reaches the test and leaves the node running. Nothing is rejected that a real host would reject:
    not a request beyond the limits, a value that cannot be encoded, an unknown effect or a token out of order.
    """

    _storage: ExactStorage

    def __init__(
        self,
        world: World,
        name: str,
        links: Mapping[str, SimLink],
        network: ActiveFaults,
        reply: Callable[[str, str, int, dict[str, Any]], None],
        test: Attributes,
        seeds: Draws,
    ) -> None:
        program = Program(lambda: test.cores[name], Any, Wal)
        no_limit = Pace(sys.maxsize, world.trace)
        no_traps = Traps(world, cast("Nodes", None))
        super().__init__(world, name, program, links, network, no_limit, DiskLatency(), reply, traps=no_traps)
        self._storage = ExactStorage(world, name, DiskLatency(), self._stored, self._failed, no_traps)
        self._test = test
        self._seeds = seeds

    def save(self) -> SavedNode:
        return SavedNode(
            self._core, self._held, self._durable_token, self.timers.pending(), self._storage.save()
        )

    def restore(self, saved: SavedNode) -> None:
        self._core = saved.core
        self._held = saved.held
        self._durable_token = saved.durable_token
        self._storage.restore(*saved.storage)
        for earliest, spread, name in saved.timers:
            delay = earliest - self._world.time
            self.timers.set(SetTimer(name, delay, delay + spread))

    def request(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        self._accept(kernel.Request(client, msg_id, body))

    def _accept(self, event: kernel.Event) -> None:
        self._core = self._test.cores[self.name]
        super()._accept(event)

    def _step(self, call: Callable[[Any, kernel.Now], list[Any]], given: Any) -> None:
        if type(given) is kernel.Start:
            given = kernel.Start(given.recovered, Draws(self._seeds.below(1 << 64)))
        self.clock.offset_ns = self._test.skew_ns[self.name]
        self._perform_all(call(given, self.clock.read(self._world.time)))

    def _perform_all(self, effects: Iterable[Any]) -> None:
        for effect in effects:
            for kind, perform in self._perform.items():
                if isinstance(effect, kind):
                    perform(effect)
                    break

    def _send(self, effect: Send) -> None:
        try:
            super()._send(effect)
        except ENCODING_ERRORS:
            self.links[effect.to].send(effect.message)

    def _answer(self, effect: Reply) -> None:
        try:
            super()._answer(effect)
        except ENCODING_ERRORS:
            self._reply(self.name, effect.client, effect.msg_id, effect.body)

    def _trace(self, effect: kernel.Trace) -> None:
        self._test.traces.append((self.name, effect))

    def _persist(self, effect: Persist) -> None:
        self._storage.persist(effect)

    def _stored(self, token: int) -> None:
        self._durable_token = token
        super()._stored(token)
