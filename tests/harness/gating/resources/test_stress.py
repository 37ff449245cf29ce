"""Backlogs and repeated faults, on a protocol that passes each request to its peers."""

from functools import partial

import pytest

from harness.gating import unexecuted_statements
from harness.gating.costs.results import ranked
from harness.gating.costs.slowdowns import slowdowns
from harness.gating.simulated.costs import resource_decision, stress_escalation
from harness.gating.simulated.costs.stress_scheduling import StressTrials
from harness.gating.simulated.costs.stress_setups import StressSetups
from harness.gating.simulated.measuring.setups import CostSetup
from harness.gating.simulated.measuring.stress_faults import CALM, LOSSY, MUTED
from harness.gating.versions.edits import edits
from harness.planning.spec import RunSpec
from harness.sim.probes import probing

PROTOCOL = """\
import msgspec
from splitbrain import Message, Receive, Record, Reply, Request, Send, SetTimer, System, builder

class Config(msgspec.Struct):
    pass

class Copy(Message, frozen=True, tag="copy"):
    number: int
    is_reply: bool = False

class Saved(Record, frozen=True, tag="saved"):
    pass

class Core:
    def __init__(self, name, names, config):
        self.peer, self.number = names[names.index(name) - 1], 0
        self.waiting, self.lost = {}, []

    def handle(self, event, now):
        out = []
        if isinstance(event, Request):
            self.number += 1
            self.waiting[self.number] = event.client
            reply = Reply(event.client, event.msg_id, {"type": "generate_ok", "id": self.number})
            out += [reply, Send(self.peer, Copy(self.number)), SetTimer("expiry", 10**8, 10**8)]
        elif isinstance(event, Receive) and event.message.is_reply:
            self.waiting.pop(event.message.number, None)
        elif isinstance(event, Receive):
            out.append(Send(event.src, Copy(event.message.number, True)))
        else:
            for number in list(self.waiting):
                del self.waiting[number]
        return out

SYSTEM = System("copies", builder("copies", Core, Config, {}), Copy, Saved, frozenset({"generate"}))
"""
EXPIRE = "del self.waiting[number]"


@pytest.fixture
def stress(tmp_path, monkeypatch):
    """Return a function that changes how a request expires, and returns the trials of the scenarios."""
    monkeypatch.setattr(stress_escalation, "REQUESTS", (12, 48, 240))
    monkeypatch.setattr(stress_escalation, "ROUNDS", (4, 8, 16))

    def run(statement, usual, *further):
        texts = {"old": PROTOCOL, "new": PROTOCOL.replace(EXPIRE, statement)}
        for name, text in texts.items():
            (tmp_path / name).mkdir()
            (tmp_path / name / "copies.py").write_text(text)
        file = str(tmp_path / "new" / "copies.py")
        changed = edits(file, *(text.encode() for text in texts.values()))
        setup = partial(CostSetup, spec=RunSpec(system=file, workload="unique-ids", nodes=3, seed=1))
        trials = StressTrials(StressSetups([setup(usual)], list(map(setup, further))), changed, {})
        with probing(unexecuted_statements.statements(changed)):
            for trial in trials.all:
                while trial.begun < trial.wanted:
                    (scenario, spec), base = trial.setup, str(tmp_path / "old")
                    trial.begun += 1
                    trial.add(len(trial.pairs), trial.measure(spec, scenario, base))
                    assert trial.results
                    trials.update()
        return trials.all

    return run


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("statement", "scenario", "key", "is_found"),
    [
        ("del self.waiting[min(one for one in self.waiting)]", MUTED, "work_growth", True),  # data
        ("del self.waiting[next(one for one in self.waiting)]", MUTED, "work_growth", False),  # data
        (f"{EXPIRE}; out += [Send(self.peer, Copy(0))] * 30", MUTED, "backlog_bytes", True),
        (f"{EXPIRE}; out += [Send(self.peer, Copy(0))]", MUTED, "backlog_bytes", False),
        ("pass", LOSSY, "memory_growth", True),
        (f"{EXPIRE}; self.lost = [*self.lost, number]", LOSSY, "memory_growth", True),
        (f"{EXPIRE}; self.lost = [*self.lost[-1000:], number]", LOSSY, "memory_growth", False),
        (f"{EXPIRE}; out.append(SetTimer(str(number), 10**15, 10**15))", LOSSY, "memory_growth", True),
        (f"{EXPIRE}; out.append(SetTimer('later', 10**15, 10**15))", LOSSY, "memory_growth", False),
    ],
    ids=[
        "scan",
        "no-scan",
        "many-copies",
        "one-copy",
        "no-expiry",
        "unbounded-list",
        "bounded-list",
        "many-timers",
        "one-timer",
    ],
)
def test_costs_that_only_a_fault_shows(stress, statement, scenario, key, is_found):
    worst = resource_decision.worst(stress(statement, scenario))
    keys = [finding.key for result in worst.values() for finding in slowdowns(ranked([result]))]
    assert key in keys if is_found else not keys


@pytest.mark.nightly
def test_further_setups_run_until_the_change_has_been_executed(stress):
    trials = stress("self.waiting.pop(number)", CALM, LOSSY, LOSSY)
    assert [len(trial.pairs) for trial in trials] == [1, 1, 0]
    assert trials[1].is_compared


def test_a_setup_that_never_reaches_the_change_is_not_compared(stress):
    [trial] = stress("self.waiting.pop(number)", CALM)
    assert not trial.is_compared


@pytest.mark.nightly
def test_a_pair_without_a_leak_still_shows_that_the_steps_differed(stress):
    [trial] = stress(f"{EXPIRE}; out += [Send(self.peer, Copy(0))]", LOSSY)
    old, new = trial.pairs[0]
    assert not old.has_same_steps(new)


@pytest.mark.parametrize(
    ("usual", "further", "unfinished"),
    [
        ({"wanted": 0}, {"wanted": 0}, 0),
        ({}, {}, 2),
        ({"wanted": 0}, {"begun": 1, "wanted": 0, "error": "boom"}, 1),
    ],
)
def test_the_setups_that_were_not_measured_are_counted(usual, further, unfinished):
    trials = StressTrials(StressSetups([CostSetup(CALM, RunSpec())], [CostSetup(LOSSY, RunSpec())]), (), {})
    for trial, state in zip(trials.all, (usual, further), strict=True):
        vars(trial).update({"wanted": 1} | state)
    assert len(trials.unfinished) == unfinished
    assert ("boom" in str(trials.errors())) == ("error" in further)
