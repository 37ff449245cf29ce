"""examples/rate_limit: a checker of one's own, with its pairs of histories, in a package."""

from __future__ import annotations

import sys
import tomllib
from importlib.metadata import EntryPoint

import pytest

from checkers import registry, selftest
from checkers.record import Record
from tests.checkers.histories import History
from tests.docs import pages
from tests.text import mentions


@pytest.fixture
def example(monkeypatch: pytest.MonkeyPatch) -> None:
    """Install the example as a package."""
    directory = pages.DOCS.parent / "examples" / "rate_limit"
    project = tomllib.loads((directory / "pyproject.toml").read_text())
    points = project["project"]["entry-points"][registry.GROUP]
    entries = [EntryPoint(name, place, registry.GROUP) for name, place in points.items()]
    monkeypatch.setattr(registry, "entry_points", lambda *, group: entries if group == registry.GROUP else [])
    monkeypatch.syspath_prepend(str(directory))
    monkeypatch.delitem(sys.modules, "rate_limit", raising=False)


@pytest.mark.usefixtures("example")
def test_the_worked_example_passes_its_own_pairs() -> None:
    assert "rate-limit" in registry.names()
    (outcome,) = selftest.run("rate-limit")
    assert (outcome.case, outcome.problem) == ("over-limit", "")
    assert registry.online("rate-limit", {}) is not None


@pytest.mark.usefixtures("example")
def test_the_worked_example_says_unknown_and_takes_its_option() -> None:
    h = History()
    assert registry.create("rate-limit").check(Record(h.ops)).verdict == "unknown"
    for _ in range(3):
        h.done(0, "take")
    assert h.judge(registry.create("rate-limit")).verdict == "invalid"
    assert h.judge(registry.create("rate-limit"), per_second=3).verdict == "valid"
    (anomaly,) = h.judge(registry.create("rate-limit")).anomalies
    assert mentions(anomaly.explanation, "3 takes", "0.001000 s", "0.006000 s", "2")


@pytest.mark.usefixtures("example")
def test_a_pair_too_few_is_found_out_in_another_package_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(registry.create("rate-limit")), "anomalies", ("over-limit", "unfair"))
    assert [o.problem for o in selftest.run("rate-limit")] == ["", "has no pair"]
