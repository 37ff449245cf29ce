"""Each cell of the manual's table of faults by environment: the fault takes effect, or planning rejects it."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import closing
from inspect import getmembers, isfunction
from pathlib import Path
from typing import Any, NamedTuple

import docker
import pytest
from msgspec.structs import replace

from harness.cli.fault_support import COLUMNS, Column, Row, rows
from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.live.containers.base import BASE
from harness.live.third_party.systemimage import ensure
from harness.planning.plan import checked
from harness.planning.spec import RunSpec
from harness.planning.system_registry import adapter
from harness.running.run import Outcome, execute
from harness.sim.cluster import SimCluster
from nemeses.port import ByzantinePort, CorePort
from nemeses.registry import FAMILIES
from nemeses.types.upgrade import UpgradePort
from splitbrain_loader.names import ROOT
from tests.harness.live.engines import held_engine
from tests.harness.live.sshd import loopback_hosts

TOY = Path(__file__).parent / "toy"
SYSTEMS: dict[str, dict[str, Any]] = {
    "Protocol": {"system": "raft", "nodes": 3},
    "Maelstrom node": {"bin": str(TOY / "node.py"), "workload": "echo", "nodes": 3},
    "Client file": {"system": str(TOY / "client.py"), "workload": "echo", "nodes": 3},
    "Compose file": {
        "system": str(TOY / "compose.yaml"),
        "workload": "echo",
        "options": {"compose": {"client": str(TOY / "client.py")}},
    },
}
PROGRAMS = {"docker": ["docker"], "ssh": ["sshd"], "Compose file": ["compose"]}
CONDITIONS = {"root": "tun", "FUSE": "fuse", "seccomp": "seccomp", "cc": "clocks", "TUN": "tun"}
"""a word in a cell -> the need (tests/needs/catalog.py) that meets it"""
SEEDS = (1, 2, 3)
"""on a busy machine, the faults of a short run may all miss"""


class Cell(NamedTuple):
    row: Row
    column: Column
    env: str

    @property
    def nemesis(self) -> str:
        """The fault type if the row has all its usual variants, and else the row's first variant."""
        family, shapes, uses = self.row
        usual = [shape for shape in family.shapes if shape.weight and not shape.by_name]
        if usual and all(family.interfaces(shape) == uses for shape in usual):
            return family.name
        return f"{family.name}:{next(shape.name for shape in shapes if shape.weight)}"

    @property
    def name(self) -> str:
        return f"{self.nemesis}-{self.column.system.split()[0].lower()}-{self.env}"

    def marks(self) -> list[pytest.MarkDecorator]:
        text = self.column.cell(self.row)
        needs = [need for word, need in CONDITIONS.items() if word in text]
        needs += [*PROGRAMS.get(self.env, ()), *PROGRAMS.get(self.column.system, ())]
        is_quick = self.env == "sim" and self.row.family.name not in FAMILIES
        return [pytest.mark.needs(*needs), *([] if is_quick else [pytest.mark.nightly])]

    def spec(self, **fields: Any) -> RunSpec:
        fields |= SYSTEMS[self.column.system]
        if self.column.system == "Protocol" and not {ByzantinePort, CorePort}.isdisjoint(self.row.uses):
            fields |= {"system": "bft", "nodes": 4}
        if UpgradePort in self.row.uses:
            fields.setdefault("upgrade_from", str(ROOT))
        return RunSpec(env=self.env, nemesis=[self.nemesis], time_limit=5, interval=1.5, rate=30, **fields)


CELLS = [Cell(row, column, env) for row in rows() for column in COLUMNS for env in column.environments]
SUPPORTED = [cell for cell in CELLS if cell.column.has(cell.row.uses)]


def toy_image() -> str:
    """Build the image of the toy server, and return its tag."""
    found = adapter(RunSpec(system=str(TOY / "client.py")))
    assert found is not None
    with closing(docker.from_env()) as client:
        return ensure(client, found, {}, BASE)


@pytest.fixture
def place(cell: Cell, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    """Provide the cell's environment, and yield the fields that a run needs there."""
    if cell.env == "ssh":
        with loopback_hosts(tmp_path_factory.mktemp("hosts"), 6) as hosts:
            yield {"hosts": str(hosts)}
    elif cell.env == "docker":
        with held_engine(tmp_path_factory):
            if UpgradePort not in cell.row.uses or cell.column.system == "Protocol":
                yield {}
            elif cell.column.system == "Client file":
                yield {"upgrade_from": toy_image()}
            else:
                old = shutil.copytree(TOY, tmp_path_factory.mktemp("version") / "old")
                (old / "server.py").write_text((TOY / "server.py").read_text() + "# the old version\n")
                yield {"upgrade_from": str(old)}
    else:
        yield {}


def effective(outcome: Outcome, cell: Cell) -> int:
    return outcome.summary["bite"].get(cell.row.family.name, {}).get("bit", 0)


@pytest.mark.parametrize("cell", [pytest.param(cell, id=cell.name, marks=cell.marks()) for cell in SUPPORTED])
def test_a_supported_fault_takes_effect(cell: Cell, place: dict[str, Any], tmp_path: Path) -> None:
    for seed in SEEDS:
        outcome = execute(cell.spec(seed=seed, **place), tmp_path / str(seed), report=False)
        if effective(outcome, cell):
            break
    assert effective(outcome, cell), outcome.summary["bite"]
    # The Maelstrom node is not Byzantine fault tolerant.
    if cell.column.system != "Maelstrom node" or ByzantinePort not in cell.row.uses:
        assert outcome.verdict != "invalid", [
            (r.checker, r.anomalies) for r in outcome.results if r.anomalies
        ]


@pytest.mark.parametrize(
    "cell",
    [
        pytest.param(cell, id=cell.name, marks=cell.marks() if cell.env in ("docker", "ssh") else ())
        for cell in CELLS
        if cell not in SUPPORTED
    ],
)
def test_an_unsupported_fault_is_rejected(cell: Cell, place: dict[str, Any]) -> None:
    with pytest.raises(UsageError, match=cell.row.family.name):
        checked(cell.spec(**place))


@pytest.mark.parametrize(
    "cell",
    [
        pytest.param(cell, id=cell.name, marks=cell.marks())
        for cell in SUPPORTED
        if cell.nemesis == "resource" and cell.column.system in ("Client file", "Compose file")
    ],
)
def test_a_memory_limit_ends_a_growing_node_and_heals(
    cell: Cell, place: dict[str, Any], tmp_path: Path
) -> None:
    # A fault must last until the node has used up its free heap, even if a busy machine sends few requests.
    spec = replace(
        cell.spec(seed=1, **place), nemesis=["resource:memory"], rate=200, time_limit=15, interval=5
    )
    outcome = execute(spec, tmp_path / "run", report=False)
    assert effective(outcome, cell)
    assert outcome.verdict == "valid"


@pytest.mark.parametrize("column", COLUMNS, ids=lambda column: column.title)
def test_a_cluster_has_the_methods_of_its_interfaces(column: Column) -> None:
    cluster = SimCluster if "sim" in column.environments else LiveCluster
    for interface in column.support.interfaces:
        methods = [name for name, _ in getmembers(interface, isfunction) if not name.startswith("_")]
        assert [name for name in methods if not hasattr(cluster, name)] == []
