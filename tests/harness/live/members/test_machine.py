"""Bad disks and too little of a machine, for nodes that are processes: done without root, seen, and undone."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from harness.live.cluster import LiveCluster
from harness.live.faults import disk
from harness.live.faults.damager import Damager
from harness.live.remote.local import LocalRemote
from nemeses.port import Damage
from nodes.clock import moment
from tests.harness.live.clusters import ECHO, Client, live, script, until


@pytest.mark.nightly
def test_lost_snapshots_leave_the_log_and_can_be_restored(tmp_path: Path) -> None:
    folder, remote = tmp_path / "the data", LocalRemote("here")
    folder.mkdir()
    names = {"wal.1", "summary.1", "summary.1.synced", "summary.2"}
    for name in names:
        (folder / name).write_bytes(bytes(100))
    try:
        assert disk.wipe(remote, str(folder), Damage("lost-snapshots")) == 200
        assert [path.name for path in folder.iterdir()] == ["wal.1"]
        disk.mend(remote, str(folder))
        assert {path.name for path in folder.iterdir()} == names
    finally:
        remote.close()


@pytest.mark.parametrize(("how", "changed"), [("bit-flip", 1), ("lost-sector", 512), ("truncated", 1_250)])
def test_damage_on_a_machine_is_what_it_says(tmp_path: Path, how: str, changed: int) -> None:
    folder, remote = tmp_path / "the data", LocalRemote("here")
    (folder / "a part").mkdir(parents=True)
    before = b"\xaa" * 2_500
    big = folder / "a part" / "big"
    big.write_bytes(before)
    (folder / "small").write_bytes(bytes(1_000))
    (folder / "big.synced").write_bytes(bytes(9_000))
    damager = Damager(is_local=False)
    try:
        assert damager.damage(remote, str(folder), Damage(how, 500_000)) == changed
        after = big.read_bytes()
        same = sum(map(int.__eq__, before, after))
        assert same == len(before) - changed
        disk.mend(remote, str(folder))
        assert big.read_bytes() == before
        damager.damage(remote, str(folder), Damage(how, 500_000))
        with big.open("ab") as file:
            file.write(b"more")
        disk.mend(remote, str(folder))
        assert big.read_bytes() == after + b"more", "it was gone on with"
    finally:
        remote.close()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["the data"]


def test_a_lost_disk_is_put_back_for_a_node_that_refuses_an_empty_one(tmp_path: Path) -> None:
    folder, remote = tmp_path / "the data", LocalRemote("here")
    (folder / "a part").mkdir(parents=True)
    (folder / "a part" / ".big").write_bytes(bytes(2_500))
    (folder / "wal").write_bytes(bytes(1_000))
    (folder / "wal.synced").write_bytes(bytes(8))
    try:
        assert disk.wipe(remote, str(folder), Damage("lost")) == 3_500
        assert not list(folder.iterdir())
        (folder / "settings").write_text("written before each start")
        disk.mend(remote, str(folder))
    finally:
        remote.close()
    found = sorted(str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file())
    assert found == ["a part/.big", "wal", "wal.synced"]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["the data"]


def test_a_share_of_a_processor_stops_the_process_and_lets_it_go_on(tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        await cluster.limit_cpu("n0", 20)
        while not cluster.member("n0").machine.waited:
            await client.patient("n0", type="echo", echo=1)
            await asyncio.sleep(0.07)
        state = (await cluster.observe())["n0"]
        assert state.throttled_ns > 0
        assert (state.limits, state.paused) == ("cpu", False)
        await cluster.kill("n0")
        await cluster.start("n0")
        await client.patient("n0", type="echo", echo=2)
        await cluster.limit_cpu("n0", 100)
        state = (await cluster.observe())["n0"]
        assert state.limits == ""
        assert not await cluster.member("n0").runner.paused()

    live(main, tmp_path / "run", nodes=1, bin=script(tmp_path, ECHO))


CLOCK = ECHO.replace("import json, sys", "import json, sys, time").replace(
    'extra = {"echo": body["echo"]} if kind == "echo" else {}',
    'extra = {"wall": time.time_ns(), "monotonic": time.monotonic_ns()}',
)
GREEDY = ECHO.replace(
    'kind = body["type"]', 'kind = body["type"]\n    hoard = bytearray(body.get("bytes", 0))'
)


def test_a_node_without_memory_dies_of_it_and_a_lifted_limit_lets_it_live(tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        await cluster.limit_memory("n0", 4_096)
        assert await client.once("n0", type="echo", echo=1, bytes=64 << 20) is None
        await until(lambda: not cluster.up("n0"))
        await cluster.limit_memory("n0", None)
        await cluster.start("n0")
        assert (await client.patient("n0", type="echo", echo=1, bytes=64 << 20))["echo"] == 1

    live(main, tmp_path / "run", nodes=1, bin=script(tmp_path, GREEDY))


@pytest.mark.nightly
@pytest.mark.needs("clocks")
def test_the_wall_clock_of_a_binary_jumps_and_drifts_and_comes_back(tmp_path: Path) -> None:
    binary = script(tmp_path, CLOCK)

    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        clock = cluster.member("n0").runner.fake_clock
        assert clock is not None

        async def ahead() -> int:
            reply = await client.patient("n0", type="clock")
            monotonic, wall = moment()
            return int(reply["wall"] - reply["monotonic"] - (wall - monotonic))

        async def reaches(offset: int) -> None:
            """A busy machine may take a while between two looks at a clock: one pair that fits is enough."""
            while abs(await ahead() - offset) > 50_000_000:
                await client.patient("n0", type="clock")
            while abs((await cluster.observe())["n0"].clock_offset_ns - offset) > 50_000_000:
                await client.patient("n0", type="clock")

        await reaches(0)
        for offset in (365 * 86_400 * 1_000_000_000, -3_600_000_000_000):
            await cluster.set_clock("n0", offset, 0)
            await reaches(offset)
        await cluster.kill("n0")
        await cluster.start("n0")
        await reaches(-3_600_000_000_000)  # it is the machine's clock that is wrong
        await cluster.set_clock("n0", 0, 0)
        await cluster.drift_wall_clock("n0", 500_000)
        while await ahead() < 200_000_000:
            await client.patient("n0", type="clock")
        while not 300_000 < (await cluster.observe())["n0"].clock_rate_ppm < 700_000:
            await client.patient("n0", type="clock")
        await cluster.drift_wall_clock("n0", 0)
        await reaches(0)

    live(main, tmp_path / "run", nodes=1, bin=binary, nemesis=["clock"])


@pytest.mark.nightly
def test_a_node_that_exits_just_after_its_memory_limit_is_lifted_is_restarted(tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        await cluster.limit_memory("n0", 1 << 20)
        await cluster.limit_memory("n0", None)
        await cluster.member("n0").runner.kill()  # as the kernel would, unknown to the cluster
        await until(lambda: cluster.member("n0").incarnation == 2 and cluster.serving("n0"))

    live(main, tmp_path / "run", nodes=1)
