"""A few cheap cells of the table. The nightly step ``layouts`` runs the others."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.gating.layouts import table
from tests.harness.gating.layouts.cells import CELLS

CHEAP = ("python-editable/source/broken", "python-plain/configuration/broken", "wrapper/source/harmless")


@pytest.mark.needs("git")
@pytest.mark.nightly
def test_broken_changes_are_stopped_and_a_harmless_one_passes(tmp_path_factory):
    directories = {name: tmp_path_factory.mktemp("cell") for name in CHEAP}
    with ThreadPoolExecutor(len(CHEAP)) as pool:  # a gate mostly waits
        outcomes = list(
            pool.map(lambda name: table.run(CELLS[name], directories[name], table.SPLITBRAIN), CHEAP)
        )
    wrong = [f"{one.line()}\n{one.output}" for one in outcomes if not one.is_right]
    assert not wrong, "\n".join(wrong)
