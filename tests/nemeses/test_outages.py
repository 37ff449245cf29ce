"""The order of events in ``start-order``, ``second-failure``, ``vanish`` and ``recreate``, and their evidence."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from harness.planning.random_streams import Streams
from nemeses import registry
from nemeses.aiming import aim
from nemeses.family import Effect
from nemeses.fault import Fault
from nemeses.schedule import check_faults
from tests.nemeses.fake import FakePort, run

PARAMETERS = {"second-failure": {"delay_ms": 20}, "vanish": {"hang_ms": 500}}


class Stack(FakePort):
    """Three services, of which n0 depends on n1. It keeps a log of what faults do."""

    def __init__(self, *, works: bool = True) -> None:
        super().__init__(3, None, works=works)
        self.services = self
        self.log: list[str] = []
        self._generation = 0

    async def dependencies(self, node: str) -> list[str]:
        return ["n1"] if node == "n0" else []

    async def attempts(self, node: str) -> dict[str, int]:
        return {"n1": self.states[node].incarnation} if node == "n0" else {}

    async def kill(self, node: str) -> None:
        self.log.append(f"kill {node}")
        await super().kill(node)

    async def start(self, node: str) -> None:
        self.log.append(f"start {node}")
        await super().start(node)

    def has_cable(self, node: str) -> bool:
        return node != "n2"

    async def unplug(self, node: str) -> None:
        self.log.append(f"unplug {node}" + (" paused" if self.states[node].paused else ""))

    async def plug(self, node: str) -> None:
        self.log.append(f"plug {node}")

    async def connections_to(self, node: str) -> dict[str, int]:
        return {"n0": 2} if node == "n1" else {}

    async def remove(self, node: str, *, keeps_files: bool) -> None:
        await self.kill(node)
        self.log += [] if keeps_files else [f"discard {node}"]
        self._generation += self.works

    async def recreate(self, node: str) -> None:
        self.log.append(f"recreate {node}")

    def identity(self, node: str) -> tuple[str, str]:
        return f"{node}-{self._generation}", f"10.0.0.{self._generation}"


def fault_of(name: str, node: str, **parameters: Any) -> Fault:
    family, _, shape = name.partition(":")
    parameters |= PARAMETERS.get(family, {})
    return Fault(start_ms=0, stop_ms=9, family=family, shape=shape, target=(node,), parameters=parameters)


def inject(fault: Fault, port: Stack, during: Callable[[], object] = lambda: None) -> Effect:
    async def whole() -> Effect:
        async with registry.get(fault.family).applied(fault, port, Streams(1).stream("s")) as effect:
            port.log.append("...")
            during()
        return effect

    check_faults([fault])
    return run(whole())


CASES = [
    (fault_of("start-order:one", "n0"), "kill n0, kill n1, start n0, ..., start n1"),
    (fault_of("start-order:between", "n2", others="n0"), "kill n2, kill n0, start n2, ..., start n0"),
    (fault_of("second-failure:itself", "n0"), "kill n0, start n0, kill n0, ..., start n0"),
    (fault_of("second-failure:between", "n0", others="n1"), "kill n0, start n0, kill n1, ..., start n1"),
    (fault_of("vanish:one", "n1"), "unplug n1 paused, kill n1, ..., plug n1, start n1"),
    (fault_of("recreate:one", "n1"), "kill n1, discard n1, ..., recreate n1, start n1"),
    (fault_of("recreate:address", "n1"), "kill n1, ..., recreate n1, start n1"),
]


@pytest.mark.parametrize(("fault", "steps"), CASES)
def test_a_fault_takes_its_steps_in_order_and_describes_them(fault: Fault, steps: str) -> None:
    port = Stack()
    effect = inject(fault, port)
    assert ", ".join(port.log) == steps
    assert port.healed()
    assert effect.evidence["bit"]
    words = registry.get(fault.family).words
    assert words.phrase is not None
    assert words.observed is not None
    for node in effect.targets:
        assert node in words.phrase(effect.targets, effect.detail).clause
        assert node in words.observed(effect.evidence)


@pytest.mark.parametrize("fault", [fault for fault, _ in CASES])
def test_a_fault_that_stops_nothing_has_no_effect(fault: Fault) -> None:
    assert not inject(fault, Stack(works=False)).evidence["bit"]


@pytest.mark.parametrize("fault", [fault_of("start-order:one", "n1"), fault_of("vanish:one", "n2")])
def test_a_fault_that_cannot_work_on_a_node_leaves_it_alone_and_says_why(fault: Fault) -> None:
    port = Stack()
    evidence = inject(fault, port).evidence
    assert (port.log, evidence["bit"]) == (["..."], False)
    assert fault.target[0] in evidence["idle"]


@pytest.mark.parametrize("name", ["start-order:one", "second-failure:between"])
def test_a_service_that_exits_is_not_restarted_by_this_fault_or_a_later_kill(name: str) -> None:
    port = Stack()
    fault = fault_of(name, "n0", **({"others": "n1"} if name.endswith("between") else {}))
    inject(fault, port, lambda: setattr(port.states["n0"], "up", False))
    inject(Fault(start_ms=0, stop_ms=9, family="kill", shape="one", target=("n0",), when_ready=True), port)
    assert [node for node, state in port.states.items() if not state.up] == ["n0"]


@pytest.mark.parametrize("family", ["start-order", "second-failure"])
def test_shrinking_pins_a_random_fault_to_the_nodes_that_it_hit(family: str) -> None:
    parameters: dict[str, Any] = PARAMETERS.get(family, {})
    fault = Fault(start_ms=0, stop_ms=9, family=family, shape="one", target="one", parameters=parameters)
    first = Stack()
    [pinned] = registry.get(family).shrinking.pinned(fault, inject(fault, first).detail)
    again = Stack()
    inject(pinned, again)
    assert not isinstance(pinned.target, str)
    assert again.log == first.log


def test_a_service_may_have_the_name_of_a_fault() -> None:
    places = {"vanish": ["vanish"], "recreate": ["recreate"]}
    assert aim("kill:vanish", places).nodes == ("vanish",)
    assert aim("vanish:recreate", places).nodes == ("recreate",)
