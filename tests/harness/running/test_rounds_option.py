"""A run that is slower than its timeouts assume may take more rounds."""

import pytest

from harness.planning.checker_options import options_of
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from nodes.bft.config import recovery_s


@pytest.mark.parametrize(("times", "rounds"), [(1.5, None), (4.5, 32)])
def test_the_limit_grows_with_the_stated_recovery_time(times, rounds):
    planned = make_plan(RunSpec(system="bft", nodes=4, recovery_s=times * recovery_s({})))
    assert options_of(planned).get("rounds_max") == rounds
