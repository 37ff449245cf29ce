"""The pages of campaigns and gates in a browser: nothing is clipped, and each kind of result has its own look."""

from __future__ import annotations

import pytest

from harness.campaigns.output.html_report import campaign_report
from harness.gating.answers import Answer, Finding
from harness.gating.output import reports
from harness.gating.results.decision import CORRECT, DEPLOYABLE, SLOWER, Decision, Section
from harness.limitations import Kind, Limitation
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.stored import CAUGHT, store
from tests.harness.report import chromium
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
    [(campaign_page, ("Failed", "invalid runs: 1")), (gate_page, ("Failed", "stale read"))],
)
@pytest.mark.parametrize(("width", "dark"), [(1366, False), (390, True)])
def test_the_page_fits_and_leads_with_its_reason(page, tmp_path, write, reason, width, dark):
    page.open(write(tmp_path), width=width, dark=dark)
    page.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })")
    assert page.eval(CLIPPED.replace("WIDTH", str(width))) == []
    assert mentions(page.eval("document.querySelector('header').textContent"), *reason)
    colours, signs = zip(*page.eval(LOOKS), strict=True)
    assert len(set(colours)) == len(set(signs)) == 4
    assert page.errors == []


@pytest.mark.nightly
def test_the_filter_hides_runs_on_a_phone(page, tmp_path):
    page.open(campaign_page(tmp_path), width=390)
    page.type("#find", "unknown")
    assert (
        page.eval("[...document.querySelectorAll('#runs tbody tr')].filter((r) => r.offsetHeight).length")
        == 1
    )
