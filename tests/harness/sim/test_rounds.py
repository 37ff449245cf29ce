"""The fault ``step:rounds``: written steps, the search, and its failures."""

from runpy import run_path
from types import SimpleNamespace

import pytest
from msgspec import convert
from msgspec.structs import replace

from checkers.faults import faults
from harness.diagnosis.severity import signatures
from harness.errors import UsageError
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes.simulated.stepped_runs import branched_run
from harness.hunting.scheduling.scheduler import Scheduler
from harness.hunting.search_space.space import search_space
from harness.planning.plan import make_plan
from harness.planning.random_streams import Stream
from harness.planning.rounds import ending_at, rounds_of, with_rounds
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec
from harness.running.run import execute
from harness.shrinking.search import shown, shrink
from harness.shrinking.steps import written_down
from harness.sim.storm_limit import EVENTS
from nemeses.fault import Fault, Trigger
from nemeses.steps import AT_ONCE, CUE, Branch, Step
from tests.harness.sim.rounds import ELECT, WRITE, S, generated, recorded, scripted, taken


def events(kind, *steps):
    """Return the node and data of each such event during the rounds."""
    found = []
    recorded(scripted(*steps), lambda _, time, *event: time < 3e9 and found.append(event))
    return [(node, data) for node, its_kind, data in found if its_kind == kind]


def leaders(*steps):
    return [node for node, data in events("role", *steps) if data["role"] == "leader"]


def test_a_timer_fires_only_in_a_step_and_never_early():
    assert leaders() == []
    assert leaders(replace(ELECT, at_us=1_000)) == []
    assert leaders(ELECT) == ["n0"]
    assert leaders(Step(0, "run", number=S))


def test_the_cluster_serves_again_after_the_rounds():
    recording = recorded(scripted(Step(0, "cut", "n0", "n1 n2"), Step(0, "stall", "n1"), ELECT))
    assert not signatures(recording.results())
    assert any(op.type == "ok" for op in recording.history)


def test_a_partition_holds_messages_until_they_are_released():
    cut = [ELECT, Step(S + 5_000, "cut", "n0", "n1 n2"), WRITE, Step(S + 20_000, "heal")]
    release = Step(S + 30_000, "release", "n0", "n1", "append_entries")
    assert len(events("commit", *cut, release)) > len(events("commit", *cut))


def test_stalled_disks_delay_an_election():
    stalled = [Step(0, "stall", "n1"), Step(0, "stall", "n2"), ELECT]
    assert leaders(*stalled) == []
    assert leaders(*stalled, Step(S + 10_000, "sync", "n2")) == ["n0"]


def test_a_step_interrupts_a_round_at_its_moment():
    crash = Step(2 * S, "power-loss", "n0")
    assert leaders(ELECT, crash) == ["n0"]
    assert leaders(ELECT, replace(crash, when="n0 has become candidate")) == []


def test_a_step_can_wait_for_a_later_occurrence_of_its_moment():
    def time_us(when):
        steps = ELECT, Step(S + 10_000, "run", number=S // 4), Step(2 * S, "kill", "n1", when=when)
        return taken(recorded(scripted(*steps)))[-1].at_us

    moment = "n1 is to get heartbeat from n0"
    assert time_us(moment) < time_us(f"{moment} (occurrence 3)") < 2 * S


def test_a_leader_that_has_had_no_heartbeat_may_finish_a_change_of_members():
    spec = scripted(
        Step(0, "cut", "n2", "n0 n1 n3"),
        ELECT,
        Step(S + 10_000, "heal"),
        Step(S + 40_000, "cut", "n0", "n1 n2 n3"),
        Step(2 * S, "fire", "n2", name="election"),
    )
    change = Fault(start_ms=1020, stop_ms=3000, family="membership", shape="replace", target="leader")
    assert not signatures(recorded(replace(spec, spares=1, faults=[*spec.faults, change])).results())


@pytest.mark.parametrize("seed", range(3))
def test_a_follower_may_drop_entries_whose_acknowledgement_never_left(seed):
    later = 2 * S + 10_000
    spec = scripted(
        ELECT,
        Step(S + 5_000, "cut", "n0", "n1 n2"),
        *[WRITE] * 3,
        Step(2 * S, "fire", "n1", name="election"),
        Step(later, "heal"),
        Step(later, "release", "n1", "n0", "request_vote"),
        Step(later, "release", "n1", "n0", "heartbeat"),
        Step(later, "stall", "n0"),
        Step(later, "release", "n1", "n0", "append_entries", 9),
        Step(later, "write", "n1"),
        Step(later, "power-loss", "n0"),
        stop_ms=2020,
    )
    spec.options["config"] = {"append_entries_max": 1}
    assert not signatures(recorded(replace(spec, seed=seed, concurrency="4n")).results())


@pytest.mark.parametrize(
    ("name", "hold_ms", "expected"),
    [("stop", 200, [("n2", 1500, 1700)]), ("stop", 9000, [("n2", 1500, 3000)]), ("other", 200, [])],
)
def test_a_cue_begins_the_fault_that_waits_for_it_at_its_node(name, hold_ms, expected):
    spec = scripted(ELECT, Step(3 * S // 2, "cue", "n2", name=name))
    trigger = Trigger(CUE, {"name": "stop"}, hold_ms=hold_ms)
    spec.faults.append(
        Fault(start_ms=0, stop_ms=3000, family="kill", shape="one", target="one", trigger=trigger)
    )
    begun = [one for one in faults(recorded(spec).history) if one.family == "kill" and one.start]
    assert [(*one.targets, one.start.time // 10**6, one.stop.time // 10**6) for one in begun] == expected


def test_no_node_fails_for_good_in_a_run_that_corrupts_another():
    space = prepare(RunSpec()).space
    runs = (generated(space, seed).faults for seed in range(200))
    corrupting = [run for run in runs if any(one.shape in ("bit-flip", "lost-snapshots") for one in run)]
    assert corrupting
    assert not any(one.permanent for run in corrupting for one in run)


def test_requests_of_steps_continue_the_sessions_of_a_few_clients():
    spec = scripted(ELECT, *(replace(WRITE, number=number) for number in range(12)))
    history = recorded(replace(spec, concurrency="8n")).history
    clients = [op.process for op in history if op.type == "ok" and op.time < 2e9]
    assert len(set(clients)) <= 2 < len(clients)


@pytest.mark.parametrize(("timer", "verdict"), [("election", "valid"), ("misspelt", "unknown")])
def test_steps_that_are_all_impossible_are_no_effect(timer, verdict):
    results = recorded(scripted(replace(ELECT, name=timer))).results()
    assert [result.verdict for result in results if result.checker == "bite"] == [verdict]


def test_an_impossible_step_is_not_recorded():
    recording = recorded(scripted(Step(0, "repeat", "n0", "n1", "append_entries"), ELECT))
    assert taken(recording) == [ELECT]


def test_any_number_of_impossible_steps_may_follow_at_once():
    assert leaders(*[Step(0, "heal", when=AT_ONCE)] * 3000, ELECT) == ["n0"]


def test_the_report_counts_the_written_steps_that_were_not_taken(tmp_path):
    execute(scripted(replace(ELECT, name="elektion"), ELECT, replace(WRITE, at_us=9 * S)), tmp_path)
    assert "skipped 2 written steps" in (tmp_path / "report.html").read_text()


@pytest.mark.parametrize(
    ("spec", "place"),
    [
        (scripted(Step(0, "kill", "n7")), r"steps\[0\].node"),
        (scripted(Step(0, "cut", "n0")), r"steps\[0\].peer"),
        (scripted(Step(0, "heal", "n0")), r"steps\[0\].node"),
        (scripted(branches=(Branch(0, 1, "n7"),)), r"branches\[0\].node"),
        (scripted(permanent=True), "permanent"),
        (scripted(target=("n1",)), "target"),
        (scripted(family="kill", shape="all"), "steps"),
        (replace(scripted(), faults=scripted().faults * 2), r"faults\[1\]"),
        (replace(scripted(), env="process", options={}), "process"),
    ],
)
def test_wrong_steps_are_rejected(spec, place):
    with pytest.raises(UsageError, match=place):
        make_plan(spec)


@pytest.mark.nightly_except("raft-2")
@pytest.mark.parametrize("seeds", [2, pytest.param(100, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("system", ["raft", "gossip", "bft"])
def test_the_written_steps_repeat_a_search(system, seeds):
    space = prepare(RunSpec(system=system)).space
    for seed in range(seeds):
        spec = generated(space, seed)
        searched = recorded(spec)
        assert taken(searched)
        assert not signatures(searched.results())
        assert recorded(written_down(spec, searched.history)).history == searched.history


def test_branches_share_the_steps_before_their_moment():
    space = prepare(RunSpec()).space
    parent = generated(space, 1)
    before = taken(recorded(parent))[:20]
    branches = [branched_run(space, parent, before[-1].at_us + 1, Stream(seed)) for seed in range(4)]
    steps = [tuple(taken(recorded(branch))) for branch in branches]
    assert all(list(one[:20]) == before for one in steps)
    assert len(set(steps)) > 2


@pytest.mark.nightly
def test_a_branch_of_a_branch_repeats_its_parent():
    space = prepare(RunSpec()).space
    spec = generated(space, 1)
    steps = taken(recorded(spec))
    for seed, percent in enumerate((30, 80, 80, 20)):
        before = steps[: len(steps) * percent // 100]
        spec = branched_run(space, spec, before[-1].at_us + 1, Stream(seed), "n1")
        steps = taken(recorded(spec))
        assert steps[: len(before)] == before


@pytest.mark.parametrize("system", ["raft", "bft"])
def test_no_more_nodes_fail_than_the_system_tolerates(system):
    space = prepare(RunSpec(system=system)).space
    counts = set()
    for seed in range(100):
        spec = generated(space, seed)
        failed = {n for f in spec.faults if f.permanent or f.family == "byzantine" for n in f.target}
        assert len(failed) <= space.system.may_fail(spec.nodes)
        counts.add(len(failed))
    assert counts >= {0, 1}


@pytest.mark.nightly
def test_a_failure_shrinks_to_steps_that_are_all_needed(tmp_path):
    space = prepare(RunSpec(bug="commits-earlier-terms")).space
    specs = (generated(space, seed) for seed in range(200))
    failing = next(filter(shown, (ending_at(spec, round(5000 * spec.recovery_s)) for spec in specs)))
    execute(failing, tmp_path, report=False)
    directory, outcome = shrink(tmp_path, 1, lambda *_: None)
    small = load_spec(directory)[0]
    steps = rounds_of(small).steps
    for position in range(len(steps)):
        assert outcome.sign not in shown(with_rounds(small, steps=steps[:position] + steps[position + 1 :]))
    assert outcome.sign in shown(convert(run_path(str(directory / "test_shrunk.py"))["RUN"], RunSpec))
    for file in ("test_shrunk.py", "report.html"):
        assert str(steps[-1]) in (directory / file).read_text()


OPTIMIST = """
from msgspec.structs import replace

from nodes.raft.system import SYSTEM as RAFT

SYSTEM = replace(RAFT, name="optimist", may_fail=lambda n: n - 2, membership=None)
"""


@pytest.mark.nightly
def test_a_protocol_that_tolerates_less_than_it_claims_fails_after_the_rounds(tmp_path):
    (tmp_path / "optimist.py").write_text(OPTIMIST)
    space = prepare(RunSpec(system=str(tmp_path / "optimist.py"), nodes=4)).space
    specs = [generated(replace(space, stated=frozenset({"nodes"})), seed) for seed in range(30)]
    by_losses = {len(spec.faults[-1].target): spec for spec in specs if spec.faults[-1].permanent}
    assert not shown(by_losses[1])
    assert any(sign.startswith("progress:") for sign in shown(by_losses[2]))


ECHO = """
from msgspec import Struct

from splitbrain import Message, Receive, Record, Send, Start, System, builder

class Ping(Message, frozen=True, tag="ping"): ...
class Unused(Record, frozen=True, tag="unused"): ...
class Config(Struct): ...

class Echo:
    def __init__(self, node_id, node_ids, config):
        self.id = node_id

    def handle(self, event, now):
        if isinstance(event, Start) and self.id == "n0":
            return [Send("n1", Ping())]
        return [Send(event.src, Ping())] * COPIES if isinstance(event, Receive) else []

SYSTEM = System(
    name="echo",
    build=builder("echo", Echo, Config, {}),
    messages=Ping,
    records=Unused,
    requests=frozenset({"read", "write", "cas"}),
)
"""


@pytest.mark.nightly
def test_an_exchange_that_only_the_speed_of_rounds_makes_fast_is_no_storm(tmp_path):
    (tmp_path / "echo.py").write_text(ECHO.replace("COPIES", "1"))
    spec = scripted(*[Step(10_000, "run")] * 150)
    assert "storm:storm" not in shown(replace(spec, system=str(tmp_path / "echo.py")))


def test_a_run_with_rounds_still_reports_a_storm(tmp_path):
    (tmp_path / "echo.py").write_text(ECHO.replace("COPIES", "2"))
    assert "storm:storm" in shown(replace(scripted(start_ms=1000), system=str(tmp_path / "echo.py")))


@pytest.mark.nightly
def test_the_usual_limit_of_storms_applies_after_the_rounds(tmp_path):
    (tmp_path / "echo.py").write_text(ECHO.replace("COPIES", "2"))
    restart = Fault(start_ms=20, stop_ms=21, family="kill", shape="explicit", target=("n0",))
    spec = scripted(stop_ms=10)
    spec = replace(spec, system=str(tmp_path / "echo.py"), faults=[*spec.faults, restart])
    limits = []
    recorded(spec, lambda *event: event[3] == "storm" and limits.append(event[4]["limit"]))
    assert limits == [EVENTS]


def test_a_known_failure_counts_only_where_rounds_may_run():
    failure = scripted(Step(0, "cut", "n0", "n1 n2"))
    for nemesis in ([], ["step"]):
        hunt = SimpleNamespace(space=search_space(RunSpec(), ["register"], nemesis))
        assert Scheduler.covers(hunt, failure) == (not nemesis)
