"""Taps that look into chosen steps of a replay: to record their states and effects, or to stop in a debugger."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from itertools import groupby
from typing import Any

from harness.inspecting.call_log import logging_calls
from harness.inspecting.whole_state import OUTBOX, TEXT_MAX, whole_state
from harness.sim.state_changes import text_of
from harness.sim.step_faults import tag_of
from harness.sim.tap import Handler, HostState, Reached, Tap, TappedNode
from harness.storage.steps_file import Patch, Step
from nodes import kernel

EFFECTS_MAX = 40


class StateTap(Tap):
    """Fills in the states, effects and calls of ``steps``.

    A core changes only when its node acts. So it is described as late as possible: when a later step begins.
    A crashed node keeps its last state, so that its restart shows what was lost.
    """

    def __init__(self, steps: Sequence[Step], **options: Any) -> None:
        super().__init__(**options)
        self._due = deque(list(group) for _, group in groupby(steps, lambda step: step.number))
        self._steps = steps
        self._open: list[Step] = []
        self._described: dict[str, dict[str, str]] = {}
        self._last_cores: dict[str, object] = {}
        self._acted: dict[str, HostState] = {}
        """the nodes that have acted since they were described, with the state of their hosts"""

    def handler(self, node: TappedNode, call: Handler) -> Handler:
        self._advance(self.world.steps)
        self._last_cores[node.name] = node.outer_core
        for step in self._open:
            if step.node == node.name:
                return partial(_recorded, step, call)
        return call

    def acted(self, node: TappedNode) -> None:
        self._advance(self.world.steps)
        if self._open or self._due:
            self._acted[node.name] = node.host_state()

    def finish(self) -> None:
        super().finish()
        self._advance(self.world.steps + 1)
        patches = [patch for step in self._steps for patch in (step.changed, *step.earlier.values())]
        for path in {path for patch in patches for path, text in patch.items() if text == OUTBOX}:
            for patch in patches:
                patch.pop(path, None)

    def _advance(self, number: int) -> None:
        """Complete the steps before ``number``, and begin those at it."""
        while not (self._open and self._open[0].number == number):
            for step in self._open:
                step.changed = self._patch(step.node)
            if not self._due or self._due[0][0].number > number:
                self._open = []
                return
            self._open = self._due.popleft()
            self._open[0].earlier = {node: self._patch(node) for node in list(self._acted)}

    def _patch(self, node: str) -> Patch:
        if node not in self._acted:
            return {}
        before = self._described.get(node, {})
        after = self._described[node] = self._acted.pop(node).described()
        try:
            after |= whole_state(self._last_cores.get(node))
        except Exception as e:  # noqa: BLE001  a user's container or attribute must not change the run
            after["(not shown)"] = f"reading the state raised {type(e).__name__}"
        gone: Patch = {path: None for path in before if path not in after}
        return {path: text for path, text in after.items() if before.get(path) != text} | gone


def _recorded(step: Step, call: Handler, event: object, now: kernel.Now) -> list[Any]:
    if isinstance(event, kernel.Start) and event.recovered:
        latest = event.recovered[-EFFECTS_MAX:]
        for number, record in enumerate(latest, len(event.recovered) - len(latest) + 1):
            step.recovered.append(f"{number}. {text_of(record, TEXT_MAX)}")
    with logging_calls(step):
        effects = call(event, now)
    if isinstance(effects, list | tuple):
        shown = [effect for effect in effects if not isinstance(effect, kernel.Trace)]
        step.effects += map(_in_words, shown[:EFFECTS_MAX])
        if len(shown) > EFFECTS_MAX:
            step.effects.append(f"and {len(shown) - EFFECTS_MAX} more")
    return effects


def _in_words(effect: object) -> str:
    after = getattr(effect, "after", None)
    waiting = f", set to wait for write #{after}" if after else ""
    match effect:
        case kernel.Send(to, message):
            return f"send {tag_of(type(message))} to {to}{waiting}"
        case kernel.Reply(client):
            return f"reply to {client}{waiting}"
        case kernel.Persist(token, records, sync):
            return f"write #{token}{'' if sync else ' without a sync'}: {text_of(records, TEXT_MAX)}"
        case kernel.SetTimer(name, int(low), int(high)):
            spread = "" if low == high else f" to {high / 1e6:g}"
            return f"set timer {name} for {low / 1e6:g}{spread} ms"
        case kernel.CancelTimer(name):
            return f"cancel timer {name}"
    return text_of(effect, TEXT_MAX)


class DebuggingTap(Tap):
    """Runs one step of a node by ``debug(call, event, now)``, which returns None if the user quits."""

    def __init__(self, node: str, number: int, debug: Callable[..., Any]) -> None:
        super().__init__(until=number, periods=())
        self.has_stopped = False
        self._wanted = node, number
        self._debug = debug

    def handler(self, node: TappedNode, call: Handler) -> Handler:
        return partial(self._stop, call) if (node.name, self.world.steps) == self._wanted else call

    def _stop(self, call: Handler, *arguments: object) -> list[Any]:
        self.has_stopped = True
        effects: list[Any] | None = self._debug(call, *arguments)
        if effects is None:
            raise Reached
        return effects
