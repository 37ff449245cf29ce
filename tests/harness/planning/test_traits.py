"""The traits of environments, also for stored runs whose environment is missing or unknown."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import pytest

from harness.planning.environment import Environment
from harness.planning.traits import TRAITS, UNKNOWN, Traits
from harness.storage import run_reader


def test_no_trait_has_a_default() -> None:
    assert Traits.__struct_defaults__ == ()


@pytest.mark.parametrize("name", TRAITS)
def test_a_row_names_modules_that_have_an_environment(name: str) -> None:
    for module in (TRAITS[name].module, TRAITS[name].third_party_module):
        assert isinstance(import_module(module).ENVIRONMENT, Environment)


def stored_traits(folder: Path, line: str) -> Traits:
    (folder / "run.yaml").write_text(f"system: raft\n{line}\n")
    (folder / "history.jsonl").touch()
    return run_reader.read(folder).traits


def test_a_stored_run_has_the_traits_of_its_environment(tmp_path: Path) -> None:
    assert stored_traits(tmp_path, "env: docker").has_containers


def test_a_stored_run_without_an_environment_was_simulated(tmp_path: Path) -> None:
    assert stored_traits(tmp_path, "").is_simulated


@pytest.mark.parametrize("value", ["kubernetes", "null", "[sim]", "7"])
def test_a_stored_run_with_an_unknown_environment_counts_as_real(tmp_path: Path, value: str) -> None:
    traits = stored_traits(tmp_path, f"env: {value}")
    assert traits is UNKNOWN
    assert not traits.is_simulated
