"""A hunt says why it has to assume a recovery time."""

import pytest

from harness.campaigns.calibration.failover_trial import Recovery
from harness.hunting.search_space.space import SearchSpace, calibrated
from harness.planning.spec import RunSpec
from tests.harness.systems.client_files import WHOLE
from tests.text import mentions


@pytest.mark.parametrize(
    ("found", "why"),
    [
        (Recovery(), "no write"),
        (Recovery(request_s=0.1), "ran out"),
        (Recovery(error="n0 exited"), "n0 exited"),
    ],
)
def test_the_line_has_the_reason(tmp_path, found, why):
    (file := tmp_path / "client.py").write_text(WHOLE)
    lines = []
    calibrated(SearchSpace(RunSpec(system=str(file), env="docker"), ["register"], {}), found, lines.append)
    assert mentions(lines[-1], why, "--recovery-s")
