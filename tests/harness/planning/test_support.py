"""The faults of a run follow from the interfaces of its environment."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.hunting.search_space.space import search_space
from harness.planning.plan import checked, looked_up, make_plan
from harness.planning.spec import RunSpec
from harness.planning.support import ALWAYS, Condition, Support
from nemeses import registry
from nemeses.port import ClockPort, DataPort, NetworkPort, ProcessPort

CLIENT = "command, port = ['cat'], 1\nclass Client:\n    open = invoke = close = print\n"
ADAPTER = """
from harness.systems.port import Adapter
class Fragile(Adapter):
    name, requests, faults = "fragile", frozenset({"read", "write", "cas"}), frozenset({"pause"})
ADAPTER = Fragile()
"""
FAULT = """
from splitbrain.faults import Family, Shape, {0}
FAMILY = Family("own", "", (Shape("one", "", 1),), print, uses=({0},))
"""


def written(path: Path, text: str) -> str:
    path.write_text(text)
    return str(path)


def test_faults_follow_from_interfaces() -> None:
    subject = looked_up(RunSpec())
    support = Support({ProcessPort: ALWAYS, DataPort: ALWAYS, ClockPort: Condition("", lambda _: "stuck")})
    assert {"kill", "pause", "restart", "disk"} <= support.faults(subject)
    assert support.faults(subject).isdisjoint({"partition", "clock", "power-loss"})
    assert support.obstacle(subject, *registry.parse("clock")) == "stuck"
    assert support.obstacle(subject, *registry.parse("disk:bit-flip")) == ""
    assert "DiskPort" in support.obstacle(subject, *registry.parse("disk"))


def test_an_interface_on_demand_is_examined_only_for_a_run_that_uses_it() -> None:
    asked: list[object] = []
    costly = Condition("", lambda subject: asked.append(subject) or "", on_demand=True)
    support = Support({NetworkPort: ALWAYS, ClockPort: costly})
    assert "clock" not in support.prepared(make_plan(RunSpec(nemesis=["partition"])))
    assert not asked
    assert "clock" in support.prepared(make_plan(RunSpec(nemesis=["clock"])))


def test_a_users_fault_is_rejected_where_its_interface_is_missing(tmp_path: Path) -> None:
    checked(RunSpec(nemesis=[written(tmp_path / "stops.py", FAULT.format("ProcessPort"))]))
    with pytest.raises(UsageError, match=r"calls\.py.*ClientPort"):
        checked(RunSpec(nemesis=[written(tmp_path / "calls.py", FAULT.format("ClientPort"))]))


def test_an_unsupported_variant_names_the_supported_ones() -> None:
    with pytest.raises(UsageError, match=r"disk:full.*disk:bit-flip"):
        checked(RunSpec(env="process", bin="/bin/cat", nemesis=["disk:full"]))


def test_an_adapter_that_excludes_kills_is_not_restarted(tmp_path: Path) -> None:
    subject = looked_up(RunSpec(env="process", system=written(tmp_path / "fragile.py", ADAPTER)))
    assert subject.environment.obstacle(subject, "pause") == ""
    for name in ("kill", "restart", "lose-reply", "step:sweep"):
        assert "excludes" in subject.environment.obstacle(subject, name)


@pytest.mark.parametrize(
    ("fields", "left_out"),
    [
        ({}, {"restart"}),
        ({"env": "process"}, {"restart", "lose-reply", "step"}),
        ({"env": "process", "bin": "/bin/cat"}, {"restart", "lose-reply", "step", "disk", "power-loss"}),
        ({"env": "process", "system": CLIENT}, {"resource"}),
    ],
    ids=["sim", "process", "bin", "client"],
)
def test_hunts_gain_no_faults_unless_they_are_named(
    tmp_path: Path, fields: dict[str, Any], left_out: set[str]
) -> None:
    if "system" in fields:
        fields = {**fields, "system": written(tmp_path / "client.py", CLIENT)}
    base = RunSpec(**fields)
    hunted = search_space(base, ["register"]).faults
    assert "kill" in hunted
    assert left_out.isdisjoint(hunted)
    assert list(search_space(base, ["register"], ["restart"]).faults) == ["restart"]
