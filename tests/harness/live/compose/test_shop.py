"""examples/shop and the starter of ``splitbrain init``, as a user runs them."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import splitbrain
from tests.api.projects import pytest_in

SHOP = Path(__file__).parents[4] / "examples" / "shop"
STACK = Path(__file__).parent / "stack"

pytestmark = pytest.mark.nightly


@pytest.mark.needs("compose", "apt", "debian-image")
@pytest.mark.parametrize("fixed", [False, True])
def test_lost_replies_charge_twice_until_the_shop_is_fixed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fixed: bool
) -> None:
    monkeypatch.setenv("BASE_IMAGE", "splitbrain-debian")
    monkeypatch.setenv("FIXED", str(int(fixed)))
    faults = ["lose-reply:db/worker"]
    outcome = splitbrain.run(
        SHOP / "compose.yaml", checks=SHOP / "test_shop.py", nemesis=faults, store=tmp_path
    )
    assert outcome.signs == ([] if fixed else ["assertions:charged_once-failed"])
    assert outcome.verdict == "valid" if fixed else "charged 0" not in outcome.diagnosis


@pytest.mark.needs("compose", "apt")
def test_the_starter_passes_as_it_is(tmp_path: Path) -> None:
    folder = shutil.copytree(STACK, tmp_path / "stack")
    subprocess.run([sys.executable, "-m", "splitbrain", "init"], cwd=folder, check=True)
    assert "1 passed" in pytest_in(folder, "test_stack.py")
