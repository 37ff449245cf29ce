"""docs/api.md and docs/pytest.md: their Python files, with a small protocol as ``paxos.py`` and little effort."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.projects import CORRECT_PROTOCOL, pytest_in
from tests.docs import pages
from tests.sample_size import sized

CONFTEST = """
import pytest
from hypothesis import settings

settings.register_profile("few", max_examples=2, derandomize=True)
settings.load_profile("few")

@pytest.fixture(autouse=True)
def raft_where_nodes_stay_down(request, monkeypatch):
    if request.node.originalname == "test_failover":
        monkeypatch.setattr(request.module, "PAXOS", "raft")
"""
SHORT_RUNS = """
import functools, splitbrain

splitbrain.run = functools.partial(splitbrain.run, time_limit=3)
splitbrain.hunt = functools.partial(splitbrain.hunt, rate=20)
"""
PROJECT = {
    "paxos.py": CORRECT_PROTOCOL,
    "history.edn": "".join(
        f"{{:type :{kind} :f :{f} :value {value} :process 0}}\n"
        for f, value in (("write", 1), ("read", 2))
        for kind in ("invoke", "ok")
    ),
    "test_example.py": "def test_example():\n    import example\n",  # in a test, so that the effort applies
    "conftest.py": CONFTEST + sized(SHORT_RUNS, ""),
}


@pytest.mark.nightly
def test_the_pages_word_for_word(tmp_path: Path) -> None:
    for page in ("api.md", "pytest.md"):
        assert len(pages.files(page)) == pages.text(page).count("```python")
        pages.write(page, tmp_path)
    (tmp_path / "test_service.py").unlink()  # test_tutorial_pytest.py runs it
    for name, text in PROJECT.items():
        (tmp_path / name).write_text(text)
    out = pytest_in(tmp_path, "-rP", "--splitbrain-effort=0.003")
    assert " 4 passed in " in out, out
    assert "\nask delivered {'id': 'n0'" in out
    assert "\ninvalid\n" in out
