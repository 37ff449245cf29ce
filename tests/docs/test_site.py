"""The manual's site works from files: its links resolve, its pages fit a phone, and its search finds pages."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote, unquote

import pytest

from tests.docs import pages
from tests.harness.report.chromium import browser, quiet

pytestmark = [pytest.mark.nightly, pytest.mark.needs("chromium", "git")]

SETTINGS = pages.DOCS / "site"
LOCAL_LINK = re.compile(r'<(?:a|img|link|script)\b[^<>]* (?:href|src)="([^"#?:$]+)["#?]')
FIRST_RESULT = """new Promise((done) => setInterval(() => {
  const link = document.querySelector("ul.search a");
  if (link) done(link.getAttribute("href"));
}, 50))"""


def build(source: Path, site: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "sphinx", "-qW", "-c", SETTINGS, source, site]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory) -> Path:
    site = tmp_path_factory.mktemp("site")
    done = build(pages.DOCS.parent, site)
    assert done.returncode == 0, done.stderr
    return site


def test_every_link_resolves_including_those_of_the_reports(site):
    subprocess.run([sys.executable, SETTINGS / "example_reports.py", site], check=True)
    links = {
        file.parent / unquote(link)
        for file in site.rglob("*.html")
        for link in LOCAL_LINK.findall(file.read_text("utf-8"))
    }
    assert "report.html" in {link.name for link in links}
    assert [link for link in links if not link.exists()] == []


def test_every_page_fits_a_phone_and_fetches_nothing(site):
    too_wide = []
    with browser() as page:
        for file in (*site.glob("*.html"), *site.glob("docs/**/*.html")):
            page.open(file, width=390)
            quiet(page)
            if page.eval("document.documentElement.scrollWidth") > 390:
                too_wide.append(file.name)
    assert too_wide == []


@pytest.mark.parametrize(
    ("query", "wanted"),
    [
        ("partition", "fault-reference"),
        ("exit code 2", "commands|troubleshooting"),
        ("Stepper", "site/api"),
        ("docker: cannot reach the engine at unix:///var/run/docker.sock", "troubleshooting"),  # data
        ("workload: 'register' sends cas, which system 'abd.py' does not support", "troubleshooting"),  # data
    ],
)
def test_a_search_finds_its_page_first(site, query, wanted):
    with browser() as page:
        page.visit(f"{(site / 'search.html').as_uri()}?q={quote(query)}")
        assert re.search(wanted, page.eval(FIRST_RESULT))
        quiet(page)


def test_broken_links_and_unlisted_pages_fail_the_build(tmp_path):
    (tmp_path / "docs/site").mkdir(parents=True)
    for name in ("listed", "forgotten", "site/api", "site/reports"):
        (tmp_path / f"docs/{name}.md").write_text("# Title\n")
    links = "[a](gone.md) [b](./docs/listed.md#nowhere) [c](lost.py) [d](./docs/listed.md#title) [e](docs)"
    table = "| Start | [page](./docs/listed.md) |"
    (tmp_path / "README.md").write_text(f"# Top\n{links}\n## Documentation\n{table}\n")
    done = build(tmp_path, tmp_path / "build")
    assert done.returncode == 1
    assert done.stderr.count("WARNING") == 4
    assert all(word in done.stderr for word in ("gone", "nowhere", "lost.py", "forgotten"))
