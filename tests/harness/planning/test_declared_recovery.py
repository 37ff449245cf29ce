"""A single run on a real cluster spaces faults by the recovery time that its system declares, as a campaign does."""

import pytest

from harness.campaigns.calibration.recovery_time import Recoveries
from harness.campaigns.calibration.single_run import plan_of
from harness.planning.fields import resolve
from tests.harness.hunting.scripted_hunts import CLIENT


@pytest.mark.parametrize(("given", "expected"), [({}, 3), ({"recovery_s": 5}, 5), ({"interval": 1}, None)])
def test_the_declaration_applies_unless_the_run_sets_the_pace(tmp_path, given, expected):
    file = tmp_path / "db.py"
    file.write_text(CLIENT + "\n__splitbrain__ = {'recovery_s': 3}\n")
    spec = resolve({"system": str(file), "nemesis": ["kill", "pause"], **given})
    assert plan_of(spec).spec.recovery_s == Recoveries().with_recovery_time(spec).recovery_s == expected
    assert (spec.time_limit > 10) == (expected is not None)


def test_a_protocol_declares_it_for_its_processes_too():
    spec = resolve({"env": "process", "nemesis": "kill"})
    assert plan_of(spec).spec.recovery_s == Recoveries().with_recovery_time(spec).recovery_s > 0
