"""Planted bugs in containers: caught by what should see them; the sound build valid under the same faults."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.harness.live.bugs import CAUGHT, SOUND, assert_caught, assert_sound
from tests.harness.live.engines import held_engine

pytestmark = [pytest.mark.nightly, pytest.mark.needs("docker")]


@pytest.fixture(scope="module", autouse=True)
def _engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    with held_engine(tmp_path_factory):
        yield


@pytest.mark.parametrize("group", CAUGHT)
def test_a_planted_bug_is_caught_in_containers(tmp_path: Path, group: str) -> None:
    assert_caught(group, tmp_path, env="docker")


@pytest.mark.parametrize("group", SOUND)
def test_the_sound_build_is_valid_in_containers(tmp_path: Path, group: str) -> None:
    assert_sound(group, tmp_path, env="docker")
