"""If a system fails under a fault, the doctor says what to check before it offers to leave the fault out."""

from unittest.mock import Mock

import pytest

from harness.doctor import fault_trials
from harness.planning.spec import RunSpec
from tests.harness.campaigns.entries import entry


def warning(families, *, env="process", is_liveness):
    space = Mock()
    space.system.promises.skip_faults = ()
    specs = dict.fromkeys(families, RunSpec(env=env))
    failed = entry(verdict="invalid", is_liveness=is_liveness)
    [row] = fault_trials.rows(space, specs, dict.fromkeys(families, failed))
    return row.text


def test_outages_point_to_the_logs_once_and_before_the_flag():
    text = warning(["partition", "kill"], is_liveness=True)
    assert text.count("logs") == 1
    assert text.index("logs") < text.index("skip_faults=partition,kill")
    assert fault_trials.KEEPS_DATA not in text


def test_wrong_results_point_to_the_usual_mistake():
    text = warning(["partition", "kill"], is_liveness=False)
    assert fault_trials.KEEPS_DATA in text
    assert "logs" not in text


@pytest.mark.parametrize("is_liveness", [True, False])
def test_a_simulated_protocol_has_no_setup_to_check(is_liveness):
    text = warning(["kill"], env="sim", is_liveness=is_liveness)
    assert "logs" not in text
    assert fault_trials.KEEPS_DATA not in text
