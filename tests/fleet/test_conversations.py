"""Golden conversations with members of the board (tests/nodes/raft/interaction/driver.py)."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from fleet.bugs import BUGS
from fleet.system import SYSTEM
from tests.nodes.raft.interaction.driver import Script

SCRIPTS = [
    Script(path, SYSTEM.build) for path in sorted((Path(__file__).parent / "conversations").glob("*.txt"))
]


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.path.stem)
def test_conversation(script):
    expected = script.render()
    if os.environ.get("UPDATE_GOLDEN"):
        script.path.write_text(expected)
    else:
        assert script.text == expected


def test_every_planted_bug_changes_a_conversation():
    changed = {
        script.bug for script in SCRIPTS if script.bug and script.play(None) != script.play(script.bug)
    }
    assert changed == set(BUGS)
