"""A cluster to play with whose members sign: it gets new keys, and answers only who has the clients'."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from harness.live.playground.health import health_of
from tests.text import mentions


def splitbrain(*arguments: str) -> str:
    command = [sys.executable, "-m", "harness.cli", "cluster", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def test_a_health_page_may_have_fields_of_any_type() -> None:
    page = b'{"role": "validator", "leads": false, "height": 1, "unsigned_peers": [], "peers": ["n1", "n2"]}'
    assert health_of(page).told == {"height": 1, "unsigned_peers": "none", "peers": "n1,n2"}


@pytest.mark.nightly
def test_members_get_keys_of_their_own_and_clients_theirs(tmp_path: Path) -> None:
    place = ["--env", "process", "--store", str(tmp_path)]
    said = splitbrain("up", "--system", "bft", "--nodes", "4", *place)
    try:
        python, *ask = shlex.split(said.splitlines()[-1])
        assert python == "python"
        answer = subprocess.run([sys.executable, *ask], capture_output=True, text=True, check=True)
        assert json.loads(answer.stdout)["type"] == "write_ok"
        assert '"value": 5' in splitbrain("request", "read", "key=x", "--store", str(tmp_path))
        keys = tmp_path / "clusters" / "play" / "signing-keys"
        own = sorted(keys.parent.glob("nodes/*/signing-keys"))
        private = {(folder / "private.key").read_text() for folder in (keys / "clients", *own)}
        assert len(private) == 5
        ask[ask.index("--signing-keys") + 1] = str(own[0])
        refused = subprocess.run([sys.executable, *ask], capture_output=True, text=True, check=True)
        assert mentions(json.loads(refused.stdout)["text"], "not signed")
    finally:
        splitbrain("down", *place)
    assert not (tmp_path / "clusters" / "play").exists()
