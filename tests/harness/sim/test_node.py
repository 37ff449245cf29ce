"""What happens to a simulated node: pauses, kills, power losses, storage that takes its time, deaths of its own."""

from __future__ import annotations

import json

from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault, Trigger
from tests.harness.sim.puppet import MS, Stage


def test_a_paused_node_answers_after_it_is_resumed():
    stage = Stage()
    replies = []

    async def scene(cluster):
        await cluster.pause("n0")
        cluster.spawn(ask())
        await stage.sleep(50)
        assert replies == [], "paused"
        state = (await cluster.observe())["n0"]
        assert (state.up, state.paused, state.stalled) == (True, True, 1)
        await cluster.resume("n0")
        await stage.sleep(10)

    async def ask():
        replies.append(await stage.ask("n0", "say", to="n1", text="x"))

    stage.play(scene)
    assert replies == [{"type": "say_ok"}]
    assert stage.heard("n1") == ["x0"]


def test_a_request_beyond_the_limits_of_real_hosts_does_not_reach_the_core():
    stage = Stage()

    async def scene(cluster):  # noqa: ARG001
        reply = await stage.ask("n0", "say", to="n1", text="x", extra=1 << 64)
        assert (reply["type"], reply["code"]) == ("error", 12)
        await stage.sleep(10)

    stage.play(scene)
    assert not stage.heard("n1")


def test_what_reached_a_paused_node_is_handled_in_order_and_its_timers_ring_late():
    stage = Stage()

    async def scene(cluster):
        await stage.ask("n1", "wait", name="alarm", ms=20)
        await cluster.pause("n1")
        await stage.ask("n0", "say", to="n1", text="a")
        await stage.sleep(40)
        await stage.ask("n0", "say", to="n1", text="b")
        await stage.sleep(10)
        assert not stage.heard("n1")
        assert not stage.of("rang")
        await cluster.resume("n1")

    stage.play(scene)
    kinds = [(kind, data.get("text")) for _, node, kind, data in stage.seen if node == "n1"]
    order = [k for k in kinds if k[0] in ("heard", "rang")]
    assert order == [("heard", "a0"), ("rang", None), ("heard", "b0")]
    resumed = stage.of("resumed")[0][0]
    assert {time for time, _, kind, _ in stage.seen if kind in ("heard", "rang")} == {resumed}


def test_a_held_reply_and_a_held_message_leave_only_once_their_token_is_stored():
    stage = Stage()
    times = {}

    async def scene(cluster):
        times["asked"] = cluster.now()
        await stage.ask("n0", "write", text="a", to="n1")
        times["answered"] = cluster.now()
        await stage.sleep(5)

    stage.play(scene)
    stored = stage.of("stored")[0][0]
    assert times["asked"] + 5 * MS <= stored < times["answered"]
    assert stage.of("heard")[0][0] == stored + MS, "the message left with the store"


def test_an_answer_that_depends_on_nothing_does_not_wait():
    stage = Stage()
    times = {}

    async def scene(cluster):
        await stage.ask("n0", "write", text="a", hasty=True)
        times["answered"] = cluster.now()
        await stage.sleep(20)

    stage.play(scene)
    assert times["answered"] < stage.of("stored")[0][0]


def test_writes_that_come_during_a_sync_share_the_next_one():
    stage = Stage()

    async def scene(cluster):
        for i in range(4):
            cluster.spawn(_ignore(stage.ask("n0", "write", text=str(i))))
        await stage.sleep(50)

    stage.play(scene)
    tokens = [data["token"] for _, _, _, data in stage.of("stored")]
    assert tokens == [1, 4]


async def _ignore(call):
    await call


def test_a_killed_node_loses_what_it_held_and_keeps_what_it_wrote():
    stage = Stage()
    replies = []

    async def scene(cluster):
        cluster.spawn(ask())
        await stage.sleep(3)  # asked, written, not synced: a sync takes 5 ms
        await cluster.kill("n0")
        state = (await cluster.observe())["n0"]
        assert (state.up, state.exit_status, state.incarnation) == (False, -9, 1)
        await stage.sleep(50)
        await cluster.start("n0")
        state = (await cluster.observe())["n0"]
        assert (state.up, state.exit_status, state.incarnation) == (True, None, 2)
        await stage.sleep(300)

    async def ask():
        replies.append(await stage.ask("n0", "write", text="a", to="n1"))

    stage.play(scene)
    assert replies == [None], "no answer"
    assert not stage.heard("n1")
    assert [data["notes"] for _, _, _, data in stage.of("started", "n0")] == [[], ["a"]], (
        "the page cache survived"
    )


def test_power_loss_takes_what_was_not_synced_and_nothing_else():
    lost = 0
    for seed in range(12):
        stage = Stage(seed=seed)

        async def scene(cluster, stage=stage):
            assert await stage.ask("n0", "write", text="kept")
            cluster.spawn(_ignore(stage.ask("n0", "write", text="x" * 2000)))
            await stage.sleep(3)
            await cluster.power_loss("n0")
            await stage.sleep(10)
            await cluster.start("n0")
            await stage.sleep(300)

        stage.play(scene)
        notes = stage.of("started", "n0")[1][3]["notes"]
        assert notes[0] == "kept"
        assert notes[1:] in ([], ["x" * 2000])
        missing = stage.of("power_lost")[0][3]["lost_bytes"]
        assert notes[1:] == [] or missing <= 16, "what is whole lost at most an overwritten marker"
        lost += notes[1:] == []
    assert 0 < lost < 12


def test_a_dead_node_hears_nothing_and_its_timers_are_gone():
    stage = Stage()

    async def scene(cluster):
        await stage.ask("n1", "wait", name="alarm", ms=20)
        await cluster.kill("n1")
        await stage.ask("n0", "say", to="n1", text="x")
        await stage.sleep(5)
        await cluster.start("n1")
        await stage.sleep(100)
        assert await stage.ask("n1", "say", to="n0", text="y")

    stage.play(scene)
    assert not stage.heard("n1")
    assert not stage.of("rang")


def test_a_core_that_raises_is_dead_and_says_why():
    stage = Stage()

    async def scene(cluster):
        assert await stage.ask("n0", "fail") is None
        state = (await cluster.observe())["n0"]
        assert (state.up, state.exit_status) == (False, 70)
        await cluster.start("n0")
        assert await stage.ask("n0", "say", to="n1", text="x")

    stage.play(scene)
    panic = stage.of("panic")[0][3]
    assert (panic["why"], panic["cause"]) == ("ValueError: told to fail", "exception")


def test_a_cancelled_or_rearmed_timer_does_not_ring():
    stage = Stage()

    async def scene(_cluster):
        await stage.ask("n0", "wait", name="a", ms=20)
        await stage.ask("n0", "cancel", name="a", timeout_ms=1)
        await stage.ask("n0", "wait", name="b", ms=20)
        await stage.sleep(10)
        await stage.ask("n0", "wait", name="b", ms=40)
        await stage.ask("n0", "wait", name="c", ms=100)
        await stage.ask("n0", "wait", name="c", ms=10)
        await stage.sleep(200)

    stage.play(scene)
    assert [data["name"] for _, _, _, data in stage.of("rang")] == ["c", "b"], "each once"


def test_a_timer_rings_within_its_range_and_not_always_at_the_same_time():
    delays = set()
    for seed in range(20):
        stage = Stage(seed=seed)

        async def scene(_cluster, stage=stage):
            await stage.ask("n0", "wait", name="a", ms=20, ms_max=40)
            await stage.sleep(100)

        stage.play(scene)
        armed = next(t for t, *_ in stage.of("started"))
        delays.add((stage.of("rang")[0][0] - armed) // MS)
    assert min(delays) >= 20
    assert max(delays) <= 41
    assert len(delays) > 5


def test_a_sync_that_began_before_a_crash_stores_nothing_for_the_next_life():
    stage = Stage()
    times = {}

    async def scene(cluster):
        cluster.spawn(_ignore(stage.ask("n0", "write", text="a")))
        await stage.sleep(3)
        await cluster.kill("n0")
        await cluster.start("n0")
        await stage.ask("n0", "write", text="b", timeout_ms=100)
        times["answered"] = cluster.now()

    stage.play(scene)
    started = stage.of("started", "n0")[1][0]
    stored = [time for time, *_ in stage.of("stored", "n0")]
    assert len(stored) == 1
    assert stored[0] >= started + 5 * MS
    assert times["answered"] > stored[0]


def test_a_leader_that_dies_of_its_election_does_nothing_more(tmp_path):
    trigger = Trigger(kind="role", where={"role": "leader"})
    fault = Fault(
        start_ms=0, stop_ms=900, family="power-loss", shape="leader", target="leader", trigger=trigger
    )
    execute(RunSpec(nodes=3, time_limit=2, quiet=1, faults=[fault]), tmp_path, report=False)
    events = [json.loads(line) for line in (tmp_path / "trace.jsonl").read_text().splitlines()]
    at = next(n for n, event in enumerate(events) if event["kind"] == "power_lost")
    assert next(e["kind"] for e in events[at + 1 :] if e["node"] == events[at]["node"]) == "started"
