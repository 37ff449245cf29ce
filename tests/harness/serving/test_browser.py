"""The store in a real browser: by mouse and keyboard, on a wide screen and on a phone."""

from __future__ import annotations

import threading

import msgspec
import pytest

from harness.gating.output import reports
from harness.gating.results.decision import Decision
from harness.report import run_report
from harness.serving.server import Server
from tests.harness.campaigns.test_pages_in_browser import hunt_page
from tests.harness.comparing.fake_campaigns import campaign, run
from tests.harness.report import chromium, synthetic
from tests.harness.serving import nights

pytestmark = pytest.mark.needs("chromium")


@pytest.fixture(scope="module")
def page():
    with chromium.browser() as found:
        yield found


@pytest.fixture
def served(page, tmp_path):
    root = tmp_path / "store"
    for day in (22, 23):
        runs = [run(n, seed=100 * day + n) for n in range(60)]
        campaign(root, "nightly", runs, when=f"202611{day}T174500Z")
    broken = root / "raft" / "20261124T120000Z-7"
    broken.mkdir(parents=True)
    synthetic.make(broken, "linearizability", 2000)
    run_report(broken)
    with Server(root, 0) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        page.visit("about:blank")  # it would go on to ask for news
        server.shutdown()


WAIT = """new Promise((done) => {
  const end = Date.now() + 20000;
  (function look() {
    const said = [...document.querySelectorAll("#content [role=status]")].map((e) => e.textContent).join(" ");
    if (said.includes(%s) || Date.now() > end) return done(said);
    setTimeout(look, 50);
  })();
})"""


def told(page, text):
    """Return what the page says about the runs that it found, once ``text`` is in it, or after 20 s."""
    return page.eval(WAIT % msgspec.json.encode(text).decode())


def texts(page, selector):
    found = f"[...document.querySelectorAll({selector!r})].filter((e) => e.checkVisibility())"
    return page.eval(f"{found}.map((e) => e.innerText.replace(/\\s+/g, ' ').trim())")


def follow(page, selector):
    page.visit(page.eval(f"document.querySelector({selector!r}).href"), 1280, 720)


def test_a_reader_gets_from_the_failures_to_a_history_and_a_hunt(page, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    with Server(nights.make(tmp_path), 0) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        server.catalogue.view(30)
        page.visit(server.url, 1280, 720)
        assert texts(page, "#pages small") == ["5", "3", "0", "100"]
        assert texts(page, ".states b") == ["1 new", "1 regression", "1 open", "1 accepted", "1 fixed"]
        page.click('.states [href="#regression"]')
        assert texts(page, "#failures .title") == ["Stale <read>"]
        assert "Bisected to bbbbbbb" in texts(page, '[data-head="First seen"]')[0]
        follow(page, '[data-state="regression"] .title')
        assert texts(page, "#history tbody b") == ["Regression", "Verified as fixed", "First seen"]
        assert texts(page, "#history .bars b") == ["20%", "0%", "10%"]
        assert "Skip the quorum" in texts(page, "#bisection")[0]
        follow(page, '#pages [href$="hunts.html"]')
        assert texts(page, "#executions td:first-child") == ["failed", "failed", "passed"]
        follow(page, '#executions [href*="campaign="]')
        assert "50 of 100 runs" in texts(page, "[role=status]")[0]
        page.type("select[name=verdict]", "unknown")
        assert "7 of 100 runs" in told(page, "7 of 100 runs")
        assert page.errors == []
        page.visit("about:blank")
        server.shutdown()


def test_reports_open_as_pages_and_lead_back(page, served, tmp_path) -> None:
    gate, hunt = "store/gate/abc/20261122T120000Z-1", "store/hunt-raft/20261122T130000Z-1"
    (tmp_path / gate).mkdir(parents=True)
    reports.write(Decision(ref="main", base="a", head="b", is_dirty=False, command=""), tmp_path / gate)
    hunt_page(tmp_path / hunt)
    for directory in (gate, hunt, "store/raft/20261124T120000Z-7"):
        page.visit(f"{served.url}{directory}/report.html", 1280, 500)
        assert texts(page, "[data-served]")[0].endswith("All failures")
        assert page.eval("document.querySelector('[data-served]').href") == served.url
    assert "Linearizability" in texts(page, ".named")[0]
    assert page.eval("document.querySelector('.again .copy').getBoundingClientRect().bottom <= innerHeight")
    assert page.errors == []


@pytest.mark.nightly
def test_a_run_is_found_by_keyboard(page, served) -> None:
    page.visit(f"{served.url}runs.html")
    assert "121 of 121 runs" in told(page, "121 of 121 runs")
    page.key("/")
    assert page.eval("document.activeElement.id") == "find"
    for letter in "seed 2304":
        page.key(letter)
    found = "document.querySelector('#content [role=status]').textContent.startsWith('1 of 121 runs')"
    assert page.eval(f"new Promise((done) => setInterval(() => {found} && done(true), 50))")
    assert page.eval("location.search") == "?find=seed+2304"
    page.type("select[name=verdict]", "invalid")
    assert "No match among 121 runs" in told(page, "No match among 121 runs")
    assert page.errors == []


@pytest.mark.nightly
def test_news_come_by_themselves_and_leave_the_reader_in_place(page, served, tmp_path) -> None:
    page.visit(f"{served.url}runs.html?find=nightly")
    assert "120 of 121 runs" in told(page, "120 of 121 runs")
    page.eval("document.querySelectorAll('#content a')[4].focus()")
    link = page.eval("document.activeElement.href")
    campaign(tmp_path / "store", "nightly", [run(0, seed=5)], when="20261121T174500Z")
    assert "121 of 122 runs" in told(page, "121 of 122 runs")
    assert page.eval("document.activeElement.href") == link
    assert page.errors == []


@pytest.mark.nightly
@pytest.mark.parametrize("dark", [False, True])
def test_it_fits_a_phone(page, served, dark) -> None:
    for place in (
        "",
        "hunts.html",
        "tests.html",
        "runs.html?campaign=nightly",
        "store/nightly/",
        "store/raft/20261124T120000Z-7/",
    ):
        page.visit(served.url + place, 390, 844, dark=dark)
        assert page.eval("document.documentElement.scrollWidth") <= 390, place
        assert page.errors == []


@pytest.mark.nightly
def test_the_page_says_when_the_server_has_ended(page, tmp_path) -> None:
    with Server(tmp_path, 0) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        page.visit(server.url)
        assert page.eval("document.getElementById('ended').checkVisibility()") is False
        server.shutdown()
    seen = "document.getElementById('ended').checkVisibility()"
    assert page.eval(f"new Promise((done) => setInterval(() => {seen} && done(true), 50))")
    page.visit("about:blank")


@pytest.mark.nightly
def test_a_report_works_as_from_disk(page, served) -> None:
    page.visit(f"{served.url}store/raft/20261124T120000Z-7/report.html")
    assert page.eval("splitbrain.ready.then(() => splitbrain.visibleOps().length)") > 10
    place = page.eval("document.querySelector('.place').textContent")
    assert place.startswith("raft, 2026-11-24 12:00 UTC")
    assert page.eval("document.querySelector('.served a').checkVisibility()")
    assert page.errors == []
