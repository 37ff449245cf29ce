"""examples/shop and the starter of ``splitbrain init``, as a user runs them."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import splitbrain
from harness.planning.versions import git
from tests.api.projects import pytest_in
from tests.harness.planning.commits import commit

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
    assert outcome.signs == ([] if fixed else ["assertions:charged_once-violated"])
    assert outcome.verdict == "valid" if fixed else "charged 0" not in outcome.diagnosis


@pytest.mark.needs("compose", "apt")
def test_the_starter_passes_as_it_is(tmp_path: Path) -> None:
    folder = shutil.copytree(STACK, tmp_path / "stack")
    subprocess.run([sys.executable, "-m", "splitbrain", "init"], cwd=folder, check=True)
    assert "1 passed" in pytest_in(folder, "test_stack.py")


RENAMED = {
    "def charge(task, order):\n": "def charge(task, order_id):\n    order = order_id\n",
    '{"order": order}': '{"order_id": order}',
}
ACCEPTS_BOTH = {
    "def charge(task, order):\n": "def charge(task, order=None, order_id=None):\n    order = order_id or order or 0\n"
}


@pytest.mark.needs("compose", "apt", "debian-image", "git")
@pytest.mark.parametrize(
    ("edits", "signs"), [(RENAMED, ["assertions:charged_once-failed"]), (ACCEPTS_BOTH, [])]
)
def test_an_upgrade_fails_if_it_renames_a_field_of_a_queued_job(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, edits: dict[str, str], signs: list[str]
) -> None:
    for name, value in {
        "BASE_IMAGE": "splitbrain-debian",
        "FIXED": "1",
        "XDG_CACHE_HOME": str(tmp_path),
    }.items():
        monkeypatch.setenv(name, value)
    shop = shutil.copytree(SHOP, tmp_path / "shop")
    git(shop, "init", "-q")
    commit(shop)
    text = (shop / "shop.py").read_text()
    for old, new in edits.items():
        assert old in text
        text = text.replace(old, new)
    (shop / "shop.py").write_text(text)
    before = git(shop, "diff")
    outcome = splitbrain.run(
        shop / "compose.yaml",
        checks=SHOP / "test_shop.py",
        upgrade_from="HEAD",
        options={"eventually_s": 30},
        store=tmp_path / "store",
    )
    assert outcome.signs == signs
    assert "not charged" in outcome.diagnosis if signs else outcome.verdict == "valid"
    assert git(shop, "status", "--short").split() == ["M", "shop.py"]
    assert git(shop, "diff") == before
