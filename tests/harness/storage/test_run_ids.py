"""Short ids name stored runs, and a new store keeps itself out of git."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.storage.run_ids import run_id
from harness.storage.store import RUN_FILE, Store, run_argument

pytestmark = pytest.mark.usefixtures("call")
CAMPAIGN = "name/20270101T120000Z-1"


def stored(path: str) -> Path:
    Path(path).mkdir(parents=True)
    Path(path, RUN_FILE).touch()
    return Path(path)


def test_an_id_or_its_start_finds_a_run_even_after_the_store_has_moved() -> None:
    inside = [f"{CAMPAIGN}/runs/1", f"{CAMPAIGN}/runs/1/shrunk", f"gates/{CAMPAIGN}/{CAMPAIGN}"]
    names = [run_argument(stored(f"store/{path}")) for path in inside]
    moved = Store(Path("store").rename("moved"))
    for name, path in zip(names, inside, strict=True):
        assert moved.find(name) == moved.find(name[:4]) == moved.root / path


def test_an_existing_path_wins_over_an_id() -> None:
    name = run_argument(stored(f"store/{CAMPAIGN}"))
    assert stored(name) == Store(Path("store")).find(name)


def test_an_unknown_or_ambiguous_id_is_rejected() -> None:
    store = Store(Path("store"))
    with pytest.raises(UsageError, match="--store"):
        store.find("7f3a")
    starts: list[str] = []
    while len(starts) == len(set(starts)):
        starts.append(run_argument(stored(f"store/{CAMPAIGN}/runs/{len(starts)}"))[:4])
    with pytest.raises(UsageError, match="ambiguous"):
        store.find(starts[-1])


def test_a_command_names_another_store_and_the_path_of_a_run_outside_any() -> None:
    run = stored(f"my runs/{CAMPAIGN}")
    assert shlex.split(run_argument(run)) == [run_id(run), "--store", "my runs"]
    assert shlex.split(run_argument(stored("a copy"))) == ["a copy"]
