"""The pages of campaigns and gates in a browser: their first screen, their counts and their navigation."""

from __future__ import annotations

import shlex
import shutil

import pytest

from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns, Tried
from harness.diagnosis.identity import Identity
from harness.gating.answers import Answer, Finding
from harness.gating.output import reports
from harness.gating.results.decision import CORRECT, DEPLOYABLE, SLOWER, Decision, Section
from harness.limitations import Kind, Limitation
from harness.report import run_report
from harness.storage.run_ids import run_id
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.stored import CAUGHT, store
from tests.harness.report import chromium, synthetic
from tests.text import mentions

pytestmark = pytest.mark.needs("chromium")

LONG = "services/" + "a_long_name_" * 8
CLIPPED = """[document.documentElement, ...document.querySelectorAll('.scroll, td')]
    .filter((e) => e.scrollWidth > Math.min(e.clientWidth, WIDTH) + 1).map((e) => e.outerHTML.slice(0, 80))"""
LOOKS = """['valid', 'invalid', 'unknown', 'expected'].map((name) => {
    const tag = document.querySelector('b.tag.' + name);
    return [getComputedStyle(tag).color, getComputedStyle(tag, '::before').content];
})"""


@pytest.fixture(scope="module")
def page():
    with chromium.browser() as found:
        yield found


def campaign_page(directory):
    wide = {
        "system": LONG,
        "nemesis": ["partition:isolated-leader", "byzantine:equivocate", LONG],
        "seed": 2**32,
        "why": f"{LONG} returned an older value. " * 4,
        "anomalies": ["linearizability:nonlinearizable"],
        "rows": {"Crashes": "kill"},
    }
    kinds = [{"rows": wide["rows"]}, wide | {"verdict": "invalid"}, wide | {"verdict": "unknown"}, CAUGHT]
    store(directory, [entry(n, **fields) for n, fields in enumerate(kinds)])
    return campaign_report(directory)


def gate_page(directory):
    table = [["Metric", "Scenario", "Base", "Change", "Difference", "Result"], [LONG, "Heavy load", *"1234"]]
    slower = Finding(text="It syncs more.", accepted="votes are synced")
    stale = Finding(text="A stale read.", details=[LONG], source=LONG * 3)
    sections = [
        Section("raft", SLOWER, Answer(summary="Compared.", findings=[slower], table=table)),
        Section(
            "raft",
            DEPLOYABLE,
            Answer(summary="Upgraded.", limitations=[Limitation(Kind.TOO_FEW_RUNS, "too few upgrades")]),
        ),
        Section("raft", CORRECT, Answer(summary="Hunted.", findings=[stale])),
        Section(LONG, CORRECT, Answer(summary="Hunted.")),
    ]
    decision = Decision(
        ref="main", base="a" * 40, head="b" * 40, is_dirty=False, command=LONG, sections=sections
    )
    return reports.write(decision, directory)


@pytest.mark.parametrize(
    ("write", "reason"),
    [(campaign_page, ("Failed", "1 new failure")), (gate_page, ("Failed", "stale read"))],
)
@pytest.mark.parametrize(("width", "dark"), [(1024, False), (390, True)])
def test_the_page_fits_and_leads_with_its_reason(page, tmp_path, write, reason, width, dark):
    page.open(write(tmp_path), width=width, dark=dark)
    page.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })")
    assert page.eval(CLIPPED.replace("WIDTH", str(width))) == []
    assert mentions(page.eval("document.querySelector('header').textContent"), *reason)
    colours, signs = zip(*page.eval(LOOKS), strict=True)
    assert len(set(colours)) == len(set(signs)) == 4
    assert page.errors == []


def texts(page, selector):
    """Return the texts of the elements that are displayed."""
    shown = f"[...document.querySelectorAll({selector!r})].filter((e) => e.offsetHeight)"
    return page.eval(f"{shown}.map((e) => e.textContent)")


def hunt_page(directory, failures=2):
    """Write a hunt with one long run, whose failure number n showed in 10n short runs."""
    runs, known = [entry(0)], []
    for n in range(1, failures + 1):
        failure = Identity(f"mine:odd-{n}", description=f"Oddity {n}", id=f"abc000{n}")
        runs.append(entry(n, group=SHORT, verdict="invalid", identities=[failure], why=f"{n} is odd"))
        status = {"state": "new", "id": failure.id, "sign": failure.sign, "description": failure.title}
        known.append(
            status | {"system": "raft", "workload": "register", "folder": f"runs/{n}", "runs": 10 * n}
        )
    short = ShortRuns(valid=69, failures={status["sign"]: status["runs"] for status in known})
    known = [status | {"of_runs": short.runs + 1} for status in known]
    store(directory, runs, known=known, tried=Tried(workloads={}, shapes={"kill:one": 3}, short=short))
    return campaign_report(directory)


@pytest.mark.parametrize(("failures", "entries"), [(3, ".failure"), (9, ".index li")])
def test_the_first_screen_has_every_failure(page, tmp_path, failures, entries):
    page.open(hunt_page(tmp_path, failures), 1280, 720)
    assert f"{failures} new failures" in texts(page, "h1")[0]
    bottoms = page.eval(
        f"[...document.querySelectorAll({entries!r})].map((e) => e.getBoundingClientRect().bottom)"
    )
    assert len(bottoms) == failures
    assert max(bottoms) < 720


def test_a_count_leads_to_its_runs_and_the_view_survives_going_back(page, tmp_path):
    page.open(hunt_page(tmp_path))
    assert mentions(texts(page, ".counts")[0], "100 runs", "70 valid", "30 invalid")
    assert texts(page, ".failure .count") == ["10 of 100 runs", "20 of 100 runs"]
    page.visit(page.eval("document.querySelector('#failure-2 .count a').href"))
    [row] = texts(page, "#runs tbody tr")
    assert "Oddity 2" in row

    page.type("#find", "valid")
    assert texts(page, "#runs b.tag") == ["valid"]
    page.type("#find", "odd")
    for _ in range(2):
        page.click("#runs th:nth-child(5) button")
    page.click("nav a[href='#gate-h']")
    before = page.eval("location.href")
    page.visit("about:blank")
    page.visit(before)
    assert texts(page, "#runs [data-head=Seed]") == ["3", "2"]
    assert page.eval("document.getElementById('find').value") == "odd"
    chromium.quiet(page)


def test_commands_name_the_runs_of_a_copy_by_their_paths(page, tmp_path):
    directory, copy = tmp_path / "store/hunt/20260101T000000Z-1", tmp_path / "it's a copy"
    synthetic.make(directory / "runs/1", "linearizability")
    run_report(directory / "runs/1")
    page.open(hunt_page(directory))
    assert shlex.split(texts(page, ".failure .command code")[0])[:3] == [
        "splitbrain",
        "replay",
        run_id(directory / "runs/1"),
    ]

    shutil.copytree(directory, copy)
    page.open(copy / "report.html")
    page.eval("navigator.clipboard.writeText = (text) => { (window.copied ??= []).push(text); }")
    page.eval("document.querySelectorAll('.failure .copy').forEach((button) => button.click())")
    replay, _shrink, accept = map(shlex.split, page.eval("window.copied"))
    assert replay == ["splitbrain", "replay", str(copy / "runs/1")]
    assert accept[:5] == ["splitbrain", "known", "accept", str(copy / "runs/1"), "--because"]
    page.open(copy / "runs/1/report.html")
    assert shlex.split(texts(page, ".again code")[0]) == replay
