"""The moves and episodes of the search by steps, one at a time on a simulated Raft."""

from itertools import islice

import pytest
from msgspec.structs import replace

from harness.sim import cluster as simulator
from harness.sim.rounds.compound_episodes import CompoundEpisodes
from harness.sim.rounds.episodes import Episodes
from harness.sim.rounds.moves import Moves
from nemeses.steps import Step
from tests.harness.sim.rounds import ELECT, S, recorded, scripted, taken


@pytest.fixture
def play(monkeypatch):
    """Return a function that plays ``story(moves, episodes)`` to its end, on a cluster that serves."""

    def played(story, seed=1, **fields):
        ended = []

        class Directed:
            def __init__(self, setting, draws, _branch, cluster):
                self.moves = Moves(setting._replace(dispensable="n2"), draws, cluster)
                self.planned = self.moves.planned
                self.rounds = self.whole(Episodes(self.moves))

            def whole(self, episodes):
                yield from episodes.recover()
                yield from story(self.moves, episodes)
                ended.append(True)

            def plan(self, now_us):
                self.moves.now_us = now_us + 100
                any(self.planned for _ in self.rounds)

            def interrupts(self, *_):
                return False

        monkeypatch.setattr(simulator, "Search", Directed)
        spec = scripted(steps=None, stop_ms=30_000)
        recording = recorded(replace(spec, seed=seed, time_limit=30, concurrency="8n", **fields))
        assert ended
        return taken(recording)

    return played


@pytest.mark.parametrize("batch_us", [0, 70])
def test_the_others_serve_without_the_leader(play, batch_us):
    def story(moves, episodes):
        [old] = moves.leaders(moves.names)
        moves.isolate(old)
        assert (yield from episodes.serve(old))
        assert moves.leaders(moves.others(old))

    play(story, options={"short": True, "retries": False, "batch_us": batch_us})


def test_a_round_lasts_until_the_nodes_have_handled_their_batches(play):
    def story(moves, _):
        replies = moves.cluster.replies
        moves.send("write", *moves.leaders(moves.names))
        yield
        assert moves.cluster.replies == replies + 1

    play(story, options={"short": True, "batch_us": 500})


def test_relying_on_a_follower_cuts_off_the_leader(play):
    leaders = []

    def story(moves, episodes):
        leaders.extend(moves.leaders(moves.names))
        yield from episodes.rely_on(moves.others(*leaders)[0])

    cuts = [step.node for step in play(story) if step.do == "cut"]
    assert cuts[:1] == leaders


@pytest.mark.parametrize("has_quorum", [True, False])
def test_faults_end_only_if_a_fair_stretch_serves_nothing(play, has_quorum):
    def story(moves, episodes):
        moves.add("cut", "n2" if has_quorum else "n1 n2", "n0 n1")
        yield from islice(episodes.require_progress("n2"), 30)
        assert episodes.is_fair != has_quorum

    play(story)


def test_a_flood_repeats_several_types_of_messages_once_for_each_link(play):
    def story(moves, _):
        moves.flood(lambda delivery: delivery[1] == "n0")
        yield

    repeated = [(step.node, step.peer, step.name) for step in play(story) if step.do == "repeat"]
    assert len(set(repeated)) == len(repeated)
    assert {peer for _, peer, _ in repeated} == {"n0"}
    assert len({name for *_, name in repeated}) > 1


def test_the_phases_of_one_type_of_message_are_told_apart(play):
    def story(moves, _):
        assert {"statement:prevote", "statement:precommit"} <= set(moves.cluster.delivered)
        yield

    play(story, system="bft", nodes=4)


@pytest.mark.parametrize(("resting", "leaders"), [("n0", 2), ("n1", 1)])
def test_a_resting_node_fires_no_timer(resting, leaders):
    steps = [Step(S + 10_000, "run-without", resting, number=S // 4)] * 6
    elected = []

    def observe(_, time, node, kind, data):
        if time < 3e9 and kind == "role" and data["role"] == "leader":
            elected.append(node)

    recorded(scripted(ELECT, *steps), observe)
    assert len(elected) == leaders


def test_a_node_that_falls_behind_misses_several_writes(play):
    steps = play(lambda moves, episodes: episodes.fall_behind(moves.follower()))
    actions = [step.do for step in steps]
    assert actions[actions.index("cut") : actions.index("heal")].count("write") > 3


@pytest.mark.parametrize("seed", range(3))
def test_a_leader_wins_its_role_back_before_old_messages_arrive(play, seed):
    def story(moves, episodes):
        [old] = moves.leaders(moves.names)
        roles = [moves.leaders(moves.names)]
        for _ in CompoundEpisodes(moves, episodes).lead_again(old):
            roles.append(moves.leaders(moves.names))
            yield
        assert [] in roles
        assert roles[-1] == [old]

    assert play(story, seed)[-1].do in ("repeat", "release")


def test_an_outage_keeps_the_timers_running_for_its_length(play):
    steps = play(lambda moves, episodes: CompoundEpisodes(moves, episodes).outage("n1", 5))
    assert sum(step.number for step in steps if step.do.startswith("run")) >= 3 * S


@pytest.mark.parametrize(("nodes", "sizes"), [(4, {1}), (5, {1, 2})])
def test_two_nodes_are_absent_only_if_the_rest_can_serve(play, nodes, sizes):
    def story(moves, _):
        for node in moves.names * 3:
            moves.isolate(node)
            yield

    assert {len(step.node.split()) for step in play(story, nodes=nodes) if step.do == "cut"} == sizes


def test_settling_ends_the_faults_at_once_and_then_heals(play):
    def story(moves, episodes):
        moves.isolate("n0")
        settling = episodes.settle()
        assert episodes.is_fair
        yield from islice(settling, 3)

    assert [step.do for step in play(story)][-5:] == ["cut", "heal", "run", "run", "run"]
