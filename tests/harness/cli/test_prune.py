"""``splitbrain prune`` deletes old valid runs, and nothing that a failure needs."""

import json
import os
import time
from pathlib import Path

import pytest

from harness.serving import pages
from harness.serving.catalogue import Catalogue
from harness.serving.search import Query
from harness.storage.store import Store, create_root
from tests.command_line import refused
from tests.harness.comparing.fake_campaigns import campaign, run

STORE = Path("store")


def stored(directory, verdict="valid", days=100, megabytes=0):
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "run.yaml").write_text("{}")
    (directory / "history.jsonl").write_bytes(os.urandom(megabytes << 20))
    if verdict:
        (directory / "results.json").write_text(json.dumps({"verdict": verdict}))
        os.utime(directory / "results.json", (0, time.time() - days * 86_400))
    return directory


def single(*arguments, **fields):
    return stored(Store(STORE).new("kv", 1), *arguments, **fields)


def left(directories):
    return [directory.exists() for directory in directories]


def test_only_old_valid_runs_are_deleted_and_only_when_asked(call):
    runs = [single("invalid"), single("unknown"), single(None), single(days=6), single(days=8)]
    runs.append(stored(runs[0] / "shrunk/without"))
    runs.append(stored(STORE / "known/kv/lost"))
    refused(call("prune"), "--days", "--max-mb")
    assert str(runs[4]) in call("prune", "--days=7", "--dry-run").out
    assert all(left(runs))
    assert call("prune", "--days=7").code == 0
    assert left(runs) == [True, True, True, True, False, True, True]
    assert Store(STORE).find("latest") == runs[3].resolve()


def test_the_oldest_runs_go_until_the_store_fits(call):
    runs = [
        single("invalid", 9, 1),
        single(days=1, megabytes=1),
        single(days=3, megabytes=1),
        single(days=2, megabytes=1),
    ]
    assert call("prune", "--max-mb=3").code == 0
    assert left(runs) == [True, True, False, False]
    assert "failures" in call("prune", "--max-mb=0").out
    assert left(runs) == [True, False, False, False]


@pytest.mark.parametrize(
    ("second", "changes", "expected"),
    [
        ({}, {}, [False, False, False]),
        ({"verdict": "invalid"}, {}, [False, True, True]),
        ({"verdict": "unknown"}, {}, [False, True, True]),
        ({"expect": "invalid"}, {}, [False, True, True]),
        ({}, {"gate": {"passed": False, "runs": [["runs/1"]]}}, [False, True, True]),
        ({}, {"gate": {"passed": False}}, [True, True, True]),
        ({}, {"state": "running"}, [True, True, True]),
        ({}, {"interrupted": True}, [True, True, True]),
    ],
)
def test_a_campaign_keeps_its_failures_and_their_baseline(call, second, changes, expected):
    directory = campaign(STORE, "nightly", [run(0), run(1, **second), run(2)])
    state = json.loads((directory / "campaign.json").read_text())
    state["baseline"] = [state["runs"].pop()]
    (directory / "campaign.json").write_text(json.dumps(state | changes))
    assert call("prune", "--days=0").code == 0
    assert left(directory / f"runs/{number}" for number in range(3)) == expected


@pytest.mark.parametrize(
    ("answer", "other", "is_kept"),
    [
        ({}, "valid", False),
        ({}, "invalid", True),
        ({"findings": [{}]}, "valid", True),
        ({"undecided": "too few runs"}, "valid", True),
        (None, "valid", True),
    ],
)
def test_a_gate_stays_whole_unless_it_has_passed_without_a_failure(call, answer, other, is_kept):
    create_root(STORE)
    gate = Store(STORE / "gate").new("base", 1)
    valid = stored(gate / "kv/base/1")
    stored(gate / "kv/change/1", other)
    if answer is not None:
        (gate / "gate.json").write_text(json.dumps({"sections": [{"answer": answer}]}))
    assert call("prune", "--max-mb=0").code == 0
    assert valid.exists() == is_kept


def test_nothing_outside_a_store_is_deleted(call):
    elsewhere = stored(Path("elsewhere/20260101T000000Z-1"))
    single()
    (STORE / "link").symlink_to(elsewhere.parent.absolute())
    assert call("prune", "--days=0").code == 0
    Path("notes.txt").touch()
    refused(call("prune", "--days=0", "--store=."), "notes.txt")
    assert elsewhere.exists()


def test_reports_and_the_server_cope_with_pruned_runs(call):
    Path("c.yaml").write_text(
        "name: c\ndefaults: {nodes: 1, time_limit: 0.5, rate: 20}\nseeds: {count: 2}\nkeep: all\n"
    )
    assert call("run", "c.yaml", "--jobs=1").code == 0
    assert 'href="runs/' in (STORE / "latest/report.html").read_text()
    assert call("prune", "--days=0").code == 0
    page = (STORE / "latest/report.html").read_text()
    assert not any(text in page for text in ('href="runs/', "splitbrain replay", "For its report"))
    assert "pruned" in page
    assert call("report", "latest").code == 0
    refused(call("compare", "c", "c"), "pruned")
    assert call("replay", "latest").code == 254
    catalogue = Catalogue(STORE)
    view = catalogue.view(30)
    catalogue.close()
    listing = pages.Site(STORE, view).all_runs_page(Query())
    assert (len(view.runs), listing.count("deleted"), listing.count("zip/")) == (2, 2, 0)
