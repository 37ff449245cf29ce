"""Planted bugs on real processes: caught by what should see them; the sound build valid under the same faults."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.harness.live.bugs import CAUGHT, SOUND, assert_caught, assert_sound

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("group", CAUGHT)
def test_a_planted_bug_is_caught(tmp_path: Path, group: str) -> None:
    assert_caught(group, tmp_path)


@pytest.mark.parametrize("group", SOUND)
def test_the_sound_build_is_valid_under_the_same_faults(tmp_path: Path, group: str) -> None:
    assert_sound(group, tmp_path)
