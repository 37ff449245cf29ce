"""Runs a protocol state machine (the *core*) in a real process, and performs its effects in order.

Records are written immediately and synced by a background thread (group commit), so the event loop keeps serving.
Messages that depend on a write are held until it is durable, and are released in order before the core receives
``Stored``.
"""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from queue import Empty, SimpleQueue
from typing import Any

from nodes import panics, usage
from nodes.alterations import traced
from nodes.clock import Clock, real_ns
from nodes.kernel import (
    BatchingCore,
    CancelTimer,
    Core,
    CountingCore,
    Effect,
    Event,
    Identity,
    IntroducingCore,
    LabellingCore,
    Lie,
    Persist,
    Reply,
    RetiringCore,
    Send,
    Series,
    ServingCore,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)
from nodes.liar import Liar, Way, shelled
from nodes.wal import Wal

MASK = (1 << 64) - 1


class Draws:
    """A stream of uniform integers from a seed (SplitMix64: Steele, Lea, Flood, OOPSLA 2014)."""

    __slots__ = ("_state",)

    def __init__(self, seed: int) -> None:
        self._state = seed & MASK

    def below(self, n: int) -> int:
        """Draw uniformly from [0, n)."""
        return self.between(0, n - 1)

    def between(self, low: int, high: int) -> int:
        """Draw uniformly from [low, high], both included."""
        self._state = z = (self._state + 0x9E3779B97F4A7C15) & MASK
        z = ((z ^ (z >> 30)) * 0xBF58476D1CE4E5B9) & MASK
        z = ((z ^ (z >> 27)) * 0x94D049BB133111EB) & MASK
        return low + (((z ^ (z >> 31)) * (high - low + 1)) >> 64)


class Syncer:
    """A background thread for group commit: one sync of the log covers all pending writes.

    After a sync the event loop calls ``on_synced(token, took_ns)``, and after an error ``on_error(exception)``.
    """

    def __init__(
        self, wal: Wal, on_synced: Callable[[int, int], None], on_error: Callable[[Exception], None]
    ) -> None:
        self._wal = wal
        self._loop = asyncio.get_running_loop()
        self._born = self._loop.time()
        self._on_synced = on_synced
        self._on_error = on_error
        self._asked: SimpleQueue[int] = SimpleQueue()
        self.begun = 0
        """when the sync in progress began, by ``real_ns``; 0 if there is none"""
        # a daemon thread, so that a hung disk cannot block exit
        threading.Thread(target=self._run, name="fdatasync", daemon=True).start()

    def ask(self, token: int) -> None:
        """Make everything appended so far durable, then call ``on_synced`` with ``token`` or a later one."""
        self._asked.put(token)

    def _run(self) -> None:
        call = self._loop.call_soon_threadsafe
        try:
            while True:
                token = self._asked.get()
                try:
                    while True:
                        token = self._asked.get_nowait()
                except Empty:
                    pass
                self.begun = begun = real_ns()
                self._wal.sync()
                self.begun = 0
                call(self._on_synced, token, real_ns() - begun)
        except RuntimeError:
            pass  # the loop is closed: the node has exited
        except Exception as e:  # noqa: BLE001  any error must stop the node
            call(self._on_error, e)


class Host:
    """The driver of a protocol state machine (``core``): feeds it events and performs the resulting effects.

    Output goes to ``send``, ``reply`` and ``trace``. ``flush_trace`` is called before each log write, so that a
    SIGKILL cannot lose the matching trace events. ``synced`` receives each sync's duration in ns. ``measured``
    enables ``usage`` trace events (usage.py). An exception from the core or the disk stops the host: it is traced
    as a ``panic`` and passed to ``failed``.
    """

    def __init__(
        self,
        core: Core,
        wal: Wal,
        clock: Clock,
        draws: Draws,
        *,
        send: Callable[[Send], None],
        reply: Callable[[Reply], None],
        trace: Callable[[Trace], None],
        flush_trace: Callable[[], None],
        failed: Callable[[Exception], None],
        synced: Callable[[int], None] | None = None,
        measured: bool = False,
    ) -> None:
        self._core = core
        self._batching = core if isinstance(core, BatchingCore) else None
        self._introducing = core if isinstance(core, IntroducingCore) else None
        self.identity = core if isinstance(core, Identity) else None
        self._liar: Liar | None = None
        self._wal = wal
        self._clock = clock
        self._draws = draws
        self._trace = trace
        self._flush_trace = flush_trace
        self._failed = failed
        self._report_sync = synced
        self._syncs = self._sync_ns = 0
        self._dead = False
        self._disk_error: Exception | None = None
        self._loop = asyncio.get_running_loop()
        self._born = self._loop.time()
        self._syncer = Syncer(wal, self._synced, self._disk_failed)
        self._measured = measured
        self.sent_bytes = 0
        """bytes sent to other members; the encoder of messages counts them"""
        self.stored = 0
        """token of the last write that is durable, together with all earlier writes"""
        self.issued = 0
        """token of the core's last write"""
        self._unsynced: set[int] = set()  # tokens of no-sync writes that ``stored`` has not reached yet
        self._held: deque[Send | Reply] = deque()
        self._timers: dict[str, tuple[int, asyncio.TimerHandle]] = {}
        self._leave: dict[type, Callable[[Any], None]] = {Send: send, Reply: reply}
        self._perform: dict[type, Callable[[Any], None]] = {
            Send: self._send_or_hold,
            Reply: self._send_or_hold,
            Persist: self._persist,
            SetTimer: self._set_timer,
            CancelTimer: self._cancel_timer,
        }

    @property
    def held(self) -> int:
        """The number of messages and replies waiting for a write to become durable."""
        return len(self._held)

    @property
    def log_bytes(self) -> int:
        """The number of bytes that recovery would read: the latest snapshot plus the log after it."""
        return self._wal.size

    @property
    def counts(self) -> dict[str, int]:
        """The protocol-specific metrics, if the core provides any."""
        return self._core.counts if isinstance(self._core, CountingCore) else {}

    @property
    def series(self) -> Series:
        """The protocol's labelled metrics, if the core provides any."""
        return self._core.series() if isinstance(self._core, LabellingCore) else {}

    @property
    def unavailable(self) -> str:
        """Why the core cannot serve; "" if it can, or does not tell."""
        return self._core.unavailable if isinstance(self._core, ServingCore) else ""

    def syncs(self) -> tuple[int, int]:
        """Return the number of disk syncs and their total duration in ns, including any sync in progress."""
        begun = self._syncer.begun
        return self._syncs + (begun > 0), self._sync_ns + (real_ns() - begun if begun else 0)

    def start(self, recovered: list[Any], addresses: Mapping[str, str] | None = None) -> None:
        # Give the state machine a separate random stream, so that its draws do not affect the host's timeouts.
        self.handle(Start(tuple(recovered), Draws(self._draws.between(0, MASK)), addresses or {}))
        if self._measured:
            self._measure()

    def _measure(self) -> None:
        if not self._dead:
            sample = usage.usage(self._core, self._wal.size, self.sent_bytes, self._wal.snapshots)
            self._trace(Trace(usage.KIND, sample))
            pause_ns = usage.pause_ns(sample, int((self._loop.time() - self._born) * 1e9))
            self._loop.call_later(pause_ns / 1e9, self._measure)

    def address(self, name: str) -> str:
        """Return the address of a node, ``HOST:PORT``, if the core has learned it from other members; else ""."""
        return self._introducing.address(name) if self._introducing is not None else ""

    def handle(self, event: Event) -> None:
        """Give the core an event and perform its effects."""
        self.handle_all((event,))

    def retire(self) -> None:
        """Tell the core that the node is about to stop, if it is a ``RetiringCore``."""
        if self._dead or not isinstance(self._core, RetiringCore):
            return
        try:
            self._perform_all(self._core.retire(self._clock.now()))
        except Exception as e:  # noqa: BLE001  a core that failed is a node that crashed
            self._fail(e)

    @property
    def retired(self) -> bool:
        return not isinstance(self._core, RetiringCore) or self._core.retired

    def handle_all(self, events: Sequence[Event]) -> None:
        """Pass events to the core in order, as one batch if it is a ``BatchingCore``, and perform the effects."""
        if self._dead:
            return
        try:
            if self._batching is None or len(events) == 1:
                for event in events:
                    self._perform_all(self._core.handle(event, self._clock.now()))
            else:
                self._perform_all(self._batching.handle_all(events, self._clock.now()))
        except Exception as e:  # noqa: BLE001  a core that failed is a node that crashed
            self._fail(e)

    def _perform_all(self, effects: Sequence[Effect]) -> None:
        # Emit trace events first, so that after a SIGKILL the log contains no change that is missing from the
        # trace.
        for effect in effects:
            if type(effect) is Trace:
                self._trace(effect)
        for effect in effects:
            if type(effect) is not Trace:
                self._perform[type(effect)](effect)

    def perform(self, effect: Effect) -> None:
        """Perform an effect that did not come from the core, such as the reply to ``init``."""
        self._perform[type(effect)](effect)

    def rearm(self) -> None:
        """Reschedule all timers after a clock change, so that each fires when due on the node's clock."""
        now = self._clock.now().monotonic_ns
        for name, (due, handle) in list(self._timers.items()):
            handle.cancel()
            self._arm(name, due, due - now)

    def lie(self, plan: Lie, name: str, ways: Mapping[str, Way]) -> None:
        """Make this node (``name``) Byzantine according to ``plan``. Raises ValueError for an unknown behaviour."""
        if self._liar is None:
            choices = Draws(self._draws.between(0, MASK))
            self._core, self._liar = shelled(self._core, name, ways, choices)
            self._liar.report = traced
            self._batching = self._core if isinstance(self._core, BatchingCore) else None
        self._perform_all(self._liar.tell(plan))

    def lying(self) -> tuple[str, int]:
        """Return the current Byzantine behaviour ("" if honest) and the number of lies told so far."""
        return ("", 0) if self._liar is None else (self._liar.plan.way, self._liar.lies)

    def _fail(self, error: Exception) -> None:
        if not self._dead:
            self._dead = True
            for _, handle in self._timers.values():
                handle.cancel()
            deliberate = error is self._disk_error or isinstance(error, MemoryError)
            try:
                self._trace(Trace(panics.KIND, panics.of_host(error) if deliberate else panics.raised(error)))
            finally:
                self._failed(error)

    def _disk_failed(self, error: Exception) -> None:
        self._disk_error = error
        self._fail(error)

    def _send_or_hold(self, effect: Send | Reply) -> None:
        if effect.after is not None and effect.after > self.stored:
            self._held.append(effect)
        else:
            self._leave[type(effect)](effect)

    def _persist(self, effect: Persist) -> None:
        try:
            self._flush_trace()
            self._wal.write(effect.records, effect.compacts)
        except OSError as e:
            self._disk_error = e
            raise
        self.issued = effect.token
        if effect.sync:
            self._syncer.ask(effect.token)
            return
        self._unsynced.add(effect.token)
        if self.stored == effect.token - 1:
            self._loop.call_soon(self._advance, self.stored)

    def _synced(self, token: int, took_ns: int) -> None:
        if self._dead:
            return
        self._syncs += 1
        self._sync_ns += took_ns
        if self._report_sync is not None:
            self._report_sync(took_ns)
        try:
            self._wal.mark_synced()
        except OSError as e:
            self._disk_failed(e)
            return
        self._advance(token)

    def _advance(self, token: int) -> None:
        before = self.stored
        token = max(token, before)
        while token + 1 in self._unsynced:
            token += 1
        if self._dead or token == before:
            return
        self.stored = token
        self._unsynced = {t for t in self._unsynced if t > token}
        held, self._held = self._held, deque()
        try:
            for effect in held:
                self._send_or_hold(effect)
        except Exception as e:  # noqa: BLE001  a held message may be unencodable
            self._fail(e)
        self.handle(Stored(token))

    def _set_timer(self, effect: SetTimer) -> None:
        self._cancel_timer(effect)
        delay = self._draws.between(effect.delay_ns_min, effect.delay_ns_max)
        self._arm(effect.name, self._clock.now().monotonic_ns + delay, delay)

    def _arm(self, name: str, due: int, delay: int) -> None:
        handle = self._loop.call_later(self._clock.seconds(max(delay, 0)), self._fire, name)
        self._timers[name] = (due, handle)

    def _cancel_timer(self, effect: SetTimer | CancelTimer) -> None:
        found = self._timers.pop(effect.name, None)
        if found is not None:
            found[1].cancel()

    def _fire(self, name: str) -> None:
        del self._timers[name]
        self.handle(Timer(name))
